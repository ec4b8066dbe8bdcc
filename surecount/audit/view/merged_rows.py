"""Compare rows whose measures are not just added: merge the outputs of each row, by the rules of docs/measures.md.

Digests cannot hold a greatest value. So these rows wait in a temporary file, and are merged a 256th at a time.
The rows over all keys follow from those of the keys, and come last.
"""

from __future__ import annotations

import os
import pickle
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import IO, Any

from surecount.audit.adjustments.merging import Output, Topic, merged, together
from surecount.audit.adjustments.outputs import Adjustment
from surecount.audit.spill import writing
from surecount.audit.view.digests import RowKey
from surecount.audit.view.row_keys import ALL_KEYS, WINDOWS, Source, cells_of, of_all_keys, stated_of

Cells = Mapping[str, Any]
"""The values of a row by name, as :mod:`surecount.audit.view.row_keys` has them. NULL is left out."""
_Waiting = tuple[bool, RowKey, Cells, Source | None]
"""Whether the database has it, the row, its values, and the record that they are from."""

_PARTS = 256
_IN_MEMORY = 50_000
_AT_ONCE = 1_000
_DELETED = {"deleted": True}


def merge(one: Cells, other: Cells, *more: Cells) -> dict[str, Any]:
    """Merge outputs of a row, or the rows of some keys."""
    rows = (one, other, *more)
    return cells_of(together([*map(stated_of, rows)])) | {"late": sum(cells.get("late", 0) for cells in rows)}


def adjusted(outputs: Sequence[tuple[Cells, Source]], horizon_ms: int) -> dict[str, Any]:
    """The row of a key and window with adjustments. Empty if it must have none."""
    whole = merged([_output(*one) for one in outputs], horizon_ms)
    return cells_of(whole.answer) | {"late": whole.late} if whole.is_shown else {}


def _output(cells: Cells, source: Source) -> Output:
    stated, adjustment = stated_of(cells), None
    if source.entry is not None:
        number, total = int(source.entry.rpartition("-")[2]), stated_of(source.total) if source.total else None
        adjustment = Adjustment(source.entry, number, "", False, stated.unsettled, total, source.as_of or {})
    topic: Topic = "results" if source.late_by_ms is None else "corrections"
    return Output(topic, source.partition, source.offset, stated, source.late_by_ms or 0, adjustment)


