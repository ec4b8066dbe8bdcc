"""Compare rows whose measures are not just added: merge the outputs of each row, by the rules of docs/measures.md.

Digests cannot hold a greatest value. So these rows wait in a temporary file, and are merged a 256th at a time.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterator, Mapping
from decimal import Context, Decimal, Inexact
from typing import IO, Any

from surecount.audit.view.digests import RowKey

Cells = Mapping[str, Any]
"""The values of a row by name, as :mod:`surecount.audit.view.row_keys` has them. NULL is left out."""

_PARTS = 256
_IN_MEMORY = 50_000
_EXACT = Context(prec=10_000, Emax=999_999, Emin=-999_999, traps=[Inexact])
_ADDED = ("count", "late", "late_by_ms", "sum", "avg_sum", "avg_count", "distinct")
_LATEST = ("latest_text", "latest_number", "latest_bool")
_NEEDS = {"min": "has_min", "max": "has_max", "lower_bound": "distinct", "latest_time": "has_latest"}
_NEEDS |= dict.fromkeys(_LATEST, "has_latest")
"""A column has a value only if every output has this one. Other columns need themselves."""


def merge(one: Cells, other: Cells) -> dict[str, Any]:
    """Merge two outputs of a row."""
    cells = {}
    for name in one.keys() | other.keys():
        column, dot, field = name.partition(".")
        needed = f"{_NEEDS.get(column, column)}{dot}{field}"
        if not (column.startswith("partial_") or (needed in one and needed in other)):
            continue
        outputs = [one, other]
        if column in _LATEST:
            newest = max(output.get(f"latest_time.{field}", "") for output in outputs)
            outputs = [output for output in outputs if output.get(f"latest_time.{field}", "") == newest]
        values = [output[name] for output in outputs if name in output]
        if column in _ADDED:
            cells[name] = _EXACT.add(*map(Decimal, values))
        elif values:
            cells[name] = min(values) if column == "min" else max(values)
    return cells


class MergedRows:
    """The rows that a database has, and the outputs that it should have merged. ``file`` is empty and private.

    Add the database's rows first: their columns tell how it has read latest values.
    """

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._waiting: list[list[tuple[bool, RowKey, Cells]]] = [[] for _ in range(_PARTS)]
        self._offsets: list[list[int]] = [[] for _ in range(_PARTS)]
        self._added = 0
        self._columns: dict[object, set[str]] = {}

    def add_found(self, row_key: RowKey, cells: Cells) -> None:
        """Add a row of the database, with all its columns."""
        self._columns.setdefault(row_key[1], set()).update(cells)
        self._add(True, row_key, {name: value for name, value in cells.items() if value is not None})

    def add_expected(self, row_key: RowKey, cells: Cells) -> None:
        """Add an output. Of two readings of a latest value, the database needs only one."""
        columns, kept = self._columns.get(row_key[1], set()), dict(cells)
        for name in cells:
            if name.startswith("latest_number.") and (text := name.replace("number", "text", 1)) in cells:
                if name not in columns:
                    del kept[name]
                elif text not in columns:
                    del kept[text]
        self._add(False, row_key, kept)

    def differences(self) -> Iterator[tuple[RowKey, Cells, Cells]]:
        """The rows that differ, with the expected and the found values that do."""
        for part in range(_PARTS):
            expected: dict[RowKey, Cells] = {}
            found: dict[RowKey, Cells] = {}
            for is_found, row_key, cells in self._read(part):
                rows = found if is_found else expected
                rows[row_key] = merge(rows[row_key], cells) if row_key in rows else cells
            for row_key in expected.keys() | found.keys():
                here, there = expected.get(row_key, {}), found.get(row_key, {})
                if here != there:
                    yield row_key, _unlike(here, there), _unlike(there, here)

    def _add(self, is_found: bool, row_key: RowKey, cells: Cells) -> None:
        self._waiting[hash(row_key) % _PARTS].append((is_found, row_key, cells))
        self._added += 1
        if self._added % _IN_MEMORY == 0:
            for offsets, waiting in zip(self._offsets, self._waiting, strict=True):
                offsets.append(self._file.tell())
                pickle.dump(waiting, self._file)
                waiting.clear()

    def _read(self, part: int) -> Iterator[tuple[bool, RowKey, Cells]]:
        for offset in self._offsets[part]:
            self._file.seek(offset)
            yield from pickle.load(self._file)
        yield from self._waiting[part]


def _unlike(cells: Cells, others: Cells) -> Cells:
    return {name: value for name, value in cells.items() if others.get(name) != value}
