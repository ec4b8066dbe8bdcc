"""Find the rejects that a void has taken out, and those whose events a recount has counted.

A recount reads the raw topics, so it takes in rejects, and ingest does not learn of that. A replay would count them
again, and so would one of a later copy. The replay therefore reads what the recounts have read, and looks for the
events of its rejects. These are in a temporary SQLite database on disk.
"""

from __future__ import annotations

import pickle
import sqlite3
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from confluent_kafka import Message

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.fates.rejects.duplicates import parts, temporary_database
from surecount.fates.rejects.event_ids import EventIds, of_texts, replayed_ms, stated_ms
from surecount.fates.rejects.event_windows import Counted, EventWindows
from surecount.fates.rejects.origins import Origins, as_rejected, with_origin
from surecount.fates.rejects.reading import Reject, read_messages
from surecount.fates.rejects.recounted import BY_LIMITS, Held, Recounted
from surecount.history.evidence.input.trimmed import deleted_until
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import since
from surecount.history.versions import ConfigVersion, History, aggregate_versions
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

_COUNTED = " has counted its event"
_VOID = " has taken out its event"
_MAY = "its event may have been recounted, but "
_TABLES = """
PRAGMA journal_mode = OFF;
CREATE TABLE waiting (reject);
CREATE TABLE chosen (reject PRIMARY KEY, event, void, windows, doubt) WITHOUT ROWID;
CREATE INDEX by_event ON chosen (event);
CREATE TABLE copies (event, recount, is_not_clean, kafka_ms, pathway, topic, part, position, windows);
CREATE INDEX by_rank ON copies (event, recount, is_not_clean, kafka_ms, pathway, topic, part, position);
"""
_FIRST_COPY = """
SELECT windows FROM copies WHERE event = ? AND recount = ?
ORDER BY is_not_clean, kafka_ms, pathway, topic, part, position LIMIT 1
"""


def is_void(why: str) -> bool:
    """Whether an explanation says that a reject's event is void."""
    return why.endswith(_VOID)


def is_wholly_recounted(why: str) -> bool:
    """Whether an explanation says that recounts have counted a reject's event in all its windows."""
    return why.endswith(_COUNTED)