class MergedRows:
    """The rows that a database has, and the outputs that it should have merged. ``file`` is empty and private.

    Add the database's rows first: their columns tell how it has read latest values.

    Rows that are ``old`` may have lost outputs. Of these, ``compared`` and ``uncompared`` count those of keys.
    """

    def __init__(self, file: IO[bytes], horizon_ms: int = 3_600_000) -> None:
        self.old: Callable[[RowKey], bool] = lambda _: False
        self.compared = self.uncompared = 0
        self._file, self._horizon_ms = file, horizon_ms
        self._waiting: list[list[_Waiting]] = [[] for _ in range(2 * _PARTS)]
        self._offsets: list[list[int]] = [[] for _ in range(2 * _PARTS)]
        self._added = 0
        self._columns: dict[object, set[str]] = {}

    def add_found(self, row_key: RowKey, cells: Cells) -> None:
        """Add a row of the database, with all its columns."""
        self._columns.setdefault(row_key[1], set()).update(cells)
        self._add(True, row_key, {name: value for name, value in cells.items() if value is not None})

    def add_deleted(self, row_key: RowKey) -> None:
        """Note that the database has a correction of a key and window, which Kafka has deleted."""
        self._add(False, row_key, _DELETED)

    def add_expected(self, row_key: RowKey, cells: Cells) -> None:
        """Add an output."""
        if row_key[0] != ALL_KEYS:
            columns, source = self._columns.get(row_key[1], set()), getattr(cells, "source", None)
            if source is not None and source.total is not None:
                source = source._replace(total=_as_read(source.total, columns))
            self._add(False, row_key, _as_read(cells, columns), source)

    def differences(self) -> Iterator[tuple[RowKey, Cells, Cells]]:
        """The rows that differ, with the expected and the found values that do."""
        for part in range(2 * _PARTS):
            outputs: dict[RowKey, list[Any]] = {}
            found: dict[RowKey, Cells] = {}
            lacking: set[RowKey] = set()
            for is_found, row_key, cells, source in self._read(part):
                if cells == _DELETED:
                    lacking.add(row_key)
                elif is_found:
                    found[row_key] = merge(found[row_key], cells) if row_key in found else cells
                elif source is None and len(outputs.get(row_key, ())) >= _AT_ONCE:
                    # A window may have more keys than fit into memory.
                    outputs[row_key] = [(merge(cells, *(earlier for earlier, _ in outputs[row_key])), None)]
                else:
                    outputs.setdefault(row_key, []).append((cells, source))
            for row_key in outputs.keys() | found.keys():
                here, there = self._expected(outputs.get(row_key, [])), found.get(row_key, {})
                if row_key[0] == WINDOWS and self.old(row_key):
                    is_whole = row_key not in lacking and _is_whole(outputs.get(row_key, []), there)
                    self.compared += is_whole and bool(there)
                    self.uncompared += not is_whole and bool(there)
                    here = here if is_whole else there  # the row over all keys has to agree with it
                if here and row_key[0] == WINDOWS:
                    self._add(False, (ALL_KEYS, row_key[1], *row_key[-2:]), of_all_keys(here))
                if here != there:
                    yield row_key, _unlike(here, there), _unlike(there, here)

    def _expected(self, outputs: list[Any]) -> Cells:
        if any(source is not None and source.entry for _, source in outputs):
            return adjusted(outputs, self._horizon_ms)
        rows: list[Cells] = [cells for cells, _ in outputs] or [{}]
        return merge(*rows) if len(rows) > 1 else rows[0]

    def _add(self, is_found: bool, row_key: RowKey, cells: Cells, source: Source | None = None) -> None:
        self._waiting[hash(row_key) % _PARTS + _PARTS * (row_key[0] == ALL_KEYS)].append(
            (is_found, row_key, cells, source)
        )
        self._added += 1
        if self._added % _IN_MEMORY == 0:
            self._store()

    def _store(self) -> None:
        with writing(self._file):
            self._file.seek(0, os.SEEK_END)
            for offsets, waiting in zip(self._offsets, self._waiting, strict=True):
                offsets.append(self._file.tell())
                pickle.dump(waiting, self._file)
                waiting.clear()

    def _read(self, part: int) -> Iterator[_Waiting]:
        for offset in self._offsets[part]:
            self._file.seek(offset)
            yield from pickle.load(self._file)
        yield from self._waiting[part]


def _is_whole(outputs: Sequence[tuple[Cells, Source | None]], found: Cells) -> bool:
    """Whether a row has no result that Kafka lacks. Without a row, an adjustment may have taken out such a result."""
    sources = [source for _, source in outputs if source is not None]
    if any(source.late_by_ms is None for source in sources):
        return True
    return found["count"] == found.get("late") if found else not any(source.entry for source in sources)


def _as_read(cells: Cells, columns: set[str]) -> dict[str, Any]:
    """Of two readings of a latest value, the database needs only one."""
    kept = dict(cells)
    for number, text in _read_twice(*cells):
        if number not in columns or text not in columns:
            del kept[text if number in columns else number]
    return kept


@lru_cache(maxsize=4096)
def _read_twice(*names: str) -> list[tuple[str, str]]:
    numbers = (name for name in names if name.startswith("latest_number."))
    return [(name, text) for name in numbers if (text := name.replace("number", "text", 1)) in names]


def _unlike(cells: Cells, others: Cells) -> Cells:
    return {name: value for name, value in cells.items() if others.get(name) != value}
