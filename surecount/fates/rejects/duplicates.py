"""Find the rejects whose replay would count an event twice.

Ingest takes a replayed record of any age, also if it has forgotten the ids of that time. So the replay itself looks for
each event in the clean topic, among the records of earlier replays, and among the other rejects. An event is
*unchecked* if Kafka may have deleted a copy, and the job may have forgotten its id.
With inline deduplication, the counted records of the job's input take the place of the clean topic.

The ids of the rejects are in a temporary SQLite database on disk. The topics are read once, from the horizon
before the oldest event on, and only compared with it.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import cached_property, partial
from typing import NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount._util.waiting import WaitTimeoutError
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import reads
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.engine.dedup.id_log import Ids
from surecount.engine.fields import failures, reasons
from surecount.errors import SurecountError
from surecount.fates.rejects.counted_copies import CountedCopies
from surecount.fates.rejects.event_ids import EventIds, stated_ms, words
from surecount.fates.rejects.event_times import EventTimes, stated_time
from surecount.fates.rejects.forgotten_events import deleted_until_ms, remembered_from_ms
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import Reject, committed_ranges, read, read_messages
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.partitions import Partitions
from surecount.history.scope import since
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

IN_CLEAN = "the clean topic already has its event"
COUNTED = "the job has already counted its event"
IN_REPLAY = "an earlier replay has sent its event"
REPEATED = "another reject is sent for its event"
EXPLANATIONS = (IN_CLEAN, IN_REPLAY, REPEATED, COUNTED)
"""Why a reject is a duplicate."""

_PART_RECORDS = 2_000
_PART_BYTES = 8 << 20
_MARKS = 1 << 25
_COMMIT_S, _LONGEST_WAIT_S = 5.0, 120.0

_IS_COPY = """
SELECT 1 FROM chosen WHERE id = ? AND NOT EXISTS (SELECT 1 FROM rejected WHERE (topic, part, position) = (?, ?, ?))
"""
_TABLES = """
PRAGMA journal_mode = OFF;
CREATE TABLE chosen (part, position, id, is_accepted, written_ms, time_ms, earliest_ms,
    PRIMARY KEY (part, position)) WITHOUT ROWID;
