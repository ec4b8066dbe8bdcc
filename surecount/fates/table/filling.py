"""Put records into the table of fates, each with what some rules make of it."""

from __future__ import annotations

import os
import weakref
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any, BinaryIO, Self

import numpy as np
from confluent_kafka import Message

from surecount.audit.outputs.contents import headers_of
from surecount.audit.records.plans import AggregatePlan
from surecount.fates.records.batches import Batch
from surecount.fates.records.events import Question
from surecount.fates.records.judging import Judge, PlacedEvents
from surecount.fates.records.topics import Topics, refusal_of
from surecount.fates.table import accounts, journal_rows
from surecount.fates.table.accounts import JOB
from surecount.fates.table.database import Database, packed
from surecount.fates.table.journal_rows import PackIds
from surecount.fates.table.places import MAX_OFFSET, OFFSET_BITS, Places
from surecount.history.dropped import KEPT, UNREAD, Int64s
from surecount.history.journal.entries import Recount
from surecount.history.journal.log import Journal
from surecount.history.kept import CommittedFates
from surecount.history.log import Offsets

_LOOKED_UP_AT_ONCE = 50_000
_NO_OFFSETS: Offsets = {}


@dataclass(frozen=True)
class LocatedRecords:
    """Records of one topic by columns, with the places of their positions and their origins.

    ``is_input`` says that the aggregate job reads the topic. Only rejects have ``refusals``: reason and detail.
    """

    batch: Batch
    places: Int64s
    origins: Int64s
    is_raw: bool = False
    is_input: bool = False
    refusals: list[str] | None = None
    watermarks: list[int | None] | None = None


