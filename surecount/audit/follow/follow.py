"""Follow a job: find a checkpoint, read up to it, judge, save, and begin again."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from surecount._util import clock
from surecount._util.garbage import give_back_memory
from surecount._util.waiting import WaitTimeoutError
from surecount.audit.books.differences import Difference, Differences
from surecount.audit.books.report import Report
from surecount.audit.count.reading import Stored, read, read_given_up
from surecount.audit.count.running_count import Findings, RunningCount
from surecount.audit.count.share import ALL, Share
from surecount.audit.count.state import Status, Store, Watch
from surecount.audit.dedup.listed import Listed
from surecount.audit.follow import digest_files, id_files
from surecount.audit.follow.code_watch import CodeWatch
from surecount.audit.follow.delegation import Delegation
from surecount.audit.follow.deleted import Deleted
from surecount.audit.follow.entries import Entries
from surecount.audit.follow.ingest import IngestFollower
from surecount.audit.follow.keeping import Keeping, pause_after
from surecount.audit.follow.proven import ALIVE_MS, Proofs, Proven, check, digests_of
from surecount.audit.follow.resting import Resting
from surecount.audit.follow.retries import RetrySearch
from surecount.audit.follow.saving import Saving
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.subtotals.times import united
from surecount.audit.tasks.pool import Pool
from surecount.audit.tasks.work import Runner
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.cluster.kafka.refusals import LoginError, NoBrokerError
from surecount.cluster.kafka.topics import ids_of
from surecount.errors import SurecountError
from surecount.history.cuts.aborted_results import WaitingOutputError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.cuts.stages import Stage, aggregate_stage, ingest_stage
from surecount.history.cuts.waiting_output import AskFlink, WaitingOutput
from surecount.history.deletions.event_time_limits import max_ahead_of_append_ms
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.history.deletions.topic_identity import recreated_or_deleted
from surecount.history.evidence.input import failed_jobs, noted
from surecount.history.journal.entries import Close, offsets, positions
from surecount.history.log import KafkaLog, Reader
from surecount.history.versions import NO_PAST, ConfigVersion, Past
from surecount.model import loaded_code
from surecount.model.config.generations import REBUILD

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_PASSING = (NoAnswerError, NoBrokerError, WaitTimeoutError, DeletedError, WaitingOutputError)
_SAVE_EVERY_S = 60.0
_TURN_S = 10.0
"""While entries are proven, the job is followed after each such time."""
_ASSUMED_AHEAD_MS = 86_400_000
"""How far event times are ahead of the append at most, if the topics have no limit."""
_PAUSE_PER_SAVE = 10
"""Wait this many times as long as saving took."""


@dataclass(frozen=True)
class Progress:
    """How far an audit is, and what it has found since the last progress."""

    status: Status
    findings: Findings

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``surecount audit --follow --json``."""
        found, status = self.findings, self.status
        of_journal = {name: getattr(status, name) for name in ("voided", "adjustments", "entries", "unproven_entries")}
        return {
            "windows_judged": self.status.windows,
            "difference_count": self.status.differences,
            "windows_not_judged": self.status.unjudged,
            "records_behind": self.status.behind,
            "verdict_ms": self.status.verdict_ms,
            "new_difference_count": found.count,
            "new_differences": [difference.to_dict() for difference in found.differences],
            **({"filtered": self.status.filtered} if self.status.filtered else {}),
            **(of_journal if any(of_journal.values()) else {}),
            "notes": list(found.notes),
        }


