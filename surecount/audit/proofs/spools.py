"""Count what spools have sent: accepted = in Kafka + put aside + lost + waiting.

Each record of a spool has a header with the spool's id and the event's number. Each transaction also commits the number
after it, with the spool's account at that time, as the offset of a consumer group. That account is current only if the
spool still commits, or has marked its stop.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt

from surecount._util import clock
from surecount._util.garbage import rare_garbage_collection
from surecount._util.wording import agreeing, plural
from surecount.audit.books.differences import Difference, Differences
from surecount.audit.books.report import Report
from surecount.audit.books.spool_books import SpoolBooks
from surecount.audit.subtotals import spool_numbers
from surecount.audit.subtotals.choice import Piece
from surecount.audit.subtotals.spool_numbers import SpoolNumbers
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.rights import raw_topics
from surecount.cluster.kafka.spool_positions import HEARTBEAT_MS, SILENT_MS, SpoolPosition, positions
from surecount.history.log import KafkaLog, Reader
from surecount.history.scope import moved, since
from surecount.model.spec import FOREVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_POLL_S = 1.0
_LEAST_WAIT_MS = 2 * HEARTBEAT_MS
"""A spool whose last commit looks old may only have a clock that is behind."""

Numbers = npt.NDArray[np.int64]


def audit_spools(
    pipeline: Pipeline,
    *,
    timeout_s: float,
    since_ms: int = 0,
    subtotals: Subtotals | None = None,
) -> Report | None:
    """Compare the raw topics with the positions of all spools; None if there are none.

    Records before the Kafka timestamp ``since_ms`` are not read, nor those that ``subtotals`` have.
    Raises SurecountError if a cluster does not answer.
    """
    began = clock.monotonic()
    spools, silent = current_positions(lambda: positions(pipeline))
    if not spools:
        return None
    # The spools' records were committed before these offsets.
    clusters = [(kafka, topics.offsets(kafka, names)) for kafka, names in raw_topics(pipeline)]
    count = SpoolCount(spools, copies_are_removed=pipeline.source.event_id is not None, silent=silent)
    for kafka, kept in clusters:
        ranges = since(KafkaLog(kafka), kept, since_ms)
        store = subtotals if kafka is pipeline.kafka and not pipeline.has_ingest else None
        log = KafkaLog(kafka, timeout_s=timeout_s)
        count.begin_cluster(ranges)
        with rare_garbage_collection():
            for numbers in _numbers(ranges, moved(kept, ranges), store, log.reader):
                count.add_numbers(numbers)
    books, differences = count.books(), count.differences
    notes = tuple(note for spool in spools.values() for note in notes_on(spool))
    return Report(
        pipeline.name, (), differences.named, differences.count, {}, notes, clock.monotonic() - began, spools=books
    )


def _numbers(
    ranges: Ranges,
    skipped: Collection[TopicPartition],
    store: Subtotals | None,
    open_reader: Callable[[Ranges], Reader],
) -> Iterator[SpoolNumbers]:
    """The numbers of spools in some ranges. In the ``skipped`` partitions, they may begin earlier."""
    pieces = [Piece(ranges)]
    if store is not None:
        # A file also has the job's other topics, such as that of replays.
        others = {at: (0, FOREVER) for head in store.heads() for at in head.ranges}
        pieces = store.pieces({**others, **ranges}, skipped)
    for of_job, file in pieces:
        if not (own := {at: (begin, end) for at, (begin, end) in of_job.items() if at in ranges and begin < end}):
            continue
        if store and file and (stored := store.spooled(file)) is not None:
            yield {(spool, at): numbers for (spool, at), numbers in stored.items() if at in own}
            continue
        with open_reader(own) as reader:
            while not reader.done:
                yield spool_numbers.of_runs(reader.poll())


def current_positions(read: Callable[[], dict[str, SpoolPosition]]) -> tuple[dict[str, SpoolPosition], set[str]]:
    """Wait for the next commit of each running spool. Returns the positions, and the spools that stay silent.

    A spool that was killed a moment ago looks like one that runs, until its heartbeat is missed.
    """
    first = spools = read()
    began_s, now_ms = clock.monotonic(), clock.now_ms()
    patience_ms = {
        name: min(SILENT_MS, max(_LEAST_WAIT_MS, spool.at_ms + SILENT_MS - now_ms))
        for name, spool in first.items()
        if spool.state == "running"
    }
    while True:
        silent = {name for name in patience_ms if spools.get(name) == first[name]}
        if all(clock.monotonic() - began_s >= patience_ms[name] / 1000 for name in silent):
            return spools, silent
        clock.sleep(_POLL_S)
        spools = read()


def notes_on(spool: SpoolPosition) -> Iterator[str]:
    """Tell of accepted events that are in an account, but in no result."""
    name = f"spool {spool.spool}"
    if (aside := spool.aside - spool.dismissed) > 0:
        yield (
            f"{name} has put aside {plural(aside, 'events')} that Kafka refuses; "
            "`surecount spool export --aside` prints them"
        )
    if spool.state == "stopped" and spool.waiting:
        yield f"{name} has stopped with {plural(spool.waiting, 'events')} left; `surecount spool drain` sends them"
    elif spool.state == "abandoned":
        yield f"{name} was abandoned; events that it had not sent are lost"
    elif spool.state is None:
        yield f"{name} is of a version without heartbeats, and may have accepted more since its last commit"


class SpoolCount:
    """Counts how often each event of each spool is in Kafka. ``silent`` spools have missed their heartbeats."""

    def __init__(
        self, spools: Mapping[str, SpoolPosition], *, copies_are_removed: bool, silent: Collection[str] = ()
    ) -> None:
        self._silent = silent
        self.differences = Differences()
        self._spools, self._copies_are_removed = spools, copies_are_removed
        # How often each number was found, on any cluster: one byte an event.
        self._found = {name: np.zeros(spool.position, np.uint8) for name, spool in spools.items()}
        self._deleted_before = dict.fromkeys(spools, 0)
        """Events before these numbers may be in deleted records."""
        self._first = {name: spool.position for name, spool in spools.items()}
        self._last: dict[tuple[str, TopicPartition], int] = {}
        self._trimmed: set[TopicPartition] = set()

    def begin_cluster(self, ranges: Ranges) -> None:
        """Begin to read these offsets of a cluster."""
        self._last = {}
        self._trimmed = {topic_partition for topic_partition, (begin, _) in ranges.items() if begin}
        if any(begin == end for begin, end in ranges.values() if begin):
            # Nothing remains of a partition, so any event may have been there.
            self._deleted_before = {name: spool.position for name, spool in self._spools.items()}

    def add_numbers(self, numbers: SpoolNumbers) -> None:
        """Add the numbers of the next records."""
        for (spool, topic_partition), found in numbers.items():
            if spool in self._spools:
                self._add(spool, topic_partition, found)

    def _add(self, spool: str, topic_partition: TopicPartition, numbers: Numbers) -> None:
        found, last = self._found[spool], self._last.get((spool, topic_partition))
        if last is None and topic_partition in self._trimmed:
            self._deleted_before[spool] = max(self._deleted_before[spool], int(numbers[0]))
        self._first[spool] = min(self._first[spool], int(numbers.min()))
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
        # The pages before the first number that was found are never touched, and take no memory.
        first = min(self._first[spool.spool], self._deleted_before[spool.spool], len(found))
        missing, doubled = (np.flatnonzero(chosen) + first for chosen in (found[first:] == 0, found[first:] > 1))
        # Only the spool knows which events it has put aside.
        unexplained = first + len(missing) - spool.aside - spool.lost
        deleted = max(0, min(first + int((missing < self._deleted_before[spool.spool]).sum()), unexplained))
        if unexplained > deleted:
            detail = (
                f"{plural(unexplained - deleted, 'events')} of spool {spool.spool} "
                f"{agreeing(unexplained - deleted, 'are')} missing; the last one is {missing[-1]:,}"
            )
            self.differences.add(Difference("spool_missing", detail))
        if spool.lost:
            detail = (
                f"up to {plural(spool.lost, 'events')} of spool {spool.spool} {agreeing(spool.lost, 'were')} damaged "
                f"on its disk, and {agreeing(spool.lost, 'are')} not counted"
            )
            self.differences.add(Difference("spool_missing", detail))
        if len(doubled) and not self._copies_are_removed:
            detail = (
                f"{plural(len(doubled), 'events')} of spool {spool.spool} {agreeing(len(doubled), 'were')} sent again; "
                f"the first one is {doubled[0]:,}"
            )
            self.differences.add(Difference("spool_doubled", detail))
        if spool.spool in self._silent:
            detail = (
                f"spool {spool.spool} sends no heartbeat and has not stopped, so it may hold events that it has "
                "acknowledged; start it again, or run `surecount spool drain`"
            )
            self.differences.add(Difference("spool_silent", detail))
        return SpoolBooks(
            spool=spool.spool,
            accepted=max(spool.end, spool.position),
            in_kafka=len(found) - first - len(missing),
            copies=int(found[doubled].astype(np.int64).sum()) - len(doubled),
            aside=spool.aside,
            lost=spool.lost,
            waiting=spool.waiting,
            deleted=deleted,
            is_silent=spool.spool in self._silent,
        )
