"""Which records inline deduplication has kept, as of offsets that the job has committed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import compress

import numpy as np
import numpy.typing as npt
from confluent_kafka import Message

from surecount._util.waiting import wait_until
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.dropped import KEPT, UNKNOWN, UNREAD, DroppedList, Int64s
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Pipeline

_COMMIT_S = 60.0


class CommittedFates:
    """The list of dropped records, for a job that has read up to ``read_to``. No earlier record is ``UNREAD``."""

    def __init__(self, log: KafkaLog, pipeline: Pipeline, read_to: Offsets) -> None:
        self._log, self._topic, self._read_to = log, pipeline.dropped_topic, read_to
        self.list = DroppedList(log, self._topic)
        self._has_waited = False

    def of(self, partition: TopicPartition, ascending: Sequence[int] | Int64s) -> npt.NDArray[np.uint8]:
        """The fates of the records at some offsets. Raises SurecountError."""
        offsets = np.asarray(ascending, np.int64)
        codes = self.list.fates(partition, offsets).codes
        is_missing = codes == UNREAD
        if self._read_to or self.list.is_whole:  # otherwise Kafka has forgotten the group, too
            is_missing &= offsets < self._read_to.get(partition, 0)
        if is_missing.any() and not self._has_waited:
            await_list(self._log, self._topic, _COMMIT_S)
            self._has_waited = True
            self.list.refresh()
            return self.of(partition, offsets)
        codes[is_missing] = UNKNOWN
        return codes


def await_list(log: KafkaLog, topic: str, timeout_s: float) -> None:
    """Wait until the list has all checkpoints so far. It has a transaction of its own. Raises WaitTimeoutError."""
    end = log.ends([(topic, 0)])[topic, 0]
    wait_until(lambda: log.stable([(topic, 0)])[topic, 0] >= end, timeout_s, f"a commit in {topic}")


def read_at(header: str) -> tuple[str, int, int] | None:
    """Topic, partition and offset in a reject's header ``surecount.read_at``."""
    stated = re.fullmatch(r"(.+):([0-9]{1,9}):([0-9]{1,18})", header)
    return (stated[1], int(stated[2]), int(stated[3])) if stated else None


def without_markers(replayed: Sequence[Message]) -> list[Message]:
    """The records among those of the replay topic."""
    return [one for one in replayed if one.value() is not None or "surecount.void" not in dict(one.headers() or ())]


def scan_kept(pipeline: Pipeline, ranges: Ranges) -> Iterator[list[Run]]:
    """Scan input that the aggregate job has committed, without markers and what it is known to have dropped."""
    with closing(KafkaLog(pipeline.kafka)) as log:
        fates = CommittedFates(log, pipeline, {at: end for at, (_, end) in ranges.items()})

        def kept(at: TopicPartition, messages: list[Message]) -> list[Message]:
            records = without_markers(messages) if at[0] == pipeline.topics.replay else messages
            return [*compress(records, np.isin(fates.of(at, [*map(offset_of, records)]), (KEPT, UNKNOWN)))]

        for runs in log.scan(ranges):
            yield [Run(at, left) for at, some in runs if (left := kept(at, some))] if pipeline.is_inline else runs
