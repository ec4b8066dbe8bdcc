"""The offsets of all partitions of some topics."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from surecount._util.waiting import wait_until
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Kafka


@dataclass(frozen=True)
class Bounds:
    """The offsets of some topics: log start offsets, last stable offsets, and high watermarks."""

    begin: Offsets
    stable: Offsets
    end: Offsets

    def undecided(self) -> list[str]:
        """The partitions with an open transaction, for people."""
        return open_transactions(self.stable, self.end)

    def empty(self) -> bool:
        """Whether no partition has a committed record."""
        return self.stable == self.begin


class Partitions:
    """The partitions that some topics have now. Raises SurecountError if one is missing."""

    def __init__(self, kafka: Kafka, topics: Iterable[str]) -> None:
        topics = [*topics]
        self._log = KafkaLog(kafka, topics)
        counts = self._log.needed_partitions()
        if missing := [topic for topic in topics if topic not in counts]:
            raise SurecountError(
                f"there is no topic {', '.join(missing)} at {kafka.bootstrap_servers}",
                "create the source topics and deploy the pipeline first: its jobs create the topics that they write",
            )
        self.all = [(topic, partition) for topic in topics for partition in range(counts[topic])]
        # By partition and offset: where the next record is, or up to where there is none.
        self._next_record: dict[tuple[TopicPartition, int], int] = {}
        self._empty: dict[tuple[TopicPartition, int], int] = {}

    def begins(self) -> Offsets:
        """The first offsets that Kafka still has."""
        return self._log.begins(self.all)

    def stable(self) -> Offsets:
        """The offsets before which all transactions are committed or aborted."""
        return self._log.stable(self.all)

    def ends(self) -> Offsets:
        """The offsets after the last records, committed or not."""
        return self._log.ends(self.all)

    def bounds(self) -> Bounds:
        """All three."""
        return Bounds(stable=self.stable(), end=self.ends(), begin=self.begins())

    def await_stable(self, ends: Offsets, timeout_s: float, what: str) -> None:
        """Wait until the transactions before ``ends`` are committed or aborted. Raises WaitTimeoutError."""

        def undecided() -> str:
            return ", ".join(open_transactions(self.stable(), ends))

        wait_until(lambda: not undecided(), timeout_s, what, seen=undecided)

    def has_record(self, partition: TopicPartition, begin: int, end: int) -> bool:
        """Whether stable offsets hold a record. A group's offset may stay before markers and aborted records."""
        if (partition, begin) not in self._next_record and self._empty.get((partition, begin), 0) < end:
            if (first := next(self._log.messages({partition: (begin, end)}), None)) is not None:
                self._next_record[partition, begin] = offset_of(first)
            else:
                self._empty[partition, begin] = end
        return self._next_record.get((partition, begin), end) < end


def open_transactions(stable: Offsets, end: Offsets) -> list[str]:
    """The partitions whose last stable offset is before ``end``, for people."""
    return [
        f"{named(topic_partition)} has an open transaction: LSO {stable[topic_partition]}, high watermark {offset}"
        for topic_partition, offset in sorted(end.items())
        if stable[topic_partition] < offset
    ]


def between(begins: Offsets, ends: Offsets) -> Ranges:
    """The ranges from some offsets to others."""
    return {one: (min(begins.get(one, 0), end), end) for one, end in ends.items()}


def apart_from(ranges: Ranges, left_out: Iterable[Ranges]) -> list[Ranges]:
    """What comes before, between and after some stretches, which follow each other. Empty ranges are left out."""
    rest, found = {**ranges}, []
    for stretch in left_out:
        found.append({at: (begin, min(stretch[at][0], end)) for at, (begin, end) in rest.items() if at in stretch})
        rest = {at: (max(begin, stretch.get(at, (0, 0))[1]), end) for at, (begin, end) in rest.items()}
    parts = ({at: (begin, end) for at, (begin, end) in part.items() if begin < end} for part in (*found, rest))
    return [*filter(None, parts)]
