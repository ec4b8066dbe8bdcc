"""A range of windows, and the offsets that can concern it."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.log import KafkaLog
from surecount.model.spec import DAY_MS, MIN_KAFKA_MS

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


@dataclass(frozen=True)
class Scope:
    """The windows that start from ``begin`` to before ``end``, in ms since 1970.

    A late record may come at any time, so a reader can only skip the beginning of a topic: the records before the
    Kafka timestamp ``records_ms``. The time index lacks records with invalid timestamps. So whoever finds a difference
    reads again, with :attr:`unindexed`.
    """

    begin: int
    end: int
    records_ms: int = 0

    @classmethod
    def of(cls, begin: int, end: int, pipelines: Collection[Pipeline]) -> Scope:
        """The scope of a pipeline with all its earlier configurations.

        An event is at most ``max_ahead`` after its Kafka timestamp, and a copy with another time within ``horizon``.
        """
        ahead = max(one.source.max_ahead for one in pipelines)
        horizon = max(one.source.horizon if one.deduplicates else 0 for one in pipelines)
        return cls(begin, end, begin - ahead - horizon)

    @property
    def outputs_ms(self) -> int:
        """No output of these records was appended before this time. A day allows for any clock."""
        return self.records_ms - DAY_MS

    @property
    def unindexed(self) -> Scope:
        """The same windows, for a reader that skips nothing."""
        return replace(self, records_ms=0)

    def has(self, starts: Any) -> Any:
        """Whether it has a window, or each of a column of windows."""
        return (self.begin <= starts) & (starts < self.end)

    def ranges(self, pipeline: Pipeline, log: KafkaLog, ranges: Ranges) -> dict[TopicPartition, tuple[int, int]]:
        """The parts of ranges that can concern it."""
        stamped = {*pipeline.topics.all, pipeline.topics.replay}
        return {
            **since(log, {at: ends for at, ends in ranges.items() if at[0] not in stamped}, self.records_ms),
            **since(log, {at: ends for at, ends in ranges.items() if at[0] in stamped}, self.outputs_ms),
        }

    def narrowed(self, pipeline: Pipeline, cut: Cut, of_sources: KafkaLog, of_outputs: KafkaLog) -> Cut:
        """The part of a cut that can concern it."""
        sources, outputs = (
            self.ranges(pipeline, of_sources, cut.sources),
            self.ranges(pipeline, of_outputs, cut.outputs),
        )
        skipped = moved(cut.sources, sources) | moved(cut.outputs, outputs)
        return replace(cut, sources=sources, outputs={at: outputs[at] for at in cut.outputs}, skipped=skipped)


def since(log: KafkaLog, ranges: Ranges, ms: int) -> dict[TopicPartition, tuple[int, int]]:
    """Each range from its first record with this Kafka timestamp or a later one."""
    if ms <= MIN_KAFKA_MS or not ranges:
        return {**ranges}
    firsts = log.at_time(ranges, ms)
    return {at: (min(end, max(begin, firsts.get(at, end))), end) for at, (begin, end) in ranges.items()}


def moved(ranges: Ranges, narrowed: Ranges) -> frozenset[TopicPartition]:
    """The partitions whose first records are skipped. What Kafka has deleted before those is of no concern."""
    return frozenset(at for at, (begin, _) in ranges.items() if narrowed[at][0] > begin)
