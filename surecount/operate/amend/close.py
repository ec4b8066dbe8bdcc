"""Close a period: freeze its rows in a statement, with the audit's verdict. docs/guides/periods.md describes it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from surecount._util import clock
from surecount._util.wording import agreeing, plural
from surecount.answers.view.contents import read_contents
from surecount.answers.view.memory import memories_of
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.report import Report
from surecount.audit.follow.proven import ALIVE_MS, Proven, check, digests_of, is_followed
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.moved_events import has_moved_events
from surecount.audit.proofs.view.tables import Contents, Open
from surecount.audit.run import audit
from surecount.audit.tasks.work import Runner
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.reader import DeletedError
from surecount.errors import SurecountError
from surecount.fates.rejects.since_close import rejects_cut
from surecount.history import run_code
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.cuts.checkpointed_output import CheckpointedOutput
from surecount.history.cuts.closed_until import is_about_to_show
from surecount.history.cuts.stopped import backlogs, stopped_jobs
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.evidence.closing import (
    AuditFacts,
    PeriodFacts,
    doubts_before_audit,
    verdict_of,
)
from surecount.history.evidence.cures import recount_fix
from surecount.history.evidence.doubts import Doubt, check_accepted
from surecount.history.evidence.input import of_period
from surecount.history.evidence.input.of_period import PeriodInput
from surecount.history.evidence.input.trimmed import raw_ends
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.evidence.period_rules import PeriodRules
from surecount.history.evidence.proven import doubts_of
from surecount.history.evidence.verdict import Verdict
from surecount.history.generations import own_folder
from surecount.history.journal import receipts
from surecount.history.journal.entries import Close, Cut
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_parts, write_statement
from surecount.history.journal.reading import read_journal
from surecount.history.journal.writing import append, retried
from surecount.history.ledger import finished_run
from surecount.history.periods.bounds import (
    Period,
    RefusedError,
    check_closed,
    check_fits,
    check_over,
    check_same,
    shown,
)
from surecount.history.periods.shapes import shape_of
from surecount.history.periods.statement import Draft, summary
from surecount.history.scope import Scope
from surecount.history.versions import NO_PAST, History, aggregate_versions
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import NO_LEDGER, check_codes
from surecount.operate.amend import close_candidate, close_findings, recount_plan
from surecount.operate.amend.close_candidate import Candidate, Followed
from surecount.operate.amend.close_gaps import GapSearch
from surecount.operate.amend.close_recounts import Recounter, due_recounts
from surecount.operate.amend.close_rejects import period_rejects, with_settled_rejects
from surecount.operate.amend.period_outputs import read_rows
from surecount.operate.amend.period_rows import FromView, from_view
from surecount.operate.amend.recount_range import kept_from
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_windows import marked_by_recounts
from surecount.operate.amend.weights import Weights

_FOLLOW_S = 60.0
"""How long to wait for a continuous audit that runs, and has nearly reached the statement."""
_START = "run `surecount start PIPELINE`, and close again"
_VIEW_FIX = "the view's database is wrong; restore it from a dump, or rebuild it while Kafka has all its outputs"


@dataclass(frozen=True)
class Closed:
    """A period's entry in the journal. It ``is_new`` unless the period was closed before. A dry run has no digest."""

    entry: Close
    is_new: bool

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``surecount close --json``."""
        written = {} if self.entry.digest else dict.fromkeys(("closed_at", "entry", "digest"))
        return summary(self.entry) | written | {"changed": self.is_new and not written}


@dataclass(frozen=True, kw_only=True)
class Closer:
    """Closes periods of a pipeline.

    - ``flink``, ``history``: the cluster and what its run ledger knows, if there is one.
    - ``accept``: the codes of refusals to override.
    - ``audit_folder``: the ``--state`` of ``audit --follow``, which proves what Kafka has deleted.
    - ``fresh``: take no amount from stored subtotals, and store none.
    - ``runner``: runs the audit's tasks. By default, local processes do.
    - ``recount_with``: settles the windows that a recount has counted while they were open.
    - ``on_step`` gets the name of each step, and ``on_progress`` the numbers of offsets that it has read and will read.
    """

    pipeline: Pipeline
    flink: Flink | None
    history: History
    accept: Collection[str] = ()
    dry_run: bool = False
    timeout_s: float = 120.0
    on_note: Callable[[str], Any] = lambda _: None
    on_step: Callable[[str], Any] = lambda _: None
    on_progress: Callable[[int, int], Any] = lambda _read, _all: None
    audit_folder: Path | None = None
    fresh: bool = False
    runner: Runner | None = None
    recount_with: Recounter | None = None

    def close(self, period: Period, *, are_chosen: bool = False) -> Closed:
        """Close a period, unless it is closed. ``are_chosen`` says that the user has named its aggregates.

        Raises RefusedError and SurecountError.
        """
        check_codes("close", self.accept)
        return retried(lambda: self._attempt(period, are_chosen=are_chosen), self.on_note)

    def _attempt(self, period: Period, *, are_chosen: bool) -> Closed:
        journal = read_journal(self.pipeline)
        silent_stores: list[str] = []
        if period.name not in journal.periods:
            self._check_cluster()
            views = memories_of(self.pipeline, silent_stores.append)
            of_input = of_period.ask(Witnesses(self.pipeline, self.history, journal, views), self.flink, period)
            journal = self._prepare(period, journal, of_input)
        if (known := journal.periods.get(period.name)) is not None:
            check_same(period, known, are_chosen=are_chosen)
            if not self.dry_run:
                receipts.complete(self.pipeline, journal)
            self._check_closed_already(known)
            return Closed(known, False)
        # 1. Take the cut, and read the period up to it.
        cut = self._take_cut(period)
        of_rejects = rejects_cut(self.pipeline)
        with self._rows(period, cut, journal) as (draft, view):
            candidate = Candidate(self._facts(period, cut, journal, of_input, draft, view), cut, draft, view)
            # 2. Refuse what no audit can clear.
            self._check_accepted(doubts_before_audit(candidate.facts))
            # 3. Audit. Its cut is later than the positions of the rows, so its verdict covers them.
            entry = _entry_of(candidate)
            report = self._audit(period, view)
            _check_no_difference(report, candidate, self.pipeline, self.history)
            followed = self._followed(entry, candidate, report)
            # 4. Reach the verdict.
            verdict = verdict_of(candidate.facts, self._audit_facts(candidate, report, followed))
            self._check_accepted(verdict.doubts)
            self._tell(verdict, candidate.facts)
            # 5. Write.
            entry = replace(
                entry,
                at=clock.now_ms(),
                audit=close_candidate.audit_member(candidate, report, followed, verdict, silent_stores),
                accepted=tuple(dict.fromkeys(doubt.code for doubt in verdict.doubts)),
                verdict=verdict.to_dict(),
                rejects_cut=of_rejects,
            )
            return Closed(entry if self.dry_run else self._write(journal, entry, draft), True)

    def _check_cluster(self) -> None:
        """Without the run ledger the period would stay unproven forever, though the cluster may only be down."""
        if self.flink is None and NO_LEDGER not in self.accept:
            raise SurecountError(
                "the run ledger cannot be reached, so nothing was closed",
                "name its cluster with --flink or --dir, or run `surecount up`; if the job keeps no ledger, close it "
                f"as it is with --accept {NO_LEDGER}",
            )

    def _check_closed_already(self, known: Close) -> None:
        """A repeated close succeeds only if the first one would have, with these options."""
        refused = [doubt for doubt in doubts_of(known) if doubt.code not in self.accept]
        if refused:
            problems = "; ".join(dict.fromkeys(doubt.problem for doubt in refused))
            options = " ".join(dict.fromkeys(f"--accept {doubt.code}" for doubt in refused))
            raise RefusedError(
                f"period {known.name} is closed already, but is not proven: {problems}",
                f"close these times under another name, which names the cures; or take it as it is with {options}",
            )

    def _prepare(self, period: Period, journal: Journal, of_input: PeriodInput) -> Journal:
        """Refuse what needs no cut, and settle recounts and voids. Returns the journal after that."""
        check_fits(period)
        if of_input.is_stuck:
            self._check_accepted(of_input.doubts)
        if self.dry_run:
            return journal
        if self.recount_with and (due := due_recounts(self.pipeline, self.history, journal, period)):
            self._take_cut(period)  # refuses while a window is open
            self.on_step("settling recounts")
            self.recount_with.settle(due, self.timeout_s, self.on_note)
            journal = read_journal(self.pipeline)
        if not (journal.voids or any(map(period.overlaps, marked_by_recounts(journal)))):
            return journal
        self.on_step("settling voids")
        Voiding(self.pipeline, self.flink, self.history, self.timeout_s, on_note=self.on_note).settle()
        return read_journal(self.pipeline)

    def _take_cut(self, period: Period) -> Cut:
        """The offsets of a checkpoint at which all windows of the period are closed."""
        self.on_step("waiting for the jobs")
        take = partial(
            take_cut, self.pipeline, Weights, flink=self.flink, history=self.history, spans=period.spans,
            timeout_s=self.timeout_s, on_note=self.on_note, on_wait=self.on_step,
        )  # fmt: skip
        cut = take()
        if cut.closed_until < period.end and is_about_to_show(self.pipeline, self.flink, period.end):
            cut = take()
        # What waits for a stopped job may belong to the period, or close its windows.
        if waiting := [*backlogs(self.pipeline, self.flink)]:
            raise RefusedError("; ".join(waiting), _START)
        if cut.closed_until < period.end and (stopped := stopped_jobs(self.pipeline, self.flink)):
            raise RefusedError(f"period {period.name} has open windows, and {stopped[0].name} does not run", _START)
        check_over(period, clock.now_ms())
        check_closed(self.pipeline, period, cut.closed_until)
        return cut

    def _facts(
        self, period: Period, cut: Cut, journal: Journal, of_input: PeriodInput, draft: Draft, view: FromView | None
    ) -> PeriodFacts:
        obstacle = partial(recount_plan.obstacle, self.pipeline, cut, self.flink, journal, self.history)
        rejects_of = partial(period_rejects, self.pipeline, journal, self.history, on_progress=self.on_progress)
        gaps = GapSearch(self.pipeline, journal, partial(self._rows, cut=cut, journal=journal), rejects_of)
        of_gaps = [*gaps.doubts(period)]
        self.on_step("reading rejects")
        rejects = rejects_of(period)
        return PeriodFacts(
            period=period,
            journal=journal,
            aggregates=self.pipeline.spec().by_name,
            of_input=of_input,
            view_gap=close_candidate.view_gap(view),
            has_rows=any(totals.rows for totals in draft.totals.values()),
            of_gaps=of_gaps,
            rules=PeriodRules(self.pipeline, self.history, journal, period, obstacle),
            marked={name: totals.marked for name, totals in draft.totals.items()},
            rejects=rejects,
            obstacle=obstacle,
        )

    @contextmanager
    def _rows(self, period: Period, cut: Cut, journal: Journal) -> Iterator[tuple[Draft, FromView | None]]:
        def has_all() -> bool:
            return not self._lacking(period, cut, journal)

        self.on_step("reading results")
        with closing(Draft(period.aggregates)) as draft:
            is_read = False
            with suppress(DeletedError):
                if has_all():
                    draft.add(read_rows(self.pipeline, period, cut, self.on_progress, self.timeout_s))
                    is_read = has_all()
            if is_read:
                yield draft, None
                return
        self.on_step("reading the view")
        with closing(Draft(period.aggregates)) as draft:
            yield draft, from_view(self.pipeline, period, cut, journal, draft, self.timeout_s)

    def _lacking(self, period: Period, cut: Cut, journal: Journal) -> list[str]:
        """The aggregates of whose windows Kafka may have deleted outputs."""
        deleted = deleted_outputs(self.pipeline, cut, journal, self.history)
        windows = zip(period.spans, period.aggregates, strict=True)
        return [one.name for span, one in windows if kept_from(deleted, span, one.window) > span.begin]

    def _check_accepted(self, doubts: Sequence[Doubt]) -> None:
        check_accepted(doubts, self.accept, anyway="close it as it is", error=RefusedError)

    def _tell(self, verdict: Verdict, facts: PeriodFacts) -> None:
        neighbours = facts.neighbours
        if not any(neighbours.doubts()) and (names := neighbours.nested()):
            self.on_note(f"the period shares events with {', '.join(names)}: bill them only once")
        for doubt in verdict.doubts:
            self.on_note(f"accepted: {doubt.problem}")

    def _audit(self, period: Period, view: FromView | None) -> Report:
        self.on_step("auditing")
        pipeline, between = self.pipeline, (period.begin, period.end)
        views = [_without_gaps(pipeline, view, Scope(*between))] if view else []
        flink, bounded = self.flink, self._has_finished()
        names = tuple(aggregate.name for aggregate in period.aggregates)
        question = CopyQuestion(names, *between, self.history.get("aggregate", NO_PAST), may_store=not self.fresh)
        return audit(
            pipeline, history=self.history, bounded=bounded, timeout_s=self.timeout_s, on_progress=self.on_progress,
            views=views, between=between, copies=question if pipeline.source.id_fields else None, fresh=self.fresh,
            runner=self.runner, ask_flink=CheckpointedOutput(pipeline, flink),
        )  # fmt: skip

    def _audit_facts(self, candidate: Candidate, report: Report, followed: Followed) -> AuditFacts:
        period, journal, view = candidate.facts.period, candidate.facts.journal, candidate.view
        lacking = self._lacking(period, candidate.cut, journal) if view else []
        return AuditFacts(
            elsewhere=None if report.balanced else close_findings.summary_of(report, self.pipeline),
            has_all_records=_has_all_records(candidate, report),
            unchecked=close_candidate.unchecked(candidate, report, followed, lacking),
            lacking=[] if view else close_findings.lacking_aggregates(period, report),
            misses_rejects=close_findings.misses_rejects(report),
            copies=None if report.copies is None else close_findings.described_copies(report.copies),
            moved=lambda name: self._moved(journal.periods[name], candidate),
            differs=partial(self._differs, period),
        )

    def _followed(self, entry: Close, candidate: Candidate, report: Report) -> Followed:
        """What a continuous audit has proven of deleted records. Raises RefusedError if it finds a difference."""
        proven = Proven() if _has_all_records(candidate, report) else self._ask_follower(entry, candidate.draft)
        if proven.differences:
            differences = "; ".join(map(str, proven.differences[:3]))
            fix = _VIEW_FIX if candidate.view else ""
            raise RefusedError(f"the continuous audit finds a difference: {differences}", fix)
        return Followed(frozenset(proven.judged), frozenset(proven.rows), frozenset(proven.entries))

    def _ask_follower(self, entry: Close, draft: Draft) -> Proven:
        """Ask the files of a continuous audit."""
        folder = self.audit_folder and own_folder(self.audit_folder, self.pipeline)
        if folder is None or not is_followed(folder, self.pipeline.name):
            return Proven()
        self.on_step("asking the continuous audit")
        rows, log = digests_of(draft.lines()), Log(self.pipeline, self.timeout_s)
        is_exact = any(one.exact_from_ms == 0 for one in self.history.get("aggregate", NO_PAST).versions)
        deadline = clock.monotonic() + min(self.timeout_s, _FOLLOW_S)
        while True:
            proven = check(folder, self.pipeline.name, log, entry, rows, has_exact_floats=is_exact)
            if not proven.is_behind or clock.now_ms() - proven.at_ms > ALIVE_MS or clock.monotonic() > deadline:
                return proven
            clock.sleep(1.0)

    def _differs(self, period: Period, history: History) -> bool:
        """Whether the outputs of the period differ from a count by another history."""
        self.on_step("counting by the present code")
        between = period.begin, period.end
        return bool(self._audit_of(between, history).differences_in(*between))

    def _moved(self, closed: Close, candidate: Candidate) -> Collection[str]:
        """The aggregates in which the present code, or this machine's zone rules, give a closed period other events."""
        self.on_step(f"looking for events that have moved to or from {closed.name}")
        pipeline, between = self.pipeline, (closed.begin, closed.end)
        if earlier := candidate.facts.rules.earlier_code(closed):
            log = Log(pipeline, self.timeout_s, self.on_progress)
            kept = log.ranges({topic for topic, _ in raw_ends(pipeline, candidate.cut)})
            raw = log.narrowed(kept, Scope.of(closed.begin, candidate.facts.period.end, [pipeline]))
            if has_moved_events(pipeline, earlier, log, raw, between):
                return closed.aggregates
        if not pipeline.spec().event_time.zone:
            return ()
        # No run keeps the rules of that zone, so only the outputs tell what they were.
        return close_findings.with_other_counts(self._audit_of(between, self.history))

    def _audit_of(self, between: tuple[int, int], history: History) -> Report:
        return audit(
            self.pipeline, history=history, timeout_s=self.timeout_s, between=between, fresh=self.fresh,
            runner=self.runner, bounded=self._has_finished(), ask_flink=CheckpointedOutput(self.pipeline, self.flink),
        )  # fmt: skip

    def _has_finished(self) -> bool:
        """Whether a bounded run has ended. It may have read more than its group has committed."""
        job, flink = self.pipeline.aggregate_job, self.flink
        return flink is not None and flink.running(job.name) is None and finished_run(job, flink) is not None

    def _write(self, journal: Journal, entry: Close, draft: Draft) -> Close:
        """The parts come first: the entry alone decides whether the period exists."""
        self.on_step("writing the statement")
        entry = with_settled_rejects(self.pipeline, journal, self.history, entry)
        with draft.text(self.pipeline.name, entry) as (text, digest):
            parts = write_statement(self.pipeline, text, digest) | draft.index.to_parts()
        entry = replace(entry, digest=digest, parts=parts)
        for _ in read_parts(self.pipeline, entry):
            pass
        self.on_step("writing the entry")
        append(self.pipeline, journal, entry, on_produced=lambda: self.on_step("committing"))
        for name, rows in draft.left_out.items():
            self.on_note(
                f"{plural(rows, 'rows')} of an earlier {name} with another key {agreeing(rows, 'are')} left out, "
                "as in `surecount query`"
            )
        if draft.last_end > entry.end:
            self.on_note(f"a window of an earlier length ends after the period, at {shown(draft.last_end, entry.zone)}")
        return entry


