"""Compare the account that each record has with the one that new rules give it."""

from __future__ import annotations

import pickle
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import IO, NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.decoding.columns import Bools, Int64s
from surecount.engine.windowing import window_bounds
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import origin_text
from surecount.fates.records.topics import Topics, batch_of
from surecount.fates.rejects.covered import Dismissals
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import Reject
from surecount.history.journal.entries import EventId, Origin, Span
from surecount.history.journal.log import Journal
from surecount.history.kept import without_markers
from surecount.history.log import KafkaLog, OnProgress
from surecount.model.config import Pipeline
from surecount.model.headers import TIMESTAMP_HEADER
from surecount.model.spec import FOREVER, MAX_EVENT_TIME_MS, Aggregate
from surecount.operate.amend.moves.counters import Counter, Counters
from surecount.operate.amend.moves.job_facts import JobFacts, JobOutcome
from surecount.operate.amend.moves.new_rejects import NewRejects
from surecount.operate.amend.moves.summary import MOST_EXAMPLES, Cause, Move, Moves
from surecount.operate.amend.moves.verdicts import Verdicts, are_in, emptied
from surecount.operate.amend.totals import Cell


@dataclass(frozen=True, kw_only=True)
class MoveSearch:
    """Finds the moves among some records of the generation ``old``, which has the ``journal``.

    - ``present``: the new rules. ``spans``: the windows that they are to count.
    - ``left_out``: the origins that no rules count, besides void ones.
    - ``new_rejects``: gets the records that become rejects. A rebuild has none, since its job writes them.
    """

    old: Pipeline
    journal: Journal
    counters: Counters
    job: JobFacts
    present: EngineJudge
    spans: Sequence[Span]
    stretches: Sequence[Ranges]
    left_out: frozenset[Origin] = frozenset()
    new_rejects: NewRejects | None = None
    on_progress: OnProgress = lambda _done, _total: None

    def run(self) -> Moves:
        """Read the records. Raises SurecountError."""
        moves = Moves()
        with tempfile.TemporaryFile() as dismissed:
            for part in self._parts():
                _Comparison(self, part, moves, dismissed).run()
            self._add_revived(moves, dismissed)
        return moves

    @cached_property
    def topics(self) -> Topics:
        """The topics of the old generation."""
        return Topics(self.old.with_found({topic for stretch in self.stretches for topic, _ in stretch}))

    @cached_property
    def dismissals(self) -> Dismissals:
        """What the journal has written off."""
        return Dismissals(self.journal)

    @cached_property
    def names(self) -> list[str]:
        """The aggregates of the spans that the new rules have."""
        return [name for name in dict.fromkeys(span.aggregate for span in self.spans) if name in self.present.plans]

    @cached_property
    def filters(self) -> EngineJudge:
        """The new rules with only the filters of those aggregates. They tell whether a reject concerns them."""
        spec = self.present.spec
        bare = tuple(Aggregate(name, (), (), 1, spec.by_name[name].where) for name in self.names)
        return EngineJudge(self.old, replace(spec, aggregates=bare, checks=(), event_id=(), max_ahead_ms=FOREVER))

    def _parts(self) -> Iterator[_Part]:
        with closing(KafkaLog(self.old.kafka)) as log:
            for stretch in self.stretches:
                for runs in log.scan(stretch, self.on_progress):
                    for run in runs:
                        yield from self._parts_of(run)

    def _parts_of(self, run: Run) -> Iterator[_Part]:
        at, messages = run
        if at[0] == self.old.topics.replay:
            messages = without_markers(messages)
        for records, counters in self.counters.split(Run(at, messages)) if messages else ():
            judges = [self.present, *(counter.judge for counter in counters)]
            batch = batch_of(self.topics, records, with_envelopes=any(judge.spec.reads_envelopes for judge in judges))
            by_job = Verdicts(counters[0].judge, batch)
            yield _Part(records, batch, counters, by_job, self.job.of(at, records, by_job))

    def _add_revived(self, moves: Moves, dismissed: IO[bytes]) -> None:
        """A dismissed reject does not count if the job has counted another copy of its event: that one stays."""
        ids = {record.event_id for record in _loaded(dismissed)} - {None}
        counted: set[EventId | None] = set()
        origins = {record.origin for record in _loaded(dismissed)}
        for part in self._parts() if ids else ():
            is_valid = part.by_job.accepted & part.batch.judged(self.present.truth).accepted
            rows = np.flatnonzero(is_valid & ~part.outcome.rejected & ~part.outcome.dropped).tolist()
            for row, event_id in zip(rows, self.present.ids(part.batch.only(rows)) if rows else (), strict=True):
                if event_id in ids and self.topics.origin_of(part.messages[row]) not in origins:
                    counted.add(event_id)
        for record in _loaded(dismissed):
            if record.event_id not in counted:
                moves.add(Cause(Move.REVIVED, record.dismissal), [record.time_ms], [self.named(record.origin)])

    def named(self, origin: Origin) -> str:
        """An origin as commands take it."""
        return origin_text(origin, with_pathway=len(self.old.pathways) > 1)


