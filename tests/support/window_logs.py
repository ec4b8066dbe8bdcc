"""The windows step as the job uses it, without Flink."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.decode import Batch, Columns, Decoder
from surecount.engine.state import page_tree
from surecount.engine.state.store import Store
from surecount.engine.windowing import combine, families, result_blocks
from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.engine.windowing.window_pages import WindowFormat
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model.spec import MAX_EVENT_TIME_MS, Spec
from tests.support.old_code import combine as old_combine
from tests.support.old_code import result_blocks as old_blocks
from tests.support.old_code import window_log


def shrink_pages(monkeypatch, full=1500):
    """Let a few rows cause merges, and trees of several levels."""
    for name, value in {"FULL_BYTES": full, "SMALL_BYTES": full // 4, "FANOUT": 4}.items():
        monkeypatch.setattr(page_tree, name, value)


def pages_in(data, spec):
    """Decode the rows that a batch has for a bucket."""
    of_spec = families.of(spec.aggregates)
    return [WindowFormat(of_spec[piece.family]).decode(piece.rows) for piece in combine.read(data)]


class MemoryStore(dict[str, bytes]):
    """One bucket's state."""

    manifest: bytes | None = None

    def read_manifest(self) -> bytes | None:
        return self.manifest

    def write_manifest(self, data: bytes) -> None:
        self.manifest = data

    def read_segment(self, name: str) -> bytes:
        return self[name]

    def write_segment(self, name: str, data: bytes) -> None:
        self[name] = data

    def remove_segment(self, name: str) -> None:
        del self[name]


class WindowsOperator:
    """Stands in for Flink and :class:`udfs.windows.Windows`. ``texts`` are the values of results and corrections."""

    def __init__(self, spec: Spec, stores: Sequence[Store] = ()) -> None:
        self.stores: Sequence[Any] = stores or [MemoryStore() for _ in range(spec.buckets)]
        self.texts: list[str] = []
        self.keys: list[str] = []
        self.newest_ms = self.watermark = self._restored = NO_WATERMARK
        self._runs = [spec]
        self.restart()

    @property
    def outputs(self) -> list[dict[str, Any]]:
        """The values of results and corrections."""
        return [*map(json.loads, self.texts)]

    def segments(self) -> list[str]:
        """Return the names of all segments."""
        return [name for store in self.stores for name in store]

    def restart(self) -> None:
        """Keep the state, and lose all timers. The watermark starts again, and the buckets are told the last one."""
        self._restored, self.watermark = max(self._restored, self.watermark), NO_WATERMARK
        self._open(AggregateChanges.between(self._runs[:-1], self._runs[-1]))

    def upgrade(self, spec: Spec) -> None:
        """Start another run."""
        self._runs.append(spec)
        self.restart()

    def send(self, records: Sequence[Mapping[str, Any]]) -> None:
        """Process a batch of valid records."""
        values = pa.array([json.dumps(record).encode() for record in records], pa.binary())
        columns, rejected = Decoder(self._runs[-1])(Batch(values, np.zeros(len(values), np.int64)))
        assert rejected == []
        self.send_columns(columns)

    def send_columns(self, columns: Columns) -> None:
        """Process a decoded batch."""
        self.newest_ms = int(columns.time_ms.max(initial=self.newest_ms))
        self._append(columns)

    def advance(self, watermark: int, *, fire: bool = True) -> None:
        """Advance the watermark. Unless they ``fire``, timers wait for the next advance."""
        self.watermark = max(self.watermark, watermark)
        if fire:
            self._fire()

    def _open(self, changes):
        self._combine = combine.Combiner(self._runs[-1])
        self._buckets = [BucketWindows(self._runs[-1], store, changes) for store in self.stores]
        self._timers = {}
        for bucket, windows in enumerate(self._buckets):
            windows.migrate()
            if self._restored <= MAX_EVENT_TIME_MS:
                windows.keep_closed(self._restored)
            if not windows.has_started():
                windows.start(self.newest_ms)
            self._take(bucket, windows.append(b"", self.watermark))

    def _append(self, columns):
        for bucket, data in self._combine(columns).items():
            self._take(bucket, self._buckets[bucket].append(data, self.watermark))

    def _fire(self):
        for bucket, windows in enumerate(self._buckets):
            while self._timers[bucket] is not None and self._timers[bucket] <= self.watermark:
                self._take(bucket, windows.close(self.watermark))

    def _take(self, bucket, step):
        self._timers[bucket] = step.timer
        for emitted in step.emitted:
            for block in result_blocks.blocks(emitted):
                self._write(result_blocks.records(block))

    def _write(self, records):
        for key, value in records:
            self.keys.append(key)
            self.texts.append(value)


class ReleasedOperator(WindowsOperator):
    """The same with the window logs of 0.2.0."""

    def succeeded(self, *upgraded):
        """Return an operator that has restored this one's state, maybe with another spec."""
        operator = WindowsOperator.__new__(WindowsOperator)
        vars(operator).update(vars(self), _runs=[*self._runs, *upgraded])
        operator.restart()
        return operator

    def _open(self, changes):
        self._logs = [window_log.WindowLog(self._runs[-1], store, changes) for store in self.stores]
        for log in self._logs:
            if not log.has_started():
                log.start(self.newest_ms)
        self._timers = [set(log.open_timers()) for log in self._logs]

    def _append(self, columns):
        for bucket, data in old_combine.by_bucket(old_combine.combine(columns, self._runs[-1])).items():
            appended = self._logs[bucket].append(old_combine.unpack(bucket, data), self.watermark)
            self._timers[bucket] |= set(appended.timers)
            self._write_merged(appended.late)

    def _fire(self):
        for log, timers in zip(self._logs, self._timers, strict=True):
            for time in sorted(time for time in timers if time <= self.watermark):
                timers.discard(time)
                self._write_merged(log.close(time))

    def _write_merged(self, windows):
        self._write(record for one in windows for block in old_blocks.encode(one) for record in block.records())