class Follower:
    """Audits one aggregate job, step by step, and the deduplication in it or before it.

    - ``past`` reads what the run ledger knows of the job, and ``ingest_past`` of ingest.
    - ``on_progress`` is called before each save of the state. So after a crash, it may get the same differences again.
    - ``timeout_s`` is the limit for each consistent cut, and for each wait for records.
    - ``runner`` counts a backlog, searches many ids, and merges and judges past days. By default, local processes do.
    - ``ask_flink`` tells whether the jobs have output to write again. Nothing is judged meanwhile.

    Tests pass their own ``open_reader`` and ``log``.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        store: Store,
        share: Share = ALL,
        *,
        timeout_s: float = 120.0,
        past: Callable[[], Past] = lambda: NO_PAST,
        on_progress: Callable[[Progress], None] = lambda _: None,
        open_reader: Callable[[Ranges], Reader] | None = None,
        log: Log | None = None,
        ingest_past: Callable[[], Past] = lambda: NO_PAST,
        runner: Runner | None = None,
        ask_flink: AskFlink | None = None,
    ) -> None:
        self._waiting = WaitingOutput(pipeline, ask_flink, on_doubt=lambda _: None)  # a step needs Flink, too
        self._ingest_past, self._is_indexed = past if pipeline.is_inline else ingest_past, log is None
        self._ingest: IngestFollower | None = None
        self._proofs: Proofs | None = None
        self._ingest_due, self._ingest_problem = -math.inf, ""
        self._keeping = Keeping(pipeline, self._note)
        self._delegation = Delegation(runner or Pool(), share, timeout_s, self._while_waiting, self._note)
        self._retries = RetrySearch(self._note)
        self._code = CodeWatch()
        self._saving = Saving(store)
        self._cut: Cut | None = None
        """That of the last whole step."""
        self._pipeline, self._store, self._share = pipeline, store, share
        self._timeout_s, self._past, self._on_progress = timeout_s, past, on_progress
        self._open_reader = open_reader or self._open_topics
        self._listed = Listed(pipeline, timeout_s) if pipeline.is_inline else None
        self._count = RunningCount(pipeline, (), store.load(), share, listed=self._listed)
        self._versions: Sequence[ConfigVersion] = ()
        self._passing: tuple[type[SurecountError], ...] = _PASSING
        self._log = log or Log(pipeline, timeout_s)
        self._problem, self._is_judged = "", False
        self._notes: list[str] = []
        self._lost_at: set[str] = set()
        self._saved_at = clock.monotonic()
        self.pause_s = 0.0
        """How long to wait before the next step, so that saving does not take most of the time."""

    def run(self, on_problem: Callable[[str], None], on_turn: Callable[[], object] = lambda: None) -> NoReturn:
        """Follow the job until the process ends. ``on_problem`` gets a text whenever another problem begins.

        If Kafka does not answer or the job commits nothing, tries again. Raises SurecountError for other problems.
        ``on_turn`` is called before each look at the job, and may raise to end the audit.
        """
        followed_at = clock.monotonic()

        def follow() -> None:
            nonlocal followed_at
            self._attempt(self._follow, on_problem)
            followed_at = clock.monotonic()

        def follow_at_times() -> None:
            if clock.monotonic() - followed_at > max(_TURN_S, self.pause_s):
                follow()
                give_back_memory()

        self._log.on_batch = follow_at_times
        if self._share.sample >= 1:
            self._proofs = Proofs(self._store.file(digest_files.SUFFIX))
        if self._share.sample >= 1 and self._share.shard == 1 and self._pipeline.deduplicates:
            folder = self._store.file(id_files.SUFFIX)
            self._ingest = IngestFollower(folder, self._ahead_ms, self._timeout_s, self._delegation.seek)
        resting = Resting()
        while True:
            on_turn()
            if self._cut is None or self._problem or self._ingest_problem:
                self._report_failed_jobs()
            follow()
            if not self._problem:
                self._take_turn(on_problem)
                self._attempt(lambda: self.check_journal(clock.now_ms()), on_problem)
                self._keep_proofs()
                self._finish_days()
            # Kafka's admin clients are in reference cycles. Without this, their threads and memory pile up.
            give_back_memory()
            rest_s = resting.after(None if self._problem else self._cut)
            clock.sleep(max(self.pause_s, rest_s, aggregate_stage(self._newest).checkpoint_ms / 1_000))

    def _attempt(self, work: Callable[[], None], on_problem: Callable[[str], None]) -> None:
        try:
            work()
            self._problem = ""
        except self._passing as error:
            if error.message != self._problem:
                on_problem(error.message)
            self._problem = error.message

    def _report_failed_jobs(self) -> None:
        """A job ends when it notices that Kafka has replaced its records. Then no cut comes that would show it."""
        with suppress(*self._passing):  # the next step tells why
            losses = failed_jobs.gaps([self._past(), self._ingest_past()], self._pipeline.source.max_ahead)
            if new := {loss.where: loss for loss in losses if loss.where not in self._lost_at}:
                self._lost_at.update(new)
                named = [Difference("written_again", loss.why, where) for where, loss in new.items()]
                self._count.report_all(Differences.of(named, len(named)))
                noted.note(self._pipeline, new.values(), self._note)
                self._save(behind=0)

    def _stage(self, pipeline: Pipeline) -> Stage:
        return aggregate_stage(pipeline, has_finished=pipeline.is_inline and self._past().has_finished)

    def _follow(self) -> None:
        stage = self._stage(self._newest)
        cut = self._waiting.find_cut(stage, bounded=False, timeout_s=self._timeout_s)
        self._passing = (*_PASSING, LoginError)  # after the first login
        if cut.has_group:
            topics = {topic for topic, _ in (*cut.sources, *cut.outputs)} | {*filter(None, [stage.dropped])}
            self.check_topics(ids_of(stage.source_kafka, topics))
            self.step(cut)
            if self._proofs is not None and self._share.shard == 1:
                outputs = {at: ends for at, ends in cut.outputs.items() if at[0] != self._newest.topics.rejects}
                self._proofs.read(Log(self._pipeline, self._timeout_s), outputs, partial(self._latest_ms, cut))

    def _take_turn(self, on_problem: Callable[[str], None]) -> None:
        """At times, store the subtotals, and judge deduplication."""
        if self._listed is None and clock.monotonic() >= self._ingest_due:
            self._follow_ingest(on_problem)
        if (cut := self._cut) is None or not self._keeping.is_due:
            return
        give_back_memory()  # a turn is the peak
        self._keeping.begin_turn()
        if self._listed is not None:
            self._follow_ingest(on_problem)
        if notes := self._keeping.end_turn(cut, tidies=self._share.shard == 1):
            self._notes += notes
            self._save(behind=0)

    def _follow_ingest(self, on_problem: Callable[[str], None]) -> None:
        """Judge deduplication. While an ingest job does not run, the aggregate job is still followed."""
        if self._ingest is None:
            return
        try:
            if self._listed is None:
                self._follow_ingest_job(self._ingest)
            elif self._cut is not None:
                self._ingest.step(self._newest, self._cut, self._versions, self._take_ingest, self._keeping.store)
                self._search_retries(self._ingest, self._newest, self._versions)
            self._ingest_problem = ""
        except self._passing as error:
            if error.message != self._ingest_problem:
                on_problem(f"{'deduplication' if self._listed else 'ingest'}: {error.message}")
            self._ingest_problem = error.message
        self._ingest_due = clock.monotonic() + pause_after(self._ingest.searched_s)

    def _follow_ingest_job(self, ingest: IngestFollower) -> None:
        versions = self._ingest_past().versions
        newest = self._pipeline
        if versions:
            newest = versions[-1].pipeline.model_copy(update={"kafka": self._pipeline.kafka})
        stage = ingest_stage(newest)
        timeout_s = min(self._timeout_s, _TURN_S + 3 * stage.checkpoint_ms / 1000)
        cut = self._waiting.find_cut(stage, bounded=False, timeout_s=timeout_s)
        if cut.has_group and versions == self._ingest_past().versions:
            self.check_topics(ids_of(stage.source_kafka, {topic for topic, _ in (*cut.sources, *cut.outputs)}))
            ingest.step(newest, cut, versions, self._take_ingest, self._keeping.store)
            self._search_retries(ingest, newest, versions)

    def _search_retries(self, ingest: IngestFollower, newest: Pipeline, versions: Sequence[ConfigVersion]) -> None:
        if (store := self._keeping.store) is None or not (versions and newest.source.id_fields):
            return
        told = len(self._notes)
        self._retries.run_if_due(newest, versions, store, offsets(ingest.head.positions))
        if len(self._notes) > told:
            self._save(behind=0)

    def _take_ingest(self, report: Report, passed: Mapping[str, list[int]]) -> None:
        self._count.report_all(Differences.of(report.differences, report.difference_count))
        self._notes += report.notes
        for void, times in passed.items():
            watch = self._count.journal.watched.setdefault(void, Watch(min(times), max(times)))
            watch.begin, watch.end, watch.late = min(watch.begin, *times), max(watch.end, *times), watch.late + 1
        if report.difference_count or report.notes or passed:
            self._save(behind=0)

    def _keep_proofs(self) -> None:
        """Write down what is proven, for ``surecount close``."""
        if self._proofs is None or not self._is_judged:
            return
        count, outputs = self._count, self._newest.topics.all
        (doubted, waiting), read = count.doubts(), positions(count.positions.items())
        inputs = {topic: ends for topic, ends in read.items() if topic not in outputs}
        if self._ingest is not None:
            ingest = self._ingest.head
            doubted[""] = united([*doubted.get("", ()), *ingest.unproven])
            inputs = ingest.positions | inputs
            if self._listed is not None:  # both proofs read the same input
                of_ids = offsets(ingest.positions)
                inputs = positions((at, min(end, of_ids.get(at, 0))) for at, end in offsets(inputs).items())
        head = replace(
            self._proofs.head, shards=self._share.shards, topic_ids={**count.topic_ids}, judged=read, inputs=inputs,
            doubted=doubted, waiting=waiting, entries=[*count.journal.right],
        )  # fmt: skip
        if head != self._proofs.head or clock.now_ms() - head.at_ms > ALIVE_MS / 3:
            self._proofs.save(replace(head, at_ms=clock.now_ms()))

    def _finish_days(self) -> None:
        if self._cut is not None and self._keeping.store is not None:
            self._delegation.finish_days(self._newest, self._keeping.store, self._cut.sources)

    def _while_waiting(self, done: int, total: int) -> None:
        """Show life while tasks run: ``surecount close`` waits only for an audit that runs."""
        if not self._is_judged:
            self._save_at_times(done, total)
        if self._proofs is not None and clock.now_ms() - self._proofs.head.at_ms > ALIVE_MS / 3:
            self._keep_proofs()

    def _check_period(self, close: Close) -> Proven:
        if self._proofs is None:
            return Proven()
        self._keep_proofs()
        rows, is_exact = digests_of(self._log.statement(close)), self._count.versions[-1].exact_from_ms == 0
        log = Log(self._pipeline, self._timeout_s)
        folder = self._store.file(digest_files.SUFFIX).parent
        return check(folder, self._pipeline.name, log, close, rows, has_exact_floats=is_exact)

    def check_journal(self, now_ms: int) -> None:
        """Prove the new entries of the journal, and save. Of several shards, the first one does that."""
        if self._share.shard != 1:
            return

        def versions() -> dict[str, Sequence[ConfigVersion]]:
            # An entry may follow an upgrade since the last step.
            return {"aggregate": self._past().versions, "ingest": self._ingest_past().versions}

        before = asdict(self._count.journal)
        entries = Entries(
            self._newest,
            self._log,
            lambda: self._count,
            self._check_period,
            is_indexed=self._is_indexed,
            subtotals=self._keeping.store,
        )
        notes = entries.check(versions, now_ms)
        self._notes += notes
        if notes or before != asdict(self._count.journal):
            self._save(behind=0)

    @property
    def _newest(self) -> Pipeline:
        """The pipeline with the configuration that the job has now."""
        newest = self._count.versions[-1].pipeline
        return newest.model_copy(update={"kafka": self._pipeline.kafka})

    def check_topics(self, ids: Mapping[str, str]) -> None:
        """Compare topic ids with those of the last step. Raises SurecountError if a topic was recreated."""
        known = self._count.topic_ids
        # A broker may not know a topic for a moment.
        now, read = {**known, **ids}, dict.fromkeys(self._newest.with_found(ids).aggregated_topics, "")
        changed = [detail for _, detail in recreated_or_deleted(known, now, read)]
        if changed:
            raise SurecountError(
                "; ".join(changed),
                f"{REBUILD}; the audit then follows the new generation",
                exit_code=1,
            )
        known.update(ids)

    def step(self, cut: Cut) -> None:
        """Read up to a cut, judge, and save. Raises SurecountError if Kafka does not answer, or records are deleted."""
        past, pattern = self._past(), self._newest.aggregate_job.pattern
        self._cut = None
        is_outdated = self._code.is_outdated(past.versions)
        if is_outdated or (past.versions and past.versions != self._versions):
            self._save(behind=0)  # a step that failed may have found something
            self._keeping.detach()
            if is_outdated:
                loaded_code.reload_changed()
            self._versions = past.versions
            self._count = RunningCount(
                self._pipeline, past.versions, self._count.state, self._share, listed=self._listed
            )
        self._notes += self._code.new_notes(past.versions)
        topics = {topic for topic, _ in cut.sources}
        job = self._newest.with_found(topics).aggregate_job
        if (topics, pattern) != ({*job.inputs}, job.pattern):
            return  # an upgrade has added a topic, and the next cut will have it
        self._is_judged = False
        deleted = Deleted(self._count, cut, partial(self._latest_ms, cut), self._note)
        deleted.report_unread(past, self._pipeline.written)
        if deleted.gaps:
            self._keeping.detach()
            deleted.skip_gaps()
        if self._share.sample >= 1 and self._share.shard == 1:
            self._keeping.attach(self._count, past, cut)
        reached = self._count.positions
        sources, outputs = (
            {one: (reached.get(one, begin), end) for one, (begin, end) in ranges.items()}
            for ranges in (cut.sources, cut.outputs)
        )
        stored = self._count_backlog(sources, past)
        with self._listed.opened(past.versions) if self._listed else nullcontext():
            read(self._count, sources, outputs, self._open_reader, cut.at_ms, self._save_at_times, stored)
            read_given_up(deleted.kept_given_up(), self._open_reader, self._count)
        self._keeping.keep_landmarks()
        # After a restore from an older snapshot, the job first has to come back to where it was.
        if all(begin <= end for begin, end in sources.values()):
            read_through = {one: end for one, (_, end) in sources.items()}
            self._count.judge(read_through, cut.at_ms, is_final=cut.quiet)
            self._is_judged = True
            self._cut = cut
        self._save(behind=0)

    def _count_backlog(self, sources: Ranges, past: Past) -> Stored | None:
        """Let others count these records, if they are many. Returns the store that has them then."""
        if not self._delegation.is_backlog(sources):
            return None
        self._keeping.detach()
        if (store := self._keeping.store_for(self._count, past)) is None:
            return None
        began_ms = clock.now_ms()
        self._delegation.count(self._newest, store, sources)
        store.look_for_missed(began_ms)
        return Stored(store, ())

    def _latest_ms(self, cut: Cut) -> int:
        """The latest event time that a record before the cut can have."""
        return cut.at_ms + MAX_CLOCK_SKEW_MS + self._ahead_ms()

    def _ahead_ms(self) -> int:
        ahead_ms = max_ahead_of_append_ms(self._pipeline, self._count.versions)
        return _ASSUMED_AHEAD_MS if ahead_ms is None else ahead_ms

    def _note(self, text: str) -> None:
        self._notes.append(text)

    def _save_at_times(self, done: int, total: int) -> None:
        if clock.monotonic() - self._saved_at > _SAVE_EVERY_S:
            self._save(behind=total - done)

    def _save(self, behind: int) -> None:
        """Tell what was found, then save the state if that is due."""
        found, count = self._count.findings(), self._count
        notes, self._notes = [*self._notes, *found.notes], []
        state = count.state
        journal, of_job = state.journal, (state.windows, state.differences, state.unjudged, behind, state.verdict_ms)
        of_journal = journal.voided, sum(journal.adjustments.values()), journal.proven, journal.unproven
        status = Status(*of_job, state.filtered, *of_journal)
        self._on_progress(Progress(status, replace(found, notes=tuple(notes))))
        began = clock.monotonic()
        if self._saving.save_if_due(state, count.saved_rows):
            count.note_saved()
        self._store.save_status(status)
        self._saved_at = clock.monotonic()
        self.pause_s = _PAUSE_PER_SAVE * (self._saved_at - began)

    def _open_topics(self, ranges: Ranges) -> Reader:
        return KafkaLog(self._pipeline.kafka, timeout_s=self._timeout_s).reader(ranges, self._count.spread_ms)