class _Part(NamedTuple):
    """Consecutive records with the same ``counters``, and what the job has made of them."""

    messages: list[Message]
    batch: Batch
    counters: list[Counter]
    by_job: Verdicts
    outcome: JobOutcome


class _Dismissed(NamedTuple):
    """A dismissed reject that the new rules accept, and the id of the entry that has written it off."""

    origin: Origin
    event_id: EventId | None
    time_ms: int
    dismissal: str


def _loaded(file: IO[bytes]) -> Iterator[_Dismissed]:
    file.seek(0)
    with suppress(EOFError):
        while True:
            yield pickle.load(file)


class _Comparison:
    """Finds the moves of one part. A record makes one at most: the first that is found."""

    def __init__(self, search: MoveSearch, part: _Part, moves: Moves, dismissed: IO[bytes]) -> None:
        self._search, self._part, self._moves, self._dismissed = search, part, moves, dismissed
        self._now = Verdicts(search.present, part.batch)
        size = len(part.messages)
        self._is_decided: Bools = np.zeros(size, bool)
        self._has_counted: Bools = np.zeros(size, bool)
        self._was_rejected: Bools = np.zeros(size, bool)
        self._was_filtered: Bools = np.zeros(size, bool)
        self._counts_now: Bools = np.zeros(size, bool)
        for name in search.names:
            self._counts_now |= self._now.events(name, search.spans) > 0

    def run(self) -> None:
        part, now = self._part, self._now
        # 1. The records that have counted. Windows of different aggregates may have different counters.
        for counter in part.counters:
            if counter.spans:
                self._compare_with(counter)
        self._add(Move.REJECTED, self._is_wanted_reject & part.outcome.unexplained & self._is_in(part.counters[0]))
        # 2. The others.
        comes_in = self._counts_now & ~self._has_counted
        self._note_dismissed(comes_in & self._was_rejected)
        self._add(Move.TAKEN_IN, comes_in & self._was_rejected)
        self._add(Move.ADMITTED, comes_in & self._was_filtered)
        self._add(Move.CLEARED, self._was_rejected & ~self._has_counted & ~now.accepted & ~now.rejected)
        self._add(Move.EXPOSED, self._is_wanted_reject & self._was_filtered & ~self._was_rejected)

    def _compare_with(self, counter: Counter) -> None:
        search, now, outcome = self._search, self._now, self._part.outcome
        was = Verdicts(counter.judge, self._part.batch)
        is_in_numbers, is_rejected = was.accepted, was.rejected
        if counter.recount is None:
            is_in_numbers, is_rejected = was.accepted & ~outcome.rejected & ~outcome.dropped, outcome.rejected
        is_own = self._is_in(counter)
        self._was_rejected |= is_own & is_rejected
        self._was_filtered |= is_own & ~was.accepted & ~was.rejected & ~is_rejected

        # A record is rejected for all aggregates, also for one that is new and has never counted it.
        has_counted = is_in_numbers & are_in(was.times, counter.spans)
        self._add(Move.REJECTED, has_counted & self._is_wanted_reject, was.times)
        names = [*dict.fromkeys(span.aggregate for span in counter.spans if span.aggregate in search.names)]
        for name in names:
            if name in counter.judge.plans:
                self._compare_in(name, counter, was, is_in_numbers)
            else:
                self._moves.touch_all(name)
        if counter.judge.plans.keys() - now.judge.plans.keys() and set(names) - counter.judge.plans.keys():
            # An aggregate has taken the place of another, perhaps under a new name.
            self._add(Move.FILTERED, has_counted & ~now.accepted & ~now.rejected, was.times, "all aggregates")

    def _compare_in(self, name: str, counter: Counter, was: Verdicts, is_in_numbers: Bools) -> None:
        now, spans = self._now, self._search.spans
        before = was.events(name, counter.spans) * is_in_numbers
        anywhere, inside = now.events(name), now.events(name, spans)
        self._has_counted |= before > 0
        if counter.judge is now.judge:
            return
        is_lost = before > anywhere
        self._add(Move.REJECTED, is_lost & now.rejected, was.times)
        self._add(Move.FILTERED, is_lost & ~now.rejected, was.times, name)

        fields = [field for field in was.fields(name) if field in now.fields(name)]
        old, new = was.values(name, fields), now.values(name, fields)
        differs: Bools = old != new
        is_changed = (before > 0) & (anywhere > 0) & differs
        by_field = defaultdict(list)
        for row in np.flatnonzero(is_changed).tolist():
            if (field := emptied(old[row], new[row], fields)) is not None:
                by_field[field].append(row)
        for field, rows in by_field.items():
            self._add(Move.EMPTIED, np.isin(np.arange(len(old)), rows), was.times, field)

        # An event that leaves the recounted windows is in no number, and one that enters them may be in two.
        is_shifted = (before > 0) & (inside < np.minimum(before, anywhere))
        if counter.recount is None:
            is_shifted |= self._come_from_outside(name, was, is_in_numbers & (inside > 0))
        self._add(Move.SHIFTED, is_shifted, np.minimum(was.times, now.times))
        self._add(Move.CHANGED, is_changed, was.times)
        self._add(Move.ADMITTED, is_in_numbers & (was.events(name) == 0) & (now.events(name, counter.spans) > 0))
        self._touch(name, was, differs & ((before > 0) | (inside > 0)))

    def _come_from_outside(self, name: str, by_job: Verdicts, chosen: Bools) -> Bools:
        """The chosen records that are in a window which is not recounted, unless a recount has taken them out there."""
        search = self._search
        is_outside = chosen & (by_job.events(name) > by_job.events(name, search.spans))
        window = by_job.judge.spec.by_name[name].window
        for row in np.flatnonzero(is_outside).tolist():
            recount = search.journal.recount_of(name, window_bounds.start(window, int(by_job.times[row])))
            if recount is not None:
                judge = search.counters.judge_of_recount(recount)
                is_outside[row] = Verdicts(judge, self._part.batch).times[row] != self._now.times[row]
        return is_outside

    def _touch(self, name: str, was: Verdicts, is_changed: Bools) -> None:
        """Note the keys and windows whose sets of distinct values may now differ from those of the job."""
        sets = {measure.field.name for measure in self._now.judge.spec.by_name[name].with_sets}
        if sets - {measure.field.name for measure in was.judge.spec.by_name[name].with_sets}:
            self._moves.touch_all(name)
        if not (sets and is_changed.any()) or self._moves.are_all_touched(name):
            return
        batch = self._part.batch.only(np.flatnonzero(is_changed).tolist())
        for judge in (was.judge, self._now.judge):
            cells = {(event.start, event.end, event.key) for _, event in judge.events(batch, [name])}
            names = [field.name for field in judge.plans[name].keys]
            for start, end, key in cells:
                self._moves.touch(Cell.of(name, start, end, dict(zip(names, key, strict=True))))

    @cached_property
    def _by_filters(self) -> tuple[Bools, Int64s]:
        """Whether each new reject concerns the recounted aggregates, and the best time that each record has."""
        part, now = self._part, self._now
        is_wanted = np.zeros(len(part.messages), bool)
        times = np.clip(np.array(part.batch.timestamps, np.int64), 0, MAX_EVENT_TIME_MS - 1)
        for verdicts in (part.by_job, now):
            times[verdicts.accepted] = verdicts.times[verdicts.accepted]
        if len(rows := np.flatnonzero(now.rejected)):
            bare = Verdicts(self._search.filters, part.batch.only(rows.tolist()))
            is_wanted[rows] = bare.accepted | bare.rejected
            times[rows[bare.accepted]] = bare.times[bare.accepted]
        return is_wanted, times

    @property
    def _is_wanted_reject(self) -> Bools:
        return self._by_filters[0]

    def _is_in(self, counter: Counter) -> Bools:
        return are_in(self._by_filters[1], counter.spans)

    def _undecided(self, chosen: Bools) -> list[int]:
        """The rows of the chosen records that have made no move yet, and are not void."""
        search, part = self._search, self._part
        if not (rows := np.flatnonzero(chosen & ~self._is_decided).tolist()):
            return []
        void = np.zeros(len(rows), bool)
        if search.left_out or search.journal.void_origins:
            origins = [search.topics.origin_of(part.messages[row]) for row in rows]
            void |= [origin in search.left_out or origin in search.journal.void_origins for origin in origins]
        for judge in {part.by_job.judge, search.present} if search.journal.void_ids else ():
            void |= [event_id in search.journal.void_ids for event_id in judge.ids(part.batch.only(rows))]
        self._is_decided[np.array(rows)[void]] = True
        return [row for row, is_void in zip(rows, void.tolist(), strict=True) if not is_void]

    def _add(self, move: Move, chosen: Bools, times: Int64s | None = None, why: str = "") -> None:
        if not (rows := self._undecided(chosen)):
            return
        self._is_decided[rows] = True
        times = self._by_filters[1] if times is None else times
        if move not in (Move.REJECTED, Move.EXPOSED):
            self._moves.add(Cause(move, why), times[rows].tolist(), self._examples(rows))
            return
        details = dict(zip(rows, self._search.present.details(self._part.batch.only(rows)), strict=True))
        by_reason = defaultdict(list)
        for row in rows:
            by_reason[self._now.reasons[row]].append(row)
            if (new_rejects := self._search.new_rejects) is not None:
                new_rejects.add(self._as_reject(row), self._now.reasons[row], details[row], int(times[row]))
        for reason, alike in by_reason.items():
            self._moves.add(Cause(move, reason), times[alike].tolist(), self._examples(alike), details[alike[0]])

    def _note_dismissed(self, chosen: Bools) -> None:
        search = self._search
        rows = self._undecided(chosen) if search.dismissals else []
        for row, event_id in zip(rows, search.present.ids(self._part.batch.only(rows)) if rows else (), strict=True):
            record, time_ms = self._as_reject(row), int(self._now.times[row])
            if (entry := search.dismissals.of_record(record, self._part.by_job.reasons.get(row), time_ms)) is not None:
                pickle.dump(_Dismissed(record.stated_origin, event_id, time_ms, entry.id), self._dismissed)
                self._is_decided[row] = True

    def _examples(self, rows: list[int]) -> list[str]:
        search = self._search
        return [search.named(search.topics.origin_of(self._part.messages[row])) for row in rows[:MOST_EXAMPLES]]

    def _as_reject(self, row: int) -> Reject:
        message, pipeline = self._part.messages[row], self._search.topics.pipeline
        if message.topic() != pipeline.topics.replay:
            return as_rejected(pipeline, message)
        record = Reject.of(message)  # a replay states its origin
        others = [header for header in record.headers if header[0] != TIMESTAMP_HEADER]
        return replace(record, headers=(*others, (TIMESTAMP_HEADER, b"%d" % self._part.batch.timestamps[row])))
