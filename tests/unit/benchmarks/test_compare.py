"""The table that compares benchmark runs: medians, ratios and wrong results."""

from __future__ import annotations

import re
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from benchmarks import growth
from benchmarks.compare import CASES, table
from benchmarks.driver import Run
from benchmarks.peers.peer import About
from tests.support.examples import full_suite_only

ABOUTS = {
    "surecount": About("surecount", "1", "exactly-once"),
    "other": About("Other", "2", "at-least-once"),
}


def run(peer: str, count: int, elapsed_s: float | None, cpu_s: float = 0.0, wrong: str = "") -> Run:
    """A run whose results became readable at a checkpoint, up to 5 s after they were written."""
    written_s = None if elapsed_s is None else elapsed_s - elapsed_s % 5
    return Run("few", peer, count, elapsed_s, written_s, cpu_s, 2_000_000, wrong)


def rows_of(runs: list[Run], peer: str) -> list[str]:
    """The rows of a program, from its guarantee on."""
    return [line.partition(f"| {peer} | ")[2] for line in table(runs, ABOUTS).splitlines() if f"| {peer} |" in line]


def test_medians_and_ratios_of_each_size() -> None:
    runs = [
        *(run("surecount", 1_000_000, s, 10.0) for s in (9.0, 7.0, 30.0)),
        *(run("surecount", 3_000_000, s, 14.0) for s in (14.0, 12.0, 13.0)),
        replace(run("other", 3_000_000, 26.0, 40.0), started_s=3.0),
    ]
    assert rows_of(runs, "surecount") == [
        "exactly-once | 0.0 | 5.0 | 1.00 | 9.0 | 10.0 | 2 | exact |",
        "exactly-once | 0.0 | 10.0 | 1.00 | 13.0 | 14.0 | 2 | exact |",
    ]
    assert rows_of(runs, "other") == ["at-least-once | 3.0 | 25.0 | 2.50 | 26.0 | 40.0 | 2 | exact |"]


def test_a_size_with_wrong_results_has_no_figures() -> None:
    runs = [run("other", 10, 6.0), run("other", 20, 6.0), run("other", 20, None, wrong="3 missing after 9 s")]
    assert rows_of(runs, "other") == [
        "at-least-once | 0.0 | 5.0 | – | 6.0 | 0.0 | 2 | exact |",
        "at-least-once | – | – | – | – | – | – | 3 missing after 9 s |",
    ]


@full_suite_only
def test_the_growth_table_and_chart_show_each_value() -> None:
    runs = {
        100: [run("surecount", 9, 2.0, 1.0), run("surecount", 9, 4.0, 3.0), run("other", 9, 7.0, 8.0)],
        10_000: [run("surecount", 9, 5.0, 6.0), run("other", 9, None, wrong="1 wrong")],
    }
    assert growth.table("keys", runs).splitlines()[2:] == [
        "| 100 | surecount | 3.0 | 0.0 | 2.0 | 2 | exact |",
        "| 100 | other | 7.0 | 5.0 | 8.0 | 2 | exact |",
        "| 10,000 | surecount | 5.0 | 5.0 | 6.0 | 2 | exact |",
        "| 10,000 | other | – | – | – | – | 1 wrong |",
    ]
    drawn = growth.chart("keys", runs)
    assert {"keys", "written s", "CPU s", "surecount", "other"} <= set(ElementTree.fromstring(drawn).itertext())
    assert drawn == growth.chart("keys", runs)


@pytest.mark.parametrize("name", growth.AXES)
def test_each_axis_changes_the_quantity_that_it_is_named_after(name: str) -> None:
    for value, case in growth.AXES[name].cases.items():
        (count,) = case.sizes
        events = replace(case.events, count=count)
        grown = {
            "records": count,
            "keys": events.keys,
            "windows": events.windows,
            "aggregates": events.aggregates,
            "partitions": case.partitions,
            "slots": case.slots,
        }
        assert grown[name] == value
        assert events.keys % case.partitions == 0  # so that each key is in one partition


def test_each_case_has_its_own_valid_topic_name() -> None:
    cases = [*CASES.values(), *(case for axis in growth.AXES.values() for case in axis.cases.values())]
    topics = {case.topic for case in cases}
    assert len(topics) == len(cases)
    assert [topic for topic in topics if not re.fullmatch("[A-Za-z0-9._-]{1,200}", topic)] == []
