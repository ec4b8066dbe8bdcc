"""A time that the job's watermark has certainly reached. It tells which sets of distinct values the job has dropped."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from surecount.audit.count.residual_table import CHECKPOINTS
from surecount.audit.outputs.contents import header_ms, headers_of
from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.wide_ints import Ints
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


class KnownWatermark:
    """Learns from outputs, and from the input, as long windows have few outputs. Times are in ms since 1970.

    ``recent`` belongs to the state: what was known at each of the last checkpoints.
    """

    def __init__(self, pipeline: Pipeline, recent: list[int]) -> None:
        self._recent, self._newest = recent, max(recent, default=NEVER)
        self._has_ingest, self._behind_ms = pipeline.has_ingest, pipeline.source.out_of_orderness
        self._relayed, self._replay = pipeline.copies, pipeline.topics.replay if pipeline.is_inline else None
        self._partitions: dict[TopicPartition, int] = {}

    def note_outputs(self, watermark: int) -> None:
        """Add a watermark at which an output was written."""
        self._newest = max(watermark, self._newest)

    def note_input(self, runs: Sequence[Run], times: Ints) -> None:
        """Add records, with the time by which each moves the watermark of its partition at least."""
        end = 0
        for topic_partition, messages in runs:
            rows, end, watermark = slice(end, end + len(messages)), end + len(messages), NEVER
            if self._has_ingest:
                with suppress(MalformedError):
                    watermark = header_ms(headers_of(messages[-1]), "watermark")
            elif topic_partition[0] not in self._relayed:
                watermark = int(times[rows].max()) - self._behind_ms
            self._partitions[topic_partition] = max(watermark, self._partitions.get(topic_partition, NEVER))

    def settled(self, sources: Collection[TopicPartition], now_ms: int, *, is_next: bool, is_final: bool) -> int:
        """A watermark that the job had before it read any record that is still to come here.

        Outputs may be ahead of the input, and watermarks follow their records. So it is that of some checkpoints ago,
        unless nothing is moving.
        """
        of_input = min((self._partitions.get(one, NEVER) for one in sources if one[0] != self._replay), default=NEVER)
        self.note_outputs(min(of_input, now_ms - MAX_CLOCK_SKEW_MS - self._behind_ms))
        if is_next:
            self._recent[:] = [*self._recent, self._newest][-CHECKPOINTS:]
        if is_final:
            return self._newest
        return self._recent[0] if len(self._recent) == CHECKPOINTS else NEVER
