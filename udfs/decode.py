"""Decode and check batches of records. Accepted records go on by bucket, rejected ones to the rejects sink."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any
from uuid import uuid4

import pyarrow as pa
from pyflink.common import Row
from pyflink.datastream import ProcessFunction, RuntimeContext

from surecount._workers.preparation import freeze_loaded_objects, limit_memory, names_limit
from surecount._workers.pyflink_patches import prepare_worker
from surecount.engine.decoding import event_times, flows, rejected
from surecount.engine.decoding.arrivals import REPLAY, Arrived, ReadTopics, arrive, arrive_again, read_topics
from surecount.engine.decoding.batches import BatchDecoder
from surecount.engine.decoding.decode import Columns
from surecount.engine.decoding.event_times import EventTimes, RecordBatchTimes
from surecount.engine.decoding.memory import LIMIT
from surecount.engine.decoding.patience import note_file, patiently
from surecount.engine.dedup import clean_rows, void_markers
from surecount.engine.fields.record_batches import Batch, Int64s, SourceRecords, read_batch
from surecount.engine.windowing import combine
from surecount.model.spec import MAIN_PATHWAY, SourceTopic, Spec
from surecount.udfs.metrics import Flows
from surecount.udfs.rows import END, REJECTS


class Decode(ProcessFunction):
    """Decodes a batch into rows (:data:`udfs.rows.DECODED`): accepted records by bucket, rejects, and event times."""

    applies_where = False
    """Whether a record that only some aggregates want is filtered here for the others."""
    header_names: tuple[str, ...] = ("topic", "partition", "offset", "reason", "timestamp", "detail")
    """Headers that describe a rejected record, of :data:`surecount.engine.decoding.rejected.HEADERS`."""
    pathway_of_found = ""
    """The pathway of the topics that ``source.topic_pattern`` finds."""

    def __init__(self, job: str, spec: Spec, source_topics: tuple[SourceTopic, ...], times: EventTimes) -> None:
        """``job`` is written to rejects. ``source_topics`` are the topics that the job has by name."""
        self._job = job
        self._spec = spec
        self._listed = self._source_topics = source_topics
        self._times = times
        self._note_name: str | None = None

    def note_waiting(self) -> str | None:
        """Let workers note why they wait, and return the name of the notes. None if this decoding never waits."""
        self._note_name = f"surecount-waits-{uuid4().hex}" if self._spec.may_wait else None
        return self._note_name

    def open(self, context: RuntimeContext) -> None:
        prepare_worker(context)
        self._flows = Flows(context.get_metrics_group())
        self._decoder = BatchDecoder(self._spec, self._read_topics(), self._add_origins, self._to_pieces, self._times)
        self._note = None
        if self._note_name is not None:
            self._note = note_file(self._note_name, context.get_index_of_this_subtask(), context.get_attempt_number())
        freeze_loaded_objects(context)
        limit_memory(context)

    @names_limit
    def process_element(self, value: bytes, _context: Any) -> Iterator[Row]:
        yield from self._process(read_batch(value))

    def _process(self, batch: Batch) -> Iterator[Row]:
        numbered = self._with_found_topics(batch) if batch.found else batch
        decoded = patiently(lambda: self._decoder.decode(numbered), self._note)
        self._flows.count(flows.RECORDS, decoded.records)
        for reason, number in decoded.reasons.items():
            self._flows.count(flows.REJECTED + reason, number)
        for aggregate in self._spec.aggregates:
            if number := decoded.filtered + (decoded.unwanted[aggregate.name] if self.applies_where else 0):
                self._flows.count(flows.FILTERED + aggregate.name, number)
        for bucket, piece in self._completed(decoded.pieces, numbered).items():
            yield Row(bucket, piece)
        if decoded.rejected:
            with LIMIT.lifted():  # a reject may be as large as a record that did not fit, and has to be written
                yield Row(REJECTS, rejected.block(decoded.rejected, self._job, self.header_names))
        yield Row(END, decoded.times.encode(batch))

    def _completed(self, pieces: dict[int, bytes], _batch: Batch) -> dict[int, bytes]:
        """Return all that the buckets get for a batch."""
        return pieces

    def _with_found_topics(self, batch: Batch) -> Batch:
        """Number the topics that a pattern has found like listed ones, until the next such batch."""
        self._source_topics = (*self._listed, *(SourceTopic(self.pathway_of_found, topic) for topic in batch.found))
        self._decoder.read_topics = self._read_topics()
        return batch.renumbered(len(self._listed))

    def _read_topics(self) -> ReadTopics:
        """Return the pathways and topics to which record batches refer by number."""
        return read_topics(self._source_topics)

    def _add_origins(self, found: SourceRecords, source: Int64s, partition: Int64s) -> Arrived:
        """Add origins to records, given the number of each one's topic, and its partition."""
        return arrive(found, source, partition, self._source_topics)

    def _to_pieces(self, columns: Columns, arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        """Encode accepted records for the next operator, once per bucket. Pieces of one bucket can be concatenated."""
        raise NotImplementedError


class DecodeAndCombine(Decode):
    """Combines the accepted records of a batch into partials, by bucket of the key."""

    applies_where = True

    def open(self, context: RuntimeContext) -> None:
        self._combine = combine.Combiner(self._spec)
        super().open(context)

    def _to_pieces(self, columns: Columns, _arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        return self._combine(columns).items()


class DecodeAndIdentify(Decode):
    """Sends whole accepted records, by bucket of the event id."""

    header_names = ("pathway", *Decode.header_names)
    pathway_of_found = MAIN_PATHWAY

    def open(self, context: RuntimeContext) -> None:
        # This copies whole values. Arrow's own allocator would get that memory from the kernel again for each batch.
        pa.set_memory_pool(pa.system_memory_pool())
        super().open(context)

    def _to_pieces(self, columns: Columns, arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        found = clean_rows.by_bucket(arrived, columns, self._spec.event_id, self._spec.buckets)
        return ((bucket, of_bucket.encode()) for bucket, of_bucket in found)


class ReadsReplays(Decode):
    """Decodes the replay topic, whose records do not advance the watermark. Markers are no records."""

    def __init__(self, job: str, spec: Spec, topic: str, generation: int = 1) -> None:
        super().__init__(job, spec, (), event_times.no_times)
        self._topic = topic
        self._generation = generation

    def _process(self, batch: Batch) -> Iterator[Row]:
        records, ids, times = void_markers.take_timed(batch, self._generation)
        for bucket, piece in void_markers.timed_pieces(ids, times, self._spec.buckets):
            yield Row(bucket, piece)
        if records is None:
            yield Row(END, RecordBatchTimes.none(len(batch.source)).encode(batch))
        else:
            yield from super()._process(records)

    def _read_topics(self) -> ReadTopics:
        return ((REPLAY, self._topic),)

    def _add_origins(self, found: SourceRecords, _source: Int64s, partition: Int64s) -> Arrived:
        return arrive_again(found, partition, self._topic, self._generation)


class DecodeReplayed(ReadsReplays, DecodeAndIdentify):
    """Decodes the replay topic for the ingest job."""
