"""Results and corrections are added up exactly, in any order, and no record can stop a view."""

from __future__ import annotations

import json
from decimal import Decimal
from fractions import Fraction
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.answers.view.batch import Batch
from surecount.answers.view.batch_rows import windows_of
from surecount.answers.view.entries import new_entry
from surecount.answers.view.records import UnreadableError, add, key_text, moment, read
from tests.support.examples import few_cases

START, END = "2026-01-31T23:59:00Z", "2026-02-01T00:00:00Z"


def record(key: object = None, count: object = 1, sums: object = None, **more: object) -> bytes:
    """The value of a result."""
    content = {
        "aggregate": "a",
        "key": {"who": "ada"} if key is None else key,
        "start": START,
        "end": END,
        "count": count,
        "sum": {} if sums is None else sums,
    }
    return json.dumps({**content, **more}).encode()


def test_a_correction_is_added_and_counted_as_late() -> None:
    batch = Batch()
    batch.add(("results", 0), [4], [record(count=3, sums={"n": 5, "price": "1.50"})])
    batch.add(("corrections", 1), [9], [record(count=2, sums={"n": -1, "price": "0.50"}, late_by_ms=7)])
    [(shape, sums)] = batch.sums.items()
    assert shape.key == (("who", str),)
    [row] = zip(*windows_of(new_entry(shape, sums, ()), batch).values, strict=True)
    assert row[:3] == ("ada", "2026-01-31T23:59:00.000Z", "2026-02-01T00:00:00.000Z")
    assert (*row[3:7], str(row[7])) == (5, 2, False, 4, "2.00")
    assert batch.ends == {("results", 0): 5, ("corrections", 1): 10}
    assert [(partition, offset) for partition, offset, _ in batch.corrections] == [(1, 9)]


NUMBERS = (
    st.integers(-(10**60), 10**60)
    | st.decimals(allow_nan=False, allow_infinity=False, places=9)
    | st.floats(allow_nan=False, allow_infinity=False).map(lambda x: Decimal(repr(x)))
)


@given(st.lists(NUMBERS, min_size=1, max_size=9), st.randoms())
def test_sums_are_exact_in_any_order(numbers: list[Any], random: Any) -> None:
    expected = sum(map(Fraction, numbers))
    random.shuffle(numbers)
    total = numbers[0]
    for number in numbers[1:]:
        total = add(total, number)
    assert Fraction(total) == expected


@pytest.mark.parametrize(
    "value",
    [
        None,
        b"",
        b"\xff",
        b"[]",
        b"1",
        b"{}",
        b"[" * 100_000,
        record(key=[]),
        record(key={"who": 1.5}),
        record(partial=1),
        record(key={"who": 1 << 63}),
        record(key={"who": "\ud800"}),
        record(key={str(n): n for n in range(31)}),
        record(count=0),
        record(count=(1 << 63) - 1),
        record(count="1"),
        record(count=True),
        record(sums={"n": None}),
        record(sums={"n": "x"}),
        record(sums={"n": "NaN"}),
        record(sums={"n": "1e9999"}),
        record(sums=[1]),
        record(sums={"n": 1}).replace(b": 1}", b": NaN}"),
        record(sums={"n": 1}).replace(b": 1}", b": 1e99999}"),
        record(sums={"n": 1}).replace(b": 1}", b": " + b"9" * 5_000 + b"}"),
        record(start="today"),
        record(start=END),
        record(aggregate=""),
        record(aggregate=7),
        record(aggregate="x\0"),
        record(late_by_ms="1"),
    ],
)
def test_what_is_no_result_is_noted_as_missing(value: bytes | None) -> None:
    with pytest.raises(UnreadableError):
        read(value)
    batch = Batch()
    batch.add(("results", 0), [4], [value])
    assert (batch.outputs, batch.ends) == ({}, {("results", 0): 5})
    batch = Batch()
    batch.add(("results", 0), range(1, 7), [*[record(sums={"n": 1})] * 3, value, record(), record()])
    assert sorted(offset for outputs in batch.ordinary() for offset in outputs.offsets) == [1, 2, 3, 5, 6]
    assert [(one.first_offset, one.last_offset) for one in batch.missing] == [(4, 4)]


TEXTS = st.text(st.characters(exclude_categories=["Cs"]) | st.sampled_from("\0␀0#"), max_size=20)


@given(TEXTS, TEXTS, st.integers(1, 30))
def test_keys_stay_different_in_databases(one: str, other: str, fields: int) -> None:
    assert (key_text(one, fields) == key_text(other, fields)) == (one == other)
    assert "\0" not in key_text(one, fields)


@few_cases(3)
@pytest.mark.parametrize("fields", [1, 2, 30])
@pytest.mark.parametrize("letter", ["x", "名", "\0", "␀"])
def test_a_key_of_a_megabyte_fits_in_an_index(letter: str, fields: int) -> None:
    long = letter * (1 << 20)
    found = {key_text(long, fields), key_text(long + "y", fields), key_text(long[:-1], fields)}
    assert len(found) == 3
    assert all(len(text.encode()) <= 2_400 // fields for text in found)


def test_times_as_texts_have_the_order_of_times() -> None:
    assert moment("2026-01-31T23:59:00.500Z") > moment("2026-01-31T23:59:00Z")
    assert moment("9999-01-01T00:00:00Z") == "9999-01-01T00:00:00.000Z"
