"""Void events, and settle what earlier voids have left (docs/guides/corrections.md).

A void is one transaction: its entry in the journal, its adjustments, and a marker for each id, which tells ingest.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.answers.explain.trail import Trail
from surecount.cluster.flink.rest import Flink
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import EngineJudge
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.cuts.closed_until import closed_until
from surecount.history.evidence.input.lost_books import check_may_amend
from surecount.history.journal.entries import Cut, Span, Taken, Void
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import end_of_journal, read_journal
from surecount.history.journal.writing import append, retried
from surecount.history.outputs.measures import by_kind
from surecount.history.outputs.parsing import parse
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.fingerprints import fingerprints
from surecount.operate.amend.replays import check_no_replay
from surecount.operate.amend.totals import Cell
from surecount.operate.amend.void_copies import refused_copies
from surecount.operate.amend.void_measures import Change
from surecount.operate.amend.void_outlook import SETTLE, outlook
from surecount.operate.amend.void_request import MOST_REASON, Request, id_text, origin_text
from surecount.operate.amend.void_search import Targets, may_slip, search
from surecount.operate.amend.void_windows import Windows, marked_by_recounts, replaced, span_of
from surecount.operate.amend.weights import Weights

DEFAULT_WAIT_S = 60.0


@dataclass(frozen=True)
class Plan:
    """An entry of the journal with its adjustments. ``periods`` are the closed periods that they concern."""

    entry: Void
    targets: Targets
    changes: Mapping[Cell, Change]
    periods: tuple[str, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to write."""
        entry = self.entry
        return not (entry.ids or entry.origins or entry.ends_ids_of or self.changes or entry.settled)

    def adjustments(self) -> list[dict[str, Any]]:
        """For each key and window, the differences as JSON."""
        return [
            {
                "aggregate": cell.aggregate,
                "key": parse(cell.key),
                "start": to_rfc3339(cell.start),
                "end": to_rfc3339(cell.end),
                **change.difference.differences(),
                "open": cell.end > self.entry.cut.closed_until,
                "unsettled": by_kind(change.unsettled),
            }
            for cell, change in self.changes.items()
        ]


@dataclass(frozen=True)
class Voided:
    """The outcome of a void.

    - ``plans``: the entries that were written, or that a dry run would write. A second one settles the first.
    - ``already``: how many of the named events were void before.
    - ``unsettled``: the windows in which a min, max, latest or distinct may still have void events.
    - ``lasting``: those of them that cannot be settled, with what Kafka keeps.
    """

    plans: tuple[Plan, ...] = ()
    already: int = 0
    unsettled: tuple[Span, ...] = ()
    is_dry_run: bool = False
    lasting: tuple[Span, ...] = ()

    @property
    def entries(self) -> tuple[Void, ...]:
        """The entries of the journal."""
        return tuple(plan.entry for plan in self.plans)

    @property
    def may_stay(self) -> tuple[str, ...]:
        """The ids that have become void, but that a record which Kafka has deleted may keep in a total."""
        return tuple(id_text(event_id) for plan in self.plans for event_id in plan.targets.may_stay)

    def to_dict(self, pipeline: Pipeline) -> dict[str, Any]:
        """The JSON object of ``surecount void --json``."""
        entries = [
            {
                "id": plan.entry.id,
                "reason": plan.entry.reason,
                "ids": [*map(id_text, plan.entry.ids)],
                "not_found": [*map(id_text, plan.targets.unknown)],
                "origins": [origin_text(pipeline, origin) for origin in plan.entry.origins],
                "taken": [origin_text(pipeline, taken.origin) for taken in plan.entry.taken],
                "adjustments": plan.adjustments(),
                "periods": [*plan.periods],
            }
            for plan in self.plans
        ]
        unsettled = [
            {"aggregate": span.aggregate, "start": to_rfc3339(span.begin), "end": to_rfc3339(span.end)}
            | {"can_be_settled": span not in self.lasting}
            for span in self.unsettled
        ]
        return {
            "dry_run": self.is_dry_run,
            "entries": entries,
            "already": self.already,
            "unsettled": unsettled,
            "may_stay": [*self.may_stay],
        }


def _nothing(*_: object) -> None:
    pass


