"""Combine accepted records into pages of partials, one for each family of aggregates and bucket.

A bucket is a stable hash of the key. Flink's state is keyed by bucket, so one timer and one state access serve all keys
of a bucket.
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.columns import Columns
from surecount.engine.fields.arrow_columns import WIDE
from surecount.engine.fields.numbers import Int64s
from surecount.engine.windowing import distinct_values, families, measures, partials, window_bounds
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.set_pages import SetPage
from surecount.engine.windowing.window_pages import WindowPage
from surecount.model.spec import Field, Spec

_FRAME = struct.Struct("<4qI")  # family, first end, last end, newest start, number of pages
_MAX_ROWS = 200_000
"""Members are combined together until they have so many rows. Otherwise each would add a batch to the memory."""


class Combined(NamedTuple):
    """What a batch has for a family in a bucket.

    - ``family``: its index in :func:`surecount.engine.windowing.families.of`.
    - ``first_end``, ``last_end``, ``newest``: the earliest and the latest end of its windows, and the latest start.
    - ``rows``: an encoded :class:`~surecount.engine.windowing.window_pages.WindowPage`.
    - ``values``: an encoded :class:`~surecount.engine.windowing.set_pages.SetPage` for each ``distinct`` measure, with
      a key for each row.
    """

    family: int
    first_end: int
    last_end: int
    newest: int
    rows: bytes
    values: list[bytes]


class Combiner:
    """Combines the batches of a spec. With ``counted``, only the aggregates of these names get records."""

    def __init__(self, spec: Spec, counted: Collection[str] | None = None) -> None:
        self._families, self._buckets = families.of(spec.aggregates), spec.buckets
        self._counted = spec.by_name if counted is None else counted

    def __call__(self, columns: Columns) -> dict[int, bytes]:
        """Return the partials of a batch, encoded for :func:`read`, by bucket. Such bytes can be concatenated.

        For each aggregate, their counts add up to the records that it wants.
        """
        encoded: dict[int, list[bytes]] = {}
        for number, family in enumerate(self._families):
            for chosen in self._chosen(columns, family):
                for bucket, bounds, pages in _combined(family, chosen, self._buckets):
                    sizes = np.array([*map(len, pages)], "<u4").tobytes()
                    encoded.setdefault(bucket, []).extend([_FRAME.pack(number, *bounds, len(pages)), sizes, *pages])
        return {bucket: b"".join(parts) for bucket, parts in encoded.items()}

    def _chosen(self, columns: Columns, family: Family) -> Iterator[_Chosen]:
        rows: dict[int, Int64s | None] = {}
        size = 0
        for member, aggregate in enumerate(family.members):
            wanted = columns.wanted.get(aggregate.name)
            of_member = None if wanted is None else np.flatnonzero(wanted)
            count = len(columns.rows) if of_member is None else len(of_member)
            if count and aggregate.name in self._counted:
                if rows and size + count > _MAX_ROWS:
                    yield _Chosen(columns, family, rows)
                    rows, size = {}, 0
                rows[member], size = of_member, size + count
        if rows:
            yield _Chosen(columns, family, rows)


def read(data: bytes) -> Iterator[Combined]:
    """Decode what a :class:`Combiner` has returned for a bucket."""
    at = 0
    while at < len(data):
        family, first_end, last_end, newest, count = _FRAME.unpack_from(data, at)
        sizes, pages = struct.unpack_from(f"<{count}I", data, at + _FRAME.size), []
        at += _FRAME.size + 4 * count
        for size in sizes:
            pages.append(data[at : at + size])
            at += size
        yield Combined(family, first_end, last_end, newest, pages[0], pages[1:])


class _Chosen:
    """The records that some members of a family want, one member after the other. None stands for all records."""

    def __init__(self, columns: Columns, family: Family, rows: dict[int, Int64s | None]) -> None:
        self._columns, self._rows = columns, rows
        self._aggregates = [family.members[member] for member in rows]
        of_members = [np.arange(len(columns.rows)) if chosen is None else chosen for chosen in rows.values()]
        self._all = None if [*map(len, of_members)] == [len(columns.rows)] else np.concatenate(of_members)
        self.members = np.repeat([*rows], [*map(len, of_members)])
        self.time_ms = columns.time_ms if self._all is None else columns.time_ms.take(self._all)

    def key(self, at: int) -> pa.Array:
        return self._column([aggregate.key[at] for aggregate in self._aggregates])

    def measured(self, at: int) -> pa.Array:
        return self._column([aggregate.measures[at].field for aggregate in self._aggregates])

    def _column(self, fields: Sequence[Field]) -> pa.Array:
        columns = [self._columns.fields[field.column] for field in fields]
        if all(column is columns[0] for column in columns):
            return columns[0] if self._all is None else columns[0].take(pa.array(self._all))
        both = zip(columns, self._rows.values(), strict=True)
        columns = [column if rows is None else column.take(pa.array(rows)) for column, rows in both]
        is_wide = any(column.type == WIDE for column in columns)
        return pa.concat_arrays([column.cast(WIDE) for column in columns] if is_wide else columns)


def _combined(family: Family, chosen: _Chosen, buckets: int) -> Iterator[tuple[int, tuple[int, int, int], list[bytes]]]:
    """Return each bucket that has rows, with the bounds of their windows and its encoded pages."""
    fields = {measure.field.column: chosen.measured(at) for at, measure in enumerate(measures.of(family.shape))}
    page, listed = _group(family, chosen, fields)
    numbers = (page.checksums % buckets).astype(np.uint16)
    order, sizes = np.argsort(numbers, kind="stable"), np.bincount(numbers)
    bounds = [0, *np.cumsum(sizes[sizes > 0]).tolist()]
    values = []
    if listed is not None:
        listed, salts = listed.take(pa.array(order)), page.salts.take(order, axis=0)
        rows, owners = listed.flatten().to_numpy(), listed.value_parent_indices().to_numpy()
        keys = page.identities.take(order, axis=0) ^ salts
        for measure in family.with_sets:
            plain = distinct_values.Values.of(fields[measure.field.column], rows, owners, keys)
            salted = SetPage.of(plain, salts, page.members.take(order), page.times.take(order))
            values.append(distinct_values.encoded(salted.values, bounds))
    page = page.take(order)
    lows, highs = np.minimum.reduceat(page.times, bounds[:-1]), np.maximum.reduceat(page.times, bounds[:-1])
    times = zip(lows.tolist(), highs.tolist(), np.maximum.reduceat(page.starts, bounds[:-1]).tolist(), strict=True)
    for bucket, of_bucket, rows in zip(np.flatnonzero(sizes).tolist(), times, pairwise(bounds), strict=True):
        yield bucket, of_bucket, [page.slice(*rows).encode(), *map(next, values)]


def _group(family: Family, chosen: _Chosen, fields: dict[str, pa.Array]) -> tuple[WindowPage, pa.Array | None]:
    """Merge records by member, window and key. For a family with sets, also return the records of each row."""
    shape, size = family.shape, len(family.members)
    table = {f"k{at}": chosen.key(at) for at in range(len(shape.key))}
    table["window"] = pa.array(window_bounds.starts(family.window, chosen.time_ms) * size + chosen.members)
    by = [*table]
    table["count"] = pa.array(np.ones(len(chosen.time_ms), np.int64))
    table |= {measure.column: measure.lift(fields, chosen.time_ms) for measure in measures.of(shape)}
    grouped = partials.group(pa.table(table), by, shape, with_rows=bool(family.with_sets))
    starts, members = np.divmod(grouped.column("window").to_numpy(), size)
    partial = grouped.drop_columns(["window", "rows"] if family.with_sets else ["window"])
    page = WindowPage.of(family, members, starts, window_bounds.ends(family.window, starts), partial)
    return page, grouped.column("rows") if family.with_sets else None
