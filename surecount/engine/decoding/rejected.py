"""Encode rejected records for the Java sink, with headers that say where they come from and why they were rejected.

``java/src/main/java/surecount/outputs/Outgoing.java`` reads these blocks.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from operator import attrgetter

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount import __version__
from surecount.engine.decoding.accepted import Records
from surecount.engine.decoding.arrivals import Arrived, Origin, ReadTopics, split_headers
from surecount.engine.decoding.decode import Rejected
from surecount.engine.fields import binary, failures, reasons
from surecount.engine.fields.arrow_columns import offsets
from surecount.engine.fields.record_batches import LAYOUT, Int64s, Single, offsets_from_lengths
from surecount.model.headers import PREFIX, READ_AT_HEADER

HEADERS = ("pathway", "topic", "partition", "offset", "reason", "timestamp", "detail")
"""Names, without prefix, of the headers that describe a rejected record. Job and version are always added."""
READ_AT = READ_AT_HEADER.removeprefix(PREFIX)
"""One more, which descriptions have if it is known."""

_BLOCK = struct.Struct("<4sii")  # magic, layout, number of records
_MAGIC = b"SCRJ"
_LENGTH = struct.Struct("<i")
_IN_BLOCK = -1


@dataclass(frozen=True)
class OriginalValues:
    """Locates values as they came from Kafka: the record batch, and where each value begins among those in it."""

    record_batch: Int64s
    start: Int64s


@dataclass(frozen=True)
class RejectedRecords:
    """Rejected records.

    - ``values``: the original values; null if Python got only their tokens. The JVM then supplies the original.
    - ``record_batch``, ``start``, ``size``: where the JVM finds the original value. ``record_batch`` is -1 if it is in
      ``values``.
    - ``headers``: the headers that the record came with.
    - ``description``: a column of texts for each of :data:`HEADERS`.
    """

    record_batch: Int64s
    start: Int64s
    size: Int64s
    keys: pa.Array
    values: pa.Array
    headers: pa.MapArray
    description: tuple[pa.Array, ...]


def of_batch(
    rejected: Sequence[Rejected], arrived: Arrived, originals: OriginalValues, sizes: Int64s
) -> list[RejectedRecords]:
    """Return the rejected records of a batch, in order. ``sizes`` are the lengths of the values in Kafka."""
    rejected = sorted(rejected, key=attrgetter("row"))
    rows = np.array([one.row for one in rejected], np.int64)
    chosen = pa.array(rows)
    values = arrived.values.take(chosen)
    is_in_block = sizes[rows] <= np.diff(offsets(values))
    read = arrived.read_at() if arrived.locate else None
    return [
        RejectedRecords(
            np.where(is_in_block, _IN_BLOCK, originals.record_batch[rows]),
            np.where(is_in_block, 0, originals.start[rows]),
            np.where(is_in_block, 0, sizes[rows]),
            arrived.keys.take(chosen),
            pc.if_else(pa.array(is_in_block), values, pa.scalar(None, pa.binary())),
            arrived.headers.take(chosen),
            (
                *_topic_columns(arrived.read_topics, arrived.topic_number[rows]),
                *(_numbers(pa.array(numbers[rows])) for numbers in (arrived.partition, arrived.offset)),
                _texts(one.reason for one in rejected),
                _numbers(pa.array(arrived.kafka_ms[rows])),
                _texts(one.detail for one in rejected),
                *([read_at(read.places, read.place[rows], read.offset[rows])] if read else []),
            ),
        )
    ]


def reason_of(error: BaseException) -> str:
    """Return the reject reason for an exception in surecount's own code."""
    if isinstance(error, reasons.RejectedError):
        return error.reason
    return reasons.OUT_OF_MEMORY if isinstance(error, MemoryError) else reasons.INTERNAL_ERROR


def detail_of(error: BaseException) -> str:
    """Return the reject's detail for such an exception."""
    return error.detail if isinstance(error, reasons.RejectedError) else failures.printable(failures.text_of(error))


def of_single(single: Single, error: BaseException, origin: Origin) -> RejectedRecords:
    """Build the reject of a record that raised ``error``. Avoid the normal code path, which may raise again."""
    value, record_batch, start, size = single.value, single.record_batch, single.start, int(single.entry["size"])
    if value is None or len(value) == size:
        record_batch, start, size = _IN_BLOCK, 0, 0
    else:
        value = None
    description = (
        *(origin.pathway, origin.topic, origin.partition, origin.offset),
        *(reason_of(error), int(single.entry["kafka_ms"]), detail_of(error)),
        f"{origin.topic}:{origin.partition}:{origin.offset}",
    )
    return RejectedRecords(
        *(np.array([record_batch]), np.array([start]), np.array([size])),
        *(pa.array([single.key], pa.binary()), pa.array([value], pa.binary())),
        pa.array([[*single.headers()]], pa.map_(pa.binary(), pa.binary())),
        tuple(_texts([str(what)]) for what in description),
    )


