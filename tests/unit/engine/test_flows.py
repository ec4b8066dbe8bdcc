"""The metrics of Python workers: kinds of events, and how long windows have waited for the watermark."""

from __future__ import annotations

import pytest

from surecount.engine.decoding.flows import DUPLICATES, LATE, RECORDS, REJECTED, Waiting, kind_of, metric_of


@pytest.mark.parametrize(
    ("kind", "metric", "label"),
    [
        (RECORDS, "records", None),
        (DUPLICATES, "duplicates", None),
        (f"{REJECTED}not_json", "rejected", ("reason", "not_json")),
        (f"{LATE}rejected_late", "late", ("aggregate", "rejected_late")),
    ],
)
def test_reasons_and_aggregates_are_labels(kind: str, metric: str, label: tuple[str, str] | None) -> None:
    assert metric_of(kind) == (metric, label)
    assert kind_of(metric, label and label[1]) == kind


def test_a_worker_reports_since_when_windows_wait_for_the_watermark() -> None:
    waiting = Waiting(patience_ms=100)
    waiting.note(1_000, -(1 << 63), 2_005)
    assert (waiting.newest, waiting.since, waiting.moved) == (1_000, 2_005, 2_005)
    waiting.note(900, 950, 2_006)
    assert (waiting.newest, waiting.since, waiting.moved) == (1_000, 0, 2_006)
    waiting.note(1_040, 950, 2_007)
    waiting.note(1_051, 950, 2_008)
    waiting.note(1_200, 950, 2_009)
    assert (waiting.newest, waiting.since, waiting.moved) == (1_200, 2_008, 2_006)
    waiting.note(1_200, 960, 2_010)
    assert (waiting.since, waiting.moved) == (2_008, 2_010)
    waiting.note(0, 1_100, 2_011)
    assert (waiting.newest, waiting.since, waiting.moved) == (1_200, 0, 2_011)
