"""The audit computes the row keys of records itself, and agrees with what a view stores."""

from __future__ import annotations

import json
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.answers.view.records import format_ms, key_text
from surecount.audit.proofs.view.row_keys import ALL_KEYS, CORRECTIONS, WINDOWS, rows_of, stored_key
from surecount.audit.records.times import stored_time
from surecount.model.spec import FOREVER, NEVER

RECORD = {
    "aggregate": "a",
    "key": {"customer": "ada", "shard": 7},
    "start": "2026-01-31T23:59:00Z",
    "end": "2026-02-01T00:00:00Z",
    "count": 3,
    "sum": {"amount": 5, "tax": "0.10", "weight": 0.5},
}
WINDOW = ("2026-01-31T23:59:00.000Z", "2026-02-01T00:00:00.000Z")
SUMS = {"sum.amount": 5, "sum.tax": Decimal("0.10"), "sum.weight": Decimal("0.5")}


def test_a_result_belongs_to_two_tables_and_a_correction_to_three() -> None:
    key = ("customer", "ada", "shard", 7)
    assert [*rows_of(0, 9, json.dumps(RECORD).encode())] == [
        ((WINDOWS, "a", *key, *WINDOW), {"count": 3, "late": 0, **SUMS}),
        ((ALL_KEYS, "a", *WINDOW), {"count": 3, "late": 0, **SUMS}),
    ]
    *both, correction = rows_of(0, 9, json.dumps({**RECORD, "late_by_ms": 4}).encode())
    assert [numbers["late"] for _, numbers in both] == [3, 3]
    assert correction == ((CORRECTIONS, "a", 0, 9, *key, *WINDOW), {"count": 3, "late_by_ms": 4, **SUMS})


@pytest.mark.parametrize("value", [None, b"", b"[]", b"{}", json.dumps({**RECORD, "start": "yesterday"}).encode()])
def test_a_malformed_record_has_no_row(value: bytes | None) -> None:
    assert not [*rows_of(0, 0, value)]


@given(st.text("x\0␀é😀") | st.text(), st.integers(1, 30), st.integers(1, 3_000))
def test_keys_are_stored_as_a_view_does(text: str, fields: int, times: int) -> None:
    assert stored_key(text * times, fields) == key_text(text * times, fields)


@given(st.integers(0, 4_000_000_000_000))
def test_times_are_stored_as_a_view_does(ms: int) -> None:
    assert stored_time(NEVER) < stored_time(ms) == format_ms(ms) < stored_time(FOREVER)