def too_old(records: Records, watermark: int, forgotten: int | None = None) -> RejectedRecords:
    """Return records that are further behind the watermark than the horizon.

    With ``forgotten``, they are too old because the ids before that event time are gone, whatever the watermark is.
    """
    why = f"watermark {watermark}" if forgotten is None else f"ingest has forgotten the ids before {forgotten}"
    column, times = records.batch.column, records.column("time").tolist()
    here = np.zeros(len(times), np.int64)
    return RejectedRecords(
        *(here + _IN_BLOCK, here, here),
        *(column("key"), column("value"), column("headers")),
        (
            *_topic_columns(records.read_topics, records.column("topic")),
            *(_numbers(column("partition")), _numbers(column("offset"))),
            _texts([reasons.BEYOND_HORIZON] * len(times)),
            _numbers(column("kafka_ms")),
            _texts(f"event time {time}, {why}" for time in times),
            *([column(READ_AT)] if READ_AT in records.batch.schema.names else []),
        ),
    )


def read_at(places: Sequence[tuple[str, int]], place: Int64s, offset: Int64s) -> pa.Array:
    """Return the header :data:`READ_AT` of some records. ``place`` is an index into the topics and partitions."""
    partitions = _texts(f"{topic}:{partition}:" for topic, partition in places).take(pa.array(place))
    return _concat_rows(partitions, _numbers(pa.array(offset)))


def _topic_columns(read_topics: ReadTopics, topic_number: Int64s) -> tuple[pa.Array, pa.Array]:
    """Return the columns of pathways and topics."""
    pathways, topics = (_texts(names).take(pa.array(topic_number)) for names in zip(*read_topics, strict=True))
    return pathways, topics


def _texts(texts: Iterable[str]) -> pa.Array:
    return pa.array([*texts], pa.string()).cast(pa.binary())


def _numbers(numbers: pa.Array) -> pa.Array:
    return numbers.cast(pa.string()).cast(pa.binary())


def block(rejected: Sequence[RejectedRecords], job: str, names: Sequence[str]) -> bytes:
    """Encode the rejected records of a job. ``names`` chooses which of :data:`HEADERS` they get.

    They replace headers of the same name, which an earlier job added. Producers cannot have sent these
    (:mod:`surecount.model.headers`).
    """
    count = sum(len(records.keys) for records in rejected)
    return b"".join([_BLOCK.pack(_MAGIC, LAYOUT, count), *(_encode(records, job, names) for records in rejected)])


def _encode(records: RejectedRecords, job: str, names: Sequence[str]) -> pa.Buffer:
    of_job = {"job": job.encode(), "version": __version__.encode()}
    counts, own_headers = _encode_headers(records.headers, [*names, *of_job])
    parts = 2 + 2 * (counts + len(names) + len(of_job))
    heads = np.stack([records.record_batch, records.start, records.size, parts], axis=1).astype("<i4")
    pieces = [_row_bytes(heads), *_lengths_and_values(records.keys), *_lengths_and_values(records.values), own_headers]
    for name in names:
        pieces += [
            pa.scalar(_prefix_length(_header_name(name))),
            *_lengths_and_values(records.description[(*HEADERS, READ_AT).index(name)]),
        ]
    pieces.append(
        pa.scalar(
            b"".join(_prefix_length(_header_name(name)) + _prefix_length(value) for name, value in of_job.items())
        )
    )
    return binary.value_bytes(_concat_rows(*pieces))


def _encode_headers(headers: pa.MapArray, replaced: Sequence[str]) -> tuple[Int64s, pa.Array]:
    """Return the number of headers of each record, and their encoding. Headers named in ``replaced`` are left out."""
    counts, names, values = split_headers(headers)
    is_replaced = pc.is_in(names, pa.array([_header_name(name) for name in replaced], pa.binary()))
    if is_replaced.true_count:
        rows = np.repeat(np.arange(len(counts)), counts)
        is_kept = pc.invert(is_replaced)
        names, values = names.filter(is_kept), values.filter(is_kept)
        counts = np.bincount(rows[is_kept.to_numpy(zero_copy_only=False)], minlength=len(counts))
    written = _concat_rows(*_lengths_and_values(names), *_lengths_and_values(values))
    bounds = offsets(written)[offsets_from_lengths(counts)]
    return counts, pa.Array.from_buffers(pa.binary(), len(counts), [None, pa.py_buffer(bounds), written.buffers()[2]])


def _header_name(name: str) -> bytes:
    return f"{PREFIX}{name}".encode()


def _prefix_length(data: bytes) -> bytes:
    return _LENGTH.pack(len(data)) + data


def _lengths_and_values(column: pa.Array) -> tuple[pa.Array, pa.Array]:
    """Return the encoded length of each binary value, -1 for null, and the values."""
    lengths, values = binary.lengths_and_values(column)
    return _row_bytes(lengths.reshape(-1, 1)), values


def _row_bytes(rows: npt.NDArray[np.int32]) -> pa.Array:
    """Return the bytes of each row as a binary array."""
    bounds = np.arange(len(rows) + 1, dtype=np.int32) * (rows.shape[1] * rows.itemsize)
    return pa.Array.from_buffers(pa.binary(), len(rows), [None, pa.py_buffer(bounds), pa.py_buffer(rows)])


def _concat_rows(*columns: pa.Array | pa.Scalar) -> pa.Array:
    return pc.binary_join_element_wise(*columns, pa.scalar(b""))
