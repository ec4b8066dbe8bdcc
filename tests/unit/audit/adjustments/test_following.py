"""A continuous audit proves each entry of the journal once, and a recount again if a copy may count twice."""

from __future__ import annotations

from pathlib import Path

from surecount.audit.count.state import Store, status_of
from surecount.audit.follow.follow import Follower, Progress
from surecount.history.versions import Past
from tests.support.examples import full_suite_only
from tests.support.journaled_job import JournaledJob, MemoryLog, use
from tests.support.topics_in_memory import MINUTE
from tests.unit.audit.adjustments.test_proof import backfilled, copy


def followed(job: JournaledJob, folder: Path, after_ms: int = MINUTE) -> tuple[list[str], list[str]]:
    """Start a follower, take one turn, and kill it. Returns the kinds of its differences, and its notes."""
    store, log, progress = Store(folder, "shop"), MemoryLog(job), list[Progress]()
    follower = Follower(
        job.pipeline, store, past=lambda: Past(job.versions), on_progress=progress.append,
        open_reader=log.open_reader, log=log,
    )  # fmt: skip
    follower.step(cut := job.cut())
    follower.check_journal(cut.at_ms + after_ms)
    store.close()
    found = [one.findings for one in progress]
    return [one.kind for its in found for one in its.differences], [note for its in found for note in its.notes]


@full_suite_only
def test_entries_are_proven_once_also_across_restarts(tmp_path: Path) -> None:
    job = backfilled()
    assert followed(job, tmp_path) == ([], [])
    job.recount()
    assert followed(job, tmp_path, 0) == ([], ["recount-1 is proven"])
    job.void("missed", "b")
    assert followed(job, tmp_path, 0) == ([], [])  # the command may still be at work
    assert followed(job, tmp_path) == ([], ["void-2 is proven"])
    readings = job.readings
    assert followed(job, tmp_path) == ([], []) and job.readings == readings
    status = status_of(tmp_path, "shop")
    assert status and (status.voided, status.adjustments, status.entries, status.differences) == (2, 3, 2, 0)


@full_suite_only
def test_a_wrong_entry_and_later_forgeries_are_each_reported_once(tmp_path: Path) -> None:
    job = backfilled()
    job.recount(forgets=["missed"])
    assert followed(job, tmp_path) == (["recount_differs"], [])
    job.recount()
    assert followed(job, tmp_path) == ([], ["recount-2 is proven"])
    for change in ((b"", b""), (b"recount-2", b"void-9")):
        copy(job, *change)
        assert followed(job, tmp_path) == (["adjustment_unexpected"], [])
    job.is_damaged = True
    assert followed(job, tmp_path) == (["journal_damaged"], [])
    assert followed(job, tmp_path) == ([], [])
    status = status_of(tmp_path, "shop")
    assert status and status.differences == 4


def test_a_copy_of_an_event_that_a_proven_recount_has_taken_in_is_reported_once(tmp_path: Path) -> None:
    job = JournaledJob(ingest=True, measures={"sum": ["n"]}, least=5)
    job.send(use("small", 0, 1), use("large", 0, 9))
    job.advance(1)
    job.change(least=0)
    job.recount()
    assert followed(job, tmp_path) == ([], ["recount-1 is proven"])
    job.send(use("late", 0, 2))
    assert followed(job, tmp_path) == ([], [])
    job.send(use("small", 0, 1))
    assert followed(job, tmp_path, -9 * MINUTE) == ([], [])  # so soon after the last proof
    assert followed(job, tmp_path) == (["recount_differs"], [])
    job.send(use("later", 0, 3))
    assert followed(job, tmp_path) == ([], [])
    job.recount()
    assert followed(job, tmp_path) == ([], ["recount-2 is proven"])


def test_other_corrections_cost_no_proof(tmp_path: Path) -> None:
    job = backfilled()
    job.recount(0, 1)  # takes in an event
    job.recount(1, 8)
    assert followed(job, tmp_path) == ([], ["recount-1 is proven", "recount-2 is proven"])
    job.send(use("late", 7, 4))
    readings = job.readings
    assert followed(job, tmp_path) == ([], []) and job.readings == readings + 2  # the job's input and outputs


def test_the_other_windows_of_a_recount_stay_watched_once_a_copy_is_taken_out(tmp_path: Path, monkeypatch) -> None:
    # As in the state of 0.4.0, a window without rows opens again at a restore.
    monkeypatch.setattr("surecount.engine.windowing.bucket_windows.BucketWindows.keep_closed", lambda *_: None)
    job = JournaledJob(ingest=True, measures={"sum": ["n"]}, least=5)
    job.send(use("a", 0, 1), use("b", 1, 1), use("large", 0, 9))
    job.advance(2)
    job.change(least=0)
    job.recount()
    assert followed(job, tmp_path) == ([], ["recount-1 is proven"])
    job.send(use("a", 0, 1))
    assert followed(job, tmp_path) == (["recount_differs"], [])
    job.recount(0, 1)
    assert followed(job, tmp_path) == ([], ["recount-2 is proven"])
    job.send(use("b", 1, 1))
    job.advance(3)  # the watermark began again at the upgrade, so this copy gets a result, and no correction
    assert len(job.topics.messages["results", 0]) == 2
    assert followed(job, tmp_path) == (["recount_differs"], [])
