"""Compare each row of a database with its outputs, merged by the rules of docs/contracts/measures.md.

The rows over all keys follow from those of the keys, and come last.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain
from typing import IO, Any

from surecount.audit.proofs.adjustments.merging import Output, Topic, merged, together
from surecount.audit.proofs.adjustments.outputs import Adjustment
from surecount.audit.proofs.view.digests import RowKey
from surecount.audit.proofs.view.row_keys import (
    ALL_KEYS,
    CORRECTIONS,
    WINDOWS,
    Source,
    cells_of,
    of_all_keys,
    stated_of,
)
from surecount.audit.scratch.by_key import ByKey

Cells = Mapping[str, Any]
"""The values of a row by name, as :mod:`surecount.audit.proofs.view.row_keys` has them. NULL is left out."""

_IN_MEMORY = 100_000
_AT_ONCE = 1_000


def merge(one: Cells, other: Cells, *more: Cells) -> dict[str, Any]:
    """Merge outputs of a row, or the rows of some keys."""
    rows = (one, other, *more)
    return cells_of(together([*map(stated_of, rows)])) | {"late": sum(cells.get("late", 0) for cells in rows)}


def adjusted(outputs: Sequence[tuple[Cells, Source]], sets_kept_ms: int) -> dict[str, Any]:
    """The row of a key and window with adjustments. Empty if it must have none."""
    whole = merged([_output(*one) for one in outputs], sets_kept_ms)
    return cells_of(whole.answer) | {"late": whole.late} if whole.is_shown else {}


def _output(cells: Cells, source: Source) -> Output:
    stated, adjustment = stated_of(cells), None
    if source.entry is not None:
        number, total = int(source.entry.rpartition("-")[2]), stated_of(source.total) if source.total else None
        adjustment = Adjustment(source.entry, number, "", False, stated.unsettled, total, source.as_of or {})
    topic: Topic = "results" if source.late_by_ms is None else "corrections"
    return Output(topic, source.partition, source.offset, stated, source.late_by_ms or 0, adjustment)


@dataclass(slots=True)
class _Row:
    """What the database has for a row, and its outputs. It ``is_lacking`` if Kafka has deleted one of these."""

    found: Cells = field(default_factory=dict)
    outputs: list[tuple[Cells, Source | None]] = field(default_factory=list)
    is_lacking: bool = False

    def add_found(self, cells: Cells) -> None:
        self.found = merge(self.found, cells) if self.found else cells

    def add_output(self, cells: Cells, source: Source | None) -> None:
        self.outputs.append((cells, source))
        if source is None and len(self.outputs) > _AT_ONCE:  # a window may have more keys than fit into memory
            self.outputs = [(merge(*(its for its, _ in self.outputs)), None)]

    def join(self, other: _Row) -> None:
        if other.found:
            self.add_found(other.found)
        for cells, source in other.outputs:
            self.add_output(cells, source)
        self.is_lacking |= other.is_lacking

    def __reduce__(self) -> tuple[Any, ...]:
        return _Row, (self.found, self.outputs, self.is_lacking)  # several times as fast as that of a dataclass


class MergedRows:
    """The rows that a database has, and the outputs that it should have merged. ``file`` is empty and private.

    Add the database's rows first: their columns tell how it has read latest values.

    Rows that are ``old`` may have lost outputs. ``compared`` counts the rows of the database that are held against
    outputs, and ``uncompared`` the old ones of keys that cannot be.
    """

    def __init__(self, file: IO[bytes], sets_kept_ms: Callable[[str], int] = lambda _: 3_600_000) -> None:
        self.old: Callable[[RowKey], bool] = lambda _: False
        self.compared = self.uncompared = 0
        self._sets_kept_ms = sets_kept_ms
        self._of_keys = ByKey[RowKey, _Row](_Row, _IN_MEMORY, file)
        self._of_all_keys = ByKey[RowKey, _Row](_Row, _IN_MEMORY, file)
        self._columns: dict[object, set[str]] = {}

    def add_found(self, row_key: RowKey, cells: Cells) -> None:
        """Add a row of the database, with all its columns."""
        self.compared += row_key[0] == CORRECTIONS or not self.old(row_key)
        self._columns.setdefault(row_key[1], set()).update(cells)
        self._row(row_key).add_found({name: value for name, value in cells.items() if value is not None})

    def add_deleted(self, row_key: RowKey) -> None:
        """Note that the database has a correction of a key and window, which Kafka has deleted."""
        self._row(row_key).is_lacking = True

    def add_expected(self, row_key: RowKey, cells: Cells) -> None:
        """Add an output."""
        if row_key[0] != ALL_KEYS:
            columns, source = self._columns.get(row_key[1], set()), getattr(cells, "source", None)
            if source is not None and source.total is not None:
                source = source._replace(total=_as_read(source.total, columns))
            self._row(row_key).add_output(_as_read(cells, columns), source)

    def differences(self) -> Iterator[tuple[RowKey, Cells, Cells]]:
        """The rows that differ, with the expected and the found values that do."""
        for row_key, row in chain(self._of_keys, self._of_all_keys):
            here, there = self._expected(str(row_key[1]), row.outputs), row.found
            if row_key[0] == WINDOWS and self.old(row_key):
                is_whole = not row.is_lacking and _is_whole(row.outputs, there)
                self.compared += is_whole and bool(there)
                self.uncompared += not is_whole and bool(there)
                here = here if is_whole else there  # the row over all keys has to agree with it
            if here and row_key[0] == WINDOWS:
                self._row((ALL_KEYS, row_key[1], *row_key[-2:])).add_output(of_all_keys(here), None)
            if here != there:
                yield row_key, _unlike(here, there), _unlike(there, here)

    def _expected(self, aggregate: str, outputs: list[Any]) -> Cells:
        if any(source is not None and source.entry for _, source in outputs):
            return adjusted(outputs, self._sets_kept_ms(aggregate))
        rows: list[Cells] = [cells for cells, _ in outputs] or [{}]
        return merge(*rows) if len(rows) > 1 else rows[0]

    def _row(self, row_key: RowKey) -> _Row:
        return (self._of_all_keys if row_key[0] == ALL_KEYS else self._of_keys).of(row_key)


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