class Amended:
    """The void and recounted events among the rejects of a replay. ``gaps`` says what has kept it from looking."""

    def __init__(
        self, pipeline: Pipeline, journal: Journal, database: sqlite3.Connection, versions: Sequence[ConfigVersion]
    ) -> None:
        self._versions = versions
        self._pipeline, self._journal, self._database = pipeline, journal, database
        self._recounts: list[Recounted] = []
        self._missing: dict[str, Span] = {}
        self._lacking: Counter[str] = Counter()
        self.gaps: list[str] = []
        if journal.is_hidden:
            topic = pipeline.journal_topics.journal
            self.gaps.append(f"this user may not read {topic}, which names what was recounted or is void")
        database.executescript(_TABLES)

    def search(self, rejects: Iterable[Reject], is_chosen: Callable[[Reject], bool], on_progress: OnProgress) -> None:
        """Look for the events of the chosen rejects. ``rejects`` are all records of the rejects topic."""
        pipeline, journal, database = self._pipeline, self._journal, self._database
        if not (journal.recounts or journal.voids or journal.void_ids):
            return
        origins = Origins(pipeline, database)
        for reject in filter(is_chosen, origins.noted(rejects)):
            database.execute("INSERT INTO waiting VALUES (?)", (pickle.dumps(reject),))
        if database.execute("SELECT 1 FROM waiting").fetchone() is None:
            return
        origins.read_clean(on_progress)
        windows = EventWindows(pipeline)  # first: it says so if a function cannot be imported
        ids = EventIds(pipeline.spec())
        if journal.recounts:
            held = _held(pipeline, {topic for one in journal.recounts for topic in one.cut.read}, journal)
            self._recounts = [
                Recounted(pipeline, journal, recount, held, self._versions) for recount in journal.recounts
            ]
        voids = {of_texts(texts): void.id for texts, void in journal.void_ids.items()}
        since_ms = FOREVER
        for part in parts(pickle.loads(row[0]) for row in database.execute("SELECT reject FROM waiting")):
            self._add_chosen(part, origins, ids, windows, voids)
            since_ms = min(since_ms, ids.earliest_ms(part))
        searched = since(KafkaLog(pipeline.kafka), self._searched(), since_ms)
        for messages in read_messages(pipeline.kafka, searched, on_progress):
            self._add_raw(messages, ids)

    def explain(self, reject: Reject, *, is_counted: bool = False) -> str | None:
        """Return why a reject is left out, or None. One that ``is_counted`` by the jobs needs no recount."""
        query = "SELECT event, void, windows, doubt FROM chosen WHERE reject = ?"
        if (row := self._database.execute(query, (reject.position,)).fetchone()) is None:
            return None
        event, void, wanted, doubt = row
        if void or is_counted:
            return f"{void}{_VOID}" if void else None
        counted = {
            (window.aggregate, window.time_ms): recount.entry.id
            for recount in self._recounts
            if recount.entry.number >= (reject.recount or 0)  # what an earlier one has counted is taken out since
            for (windows,) in self._database.execute(_FIRST_COPY, (event, recount.entry.number))
            for window in pickle.loads(windows)
            if recount.is_newest(window) and any(one.name == window.aggregate for one in self._pipeline.aggregate)
        }
        if not counted:
            return f"{_MAY}{doubt}" if doubt else None
        if reject.reason in BY_LIMITS:
            self._note_missing(pickle.loads(wanted))
            return f"{_MAY}the recount may have rejected it, too"
        why = f"{[*counted.values()][-1]}{_COUNTED}"
        # A copy may have another event time than the reject.
        has_time = {time_ms for _, time_ms in counted}
        missing = [
            window
            for window in pickle.loads(wanted)
            if (window.aggregate, window.time_ms) not in counted
            and (window.time_ms in has_time or all(name != window.aggregate for name, _ in counted))
        ]
        return f"{why}, but not in all windows of {self._note_missing(missing)}" if missing else why

    def needed_recounts(self) -> list[str]:
        """Name the recounts that take in the events which :meth:`explain` has found in only some aggregates."""
        return [
            f"{name} needs a recount for {self._lacking[name]:,} of the rejects that were left out; once the windows "
            f"have closed, run `{recount_command(span)}`"
            for name, span in sorted(self._missing.items())
        ]

    def _note_missing(self, windows: Sequence[Counted]) -> str:
        for name, _, start, end in windows:
            known = self._missing.get(name, Span(name, start, end))
            self._missing[name] = Span(name, min(known.begin, start), max(known.end, end))
        names = sorted({window.aggregate for window in windows})
        self._lacking.update(names)
        return ", ".join(names)

    def _add_chosen(
        self, rejects: list[Reject], origins: Origins, ids: EventIds, windows: EventWindows, voids: dict[bytes, str]
    ) -> None:
        places = [*map(origins.of, rejects)]
        records = [with_origin(reject, found[-1]) for reject, found in zip(rejects, places, strict=True)]
        events, wanted = ids.of(records), windows.of(records, [*map(replayed_ms, records)])
        doubts = [""] * len(records)
        for recount in self._recounts:
            for row, counted in enumerate(recount.windows(records)):
                is_clean = recount.had_in_clean(places[row])
                read = [origin for origin in places[row] if recount.has_read(origin) and recount.takes(origin)]
                if is_clean or read:
                    self._add_copy(events[row], recount, records[row], counted, is_clean=is_clean)
                if recount.may_hide(records[row], (*counted, *wanted[row]), ids.reach_ms):
                    doubts[row] = recount.gap
        for row, reject in enumerate(rejects):
            by_origin = (self._journal.void_origins[one].id for one in places[row] if one in self._journal.void_origins)
            void = voids.get(events[row] or b"") or next(by_origin, None)
            values = (reject.position, events[row], void, pickle.dumps(wanted[row]), doubts[row])
            self._database.execute("INSERT INTO chosen VALUES (?, ?, ?, ?, ?)", values)

    def _searched(self) -> dict[TopicPartition, tuple[int, int]]:
        """The ranges that have those of all recounts."""
        ranges: dict[TopicPartition, tuple[int, int]] = {}
        for at, (begin, end) in (item for recount in self._recounts for item in recount.searched.items()):
            first, last = ranges.get(at, (begin, end))
            ranges[at] = min(first, begin), max(last, end)
        return ranges

    def _add_raw(self, messages: Sequence[Message], ids: EventIds) -> None:
        """Note the copies of chosen rejects among some records of one partition."""
        as_record, ask = partial(as_rejected, self._pipeline), self._database.execute
        at = messages[0].topic() or "", partition_of(messages[0])
        copies = [
            (event, offset_of(message), as_record(message))
            for message, event in zip(messages, ids.of_raw(messages, as_record), strict=True)
            if ask("SELECT 1 FROM chosen WHERE event = ?", (event,)).fetchone()
        ]
        for recount in self._recounts:
            read = [
                (event, record)
                for event, offset, record in copies
                if recount.has_searched(at, offset) and recount.takes(record.stated_origin)
            ]
            for (event, record), counted in zip(read, recount.windows([record for _, record in read]), strict=True):
                self._add_copy(event, recount, record, counted, is_clean=False)

    def _add_copy(
        self, event: bytes | None, recount: Recounted, record: Reject, counted: list[Counted], *, is_clean: bool
    ) -> None:
        if counted:
            rank = (not is_clean, stated_ms(record), *record.stated_origin)
            row = (event, recount.entry.number, *rank, pickle.dumps(counted))
            self._database.execute("INSERT INTO copies VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", row)


def _held(pipeline: Pipeline, names: Iterable[str], journal: Journal) -> Held:
    existing = topics.existing(pipeline.kafka, [*names])
    ids = topics.ids_of(pipeline.kafka, sorted({*existing, *pipeline.copies}))
    ranges = topics.offsets(pipeline.kafka, existing)
    lows = {at: low for at, (low, _) in ranges.items()}
    return Held(ranges, ids, deleted_until(pipeline, lows, journal, journal.recounts[-1].cut.topic_ids))


@contextmanager
def open_amended(pipeline: Pipeline, journal: Journal, history: History | None = None) -> Iterator[Amended]:
    """Give a search with a temporary database; raise SurecountError if that fails, as on a full disk."""
    with temporary_database() as database:
        yield Amended(pipeline, journal, database, aggregate_versions(history))
