"""Min, max, avg, distinct and anchors give the answers that other projects expect for their own test data."""

from __future__ import annotations

import os
import tomllib

import pytest

from surecount.model import config
from surecount.testing import Record, run
from surecount.testing.totals import totals
from tests.support import one_brc
from tests.support.window_logs import WindowsOperator

# The figures of Apache Flink's WindowAggregateITCase, and of its windowDataWithTimestamp.
FLINKS_COLUMNS = {
    "ts": [f"2020-10-10 00:00:{second:02}" for second in (1, 2, 3, 4, 7, 6, 8, 4, 16, 32, 34)],
    "name": [*"aaaabbaab", None, "b"],
    "money": [1.11, 2.22, 2.22, 5.55, None, 6.66, 3.33, 5.55, 4.44, 7.77, 3.33],
    "double": [1, 2, 2, 5, 3, 6, None, 5, 4, 7, 3],
    "float": [1, 2, 2, 5, 3, 6, 3, None, 4, 7, 3],
    "text": ["Hi", "Comment#1", "Comment#1", None, "Hello", "Hi", "Comment#2", "Hi", "Hi", None, "Comment#3"],
}
BY_NAME = [{"field": "name", "optional": True}]


def of_flinks_rows(key, **window):
    source = {
        "topics": ["in"],
        "event_time": {"field": "ts", "unit": "iso8601", "zone": "UTC"},
        "out_of_orderness": "1 s",
    }
    aggregate = {
        "name": "a", "key": key, **window,
        "sum": [{"field": "money", "type": "decimal", "scale": 2, "optional": True}],
        "max": [{"field": "double", "type": "float", "optional": True}],
        "min": [{"field": "float", "type": "float", "optional": True}],
        "distinct": [{"field": "text", "optional": True}],
    }  # fmt: skip
    values = [dict(zip(FLINKS_COLUMNS, row, strict=True)) for row in zip(*FLINKS_COLUMNS.values(), strict=True)]
    return run(config.parse({"name": "t", "source": source, "aggregate": [aggregate]}, "t"), map(Record, values))


def figures(row):
    measures = (value for kind in ("sum", "max", "min", "distinct") for value in row[kind].values())
    return (*row["key"].values(), row["count"], *measures)


def test_flinks_tumbling_windows():
    """Flink drops the late row. Here it is a correction, whose text is not new."""
    outcome = of_flinks_rows(BY_NAME, window="5 s")
    assert [(int(row["start"][17:19]), *figures(row)) for row in outcome.results] == [
        (0, "a", 4, "11.10", 5, 1, 2), (5, "a", 1, "3.33", None, 3, 1), (5, "b", 2, "6.66", 6, 3, 2),
        (15, "b", 1, "4.44", 4, 4, 1), (30, "b", 1, "3.33", 3, 3, 1), (30, None, 1, "7.77", 7, 7, 0),
    ]  # fmt: skip
    assert [*map(figures, outcome.corrections)] == [("a", 1, "5.55", 5, None, 0)]


def test_flinks_grouping_set_without_a_key():
    assert [(int(row["start"][17:19]), *figures(row)) for row in of_flinks_rows([], window="5 s").results] == [
        (0, 4, "11.10", 5, 1, 2), (5, 3, "9.99", 6, 3, 3), (15, 1, "4.44", 4, 4, 1), (30, 2, "11.10", 7, 3, 1),
    ]  # fmt: skip


@pytest.mark.parametrize("length", ["1 day", "24 h"])
@pytest.mark.parametrize(("anchor", "hour"), [("1970-01-01T08:00", "08"), ("2020-01-31T16:00", "16")], ids=["+8", "-8"])
def test_flinks_days_with_an_offset(length, anchor, hour):
    outcome = of_flinks_rows(BY_NAME, window=length, anchor=anchor)
    bounds = {(row["start"], row["end"]) for row in outcome.results}
    assert bounds == {(f"2020-10-09T{hour}:00:00Z", f"2020-10-10T{hour}:00:00Z")}
    assert [*map(figures, outcome.results)] == [
        ("a", 6, "19.98", 5, 1, 3), ("b", 4, "14.43", 6, 3, 3), (None, 1, "7.77", 7, 7, 0),
    ]  # fmt: skip


@pytest.mark.release
@pytest.mark.skipif(
    not os.environ.get("SURECOUNT_REAL_DATA"), reason="SURECOUNT_REAL_DATA does not name the folder of real files"
)
def test_the_twelve_samples_of_the_one_billion_row_challenge():
    """In batches, since ``run`` would take a minute. The last one is late, so that corrections are merged, too."""
    spec = config.parse(tomllib.loads(one_brc.PIPELINE), "brc.toml").spec()
    records, job = [*one_brc.records()], WindowsOperator(spec)
    job.send(records[0::3])
    job.send(records[1::3])
    job.advance(job.newest_ms + 86_400_000)
    job.send(records[2::3])
    rows = totals(spec, job.outputs)
    assert one_brc.ours(rows) == one_brc.theirs()
    assert sum(row["late"] for row in rows) == len(records[2::3])
