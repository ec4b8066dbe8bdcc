"""Reports of a view, which other commands read from Kafka."""

from __future__ import annotations

from dataclasses import replace

import pytest

from surecount.answers.view.reports import Report, joined

REPORT = Report("primary", "sqlite:///shop.db", "down", 1, 2, 3, "disk full", "host:7", {("shop.results", 0): 5})


def test_a_report_is_the_metadata_of_a_commit() -> None:
    """Kafka takes 4,096 bytes."""
    for character in "x\0é\N{SNOWMAN}😀":
        metadata = replace(REPORT, reason=character * 5_000).to_metadata()
        assert len(metadata.encode()) < 4_096
        found = Report.of_partition(("shop.results", 0), 5, metadata)
        assert found is not None
        assert found == replace(REPORT, reason=character * len(found.reason)) and len(found.reason) > 99


@pytest.mark.parametrize("metadata", ["", "1", "{}", "not JSON", '{"state": "down", "other": 1}'])
def test_commits_of_other_programs_are_no_reports(metadata: str) -> None:
    assert Report.of_partition(("shop.results", 0), 5, metadata) is None


def test_the_newest_report_of_several_views_tells_the_state() -> None:
    other = replace(REPORT, state="running", at_ms=9, complete_ms=8, offsets={("shop.results", 1): 6})
    both = joined([REPORT, other])
    assert both == replace(other, complete_ms=3, offsets={("shop.results", 0): 5, ("shop.results", 1): 6})
    assert joined([REPORT, replace(other, complete_ms=None)]) == replace(both, complete_ms=None)  # type: ignore[type-var]
    assert joined([]) is None


def test_gaps_that_any_view_knows_are_reported():
    lacking = replace(REPORT, missing=7, began_late=True)
    assert Report.of_partition(("shop.results", 0), 5, lacking.to_metadata()) == lacking
    both = joined([lacking, replace(REPORT, at_ms=9)])
    assert (both.missing, both.began_late) == (7, True)


def test_a_report_of_version_1_has_no_gaps():
    released = (
        '{"store": "primary", "database": "sqlite:///shop.db", "state": "down", "since_ms": 1, "at_ms": 2, '
        '"complete_ms": 3, "reason": "disk full", "view": "host:7"}'
    )
    assert Report.of_partition(("shop.results", 0), 5, released) == REPORT
