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
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.report import Report
from surecount.audit.follow.proven import ALIVE_MS, Proven, check, digests_of, is_followed
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.view.tables import Contents, Open
from surecount.audit.run import audit
from surecount.audit.tasks.work import Runner
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.reader import DeletedError
from surecount.errors import SurecountError
from surecount.feed.rejects.of_period import Outstanding, outstanding
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.cuts.checkpointed_output import CheckpointedOutput
from surecount.history.cuts.closed_until import is_about_to_show
from surecount.history.cuts.stopped import backlogs, stopped_jobs
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.evidence.doubts import Doubt, check_accepted
from surecount.history.generations import own_folder
from surecount.history.journal import receipts
from surecount.history.journal.entries import Close, Cut
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_parts, write_statement
from surecount.history.journal.reading import read_journal
from surecount.history.journal.writing import append, retried
from surecount.history.ledger import finished_run
from surecount.history.periods.bounds import Period, RefusedError, check_closed, check_fits, check_same, shown
from surecount.history.periods.shapes import shape_of
from surecount.history.periods.statement import Draft, summary
from surecount.history.scope import Scope
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.operate.amend import close_doubts, close_input, close_verdict, recount_plan
from surecount.operate.amend.close_doubts import CODES, MIXED_RULES, OTHER_WINDOWS, PARTIAL
from surecount.operate.amend.close_input import PeriodInput
from surecount.operate.amend.close_rules import PeriodRules
from surecount.operate.amend.close_verdict import Candidate, Followed
from surecount.operate.amend.period_outputs import read_rows
from surecount.operate.amend.period_rows import FromView, from_view
from surecount.operate.amend.recount_range import kept_from
from surecount.operate.amend.void import Voiding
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

    @property
    def warnings(self) -> list[str]:
        """What is no reason to refuse the period, but is likely a mistake, or can be put right."""
        entry, warnings = self.entry, []
        if not any(totals["rows"] for totals in entry.totals.values()):
            warnings.append(f"period {entry.name} has no rows: check its bounds, and the pipeline's topics and filters")
        unproven = entry.audit.get("unproven", ())
        close_again = f"close these times {'again under another name' if entry.digest else 'then'}"
        if close_verdict.NO_LEDGER in unproven:
            warnings.append(
                "no run ledger was read; if the job has one, try this first: name its cluster with --flink, and "
                f"{close_again}"
            )
        if unproven:
            warnings.append(
                f"period {entry.name} is not proven; if Kafka has all its raw records, {REBUILD}, and {close_again}"
            )
        return warnings

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``surecount close --json``."""
        written = {} if self.entry.digest else dict.fromkeys(("closed_at", "entry", "digest"))
        warnings = {"warnings": self.warnings} if self.warnings else {}
        return summary(self.entry) | written | {"changed": self.is_new and not written} | warnings


@dataclass(frozen=True, kw_only=True)
class Closer:
    """Closes periods of a pipeline.

    - ``flink``, ``history``: the cluster and what its run ledger knows, if there is one.
    - ``accept``: the :data:`CODES` of refusals to override.
    - ``audit_folder``: the ``--state`` of ``audit --follow``, which proves what Kafka has deleted.
    - ``fresh``: take no amount from stored subtotals, and store none.
    - ``runner``: runs the audit's tasks. By default, local processes do.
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

    def close(self, period: Period, *, are_chosen: bool = False) -> Closed:
        """Close a period, unless it is closed. ``are_chosen`` says that the user has named its aggregates.

        Raises RefusedError and SurecountError.
        """
        if unknown := [code for code in self.accept if code not in CODES]:
            raise SurecountError(f"accept {unknown[0]!r}: no such refusal", f"choose from {', '.join(CODES)}")
        return retried(lambda: self._attempt(period, are_chosen=are_chosen), self.on_note)

    def _attempt(self, period: Period, *, are_chosen: bool) -> Closed:
        journal = read_journal(self.pipeline)
        if period.name not in journal.periods:
            of_input = close_input.ask(self.pipeline, self.flink, self.history, journal, period)
            journal = self._prepare(period, journal, of_input)
        if (known := journal.periods.get(period.name)) is not None:
            check_same(period, known, are_chosen=are_chosen)
            if not self.dry_run:
                receipts.complete(self.pipeline, journal)
            return Closed(known, False)
        # 1. Take the cut, and read the period up to it.
        cut = self._take_cut(period)
        with self._rows(period, cut, journal) as (draft, view):
            obstacle = partial(recount_plan.obstacle, self.pipeline, cut, self.flink, journal, self.history)
            rejects = self._rejects(period, journal)
            rules = PeriodRules(self.pipeline, self.history, journal, period, rejects.reasons, obstacle)
            candidate = Candidate(period, cut, journal, draft, view, rejects, obstacle, rules, of_input)
            # 2. Ask for the evidence.
            accepted = self._accepted(self._doubts(candidate))
            # 3. Audit. Its cut is later than the positions of the rows, so its verdict covers them.
            entry = self._audited(_entry_of(candidate, accepted), candidate)
            # 4. Write.
            entry = replace(entry, at=clock.now_ms())
            return Closed(entry if self.dry_run else self._write(journal, entry, draft), True)

    def _prepare(self, period: Period, journal: Journal, of_input: PeriodInput) -> Journal:
        """Refuse what needs no cut, and settle voids. Returns the journal after that."""
        check_fits(period)
        if of_input.is_stuck:
            check_accepted(of_input.doubts, self.accept, anyway="close it as it is", error=RefusedError)
        if self.dry_run or not journal.voids:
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
        check_closed(self.pipeline, period, cut.closed_until)
        return cut

    def _rejects(self, period: Period, journal: Journal) -> Outstanding:
        self.on_step("reading rejects")
        return outstanding(
            self.pipeline,
            journal,
            period.aggregates,
            period.begin,
            period.end,
            on_progress=self.on_progress,
            history=self.history,
        )

    def _doubts(self, candidate: Candidate) -> list[Doubt]:
        """The evidence that is missing, as far as that needs no audit."""
        of_rules = [*self._rules(candidate)]
        of_marks = [*self._exact(candidate)]
        if any(doubt.code in (PARTIAL, MIXED_RULES) for doubt in of_rules):
            # Other rules are the cause of that mark, so their code accepts it, too.
            of_marks = [doubt for doubt in of_marks if doubt.code != PARTIAL]
        return [*self._input(candidate), *of_rules, *self._once(candidate), *of_marks]

    def _input(self, candidate: Candidate) -> Iterator[Doubt]:
        """Whether the records that were counted are all that Kafka ever had for the period."""
        yield from close_doubts.of_view(candidate.view)
        yield from close_doubts.of_rejects(candidate.period, candidate.rejects, candidate.obstacle)
        yield from candidate.of_input.doubts

    def _rules(self, candidate: Candidate) -> Iterator[Doubt]:
        """Whether one set of rules has counted the period."""
        period, journal = candidate.period, candidate.journal
        yield from close_doubts.of_recounts(period, journal, candidate.obstacle)
        yield from candidate.rules.before_audit()

    def _once(self, candidate: Candidate) -> Iterator[Doubt]:
        """Whether no time is in two bills, or between two. Only the audit can tell that of ids."""
        neighbours = close_doubts.neighbours_of(candidate.period, candidate.journal, self.pipeline.spec().by_name)
        doubts = [*neighbours.doubts()]
        if not doubts and (names := neighbours.nested()):
            self.on_note(f"the period shares events with {', '.join(names)}: bill them only once")
        yield from doubts

    def _exact(self, candidate: Candidate) -> Iterator[Doubt]:
        """Whether no row is an estimate."""
        yield from close_doubts.of_marks(candidate.period, candidate.journal, candidate.draft, candidate.obstacle)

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

    def _accepted(self, doubts: Sequence[Doubt]) -> tuple[str, ...]:
        """Refuse unless all doubts are accepted. Returns their codes."""
        check_accepted(doubts, self.accept, anyway="close it as it is", error=RefusedError)
        for doubt in doubts:
            self.on_note(f"accepted: {doubt.problem}")
        return tuple(dict.fromkeys(doubt.code for doubt in doubts))

    def _audited(self, entry: Close, candidate: Candidate) -> Close:
        """Add the verdict, and the codes of the audit's doubts if there are any."""
        report = self._audit(candidate.period, candidate.view)
        accepted = self._accepted([*_of_audit(report, candidate, self.pipeline)])
        # These come last, since the second may cost another audit.
        lacking = [] if candidate.view else [*close_doubts.of_outputs(candidate.period, report)]
        accepted += self._accepted([*lacking, *candidate.rules.of_moved_events(self._audit_of)])
        verdict = self._verdict(entry, candidate, report)
        return replace(entry, audit=verdict, accepted=tuple(dict.fromkeys([*entry.accepted, *accepted])))

    def _audit(self, period: Period, view: FromView | None) -> Report:
        self.on_step("auditing")
        pipeline, between = self.pipeline, (period.begin, period.end)
        views = [_without_gaps(pipeline, view, Scope(*between))] if view else []
        # A bounded run may have read more than its group has committed.
        job, flink = pipeline.aggregate_job, self.flink
        bounded = flink is not None and flink.running(job.name) is None and finished_run(job, flink) is not None
        names = tuple(aggregate.name for aggregate in period.aggregates)
        question = CopyQuestion(names, *between, self.history.get("aggregate", NO_PAST), may_store=not self.fresh)
        return audit(
            pipeline, history=self.history, bounded=bounded, timeout_s=self.timeout_s, on_progress=self.on_progress,
            views=views, between=between, copies=question if pipeline.source.id_fields else None, fresh=self.fresh,
            runner=self.runner, ask_flink=CheckpointedOutput(pipeline, flink),
        )  # fmt: skip

    def _verdict(self, entry: Close, candidate: Candidate, report: Report) -> dict[str, Any]:
        """The member ``audit`` of the statement. Raises RefusedError if a continuous audit finds a difference."""
        pipeline, period, view = self.pipeline, candidate.period, candidate.view
        proven = Proven()
        if view or report.unproven_in(period.begin, period.end):
            proven = self._followed(entry, candidate.draft)
        if proven.differences:
            differences = "; ".join(map(str, proven.differences[:3]))
            raise RefusedError(f"the continuous audit finds a difference: {differences}", _VIEW_FIX if view else "")
        lacking = self._lacking(period, entry.cut, candidate.journal) if view else []
        followed = Followed(frozenset(proven.judged), frozenset(proven.rows), frozenset(proven.entries))
        return close_verdict.verdict(pipeline, self.history, candidate, report, followed, lacking)

    def _followed(self, entry: Close, draft: Draft) -> Proven:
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

    def _audit_of(self, closed: Close) -> Report:
        """Count a closed period by the present rules."""
        self.on_step(f"auditing {closed.name}")
        between = closed.begin, closed.end
        return audit(
            self.pipeline, history=self.history, timeout_s=self.timeout_s, between=between, fresh=self.fresh,
            runner=self.runner,
        )  # fmt: skip

    def _write(self, journal: Journal, entry: Close, draft: Draft) -> Close:
        """The parts come first: the entry alone decides whether the period exists."""
        self.on_step("writing the statement")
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


