"""Find the rejects whose replay would count an event twice.

Ingest takes a replayed record of any age, also if it has forgotten the ids of that time. So the replay itself looks for
each event in the clean topic, among the records of earlier replays, and among the other rejects. It does so with
``source.remember``, too: a reject's ids may have been forgotten before that was set, or its event time may be far off.
With inline deduplication, the counted records of the job's input take the place of the clean topic.

The ids of the rejects are in a temporary SQLite database on disk. The topics are read once, from the horizon
before the oldest event on, and only compared with it.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial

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
from surecount.engine.fields import failures, reasons, times
from surecount.errors import SurecountError
from surecount.feed.rejects.counted_copies import CountedCopies
from surecount.feed.rejects.event_ids import EventIds, words
from surecount.feed.rejects.origins import as_rejected
from surecount.feed.rejects.reading import Reject, committed_ranges, read, read_messages
from surecount.history.deletions.outputs import deleted_from
from surecount.history.deletions.retention import trimmed
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.partitions import Partitions
from surecount.history.scope import moved, since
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
CREATE TABLE chosen (part, position, id, is_accepted, written_ms, PRIMARY KEY (part, position)) WITHOUT ROWID;
CREATE INDEX by_id ON chosen (id, is_accepted, written_ms);
CREATE TABLE found (id PRIMARY KEY, why) WITHOUT ROWID;
CREATE TABLE rejected (topic, part, position, PRIMARY KEY (topic, part, position)) WITHOUT ROWID;
CREATE TABLE rejected_again (reject PRIMARY KEY) WITHOUT ROWID;
"""


class Duplicates:
    """The duplicates among the rejects that a replay sends to ingest. ``gaps`` says what could not be checked."""

    def __init__(
        self, pipeline: Pipeline, database: sqlite3.Connection, history: History | None = None, *, waits: bool = True
    ) -> None:
        self._pipeline, self._history = pipeline, history or {}
        self._wait_s = min(2 * pipeline.checkpoint.interval / 1000 + _COMMIT_S, _LONGEST_WAIT_S) if waits else 0
        self._database = database
        # Set for a hash of each chosen id, so that most other ids need no query.
        self._marks = np.zeros(_MARKS, bool)
        self._oldest_ms: int | None = None
        self._since_ms = FOREVER
        self.gaps: list[str] = []
        self.remarks: list[str] = []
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
            for reject, event, is_accepted in zip(part, ids.of(part), ids.are_accepted(part), strict=True):
                if event is not None:
                    rows.append((reject.partition, reject.offset, event, is_accepted, reject.written_ms))
                # Ingest could read its id. Others without an id will be rejected again.
                unread += event is None and reject.reason == reasons.BEYOND_HORIZON
            self._database.executemany("INSERT INTO chosen VALUES (?, ?, ?, ?, ?)", rows)
            self._marks[words([row[2] for row in rows])[:, 0] % _MARKS] = True
            added, self._since_ms = added + len(rows), min(self._since_ms, ids.earliest_ms(part))
        if unread:
            self.gaps.append(f"this pipeline file finds no event id in {unread:,} of the rejects")
        return added > 0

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
                        self._note_found(words([copies[offset] for offset in counted.among(run)]), COUNTED)
        self.gaps += sorted(counted.gaps)
        if counted.has_inferred:
            self.remarks.append(
                f"{pipeline.dropped_topic} no longer tells which copies count, so an event is taken to count if it "
                "has a valid record without a reject"
            )

    def _unrejected_copies(
        self, at: TopicPartition, messages: Sequence[Message], events: Sequence[bytes | None]
    ) -> dict[int, bytes]:
        """The records that have the id of a chosen reject, and no reject of their own: their ids by offset."""
        rows = np.flatnonzero(self._marks[words([event or bytes(16) for event in events])[:, 0] % _MARKS])
        marked = ((offset_of(messages[row]), events[row]) for row in rows)
        ask = self._database.execute
        return {offset: event for offset, event in marked if event and ask(_IS_COPY, (event, *at, offset)).fetchone()}

    def _read(self, topic: str, kept: Ranges, on_progress: OnProgress) -> Iterator[Sequence[Message]]:
        """Yield the records of a topic that may be copies, and note if Kafka has deleted some."""
        pipeline = self._pipeline
        with closing(KafkaLog(pipeline.kafka)) as log:
            ranges = since(log, kept, self._since_ms)
            cut = {partition for _, partition in trimmed(kept) - moved(kept, ranges)}
            is_sparse = topic == pipeline.topics.replay  # its first record tells little
            if is_sparse and deleted_from(pipeline, log, kept, Journal(), self._history).until < self._since_ms:
                cut.clear()
        first_ms: dict[int, int] = {}
        for messages in read_messages(pipeline.kafka, ranges, on_progress):
            first_ms.setdefault(partition_of(messages[0]), messages[0].timestamp()[1])
            yield messages
        if cut:
            since_ms = max(first_ms.get(partition, 0) for partition in cut)
            is_known = cut <= first_ms.keys() and times.is_time(since_ms)
            which = f"its records before about {times.to_rfc3339(since_ms)}" if is_known else "its older records"
            job = pipeline.reading_job.short_name
            remembered = f"; {job} still drops a copy if source.remember has kept its id"
            self.gaps.append(f"{topic} no longer has {which}{remembered if self._pipeline.source.remember else ''}")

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