class FateTable:
    """The records of one command, and the ``journal``. Of its recounts, it applies only the given ones.

    - ``aggregates``: those whose events are stored; None for all. ``question`` marks the events that it asks for.
    - ``pack_ids``: spells the void ids like the ids that :meth:`add` is given.
    - ``with_near``: whether to find out where a record would belong that does not count. That decodes it again.
    - ``with_values``: whether to keep the records' values, for :meth:`value`.

    Its methods raise SurecountError. It is deleted by ``close``, with this object, or at exit.
    """

    def __init__(
        self,
        topics: Topics,
        journal: Journal,
        recounts: Sequence[Recount],
        aggregates: Collection[str] | None = None,
        question: Question | None = None,
        pack_ids: PackIds = packed,
        *,
        with_near: bool = True,
        with_values: bool = True,
    ) -> None:
        self.topics, self.recounts, self._aggregates, self._question = topics, recounts, aggregates, question
        self.database, self.places = Database(accounts.TABLES), Places(topics)
        self.plans: list[AggregatePlan] = []
        """What the column ``plan`` stands for."""
        self.additions = 0
        """It grows with all that can change an account."""
        self.rows = 0
        """The number of records and events that it has."""
        self._records = self._events = self._looked_up = 0
        self._last_places: dict[int, int] = {}
        self._may_repeat, self._with_near, self._with_values = False, with_near, with_values
        # DuckDB holds thousands of values at once, which would exceed its memory if they are large.
        with self.database.guarded():
            self._values = (self.database.folder / "values").open("w+b")
        self.close = weakref.finalize(self, _close, self._values, self.database)
        journal_rows.add_entries(self.database, self.places, journal, recounts, pack_ids)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def located(self, messages: Sequence[Message], batch: Batch) -> LocatedRecords:
        """Consecutive records of one partition, which ``batch`` has, too."""
        topics, topic = self.topics, messages[0].topic() or ""
        read = topics.origins_of(messages)
        return LocatedRecords(
            batch,
            self.places.of_offsets((topic, messages[0].partition() or 0), read.offsets),
            self.places.of_origins(read.sources, read.stated_offsets),
            topic in topics.raw,
            topic in topics.inputs,
            [refusal_of(headers_of(message)) for message in messages] if topic == topics.rejects else None,
            read.watermarks if topic == topics.clean else None,
        )

    def add(
        self, records: LocatedRecords, judges: Mapping[int, Judge], ids: list[bytes | None] | None = None
    ) -> Int64s:
        """Add records, and return their numbers.

        ``judges`` are by the number of a recount, or ``JOB``. ``ids`` replace those that they read.
        """
        batch, size = records.batch, len(records.places)
        for judge in judges.values():  # first, so that a function that fails leaves no half of a record behind
            batch.judged(judge.truth)
        numbers = np.arange(self._records, self._records + size)
        self._records, self.rows, self.additions = self._records + size, self.rows + size, self.additions + 1
        self._note_order(records.places)
        of_job: dict[str, Any] = {"event_id": ids, "is_accepted": False, "has_events": False, "time_ms": 0}
        for recount, judge in judges.items():
            verdicts = _verdicts(judge, batch, ids)
            has_events, times = self._add_events(numbers, recount, judge, batch)
            if recount == JOB:
                of_job = verdicts | {"has_events": has_events, "time_ms": times}
            else:
                self.database.insert("recounted", size, record=numbers, recount=recount, **verdicts)
        self.database.insert(
            "records",
            size,
            record=numbers,
            place=records.places,
            origin=records.origins,
            kafka_ms=np.array(batch.timestamps, np.int64),
            watermark=records.watermarks,
            refusal=records.refusals,
            is_raw=records.is_raw,
            is_input=records.is_input,
            is_copy=records.is_input and self.topics.pipeline.is_inline,
            **of_job,
            **(self._stored(batch) if self._with_values else {}),
        )
        return numbers

    def add_refusals(self, rejects: Sequence[Message]) -> None:
        """Add what the rejects of one partition say of their raw records, without their own records."""
        read, refusals = self.topics.origins_of(rejects), [refusal_of(headers_of(reject)) for reject in rejects]
        origins = self.places.of_origins(read.sources, read.stated_offsets)
        self.database.insert("refusals", len(rejects), origin=origins, refusal=refusals)
        self.additions += 1

    def forget_records(self) -> None:
        """Begin again with other records."""
        if self.additions:
            self.database.empty("records", "recounted", "events", "dropped")
        self.additions, self.rows, self._last_places = 0, 0, {}

    def give_up(self, refusals: Iterable[tuple[int, str]]) -> None:
        """Note the places at which a job has rejected records, whatever its rules say of them."""
        for refusal in refusals:
            self.database.append("given_up", [refusal])
            self.additions += 1

    def value(self, at: int, size: int) -> bytes | None:
        """The value of a record, by its columns ``value_at`` and ``value_bytes``."""
        return None if size < 0 else os.pread(self._values.fileno(), size, at)

    def look_up(self, fates: CommittedFates) -> None:
        """Ask the list of dropped records for the copies of which it has not told yet.

        Call it between two passes, since it reads with the same consumer. Without it, each valid copy was kept.
        """
        database = self.database
        # The job may since have read what it had not read at the last call.
        database.run(f"""
            CREATE OR REPLACE TABLE undecided AS
            SELECT place FROM records WHERE is_copy AND record >= {self._looked_up}
            UNION ALL SELECT place FROM dropped WHERE code = {UNREAD};
            DELETE FROM dropped WHERE code = {UNREAD} OR place IN (FROM undecided)
        """)
        self._looked_up = self._records
        distinct = "DISTINCT" if self._may_repeat else ""
        for page in database.pages(f"SELECT {distinct} place FROM undecided ORDER BY place", _LOOKED_UP_AT_ONCE):
            listed = np.array([place for (place,) in page], np.int64)
            for places in np.split(listed, np.flatnonzero(np.diff(listed >> OFFSET_BITS)) + 1):
                codes = fates.of(self.places.position(int(places[0]))[:2], places & MAX_OFFSET)
                rows = np.flatnonzero(codes != KEPT)  # nearly all are kept, so only the others are stored
                database.insert("dropped", len(rows), place=places[rows], code=codes[rows])

    def locate_cuts(self, counted: Offsets = _NO_OFFSETS, ingested: Offsets = _NO_OFFSETS) -> None:
        """Fill ``parts`` and ``cuts`` for all places so far. The jobs have committed ``counted`` and ``ingested``."""
        self.database.replace("parts", journal_rows.part_rows(self.places, self.topics, counted, ingested))
        if self.recounts:
            self.database.replace("cuts", journal_rows.cut_rows(self.places, self.topics, self.recounts))

    def gather_stories(self) -> None:
        """Make ``stories``, and with recounts ``rereads`` and ``chosen``. Locate the cuts first."""
        with self.database.guarded():
            self._values.flush()
        if self._may_repeat:  # a record that was read twice would count twice
            self.database.run(
                "DELETE FROM records WHERE record NOT IN (SELECT min(record) FROM records GROUP BY place, origin)"
            )
        self.database.run(accounts.STORIES + (accounts.REREADS if self.recounts else ""))

    def book(
        self, counted: Offsets = _NO_OFFSETS, ingested: Offsets = _NO_OFFSETS, fates: CommittedFates | None = None
    ) -> None:
        """Make the view ``accounts`` for all records so far."""
        if fates is not None:
            self.look_up(fates)
        self.locate_cuts(counted, ingested)
        self.gather_stories()
        by_recounts = accounts.BY_RECOUNTS if self.recounts else accounts.WITHOUT_RECOUNTS
        self.database.run(accounts.BY_JOBS + by_recounts + accounts.BY_VOIDS)

    def _note_order(self, places: Int64s) -> None:
        """A search may read a record again. While each partition only advances, none has to be looked for."""
        part = int(places[0]) >> OFFSET_BITS
        self._may_repeat |= int(places[0]) <= self._last_places.get(part, -1)
        self._last_places[part] = int(places[-1])

    def _stored(self, batch: Batch) -> dict[str, Any]:
        sizes = np.array([-1 if value is None else len(value) for value in batch.values], np.int64)
        room = np.maximum(sizes, 0)
        with self.database.guarded():
            begins = self._values.tell() + np.cumsum(room) - room
            self._values.write(b"".join(filter(None, batch.values)))
        headers = batch.schema_headers() if batch.envelopes else None
        return {"value_at": begins, "value_bytes": sizes, "schema_header": headers}

    def _add_events(self, numbers: Int64s, recount: int, judge: Judge, batch: Batch) -> tuple[Any, Int64s]:
        """Returns whether each record has an event that counts, and its latest time."""
        has_events, times = np.zeros(len(numbers), bool), np.zeros(len(numbers), np.int64)
        for placed in judge.placed(batch, self._aggregates, with_near=self._with_near):
            if not (size := len(placed.records)):
                continue
            has_events[placed.records] |= placed.counts
            np.maximum.at(times, placed.records, placed.times)
            self.database.insert(
                "events",
                size,
                event=np.arange(self._events, self._events + size),
                record=numbers[placed.records],
                recount=recount,
                aggregate=placed.plan.name,
                plan=self._number_of(placed.plan),
                key=_packed_keys(placed),
                start_ms=placed.starts,
                end_ms=placed.ends,
                time_ms=placed.times,
                amounts=_packed_amounts(placed) if placed.counts else None,
                is_asked=True if self._question is None else _are_asked(self._question, placed),
            )
            self._events, self.rows = self._events + size, self.rows + size
        return has_events, times

    def _number_of(self, plan: AggregatePlan) -> int:
        for number, known in enumerate(self.plans):
            if known is plan:
                return number
        self.plans.append(plan)
        return len(self.plans) - 1


