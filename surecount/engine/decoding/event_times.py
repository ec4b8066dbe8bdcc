"""Event times of a batch, per partition, from which the JVM computes watermarks."""

from __future__ import annotations

import re
import struct
from collections.abc import Callable
from dataclasses import dataclass

import numpy as np

from surecount.engine.decoding.arrivals import Arrived
from surecount.engine.decoding.decode import Columns
from surecount.engine.fields import times
from surecount.engine.fields.record_batches import Batch, Int64s, SourceRecords
from surecount.model.headers import WATERMARK_HEADER

NONE = -(1 << 63)
"""Stands for no event time."""

_MS = re.compile(rb"[0-9]{1,18}")
_END = struct.Struct("<ii")
_RECORD_BATCHES = struct.Struct("<i")
_ENTRY = np.dtype([("source", "<i4"), ("partition", "<i4"), ("time", "<i8"), ("newest", "<i8")])


@dataclass(frozen=True)
class RecordBatchTimes:
    """Event times of each record batch in ms since 1970, or :data:`NONE`.

    ``time`` advances the watermark of the record batch's partition. ``newest`` is the latest event time.
    """

    time: Int64s
    newest: Int64s

    @classmethod
    def none(cls, count: int) -> RecordBatchTimes:
        """Return no times for a number of record batches."""
        return cls(np.full(count, NONE), np.full(count, NONE))

    def add(self, record_batch: Int64s, other: RecordBatchTimes) -> None:
        """Merge other times: entry i of ``other`` belongs to the record batch in row ``record_batch[i]``."""
        np.maximum.at(self.time, record_batch, other.time)
        np.maximum.at(self.newest, record_batch, other.newest)

    def encode(self, batch: Batch) -> bytes:
        """Encode the latest times of each partition, as ``Decoded.java`` reads them."""
        partitions, entry = np.unique(np.stack([batch.source, batch.partition]), axis=1, return_inverse=True)
        entries = np.full(partitions.shape[1], 0, _ENTRY)
        entries["source"], entries["partition"] = partitions
        for name in ("time", "newest"):
            latest = np.full(len(entries), NONE)
            np.maximum.at(latest, entry.reshape(-1), getattr(self, name))
            entries[name] = latest
        return _END.pack(batch.number, len(entries)) + entries.tobytes() + _RECORD_BATCHES.pack(len(batch.source))


EventTimes = Callable[[SourceRecords, Arrived, Columns, int], RecordBatchTimes]
"""Returns the times of each record batch.

It gets the records of a batch, their origins, the accepted ones, and the number of record batches.
"""


def no_times(_records: SourceRecords, _arrived: Arrived, _columns: Columns, count: int) -> RecordBatchTimes:
    """Return no times, for records that do not advance the watermark."""
    return RecordBatchTimes.none(count)


@dataclass(frozen=True)
class OfRecords:
    """Event times of records, limited to Kafka's timestamp: an event time ahead of it does not advance the watermark.

    With ``max_relay_lag_ms``, a relay that catches up does not hold back the windows of all pathways. Its copies then
    count as at most that much older than the time of the copy. They are shifted by at most ``max_shift_ms``, so that no
    record becomes too old because of it.
    """

    max_relay_lag_ms: int | None = None
    max_shift_ms: int = 0

    def __call__(self, records: SourceRecords, arrived: Arrived, columns: Columns, count: int) -> RecordBatchTimes:
        rows, time = columns.timed()
        kafka_ms = arrived.kafka_ms[rows]
        watermark_time = np.where(times.are_times(kafka_ms), np.minimum(time, kafka_ms), time)
        if self.max_relay_lag_ms is not None:
            relayed_ms = arrived.relayed_ms[rows]
            shifted = np.minimum(relayed_ms - self.max_relay_lag_ms, time + self.max_shift_ms)
            watermark_time = np.where(relayed_ms < 0, watermark_time, np.maximum(watermark_time, shifted))
        found = RecordBatchTimes.none(count)
        found.add(records.record_batch[rows], RecordBatchTimes(watermark_time, time))
        return found


def of_ingest(records: SourceRecords, _arrived: Arrived, columns: Columns, count: int) -> RecordBatchTimes:
    """Return the ingest job's watermark, from a header of the last record in each record batch.

    Clean records come from several raw partitions, so their event times are not in order.
    """
    found = RecordBatchTimes.none(count)
    rows, time = columns.timed()
    np.maximum.at(found.newest, records.record_batch[rows], time)
    bounds = records.headers.offsets.to_numpy()
    for row in np.flatnonzero(np.diff(records.record_batch, append=-1)).tolist():
        header_range = slice(bounds[row], bounds[row + 1])
        names, contents = (part[header_range].to_pylist() for part in (records.headers.keys, records.headers.items))
        watermark = dict(zip(names, contents, strict=True)).get(WATERMARK_HEADER) or b""
        if _MS.fullmatch(watermark):
            found.time[records.record_batch[row]] = int(watermark)
    return found
