"""Prove each part of a pipeline once: the aggregate job with its journal, spools, relays, ingest and views.

Each job is proven at a *cut*: the offsets that it had read and written at one checkpoint. ``records`` validates each
input record by the rules that the job had for it, and ``subtotals`` adds the verdicts up. ``count`` compares the sums
with results, corrections and rejects, which it always reads from Kafka.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import TYPE_CHECKING

from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.report import Report, joined
from surecount.audit.count import running_totals
from surecount.audit.count.reading import Stored
from surecount.audit.count.whole import WholeCount
from surecount.audit.count.with_journal import with_journal
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.copies.earlier import IdReach
from surecount.audit.proofs.inline.replayed_copies import without_replayed_copies
from surecount.audit.proofs.spools import audit_spools
from surecount.audit.proofs.upstream import Upstream
from surecount.audit.proofs.view.tables import Open, TableAudit
from surecount.audit.subtotals import upkeep
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.tasks.planner import Planner, is_worth_tasks
from surecount.audit.tasks.scratch import scratch_store
from surecount.audit.tasks.work import Runner
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import DeniedError, SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.cuts.stages import Stage, aggregate_stage, ingest_stage, relay_stage
from surecount.history.cuts.waiting_output import WaitingOutput
from surecount.history.deletions.event_time_limits import max_ahead_of_append_ms
from surecount.history.deletions.retention import Evidence
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.history.versions import NO_PAST, Past
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pathway, Pipeline

_MAX_CUTS = 3


@dataclass(frozen=True)
class Question:
    """What an audit is asked. The fields are the arguments of :func:`surecount.audit.run.audit`, or made of them."""

    pipeline: Pipeline
    history: Mapping[str, Past]
    bounded: bool
    timeout_s: float
    on_progress: OnProgress | None
    views: Sequence[Open]
    copies: CopyQuestion | None
    runner: Runner
    waiting: WaitingOutput
    books_of_scope: bool = False

    def past(self, job: str) -> Past:
        """What the run ledger knows of a job."""
        return self.history.get(job, NO_PAST)


class Attempt:
    """One answer to a question. It compares the windows of ``scope``, or all. It uses and keeps ``subtotals``."""

    def __init__(self, question: Question, scope: Scope | None, subtotals: Subtotals | None) -> None:
        self.has_skipped = False
        """Whether the scope has left the beginning of a topic unread."""
        self._question = question
        self._pipeline = question.pipeline
        self._scope = scope
        self._subtotals = subtotals
        self._scratch: Subtotals | None = None
        """Where tasks write, if there are no subtotals."""
        self._opened = ExitStack()
        self._sources: Ranges = {}
        """Those of the newest cut."""
        self._begins: dict[TopicPartition, int] = {}
        """The first offset that Kafka still has of each partition that a job reads."""

        past = question.past("aggregate")
        max_ahead_ms = cache(partial(max_ahead_of_append_ms, self._pipeline, past.versions))
        self._evidence = Evidence(max_ahead_ms, past.moments)
        self._upstream = Upstream(
            self._pipeline,
            question.past("ingest").versions,
            self._evidence,
            timeout_s=question.timeout_s,
            on_progress=question.on_progress,
            copies=question.copies,
        )
        self._count = WholeCount(
            self._pipeline,
            past.versions,
            self._evidence,
            timeout_s=question.timeout_s,
            on_progress=question.on_progress,
            scope=scope,
            copies=question.copies,
            subtotals=subtotals,
            prepare=self._prepare,
            books_of_scope=question.books_of_scope,
        )

    def report(self) -> Report:
        """Read the topics, and prove each part. Raises SurecountError."""
        pipeline = self._pipeline

        # 1. The aggregate job, with inline deduplication, running totals and the entries of the journal. It comes
        # first: its results tell when the deleted records of the clean topic had been read.
        reports = []
        try:
            running_topic, notes = self._running_topic()
        except DeniedError as error:
            running_topic, notes = None, []
            reports.append(self._unchecked(f"running totals are not checked: {error.message}"))
        with self._opened:
            aggregate = self._prove_aggregate(running_topic)
        if pipeline.is_inline and self._scope is None:
            aggregate = without_replayed_copies(pipeline, self._sources, aggregate)
        if self._subtotals is not None and aggregate.balanced:
            upkeep.tidy(self._subtotals, self._begins)

        # 2. The way into Kafka: each event that a spool has accepted, and each record that a relay has copied.
        reports += self._prove_spools()
        for pathway in pipeline.pathways:
            if pipeline.is_relayed(pathway):
                reports.append(self._prove_relay(pathway))

        # 3. The ingest job: each event of the raw topics is in the clean topic once.
        if pipeline.has_ingest:
            stage = ingest_stage(pipeline, has_finished=self._question.past("ingest").has_finished)
            ingest = self._at_a_cut(stage, self._prove_ingest)
            reports.append(ingest)
            aggregate = _with_filtered(aggregate, ingest, pipeline)

        # 4. The way out: the rows of each view equal results and corrections.
        reports += self._prove_views()

        return joined([*reports, aggregate], notes=notes)

    def _running_topic(self) -> tuple[str | None, list[str]]:
        """The topic of running totals, if they can be proven, and notes on why not. A scope leaves them out."""
        if self._scope is not None:
            return None, []
        return running_totals.topic_to_prove(self._pipeline)

    def _prove_aggregate(self, running_topic: str | None) -> Report:
        question = self._question
        stage = aggregate_stage(self._pipeline, has_finished=question.past("aggregate").has_finished)
        at_a_cut = partial(self._at_a_cut, replace(stage, running=running_topic))
        log = Log(self._pipeline, question.timeout_s, question.on_progress)
        versions = {job: past.versions for job, past in question.history.items() if past.versions}
        return with_journal(self._pipeline, self._count, log, versions, at_a_cut, bounded=question.bounded)

    def _prepare(self, cut: Cut, reach: IdReach) -> Stored | None:
        """Let tasks count the input of a cut, and judge its ids, if that is worth it."""
        question = self._question
        runner = question.runner
        past = question.past("aggregate")
        has_ledger = past.store is not None and bool(past.versions)
        if runner.is_remote and not has_ledger:
            raise SurecountError(
                "--parallelism needs the job's run ledger, which has the rules of each record",
                "let this user read Flink's savepoint folder, or leave out --parallelism",
            )
        if not (has_ledger and is_worth_tasks(cut.sources, runner)):
            return None if self._subtotals is None else Stored(self._subtotals, cut.skipped)
        store = self._subtotals or self._scratch
        if store is None:
            if not runner.is_remote and runner.workers(size(cut.sources)) == 1:
                return None  # files that nobody keeps only serve to divide the work
            scratch = scratch_store(self._pipeline, past, is_shared=runner.is_remote)
            store = self._scratch = self._opened.enter_context(scratch)
        planner = Planner(self._pipeline, store, runner, question.timeout_s, question.on_progress)
        return planner.prepare(cut, reach, is_scratch=store is self._scratch)

    def _prove_spools(self) -> list[Report]:
        """One report for all spools, or none if the pipeline has no spool."""
        since_ms = self._scope.records_ms if self._scope else 0
        try:
            report = audit_spools(
                self._pipeline, timeout_s=self._question.timeout_s, since_ms=since_ms, subtotals=self._subtotals
            )
        except (NoAnswerError, NoBrokerError) as error:
            return [self._unchecked(f"spools are not checked: {error.message}")]
        return [] if report is None else [report]

    def _prove_relay(self, pathway: Pathway) -> Report:
        try:
            return self._at_a_cut(relay_stage(self._pipeline, pathway), partial(self._upstream.relay, pathway))
        except NoAnswerError as error:
            return self._unchecked(f"the relay of pathway {pathway.name} is not checked: {error.message}")

    def _prove_ingest(self, cut: Cut) -> Report:
        since_ms = self._scope.begin if self._scope and cut.skipped else NEVER
        books_of = self._scope if self._question.books_of_scope else None
        return self._upstream.ingest(cut, self._count.read_times, since_ms, books_of=books_of)

    def _prove_views(self) -> list[Report]:
        question = self._question
        tables = TableAudit(
            self._pipeline,
            self._evidence,
            timeout_s=question.timeout_s,
            on_progress=question.on_progress,
            scope=self._scope,
        )
        return [tables.report(view) for view in question.views]

    def _at_a_cut(self, stage: Stage, prove: Callable[[Cut], Report]) -> Report:
        """Prove one job at a cut. If the cut may be to blame for a difference, take another."""
        for retries_left in reversed(range(_MAX_CUTS)):
            cut = self._find_cut(stage)
            try:
                report = prove(cut)
            except DeletedError:
                # Retention has deleted records during the audit: retry with a cut that begins later.
                if not retries_left:
                    raise
                continue
            # The cut of a running job may fall between the two commits of a checkpoint. Another cut tells.
            if report.balanced or cut.quiet:
                break
        return report

    def _find_cut(self, stage: Stage) -> Cut:
        """A cut of one job, without the offsets that cannot concern the scope."""
        question = self._question
        cut = question.waiting.find_cut(stage, bounded=question.bounded, timeout_s=question.timeout_s)
        self._sources = cut.sources
        for topic_partition, (begin, _) in cut.sources.items():
            self._begins[topic_partition] = begin
        if self._scope is not None:
            cut = self._scope.narrowed(self._pipeline, cut, KafkaLog(stage.source_kafka), KafkaLog(stage.output_kafka))
            self.has_skipped |= bool(cut.skipped)
        return cut

    def _unchecked(self, note: str) -> Report:
        """The report on a part whose cluster does not answer, or refuses this user."""
        return Report(self._pipeline.name, (), (), 0, {}, (note,), 0.0, unchecked=(note,))


def _with_filtered(aggregate: Report, ingest: Report, pipeline: Pipeline) -> Report:
    """Add the records that ingest has filtered to the books of each aggregate, which has never seen them."""
    filtered = ingest.ingest.total.filtered if ingest.ingest else 0
    filters = bool(pipeline.spec().filters)
    amended = [
        replace(books, records_in=books.records_in + filtered, filtered=books.filtered + filtered, filters=filters)
        for books in aggregate.books
    ]
    return replace(aggregate, books=tuple(amended))
