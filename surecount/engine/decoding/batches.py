"""Decode the batches that come from the JVM. A record that raises an exception is rejected alone.

If a batch raises, its halves are tried, and so on down to single records. Those that still raise are rejected. If the
worker has no memory left for any record, MemoryError is raised instead.
"""

from __future__ import annotations

import logging
import traceback
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache

import numpy as np
import pyarrow as pa

from surecount.engine.decoding import memory, rejected
from surecount.engine.decoding.arrivals import Arrived, Origin, ReadAt, ReadTopics
from surecount.engine.decoding.decode import Batch as Values
from surecount.engine.decoding.decode import Columns, Decoder, Rejected
from surecount.engine.decoding.event_times import EventTimes, RecordBatchTimes
from surecount.engine.decoding.rejected import OriginalValues, RejectedRecords
from surecount.engine.fields import failures
from surecount.engine.fields.envelopes import Envelopes
from surecount.engine.fields.record_batches import Batch, Int64s, Single, SourceRecords, read_records, split
from surecount.errors import Retry
from surecount.model.spec import Spec

AddOrigins = Callable[[SourceRecords, Int64s, Int64s], Arrived]
"""Adds origins. It gets the records, the number of each one's topic, and its partition."""
ToPieces = Callable[[Columns, Arrived], Iterable[tuple[int, bytes]]]
"""Encodes accepted records for the next operator, once per bucket. Pieces of one bucket can be concatenated."""

_LOG = logging.getLogger(__name__)


@dataclass
class DecodedBatch:
    """What became of a batch.

    - ``pieces``: accepted records, encoded for the next operator, by bucket.
    - ``rejected``: rejected records; ``reasons`` counts them by reason.
    - ``times``: event times, from which the JVM computes watermarks.
    - ``records``: the number of all records; ``filtered``: of those that no aggregate wants.
    - ``unwanted``: the number of accepted records that an aggregate's ``where`` keeps from it, by its name.
    """

    pieces: dict[int, bytes]
    rejected: list[RejectedRecords]
    times: RecordBatchTimes
    records: int = 0
    reasons: Counter[str] = field(default_factory=Counter)
    filtered: int = 0
    unwanted: Counter[str] = field(default_factory=Counter)


