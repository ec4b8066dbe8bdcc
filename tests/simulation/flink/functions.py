"""PyFlink's operators: they run the real functions of ``udfs/``, with keyed state, timers and metrics."""

from __future__ import annotations

from collections.abc import Sequence
from heapq import heappop, heappush
from typing import Any, NamedTuple, Self

from pyflink.datastream import TimeDomain

from tests.simulation.flink.metrics import MetricGroup
from tests.simulation.flink.operators import END_OF_TIME, NO_TIME, Attempt, Operator

Timer = tuple[int, int]
"""A time and a key."""


class Process(Operator):
    """Runs a ``ProcessFunction``, and is its runtime context. Without job parameters, it leaves this process alone."""

    def __init__(self, function: Any) -> None:
        super().__init__()
        self._function = function

    def open(self, attempt: Attempt, state: Any) -> None:
        super().open(attempt, state)
        self._function.open(self)

    def close(self) -> None:
        self._function.close()

    def on_element(self, element: bytes) -> None:
        for row in self._function.process_element(element, self):
            self.emit(row)

    def get_metrics_group(self) -> MetricGroup:
        return self.metrics

    def get_job_parameter(self, _name: str, default: str) -> str:
        return default

    def get_index_of_this_subtask(self) -> int:
        return self.attempt.subtask

    def get_attempt_number(self) -> int:
        return 0


class KeyedState(NamedTuple):
    """``entries`` are by the name of a state, a key, and for a map a key within it."""

    entries: dict[tuple[str, int, object], bytes]
    timers: list[Timer]
    processing_timers: tuple[Timer, ...] = ()


class KeyedProcess(Process):
    """Runs a ``KeyedProcessFunction``, and is also its timer service.

    As in PyFlink, a watermark waits for the end of the bundle, and a checkpoint may lack the last bundle's timers.
    """

    def share_of(self, states: Sequence[KeyedState], attempt: Attempt) -> KeyedState:
        def is_own(key: int) -> bool:
            return attempt.subtask_of(key) == attempt.subtask

        return KeyedState(
            {at: value for state in states for at, value in state.entries.items() if is_own(at[1])},
            [timer for state in states for timer in state.timers if is_own(timer[1])],
            tuple(timer for state in states for timer in state.processing_timers if is_own(timer[1])),
        )

    def open(self, attempt: Attempt, state: KeyedState | None) -> None:
        self.entries = dict(state.entries) if state else {}
        self.key = -1
        self._timers = sorted(state.timers) if state else []
        self._processing_timers = sorted(state.processing_timers) if state else []
        self._last_timers: list[Timer] = []
        self._is_in_bundle = False
        self._watermark = self._next_watermark = NO_TIME
        super().open(attempt, state)
        self.metrics.gauge("currentInputWatermark", lambda: self._next_watermark)

    def snapshot(self) -> KeyedState:
        self.end_bundle()
        missed = self._last_timers if self._last_timers and self.world.chance.random() < 0.5 else ()
        timers = [timer for timer in self._timers if timer not in missed]
        return KeyedState(dict(self.entries), timers, tuple(t for t in self._processing_timers if t not in missed))

    def on_element(self, row: Any) -> None:
        if not self._is_in_bundle:
            self._is_in_bundle, self._last_timers = True, []
        self.key, value, self._timestamp = row
        super().on_element(value)

    def on_watermark(self, _sender: Operator, ms: int) -> None:
        self._next_watermark = ms
        if not self._is_in_bundle or self._next_watermark == END_OF_TIME:
            self.end_bundle()

    def tick(self) -> None:
        if not self._is_in_bundle:
            self._last_timers = []
        self.end_bundle()
        self._fire(self._processing_timers, self.world.now_ms, TimeDomain.PROCESSING_TIME)

    def end_bundle(self) -> None:
        self._is_in_bundle = False
        if self._next_watermark > self._watermark:
            self._watermark = self._next_watermark
            self._fire(self._timers, self._watermark, TimeDomain.EVENT_TIME)
            self.emit_watermark(self._watermark)

    def _fire(self, timers: list[Timer], until: int, domain: TimeDomain) -> None:
        self._domain = domain
        while timers and timers[0][0] <= until:
            timestamp, self.key = heappop(timers)
            for row in self._function.on_timer(timestamp, self):
                self.emit(row)

    def timestamp(self) -> int:
        return self._timestamp

    def time_domain(self) -> TimeDomain:
        return self._domain

    def get_state(self, descriptor: Any) -> _State:
        return _State(self, descriptor.name)

    get_map_state = get_state

    def get_current_key(self) -> int:
        return self.key

    def timer_service(self) -> Self:
        return self

    def current_watermark(self) -> int:
        return self._watermark

    def register_event_time_timer(self, timestamp: int) -> None:
        self._register(self._timers, timestamp)

    def current_processing_time(self) -> int:
        return self.world.now_ms

    def register_processing_time_timer(self, timestamp: int) -> None:
        self._register(self._processing_timers, timestamp)

    def _register(self, timers: list[Timer], timestamp: int) -> None:
        if (timer := (timestamp, self.key)) not in timers:
            heappush(timers, timer)
            if self._is_in_bundle:
                self._last_timers.append(timer)


class _State:
    """A map state of the current key. A value state is a map with the key None."""

    def __init__(self, operator: KeyedProcess, name: str) -> None:
        self._operator, self._name = operator, name

    def get(self, key: object) -> bytes | None:
        return self._operator.entries.get((self._name, self._operator.key, key))

    def put(self, key: object, value: bytes) -> None:
        self._operator.entries[self._name, self._operator.key, key] = bytes(value)

    def remove(self, key: object) -> None:
        self._operator.entries.pop((self._name, self._operator.key, key), None)

    def is_empty(self) -> bool:
        return all(entry[:2] != (self._name, self._operator.key) for entry in self._operator.entries)

    def value(self) -> bytes | None:
        return self.get(None)

    def update(self, value: bytes) -> None:
        self.put(None, value)
