"""Combine accepted records into partials, one for each aggregate, bucket and window.

A bucket is a stable hash of the key. Flink's state is keyed by bucket, so one timer and one state access serve all keys
of a bucket.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine.decoding.decode import Columns
from surecount.engine.windowing import distinct_values, families, measures, partials, value_hashes, window_bounds
from surecount.model.spec import Aggregate, Spec

_FRAME = struct.Struct("<HqIH")  # length of the name, window start, length of the partial, number of value lists
_LENGTH = struct.Struct("<I")


@dataclass(frozen=True)
class Piece:
    """A partial with its bucket, aggregate and window start in ms.

    ``values`` has the encoded :class:`~surecount.engine.windowing.distinct_values.Values` of each ``distinct`` measure.
    Their keys are the rows of the partial.
    """

    bucket: int
    aggregate: str
    start: int
    partial: bytes
    values: tuple[bytes, ...] = ()


def combine(columns: Columns, spec: Spec) -> Iterator[Piece]:
    """Return the partials of a batch. For each aggregate, their counts add up to the records that it wants."""
    if len(columns.rows) == 0:
        return
    for aggregate in spec.aggregates:
        if aggregate.name in columns.wanted and not columns.wanted[aggregate.name].any():
            continue
        yield from _pieces(columns, aggregate, spec.buckets)


def _pieces(columns: Columns, aggregate: Aggregate, number: int) -> Iterator[Piece]:
    grouped = _group(columns, aggregate)
    keys = partials.keys(grouped, aggregate)
    buckets = bucket_of(keys, number) if keys else np.zeros(grouped.num_rows, np.int64)
    starts = grouped.column("start").to_numpy()
    order = np.lexsort((starts, buckets))
    buckets, starts, grouped = buckets[order], starts[order], grouped.take(pa.array(order))
    changes = np.flatnonzero(np.diff(buckets) | np.diff(starts)) + 1
    bounds = [0, *changes.tolist(), len(order)]
    values = _values(columns, grouped, aggregate)
    in_order = grouped.drop_columns(["start", "rows"] if values else ["start"])
    of_pieces = [distinct_values.encoded(one, bounds) for one in values]
    for first, last in pairwise(bounds):
        partial = partials.encode(in_order.slice(first, last - first), aggregate)
        of_piece = tuple(map(next, of_pieces))
        yield Piece(int(buckets[first]), aggregate.name, int(starts[first]), partial, of_piece)


def _group(columns: Columns, aggregate: Aggregate) -> pa.RecordBatch:
    names = [f"k{i}" for i in range(len(aggregate.key))]
    table = {name: columns.fields[field.column] for name, field in zip(names, aggregate.key, strict=True)}
    table["start"] = pa.array(window_bounds.starts(aggregate.window, columns.time_ms))
    table["count"] = pa.array(np.ones(len(columns.rows), np.int64))
    table |= {measure.column: measure.lift(columns.fields, columns.time_ms) for measure in measures.of(aggregate)}
    rows, wanted = pa.table(table), columns.wanted.get(aggregate.name)
    rows = rows if wanted is None else rows.filter(pa.array(wanted))
    return partials.group(rows, [*names, "start"], aggregate, with_rows=bool(measures.distinct_of(aggregate)))


def _values(columns: Columns, grouped: pa.RecordBatch, aggregate: Aggregate) -> list[distinct_values.Values]:
    """Return the values of each ``distinct`` measure, in the order of their groups."""
    if not (distinct := measures.distinct_of(aggregate)):
        return []
    listed, wanted = grouped.column("rows"), columns.wanted.get(aggregate.name)
    rows, groups = listed.flatten().to_numpy(), listed.value_parent_indices().to_numpy()
    if wanted is not None:
        rows = np.flatnonzero(wanted)[rows]
    keys = value_hashes.of_keys(partials.keys(grouped, aggregate), grouped.num_rows)
    return [distinct_values.Values.of(columns.fields[one.field.column], rows, groups, keys) for one in distinct]


def by_bucket(pieces: Iterable[Piece]) -> dict[int, bytes]:
    """Encode pieces for the network, as one value per bucket."""
    encoded: dict[int, list[bytes]] = {}
    for piece in pieces:
        name = piece.aggregate.encode()
        head = _FRAME.pack(len(name), piece.start, len(piece.partial), len(piece.values))
        parts = encoded.setdefault(piece.bucket, [])
        parts += (head, name, piece.partial)
        for values in piece.values:
            parts += (_LENGTH.pack(len(values)), values)
    return {bucket: b"".join(parts) for bucket, parts in encoded.items()}


def unpack(bucket: int, data: bytes) -> Iterator[Piece]:
    """Decode the pieces of one bucket, as encoded by :func:`by_bucket`."""
    at = 0
    while at < len(data):
        name_length, start, length, lists = _FRAME.unpack_from(data, at)
        at += _FRAME.size
        name = data[at : at + name_length].decode()
        at += name_length
        partial, values = data[at : at + length], []
        at += length
        for _ in range(lists):
            (length,) = _LENGTH.unpack_from(data, at)
            at += _LENGTH.size + length
            values.append(data[at - length : at])
        yield Piece(bucket, name, start, partial, tuple(values))


def bucket_of(keys: list[pa.Array], buckets: int) -> npt.NDArray[np.int64]:
    """Return the bucket of each key, given at least one column."""
    return families.checksums(keys, len(keys[0])) % buckets
