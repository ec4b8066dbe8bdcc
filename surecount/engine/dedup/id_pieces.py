"""The pieces that decoding sends to inline deduplication: ids, offsets and used columns, by the bucket of the id.

A piece is any number of frames. Each begins with its number of records, and the lengths of its three parts:

| part | has |
|---|---|
| counted | a :data:`ROW` for each record, the partitions that they refer to, and the columns of their events |
| spare | a :data:`VALUE_AT` for each record, and what else its reject would need: key, headers and origin |
| values | those of the values that Python has not got, and that may be too old |

``IdPieces.java`` adds digests and values, and drops the spare part if no record can be too old. Pieces can be
concatenated. ``PieceGatherer.java`` puts :data:`WATERMARK` before those of a bucket. Numbers are little-endian.
None of this is in state.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import numpy.typing as npt
import orjson
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.decoding.arrivals import Arrived, ReadAt, check_has_values
from surecount.engine.decoding.columns import Columns, Int64s
from surecount.engine.dedup.ids import buckets_of, of_fields
from surecount.engine.fields.arrow_columns import offsets, to_list, to_mask
from surecount.engine.fields.binary import value_bytes
from surecount.engine.fields.record_batches import ENTRY, Batch
from surecount.model.spec import Spec

WATERMARK = struct.Struct("<q")
"""The lowest watermark of the source's subtasks, without the idle clock: that must not expire ids."""
FRAME = struct.Struct("<4i")
ROW = np.dtype([("id", "<u8", 2), ("time", "<i8"), ("offset", "<i8"), ("place", "<i4"), ("digest", "<u4")])
"""``place`` is an index into the frame's partitions. ``digest`` is the CRC-32 of the value, but at least 1."""
VALUE_AT = np.dtype([("record_batch", "<i4"), ("start", "<i4"), ("size", "<i4")])
IN_SPARE, IN_VALUES = -1, -2
"""In place of the record batch that has a value in the JVM."""

_TABLE = struct.Struct("<ii")  # lengths of the notes and of the schema
_FIELD, _WANTED = "field ", "wanted "


class Cutter:
    """Cuts the accepted records of a batch into frames."""

    def __init__(self, spec: Spec) -> None:
        self._spec = spec
        self._used = sorted({field.column for one in spec.aggregates for field in (*one.key, *one.measured)})

    def __call__(self, columns: Columns, arrived: Arrived) -> Iterator[tuple[int, bytes]]:
        """Return a frame for each bucket that has records, which keep their order of arrival."""
        check_has_values(arrived, columns.excluded_tombstones)
        if not len(columns.rows):
            return
        records, read, buckets = columns.of_records(), arrived.read_at(), self._spec.buckets
        ids = of_fields([records.fields[field.column] for field in self._spec.event_id])
        # numpy sorts small integers in linear time.
        bucket = buckets_of(ids, buckets).astype(np.min_scalar_type(buckets))
        by_arrival = np.argsort(records.rows, kind="stable")
        order = by_arrival[np.argsort(bucket[by_arrival], kind="stable")]
        chosen, bounds = records.rows[order], np.append(0, np.cumsum(np.bincount(bucket)))

        rows = np.zeros(len(chosen), ROW)
        rows["id"], rows["time"] = ids.take(order, axis=0), records.time_ms[order]
        rows["offset"], rows["place"] = read.offset[chosen], read.place[chosen]
        values_at, spare = _spare(arrived, read, chosen, rows)
        events, event_bounds = self._events(columns, order, chosen, bounds)

        events_head = _head({"places": read.places}, events)
        spare_head = _head(arrived.read_topics, spare)
        for number in np.flatnonzero(np.diff(bounds)).tolist():
            own, own_events = slice(*bounds[number : number + 2]), slice(*event_bounds[number : number + 2])
            if arrived.any_age is not None:
                events_head = _head({"places": read.places, "any_age": arrived.any_age[chosen[own]].tolist()}, events)
            counted = [rows[own].tobytes(), events_head, events[own_events].serialize()]
            unused = [_padded(values_at[own].tobytes()), spare_head, spare[own].serialize()]
            yield number, _frame(own.stop - own.start, counted, unused)

    def _events(self, columns: Columns, order: Int64s, chosen: Int64s, bounds: Int64s) -> tuple[pa.RecordBatch, Int64s]:
        """Return the events of the ``chosen`` records in their order, and the bounds of the buckets among them."""
        table = {}
        if columns.has_events:
            ranks = np.zeros(chosen.max() + 1, np.int64)
            ranks[chosen] = np.arange(len(chosen))
            order = np.argsort(ranks[columns.rows], kind="stable")
            records = ranks[columns.rows[order]]
            firsts, bounds = bounds[:-1], np.searchsorted(records, bounds)
            table = {"record": records - np.repeat(firsts, np.diff(bounds)), "time": columns.time_ms[order]}
        indices = pa.array(order)
        table |= {_FIELD + name: columns.fields[name].take(indices) for name in self._used}
        table |= {_WANTED + name: wanted[order] for name, wanted in columns.wanted.items()}
        return pa.record_batch(table or {"": pa.nulls(len(order))}), bounds


