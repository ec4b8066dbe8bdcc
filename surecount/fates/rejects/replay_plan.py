"""Decide on every reject before a replay writes: to send it, to leave it out, or to withhold it.

A reject is *withheld* if nothing shows that a replay would count its event only once. It stays open, and an entry of
the journal keeps all later replays from sending it. The decisions are in a temporary database on disk.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.transactional_producer import Record
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.fates.rejects.amended import Amended, is_void, is_wholly_recounted, open_amended
from surecount.fates.rejects.covered import Coverage, EntryDraft
from surecount.fates.rejects.duplicates import REPEATED, Duplicates, open_duplicates, parts
from surecount.fates.rejects.event_times import EventTimes
from surecount.fates.rejects.reading import Reject, read
from surecount.fates.rejects.reset_clocks import RESET_CLOCK_MS, before_newest_ms
from surecount.fates.rejects.targets import LeftOutError
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Dismiss, Span, Withhold
from surecount.history.journal.log import Journal
from surecount.history.log import OnProgress
from surecount.history.versions import History
from surecount.model.config import Pipeline

_TABLES = """
PRAGMA journal_mode = OFF;
CREATE TABLE left_out (reject PRIMARY KEY, why, is_final) WITHOUT ROWID;
"""
_RESET_CLOCK = "its event time is over 400 days before that of the newest records, so its clock may be wrong"


class LeftOut(NamedTuple):
    """Why a reject is not sent. If that ``is_final``, the offset of its reason moves past it."""

    why: str
    is_final: bool = False


class ReplayPlan:
    """The decisions on the rejects in some ``ranges``. ``record_of`` raises LeftOutError for one that is not chosen.

    After :meth:`decide`, ``withheld`` has the rejects for a new entry, and ``whys`` their explanations. ``recounts``
    are the commands that count some of them. ``has_earlier`` says whether an earlier replay has withheld others.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        journal: Journal,
        ranges: Ranges,
        record_of: Callable[[Reject], Record],
        database: sqlite3.Connection,
        on_progress: OnProgress,
    ) -> None:
        self._pipeline, self._journal, self._ranges = pipeline, journal, ranges
        self._record_of, self._database, self._on_progress = record_of, database, on_progress
        self._times, self._aggregates = EventTimes(pipeline), pipeline.spec().aggregates
        self._to_recount: dict[str, Span] = {}
        self.withheld = EntryDraft(pipeline, ranges)
        self.whys: set[str] = set()
        self.recounts: list[str] = []
        self.has_earlier = False
        database.executescript(_TABLES)

    def rejects(self) -> Iterator[Reject]:
        """Read all the rejects."""
        return read(self._pipeline.kafka, self._ranges, self._on_progress)

    def left_out(self, reject: Reject) -> LeftOut | None:
        """Return why a reject is not sent, or None."""
        query = "SELECT why, is_final FROM left_out WHERE reject = ?"
        row = self._database.execute(query, (reject.position,)).fetchone()
        return None if row is None else LeftOut(row[0], bool(row[1]))

    def decide(self, history: History | None) -> None:
        """Search for the events of the rejects. Raises SurecountError if something keeps it from looking."""
        pipeline = self._pipeline
        self._leave_out_covered()
        with (
            open_duplicates(pipeline, history) as duplicates,
            open_amended(resolved(pipeline), self._journal, history) as amended,
        ):
            if pipeline.deduplicates:
                duplicates.search(
                    self.rejects(), lambda reject: self._target(reject) == pipeline.topics.replay, self._on_progress
                )
            amended.search(self.rejects(), lambda reject: self._target(reject) is not None, self._on_progress)
            targets: set[str] = set()
            for part in parts(self.rejects()):
                targets |= self._decide_part(part, duplicates, amended)
            self.recounts = amended.needed_recounts()
            self.recounts += [f"run `{recount_command(span)}`" for span in self._to_recount.values()]
            gaps = [*(duplicates.gaps if pipeline.topics.replay in targets else ()), *(amended.gaps if targets else ())]
        if gaps:
            raise SurecountError(
                f"the rejects cannot be checked for events that count already: {'; '.join(gaps)}",
                "let the jobs run, use their pipeline file and the rights that `surecount acls PIPELINE` prints, and "
                "run the same command again",
            )

    def _leave_out_covered(self) -> None:
        """Leave out what the journal has dismissed or withheld."""
        if not self._journal.of_rejects:
            return
        dismissed, withheld = (Coverage(self._pipeline, self._journal, kind) for kind in (Dismiss, Withhold))
        for part in parts(self.rejects()):
            times = self._times.of(part) if dismissed.needs_times or withheld.needs_times else [[]] * len(part)
            for reject, its_times in zip(part, times, strict=True):
                if entry := dismissed.entry_of(reject, its_times):
                    self._leave_out(reject, LeftOut(f"{entry.id} has written it off"))
                elif entry := withheld.entry_of(reject, its_times):
                    self._leave_out(reject, LeftOut(f"{entry.id} keeps it from replays"))
                    self.has_earlier = True

    def _target(self, reject: Reject) -> str | None:
        if self.left_out(reject) is None:
            with suppress(LeftOutError):
                return self._record_of(reject).topic
        return None

    def _decide_part(self, part: list[Reject], duplicates: Duplicates, amended: Amended) -> set[str]:
        """Decide on some rejects, and return the topics of those that are to be sent or withheld."""
        targets, withheld = set[str](), list[tuple[Reject, bool]]()
        of_reset_clocks = self._of_reset_clocks([reject for reject in part if self._target(reject) is not None])
        for reject in part:
            if (target := self._target(reject)) is None:
                continue
            duplicate = duplicates.explain(reject)
            is_counted = duplicate not in (None, REPEATED)
            amendment = amended.explain(reject, is_counted=is_counted)
            if is_counted or (amendment and (is_void(amendment) or is_wholly_recounted(amendment))):
                # A later replay might not find its event any more.
                self._leave_out(reject, LeftOut(amendment or duplicate or "", is_final=True))
                continue
            targets.add(target)
            unchecked = duplicates.unchecked(reject)
            is_reset = reject.position in of_reset_clocks
            if why := amendment or (unchecked and unchecked.why) or (_RESET_CLOCK if is_reset else ""):
                self._leave_out(reject, LeftOut(why, is_final=True))
                self.whys.add(why)
                withheld.append((reject, unchecked is not None and unchecked.can_be_recounted))
            elif duplicate:
                self._leave_out(reject, LeftOut(duplicate, is_final=True))
        times = self._times.of([reject for reject, _ in withheld])
        for (reject, can_be_recounted), its_times in zip(withheld, times, strict=True):
            self.withheld.add(reject, its_times)
            if can_be_recounted:
                self._note_recount(its_times)
        return targets

    def _of_reset_clocks(self, rejects: list[Reject]) -> set[str]:
        """The positions of the rejects whose event time is far too old."""
        chosen = [reject for reject in rejects if reject.reason != BEYOND_HORIZON]  # the user has named this reason
        times = zip(chosen, map(max, self._times.of(chosen)), strict=True)
        old = [(reject, time_ms) for reject, time_ms in times if time_ms < reject.written_ms - RESET_CLOCK_MS]
        return {reject.position for reject, time_ms in old if time_ms < self._earliest_ms}

    @cached_property
    def _earliest_ms(self) -> int:
        return before_newest_ms(self._pipeline)

    def _note_recount(self, times: list[int]) -> None:
        for aggregate in self._aggregates:
            begin, end = (
                window_bounds.start(aggregate.window, min(times)),
                window_bounds.end(aggregate.window, max(times)),
            )
            known = self._to_recount.get(aggregate.name, Span(aggregate.name, begin, end))
            self._to_recount[aggregate.name] = Span(aggregate.name, min(known.begin, begin), max(known.end, end))

    def _leave_out(self, reject: Reject, left_out: LeftOut) -> None:
        self._database.execute("INSERT INTO left_out VALUES (?, ?, ?)", (reject.position, *left_out))
