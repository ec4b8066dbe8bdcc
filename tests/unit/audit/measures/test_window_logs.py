"""Both audits, of what the job's own window logs write: behind ingest, and through upgrades that are undone."""

from __future__ import annotations

import random
from dataclasses import replace
from typing import Any

import pytest

from tests.support.audited_logs import LoggedJob, usage
from tests.support.examples import examples, full_suite_only
from tests.support.metered_topics import event, random_events
from tests.support.topics_in_memory import MINUTE, T0
from tests.unit.audit.follow.test_follow import moving
from tests.unit.audit.measures.test_both_audits import DISTINCT, following, put, values_kept


def behind_ingest(job: LoggedJob, minute: int, *events: Any) -> None:
    """Read clean records that ingest wrote when its watermark had reached a minute. A replayed one is just old."""
    job.read([*events, event(minute), event(minute)], T0 + minute * MINUTE - 1)
    job.operator.advance(T0 + minute * MINUTE - 1)


@full_suite_only
@pytest.mark.parametrize("seed", range(examples(4)))
def test_distinct_behind_ingest_is_proven_with_late_and_replayed_records(seed: int) -> None:
    chance, job = random.Random(seed), LoggedJob(usage({"distinct": ["user", "n"]}, ingest=True))
    job.read(random_events(chance, 6, 0))  # ingest has no watermark yet
    with following(job, seed=seed) as step:
        for minute in range(1, 9):
            behind_ingest(job, minute, *random_events(chance, 8, minute))
            step(replace(job.checkpoint(), quiet=chance.random() < 0.3))
        behind_ingest(job, 12)
        audit = step(job.checkpoint())
        assert (audit.differences, audit.notes, audit.status.unjudged, values_kept(audit)) == ([], [], 0, 0)
    late = [output for output in job.operator.outputs if "late_by_ms" in output]
    assert any("lower_bound" in output for output in late) and any(output["distinct"]["user"] for output in late)
    report = job.audit(seed)
    assert (report.differences, report.notes, report.balanced) == ((), (), True)
    assert not [name for name in job.operator.segments() if name.startswith(("set|", "kept|"))]


@pytest.mark.parametrize(("user", "claimed"), [("a", 1), ("b", 0)])
def test_a_wrong_correction_behind_ingest_is_found(user: str, claimed: int) -> None:
    job = LoggedJob(usage(DISTINCT, ingest=True))
    with following(job) as step:
        # An event time ahead of ingest's watermark must not make the audit drop the set.
        behind_ingest(job, 1, event(0, user="a"), event(9), event(9))
        step(job.checkpoint())
        behind_ingest(job, 2, event(0, user=user))
        cut = job.checkpoint()
        job.edit("corrections", 0, put("distinct", user=claimed))
        [difference] = step(cut).differences
    assert difference.detail == f"distinct of user: expected {1 - claimed}, found {claimed}"


def test_the_watermark_of_ingest_ends_a_set_that_no_output_ends() -> None:
    job = LoggedJob(usage(DISTINCT, ingest=True, window="30 min", anchor="2026-09-21T14:15"))
    with following(job) as step:
        behind_ingest(job, 0, event(0, user="a"))
        kept = []
        for minute in (1, 3, 32, 33, 34):  # the set is kept for one more window
            behind_ingest(job, minute)
            kept.append(values_kept(step(moving(job.checkpoint()))))
    assert kept == [1, 1, 1, 1, 0]


@pytest.mark.parametrize("window", [{"window": "2 min"}, {"zone": "Europe/Berlin"}])
def test_an_undone_upgrade_of_window_and_measures_raises_no_alarm(window: dict[str, str]) -> None:
    job = LoggedJob(before := usage({"sum": ["n"]}))
    with following(job) as step:
        for pipeline in (None, usage({"sum": ["price", "n"], "max": ["n"], **DISTINCT}, **window), before):
            if pipeline:
                job.upgrade(pipeline)
            job.read([event(0, n=1, user="a", price="1.00"), event(3, n=2)])
            step(job.checkpoint())
        job.operator.advance(T0 + 9 * MINUTE)
        audit = step(job.checkpoint())
    report = job.audit()
    assert (audit.differences, report.differences, report.balanced) == ([], (), True)
    assert any("the max of n is not proven" in note for note in report.notes)


@pytest.mark.parametrize("change", [put("max", n=3), lambda output: output.pop("max")])
def test_a_measure_that_came_with_another_window_is_proven(change: Any) -> None:
    job = LoggedJob(usage({"sum": ["n"]}))
    job.upgrade(usage({"sum": ["n"], "max": ["n"]}, window="2 min"))
    job.read([event(0, n=1)])
    job.operator.advance(T0 + 9 * MINUTE)
    job.checkpoint()
    assert (job.audit().differences, job.audit().notes) == ((), ())
    job.edit("results", 0, change)
    assert job.audit().differences
