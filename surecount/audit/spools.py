"""Recount what spools have sent: accepted = in Kafka + put aside + lost + waiting.

Each record of a spool has a header with the spool's id and the event's number. Each transaction also commits the number
after it, with the spool's account at that time, as the offset of a consumer group.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt
from confluent_kafka import Message

from surecount.audit.books.differences import Difference, Differences
from surecount.audit.books.report import Report
from surecount.audit.books.spool_books import SpoolBooks
from surecount.audit.offsets.read_ranges import Reader
from surecount.garbage import rare_garbage_collection
from surecount.kafka import topics
from surecount.kafka.partition import TopicPartition, named
from surecount.kafka.reader import Ranges, TopicReader
from surecount.kafka.rights import raw_topics
from surecount.kafka.spool_positions import HEADER, SpoolPosition, positions

if TYPE_CHECKING:
    from surecount.config import Kafka, Pipeline

_HEADERS: Callable[[Message], Any] = Message.headers

Numbers = npt.NDArray[np.int64]
OpenReader = Callable[["Kafka", Ranges], Reader]


def audit_spools(pipeline: Pipeline, *, timeout_s: float, open_reader: OpenReader | None = None) -> Report | None:
    """Compare the raw topics with the positions of all spools; None if there are none.

    Raises SurecountError if a cluster does not answer.
    """
    began = time.monotonic()
    spools = positions(pipeline)
    if not spools:
        return None
    # The spools' records were committed before these offsets.
    clusters = [(kafka, topics.offsets(kafka, names)) for kafka, names in raw_topics(pipeline)]
    make = open_reader or (lambda kafka, ranges: TopicReader(kafka, ranges, spread_ms=0, timeout_s=timeout_s))
    recount = Recount(spools, copies_are_removed=pipeline.source.event_id is not None)
    for kafka, ranges in clusters:
        with rare_garbage_collection(), make(kafka, ranges) as reader:
            recount.begin_cluster(ranges)
            while not reader.done:
                for run in reader.poll():
                    recount.add(run.topic_partition, run.messages)
    books, differences = recount.books(), recount.differences
    return Report(
        pipeline.name, (), differences.named, differences.count, {}, (), time.monotonic() - began, spools=books
    )


class Recount:
    """Counts how often each event of each spool is in Kafka."""

    def __init__(self, spools: Mapping[str, SpoolPosition], *, copies_are_removed: bool) -> None:
        self.differences = Differences()
        self._spools, self._copies_are_removed = spools, copies_are_removed
        # How often each number was found, on any cluster: one byte an event.
        self._found = {name: np.zeros(spool.position, np.uint8) for name, spool in spools.items()}
        self._deleted_before = dict.fromkeys(spools, 0)
        """Events before these numbers may be in deleted records."""
        self._last: dict[tuple[str, TopicPartition], int] = {}
        self._trimmed: set[TopicPartition] = set()

    def begin_cluster(self, ranges: Ranges) -> None:
        """Begin to read these offsets of a cluster."""
        self._last = {}
        self._trimmed = {topic_partition for topic_partition, (begin, _) in ranges.items() if begin}
        if any(begin == end for begin, end in ranges.values() if begin):
            # Nothing remains of a partition, so any event may have been there.
            self._deleted_before = {name: spool.position for name, spool in self._spools.items()}

    def add(self, topic_partition: TopicPartition, messages: Iterable[Message]) -> None:
        """Add records of a partition, in order."""
        numbers: dict[str, list[int]] = defaultdict(list)
        for headers in map(_HEADERS, messages):
            for name, value in headers or ():
                if name == HEADER and (parsed := _parse(value)) is not None and parsed[0] in self._spools:
                    numbers[parsed[0]].append(parsed[1])
        for spool, found in numbers.items():
            self._add(spool, topic_partition, np.array(found, np.int64))

    def _add(self, spool: str, topic_partition: TopicPartition, numbers: Numbers) -> None:
        found, last = self._found[spool], self._last.get((spool, topic_partition))
        if last is None and topic_partition in self._trimmed:
            self._deleted_before[spool] = max(self._deleted_before[spool], int(numbers[0]))
        highest = np.maximum.accumulate(np.concatenate([[-1 if last is None else last], numbers]))
        self._last[spool, topic_partition] = int(highest[-1])
        # Later numbers were sent after the position was read.
        sent, before = numbers[numbers < len(found)], highest[:-1][numbers < len(found)]
        for at in np.flatnonzero((sent < before) & (found[sent] == 0)):
            detail = f"event {sent[at]:,} of spool {spool} comes after event {before[at]:,}"
            self.differences.add(Difference("spool_out_of_order", detail, named(topic_partition)))
        unique, counts = np.unique(sent, return_counts=True)
        found[unique] = np.minimum(found[unique] + counts, 255)

    def books(self) -> tuple[SpoolBooks, ...]:
        """Compare with what the spools say."""
        return tuple(map(self._books, self._spools.values()))

    def _books(self, spool: SpoolPosition) -> SpoolBooks:
        found = self._found[spool.spool]
        missing, doubled = np.flatnonzero(found == 0), np.flatnonzero(found > 1)
        # Only the spool knows which events it has put aside.
        unexplained = len(missing) - spool.aside - spool.lost
        deleted = max(0, min(int((missing < self._deleted_before[spool.spool]).sum()), unexplained))
        if unexplained > deleted:
            detail = (
                f"{unexplained - deleted:,} events of spool {spool.spool} are missing; the last one is {missing[-1]:,}"
            )
            self.differences.add(Difference("spool_missing", detail))
        if spool.lost:
            detail = f"up to {spool.lost:,} events of spool {spool.spool} were damaged on its disk, and are not counted"
            self.differences.add(Difference("spool_missing", detail))
        if len(doubled) and not self._copies_are_removed:
            detail = f"{len(doubled):,} events of spool {spool.spool} were sent again; the first one is {doubled[0]:,}"
            self.differences.add(Difference("spool_doubled", detail))
        return SpoolBooks(
            spool=spool.spool,
            accepted=max(spool.end, spool.position),
            in_kafka=len(found) - len(missing),
            copies=int(found[doubled].astype(np.int64).sum()) - len(doubled),
            aside=spool.aside,
            lost=spool.lost,
            waiting=max(0, spool.end - spool.position),
            deleted=deleted,
        )


def _parse(value: str | bytes | None) -> tuple[str, int] | None:
    """Read the header: the spool's id and the event's number."""
    name, _, number = (value if isinstance(value, bytes) else b"").partition(b" ")
    return (name.decode("latin-1"), int(number)) if number.isdigit() and len(number) < 19 else None