def amount_names(plan: AggregatePlan) -> list[str]:
    """The fields in the column ``amounts``. They are sorted, so that rules with the same values give the same bytes."""
    return sorted({measure.field.name for measure in plan.measures})


def _packed_amounts(placed: PlacedEvents) -> list[bytes]:
    columns = [placed.values[name] for name in amount_names(placed.plan)]
    return packed(zip(*columns, strict=True) if columns else [()] * len(placed.records))


def _packed_keys(placed: PlacedEvents) -> list[bytes]:
    """Most questions are for one key, which is then packed once."""
    keys = [key for key, _ in groupby(placed.keys)]
    return packed(keys) * len(placed.keys) if len(keys) == 1 else packed(placed.keys)


def _are_asked(question: Question, placed: PlacedEvents) -> Any:
    names = [field.name for field in placed.plan.keys]
    of_keys = {key: question.has_key(names, key) for key in {*placed.keys}}
    has_key = np.array([*map(of_keys.__getitem__, placed.keys)], bool)
    return has_key & (question.begin <= placed.starts) & (placed.starts < question.end)


def _verdicts(judge: Judge, batch: Batch, ids: list[bytes | None] | None) -> dict[str, Any]:
    judged = batch.judged(judge.truth)
    if ids is None:
        read = judge.ids(batch, judged)
        present = iter(packed(filter(None, read)))
        ids = [next(present) if event_id else None for event_id in read]
    reasons = [*map(judged.rejected.get, range(len(batch.values)))] if judged.rejected else None
    return {"event_id": ids, "reason": reasons, "is_accepted": judged.accepted}


def _close(values: BinaryIO, database: Database) -> None:
    try:
        values.close()
    finally:
        database.close()