def _spare(arrived: Arrived, read: ReadAt, chosen: Int64s, rows: Any) -> tuple[npt.NDArray[Any], pa.RecordBatch]:
    """Return the spare part, without columns that would be empty. Set the digests of the values that Python has."""
    values_at, indices = np.empty(len(chosen), VALUE_AT), pa.array(chosen)
    values_at["record_batch"], values_at["start"] = read.record_batch[chosen], read.start[chosen]
    values_at["size"] = read.size[chosen]
    table = {"kafka_ms": arrived.kafka_ms[chosen]}
    if (is_here := np.maximum(read.size, 0) == np.diff(offsets(arrived.values))).any():
        table["value"], is_here = arrived.values.take(indices), is_here[chosen]
        here = to_list(pc.filter(table["value"], pa.array(is_here)).fill_null(b""))
        rows["digest"][is_here] = np.maximum(np.fromiter(map(zlib.crc32, here), np.uint32), 1)
        values_at["record_batch"][is_here] = IN_SPARE
    if arrived.keys.null_count < len(arrived.keys):
        table["key"] = arrived.keys.take(indices)
    if len(arrived.headers.keys):
        table["headers"] = arrived.headers.take(indices)
    if arrived.replayed or arrived.relayed_ms.max() >= 0:
        origin = {"topic": arrived.topic_number, "partition": arrived.partition, "offset": arrived.offset}
        table |= {name: column[chosen] for name, column in origin.items()}
    return values_at, pa.record_batch(table)


def progress(batch: Batch, topics: Sequence[str]) -> bytes:
    """Return a frame without records, with the range of offsets that a batch has of each partition, or no bytes."""
    read = np.frombuffer(value_bytes(batch.columns[0]), ENTRY)["offset"]
    bounds = offsets(batch.columns[0]) // ENTRY.itemsize
    filled = np.flatnonzero(np.diff(bounds))
    columns = (batch.source[filled], batch.partition[filled], read[bounds[filled]], read[bounds[filled + 1] - 1])
    ranges: dict[tuple[str, int], list[int]] = {}
    for source, partition, first, last in zip(*(column.tolist() for column in columns), strict=True):
        ranges.setdefault((topics[source], partition), [first, 0])[1] = last + 1
    notes = {"places": [*ranges], "read": [*ranges.values()]}
    return _frame(0, [_head(notes, None)], []) if ranges else b""


def _frame(count: int, counted: Sequence[bytes], spare: Sequence[bytes]) -> bytes:
    return b"".join([FRAME.pack(count, sum(map(len, counted)), sum(map(len, spare)), 0), *counted, *spare])


def _head(notes: object, table: pa.RecordBatch | None) -> bytes:
    text, schema = _padded(orjson.dumps(notes)), b"" if table is None else table.schema.serialize()
    return b"".join([_TABLE.pack(len(text), len(schema)), text, schema])


def _padded(data: bytes) -> bytes:
    """Align what follows for Arrow."""
    return data + b" " * (-len(data) % 8)