def _entry_of(candidate: Candidate, accepted: tuple[str, ...]) -> Close:
    """The period's entry, still without the audit's verdict and the statement."""
    period, cut, view = candidate.period, candidate.cut, candidate.view
    return Close(
        **candidate.journal.next_head(),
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
        accepted=accepted,
        rules=candidate.rules.parts,
    )


def _of_audit(report: Report, candidate: Candidate, pipeline: Pipeline) -> Iterator[Doubt]:
    """The audit's doubts. Raises RefusedError for a difference in the period, which no code overrides."""
    period, obstacle = candidate.period, candidate.obstacle
    summary = close_doubts.summary_of(report, pipeline)
    if not report.balanced and report.differences_in(period.begin, period.end):
        is_of_view = any(books.differences for books in report.views)
        fix = _VIEW_FIX if is_of_view else close_doubts.recount_fix(period.spans, obstacle, period.zone)
        cause, fix = ("", fix) if is_of_view else candidate.rules.explain(report.differences, fix)
        problems = filter(None, [f"the audit finds a difference: {summary}", cause])
        if not is_of_view and REBUILD not in fix:
            fix += f"; if a difference stays, outputs are lost: {REBUILD}"
        raise RefusedError("; ".join(problems), f"see `surecount audit`; {fix}")
    if not report.balanced:
        problem = f"the audit finds a difference outside the period: {summary}"
        yield Doubt(OTHER_WINDOWS, problem, "see `surecount audit`")
    is_unproven = candidate.view is not None or bool(report.unproven_in(period.begin, period.end))
    yield from candidate.rules.after_audit(has_all_records=not is_unproven)
    yield from close_doubts.of_copies(period, report.copies, obstacle)


def _without_gaps(pipeline: Pipeline, view: FromView, scope: Scope) -> Open:
    """The database for the audit. Its gaps are known to be older than the period, or were accepted."""

    @contextmanager
    def contents() -> Iterator[Contents]:
        with read_contents(pipeline.name, view.store, view.setting, scope) as read:
            yield replace(read, missing=[replace(gap, is_before_start=True) for gap in read.missing])

    return contents
