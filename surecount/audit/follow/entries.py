"""Prove the entries of the journal as they come, and watch the outputs that follow."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from surecount._util import clock
from surecount._util.wording import plural
from surecount.audit.books.differences import Difference, Kind
from surecount.audit.count.running_count import RunningCount
from surecount.audit.count.state import Watch
from surecount.audit.follow.proven import Proven
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.proof import HIDDEN, Proof, prove
from surecount.audit.subtotals.store import Subtotals
from surecount.history.journal.entries import Close, Entry, OfRejects, Recount, Void
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError
from surecount.history.scope import Scope
from surecount.history.versions import ConfigVersion

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

SETTLING_MS = 10_000
"""`surecount void` gets this long, and three checkpoints, to take out copies that came at the same time."""
_LONGEST_WAIT_MS = 300_000
_PAUSE_MS, _PAUSE_FACTOR = 60_000, 10
"""A recount is proven again a minute after the last proof at the earliest, and after ten times its duration."""


class Entries:
    """The part of a continuous audit that concerns the journal. ``count`` returns its present count.

    ``on_period`` holds a statement against the digests of the windows. With ``is_indexed``, a proof reads only what can
    concern its entries.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        log: Log,
        count: Callable[[], RunningCount],
        on_period: Callable[[Close], Proven] = lambda _: Proven(),
        *,
        is_indexed: bool = False,
        subtotals: Subtotals | None = None,
    ) -> None:
        self._subtotals = subtotals
        self._pipeline, self._log, self._count = pipeline, log, count
        self._on_period, self._is_indexed = on_period, is_indexed

    def check(self, versions: Callable[[], Mapping[str, Sequence[ConfigVersion]]], now_ms: int) -> list[str]:
        """Report what is wrong with new entries and adjustments, and return notes. Raises SurecountError."""
        state, topic = self._count().journal, self._pipeline.journal_topics.journal
        seen = dict(state.adjustments)  # more may be read while entries are proven
        try:
            journal = self._log.journal()
            if seen.keys() - {entry.id for entry in journal.entries} - {*state.reported}:
                journal = self._log.journal(waits=True)
        except DamagedError as error:
            return self._once("journal_damaged", topic, error.message)
        if journal.is_hidden:
            return self._once("journal_damaged", topic, HIDDEN) if seen else []
        if len(journal.entries) < state.proven:
            return self._once(
                "journal_damaged", topic, f"it had {plural(state.proven, 'entries')}, and has {len(journal.entries)}"
            )
        self._check_numbers(journal, seen)
        ripe_ms = now_ms - SETTLING_MS - 3 * self._pipeline.checkpoint.interval
        new = journal.entries[state.proven :]
        is_young = any(isinstance(entry, Void) and entry.at > ripe_ms for entry in new)
        if is_young and abs(now_ms - new[0].at) < _LONGEST_WAIT_MS:
            return []
        is_rested = now_ms >= state.paused_until
        has_recount = any(isinstance(entry, Recount) for entry in new)  # it may have put a wrong one right
        again = {
            name: one.late
            for name, one in state.watched.items()
            if (has_recount if one.is_wrong else (is_rested or name.startswith("void-")) and one.late > one.checked)
        }
        if not (new or again):
            return []
        if not again and all(isinstance(entry, OfRejects) for entry in new):  # they change no number
            state.proven = len(journal.entries)
            return []
        known = versions()
        due = [entry for entry in journal.own if entry.id in again or entry.number > state.proven]
        return self._prove(known, again, now_ms, len(journal.entries), self._scope(due, known))

    def _scope(self, entries: Sequence[Entry], versions: Mapping[str, Sequence[ConfigVersion]]) -> Scope | None:
        """The windows of some entries. None for a void that does not tell them."""
        pipelines = [self._pipeline, *(version.pipeline for some in versions.values() for version in some)]
        longest = max(aggregate.windows.longest_ms for one in pipelines for aggregate in one.aggregate)
        watched, times = self._count().journal.watched, list[int]()
        for entry in entries:
            if isinstance(entry, Close):
                times += [entry.begin, entry.end]
                continue
            if not isinstance(entry, Recount | Void):
                return None
            times += [
                time for span in (entry.spans if isinstance(entry, Recount) else entry.settled) for time in span[1:]
            ]
            if isinstance(entry, Void):
                if len(entry.taken) < len(entry.ids) + len(entry.origins) or not (entry.taken or entry.settled):
                    return None
                events = [one.event_time for one in entry.taken]
                events += [watched[entry.id].begin, watched[entry.id].end] if entry.id in watched else []
                times += [time for at in events for time in (at - longest, at + 1)]
                # Settling also concerns the windows whose sets the job still has.
                if not entry.taken:
                    kept_ms = max(self._pipeline.source.horizon, longest)
                    times += [entry.cut.closed_until - kept_ms - longest, entry.cut.closed_until]
        return Scope.of(min(times), max(times), pipelines) if times and self._is_indexed else None

    def _prove(
        self,
        versions: Mapping[str, Sequence[ConfigVersion]],
        again: Mapping[str, int],
        now_ms: int,
        entries: int,
        scope: Scope | None,
    ) -> list[str]:
        state, began, read = self._count().journal, clock.monotonic(), self._outputs_read()
        proving = partial(
            prove,
            self._pipeline,
            self._log,
            versions,
            has_adjustments=False,
            proven=state.proven,
            is_part=True,
            again=again,
        )
        proof = proving(scope=scope, subtotals=self._subtotals)
        if scope and len(proof.journal.entries) > entries:
            return []  # the next check has a scope for the newest entry, too
        if (scope or self._subtotals) and proof.found.differences.count:
            proof = proving(scope=scope and scope.unindexed)
        new, covered = [entry for entry in proof.journal.own if entry.number > state.proven], set[str]()
        doubted = {one.entry for one in proof.books.unproven} if proof.books else set()
        for close in (one for one in new if isinstance(one, Close) and one.id in doubted - proof.found.wrong):
            proven = self._on_period(close)
            covered |= {close.id} if proven.rows == close.aggregates.keys() else set()
            for difference in proven.differences:
                proof.found.differs("period_differs", close.id, str(difference))
        self._count().report_all(proof.found.differences)
        if proof.books is None:
            return []
        took_ms = round((clock.monotonic() - began) * 1000)
        state.paused_until = now_ms + took_ms + max(_PAUSE_MS, _PAUSE_FACTOR * took_ms)
        self._watch(proof, again, has_read_more=self._outputs_read() != read)
        doubts = [one for one in proof.books.unproven if one.entry in {entry.id for entry in new} - covered]
        unproven = {one.entry for one in doubts}
        state.proven, state.unproven = len(proof.journal.entries), state.unproven + len(unproven)
        state.voided = -sum(count for void in proof.journal.voids for count in void.counts.values())
        state.reported += sorted(proof.found.wrong - {*state.reported})
        right = [entry.id for entry in new if entry.id not in {*unproven, *proof.found.wrong}]
        state.right = [entry for entry in (*state.right, *right) if entry not in proof.found.wrong]
        return [*(proof.found.notes if new else ()), *map(str, doubts), *(f"{entry} is proven" for entry in right)]

    def _outputs_read(self) -> int:
        topics = self._pipeline.topics.results, self._pipeline.topics.corrections
        return sum(offset for (topic, _), offset in self._count().positions.items() if topic in topics)

    def _watch(self, proof: Proof, again: Mapping[str, int], *, has_read_more: bool) -> None:
        """Note which recounts a later record can make wrong. Outputs that were read meanwhile are not checked."""
        state = self._count().journal
        for void in (void for void in proof.journal.voids if void.id in again):
            if state.watched[void.id].late == again[void.id]:
                del state.watched[void.id]
        for recount in proof.journal.recounts:
            if recount.id not in again and recount.number <= state.proven:
                continue
            if recount.id not in proof.found.taking_in:
                state.watched.pop(recount.id, None)
                continue
            begin, end = min(span.begin for span in recount.spans), max(span.end for span in recount.spans)
            watch = state.watched.setdefault(recount.id, Watch(begin, end, late=int(has_read_more)))
            watch.checked, watch.is_wrong = again.get(recount.id, 0), recount.id in proof.found.wrong

    def _check_numbers(self, journal: Journal, seen: Mapping[str, int]) -> None:
        """Find adjustments of no entry, and those that came after their entry was proven."""
        entries = {entry.id: entry for entry in journal.own if isinstance(entry, Recount | Void)}
        for name, number in seen.items():
            if (entry := entries.get(name)) is None:
                self._once("adjustment_unexpected", name, "adjustments name it, but the journal has no such entry")
            elif entry.number <= self._count().journal.proven and number > (stated := entry.adjustments.records):
                self._once(
                    "adjustment_unexpected", name, f"it has written {plural(stated, 'adjustments')}, but there are more"
                )

    def _once(self, kind: Kind, name: str, detail: str) -> list[str]:
        count = self._count()
        if name not in count.journal.reported:
            count.journal.reported.append(name)
            count.report(Difference(kind, f"{name}: {detail}", entry=name))
        return []
