"""Merge partials by key and window, and emit each window once, when the watermark passes its end."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping
from typing import Any

from pyflink.common import Row
from pyflink.datastream import RuntimeContext, TimeDomain

from surecount._workers.preparation import names_limit
from surecount.engine.decoding import flows
from surecount.engine.windowing import result_blocks
from surecount.engine.windowing.aggregate_changes import NO_CHANGES, AggregateChanges
from surecount.engine.windowing.bucket_windows import BucketWindows, Step
from surecount.engine.windowing.running_totals import Pace, RunningTotals
from surecount.model.spec import Spec
from surecount.model.state_rules import StateRules
from surecount.udfs.bucket_state import BucketState
from surecount.udfs.metrics import Flows, now_ms, register_waiting
from surecount.udfs.rows import CORRECTION, LIMIT, RESULT, RUNNING

_LAST_WATERMARK = (1 << 63) - 1
"""The watermark that Flink sends at the end of a bounded input."""

_NEWEST_BYTES = 8
"""The size of an element that has only an event time. Partials are larger."""

SIGNAL = struct.Struct("<qq")
RESTORED, ENDED = -1, -2
"""An element from ``ClosedWindows.java`` has one of these kinds, and a time."""

CLOSING_BYTES = 48 << 20
"""One watermark should close no more rows than these, in all buckets together: about a million."""


class Windows(BucketState):
    """Keeps the windows of this subtask's buckets in keyed state. Each bucket has one event-time timer to close them.

    Within a bundle, the JVM buffers output without limit. So a timer closes only a part of what is due, and sets itself
    again. Flink fires it in the next bundle, before any element or checkpoint. So that checkpoints do not wait for
    long, the function tells the source how far the next watermark may go.

    A checkpoint may lack the timer, because PyFlink registers those of the last bundle only after the checkpoint. So
    the first element of each bucket after a start sets it again. That is a signal with the watermark of the snapshot.
    If no more records arrive, a timer at the end of the input closes the windows.

    If an aggregate or a measure is new, each subtask of the source first sends every bucket the newest event time of
    its snapshot. These elements precede the first checkpoint. Those after a later restart are ignored.

    ``running`` has the intervals of running totals in ms, by aggregate. A bucket writes its changed keys when it gets
    partials, or else at a processing-time timer.

    A bucket is known by its Flink key here (:mod:`surecount.engine.state.placement`).
    """

    def __init__(
        self,
        spec: Spec,
        patience_ms: int,
        changes: AggregateChanges = NO_CHANGES,
        running: Mapping[str, int] | None = None,
    ) -> None:
        self._intervals = dict(running or {})
        self._changes = changes
        self._spec = spec
        self._patience_ms = patience_ms

    def open(self, context: RuntimeContext) -> None:
        super().open(context)
        self._begin(self._changes)
        self._pace = Pace()
        self._running_timers: dict[int, int] = {}
        self._starting_buckets: set[int] = set()
        self._timers: dict[int, int] = {}
        self._closing_bytes = CLOSING_BYTES // self._spec.buckets
        self._grown: dict[int, int] = {}
        self._limits: dict[int, int] = {}
        self._limit: int | None = None
        self._flows = Flows(context.get_metrics_group())
        self._waiting = flows.Waiting(self._patience_ms)
        register_waiting(context.get_metrics_group(), self._waiting)

    def _begin(self, changes: AggregateChanges) -> None:
        self._windows = BucketWindows(self._spec, self, changes)
        self._running = RunningTotals(self._spec, self._intervals, self._windows)

    def follow_stored(self, lineage: list[StateRules]) -> None:
        self._begin(AggregateChanges.of_stored(lineage))

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        yield from self.check_rules(context.get_current_key())
        if self.is_refused:
            return
        bucket, watermark = self._visit(context), context.timer_service().current_watermark()
        if len(value) == SIGNAL.size:
            kind, time_ms = SIGNAL.unpack(value)
            if kind == ENDED:
                self._windows.close_early(time_ms)  # the last watermark follows, and closes them in steps
                return
            self._windows.keep_closed(time_ms)
        if len(value) == _NEWEST_BYTES and bucket in self._starting_buckets:
            self._windows.start(int.from_bytes(value, "little", signed=True))
        has_partials = len(value) > SIGNAL.size
        partials = bytes(value) if has_partials else b""
        step = self._windows.append(partials, watermark)
        self._running.note(bucket, partials)
        yield from self._emit(step, bucket, context)
        if has_partials:
            self._waiting.note(step.newest, watermark, now_ms())
            # A barrier may follow these partials. A timer would fire after it, and its totals show a checkpoint later.
            yield from self._step_running(bucket, context.timer_service())
        self._plan_running(bucket, context.timer_service())
        self._grown[bucket] = self._grown.get(bucket, self._closing_bytes) + len(value)
        if self._grown[bucket] > self._closing_bytes // 4:
            yield from self._report_limit(bucket)

    @names_limit
    def on_timer(self, timestamp: int, _context: Any) -> Iterator[Row]:
        yield from self.check_rules(_context.get_current_key())
        if self.is_refused:
            return
        if _context.time_domain() == TimeDomain.PROCESSING_TIME:
            yield from self._write_running(timestamp, _context)
            return
        bucket = self._visit(_context)
        if timestamp >= self._timers[bucket]:
            self._timers[bucket] = _LAST_WATERMARK
        yield from self._emit(self._windows.close(_context.timer_service().current_watermark()), bucket, _context)
        if bucket in self._limits or bucket not in self._grown:
            yield from self._report_limit(bucket)

    def _visit(self, context: Any) -> int:
        """Return the current bucket, which is prepared at its first visit."""
        bucket: int = context.get_current_key()
        self.enter(bucket)
        if bucket not in self._timers:
            self._windows.migrate()
            self._running.start(bucket)
            if not self._windows.has_started():
                self._starting_buckets.add(bucket)
            self._timers[bucket] = _LAST_WATERMARK
            context.timer_service().register_event_time_timer(_LAST_WATERMARK)
        return bucket

    def _plan_running(self, bucket: int, timers: Any) -> None:
        planned_ms = self._running_timers.get(bucket, _LAST_WATERMARK)
        if (due_ms := self._running.due_ms(bucket)) is not None and due_ms < planned_ms:
            turn_ms = self._pace.turn(bucket, max(due_ms, timers.current_processing_time()))
            if turn_ms < planned_ms:
                self._running_timers[bucket] = turn_ms
                timers.register_processing_time_timer(turn_ms)

    def _write_running(self, timestamp: int, context: Any) -> Iterator[Row]:
        if self._running_timers.get(context.get_current_key()) != timestamp:
            return  # it is from a snapshot, or an earlier timer has replaced it
        bucket, timers = self._visit(context), context.timer_service()
        del self._running_timers[bucket]
        yield from self._step_running(bucket, timers)
        self._plan_running(bucket, timers)

    def _step_running(self, bucket: int, timers: Any) -> Iterator[Row]:
        """Take a step of the bucket's rounds, if one is due and the pace allows it."""
        if (due_ms := self._running.due_ms(bucket)) is None:
            return
        began_ms = timers.current_processing_time()
        if due_ms <= began_ms and self._pace.allows(began_ms):
            yield from (Row(RUNNING, block) for block in self._running.step(bucket, began_ms))
            self._pace.spent(bucket, began_ms, timers.current_processing_time())
            if not self._pace.allows(began_ms):  # the other buckets have to wait
                yield from (Row(RUNNING, block) for block in self._running.flush())

    def _report_limit(self, bucket: int) -> Iterator[Row]:
        self._grown[bucket] = 0
        if (limit := self._windows.limit(self._closing_bytes)) is None:
            self._limits.pop(bucket, None)
        else:
            self._limits[bucket] = limit
        if (lowest := min(self._limits.values(), default=_LAST_WATERMARK)) != self._limit:
            self._limit = lowest
            yield Row(LIMIT, lowest.to_bytes(8, "little", signed=True))

    def _emit(self, step: Step, bucket: int, context: Any) -> Iterator[Row]:
        if step.timer is not None and step.timer < self._timers[bucket]:
            self._timers[bucket] = step.timer
            context.timer_service().register_event_time_timer(step.timer)
        for emitted in step.emitted:
            is_late = emitted.late_by_ms is not None
            if is_late:
                for aggregate, records in emitted.records().items():
                    self._flows.count(flows.LATE + aggregate, records)
            else:
                yield from (Row(RUNNING, block) for block in self._running.tombstones(bucket, emitted.rows))
            yield from (Row(CORRECTION if is_late else RESULT, block) for block in result_blocks.blocks(emitted))
