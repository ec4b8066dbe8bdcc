"""Rows are added to those with the same key, exactly, in SQLite and in PostgreSQL."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest

from surecount.answers.view.positions import Position
from surecount.answers.view.store import Store
from tests.support.examples import few_cases
from tests.support.view_batches import CORRECTIONS, RESULTS, batch_of, ends, record, rows


def test_a_correction_is_added_to_the_result_or_comes_first(store: Store) -> None:
    late = batch_of(record(count=2, late=True), topic_partition=CORRECTIONS)
    store.write(late, {}, ends(late))
    assert rows(store) == [
        {
            "customer": "ada",
            "window_start": "2026-01-31T23:00:00.000Z",
            "window_end": "2026-01-31T23:01:00.000Z",
            "count": 2,
            "late": 2,
            "amount": 1,
            "partial": False,
        }
    ]
    result = batch_of(record(count=3), record("bob"))
    store.write(result, {}, ends(result))
    assert [(row["customer"], row["count"], row["late"], row["amount"]) for row in rows(store)] == [
        ("ada", 5, 2, 2),
        ("bob", 1, 0, 1),
    ]
    assert store.positions() == {RESULTS: Position(2), CORRECTIONS: Position(1)}


@few_cases(1)
@pytest.mark.parametrize(
    "sums",
    [
        [1, 2],
        [(1 << 63) - 1, 1],
        [10**60, -1],
        [-(10**4_000), 1],
        [Decimal("12.30"), Decimal("-0.30")],
        [1e308, 5e-324],
        [10**320, Decimal("0.1")],
    ],
)
def test_sums_are_exact(store: Store, sums: list[Any]) -> None:
    texts = [str(one) if isinstance(one, int | float) else f'"{one}"' for one in sums]
    for number, text in enumerate(texts):
        batch = batch_of(record(sum={"amount": "X"}).replace(b'"X"', text.encode()), begin=number)
        store.write(batch, {RESULTS: Position(number)} if number else {}, ends(batch))
    [row] = rows(store)
    expected = Decimal(sums[0]).as_integer_ratio(), Decimal(sums[1]).as_integer_ratio()
    numerator = expected[0][0] * expected[1][1] + expected[1][0] * expected[0][1]
    found = Decimal(row["amount"]).as_integer_ratio()
    assert found[0] * expected[0][1] * expected[1][1] == numerator * found[1]
    if sums[0] == Decimal("12.30"):
        assert str(row["amount"]) == "12.00"


KEYS = ["", " ", "a\0b", "␀0", "x" * (1 << 20), "\0" * 5_000, "'\"\\\t\n%s\\N", "имя", "\u202eabc", "\ufffe", "😀"]


def test_any_key_can_be_stored(store: Store) -> None:
    batch = batch_of(*map(record, KEYS), *map(record, KEYS))
    store.write(batch, {}, ends(batch))
    assert [row["count"] for row in rows(store)] == [2] * len(KEYS)
