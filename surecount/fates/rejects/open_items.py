"""Decide which rejects are open. Commands, statements, the page and the alerts all ask here.

A reject is settled if a replay has sent it, a recount has counted or filtered it, its event counts or is void, or
somebody has dismissed it. What cannot be shown to be settled is open. The states are in a temporary database on disk.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from itertools import chain

import numpy as np

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import reasons
from surecount.engine.windowing import window_bounds
from surecount.errors import DeniedError, SurecountError
from surecount.fates.rejects.amended import is_void, is_wholly_recounted, open_amended
from surecount.fates.rejects.covered import Coverage, digest_of
from surecount.fates.rejects.duplicates import REPEATED, open_duplicates, parts, temporary_database
from surecount.fates.rejects.event_ids import replayed_ms
from surecount.fates.rejects.event_times import EventTimes, RejectTime, stated_time
from surecount.fates.rejects.event_windows import EventWindows
from surecount.fates.rejects.past_replays import PastReplays, content_of, replayed_positions
from surecount.fates.rejects.reading import Reject, committed_ranges, no_progress, read
from surecount.fates.rejects.recounted_records import RecountedRecords
from surecount.fates.rejects.reset_clocks import RESET_CLOCK_MS
from surecount.history.journal.entries import Dismiss, OfRejects, Span, Withhold
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.history.versions import History, aggregate_versions
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, MAX_EVENT_TIME_MS, NEVER, Aggregate

_TABLES = """
PRAGMA journal_mode = OFF;
CREATE TABLE items (reject PRIMARY KEY, state, times, lacking, dismissal, undated, digest, content) WITHOUT ROWID;
CREATE TABLE copies (reject, content);
"""
_KEEP_ONE_OF_A_RECORD = """
UPDATE items SET state = :replayed, dismissal = NULL WHERE state IN (:open, :dismissed) AND reject NOT IN (
    SELECT max(reject) FROM items WHERE state IN (:open, :dismissed) GROUP BY digest
)
"""


class State(StrEnum):
    """Whether a reject is open, or what has settled it."""

    OPEN = "open"
    REPLAYED = "replayed"
    RECOUNTED = "recounted"
    FILTERED = "filtered"
    COUNTED = "counted"
    VOID = "void"
    DISMISSED = "dismissed"


@dataclass(frozen=True)
class Selection:
    """The rejects with a time from ``begin`` to before ``end``, and with one of ``reasons`` if there are any.

    With ``aggregates``, it is the start of one of their windows that has to be in this range. Unless the range
    is in a closed period, it also has the rejects without a believable time that came after its begin.
    """

    begin: int = 0
    end: int = MAX_EVENT_TIME_MS
    reasons: Collection[str] = ()
    aggregates: Sequence[Aggregate] | None = None

    @classmethod
    def of(cls, between: tuple[int, int] | None, reasons: Collection[str]) -> Selection:
        """Select a range of time, or all time."""
        begin, end = between or (0, MAX_EVENT_TIME_MS)
        return cls(begin, end, reasons)

    @property
    def is_of_any_time(self) -> bool:
        """Whether a reject's time does not matter."""
        return self.begin <= 0 and self.end >= MAX_EVENT_TIME_MS and self.aggregates is None


@dataclass(frozen=True)
class Item:
    """A reject with its state, and its ``times`` in ms. ``lacking`` are its windows that no recount has put it in.

    It ``is_undated`` if it is selected only because its time cannot be believed.
    """

    reject: Reject
    state: State
    times: list[int]
    lacking: list[Span]
    dismissal: OfRejects | None = None
    is_undated: bool = False

    @property
    def is_open(self) -> bool:
        """Whether nothing has settled it."""
        return self.state == State.OPEN


