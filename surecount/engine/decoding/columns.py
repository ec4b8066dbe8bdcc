"""The columns of a decoded batch: what is counted, and what is filtered."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.arrow_columns import WIDE, to_mask

Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]


def _no_rows() -> Int64s:
    return np.empty(0, np.int64)


@dataclass(frozen=True)
class Columns:
    """Accepted records, and filtered ones.

    - ``rows``: the rows of the accepted records in the batch; ``time_ms``: their event times.
    - ``fields``: an array for each key, measured field and id, by :attr:`Field.column`: string, bool, float64, int64 or
      :data:`WIDE`. A value is null if it is absent, and may be if no aggregate that wants the record needs it.
    - ``wanted``: for each aggregate with a ``where``, by name, which of these records meet it.
    - ``filtered_rows``: the records that no aggregate wants; ``filtered_ms``: their event times, -1 if not valid.
    - ``has_events``: whether the entries are the events of a transform, so that rows may repeat.
    - ``excluded_tombstones``: those of the filtered records that have no value, and that their envelope excludes.
    """

    rows: Int64s
    time_ms: Int64s
    fields: dict[str, pa.Array]
    wanted: dict[str, Bools] = dataclasses.field(default_factory=dict)
    filtered_rows: Int64s = dataclasses.field(default_factory=_no_rows)
    filtered_ms: Int64s = dataclasses.field(default_factory=_no_rows)
    has_events: bool = False
    excluded_tombstones: Sequence[int] = ()

    def timed(self) -> tuple[Int64s, Int64s]:
        """Return the rows and event times of all records that advance the watermark."""
        if not len(self.filtered_rows):
            return self.rows, self.time_ms
        has_time = self.filtered_ms >= 0
        return np.append(self.rows, self.filtered_rows[has_time]), np.append(self.time_ms, self.filtered_ms[has_time])

    def only(self, is_kept: Bools) -> Columns:
        """Keep the accepted records for which the mask is true, and all filtered ones."""
        mask = pa.array(is_kept)
        return dataclasses.replace(
            self,
            rows=self.rows[is_kept],
            time_ms=self.time_ms[is_kept],
            fields={name: column.filter(mask) for name, column in self.fields.items()},
            wanted={name: wanted[is_kept] for name, wanted in self.wanted.items()},
        )

    def without(self, rows: Sequence[int]) -> Columns:
        """Leave out these records, with all their events."""
        is_kept = ~np.isin(self.filtered_rows, rows)
        kept = self.only(~np.isin(self.rows, rows))
        return dataclasses.replace(
            kept, filtered_rows=self.filtered_rows[is_kept], filtered_ms=self.filtered_ms[is_kept]
        )

    def of_records(self) -> Columns:
        """Return an entry for each record. It has the newest time of its accepted events, and the fields of one."""
        if not self.has_events:
            return self
        size = 1 + max(self.rows.max(initial=0), self.filtered_rows.max(initial=0))
        entries, newest, filtered_ms = np.full(size, -1), np.full(size, -1), np.full(size, -2)
        entries[self.rows] = np.arange(len(self.rows))
        np.maximum.at(newest, self.rows, self.time_ms)
        np.maximum.at(filtered_ms, self.filtered_rows, self.filtered_ms)
        rows, filtered = np.flatnonzero(entries >= 0), np.flatnonzero((entries < 0) & (filtered_ms > -2))
        fields = {name: column.take(pa.array(entries[rows])) for name, column in self.fields.items()}
        wanted = {name: np.bincount(self.rows[mask], minlength=size)[rows] > 0 for name, mask in self.wanted.items()}
        return Columns(rows, newest[rows], fields, wanted, filtered, filtered_ms[filtered])

    def with_several(self, names: Sequence[str]) -> list[int]:
        """Return the records whose accepted events differ in one of these fields, which have no nulls."""
        if not (self.has_events and names and len(self.rows)):
            return []
        entries = np.zeros(self.rows.max() + 1, np.int64)
        entries[self.rows] = np.arange(len(self.rows))
        others = pa.array(entries[self.rows])
        differ = [to_mask(pc.not_equal(self.fields[name], self.fields[name].take(others))) for name in names]
        rows: list[int] = np.unique(self.rows[np.logical_or.reduce(differ)]).tolist()
        return rows


def concat(pieces: Sequence[Columns], *, has_events: bool) -> Columns:
    """Concatenate the columns of the parts of a batch."""
    if len(pieces) == 1:
        return dataclasses.replace(pieces[0], has_events=has_events)
    fields: dict[str, pa.Array] = {}
    for name in pieces[0].fields:
        arrays = [piece.fields[name] for piece in pieces]
        if any(array.type == WIDE for array in arrays):
            arrays = [array.cast(WIDE) for array in arrays]
        fields[name] = pa.concat_arrays(arrays)
    return Columns(
        np.concatenate([piece.rows for piece in pieces]),
        np.concatenate([piece.time_ms for piece in pieces]),
        fields,
        {name: np.concatenate([piece.wanted[name] for piece in pieces]) for name in pieces[0].wanted},
        np.concatenate([piece.filtered_rows for piece in pieces]),
        np.concatenate([piece.filtered_ms for piece in pieces]),
        has_events,
    )
