"""Window logs as the job uses them, without Flink."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.engine import result_blocks
from surecount.engine.aggregate_changes import AggregateChanges
from surecount.engine.combine import by_bucket, combine, unpack
from surecount.engine.decode import Batch, Columns, Decoder
from surecount.engine.spec import Spec
from surecount.engine.store import Store
from surecount.engine.window_log import NO_WATERMARK, Merged, WindowLog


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
        self.newest_ms = NO_WATERMARK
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
        """Keep the state, and lose the watermark and all timers."""
        changes = AggregateChanges.between(self._runs[:-1], self._runs[-1])
        self.watermark = NO_WATERMARK
        self._logs = [WindowLog(self._runs[-1], store, changes) for store in self.stores]
        for log in self._logs:
            if not log.has_started():
                log.start(self.newest_ms)
        self._timers = [set(log.open_timers()) for log in self._logs]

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
        for bucket, data in by_bucket(combine(columns, self._runs[-1])).items():
            appended = self._logs[bucket].append(unpack(bucket, data), self.watermark)
            self._timers[bucket] |= set(appended.timers)
            self._write(appended.late)

    def advance(self, watermark: int, *, fire: bool = True) -> None:
        """Advance the watermark. Unless they ``fire``, timers wait for the next advance."""
        self.watermark = max(self.watermark, watermark)
        for log, timers in zip(self._logs, self._timers, strict=True):
            for time in sorted(time for time in timers if fire and time <= self.watermark):
                timers.discard(time)
                self._write(log.close(time))

    def _write(self, windows: Iterable[Merged]) -> None:
        self.texts += [text for one in windows for block in result_blocks.encode(one) for _, text in block.records()]
