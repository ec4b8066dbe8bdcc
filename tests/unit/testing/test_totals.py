"""Totals of results and corrections, in Python and in the cases of `surecount test`."""

from __future__ import annotations

import json

from surecount.testing import Record, Watermark, run
from tests.support.terminal import invoke

PIPELINE = """
name = "bill"
[source]
topics = ["in"]
event_time = { field = "time", unit = "rfc3339" }
horizon = "1 h"
[[aggregate]]
name = "monthly"
key = []
max = ["n"]
avg = ["n"]
latest = ["n"]
distinct = ["user"]
window = "1 month"
zone = "Europe/Berlin"
"""
LINES = [
    {"time": "2025-03-02T00:00:00Z", "user": "a", "n": 1},
    {"$watermark": "2025-04-30T22:30:00Z"},
    {"time": "2025-03-31T21:59:00Z", "user": "b", "n": 2},
    {"time": "2025-03-03T00:00:00Z", "user": "a", "n": 9},
    {"$watermark": "2025-05-01T22:30:00Z"},
    {"time": "2025-03-04T00:00:00Z", "user": "c", "n": 2},
]
TOTAL = {
    "aggregate": "monthly", "key": {}, "start": "2025-02-28T23:00:00.000Z", "end": "2025-03-31T22:00:00.000Z",
    "count": 4, "late": 3, "sum": {}, "max": {"n": 9}, "avg": {"n": 3.5}, "avg_of": {"n": {"sum": 14, "count": 4}},
    "latest": {"n": 2}, "latest_time": {"n": "2025-03-31T21:59:00.000Z"}, "distinct": {"user": 2},
    "lower_bound": {"distinct": ["user"]},
}  # fmt: skip


def test_a_total_merges_each_measure_and_marks_a_lower_bound(tmp_path):
    (file := tmp_path / "bill.toml").write_text(PIPELINE)
    marks = iter([Watermark(1_746_052_200_000), Watermark(1_746_138_600_000)])
    outcome = run(file, [next(marks) if "$watermark" in line else Record(line) for line in LINES])
    assert [one["distinct"]["user"] for one in outcome.corrections] == [1, 0, 0]
    assert outcome.totals() == [TOTAL]


def test_a_case_may_expect_totals_beside_results_or_instead_of_them(tmp_path):
    (file := tmp_path / "bill.toml").write_text(PIPELINE)
    (case := tmp_path / "cases" / "march").mkdir(parents=True)
    (case / "records.jsonl").write_text("".join(json.dumps(line) + "\n" for line in LINES))
    invoke("test", file, "--update")
    *outputs, total = (case / "expected.jsonl").read_text().splitlines()
    assert json.loads(total) == {"total": TOTAL} and len(outputs) == 4
    for lines, code in (([*outputs, total], 0), (outputs, 0), ([total], 0), ([total.replace("3.5", "3.6")], 1)):
        (case / "expected.jsonl").write_text("\n".join(lines))
        invoke("test", file, expect=code)


def test_a_float_total_is_rounded_once(tmp_path):
    (file := tmp_path / "bill.toml").write_text(PIPELINE + 'sum = [{ field = "n", type = "float" }]')
    records = [Record(LINES[0] | {"n": amount}) for amount in (-1e16, 23.301, 1e16)]
    outcome = run(file, [*records[:2], Watermark(1_746_052_200_000), records[2]])
    assert [one["sum"]["n"] for one in outcome.results + outcome.corrections] == [-9999999999999976.0, 1e16]
    [total] = outcome.totals()
    assert total["sum"]["n"] == total["avg_of"]["n"]["sum"] == 23.301
