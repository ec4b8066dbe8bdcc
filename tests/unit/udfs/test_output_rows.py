"""Typed rows and running totals of a user's job, from the blocks of the windows step."""

from __future__ import annotations

import json
import random
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from pyflink.common import Row

from surecount.engine.windowing import result_blocks
from surecount.model.spec import Aggregate, Field, Measure
from surecount.udfs.output_rows import RunningTexts, TypedRows, columns_of
from surecount.udfs.rows import CORRECTION, RESULT, RUNNING

T, MS = datetime.fromisoformat("2026-01-01"), timedelta(milliseconds=1)
PRICE, UNITS, HOURS = Field("price", "decimal", 2), Field("units", "int"), Field("hours", "float")
USER = Field("user", "string")
OTHERS = (Measure("min", PRICE), Measure("max", UNITS), Measure("avg", UNITS), Measure("latest", USER))
USAGE = Aggregate("n", (USER,), (PRICE, UNITS, HOURS), 1_000, others=(*OTHERS, Measure("distinct", USER)))
OUTPUT = {
    "count": 3,
    "sum": {"price": "-0.10", "units": 2**70 + 1, "hours": 2},
    "min": {"price": None},
    "max": {"units": 7},
    "avg": {"units": None},
    "latest": {"user": "ada"},
    "latest_time": {"user": "2026-01-01T00:00:00.250Z"},
    "distinct": {"user": 2},
}


def element(kind: int, output: dict[str, Any] | None, aggregate: str = "n") -> Row:
    """A block with one output. Without any, it has a tombstone."""
    head = f'{{"aggregate":"{aggregate}","key":'
    middle = ',"start":"2026-01-01T00:00:00Z","end":"2026-01-01T00:00:01Z",'
    rest = json.dumps(output)[1:-1] if output else ""
    columns = [pa.array([text]) for text in (head, "}", middle, "}", '{"user":"ada"}', rest)]
    return Row(kind, result_blocks.block(np.array([1]), columns))


def rows(*elements: Row, aggregate: Aggregate = USAGE, running: bool = False) -> list[dict[str, Any]]:
    function = TypedRows(aggregate, running=running)
    return [row.as_dict() for given in elements for row in function.process_element(given, None)]


def test_a_result_has_a_typed_column_for_each_part_of_its_measures() -> None:
    [row] = rows(element(RESULT, OUTPUT))
    expected = {
        "user": "ada",
        "window_start": T,
        "window_end": T + 1_000 * MS,
        "count": 3,
        "late": 0,
        "price": Decimal("-0.10"),
        "units": Decimal(2**70 + 1),
        "hours": 2.0,
        "min_price": None,
        "max_units": 7,
        "avg_sum_units": Decimal(0),
        "avg_count_units": 0,
        "latest_user": "ada",
        "latest_time_user": T + 250 * MS,
        "distinct_user": 2,
        "partial": False,
    }
    assert repr(row) == repr(expected)  # also the order and the types


def test_each_stream_has_only_its_own_outputs() -> None:
    total = {**OUTPUT, "open": True, "as_of": "2026-01-01T00:00:00.500Z"}
    elements = [
        element(RESULT, OUTPUT, "n2"),
        element(RUNNING, total),
        element(RUNNING, None),
        element(RESULT, OUTPUT),
        element(CORRECTION, {**OUTPUT, "late_by_ms": 0}),
    ]
    assert [row["late"] for row in rows(*elements)] == [0, 3]
    assert [row["as_of"] for row in rows(*elements, running=True)] == [T + 500 * MS]
    [text] = (text for given in elements for text in RunningTexts().process_element(given, None))
    assert json.loads(text).items() >= total.items()


@pytest.mark.parametrize("mark", [{"partial": True}, {"lower_bound": {"distinct": ["user"]}}])
def test_a_row_that_may_lack_something_is_partial(mark: dict[str, Any]) -> None:
    assert rows(element(CORRECTION, OUTPUT | mark))[0]["partial"] is True


def test_a_float_sum_beyond_a_double_is_null_and_marked() -> None:
    [row] = rows(element(RESULT, {**OUTPUT, "sum": {**OUTPUT["sum"], "hours": 10**310}}))
    assert (row["hours"], row["price"], row["partial"]) == (None, Decimal("-0.10"), True)


def test_a_decimal_keeps_all_digits_or_is_null_and_marked() -> None:
    draw = random.Random(1)
    for _ in range(300):
        scale, digits = draw.randint(0, 38), draw.choice([1, 19, 37, 38, 39, 40])
        unscaled = draw.choice([10 ** (digits - 1), 10**digits - 1]) * draw.choice([1, -1])
        number = Decimal(f"{unscaled}e-{scale}")
        aggregate = Aggregate("n", (), (Field("price", "decimal", scale),), 1_000)
        [row] = rows(element(RESULT, {"count": 1, "sum": {"price": f"{number:f}"}}), aggregate=aggregate)
        assert (row["price"], row["partial"]) == ((number, False) if digits <= 38 else (None, True))


@pytest.mark.parametrize("running", [False, True])
def test_names_have_no_dots_and_differ_in_any_case(running: bool) -> None:
    key = (Field("Count", "int"), Field("a.b", "string"))
    aggregate = Aggregate("n", key, (Field("a_b", "int"), Field("count", "int"), Field("late", "int")), 1_000)
    names = [column.name for column in columns_of(aggregate, running=running)]
    assert (names[:2], names[6:]) == (["Count_2", "a_b"], ["a_b_2", "count_3", "late_2", "partial"])
