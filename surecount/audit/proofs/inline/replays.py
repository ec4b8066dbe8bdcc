"""Tell the replays that may have any age: those for a reject of the pipeline's own generation."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from surecount.audit.dedup.markers import is_own_replay
from surecount.audit.outputs.contents import PREFIX, headers_of
from surecount.audit.records.wide_ints import Mask
from surecount.audit.subtotals.id_rows import IdRows
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.log import KafkaLog

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


class OwnReplays:
    """The own replays among some ``sources``. It reads the replay topic when it is first asked about one."""

    def __init__(self, pipeline: Pipeline, sources: Ranges) -> None:
        self._pipeline = pipeline
        self._ranges = {at: ends for at, ends in sources.items() if at[0] == pipeline.topics.replay}

    def among(self, ids: IdRows) -> Mask:
        """Whether each record is one. Raises SurecountError."""
        is_own = ids.are_of(self._pipeline.topics.replay)
        if is_own.any():
            is_own[is_own.copy()] = [place not in self._others for place in ids.only(is_own).places()]
        return is_own

    @cached_property
    def _others(self) -> set[tuple[TopicPartition, int]]:
        return {
            (run.topic_partition, offset_of(message))
            for runs in KafkaLog(self._pipeline.kafka).scan(self._ranges)
            for run in runs
            for message in run.messages
            if not is_own_replay(headers_of(message).get(f"{PREFIX}replayed"), self._pipeline.generation)
        }