@dataclass(frozen=True)
class Voiding:
    """Voids events of one pipeline. Without ``flink``, its jobs are taken to run.

    - ``on_plan`` gets each plan before it is written, and may raise to prevent that.
    - ``on_status`` learns what the command waits for, ``on_progress`` how many offsets are read, of how many.
    - ``on_produced`` is called before each commit, for tests that end the process there.
    - ``is_rebuilding``: the generation is not yet the current one, and takes over earlier voids.
    """

    pipeline: Pipeline
    flink: Flink | None
    history: History | None
    timeout_s: float = 120.0
    is_dry_run: bool = False
    on_note: Callable[[str], object] = field(default=_nothing)
    on_plan: Callable[[Plan], object] = field(default=_nothing)
    on_status: Callable[[str], object] = field(default=_nothing)
    on_progress: Callable[[int, int], object] = field(default=_nothing)
    on_produced: Callable[[], object] = field(default=_nothing)
    is_rebuilding: bool = False

    def void(self, request: Request, wait_s: float = DEFAULT_WAIT_S) -> Voided:
        """Void events, then settle. Raises SurecountError."""
        plan = retried(lambda: self._attempt(request), self.on_note)
        own = () if plan.is_empty else (plan,)
        if self.is_dry_run:
            planned = self._outcome(own, plan.entry.unsettled, plan.entry.cut, self._journal(None))
            return replace(planned, already=plan.targets.already)
        try:
            settled = self.settle(wait_s, written=plan.entry if own else None)
        except SurecountError as error:
            if not own:
                raise
            what = f"{plan.entry.id} is written, but not settled: {error.message}"
            raise SurecountError(what, f"{error.hint or 'fix that'}; then run {SETTLE}", exit_code=1) from error
        if plan.entry.ids and not self._runs((job := self.pipeline.reading_job).name):
            self.on_note(
                f"{job.short_name} does not run, and may pass a copy before it learns of the void: later, run {SETTLE}"
            )
        return replace(settled, plans=(*own, *settled.plans), already=plan.targets.already)

    def settle(self, wait_s: float = 0.0, *, written: Void | None = None) -> Voided:
        """Take out copies that have slipped through, and put right the unsettled windows that are closed.

        It waits for the windows that should close within ``wait_s``. Raises SurecountError.
        """
        journal = self._journal(written)
        self._check(journal)
        may_have_marks = journal.unsettled() or replaced(self.pipeline, journal) or marked_by_recounts(journal)
        if not (may_have_marks or may_slip(self.pipeline, journal)):
            return Voided(is_dry_run=self.is_dry_run)
        if not self.is_dry_run:
            self._wait_for_windows(journal, wait_s)
        plans: list[Plan] = []
        while True:
            plan = retried(partial(self._attempt, None, plans[-1].entry if plans else written), self.on_note)
            plans += () if plan.is_empty else (plan,)
            # Copies come first, in an entry of their own. Under a steady stream of them, this still has to end.
            if self.is_dry_run or not plan.entry.taken or len(plans) > 2:
                break
        journal = self._journal(plans[-1].entry if plans and not self.is_dry_run else written)
        left = {span for _, span in journal.unsettled()} - {*plan.entry.settled}
        return self._outcome(plans, left, plan.entry.cut, journal)

    def _check(self, journal: Journal) -> None:
        if not self.is_rebuilding:
            check_may_amend(self.pipeline, self.flink, journal)

    def _journal(self, written: Void | None) -> Journal:
        """Read the journal. An entry becomes readable a moment after its commit."""
        journal = read_journal(self.pipeline)
        if written is not None and len(journal.entries) < written.number:
            return read_journal(self.pipeline, since=end_of_journal(self.pipeline))
        return journal

    def _attempt(self, request: Request | None, written: Void | None = None) -> Plan:
        """Plan an entry and append it. Without a request, it settles."""
        pipeline, journal = self.pipeline, self._journal(written)
        self._check(journal)
        cut = take_cut(
            pipeline,
            Weights,
            flink=self.flink,
            history=self.history,
            timeout_s=self.timeout_s,
            on_note=self.on_note,
            on_wait=self.on_status,
        )
        self.on_status("reading records")
        settled: list[Span] = []
        # The audit checks these amounts, so they must not come from its readers.
        with Trail(
            pipeline, history=self.history, journal=journal, cut=cut, on_progress=self.on_progress, judge=EngineJudge
        ) as trail:
            if request is not None and request.takes_copies:
                targets = refused_copies(pipeline, self.history, journal, trail)
            else:
                targets = search(pipeline, journal, cut, trail, request or Request(), self.on_note)
            windows = Windows(pipeline, self.history, journal, cut, trail, self.on_progress)
            changes = windows.without(targets.records)
            if request is None and not changes:
                changes, settled = windows.settled()
        is_named = request is not None and bool(targets.ids or targets.origins or request.ends_ids_of)
        entry = Void(
            **journal.next_head(),
            cut=cut,
            reason=request.reason if request and is_named else _reason(journal, targets, changes, settled),
            ids=targets.ids,
            origins=targets.origins,
            taken=tuple(Taken(one.origin, one.position, one.counted[0].time) for one in targets.records),
            unsettled=tuple(sorted({span_of(cell) for cell, change in changes.items() if change.unsettled})),
            settled=tuple(settled),
            fingerprints=fingerprints(pipeline, targets.named),
            ids_config=self._ids_config(journal) if targets.ids else {},
            ends_ids_of=request.ends_ids_of if request else (),
        )
        with Adjustments(pipeline, entry.id, entry.reason, cut) as adjustments:
            for cell, change in changes.items():
                is_open = not windows.is_closed(cell.end)
                adjustments.add(
                    cell, change.difference, total=change.total, is_open=is_open, unsettled=change.unsettled
                )
            for event_id in entry.ids:
                adjustments.mark(event_id)
            entry = replace(entry, adjustments=adjustments.digest, counts=adjustments.counts)
            starts = {cell.start for cell in changes}
            periods = (name for name, one in journal.periods.items() if any(one.begin <= at < one.end for at in starts))
            plan = Plan(entry, targets, changes, tuple(periods))
            if not plan.is_empty:
                self.on_plan(plan)
                if not self.is_dry_run:
                    append(
                        pipeline, journal, entry, adjustments,
                        check=partial(check_no_replay, pipeline, cut) if is_named else _nothing,
                        on_produced=self.on_produced,
                    )  # fmt: skip
        return plan

    def _ids_config(self, journal: Journal) -> dict[str, Any]:
        """The configuration by which the job reads ids, unless the last void that has one has the same source.

        A rebuild with another ``event_id`` needs it, and the run ledger may be lost by then.
        """
        past = (self.history or {}).get(self.pipeline.reading_job.short_name)
        config = config_of(past.versions[-1].pipeline if past and past.versions else self.pipeline)
        stored = [void.ids_config["source"] for void in journal.voids if void.ids_config]
        return {} if stored[-1:] == [config["source"]] else config

    def _runs(self, job: str) -> bool:
        return self.flink is None or self.flink.running(job) is not None

    def _wait_for_windows(self, journal: Journal, wait_s: float) -> None:
        """Wait for the unsettled windows that should close within ``wait_s``. The watermark may stand."""
        pipeline, now_s = self.pipeline, clock.now_s()
        known = max((entry.cut.closed_until for entry in journal.own[-1:]), default=0)
        due_s = {span.end: (span.end + pipeline.source.out_of_orderness) / 1000 for _, span in journal.unsettled()}
        ends = [end for end, at_s in due_s.items() if end > known and at_s <= now_s + wait_s]
        if not ends or not wait_s or not self._runs(pipeline.aggregate_job.name):
            return
        # Event time may be far behind the clock, and then passes only as fast.
        if reached := closed_until(pipeline, self.flink, max(ends), self.timeout_s, _nothing):
            ends = [end for end in ends if reached < end <= reached + wait_s * 1000 + pipeline.source.idle_after]
        if (end := max(ends, default=None)) is None:
            return
        self.on_status(f"waiting for the windows to close that end at {to_rfc3339(end)}")
        # An idle job closes a window some time after it is due.
        patience_s = max(wait_s, due_s[end] - now_s + wait_s / 2)

        def are_closed() -> bool:
            if clock.now_ms() < end:
                return False
            is_stopped = not self._runs(pipeline.aggregate_job.name)
            return is_stopped or closed_until(pipeline, self.flink, end, self.timeout_s, _nothing) >= end

        with suppress(WaitTimeoutError):
            wait_until(are_closed, patience_s, "windows to close", 1.0)

    def _outcome(self, plans: Sequence[Plan], spans: Iterable[Span], cut: Cut, journal: Journal) -> Voided:
        """Say what will become of the unsettled windows."""
        if not (unsettled := tuple(sorted(spans))):
            return Voided(tuple(plans), is_dry_run=self.is_dry_run)
        expected = outlook(self.pipeline, self.flink, cut, journal)
        for note in expected.notes(unsettled):
            self.on_note(note)
        lasting = tuple(span for span in unsettled if not expected.can_settle(span))
        return Voided(tuple(plans), unsettled=unsettled, is_dry_run=self.is_dry_run, lasting=lasting)


def _reason(journal: Journal, targets: Targets, changes: Mapping[Cell, Change], settled: list[Span]) -> str:
    """The reason of an entry that only completes earlier ones."""
    of_copies = (
        journal.void_ids.get(one.event_id or ()) or journal.void_origins.get(one.origin) for one in targets.records
    )
    spans = {*settled, *map(span_of, changes)}
    causes = [void for void in of_copies if void] or [void for void, span in journal.unsettled() if span in spans]
    by_id = {void.id: void for void in causes}
    if not by_id:
        return "settles measures after late records or a recount"
    why = f": {causes[0].reason}" if len(by_id) == 1 else ""
    return f"settles {', '.join(by_id)}{why}"[:MOST_REASON]
