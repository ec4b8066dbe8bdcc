"""The functions of a recount's job. They keep no state in Flink, and report no flows: a recount is no traffic."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Protocol

from pyflink.common import Row
from pyflink.datastream import KeyedProcessFunction, RuntimeContext

from surecount._workers.preparation import freeze_loaded_objects, limit_memory, names_limit
from surecount._workers.pyflink_patches import prepare_worker
from surecount.engine.decoding import event_times
from surecount.engine.decoding.arrivals import Arrived, arrive_again
from surecount.engine.decoding.decode import Columns
from surecount.engine.decoding.event_times import RecordBatchTimes
from surecount.engine.decoding.patience import WaitedTooLongError, patiently
from surecount.engine.dedup import void_markers
from surecount.engine.fields.record_batches import Batch, Int64s, SourceRecords
from surecount.engine.recount import failures, origins
from surecount.engine.recount.candidates import RAW, WITNESS
from surecount.engine.recount.selection import Selection
from surecount.engine.recount.task import FILTERED, RECORDS, REJECTED, Task, encode_tally, tally_bucket
from surecount.engine.recount.totals import RecountedWindows
from surecount.engine.recount.unique import Unique
from surecount.model.spec import SourceTopic, Spec
from surecount.udfs.decode import Decode
from surecount.udfs.rows import END, RESULT

_LAST_WATERMARK = (1 << 63) - 1
_STEP_BYTES = 1 << 20
_PATIENCE_S = 120.0
"""How long decoding waits for a schema registry or a user's function. Then the job fails: somebody waits for it."""


class DecodeAndSelect(Decode):
    """Decodes batches like the other jobs, and passes on what the recount counts. It writes no rejects.

    With ``id_buckets``, it sends records to :class:`KeepOneCopy`. Otherwise it combines them into partials.
    """

    def __init__(
        self,
        spec: Spec,
        task: Task,
        topics: tuple[SourceTopic, ...],
        role: int,
        id_buckets: int,
        *,
        is_inline: bool = False,
    ) -> None:
        super().__init__("", spec, topics, event_times.no_times)
        self._task, self._role, self._id_buckets, self._is_inline = task, role, id_buckets, is_inline

    def open(self, context: RuntimeContext) -> None:
        self._selection = Selection(self._spec, self._task, is_inline=self._is_inline)
        self._untouched_buckets = range(self._spec.buckets)
        super().open(context)

    def _process(self, batch: Batch) -> Iterator[Row]:
        try:
            decoded = patiently(lambda: self._decoder.decode(batch), None, limit_s=_PATIENCE_S)
        except WaitedTooLongError as error:
            raise TimeoutError(f"decoding has waited {_PATIENCE_S:g} s: {error}") from None
        pieces = dict.fromkeys(self._untouched_buckets, b"") | decoded.pieces
        self._untouched_buckets = range(0)
        if self._role != WITNESS:
            tally = {REJECTED + reason: number for reason, number in decoded.reasons.items()}
            tally |= {RECORDS: decoded.records, FILTERED: decoded.filtered}
            reported = encode_tally(tally) + failures.encode(decoded.rejected)
            pieces[tally_bucket(self._spec)] = pieces.get(tally_bucket(self._spec), b"") + reported
        yield from (Row(bucket, piece) for bucket, piece in pieces.items())
        yield Row(END, decoded.times.encode(batch))

    def _add_origins(self, found: SourceRecords, source: Int64s, partition: Int64s) -> Arrived:
        if self._role == RAW:
            return super()._add_origins(found, source, partition)
        return origins.of_clean(found, partition, self._source_topics[0].topic or "")

    def _to_pieces(self, columns: Columns, arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        if self._id_buckets:
            return self._selection.candidates(columns, arrived, self._role, self._id_buckets)
        return self._selection.partials(columns, arrived)


class DecodeReplayedAndSelect(DecodeAndSelect):
    """The same for the replay topic, whose markers are no records."""

    def _process(self, batch: Batch) -> Iterator[Row]:
        if (records := void_markers.take_timed(batch)[0]) is not None:
            yield from super()._process(records)
            return
        yield from (Row(bucket, b"") for bucket in self._untouched_buckets)
        yield Row(END, RecordBatchTimes.none(len(batch.source)).encode(batch))

    def _add_origins(self, found: SourceRecords, _source: Int64s, partition: Int64s) -> Arrived:
        return arrive_again(found, partition, self._source_topics[0].topic or "")


class _Step(Protocol):
    def add(self, bucket: int, pieces: bytes) -> None: ...
    def close(self) -> None: ...


class _AtTheEnd(KeyedProcessFunction):
    """Takes the pieces of all its buckets, and emits at the end of the input, when the only watermark fires its timers.

    Within a bundle, the JVM buffers output without limit. So there is a timer for each MiB of input, which emits about
    as much.

    ``keys`` has the Flink key of each bucket. Without them, a key is its bucket.
    """

    _step: _Step

    def __init__(self, keys: Sequence[int]) -> None:
        self._buckets = {key: bucket for bucket, key in enumerate(keys)}

    def open(self, context: RuntimeContext) -> None:
        prepare_worker(context)
        self._bytes = self._timers = 0
        self._output: Iterator[Row] | None = None
        freeze_loaded_objects(context)
        limit_memory(context)

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        if self._output is not None:
            raise RuntimeError("records have arrived after the end of the input")
        key = context.get_current_key()
        self._step.add(self._buckets.get(key, key), bytes(value))
        self._bytes += len(value)
        while self._timers * _STEP_BYTES <= self._bytes:
            context.timer_service().register_event_time_timer(self._timers or _LAST_WATERMARK)
            self._timers += 1
        yield from ()

    @names_limit
    def on_timer(self, timestamp: int, _context: Any) -> Iterator[Row]:
        self._output, size = self._output or self._finish(), 0
        for row in self._output:
            yield row
            size += len(row[len(row) - 1])
            if size >= _STEP_BYTES and timestamp != _LAST_WATERMARK:
                return

    def close(self) -> None:
        if hasattr(self, "_step"):
            self._step.close()

    def _finish(self) -> Iterator[Row]:
        raise NotImplementedError


class KeepOneCopy(_AtTheEnd):
    """Removes duplicates, and combines the other records into partials, by bucket of the key."""

    _step: Unique

    def __init__(self, spec: Spec, task: Task, batch_records: int, keys: Sequence[int] = ()) -> None:
        super().__init__(keys)
        self._arguments = spec, task, batch_records

    def open(self, context: RuntimeContext) -> None:
        self._step = Unique(*self._arguments)
        super().open(context)

    def _finish(self) -> Iterator[Row]:
        return (Row(bucket, pieces) for bucket, pieces in self._step.finish())


class AddUp(_AtTheEnd):
    """Merges partials into results, which it sends as :data:`udfs.rows.MERGED`."""

    _step: RecountedWindows

    def __init__(self, spec: Spec, mark: str, keys: Sequence[int] = ()) -> None:
        super().__init__(keys)
        self._arguments = spec, mark

    def open(self, context: RuntimeContext) -> None:
        self._step = RecountedWindows(*self._arguments)
        super().open(context)

    def _finish(self) -> Iterator[Row]:
        return (Row(RESULT, block) for block in self._step.finish())
