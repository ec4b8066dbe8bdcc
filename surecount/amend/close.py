"""Close a period: freeze its rows in a statement, with the audit's verdict. docs/periods.md describes it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any

from surecount.amend.period_rows import FromView, from_kafka, from_view
from surecount.amend.recount_range import kept_from
from surecount.amend.void import settle
from surecount.amend.weights import Weights
from surecount.audit import audit
from surecount.audit.view.tables import Contents, Open
from surecount.config import Pipeline
from surecount.errors import SurecountError
from surecount.flink.rest import Flink
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.ledger import finished_run
from surecount.history.versions import History
from surecount.journal.entries import Close, Cut
from surecount.journal.log import Journal
from surecount.journal.parts import read_parts, write_statement
from surecount.journal.reading import end_of_journal, read_journal
from surecount.journal.writing import append, retried
from surecount.kafka.reader import DeletedError
from surecount.periods.bounds import Period, RefusedError, check_closed, check_fits, check_same, shown
from surecount.periods.shapes import shape_of
from surecount.periods.statement import Draft, summary
from surecount.view.contents import read_contents

CODES = UNSETTLED, LEFT_OPEN, VIEW_GAPS, OTHER_WINDOWS = "unsettled", "left_open", "view_gaps", "other_windows"
"""The refusals that can be overridden."""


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
    - ``accept``: the :data:`CODES` of refusals to override.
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

    def close(self, period: Period, *, are_chosen: bool = False) -> Closed:
        """Close a period, unless it is closed. ``are_chosen`` says that the user has named its aggregates.

        Raises RefusedError and SurecountError.
        """
        if unknown := [code for code in self.accept if code not in CODES]:
            raise SurecountError(f"accept {unknown[0]!r}: no such refusal", f"choose from {', '.join(CODES)}")
        return retried(lambda: self._attempt(period, are_chosen=are_chosen), self.on_note)

    def _attempt(self, period: Period, *, are_chosen: bool) -> Closed:
        pipeline, journal = self.pipeline, read_journal(self.pipeline)
        if period.name not in journal.periods:
            check_fits(period)
            if journal.voids and not self.dry_run:
                self.on_step("settling voids")
                settle(pipeline, flink=self.flink, history=self.history, timeout_s=self.timeout_s, on_note=self.on_note)
                journal = read_journal(pipeline)
        if (known := journal.periods.get(period.name)) is not None:
            check_same(period, known, are_chosen=are_chosen)
            return Closed(known, False)
        self.on_step("waiting for the jobs")
        cut = take_cut(
            pipeline, Weights, flink=self.flink, history=self.history, spans=period.spans, timeout_s=self.timeout_s,
            on_note=self.on_note, on_wait=self.on_step,
        )  # fmt: skip
        check_closed(pipeline, period, cut.closed_until)
        with self._rows(period, cut, journal) as (draft, view):
            accepted = self._accepted(_doubts(period, journal, draft, view))
            # The audit takes its cut after these positions were committed, so its verdict covers them.
            verdict, elsewhere = self._audit(period, view)
            entry = Close(
                **journal.next_head(), cut=cut, name=period.name, begin=period.begin, end=period.end, zone=period.zone,
                totals={name: totals.to_dict() for name, totals in draft.totals.items()}, audit=verdict,
                digest="", parts={}, positions=view.positions if view else cut.outputs,
                source="view" if view else "kafka", aggregates={one.name: shape_of(one) for one in period.aggregates},
                accepted=(*accepted, *elsewhere),
            )  # fmt: skip
            return Closed(entry if self.dry_run else self._write(journal, entry, draft), True)

    @contextmanager
    def _rows(self, period: Period, cut: Cut, journal: Journal) -> Iterator[tuple[Draft, FromView | None]]:
        def has_all() -> bool:
            deleted = deleted_outputs(self.pipeline, cut, journal, self.history)
            windows = zip(period.spans, period.aggregates, strict=True)
            return all(kept_from(deleted, span, aggregate.window) == span.begin for span, aggregate in windows)

        self.on_step("reading results")
        with closing(Draft(period.aggregates)) as draft:
            is_read = False
            with suppress(DeletedError):
                if has_all():
                    draft.add(from_kafka(self.pipeline, period, cut, self.on_progress, self.timeout_s))
                    is_read = has_all()
            if is_read:
                yield draft, None
                return
        self.on_step("reading the view")
        with closing(Draft(period.aggregates)) as draft:
            yield draft, from_view(self.pipeline, period, cut, journal, draft, self.timeout_s)

    def _accepted(self, doubts: dict[str, tuple[str, str]]) -> list[str]:
        """Refuse unless all doubts are accepted. Each has its problem and its fix, by code."""
        if refused := {code: doubt for code, doubt in doubts.items() if code not in self.accept}:
            options = " ".join(f"--accept {code}" for code in refused)
            problems, fixes = zip(*refused.values(), strict=True)
            raise RefusedError("; ".join(problems), f"{'; '.join(fixes)}; or close it as it is with {options}")
        for problem, _ in doubts.values():
            self.on_note(f"accepted: {problem}")
        return [*doubts]

    def _audit(self, period: Period, view: FromView | None) -> tuple[dict[str, Any], list[str]]:
        """The verdict, and the code of differences outside the period if there are any."""
        self.on_step("auditing")
        views = [_without_gaps(self.pipeline, view)] if view else []
        # A bounded run may have read more than its group has committed.
        job, flink = self.pipeline.aggregate_job, self.flink
        bounded = flink is not None and flink.running(job.name) is None and finished_run(job, flink) is not None
        report = audit(
            self.pipeline, history=self.history, bounded=bounded, timeout_s=self.timeout_s,
            on_progress=self.on_progress, views=views,
        )  # fmt: skip
        fix = "see `surecount audit`; `surecount recount` puts wrong windows right"
        if not report.balanced and report.differences_in(period.begin, period.end):
            raise RefusedError(f"the audit finds a difference: {report.summary()}", fix)
        outside = {OTHER_WINDOWS: (f"the audit finds a difference outside the period: {report.summary()}", fix)}
        accepted = self._accepted({} if report.balanced else outside)
        unproven = report.unproven_in(period.begin, period.end)
        if view is not None:
            unproven.append(f"Kafka may have deleted outputs of the period: the rows are from the {view.store} store")
        verdict = {"balanced": report.balanced, "verdict": report.verdict(), "unproven": unproven}
        return verdict | {"notes": [*report.notes]}, accepted

    def _write(self, journal: Journal, entry: Close, draft: Draft) -> Close:
        """The parts come first: the entry alone decides whether the period exists."""
        self.on_step("writing the statement")
        with draft.text(self.pipeline.name, entry) as (text, digest):
            entry = replace(entry, digest=digest, parts=write_statement(self.pipeline, text, digest))
        for _ in read_parts(self.pipeline, entry):
            pass
        self.on_step("writing the entry")
        append(self.pipeline, journal, entry, on_produced=lambda: self.on_step("committing"))
        with suppress(SurecountError):  # Kafka shows a transaction a moment after its commit, and a query may follow
            read_journal(self.pipeline, since=end_of_journal(self.pipeline))
        for name, rows in draft.left_out.items():
            self.on_note(f"{rows:,} rows of an earlier {name} with another key are left out, as in `surecount query`")
        if draft.last_end > entry.end:
            self.on_note(f"a window of an earlier length ends after the period, at {shown(draft.last_end, entry.zone)}")
        return entry


def _doubts(period: Period, journal: Journal, draft: Draft, view: FromView | None) -> dict[str, tuple[str, str]]:
    doubts = {}
    marked = {name for name, totals in draft.totals.items() if totals.marked[UNSETTLED]}
    if marked := marked | {span.aggregate for _, span in journal.unsettled() if period.overlaps(span)}:
        doubts[UNSETTLED] = (
            f"a min, max, latest or distinct of {', '.join(sorted(marked))} is unsettled, and may be wrong",
            "`surecount query` marks the rows, and `surecount recount` settles them",
        )
    if left := [(recount, span) for recount, span in journal.left_open() if period.overlaps(span)]:
        (recount, span), *_ = left
        doubts[LEFT_OPEN] = (
            f"{recount.id} has left out the windows of {span.aggregate} from "
            f"{shown(max(span.begin, period.begin), period.zone)}, which were open then",
            "run `surecount recount` for them",
        )
    if view is not None and view.gaps:
        gap = view.gaps[0]
        doubts[VIEW_GAPS] = (
            f"Kafka may have deleted outputs of the period, and the view lacks the offsets {gap.first_offset:,} to "
            f"{gap.last_offset:,} of {gap.topic}-{gap.partition} ({gap.reason})",
            "make sure that they are older than the period",
        )
    return doubts


def _without_gaps(pipeline: Pipeline, view: FromView) -> Open:
    """The database for the audit. Its gaps are known to be older than the period, or were accepted."""

    @contextmanager
    def contents() -> Iterator[Contents]:
        with read_contents(pipeline.name, view.store, view.setting) as read:
            yield replace(read, missing=[replace(gap, is_before_start=True) for gap in read.missing])

    return contents
