"""The trail against a plain model of the jobs."""

from __future__ import annotations

import random
from typing import Any

import pytest

from surecount.answers.explain.answer import describe
from surecount.answers.explain.reading import Gap, Reading
from surecount.answers.explain.trail import Trail
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.sifter import _Copy
from surecount.errors import DeniedError
from surecount.fates.records.events import Question
from surecount.history.journal.entries import Origin
from surecount.history.journal.log import Journal
from surecount.history.versions import ConfigVersion, Past
from tests.support.examples import few_cases, full_suite_only
from tests.unit.answers.explain.world import HOUR, T0, World, measured, pipeline

both = pytest.mark.parametrize("ids", [False, True])


def steady(world: World, hours: int, per_hour: int = 60) -> World:
    for hour in range(hours):
        for n in range(per_hour):
            ts = T0 + hour * HOUR + n * HOUR // per_hour
            world.send(n % 2, id=f"{hour}-{n}", customer=f"c{n % 3}", ts=ts, amount=n)
        world.close(T0 + hour * HOUR)
    return world


def accounts(answer: dict[str, Any]) -> dict[tuple[int, int], str]:
    return {(record["partition"], record["offset"]): record["account"] for record in answer["records"]}


def eventful(seed: int, *, ids: bool) -> World:
    rng, world = random.Random(seed), World(ids, is_bulk=seed % 2 == 0)
    for hour in range(14):
        for n in range(30):
            age = rng.randrange(hour + 1) * HOUR if rng.random() < 0.15 else 0
            event = {"id": f"{hour}-{n}", "customer": rng.choice(["a", "é", 'q"']), "amount": rng.randrange(10**6)}
            event |= {"ts": T0 + hour * HOUR + n * 100_000 - age} | rng.choice(
                [{}] * 18 + [{"amount": None}, {"env": "test"}]
            )
            world.send(
                rng.randrange(2), **(rng.choice(world.sent).event if world.sent and rng.random() < 0.1 else event)
            )
        if rng.random() < 0.5:
            world.void(rng.choice([record for record in world.sent if record.counts]))
        world.close(T0 + hour * HOUR)
        if hour > 6 and rng.random() < 0.3:
            world.recount(T0 + rng.randrange(3) * HOUR, T0 + rng.randrange(3, hour - 4 + 1) * HOUR)
    return world


@few_cases(1)
@both
@pytest.mark.parametrize("seed", range(4))
def test_accounts_and_totals_are_those_of_the_model(seed: int, ids: bool) -> None:
    world, rng = eventful(seed, ids=ids), random.Random(seed)
    whole = world.explain(None, T0, 14, everything=True)
    assert whole["verdict"] == "adds_up", whole["differences"]
    expected = {record.origin[2:]: record.account for record in world.sent}
    # Without ids, copies count, and equal amounts can hide which copy was late.
    untold = {at for at, account in accounts(whole).items() if account == "counted"}
    assert len(untold) <= (0 if ids else 6)
    assert {expected[at] for at in untold} <= {"result", "correction"}
    assert accounts(whole) == expected | dict.fromkeys(untold, "counted")
    for _ in range(5):
        group = rng.choice(world.sent[:300]).group
        answer, counted = world.explain(*group), world.counted(group)
        assert answer["verdict"] == "adds_up", answer["differences"]
        assert answer["listed"] == measured(counted)
        listed = {at for at, account in accounts(answer).items() if account in ("result", "correction", "counted")}
        assert listed == {record.origin[2:] for record in counted}


@full_suite_only
@both
@pytest.mark.parametrize("is_bulk", [False, True])
def test_few_offsets_are_read_also_for_a_late_record(ids: bool, is_bulk: bool) -> None:
    world = steady(World(ids, is_bulk), 8)
    world.close(T0 + 8 * HOUR)
    late = world.send(0, id="late", customer="c1", ts=T0 + 3 * HOUR, amount=1_000)
    for hour in range(8, 40):
        for n in range(60):
            world.send(n % 2, id=f"{hour}-{n}", customer="c0", ts=T0 + hour * HOUR + n * 60_000, amount=n)
        world.close(T0 + hour * HOUR)
    answer = world.explain("c1", T0 + 3 * HOUR)
    assert (answer["verdict"], answer["accounts"]) == ("adds_up", {"result": 20, "correction": 1})
    assert accounts(answer)[late.origin[2:]] == "correction"
    assert answer["read"]["offsets"] < answer["read"]["of"] / 4
    assert world.explain("c1", T0 + 3 * HOUR, everything=True)["read"]["everything"]