class BatchDecoder:
    """Decodes batches. ``read_topics`` are the pathways and topics to which record batches refer by number."""

    def __init__(
        self, spec: Spec, read_topics: ReadTopics, add_origins: AddOrigins, to_pieces: ToPieces, event_times: EventTimes
    ) -> None:
        self.read_topics = read_topics
        self._add_origins = add_origins
        self._decode_values = Decoder(spec)
        self._to_pieces = to_pieces
        self._event_times = event_times

    def decode(self, batch: Batch) -> DecodedBatch:
        """Decode a batch. Each record ends up in a piece or is rejected, whatever it contains.

        Raises MemoryError if the worker has no memory left for any record, and Retry if something is down.
        """
        try:
            return self._decode_at_once(batch)
        except Exception as error:  # even with a bug here, one record must not stop the job
            if isinstance(error, Retry):
                raise
        # The exception is gone by now, with all that its frames had allocated.
        return self._decode_halves(batch)

    def _decode_at_once(self, batch: Batch, originals: OriginalValues | None = None) -> DecodedBatch:
        """Decode a batch in one go.

        ``originals`` locates the values as they came from Kafka, if ``batch`` was rebuilt from single records.
        """
        records = read_records(*batch.columns)
        arrived = self._arrived(records, batch.source, batch.partition, originals)
        topics = [topic for _, topic in arrived.read_topics]
        envelopes = Envelopes(arrived.keys, arrived.headers, topics, arrived.topic_number, arrived.partition)
        columns, refused = self._decode_values(
            Values(arrived.values, arrived.kafka_ms, records.size, records.tokens, envelopes)
        )
        times = self._event_times(records, arrived, columns, len(batch.source))
        decoded = DecodedBatch(dict(self._to_pieces(columns, arrived)), [], times, len(records.size))
        decoded.reasons.update(one.reason for one in refused)
        whole = columns.of_records()
        decoded.filtered = len(whole.filtered_rows)
        decoded.unwanted.update({name: np.count_nonzero(~wanted) for name, wanted in whole.wanted.items()})
        if refused:
            values_at = OriginalValues(arrived.read_at().record_batch, arrived.read_at().start)
            decoded.rejected = rejected.of_batch(refused, arrived, values_at, records.size)
        return decoded

    def _arrived(
        self, records: SourceRecords, source: Int64s, partition: Int64s, originals: OriginalValues | None
    ) -> Arrived:
        """Add origins. ``source`` and ``partition`` are those of the record batches."""

        @cache
        def locate() -> ReadAt:
            codes, place = np.unique(source << 32 | partition, return_inverse=True)
            places = [(self.read_topics[code >> 32][1], code & 0xFFFF_FFFF) for code in codes.tolist()]
            at = originals or OriginalValues(records.record_batch, records.starts())
            return ReadAt(places, place[records.record_batch], records.offset, at.record_batch, at.start, records.size)

        arrived = self._add_origins(records, source[records.record_batch], partition[records.record_batch])
        return replace(arrived, locate=locate)

    def _decode_halves(self, batch: Batch) -> DecodedBatch:
        singles = split(batch.columns)
        decoded = DecodedBatch({}, [], RecordBatchTimes.none(len(batch.source)))
        pieces, failed, first_error = dict[int, list[bytes]](), 0, ""
        # A stack of ranges of ``singles``, the next one on top.
        parts = [(0, len(singles))] if singles else []
        while parts:
            first, last = parts.pop()
            try:
                part = self._decode_singles(singles[first:last], batch)
            except Retry:
                raise
            except Exception as error:
                if last - first > 1:
                    middle = (first + last) // 2
                    parts += [(middle, last), (first, middle)]
                    continue
                if memory.is_full(error):
                    raise
                with memory.LIMIT.lifted():
                    content = self._reject(singles[first], batch, error)
                part = DecodedBatch({}, [content], RecordBatchTimes.none(1), 1, Counter([rejected.reason_of(error)]))
                failed, first_error = failed + 1, first_error or _traceback(error)
            decoded.records += part.records
            decoded.reasons.update(part.reasons)
            decoded.filtered += part.filtered
            decoded.unwanted.update(part.unwanted)
            decoded.rejected += part.rejected
            decoded.times.add(np.array([single.record_batch for single in singles[first:last]]), part.times)
            for bucket, piece in part.pieces.items():
                pieces.setdefault(bucket, []).append(piece)
        decoded.pieces = {bucket: b"".join(of_bucket) for bucket, of_bucket in pieces.items()}
        if failed:
            _LOG.error(
                "rejected %d of %d records of a batch that raised exceptions; the first one:\n%s",
                failed,
                len(singles),
                first_error,
            )
        return decoded

    def _decode_singles(self, singles: Sequence[Single], batch: Batch) -> DecodedBatch:
        record_batches = [single.record_batch for single in singles]
        columns = [
            pa.array(column, pa.binary()) for column in zip(*(single.columns for single in singles), strict=True)
        ]
        originals = OriginalValues(np.array(record_batches), np.array([single.start for single in singles], np.int64))
        part = Batch(batch.number, batch.source[record_batches], batch.partition[record_batches], tuple(columns))
        return self._decode_at_once(part, originals)

    def _reject(self, single: Single, batch: Batch, error: Exception) -> RejectedRecords:
        record_batches = [single.record_batch]
        originals = OriginalValues(np.array(record_batches), np.array([single.start]))
        try:
            records = read_records(*(pa.array([column], pa.binary()) for column in single.columns))
            arrived = self._arrived(records, batch.source[record_batches], batch.partition[record_batches], originals)
            one = Rejected(0, rejected.reason_of(error), rejected.detail_of(error))
            return rejected.of_batch([one], arrived, originals, records.size)[0]
        except Exception:  # noqa: BLE001  # adding the origin raises, too: use the topic that was read
            pathway, topic = self.read_topics[int(batch.source[single.record_batch])]
            partition, offset = int(batch.partition[single.record_batch]), int(single.entry["offset"])
            return rejected.of_single(single, error, Origin(pathway, topic, partition, offset))


def _traceback(error: BaseException) -> str:
    """Return an exception with its traceback, as printable lines."""
    lines = [failures.printable(line) for line in traceback.format_tb(error.__traceback__)]
    return "\n".join([*lines, failures.printable(failures.text_of(error))])