class OpenItems:
    """The rejects in some ``ranges`` of the rejects topic, by default all that it has now.

    - ``history``: the rules by which the job has counted other records of their events.
    - ``searches``: whether to look for these records. That reads the source topics, from the oldest open reject on.
    - ``decodes``: whether the pipeline's functions and its schema registry may be used.

    Afterwards, ``doubts`` says why some of the open rejects may be settled.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        journal: Journal,
        history: History | None = None,
        on_progress: OnProgress = no_progress,
        *,
        searches: bool = True,
        decodes: bool = True,
        ranges: Ranges | None = None,
    ) -> None:
        self._pipeline, self._journal, self._history, self._on_progress = pipeline, journal, history, on_progress
        self._searches, self._decodes = searches and decodes, decodes
        self.ranges = committed_ranges(pipeline) if ranges is None else ranges
        self.doubts: list[str] = []
        self._times = EventTimes(pipeline)
        self._replays = PastReplays(pipeline, [*self.ranges], journal)
        self._recounted = RecountedRecords(pipeline, aggregate_versions(history))
        self._dismissed = Coverage(pipeline, journal, Dismiss)
        self._withheld = Coverage(pipeline, journal, Withhold)

    def of(self, selection: Selection) -> Iterator[Item]:
        """Yield the selected rejects, in order within each partition. Raises SurecountError."""
        with temporary_database() as database:
            database.executescript(_TABLES)
            # 1. What the rejects, the journal and the replays tell.
            for part in parts(self._candidates(selection)):
                self._add(database, part, selection)
            if not database.execute("SELECT 1 FROM items").fetchone():
                return
            _settle_repeated(database)
            # 2. What only the source topics tell. They are read for the rejects that are still open.
            if self._searches and _has_open(database):
                with self._or_doubt():
                    self._settle_forgotten_replays(database)
                with self._or_doubt():
                    self._settle_by_events(database)
            for reject in self._read(self._on_progress):
                if (item := self._item(database, reject)) is not None:
                    yield item

    def _read(self, on_progress: OnProgress = no_progress) -> Iterator[Reject]:
        return read(self._pipeline.kafka, self.ranges, on_progress)

    def _candidates(self, selection: Selection) -> Iterator[Reject]:
        """The rejects that may be selected. Only one with a time in the future is written long before that time."""
        scope = Scope.of(selection.begin, selection.end, [self._pipeline])
        recent = scope.ranges(self._pipeline, KafkaLog(self._pipeline.kafka), self.ranges)
        for reject in self._read(self._on_progress):
            first, _ = recent[self._pipeline.topics.rejects, reject.partition]
            may_have_time = reject.offset >= first or reject.reason == reasons.EVENT_TIME_AHEAD
            if may_have_time and (not selection.reasons or reject.reason in selection.reasons):
                yield reject

    def _add(self, database: sqlite3.Connection, part: list[Reject], selection: Selection) -> None:
        self._recounted.begin_part(part)
        judged = self._times_of(part, selection)
        all_times = [time.times for time in judged]
        selected = self._windows(all_times, selection)
        undated = self._undated(part, judged, selection)
        for row, (reject, times) in enumerate(zip(part, all_times, strict=True)):
            digest, content = digest_of(reject), content_of(reject)
            for position in {*replayed_positions(reject)} - {reject.position}:
                database.execute("INSERT INTO copies VALUES (?, ?)", (position, content))
            if not (windows := selected[row] or undated.get(row)):
                continue
            lacking = [window for window in windows if not self._is_recounted_in(window, reject)]
            state = self._state(reject, times, lacking)
            dismissal = self._dismissed.entry_of(reject, times) if state == State.DISMISSED else None
            item = (reject.position, state, json.dumps(times), json.dumps(lacking), dismissal and dismissal.number)
            database.execute(
                "INSERT INTO items VALUES (?, ?, ?, ?, ?, ?, ?, ?)", (*item, not selected[row], digest, content)
            )

    def _times_of(self, part: list[Reject], selection: Selection) -> list[RejectTime]:
        """A list of all rejects needs no function and no registry. A period must not lose a reject for lack of them."""
        if self._decodes:
            try:
                return self._times.judged(part)
            except SurecountError as error:
                if not selection.is_of_any_time:
                    raise
                self.doubts.append(error.message)
                self._decodes = self._searches = False
        return [RejectTime([stated_time(reject)]) for reject in part]

    def _undated(self, part: list[Reject], judged: list[RejectTime], selection: Selection) -> dict[int, list[Span]]:
        """The rejects that may be usage of the selected time, whatever they state: their own windows, by row."""
        names = {aggregate.name for aggregate in selection.aggregates or ()}
        for close in self._journal.periods.values():
            if close.begin <= selection.begin and selection.end <= close.end and names <= close.aggregates.keys():
                return {}  # or each piece of junk would stop the adjustments of all earlier periods
        rows = [
            row
            for row, (times, is_believable) in enumerate(judged)
            if part[row].written_ms > selection.begin
            and (not is_believable or max(times) < selection.begin - RESET_CLOCK_MS)
        ]
        of_any_time = replace(selection, begin=NEVER, end=FOREVER)
        return dict(zip(rows, self._windows([judged[row].times for row in rows], of_any_time), strict=True))

    def _windows(self, all_times: list[list[int]], selection: Selection) -> list[list[Span]]:
        """The selected windows of each reject, given its times. It has none if it is not selected."""
        windows: list[list[Span]] = [[] for _ in all_times]
        owners = [of_reject for of_reject, own in zip(windows, all_times, strict=True) for _ in own]
        times = [*chain.from_iterable(all_times)]
        for aggregate in self._aggregates if selection.aggregates is None else selection.aggregates:
            starts = window_bounds.starts(aggregate.window, np.array(times, np.int64))
            ends = window_bounds.ends(aggregate.window, starts)
            for of_reject, time, start, end in zip(owners, times, starts.tolist(), ends.tolist(), strict=True):
                at = time if selection.aggregates is None else start
                if selection.is_of_any_time or selection.begin <= at < selection.end:
                    of_reject.append(Span(aggregate.name, start, end))
        return windows

    @cached_property
    def _aggregates(self) -> Sequence[Aggregate]:
        return self._pipeline.spec().aggregates

    def _is_recounted_in(self, window: Span, reject: Reject) -> bool:
        recount = self._journal.recount_of(window.aggregate, window.begin)
        if reject.recount is not None and (recount is None or recount.number < reject.recount):
            return True  # the recount that has rejected it has left this aggregate alone
        return self._decodes and self._recounted.has_counted(recount, reject)

    def _is_filtered(self, reject: Reject, windows: list[Span]) -> bool:
        """A record is filtered for all aggregates or for none, so the newest recount of any of its windows decides."""
        recounts = filter(None, (self._journal.recount_of(window.aggregate, window.begin) for window in windows))
        newest = max(recounts, key=lambda recount: recount.number, default=None)
        return self._decodes and self._recounted.has_filtered(newest, reject)

    def _state(self, reject: Reject, times: list[int], lacking: list[Span]) -> State:
        if self._replays.has_sent(reject):
            return State.REPLAYED
        if not lacking:
            return State.RECOUNTED
        if reject.stated_origin in self._journal.void_origins:
            return State.VOID
        if self._dismissed.entry_of(reject, times):
            return State.DISMISSED
        if self._is_filtered(reject, lacking):
            return State.FILTERED
        if self._withheld.entry_of(reject, times) or not self._replays.has_passed(reject):
            return State.OPEN
        if self._is_partly_recounted(reject, times):
            return State.OPEN
        # The replay has passed it and not sent it, so it has found its event.
        return State.COUNTED if self._replays.goes_to_replay_topic(reject) else State.REPLAYED

    def _is_partly_recounted(self, reject: Reject, times: list[int]) -> bool:
        """A replay leaves out what a recount has taken into only some aggregates."""
        for recount in self._journal.recounts if self._decodes else ():
            has_time = any(span.begin <= times[0] < span.end for span in recount.spans)
            if has_time and self._recounted.has_counted(recount, reject):
                return True
        return False

    def _settle_forgotten_replays(self, database: sqlite3.Connection) -> None:
        """Look in the source topics for replays whose offsets have expired.

        One that the rules still reject would have a second reject. So only the valid records are looked for.
        """
        forgotten = (one for one in self._read() if _is_open(database, one) and self._replays.is_forgotten(one))
        firsts: dict[TopicPartition, int] = {}
        wanted = 0
        for part in parts(forgotten):
            for reject, windows in zip(part, self._event_windows.of(part, [*map(replayed_ms, part)]), strict=True):
                if windows:
                    _, topic, partition, offset = reject.stated_origin
                    firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
                    wanted += 1
        if not firsts:
            return
        kafka = self._pipeline.kafka
        kept = KafkaLog(kafka).bounds(topics.offsets(kafka, topics.existing(kafka, [*{topic for topic, _ in firsts}])))
        ranges = {at: (min(end, max(low, firsts[at])), end) for at, (low, end) in kept.items() if at in firsts}
        for position, content in self._replays.copies(ranges, self._on_progress):
            wanted -= _settle_copied(database, position, content)
            if not wanted:
                break

    @cached_property
    def _event_windows(self) -> EventWindows:
        return EventWindows(self._pipeline)

    def _settle_by_events(self, database: sqlite3.Connection) -> None:
        """Look for the events of the open rejects, as a replay does."""
        pipeline, journal = self._pipeline, self._journal
        if not (pipeline.deduplicates or journal.recounts or journal.voids):
            return

        def is_open(reject: Reject) -> bool:
            # A record that has exhausted a worker would exhaust this process, too.
            return reject.reason != reasons.OUT_OF_MEMORY and _is_open(database, reject)

        def may_have_copies(reject: Reject) -> bool:
            return self._replays.goes_to_replay_topic(reject) and is_open(reject)

        with (
            open_duplicates(pipeline, self._history, waits=False) as duplicates,
            open_amended(resolved(pipeline), journal, self._history) as amended,
        ):
            if pipeline.deduplicates:
                duplicates.search(self._read(), may_have_copies, self._on_progress)
            amended.search(self._read(), is_open, self._on_progress)
            for reject in filter(is_open, self._read()):
                is_counted = duplicates.explain(reject) not in (None, REPEATED)
                why = amended.explain(reject, is_counted=is_counted) or ""
                if is_void(why):
                    _settle(database, reject, State.VOID)
                elif is_counted:
                    _settle(database, reject, State.COUNTED)
                elif is_wholly_recounted(why):
                    _settle(database, reject, State.RECOUNTED)

    @contextmanager
    def _or_doubt(self) -> Iterator[None]:
        """A user may have the right to read the rejects, and not the source topics."""
        try:
            yield
        except DeniedError as error:
            self.doubts.append(error.message)

    def _item(self, database: sqlite3.Connection, reject: Reject) -> Item | None:
        query = "SELECT state, times, lacking, dismissal, undated FROM items WHERE reject = ?"
        if (row := database.execute(query, (reject.position,)).fetchone()) is None:
            return None
        state, times, lacking, number, is_undated = row
        dismissal = next((entry for entry in self._journal.of_rejects if entry.number == number), None)
        windows = [Span(*span) for span in json.loads(lacking)]
        return Item(reject, State(state), json.loads(times), windows, dismissal, bool(is_undated))


def _has_open(database: sqlite3.Connection) -> bool:
    return database.execute("SELECT 1 FROM items WHERE state = ?", (State.OPEN,)).fetchone() is not None


def _is_open(database: sqlite3.Connection, reject: Reject) -> bool:
    query = "SELECT 1 FROM items WHERE reject = ? AND state = ?"
    return database.execute(query, (reject.position, State.OPEN)).fetchone() is not None


def _settle(database: sqlite3.Connection, reject: Reject, state: State) -> None:
    database.execute("UPDATE items SET state = ? WHERE reject = ?", (state, reject.position))


def _settle_repeated(database: sqlite3.Connection) -> None:
    """A record that fails again is one item. Its rejects may be in any partitions, so their order tells nothing."""
    for position, content in database.execute("SELECT reject, content FROM copies"):
        _settle_copied(database, position, content)
    states = {"replayed": State.REPLAYED, "open": State.OPEN, "dismissed": State.DISMISSED}
    database.execute(_KEEP_ONE_OF_A_RECORD, states)


def _settle_copied(database: sqlite3.Connection, position: str, content: bytes) -> int:
    """Settle the open reject of which a replay has sent a copy. Returns 1 if there is one, else 0."""
    query = "UPDATE items SET state = ? WHERE reject = ? AND content = ? AND state = ?"
    return database.execute(query, (State.REPLAYED, position, content, State.OPEN)).rowcount