def test_the_smallest_backfill() -> None:
    world = World(ids=True)
    world.send(0, id="a", customer="ada", ts=T0, amount=10)
    world.close(T0 + 72 * HOUR)
    world.send(0, id="a", customer="ada", ts=T0, amount=10)
    world.send(0, id="b", customer="ada", ts=T0 + 1, amount=5)
    assert world.explain("ada", T0)["accounts"] == {"result": 1, "rejected": 2}
    world.recount(T0, T0 + HOUR)
    answer = world.explain("ada", T0)
    assert answer["written"]["sum"] == answer["listed"]["sum"] == {"amount": 15}
    assert [(record["account"], record["detail"]) for record in answer["records"]] == [
        ("result", ""),
        ("rejected", "beyond_horizon; for recount-1, a duplicate of raw:0:0"),
        ("correction", "taken in by recount-1: why"),
    ]
    world.entries.clear()
    with pytest.raises(DeniedError, match="their journal"):
        Trail(world.pipeline, journal=Journal(is_hidden=True), log=world.log).of_windows("usage", T0, T0 + 1)


def test_a_duplicate_names_its_original_even_with_another_key() -> None:
    world = World(ids=True)
    world.send(0, id="a", customer="bob", ts=T0, amount=1)
    world.send(1, id="a", customer="ada", ts=T0, amount=1)
    world.close(T0 + HOUR)
    [record] = world.explain("ada", T0)["records"]
    assert (record["account"], record["detail"], record["event_id"]) == ("duplicate", "of raw:0:0", "a")


def test_lateness_is_not_guessed() -> None:
    world = World(ids=False)
    world.send(0, id="a", customer="ada", ts=T0, amount=1)
    world.send(0, id="b", customer="ada", ts=T0, amount=5)
    world.close(T0 + HOUR)
    world.send(1, id="c", customer="ada", ts=T0, amount=5)
    answer = world.explain("ada", T0)
    assert accounts(answer) == {(0, 0): "result", (0, 1): "counted", (1, 0): "counted"}
    assert "cannot be told" in answer["notes"][0]


@both
@pytest.mark.parametrize("fault", [{"count": 2}, {"sum": {"amount": 8}}, {"max": {"amount": 9}}])
def test_a_wrong_output_is_a_difference(ids: bool, fault: dict[str, Any]) -> None:
    world = steady(World(ids), 4)
    record = world.send(0, id="x", customer="ada", ts=T0 + 3 * HOUR, amount=7)
    world.write("results", record.group, measured([record]) | fault)
    answer = world.explain("ada", T0 + 3 * HOUR)
    assert answer["verdict"] == "differs"
    assert [one["figure"].split()[0] for one in answer["differences"]] == [*fault]


def test_a_missing_result_is_a_difference_and_an_open_window_is_not() -> None:
    world = steady(World(ids=False), 4)
    world.log.append("raw", 0, b'{"customer":"ada","ts":%d,"amount":1}' % T0, T0)
    assert world.explain("ada", T0)["verdict"] == "differs"
    world.log.groups = {("raw", 0): len(world.log.records["raw", 0]) - 1}
    assert world.explain("ada", T0)["accounts"] == {"pending": 1}
    answer = world.explain("c0", T0 + 3 * HOUR)
    assert (answer["verdict"], answer["open"]["count"], answer["written"]["count"]) == ("open", 20, 0)


def test_deleted_offsets_are_named_only_if_they_can_matter() -> None:
    world = steady(World(ids=False), 8)
    world.log.begins["raw", 0] = 40
    answer = world.explain("c0", T0 + HOUR)
    gap = {"topic": "raw", "partition": 0, "before": 40, "until": "2026-01-01T01:20:00Z"}
    assert (answer["verdict"], answer["deleted"]) == ("deleted", [gap])
    assert world.explain("c0", T0 + 5 * HOUR)["verdict"] == "adds_up"
    world.write("corrections", ("c0", T0 + 5 * HOUR), {"count": 1, "sum": {"amount": 1}, "late_by_ms": 1})
    assert world.explain("c0", T0 + 5 * HOUR)["verdict"] == "differs"


def test_unreadable_rejects_are_counted() -> None:
    world = World(ids=False)
    world.send(0, id="a", customer="ada", ts=T0, amount=None)
    world.send(0, id="b", customer=None, ts=T0, amount=None)
    answer = world.explain("ada", T0)
    assert (answer["accounts"], answer["records"][0]["detail"], answer["unreadable"]) == (
        {"rejected": 1},
        "null_field",
        1,
    )


