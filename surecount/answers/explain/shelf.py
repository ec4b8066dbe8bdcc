"""Keep many records with their verdicts by columns: about 80 bytes each, besides measured texts and packed values."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.audit.records.wide_ints import Ints
from surecount.history.journal.entries import EventId, Origin

Column = npt.NDArray[Any]
Source = tuple[str, str, int]
"""Pathway, topic and partition. That of a position has no pathway."""

OFFSET_BITS = 44
MAX_OFFSET = (1 << OFFSET_BITS) - 1
_PACKED = pa.schema([("value", pa.large_binary()), ("header", pa.large_binary()), ("id", pa.list_(pa.large_string()))])
_COMPRESSED = pa.ipc.IpcWriteOptions(compression="lz4", use_threads=False)
_ONE_THREAD = pa.ipc.IpcReadOptions(use_threads=False)


class Content(NamedTuple):
    """What is packed of a record, since few records need it."""

    value: bytes | None
    schema_header: str | bytes | None
    event_id: EventId | None


class Places:
    """Gives each origin and each position one integer, its *place*. The places of a partition rise with its offsets."""

    def __init__(self) -> None:
        self._numbers: dict[Source, int] = {}
        self._sources: list[Source] = []

    def first_of(self, source: Source) -> int:
        """The place of a partition's offset 0."""
        if source not in self._numbers:
            self._numbers[source] = len(self._sources)
            self._sources.append(source)
        return self._numbers[source] << OFFSET_BITS

    def origin(self, place: int) -> Origin:
        """What a place stands for."""
        return Origin(*self._sources[place >> OFFSET_BITS], place & MAX_OFFSET)

    def of_any_pathway(self, positions: Iterable[tuple[str, int, int]]) -> Ints:
        """The known places with some topics, partitions and offsets, in order."""
        firsts: dict[tuple[str, int], list[int]] = {}
        for source in self._sources:
            firsts.setdefault(source[1:], []).append(self.first_of(source))
        places = [
            first + min(max(0, offset), MAX_OFFSET)
            for topic, partition, offset in positions
            for first in firsts.get((topic, partition), ())
        ]
        return np.unique(np.array(places, np.int64))

    def firsts(self) -> Ints:
        """The place of offset 0 in each known partition."""
        return np.arange(len(self._sources), dtype=np.int64) << OFFSET_BITS


class Shelf:
    """A table to which rows are added. A column that some rows lack has zeros there."""

    def __init__(self) -> None:
        self.places = Places()
        self._parts: dict[Hashable, list[tuple[int, Column]]] = {}
        """The parts of each column, each with its first row."""
        self._packs: list[pa.Buffer] = []
        self._pack_bounds = [0]

    def __len__(self) -> int:
        return self._pack_bounds[-1]

    def __contains__(self, name: Hashable) -> bool:
        return name in self._parts

    def __getitem__(self, name: Hashable) -> Column:
        parts = self._parts[name]
        if len(parts) > 1 or len(parts[0][1]) < len(self):
            types = {part.dtype for _, part in parts}
            whole = np.zeros(len(self), types.pop() if len(types) == 1 else object)
            for first, part in parts:
                whole[first : first + len(part)] = part
            parts[:] = [(0, whole)]
        return parts[0][1]

    def add(
        self,
        columns: dict[Hashable, Column],
        values: Sequence[bytes | None],
        schema_headers: Sequence[str | bytes | None],
        ids: Sequence[EventId | None],
    ) -> None:
        """Add a row for each value."""
        for name, column in columns.items():
            self._parts.setdefault(name, []).append((len(self), column))
        pack = pa.BufferOutputStream()
        with pa.ipc.new_stream(pack, _PACKED, options=_COMPRESSED) as writer:
            writer.write_batch(pa.record_batch([values, schema_headers, ids], schema=_PACKED))
        self._packs.append(pack.getvalue().to_pybytes())  # the stream has room to spare
        self._pack_bounds.append(len(self) + len(values))

    def contents(self, rows: Ints) -> list[Content]:
        """The contents of some rows. Ask for many at once: each call unpacks their neighbours, too."""
        found: list[Any] = [None] * len(rows)
        packs = np.searchsorted(self._pack_bounds, rows, "right") - 1
        for asked in grouped(packs):
            number = packs[asked[0]]
            pack = pa.ipc.open_stream(self._packs[number], options=_ONE_THREAD).read_next_batch()
            columns = pack.take(rows[asked] - self._pack_bounds[number]).to_pydict().values()
            for at, value, header, event_id in zip(asked.tolist(), *columns, strict=True):
                found[at] = Content(value, header, event_id and tuple(event_id))
        return found


@dataclass(frozen=True, slots=True)
class Bundle:
    """Origins that the accounts cannot tell apart, so that one of them is booked for all.

    Each has the row of its ``first`` record, and that of its ``last`` one. These differ for a raw and a clean record.
    """

    shelf: Shelf
    first: Ints
    last: Ints

    def __len__(self) -> int:
        return len(self.first)

    def only(self, members: Column) -> Bundle:
        """Some of its origins."""
        return Bundle(self.shelf, self.first[members], self.last[members])


@dataclass(frozen=True, slots=True)
class Alike:
    """An event of each origin of a bundle. ``judge`` is 0 for the job's verdict, or the number of a recount."""

    shelf: Shelf
    judge: int
    rows: Ints

    def __len__(self) -> int:
        return len(self.rows)

    def only(self, members: Column) -> Alike:
        """The events of some origins."""
        return replace(self, rows=self.rows[members])

    def of_records(self, name: str) -> Ints:
        """The ``position``, ``timestamp`` or ``watermark`` of their records."""
        return self.shelf[name][self.rows]

    def times(self) -> Ints:
        """Their event times."""
        return self.shelf["time", self.judge][self.rows]

    def values(self, field: str) -> Column:
        """Their values of a measured field."""
        return self.shelf["value", self.judge, field][self.rows]

    def timed(self, field: str) -> Iterator[tuple[int, Any]]:
        """The event time and the value of those that have a value of a measured field."""
        times, values = self.times(), self.values(field)
        if values.dtype == object:
            has_value = np.not_equal(values, np.array(None))
            times, values = times[has_value], values[has_value]
        return zip(times.tolist(), values.tolist(), strict=True)


def compact(values: Sequence[Any]) -> Column:
    """Exact values as a column. Numbers take 8 bytes if all of them fit."""
    types = {*map(type, values)}
    if types == {float}:
        return np.array(values, np.float64)
    if types == {int} and min(values) >= -(1 << 63) and max(values) < 1 << 63:
        return np.array(values, np.int64)
    return np.fromiter(values, object, len(values))


def grouped(numbers: Column) -> list[Ints]:
    """The indexes of each number, ascending."""
    if not len(numbers):
        return []
    order = np.argsort(numbers, kind="stable")
    ordered = numbers[order]
    return np.split(order, np.flatnonzero(ordered[1:] != ordered[:-1]) + 1)


def joined(parts: Iterable[Ints]) -> Ints:
    """Several columns of integers as one."""
    return np.concatenate([*chain([np.empty(0, np.int64)], parts)])
