"""Merge partials by key and window, and emit each window once, when the watermark passes its end."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pyflink.common import Row
from pyflink.datastream import RuntimeContext

from surecount.engine import combine, flows, measures, result_blocks
from surecount.engine.aggregate_changes import NO_CHANGES, AggregateChanges
from surecount.engine.spec import Spec
from surecount.engine.window_log import Merged, WindowLog
from surecount.udfs.bucket_state import BucketState
from surecount.udfs.metrics import Flows, now_ms, register_waiting
from surecount.udfs.rows import CORRECTION, RESULT
from surecount.udfs.worker import names_limit

_LAST_WATERMARK = (1 << 63) - 1
"""The watermark that Flink sends at the end of a bounded input."""

_NEWEST_BYTES = 8
"""The size of an element that has only an event time. Partials are larger."""


def flink_settings(spec: Spec, changes: AggregateChanges = NO_CHANGES) -> dict[str, str]:
    """Return the Flink settings that :class:`Windows` needs.

    PyFlink keeps the last 1,000 segments that each bucket has read or written. That would be whole sets of distinct
    values. So with these, the function has a cache of its own, which is limited in bytes.
    """
    if not any(map(measures.distinct_of, (*spec.aggregates, *changes.removed))):
        return {}
    return {"python.map-state.read-cache-size": "1"}


class Windows(BucketState):
    """Keeps the window logs of this subtask's buckets in keyed state. Event-time timers close the windows.

    A checkpoint may contain a window without its timer, because PyFlink registers the timers of the last bundle only
    after the checkpoint. So the first element of each bucket after a start registers the timers of all its open windows
    again. :class:`udfs.decode.DecodeAndCombine` sends every bucket such an element. If no more records arrive, a timer
    at the end of the input closes the windows.

    If an aggregate or a measure is new, each subtask of the source first sends every bucket the newest event time of
    its snapshot. These elements precede the first checkpoint. Those after a later restart are ignored.
    """

    def __init__(self, spec: Spec, patience_ms: int, changes: AggregateChanges = NO_CHANGES) -> None:
        self._changes = changes
        self._spec = spec
        self._patience_ms = patience_ms

    def open(self, context: RuntimeContext) -> None:
        super().open(context)
        self._log = WindowLog(self._spec, self, self._changes)
        self._starting_buckets: set[int] = set()
        self._restored_buckets: set[int] = set()
        self._flows = Flows(context.get_metrics_group())
        self._waiting = flows.Waiting(self._patience_ms)
        register_waiting(context.get_metrics_group(), self._waiting)

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        bucket, timers = context.get_current_key(), context.timer_service()
        self.enter(bucket)
        if bucket not in self._restored_buckets:
            self._restored_buckets.add(bucket)
            if not self._log.has_started():
                self._starting_buckets.add(bucket)
            for time in (*self._log.open_timers(), _LAST_WATERMARK):
                timers.register_event_time_timer(time)
        if len(value) == _NEWEST_BYTES and bucket in self._starting_buckets:
            self._log.start(int.from_bytes(value, "little", signed=True))
        if len(value) <= _NEWEST_BYTES:
            return
        pieces = combine.unpack(bucket, bytes(value))
        watermark = timers.current_watermark()
        appended = self._log.append(pieces, watermark)
        self._waiting.note(appended.newest, watermark, now_ms())
        for time in appended.timers:
            timers.register_event_time_timer(time)
        for late in appended.late:
            self._flows.count(flows.LATE + late.aggregate.name, late.records)
            yield from _rows(CORRECTION, late)

    @names_limit
    def on_timer(self, timestamp: int, _context: Any) -> Iterator[Row]:
        self.enter(_context.get_current_key())
        for closed in self._log.close(timestamp):
            yield from _rows(RESULT, closed)


def _rows(kind: int, merged: Merged) -> Iterator[Row]:
    for block in result_blocks.encode(merged):
        parts = (block.head, block.key_tail, block.middle, block.tail, block.lines)
        yield Row(kind, *(part.encode() for part in parts))
