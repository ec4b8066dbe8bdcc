"""Outputs that are read by columns mean what each of them means alone, and add up to the same rows."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

from surecount.answers.view.adjusted import total_of
from surecount.answers.view.batch_rows import all_keys_of, windows_of
from surecount.answers.view.entries import new_entry
from surecount.answers.view.fetching import Run, halves
from surecount.answers.view.output_columns import Unreadable, read_columns
from surecount.answers.view.records import Total, UnreadableError, Window, read
from tests.support.examples import few_cases, full_suite_only
from tests.support.view_batches import RESULTS, batch_of, record

ORDINARY: list[dict[str, Any]] = [
    {"count": 3},
    {"minute": 1},
    {"late": True},
    {"partial": True},
    {"sum": {}},
    {"sum": {"amount": "1.50"}},
    {"sum": {"amount": "1e3"}},
    {"sum": {"amount": 0.1}},
    {"sum": {"amount": 10**30}},
    {"sum": {"tax": 2, "amount": 5}},
    {"sum": {"amount": 0.3}, "remainder": {"sum": {"amount": [1e-18]}}},
    {"max": {"amount": 4}},
    {"max": {"amount": None}},
    {"distinct": {"user": 2}},
    {"late_by_ms": None},
    {"customer": "a\0␀"},
    {"customer": "x" * 3_000},
]
OTHERS: list[dict[str, Any]] = [
    {"customer": 1},
    {"customer": True},
    {"customer": None},
    {"customer": 1 << 63},
    {"customer": -(1 << 63) - 1},
    {"key": {}},
    {"key": []},
    {"aggregate": "other"},
    {"aggregate": []},
    {"count": 0},
    {"count": True},
    {"sum": []},
    {"sum": {"amount": True}},
    {"max": {"": 1}},
    {"start": "2026-02-01T00:00:00Z"},
    {"count": -1, "late_by_ms": 0, "adjustment": {"id": "void-1", "reason": "why"}},
    {"late_by_ms": 0, "adjustment": None},
]


def drawn(seed: int, changes: list[dict[str, Any]]) -> list[bytes]:
    chance = Random(seed)
    some = [{}, *chance.sample(changes, chance.randint(0, 4))]
    return [
        record(**{"customer": chance.choice("abcde"), **chance.choice(some), **chance.choice(some)})
        for _ in range(chance.randint(1, 30))
    ]


def alone(value: bytes) -> Window | None:
    try:
        return read(value)
    except UnreadableError:
        return None


@full_suite_only
def test_columns_have_what_each_record_has_alone() -> None:
    for seed in range(400):
        values = drawn(seed, ORDINARY + OTHERS)
        outputs: list[tuple[int, Window | None]] = []
        for columns in read_columns(0, range(len(values)), values):
            if isinstance(columns, Unreadable):
                outputs.append((columns.offset, None))
            else:
                outputs += [columns.output(row)[1:] for row in range(len(columns))]
        assert repr(sorted(outputs)) == repr([*enumerate(map(alone, values))]), seed


@few_cases(1)
@pytest.mark.parametrize("by_key", [True, False])
def test_rows_are_the_merged_totals_of_their_records(by_key: bool) -> None:
    for seed in range(200):
        values = [record(), *filter(alone, drawn(seed, ORDINARY))]
        batch = batch_of(*values)
        [(shape, wanted)] = batch.sums.items()
        entry = new_entry(shape, wanted, ())
        totals: dict[tuple[Any, ...], Total] = {}
        for window in map(read, values):
            at = (*(window.key if by_key else ()), window.start, window.end)
            totals.setdefault(at, Total(0, 0, {})).add(total_of(window))

        names, columns = (windows_of if by_key else all_keys_of)(entry, batch)
        parts = [part for part, name in entry.parts.items() if name in names]
        expected = []
        for at, total in totals.items():
            measures = [*map(total.sums.get, entry.sums), *map(total.parts.get, parts)]
            expected.append((*at, total.count, total.late, total.is_partial, *measures))
        assert sorted(zip(*columns, strict=True)) == sorted(expected), seed


def test_halving_ends_at_single_records_and_skips_no_offset() -> None:
    def singles(runs: Any) -> list[Run]:
        parts = halves(runs)
        return [run for part in parts for run in singles(part)] if parts else [*runs]

    runs = [Run(RESULTS, [3, 4, 7], [b"a", b"b", b"c"], 8), Run(RESULTS, (), (), 9)]
    assert [(run.offsets, run.records, run.end) for run in singles(runs)] == [
        ([3], [b"a"], 4),
        ([4], [b"b"], 5),
        ([7], [b"c"], 8),
        ((), (), 9),
    ]
