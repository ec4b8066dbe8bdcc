"""``Decoded.java``, ``PartitionWatermarks.java`` and the classes that they use: what follows decoding.

Kafka always answers here. So silence is measured by the clock, and a check of silent partitions takes no time.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from surecount.udfs import rows
from tests.simulation.flink import blocks
from tests.simulation.flink.inline import IdPieces
from tests.simulation.flink.operators import END_OF_TIME, NO_TIME, Attempt, Operator
from tests.simulation.flink.record_batches import Batcher
from tests.simulation.flink.sources import Partition, Source


@dataclass
class Watermarks:
    """The settings of a source's watermarks, as in ``Watermarks.java``."""

    behind_ms: int
    idle_after_ms: int
    ahead_ms: int
    clock_after_ms: int
    clock_behind_ms: int
    client_id: str
    buckets: int = 0

    def tellingNewestTo(self, buckets: int) -> Self:
        self.buckets = buckets
        return self


@dataclass
class _FutureTimes:
    """Event times that wait for the clock, as in ``FutureTimes.java``."""

    steady: list[int] = field(default_factory=list)
    lone_ms: int = NO_TIME
    lead_ms: int = 0

    def add(self, time_ms: int, now_ms: int, tolerance_ms: int) -> None:
        is_steady = self.lead_ms > 0 and abs(time_ms - now_ms - self.lead_ms) <= tolerance_ms
        self.lead_ms = time_ms - now_ms
        if not is_steady:
            self.lone_ms = time_ms if self.lone_ms == NO_TIME else min(self.lone_ms, time_ms)
        elif all(abs(time_ms - waiting) > self.lead_ms // 64 for waiting in self.steady):
            self.steady.append(time_ms)

    def take_reached(self, now_ms: int, with_lone: bool) -> int:
        reached = [time_ms for time_ms in self.steady if time_ms <= now_ms]
        self.steady = [time_ms for time_ms in self.steady if time_ms > now_ms]
        if self.lone_ms <= now_ms:
            reached += [self.lone_ms] * with_lone
            self.lone_ms = NO_TIME
        return max(reached, default=NO_TIME)

    def waiting_lead_ms(self, with_lone: bool) -> int:
        return self.lead_ms if self.steady or (with_lone and self.lone_ms != NO_TIME) else 0


@dataclass
class _PartitionTimes:
    silent_since_ms: int
    watermark: int = NO_TIME
    future_times: _FutureTimes = field(default_factory=_FutureTimes)
    future_newest: _FutureTimes = field(default_factory=_FutureTimes)


class Decoded(Operator):
    """Routes rows, and makes the watermarks. Its state is the newest event time."""

    def __init__(self, topics: Sequence[str], settings: Watermarks | None) -> None:
        super().__init__()
        self._topics, self._settings = topics, settings
        self._partitions: dict[Partition, _PartitionTimes] = {}
        self._untold_buckets = range(settings.buckets if settings else 0)
        self._watermark = NO_TIME
        self._pieces: IdPieces | None = None

    def sendingIds(self, pieces: IdPieces) -> Self:
        self._pieces = pieces
        return self

    def reporting(self, _name: str | None) -> Self:
        return self

    def limitedBy(self, _name: str) -> Self:
        return self

    def share_of(self, states: Sequence[int], attempt: Attempt) -> int:
        return max(states[attempt.subtask :: attempt.parallelism], default=NO_TIME)

    def open(self, attempt: Attempt, state: int | None) -> None:
        super().open(attempt, state)
        self._source, self._batcher = self.upstream(Source), self.upstream(Batcher)
        self._newest_ms = self.newest_seen_ms = NO_TIME if state is None else state
        if self._pieces and state is not None:
            self._pieces.forgotten_ms = self.world.now_ms
        self._silent_since_ms = self.world.now_ms

    def snapshot(self) -> int:
        self._tell_newest()
        return self._newest_ms

    def _tell_newest(self) -> None:
        buckets, self._untold_buckets = self._untold_buckets, range(0)
        for bucket in buckets:
            self.emit((bucket, struct.pack("<q", self._newest_ms)))

    def on_element(self, row: Any) -> None:
        self._tell_newest()
        if row[0] >= 0:
            self.emit((row[0], self._pieces.completed(row[1], self._batcher.whole_value)) if self._pieces else row)
        elif row[0] == rows.REJECTS:
            for record in blocks.rejects(bytes(row[1]), self._batcher.whole_value):
                self.emit(record, blocks.REJECTS)
        elif self._settings is not None:
            for topic, number, time_ms, newest_ms in struct.iter_unpack("<iiqq", row[1][8:-4]):
                self.newest_seen_ms = max(self.newest_seen_ms, newest_ms)
                self._observe((self._topics[topic], number), time_ms, newest_ms)
            self._advance(min(times.watermark for times in self._partitions.values()))

    def _observe(self, partition: Partition, time_ms: int, newest_ms: int) -> None:
        now_ms, settings = self.world.now_ms, self._settings
        times = self._partitions.get(partition) or self._add(partition)
        if NO_TIME < time_ms <= now_ms + settings.ahead_ms:
            times.watermark = max(times.watermark, min(time_ms, now_ms) - settings.behind_ms)
            times.silent_since_ms = self._silent_since_ms = now_ms
        elif time_ms != NO_TIME:
            times.future_times.add(time_ms, now_ms, settings.ahead_ms)
        if NO_TIME < newest_ms <= now_ms + settings.ahead_ms:
            self._newest_ms = max(self._newest_ms, min(newest_ms, now_ms))
            self._silent_since_ms = now_ms
        elif newest_ms != NO_TIME:
            times.future_newest.add(newest_ms, now_ms, settings.ahead_ms)

    def _count_reached(self) -> None:
        """Count the event times that the clock has reached. It may have jumped far past them."""
        now_ms, with_lone = self.world.now_ms, self._newest_ms == NO_TIME
        for times in self._partitions.values():
            if (time_ms := times.future_times.take_reached(now_ms, with_lone)) != NO_TIME:
                times.watermark = max(times.watermark, time_ms - self._settings.behind_ms)
                self._advance(min(other.watermark for other in self._partitions.values()))
            if (newest_ms := times.future_newest.take_reached(now_ms, with_lone)) > self._newest_ms:
                self._newest_ms = newest_ms
                self._silent_since_ms = max(self._silent_since_ms, newest_ms)

    def _add(self, partition: Partition) -> _PartitionTimes:
        self._partitions[partition] = times = _PartitionTimes(self.world.now_ms)
        self._silent_since_ms = self.world.now_ms
        group = self.metrics.add_group("split", f"{partition[0]}-{partition[1]}", "watermark")
        group.gauge("currentWatermark", lambda: times.watermark)
        group.gauge("idleTimeMsPerSecond", lambda: 1_000 * self._is_silent(times))
        group.gauge("aheadMs", lambda: times.future_times.waiting_lead_ms(self._newest_ms == NO_TIME))
        return times

    def _is_silent(self, times: _PartitionTimes) -> bool:
        return 0 < self._settings.idle_after_ms <= self.world.now_ms - times.silent_since_ms

    def tick(self) -> None:
        if self._watermark == END_OF_TIME:
            return
        self._tell_newest()
        if self._settings is None:
            self.emit_idle()
            return
        if not self._source.splits:
            self._advance(NO_TIME)
            self.emit_idle()
        self._count_reached()
        silent = [partition for partition, times in self._partitions.items() if self._is_silent(times)]
        if silent and all(map(self._source.has_reached_end, silent)):
            self._advance(min(self._active_watermarks() or [self._of_peers()]))

    def _active_watermarks(self) -> list[int]:
        return [times.watermark for times in self._partitions.values() if not self._is_silent(times)]

    def _highest(self) -> int:
        return max((times.watermark for times in self._partitions.values()), default=NO_TIME)

    def _of_peers(self) -> int:
        """The watermark of a subtask whose partitions are all silent."""
        active = [watermark for peer in self.subtasks for watermark in peer._active_watermarks()]
        return min(active) if active else max(peer._while_all_are_silent() for peer in self.subtasks)

    def _while_all_are_silent(self) -> int:
        highest = self._highest()
        now_ms, settings = self.world.now_ms, self._settings
        silence_ms = now_ms - self._silent_since_ms
        if self._newest_ms == NO_TIME or not 0 < settings.clock_after_ms <= silence_ms:
            return highest
        return max(highest, min(self._newest_ms + silence_ms - settings.clock_behind_ms, now_ms))

    def on_watermark(self, _sender: Operator, ms: int) -> None:
        """A source sends only the last one."""
        self._tell_newest()
        self._advance(ms)

    def _advance(self, watermark: int) -> None:
        if self._pieces and self._partitions and watermark < END_OF_TIME:
            # Only the clock passes the highest partition.
            highest = max(peer._highest() for peer in self.subtasks)
            self._pieces.watermark = max(self._pieces.watermark, min(watermark, highest))
        is_ignored = watermark == END_OF_TIME or not self._source.splits
        for row in self._pieces.tell(self.attempt, is_ignored=is_ignored) if self._pieces else ():
            self.emit(row)
        if watermark > self._watermark:
            self._watermark = watermark
            self.emit_watermark(watermark)
