"""Both audits accept a plain model of the measures, and find each fault that is planted in its outputs."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pytest

from surecount.audit.books.differences import Difference, Mismatch
from surecount.audit.count import output_columns, reading, residual_table, running_count
from surecount.audit.count.residual_table import CHECKPOINTS
from surecount.audit.count.share import Share
from surecount.audit.follow import follow
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.versions import Past
from tests.support.examples import few_cases, full_suite_only
from tests.support.metered_topics import ALL_MEASURES, AuditedJob, MeteredJob, Record, event, random_events
from tests.support.topics_in_memory import MINUTE, T0, rfc3339
from tests.unit.audit.follow.test_follow import Audit, audits, delete, moving

ONE_EACH = {"sum": ["n"], "min": ["n"], "max": ["n"], "avg": ["n"], "latest": ["user"], "distinct": ["user"]}
AVG = {"sum": 12, "count": 3}
DISTINCT = {"distinct": ["user"]}


@contextmanager
def following(job: AuditedJob, **options: Any) -> Iterator[Callable[[Cut], Audit]]:
    """A function that starts the continuous audit with the newest file, follows up to a cut, and kills it."""
    with audits(job.topics, **options) as (audit,):

        def step(cut: Cut) -> Audit:
            audit.kill()
            audit.pipeline, audit.past = job.versions[-1].pipeline, Past([*job.versions])
            audit.start()
            audit.follower.step(cut)
            return audit

        yield step


def found_by_both(job: MeteredJob, cuts: list[Cut]) -> tuple[list[Difference], list[Difference]]:
    with following(job) as step:
        return [*job.audit().differences], [*map(step, cuts)][-1].differences


def values_kept(audit: Audit) -> int:
    state = audit._store.load()
    assert state is not None
    return sum(len(table) for name, table in state.tables.items() if name.endswith((" members", " doubts")))


@full_suite_only
@pytest.mark.parametrize("seed", range(6))
def test_any_order_lateness_batching_and_upgrade_is_proven(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    chance = random.Random(seed)
    if seed % 2:  # read by columns, merge and forget all the time
        monkeypatch.setattr(output_columns, "_FEW", 1)
        monkeypatch.setattr(reading, "_BATCH", 15)
        monkeypatch.setattr(running_count, "KEPT_VALUES", 0)
    some = {kind: chance.sample(names, 1) for kind, names in ALL_MEASURES.items() if chance.random() < 0.5}
    job = MeteredJob(some if seed > 1 else ALL_MEASURES)
    with following(job, seed=seed) as step:
        for number, through in enumerate([1, 2, 4, 7, 8]):
            if number == 2 and seed > 1:
                job.upgrade(ALL_MEASURES, horizon=chance.choice([1, 2, 4]))
            cut = job.checkpoint(random_events(chance, 16, through), through)
            audit = step(replace(cut, quiet=through > 4))
        assert (audit.differences, audit.notes, audit.status.unjudged) == ([], [], 0)
    report = job.audit(seed)
    assert (report.differences, report.notes, report.balanced) == ((), (), True)


def metered_job() -> tuple[MeteredJob, list[Cut]]:
    """A window with a result, a correction within the horizon, and two beyond it; of these, the last has no user."""
    job = MeteredJob(ONE_EACH)
    steps = [
        ([event(0, n=3, user="a"), event(0, ms=500, n=5, user="b"), event(0, n=4, user="a")], 1),
        ([event(0, ms=900, n=1, user="c"), event(0, n=9, user="a"), event(0, user="d"), event(5, user="a")], 6),
        ([event(0, user="e"), event(0, user="a"), event(0, "bob", user="a")], 6),
        ([event(0, "eve", n=1)], 6),
    ]
    return job, [job.checkpoint(events, through) for events, through in steps]


def put(kind: str, **values: Any) -> Callable[[Record], object]:
    return lambda output: output[kind].update(values)


def bounded(output: Record) -> Record:
    late_by = output.pop("late_by_ms")
    return {**output, "distinct": {"user": 0}, "lower_bound": {"distinct": ["user"]}, "late_by_ms": late_by}


def at(ms: int) -> str:
    return rfc3339(T0).replace("Z", f".{ms}Z")


@few_cases(3)
@pytest.mark.parametrize(
    ("topic", "change", "mismatch"),
    [
        ("results", put("min", n=2), ("min", "n", 3, 2)),
        ("results", put("min", n=None), ("min", "n", 3, None)),
        ("results", put("max", n=4), ("max", "n", 5, 4)),
        ("results", put("avg", n={"sum": 13, "count": 3}), ("avg", "n", AVG, AVG | {"sum": 13})),
        ("results", put("avg", n={"sum": 12, "count": 2}), ("avg", "n", AVG, AVG | {"count": 2})),
        ("results", put("latest", user="a"), ("latest", "user", "b", "a")),
        ("results", put("latest_time", user=at(501)), ("latest_time", "user", at(500), at(501))),
        ("results", put("distinct", user=3), ("distinct", "user", 2, 3)),
        ("results", put("distinct", user=1), ("distinct", "user", 2, 1)),
        ("corrections", put("min", n=2), ("min", "n", 1, 2)),
        ("corrections", put("max", n=10), ("max", "n", 9, 10)),
        ("corrections", put("avg", n={"sum": 11, "count": 2}), ("avg", "n")),
        ("corrections", put("avg", n={"sum": 10, "count": 3}), ("avg", "n")),
        ("corrections", put("latest", user="d"), ("latest", "user", "c", "d")),
        ("corrections", put("latest_time", user=at(899)), ("latest_time", "user", at(900), at(899))),
        ("corrections", put("distinct", user=3), ("distinct", "user")),
        ("corrections", put("distinct", user=1), ("distinct", "user")),
    ],
)
def test_a_wrong_value_is_found_and_named(topic: str, change: Any, mismatch: tuple[Any, ...]) -> None:
    job, cuts = metered_job()
    cuts = cuts[: 1 if topic == "results" else 2]
    job.edit(topic, 0, change)
    with following(job) as step:
        for [difference] in (job.audit(cut=cuts[-1]).differences, [*map(step, cuts)][-1].differences):
            assert (difference.kind, difference.key, difference.start) == ("uneven", {"who": "ada"}, rfc3339(T0))
            [named] = difference.to_dict()["measures"]
            assert (*named.values(),)[: len(mismatch)] == mismatch
            assert difference.detail == str(Mismatch(**named))


@few_cases(1)
@pytest.mark.parametrize(
    ("topic", "offset", "change", "said"),
    [
        ("corrections", 0, bounded, "distinct of user is marked as a lower bound, but its set was still kept"),
        ("corrections", 3, bounded, "lower_bound of user: expected false, found true"),
        ("corrections", 1, lambda output: output.pop("lower_bound"), "of user: expected"),
        ("corrections", 1, put("distinct", user=1), "its distinct of user is not 0"),
        ("corrections", 1, put("lower_bound", distinct=["n"]), "its lower_bound is"),
        ("results", 0, put("distinct", user=4), "its distinct of user is greater than its count"),
        ("results", 0, put("latest_time", user=None), "its latest of user is 'b' and None"),
        ("results", 0, put("latest_time", user="2026-02-30T00:00:00Z"), "its latest of user is"),
        ("results", 0, put("avg", n={"sum": 0, "count": 0}), "its avg of n is"),
        ("results", 0, put("max", n="5"), "its max of n is '5', not an int or null"),
        ("results", 0, lambda one: one.update(partial=True, partial_measures={"min": ["n"]}), "no upgrade has added"),
        ("corrections", 0, lambda output: output["max"].clear(), "its max is {}"),
        *(
            ("results", 0, lambda output, name=name: output.pop(name), f"it lacks its {name} of")
            for name in ("min", "max", "avg", "latest", "latest_time", "distinct")
        ),
    ],
)
def test_a_wrong_mark_or_member_is_found(topic: str, offset: int, change: Any, said: str, monkeypatch: Any) -> None:
    monkeypatch.setattr(output_columns, "_FEW", 1)
    job, cuts = metered_job()
    job.edit(topic, offset, change)
    for differences in found_by_both(job, cuts[-1:]):
        assert [one for one in differences if said in one.detail], differences


def test_a_lower_bound_hides_at_most_its_own_records() -> None:
    job, cuts = metered_job()
    job.edit("results", 0, put("distinct", user=0))
    for [difference] in found_by_both(job, cuts[-1:]):
        assert difference.measures == (Mismatch("distinct", "user", {"at_least": 3, "at_most": 5}, 2),)


def test_a_minimum_that_agrees_by_chance_is_neither_an_alarm_nor_a_hiding_place(monkeypatch: Any) -> None:
    monkeypatch.setattr(reading, "_BATCH", 1)
    monkeypatch.setattr(residual_table, "DIVIDED_ROWS", 1)
    job = MeteredJob({"min": ["n"]})
    job.checkpoint([event(0, n=1), event(0, n=9)], 1)
    cut = job.checkpoint([event(0, n=5), event(0, n=7)], 1)
    for is_wrong in (False, True):
        job.edit("results", 0, put("min", n=1 + is_wrong))
        for seed in range(4):
            with following(job, seed=seed) as step:
                assert (job.audit(seed).difference_count, step(cut).status.differences) == (is_wrong, is_wrong)


def test_a_set_is_kept_until_the_job_has_dropped_it_and_no_longer() -> None:
    job = MeteredJob(DISTINCT, horizon=2)
    with following(job) as step:
        assert values_kept(step(job.checkpoint([event(0, user="a"), event(0, user="b"), event(2)], 3))) == 2
        # This is as late as the horizon allows.
        assert values_kept(step(job.checkpoint([event(0, user="a"), event(0, user="c")], 3))) == 3
        kept = [values_kept(step(moving(job.checkpoint([event(3 + one)], 4 + one)))) for one in range(CHECKPOINTS)]
        assert kept == [3] * (CHECKPOINTS - 1) + [0]
        audit = step(job.checkpoint([event(0, user="z")], 7))
        assert (values_kept(audit), audit.differences, audit.status.unjudged) == (0, [], 0)


def test_the_input_shows_that_a_set_is_dropped_if_no_output_does() -> None:
    job = MeteredJob(DISTINCT, horizon=2)
    with following(job) as step:
        assert values_kept(step(job.checkpoint([event(0, user="a"), event(2), event(2)], 2))) == 1
        assert values_kept(step(job.checkpoint([event(4), event(4)], 2))) == 0


def test_each_value_is_saved_once_and_known_after_a_kill() -> None:
    job = MeteredJob(DISTINCT, horizon=2)
    with following(job) as step:
        audit = step(job.checkpoint([event(0, user="a")], 0))
        for user in "bcad":
            audit.follower.step(job.checkpoint([event(0, user=user)], 0))
        assert audit._store.file("values-1").exists()
        assert values_kept(audit) == 4
        step(job.checkpoint([event(0, user=user) for user in "bcde"], 1))
        assert (audit.differences, audit.status.windows, audit.status.unjudged) == ([], 1, 0)


def test_shards_divide_the_sets() -> None:
    job = MeteredJob(DISTINCT)
    cut, kept = job.checkpoint([event(0, str(who), user=user) for who in range(12) for user in "ab"], 1), []
    for shard in (1, 2):
        with following(job, share=Share(1, shard, 2)) as step:
            kept.append(values_kept(audit := step(cut)))
            assert audit.differences == []
    assert sum(kept) == 24 and min(kept) > 0


@pytest.mark.parametrize("topic", ["in", "results"])
def test_deleted_records_raise_no_alarm_in_later_corrections(topic: str, monkeypatch: Any) -> None:
    monkeypatch.setattr(follow, "max_ahead_of_append_ms", lambda *_: 0)
    job = MeteredJob(ONE_EACH)
    with following(job) as step:
        step(delete(job.checkpoint([event(0, n=1, user="a"), event(0, n=2, user="b"), event(1)], 2), **{topic: 1}))
        audit = step(cut := delete(job.checkpoint([event(0, n=2, user="a")], 2), **{topic: 1}))
        assert (audit.differences, audit.status.unjudged) == ([], 2)
        assert "usage: the distinct of user is not proven in 1 window" in audit.notes[-1]
    report = job.audit(cut=cut)
    assert report.balanced and (report.books[0].before_cut_windows or report.books[0].outputs_deleted_windows)


def test_records_that_the_job_failed_on_raise_no_alarm() -> None:
    job = MeteredJob(ONE_EACH)
    with following(job) as step:
        audit = step(job.checkpoint([event(0, n=5, user="a")], 1, failed=[event(0, n=9, user="b")]))
        unproven = [note.split()[2] for note in audit.notes if "is not proven" in note]
        assert unproven == ["max", "latest", "distinct"]
        # The value is new to the job, but not to the audit.
        assert step(job.checkpoint([event(0, n=5, user="b")], 1)).differences == []
    report = job.audit()
    assert report.balanced and not [note for note in report.notes if "is not proven" in note]


@pytest.mark.parametrize("change", [put("min", n=4), put("max", n=10), put("distinct", user=2)])
def test_a_fault_beside_a_record_that_the_job_failed_on_is_found(change: Any) -> None:
    job = MeteredJob(ONE_EACH)
    cut = job.checkpoint([event(0, n=5, user="a"), event(0)], 1, failed=[event(0, n=9, user="b")])
    job.edit("results", 0, change)
    assert [len(differences) for differences in found_by_both(job, [cut])] == [1, 1]


def upgraded_job() -> tuple[MeteredJob, list[Cut]]:
    """Results of a window before the upgrade, of two that were open, and of a later one."""
    job = MeteredJob({"sum": ["n"]})
    cuts = [job.checkpoint([event(0, n=1), event(1, n=9, user="a"), event(1, "bob", n=1)], 1)]
    job.upgrade({"sum": ["price", "n"], "max": ["n"], **DISTINCT})
    return job, [*cuts, job.checkpoint([event(1, n=2, user="b", price="1.00"), event(2, n=3), event(0, n=4)], 3)]


def unmarked(output: Record) -> None:
    del output["partial"], output["partial_measures"]


def as_before(output: Record) -> None:
    for name in ("max", "distinct", "partial", "partial_measures"):
        output.pop(name, None)
    del output["sum"]["price"]


@few_cases(3)
@pytest.mark.parametrize(
    ("offset", "change", "said"),
    [
        (0, put("sum", n=2), "(n "),
        (1, put("sum", n=12), "(n "),
        (1, put("sum", price="1.01"), "price "),
        (1, put("max", n=9), "max of n: expected 2, found 9"),
        (1, unmarked, 'max of n: expected "partial", found "not marked"'),
        (1, lambda output: output.pop("partial_measures"), "no upgrade has changed its aggregate"),
        (1, put("partial_measures", sum=["price", "n"]), "its sum of n is marked as partial"),
        (2, as_before, "but was written after the upgrade"),
        (3, as_before, 'max of n: expected "present", found "missing"'),
    ],
)
def test_faults_on_both_sides_of_an_upgrade_are_found(offset: int, change: Any, said: str) -> None:
    job, cuts = upgraded_job()
    job.edit("results", offset, change)
    for differences in found_by_both(job, cuts):
        assert [one for one in differences if said in one.detail], differences


def test_an_added_measure_leaves_one_book() -> None:
    [books] = upgraded_job()[0].audit().books
    assert (books.aggregate, books.balanced, books.sums["accepted"]) == ("usage", True, {"n": 20, "price": "1.00"})


def test_an_upgrade_that_was_rolled_back_raises_no_alarm() -> None:
    job = MeteredJob({"sum": ["n"]})
    cuts = [job.checkpoint([event(0, n=1)], 0)]
    for measures, through in (({"sum": ["n"], "max": ["n"]}, 0), ({"sum": ["n"]}, 1)):
        job.upgrade(measures)
        cuts.append(job.checkpoint([event(0, n=2)], through))
    assert found_by_both(job, cuts) == ([], [])
    assert "the max of n is not proven in 1 window" in job.audit().notes[0]


def test_a_lower_bound_is_held_to_the_horizon_of_the_run_that_wrote_it() -> None:
    job = MeteredJob(DISTINCT, horizon=1)
    job.checkpoint([event(0, user="a"), event(4, user="a")], 5)
    job.checkpoint([event(0, user="b")], 5)
    job.upgrade(DISTINCT, horizon=9)
    job.checkpoint([], 8)
    cut = job.checkpoint([event(4, user="b")], 8)
    assert found_by_both(job, [cut]) == ([], [])
    job.edit("corrections", 1, lambda output: bounded(output) | {"late_by_ms": 3 * MINUTE})
    for [difference] in found_by_both(job, [cut]):
        assert "its set was still kept" in difference.detail


@pytest.mark.parametrize(("has_short_sets", "differences"), [(True, 0), (False, 1)])
def test_a_run_of_an_earlier_release_has_kept_its_sets_only_for_the_horizon(has_short_sets, differences) -> None:
    job = MeteredJob(DISTINCT, horizon=1)
    job.checkpoint([event(0, user="a"), event(4, user="a")], 5)
    cut = job.checkpoint([event(0, user="b")], 5)
    (version,) = job.versions
    source = version.pipeline.source.model_copy(update={"horizon": 10_000})
    pipeline = version.pipeline.model_copy(update={"source": source})
    job.versions = [replace(version, pipeline=pipeline, has_short_sets=has_short_sets)]
    job.edit("corrections", 0, lambda output: output | {"late_by_ms": 30_000})  # within one more window
    assert [*map(len, found_by_both(job, [cut]))] == [differences] * 2


@full_suite_only
@pytest.mark.parametrize("count", [1, 3], ids=["dropped", "doubled"])
def test_a_wrong_correction_of_a_day_that_was_sent_again_is_found(count):
    job = MeteredJob(ONE_EACH)
    cuts = [job.checkpoint([event(0, n=3, user="a"), event(1, n=1)], 1), job.checkpoint([event(50, n=1)], 50)]
    cuts.append(job.checkpoint([event(0, n=4, user="b"), event(0, n=5, user="a")], 50))
    assert found_by_both(job, cuts) == ([], [])
    job.edit("corrections", 0, lambda value: value.update(count=count))
    assert all("uneven" in {difference.kind for difference in found} for found in found_by_both(job, cuts))