CREATE INDEX by_id ON chosen (id, is_accepted, written_ms);
CREATE TABLE found (id PRIMARY KEY, why) WITHOUT ROWID;
CREATE TABLE unsure (id PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE rejected (topic, part, position, PRIMARY KEY (topic, part, position)) WITHOUT ROWID;
CREATE TABLE rejected_again (reject PRIMARY KEY) WITHOUT ROWID;
"""


class Unchecked(NamedTuple):
    """Why a replay of a reject might count its event twice, and whether a recount can still decide that."""

    why: str
    can_be_recounted: bool = False


class Duplicates:
    """The duplicates among the rejects that a replay sends to ingest. ``gaps`` says what has kept it from looking."""

    def __init__(
        self, pipeline: Pipeline, database: sqlite3.Connection, history: History | None = None, *, waits: bool = True
    ) -> None:
        self._pipeline, self._history = pipeline, history or {}
        self._wait_s = min(2 * pipeline.checkpoint.interval / 1000 + _COMMIT_S, _LONGEST_WAIT_S) if waits else 0
        self._database, self._times = database, EventTimes(pipeline)
        # Set for a hash of each chosen id, so that most other ids need no query.
        self._marks = np.zeros(_MARKS, bool)
        self._oldest_ms: int | None = None
        self._since_ms = FOREVER
        self.gaps: list[str] = []
        self._deleted_until_ms: dict[str, int] = {}
        database.executescript(_TABLES)

    def search(self, rejects: Iterable[Reject], is_chosen: Callable[[Reject], bool], on_progress: OnProgress) -> None:
        """Look for the events of the chosen rejects. ``rejects`` are all records of the rejects topic."""
        try:
            ids = EventIds(self._pipeline.spec())
        except Exception as error:  # noqa: BLE001  # importing a user's module may raise anything
            cause = failures.printable(failures.text_of(error))
            self.gaps.append(f"no event id was read, since source.decode cannot be imported here ({cause})")
            return
        if self._add_chosen(ids, filter(is_chosen, self._noted(rejects))):
            (self._search_input if self._pipeline.is_inline else self._search_clean)(ids, on_progress)
            self._search_replayed(ids, on_progress)

    def explain(self, reject: Reject) -> str | None:
        """Return one of :data:`EXPLANATIONS` if a reject is a duplicate, else None."""
        ask, at = self._database.execute, (reject.partition, reject.offset)
        if (event := ask("SELECT id FROM chosen WHERE part = ? AND position = ?", at).fetchone()) is None:
            return None
        if found := ask("SELECT why FROM found WHERE id = ?", event).fetchone():
            return str(found[0])
        first = ask(
            "SELECT part, position FROM chosen WHERE id = ? AND is_accepted = 1 "
            "ORDER BY written_ms, part, position LIMIT 1",
            event,
        ).fetchone()
        return None if first in (None, at) else REPEATED

    def unchecked(self, reject: Reject) -> Unchecked | None:
        """Say why the event of a reject may count although :meth:`explain` has not found it."""
        ask, at = self._database.execute, (reject.partition, reject.offset)
        query = "SELECT id, time_ms, earliest_ms FROM chosen WHERE part = ? AND position = ? AND is_accepted = 1"
        if (row := ask(query, at).fetchone()) is None:
            return None  # the job will reject or filter it
        event, time_ms, earliest_ms = row
        if reject.reason != reasons.BEYOND_HORIZON and time_ms >= self._remembered_from_ms:
            return None  # the job drops it if it is a copy
        for topic, until_ms in sorted(self._deleted_until_ms.items()):
            if earliest_ms <= until_ms:
                return Unchecked(f"Kafka has deleted records of {topic} that may have counted its event")
        if ask("SELECT 1 FROM unsure WHERE id = ?", (event,)).fetchone():
            why = f"{self._pipeline.dropped_topic} no longer tells whether another record of its event counts"
            return Unchecked(why, can_be_recounted=True)
        return None

    @cached_property
    def _remembered_from_ms(self) -> int:
        return remembered_from_ms(self._pipeline, self._history)

    def _noted(self, rejects: Iterable[Reject]) -> Iterator[Reject]:
        """Pass rejects on, and note which earlier replays have ended as rejects again."""
        job = self._pipeline.reading_job.name
        for reject in rejects:
            if self._oldest_ms is None or reject.written_ms < self._oldest_ms:
                self._oldest_ms = reject.written_ms
            if (replayed := reject.header("replayed")) and reject.header("job") == job:
                self._database.execute("INSERT OR IGNORE INTO rejected_again VALUES (?)", (replayed,))
            if position := reject.read_at:
                self._database.execute("INSERT OR IGNORE INTO rejected VALUES (?, ?, ?)", position)
            yield reject

    def _add_chosen(self, ids: EventIds, rejects: Iterable[Reject]) -> bool:
        """Store the ids of rejects, and return whether there were any."""
        added = unread = 0
        for part in parts(rejects):
            rows = []
            columns = zip(part, ids.of(part), ids.are_accepted(part), self._times_of(part), strict=True)
            for reject, event, is_accepted, time_ms in columns:
                if event is not None:
                    earliest_ms = min(time_ms, max(0, stated_ms(reject))) - ids.reach_ms
                    row = (reject.partition, reject.offset, event, is_accepted, reject.written_ms)
                    rows.append((*row, time_ms, earliest_ms))
                # Ingest could read its id. Others without an id will be rejected again.
                unread += event is None and reject.reason == reasons.BEYOND_HORIZON
            self._database.executemany("INSERT INTO chosen VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
            self._marks[words([row[2] for row in rows])[:, 0] % _MARKS] = True
            added, self._since_ms = added + len(rows), min(self._since_ms, ids.earliest_ms(part))
        if unread:
            self.gaps.append(f"this pipeline file finds no event id in {unread:,} of the rejects")
        return added > 0

    def _times_of(self, rejects: Sequence[Reject]) -> list[int]:
        """The oldest event time of each. Without id fields no function is needed, and copies have one timestamp."""
        if not self._pipeline.source.id_fields:
            return [*map(stated_time, rejects)]
        return [*map(min, self._times.of(rejects))]

    def _search_clean(self, ids: EventIds, on_progress: OnProgress) -> None:
        topic, kept, unread = self._pipeline.topics.clean, self._settled_ranges(), 0
        for messages in self._read(topic, kept, on_progress):
            found, without = ids.of_clean(messages)
            self._note_found(found, IN_CLEAN)
            unread += without
        if unread:
            self.gaps.append(f"this pipeline file finds no event id in {unread:,} of the records of {topic}")

    def _search_input(self, ids: EventIds, on_progress: OnProgress) -> None:
        pipeline = self._pipeline
        with closing(KafkaLog(pipeline.kafka)) as log:
            inputs = log.bounds(topics.offsets(*reads(pipeline.aggregate_job)))
            counted = CountedCopies(pipeline, self._history, log, inputs, self._wait_s)
            for topic in sorted({topic for topic, _ in inputs}):
                for messages in self._read(topic, {at: inputs[at] for at in inputs if at[0] == topic}, on_progress):
                    at, events = (
                        (topic, partition_of(messages[0])),
                        ids.of_raw(messages, partial(as_rejected, pipeline)),
                    )
                    if copies := self._unrejected_copies(at, messages, events):
                        run = Run(at, [message for message in messages if offset_of(message) in copies])
                        found = [(copies[offset], is_sure) for offset, is_sure in counted.among(run)]
                        self._note_found(words([event for event, is_sure in found if is_sure]), COUNTED)
                        unsure = [(event,) for event, is_sure in found if not is_sure]
                        self._database.executemany("INSERT OR IGNORE INTO unsure VALUES (?)", unsure)
        self.gaps += sorted(counted.gaps)

    def _unrejected_copies(
        self, at: TopicPartition, messages: Sequence[Message], events: Sequence[bytes | None]
    ) -> dict[int, bytes]:
        """The records that have the id of a chosen reject, and no reject of their own: their ids by offset."""
        rows = np.flatnonzero(self._marks[words([event or bytes(16) for event in events])[:, 0] % _MARKS])
        marked = ((offset_of(messages[row]), events[row]) for row in rows.tolist())
        ask = self._database.execute
        return {offset: event for offset, event in marked if event and ask(_IS_COPY, (event, *at, offset)).fetchone()}

    def _read(self, topic: str, kept: Ranges, on_progress: OnProgress) -> Iterator[Sequence[Message]]:
        """Yield the records of a topic that may be copies, and note if Kafka has deleted some."""
        pipeline = self._pipeline
        with closing(KafkaLog(pipeline.kafka)) as log:
            ranges = since(log, kept, self._since_ms)
        yield from read_messages(pipeline.kafka, ranges, on_progress)
        # Asked afterwards, since Kafka may delete while this reads.
        kept_now = committed_ranges(pipeline, topic)
        self._deleted_until_ms[topic] = deleted_until_ms(pipeline, topic, kept_now, self._history)

    def _settled_ranges(self) -> Ranges:
        """Return the committed ranges of the clean topic, once ingest has committed what it has written so far."""
        pipeline, topic = self._pipeline, self._pipeline.topics.clean
        clean = Partitions(pipeline.kafka, [topic])
        try:
            clean.await_stable(clean.ends(), self._wait_s, f"a commit in {topic}")
        except WaitTimeoutError:
            self.gaps.append(f"an open transaction hides the newest records of {topic}")
        return committed_ranges(pipeline, topic)

    def _search_replayed(self, ids: EventIds, on_progress: OnProgress) -> None:
        """Search the records of earlier replays, which ingest may not have read yet."""
        ranges = committed_ranges(self._pipeline, self._pipeline.topics.replay)
        for part in parts(filter(self._may_count, read(self._pipeline.kafka, ranges, on_progress))):
            pairs = zip(ids.of(part), ids.are_accepted(part), strict=True)
            self._note_found(words([event for event, is_accepted in pairs if event and is_accepted]), IN_REPLAY)

    def _may_count(self, replayed: Reject) -> bool:
        """Whether a replayed record was not rejected again. That is not known for one before the oldest reject."""
        if replayed.is_marker or replayed.written_ms < (self._oldest_ms or 0):
            return False
        again = self._database.execute("SELECT 1 FROM rejected_again WHERE reject = ?", (replayed.header("replayed"),))
        return again.fetchone() is None

    def _note_found(self, ids: Ids, why: str) -> None:
        self._database.executemany(
            "INSERT OR IGNORE INTO found SELECT id, ? FROM chosen WHERE id = ? LIMIT 1",
            ((why, pair.tobytes()) for pair in ids[self._marks[ids[:, 0] % _MARKS]]),
        )


@contextmanager
def open_duplicates(pipeline: Pipeline, history: History | None = None, *, waits: bool = True) -> Iterator[Duplicates]:
    """Give a search with a temporary database; raise SurecountError if that fails, as on a full disk."""
    with temporary_database() as database:
        yield Duplicates(pipeline, database, history, waits=waits)


@contextmanager
def temporary_database() -> Iterator[sqlite3.Connection]:
    """Give an empty database on disk, and raise its errors as SurecountError."""
    try:
        # Without a name, SQLite keeps the database in a file that it has already deleted.
        with closing(sqlite3.connect("")) as database:
            yield database
    except sqlite3.Error as error:
        raise SurecountError(
            f"the event ids of the rejects cannot be stored in a temporary file: {error}",
            "set TMPDIR to a folder with 100 free bytes for each reject, and run the same command again",
        ) from error


def parts(records: Iterable[Reject]) -> Iterator[list[Reject]]:
    """Group records into parts of a limited number and size."""
    part: list[Reject] = []
    size = 0
    for record in records:
        part.append(record)
        size += sum(len(data or b"") for data in (record.key, record.value, *(value for _, value in record.headers)))
        if len(part) >= _PART_RECORDS or size >= _PART_BYTES:
            yield part
            part, size = [], 0
    if part:
        yield part
