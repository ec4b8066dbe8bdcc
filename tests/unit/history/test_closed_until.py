"""Which windows are closed in a job that was restored: its watermark begins again, and old windows may open."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from surecount.history.cuts import closed_until as module

STARTED, OLD, NEW = 1_000_000, 60_000, 600_000
EARLIER_RESULT = (STARTED - 1, NEW, True)


@pytest.fixture
def closed(monkeypatch):
    """``watermarks`` are those of one checkpoint after another."""

    def closed(outputs, watermarks, *, records, idle_after=1_000):
        pipeline = SimpleNamespace(
            aggregate_job=SimpleNamespace(name="job"), source=SimpleNamespace(idle_after=idle_after)
        )
        flink = SimpleNamespace(
            running=lambda name: SimpleNamespace(id="id", name=name),
            get=lambda _: {"timestamps": {"RUNNING": STARTED}},
            records_read=lambda _: records,
        )
        monkeypatch.setattr(module, "_shown_by_outputs", lambda _: outputs)
        monkeypatch.setattr(module, "_checkpointed_watermark", lambda *_: watermarks.pop(0))
        monkeypatch.setattr(module, "wait_until", lambda *_: None)
        return module.closed_until(pipeline, flink, NEW, 120, lambda _: None)

    return closed


def test_a_result_of_this_run_shows_the_watermark_but_a_correction_does_not(closed):
    assert closed([(STARTED + 1, NEW, True)], [], records=1) == NEW
    assert closed([EARLIER_RESULT, (STARTED + 1, NEW, False)], [OLD - 1], records=2) == OLD


def test_without_records_the_outputs_of_earlier_runs_hold(closed):
    assert closed([EARLIER_RESULT], [None], records=0) == NEW


def test_records_that_came_before_the_first_watermark_may_be_in_any_window(closed):
    assert closed([EARLIER_RESULT], [None, OLD - 1], records=1) == OLD
    assert closed([EARLIER_RESULT], [None, None], records=1, idle_after=3_600_000) == 0


def test_records_without_an_event_time_open_no_window(closed):
    assert closed([EARLIER_RESULT], [None, None], records=1) == NEW


@pytest.mark.parametrize(
    ("snapshot", "lasted_ms", "expected"), [("savepoint", 5_000, OLD), ("savepoint", 60_000, NEW), (None, 5_000, NEW)]
)
def test_a_restored_run_that_was_stopped_at_once_may_have_opened_earlier_windows(
    monkeypatch, snapshot, lasted_ms, expected
):
    pipeline = SimpleNamespace(aggregate_job=SimpleNamespace(name="job"), source=SimpleNamespace(idle_after=1_000))
    run = SimpleNamespace(snapshot=snapshot, started_ms=STARTED, stopped_ms=STARTED + lasted_ms)
    monkeypatch.setattr(module, "_shown_by_outputs", lambda _: [EARLIER_RESULT, (STARTED + 1, OLD, True)])
    monkeypatch.setattr(module, "finished_run", lambda *_: None)
    monkeypatch.setattr(module, "last_run", lambda *_: run)

    assert module.closed_until(pipeline, SimpleNamespace(running=lambda _: None), NEW, 120, print) == expected