@both
def test_events_are_found_by_id_and_origin(ids: bool) -> None:
    world = steady(World(ids), 3)
    first, young = world.sent[7], world.sent[-1]
    copy = world.send(0, **first.event)
    found = world.trail(cut=world.cut()).of_events(origins=[first.origin, young.origin])
    expected = {first.origin: "counted", young.origin: "open"} | ({copy.origin: "duplicate"} if ids else {})
    assert {record.origin: record.events[0].account for record in found.records} == expected
    [event] = next(record for record in found.records if record.origin == first.origin).counted
    assert (event.key, event.start, event.values) == (("c1",), T0, {"amount": 7})
    world.log.begins["raw", 1] = 10
    found = world.trail(cut=world.cut()).of_events(origins=[first.origin])
    assert found.deleted == [Gap("raw", 1, 10)]
    assert [record.origin for record in found.records if record.counted] == ([first.origin] if ids else [])


def test_a_copy_that_slips_past_a_void_still_counts() -> None:
    world = World(ids=True)
    world.void(record := world.send(0, id="a", customer="ada", ts=T0, amount=1))
    headers = [
        (f"surecount.{name}", value) for name, value in (("topic", b"raw"), ("partition", b"1"), ("offset", b"0"))
    ]
    world.log.append("p.clean", 0, world.log.records["raw", 0][0].value(), T0, headers=headers)
    [slipped] = [one for one in world.trail(cut=world.cut()).of_events([("a",)]).records if one.counted]
    assert (slipped.origin, slipped.position, len(slipped.counted)) == (
        Origin("main", "raw", 1, 0),
        ("p.clean", 0, 1),
        1,
    )
    assert not world.trail(cut=world.cut()).of_events(origins=[record.origin]).records[0].counted


def test_records_are_judged_by_the_configuration_of_their_run() -> None:
    world = World(ids=False)
    world.send(0, id="a", customer="ada", ts=T0, amount=1, env="test")
    world.send(0, id="b", customer="ada", ts=T0, amount=2, env="demo")
    world.close(T0 + HOUR)
    versions = [ConfigVersion(world.pipeline)]
    world.pipeline = pipeline(ids=False, where=[{"field": "env", "not_one_of": ["demo"]}])
    history = {"aggregate": Past([*versions, ConfigVersion(world.pipeline, {("raw", 0): 2})])}
    assert world.trail().of_windows("usage", T0, T0 + 1).verdict == "differs"
    assert world.trail(history=history).of_windows("usage", T0, T0 + 1, [("ada",)]).verdict == "adds_up"
    world.sent[0].account, world.sent[1].account = "correction", "filtered"
    world.recount(T0, T0 + HOUR)
    proof = world.trail(history=history).of_windows("usage", T0, T0 + 1)
    records = describe(world.pipeline, Question("usage", T0, T0 + 1), proof)["records"]
    assert [(record["account"], record["detail"]) for record in records] == [
        ("correction", "taken in by recount-1: why"),
        ("filtered", "taken out by recount-1: why"),
    ]
    assert proof.verdict == "adds_up"


@full_suite_only
def test_clean_records_are_found_although_ingest_has_reordered_them() -> None:
    world = steady(World(ids=True), 12)
    world.log.records["p.results", 0].clear()
    world.log.records["p.results", 1].clear()
    for partition in range(2):
        records = world.log.records.pop(("p.clean", partition))
        for first in range(0, len(records), 45):
            for one in sorted(records[first : first + 45], key=lambda one: (one.offset() or 0) % 4):
                world.log.append("p.clean", partition, one.value(), one.timestamp()[1], headers=one.headers())
    for hour in range(2, 8):
        assert world.explain("c1", T0 + hour * HOUR)["accounts"] == {"open": 20}


@full_suite_only
@pytest.mark.parametrize("seed", range(6))
def test_results_are_found_if_many_windows_have_closed_at_once(seed: int) -> None:
    world, rng, hours = World(False), random.Random(seed), 150
    step = rng.choice([20, 70, 150])
    for hour in range(hours):
        for customer in range(6):
            world.send(customer % 2, id=f"{hour}-{customer}", customer=f"c{customer}", ts=T0 + hour * HOUR, amount=1)
        if (hour + 1) % step == 0 or hour + 1 == hours:
            world.close(T0 + (hour + 1) * HOUR)
    for _ in range(8):
        customer, length = rng.choice([None, "c0", "c3", "c5"]), rng.choice([1, 5, 30])
        answer = world.explain(customer, T0 + rng.randrange(hours - length + 1) * HOUR, length)
        assert answer["verdict"] == "adds_up"
        assert [*accounts(answer).values()] == ["result"] * length * (1 if customer else 6)


def test_records_that_the_second_process_has_sifted_give_the_same_answer(monkeypatch) -> None:
    world, read = eventful(1, ids=True), Reading._runs
    group = world.sent[0].group
    expected = world.explain(*group)

    def copied(*arguments):
        for at, messages in read(*arguments):
            yield Run(at, [_Copy(at, m.offset(), m.timestamp(), m.key(), m.value(), m.headers()) for m in messages])

    monkeypatch.setattr(Reading, "_shared", copied)
    assert world.explain(*group) == expected
