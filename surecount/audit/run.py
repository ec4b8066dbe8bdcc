"""One audit of a pipeline, from its question to its report.

    raw topics ─ relays ─ ingest ─ aggregate job ─ results, corrections, rejects ─ views
        │                              │
      spools                        journal

:func:`audit` has the whole audit in order. :class:`Attempt` in attempt.py proves each of the parts above: read that
next. docs/about/glossary.md explains the terms.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from surecount._util.waiting import WaitTimeoutError
from surecount.audit.attempt import Attempt, Question
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.differences import Difference, Kind
from surecount.audit.books.report import Report, joined
from surecount.audit.count.discarding import discard_stored
from surecount.audit.proofs.copies.voided_retries import with_voided_retries
from surecount.audit.proofs.view.tables import Open
from surecount.audit.records.times import format_rfc3339
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.tasks.pool import Pool
from surecount.audit.tasks.work import Runner
from surecount.history import run_code
from surecount.history.cuts.aborted_results import WaitingOutputError
from surecount.history.cuts.waiting_output import AskFlink, WaitingOutput
from surecount.history.evidence.input import noted
from surecount.history.evidence.input.lost_books import lost_journal
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.history.scope import Scope
from surecount.history.versions import Past
from surecount.model import loaded_code

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


def audit(
    pipeline: Pipeline,
    *,
    history: Mapping[str, Past] | None = None,
    bounded: bool = False,
    timeout_s: float = 120,
    on_progress: Callable[[int, int], None] | None = None,
    views: Iterable[Open] = (),
    between: tuple[int, int] | None = None,
    copies: CopyQuestion | None = None,
    fresh: bool = False,
    runner: Runner | None = None,
    ask_flink: AskFlink | None = None,
    books_of_range: bool = False,
) -> Report:
    """Count a pipeline's input, and compare it with results, corrections and rejects.

    Relays and deduplication are compared with the raw topics. Each job is judged by what it had read and written at
    one checkpoint. Each entry of the journal is proven.

    - ``history``: what the run ledger knows, by job. Without it, all records are judged by ``pipeline``.
    - ``bounded``: judge each job by its whole input; no window may be open.
    - ``timeout_s``: the limit for each job's consistent cut, and for each wait for records.
    - ``on_progress``: called with the number of offsets read and their total. It starts at 0 again for each reading.
    - ``views``: databases of a view, to be compared with results and corrections.
    - ``between``: prove only the windows that start from one time to before another, in ms since 1970.
    - ``copies``: also compare the records that share an event id in these windows, as ``close`` does.
    - ``fresh``: use no stored subtotals, and store none. If it finds a difference, delete those that may hide it.
    - ``runner``: runs the tasks that count records and judge ids. By default, local processes do.
    - ``ask_flink``: tells whether the jobs have output to write again.
    - ``books_of_range``: the books also leave out the rejected, filtered and duplicate records that are not ``between``
      those times. Subtotals of release 0.5.0 cannot tell that, so their records are read again.

    Raises SurecountError if Kafka does not answer, topics are missing, a job's offsets keep moving, or its output waits
    to be written again.
    """
    # 1. Take the user's functions as they are now, and settle what is asked.
    if pipeline.source.functions:
        loaded_code.reload_changed()
    doubts: list[str] = []
    waiting = WaitingOutput(pipeline, ask_flink, doubts.append)
    question = Question(
        pipeline, history or {}, bounded, timeout_s, on_progress, tuple(views), copies, runner or Pool(), waiting,
        books_of_scope=books_of_range and between is not None,
    )  # fmt: skip
    scope = _scope_of(question, between)
    past = question.past("aggregate")
    subtotals = None if fresh else Subtotals.of(pipeline, past)

    # 2. Ask all who remember the input whether Kafka has lost some. A count of what is left cannot show that.
    losses, notes = _remembered_losses(question, scope)

    # 3. Count the input, and compare it with the outputs. Two shortcuts save reading: a scope skips the beginning of a
    # topic, and the subtotals of earlier audits stand in for their records.
    attempt = Attempt(question, scope, subtotals)
    try:
        if pipeline.has_ingest:  # its proof comes last, and the aggregate job may wait for it
            waiting.wait([pipeline.ingest_job], timeout_s)
        report = attempt.report()
    except (WaitTimeoutError, WaitingOutputError) as error:
        if not losses:
            raise
        # A job ends when it notices a loss, and then has no cut.
        nothing = Report(pipeline.name, (), (), 0, {}, (f"nothing is counted: {error.message}",), 0.0)
        return joined([nothing], losses, notes)

    # 4. Skipped records are needed if they share an id with the scope, or if a recount has taken out their copies.
    if scope and report.copies:
        needed_ms = report.copies.shared_from
        if not report.balanced or report.unproven():
            needed_ms = min(needed_ms, report.copies.firsts_from)
        if needed_ms < scope.records_ms:
            attempt = Attempt(question, replace(scope, records_ms=needed_ms), subtotals)
            report = attempt.report()

    # 5. A shortcut may be what is wrong, so confirm a difference from the topics alone.
    has_used_subtotals = subtotals is not None and subtotals.is_used
    if not report.balanced and (attempt.has_skipped or has_used_subtotals):
        suspected = report.difference_count
        report = Attempt(question, scope and scope.unindexed, subtotals=None).report()
        if subtotals and has_used_subtotals and (report.balanced or report.difference_count > suspected):
            subtotals.discard_used()
            notes.append("the stored subtotals did not agree with the topics, and will be counted again")

    # 6. Leave no subtotals that would hide this difference from the next audit.
    if fresh and not report.balanced:
        notes += discard_stored(pipeline, past, scope, timeout_s)
    if subtotals and subtotals.problem:
        notes.append(f"subtotals are not kept, so the next audit counts again: {subtotals.problem}")

    # 7. Report the books, with the losses, and with the windows that they cover.
    report = with_voided_retries(report, pipeline, question.history, scope, timeout_s)
    if not report.balanced:
        doubts += run_code.notes_on(past.versions)
        notes += dict.fromkeys(doubts)
    report = joined([report], losses, notes)
    if between is not None:
        report = _limited(report, between)
    return report


def _scope_of(question: Question, between: tuple[int, int] | None) -> Scope | None:
    """The windows that start ``between`` two times, by each version of the pipeline. None stands for all windows."""
    if between is None:
        return None
    pipelines = [question.pipeline]
    for past in question.history.values():
        pipelines += [version.pipeline for version in past.versions]
    return Scope.of(*between, pipelines)


def _remembered_losses(question: Question, scope: Scope | None) -> tuple[list[Difference], list[str]]:
    """The losses that others remember: differences, and notes for those that a start has accepted."""
    pipeline = question.pipeline
    differences, notes = list[Difference](), list[str]()
    try:
        journal = read_journal(pipeline, if_allowed=True)
    except DamagedError:  # the proof of the journal reports that
        journal = Journal(is_hidden=True)
    losses = Witnesses(pipeline, question.history, journal).losses()
    noted.note(pipeline, losses, notes.append)
    for gap in losses:
        if not gap.is_accepted:
            differences.append(Difference(cast("Kind", gap.kind), gap.why, gap.where))
        elif scope is None or scope.begin <= gap.until:
            notes.append(f"{gap.where}: {gap.why} (accepted)")
    # The proof of the journal reads markers and adjustments. A rebuild has asked before it began its generation.
    if pipeline.generation <= journal.current and (lost := lost_journal(pipeline, journal, searches_records=False)):
        differences.append(Difference("journal_damaged", lost))
    return differences, notes


def _limited(report: Report, between: tuple[int, int]) -> Report:
    """The report with the times of its scope, and a first note that says them."""
    first, after = map(format_rfc3339, between)
    note = f"only the windows that start from {first} to before {after} are compared"
    return replace(report, scope=(first, after), notes=(note, *report.notes))
