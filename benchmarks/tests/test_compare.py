"""The table that compares benchmark runs: medians, ratios and wrong results."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from benchmarks.cases import CASES
from benchmarks.compare import profiles, table
from benchmarks.driver import Run
from benchmarks.threads import parse_stat

pytestmark = pytest.mark.release

GUARANTEES = {"surecount": "exactly-once", "other": "at-least-once"}


def run(peer: str, count: int, seconds: float | None, cpu_s: float = 0.0, wrong: str = "") -> Run:
    return Run("few", peer, count, seconds, cpu_s, 2_000_000, wrong, settings="defaults")


def rows_of(runs: list[Run], peer: str) -> list[str]:
    """The rows of a program, after its name."""
    lines = table(runs, GUARANTEES).splitlines()[2:]
    return [line.partition(f"| {peer} | ")[2] for line in lines if f"| {peer} |" in line]


def test_medians_and_ratios_of_each_size() -> None:
    runs = [
        *(run("surecount", 1_000_000, s, 10.0) for s in (9.0, 7.0, 30.0)),
        *(run("surecount", 3_000_000, s, 14.0) for s in (14.0, 12.0, 13.0)),
        replace(run("other", 3_000_000, 26.0, 40.0), rounded=3),
    ]
    assert rows_of(runs, "surecount") == [
        "9.0 | 1.00 | 9.0 7.0 30.0 | 10.0 | 2 | exactly-once | exact | defaults |",
        "13.0 | 1.00 | 14.0 12.0 13.0 | 14.0 | 2 | exactly-once | exact | defaults |",
    ]
    assert rows_of(runs, "other") == [
        "26.0 | 2.00 | 26.0 | 40.0 | 2 | at-least-once | 3 inexact float sums | defaults |"
    ]


def test_a_size_with_wrong_results_has_no_figures() -> None:
    runs = [run("other", 10, 6.0), run("other", 20, 6.0), run("other", 20, None, wrong="3 missing after 9 s")]
    assert rows_of(runs, "other") == [
        "6.0 | – | 6.0 | 0.0 | 2 | at-least-once | exact | defaults |",
        "– | – | – | – | – | at-least-once | 3 missing after 9 s | defaults |",
    ]


def test_a_profile_has_medians_by_threads_and_adds_up_small_ones() -> None:
    runs = [
        *(replace(run("surecount", 9, 1.0), threads={"TM: a": s, "TM: b": 0.06, "TM: c": 0.09}) for s in (1, 2, 9)),
        replace(run("other", 9, 1.0), threads={"TM: d": 3.0}),
    ]
    (profile,) = profiles(runs)
    assert profile.splitlines()[2:] == ["| TM: d | 0.0 | 3.0 |", "| TM: a | 2.0 | 0.0 |", "| TM: others | 0.1 | 0.0 |"]
    assert not list(profiles([run("other", 9, 1.0)]))


@pytest.mark.parametrize(
    ("name", "group"),
    [("GC Thread#12", "GC Thread"), ("C2 CompilerThre", "C2 CompilerThre"), ("sink (1/1) x", "sink (/) x")],
)
def test_threads_are_grouped_by_their_names_without_numbers(name: str, group: str) -> None:
    assert parse_stat(f"77 ({name}) S 1 2 3 0 -1 4 5 6 7 8 300 40 9 9 20 0") == (group, 340)


def test_each_case_has_its_own_valid_topic_name() -> None:
    topics = {case.topic for case in CASES.values()}
    assert len(topics) == len(CASES)
    assert [topic for topic in topics if not re.fullmatch("[A-Za-z0-9._-]{1,200}", topic)] == []