def _entry_of(candidate: Candidate) -> Close:
    """The period's entry, still without the audit's verdict and the statement."""
    period, cut, view = candidate.facts.period, candidate.cut, candidate.view
    return Close(
        **candidate.facts.journal.next_head(),
        cut=cut,
        name=period.name,
        begin=period.begin,
        end=period.end,
        zone=period.zone,
        totals={name: totals.to_dict() for name, totals in candidate.draft.totals.items()},
        audit={},
        digest="",
        parts={},
        positions=view.positions if view else cut.outputs,
        source="view" if view else "kafka",
        aggregates={aggregate.name: shape_of(aggregate) for aggregate in period.aggregates},
        rules=candidate.facts.rules.parts,
    )


def _has_all_records(candidate: Candidate, report: Report) -> bool:
    """Whether Kafka still has the input and the outputs of the period."""
    period = candidate.facts.period
    return candidate.view is None and not report.unproven_in(period.begin, period.end)


def _check_no_difference(report: Report, candidate: Candidate, pipeline: Pipeline, history: History) -> None:
    """Raise RefusedError for a difference in the period, which no code overrides."""
    facts, period = candidate.facts, candidate.facts.period
    if report.balanced or not report.differences_in(period.begin, period.end):
        return
    problem = f"the audit finds a difference: {close_findings.summary_of(report, pipeline)}"
    if any(books.differences for books in report.views):
        raise RefusedError(problem, f"see `surecount audit`; {_VIEW_FIX}")
    cause, fix = "", recount_fix(period.spans, facts.obstacle, period.zone)
    if notes := [*run_code.notes_on(aggregate_versions(history))]:
        cause, fix = notes[0], f"install what that code needs; or {fix}"
    if REBUILD not in fix:
        fix += f"; if a difference stays, outputs are lost: {REBUILD}"
    raise RefusedError("; ".join(filter(None, [problem, cause])), f"see `surecount audit`; {fix}")


def _without_gaps(pipeline: Pipeline, view: FromView, scope: Scope) -> Open:
    """The database for the audit. Its gaps are known to be older than the period, or were accepted."""

    @contextmanager
    def contents() -> Iterator[Contents]:
        with read_contents(pipeline.name, view.store, view.setting, scope) as read:
            yield replace(read, missing=[replace(gap, is_before_start=True) for gap in read.missing])

    return contents
