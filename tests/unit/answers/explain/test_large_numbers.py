"""A number with many records is explained by columns, and on disk."""

from __future__ import annotations

import random
import tracemalloc

import pytest

from surecount.answers.explain.answer import describe
from surecount.answers.explain.search import Steps
from surecount.answers.explain.trail import Trail
from surecount.engine.decoding import verdicts
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import Event, Question
from surecount.fates.records.judging import Judge
from surecount.history.journal.log import Journal
from tests.support.examples import few_cases, full_suite_only
from tests.unit.answers.explain.world import HOUR, T0, World, measured, pipeline

HOURS = 10


def drawn(seed: int) -> World:
    """Few keys with many records: late, copied, filtered, rejected, void, recounted, uncommitted and deleted ones."""
    rng = random.Random(seed)
    world = World(ids=seed % 3 > 0, is_bulk=rng.random() < 0.5, remembers=seed % 3 == 2)
    for hour in range(HOURS):
        for n in range(rng.randrange(20, 60)):
            age = rng.randrange(hour + 1) * HOUR if rng.random() < 0.1 else 0
            event = {"id": f"{hour}-{n}", "customer": rng.choice("aaab"), "amount": rng.choice([n, 2**62, -5])}
            event |= {"ts": T0 + hour * HOUR + rng.randrange(4) * 100_000 - age}
            event |= rng.choice([{}] * 20 + [{"amount": None}] + [{"env": "test"}] * 5)
            is_copy = world.sent and rng.random() < 0.05
            world.send(rng.randrange(2), **(rng.choice(world.sent).event if is_copy else event))
        if rng.random() < 0.3:
            world.void(rng.choice([record for record in world.sent if record.counts]))
        world.close(T0 + hour * HOUR)
        if hour > 3 and rng.random() < 0.2:
            world.recount(T0 + rng.randrange(2) * HOUR, T0 + rng.randrange(2, hour) * HOUR)
    inputs = [at for at in world.log.records if at[0] in ("raw", "p.clean")]
    if rng.random() < 0.5:
        world.log.groups = {at: len(world.log.records[at]) - rng.randrange(40) for at in inputs}
    if rng.random() < 0.3:
        world.log.begins[rng.choice(inputs)] = rng.randrange(60)
    if rng.random() < 0.3:
        del world.log.records[rng.choice(inputs)][-rng.randrange(1, 50) :]
    return world


def test_pages_of_chosen_records_are_those_of_the_whole_list():
    world, question = drawn(1), Question("usage", T0, T0 + HOURS * HOUR)
    proof = world.trail().of_question(question)
    filtered = [one for one in describe(world.pipeline, question, proof)["records"] if one["account"] == "filtered"]
    assert len(filtered) > 40
    for skipped in (0, 20, len(filtered) - 5, len(filtered) + 5):
        options = {"limit": 20, "skipped": skipped, "is_listed": lambda account, _: account == "filtered"}
        page = describe(world.pipeline, question, proof, **options)
        assert (page["records"], page["more"]) == (filtered[skipped : skipped + 20], len(filtered[skipped + 20 :]))


def test_a_recount_is_named_only_where_it_has_read_other_values():
    def reading(**more):
        return pipeline(ids=False, latest=[{"field": "tip", "type": "int", **more}])

    world = World(ids=False)
    for n in range(8):
        world.send(0, id=f"e{n}", customer="a", amount=n, ts=T0 + n, **({"tip": 1} if n % 2 else {}))
    world.close(T0 + HOUR)
    world.pipeline = reading(default=7)
    world.recount(T0, T0 + HOUR)
    world.pipeline = reading(optional=True)
    listed = [(one["fields"]["tip"], one["detail"]) for one in world.explain("a", T0)["records"]]
    assert listed == [(7, "with the values of recount-1"), (1, "")] * 4


def large(count: int, *, ids: bool) -> World:
    """One window with many records, of which some are filtered, and a few late or void."""
    world = World(ids)
    for n in range(count):
        world.send(n % 2, id=f"e{n}", customer="a", amount=n, ts=T0 + n, **({"env": "test"} if n % 5 == 0 else {}))
    world.close(T0 + HOUR)
    for n in range(3):
        world.send(0, id=f"late{n}", customer="a", amount=10**9 + n, ts=T0)
    world.void(world.sent[1])
    world.recount(T0, T0 + HOUR)
    return world


def explained(world: World, judge: type[Judge] = Judge) -> dict[str, object]:
    trail = Trail(world.pipeline, journal=Journal(tuple(world.entries)), log=world.log, steps=Steps(), judge=judge)
    question = Question("usage", T0, T0 + HOUR, {"customer": frozenset("a")})
    return describe(world.pipeline, question, trail.of_question(question), limit=20)


@few_cases(1)
@pytest.mark.parametrize("judge", [Judge, EngineJudge])
@pytest.mark.parametrize("ids", [False, True])
def test_the_records_of_a_large_number_are_not_handled_one_by_one(ids, judge, monkeypatch):
    def counted(owner, name):
        function = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given: calls.append(name) or function(*given))

    calls, world = [], large(3_000, ids=ids)
    counted(Event, "__init__")
    counted(verdicts, "verdict")
    answer = explained(world, judge)
    assert answer["listed"] == answer["written"] == measured(world.counted(("a", T0)))
    assert answer["accounts"] == {"result": 2_399, "correction": 3, "filtered": 600, "voided": 1}
    assert len(calls) < 30


@pytest.mark.release
@full_suite_only
def test_further_records_take_no_memory(monkeypatch):
    def peak_bytes(world):
        tracemalloc.start()
        try:
            assert explained(world)["verdict"] == "adds_up"
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    def in_runs(ranges):
        for at, (begin, end) in ranges.items():
            for first in range(begin, end, 500):
                yield from read({at: (first, min(end, first + 500))})

    monkeypatch.setattr("surecount.answers.explain.reading._GATHERED", 500)
    monkeypatch.setattr("surecount.fates.table.database._WAITING_ROWS", 500)
    peaks = []
    for world in (large(count, ids=False) for count in (2_000, 2_000, 10_000)):  # the first one loads modules
        read, world.log.read = world.log.read, in_runs
        peaks.append(peak_bytes(world))
    assert (peaks[2] - peaks[1]) / 8_000 < 20


def test_of_too_many_late_records_it_is_not_told_which_they_are(monkeypatch):
    monkeypatch.setattr("surecount.answers.explain.lateness.MOST_LATE", 2)
    answer = explained(large(10, ids=False))
    assert (answer["verdict"], answer["accounts"]) == ("adds_up", {"counted": 10, "filtered": 2, "voided": 1})
