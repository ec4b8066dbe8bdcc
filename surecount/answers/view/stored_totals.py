"""Convert between totals and the rows of an aggregate's tables."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from hashlib import blake2b
from itertools import chain
from typing import Any

import orjson
from sqlalchemy import Connection

from surecount.answers.view.records import Key, Total
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.tables import COUNT, END, LATE, LATE_BY, START, Entry, Tables, moment_of
from surecount.history.outputs.measures import GUARDS, ROLES, Part
from surecount.history.outputs.merging import Correction
from surecount.history.outputs.values import Amount

At = tuple[Key, str, str]
"""A key, and start and end of a window."""

EMPTIED = Total(0, 0, {})
"""The numbers of a row that no longer counts. It stays, so that a load of changed rows finds it."""


def digest_of(at: At) -> str:
    """Identify a key and window. A key may be too long for a further index."""
    return blake2b(orjson.dumps(at), digest_size=16).hexdigest()


class StoredTotals:
    """The tables of one aggregate during a transaction. ``numbers`` are the columns of a total."""

    def __init__(self, connection: Connection, tables: Tables, entry: Entry) -> None:
        self._connection, self._tables, self._entry = connection, tables, entry
        self._by = [*entry.key, START, END]
        self.numbers = [COUNT, LATE, entry.partial, *entry.sums.values(), *entry.parts.values()]
        self._parts = [(part, ROLES[part[0]].holds, (GUARDS[part[0]], part[1])) for part in entry.parts]

    def corrections(self, wanted: Sequence[Sequence[Any]]) -> dict[int, list[Correction]]:
        """All corrections of some windows, by their index. The batch's are in the table already."""
        columns = ["partition", "kafka_offset", LATE_BY, self._entry.adjustment[0], COUNT, *self.numbers[2:]]
        found: dict[int, list[Correction]] = {}
        rows = RowSet(self._connection, self._tables.corrections(self._entry)).find(self._by, wanted, columns)
        for index, partition, offset, late_by_ms, adjustment, count, *cells in rows:
            total = self.total(count, count, *cells)
            found.setdefault(index, []).append(Correction(partition, offset, late_by_ms, adjustment, total))
        return found

    def total(self, count: int, late: int, is_partial: object, *cells: Any) -> Total:
        """Read the numbers of a row. A measure that it lacks is left out."""
        names = self._entry.sums
        sums = {name: _amount(cell) for name, cell in zip(names, cells, strict=False) if cell is not None}
        values: dict[Any, Any] = dict(zip(self._entry.parts, cells[len(names) :], strict=True))
        parts: dict[Part, Any] = {}
        for part, holds, guard in self._parts:
            if (cell := values[part]) is None:
                if values.get(guard) is not None:
                    parts[part] = None
            elif holds == "number":
                parts[part] = _amount(cell)
            else:
                parts[part] = bool(cell) if holds == "flag" else moment_of(cell) if type(cell) is datetime else cell
        return Total(count, late, sums, bool(is_partial), parts)

    def cells(self, total: Total, parts: Collection[Part]) -> Iterator[Any]:
        """The numbers of a row, with these parts."""
        sums = map(total.sums.get, self._entry.sums)
        return chain((total.count, total.late, total.is_partial), sums, map(total.parts.get, parts))


def _amount(cell: Any) -> Amount:
    return Decimal(cell) if type(cell) is str else cell