@dataclass(frozen=True)
class Frame:
    """A decoded frame. One of :func:`progress` has no ``events``, and a range in ``read`` for each of ``places``."""

    rows: npt.NDArray[Any]
    places: list[tuple[str, int]]
    read: list[list[int]]
    events: pa.RecordBatch | None
    spare: memoryview
    values: memoryview
    any_age: list[bool] | None

    @property
    def schema(self) -> pa.Schema | None:
        """The schema of the events."""
        return None if self.events is None else self.events.schema

    def spare_parts(self) -> tuple[npt.NDArray[Any], list[list[str]], pa.RecordBatch] | None:
        """Return where the values are, the pathways and topics of origins, and the spare columns, unless dropped."""
        if not self.spare:
            return None
        values_at = np.frombuffer(self.spare, VALUE_AT, len(self.rows))
        return values_at, *_table(self.spare[values_at.nbytes + -values_at.nbytes % 8 :])


def frames(piece: bytes) -> Iterator[Frame]:
    """Decode pieces that have passed the JVM."""
    at, view = 0, memoryview(piece)
    while at < len(piece):
        count, counted, spare, values = FRAME.unpack_from(piece, at)
        rows, spare_at = np.frombuffer(piece, ROW, count, at + FRAME.size), at + FRAME.size + counted
        notes, events = _table(view[at + FRAME.size + rows.nbytes : spare_at])
        at = spare_at + spare + values
        places = [(topic, partition) for topic, partition in notes["places"]]
        unused = view[spare_at : at - values], view[at - values : at]
        yield Frame(rows, places, notes.get("read", []), events, *unused, notes.get("any_age"))


def _table(data: memoryview) -> tuple[Any, Any]:
    notes, schema = _TABLE.unpack_from(data)
    body = _TABLE.size + notes + schema
    table = None
    if schema:
        table = pa.ipc.read_record_batch(pa.py_buffer(data[body:]), _schema(bytes(data[body - schema : body])))
    return orjson.loads(data[_TABLE.size : body - schema]), table


@lru_cache(16)
def _schema(data: bytes) -> pa.Schema:
    return pa.ipc.read_schema(pa.py_buffer(data))


def rows_of(joined: Sequence[Frame]) -> npt.NDArray[Any]:
    """Return the :data:`ROW` of each record of some frames."""
    if len(joined) == 1:
        return joined[0].rows
    # As plain bytes. numpy would copy field by field.
    plain: npt.NDArray[Any] = np.concatenate([frame.rows.view(f"V{ROW.itemsize}") for frame in joined])
    return plain.view(ROW)


def have_any_age(joined: Sequence[Frame]) -> npt.NDArray[np.bool_]:
    """Return for each record of some frames whether it is a replay that is never too old."""
    return np.concatenate([np.array(frame.any_age or np.zeros(len(frame.rows), bool)) for frame in joined])


def columns_of(joined: Sequence[Frame], is_kept: npt.NDArray[np.bool_]) -> Columns:
    """Return the events of some records. The frames have one schema, and the mask covers all their records."""
    parts = [frame.events for frame in joined if frame.events is not None]
    events = pa.Table.from_batches(parts).combine_chunks().to_batches()[0]
    if has_events := "record" in events.schema.names:
        firsts = np.cumsum([0, *(len(frame.rows) for frame in joined[:-1])])
        rows = events["record"].to_numpy() + np.repeat(firsts, [*map(len, parts)])
        time_ms, is_kept = events["time"].to_numpy(), is_kept[rows]
    else:
        rows, time_ms = np.arange(len(events)), np.concatenate([frame.rows["time"] for frame in joined])
    events = events.filter(pa.array(is_kept))
    fields = {name.removeprefix(_FIELD): events[name] for name in events.schema.names if name.startswith(_FIELD)}
    wanted = {name.removeprefix(_WANTED): events[name] for name in events.schema.names if name.startswith(_WANTED)}
    masks = {name: to_mask(column) for name, column in wanted.items()}
    return Columns(rows[is_kept], time_ms[is_kept], fields, masks, has_events=has_events)
