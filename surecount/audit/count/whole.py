"""Audit the aggregate job: count from the beginning of its topics up to a cut, and make the books.

The first reading forgets all that is even, and compares rejects by digests. So it needs little memory. Rejects and
windows that differ are then counted again, alone and in full, to confirm and name them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount._util import clock
from surecount._util.wording import agreeing, plural
from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.differences import Differences, most_named
from surecount.audit.books.report import Basis, Books, Report, joined
from surecount.audit.count import running_totals
from surecount.audit.count.accounts import Accounts
from surecount.audit.count.range_accounts import RangeAccounts
from surecount.audit.count.reading import OpenReader, Stored, read, read_given_up
from surecount.audit.count.residual_table import Forget, Verdict, window_hashes
from surecount.audit.count.running_count import Findings, RunningCount, identity
from surecount.audit.count.state import State
from surecount.audit.dedup.listed import Listed
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.offsets.deleted_records import judge_unread
from surecount.audit.outputs.offsets.matching import among
from surecount.audit.outputs.offsets.version_plans import Plans, spread_ms
from surecount.audit.outputs.put_right import PutRight
from surecount.audit.outputs.rejects import CHUNK, ChunkId, Reject
from surecount.audit.proofs.adjustments.context import between
from surecount.audit.proofs.adjustments.records import within
from surecount.audit.proofs.copies.earlier import NO_REACH, IdReach
from surecount.audit.proofs.inline.proof import ListProof
from surecount.audit.proofs.inline.screened import UnscreenedError
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.subtotals.count import own_times_of
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import (
    NO_EVIDENCE,
    NO_READ_TIMES,
    Evidence,
    Reach,
    ReadTime,
    first_appended,
    read_times,
    trimmed,
)
from surecount.history.journal.entries import Span
from surecount.history.log import KafkaLog, OnProgress, Reader
from surecount.history.scope import Scope
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


Prepare = Callable[[Cut, IdReach], Stored | None]
"""Runs the tasks for a cut, and returns what a reading can use. Its ids are also sought within a reach before it."""


@dataclass(frozen=True)
class _Focus:
    """What one reading compares.

    - ``windows``: the sorted hashes of some windows of each aggregate; None for all windows
    - ``chunks``: the offsets whose rejects are compared, except for records up to ``rejects_deleted`` (ms since 1970)
    - ``only``: chooses among the windows, by the index of their aggregate and their starts
    """

    windows: Sequence[Any] | None
    chunks: Collection[ChunkId] = ()
    rejects_deleted: int = NEVER
    only: Callable[[int, Ints], Mask] | None = None

    def has_windows(self, aggregate: int, starts: Ints, keys: Sequence[pa.Array]) -> Mask | None:
        if self.windows is None:
            return self.only and self.only(aggregate, starts)
        if not len(wanted := self.windows[aggregate]):
            return np.zeros(len(starts), bool)
        chosen = among(window_hashes(starts, keys), wanted)
        return chosen if self.only is None else chosen & self.only(aggregate, starts)

    def has_reject(self, reject: Reject, timestamp_ms: int) -> bool:
        return reject.chunk in self.chunks and timestamp_ms > self.rejects_deleted

    def reports(self, record: RecordId) -> bool:  # noqa: ARG002
        return True


class WholeCount:
    """Counts one pipeline's aggregate job. With a ``scope``, only its windows. Tests pass ``open_reader``.

    With ``books_of_scope``, the books also leave out the rejected, filtered and duplicate records of other times.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion] = (),
        evidence: Evidence = NO_EVIDENCE,
        *,
        timeout_s: float,
        on_progress: OnProgress | None = None,
        open_reader: OpenReader | None = None,
        scope: Scope | None = None,
        copies: CopyQuestion | None = None,
        subtotals: Subtotals | None = None,
        prepare: Prepare = lambda _cut, _earlier: None,
        books_of_scope: bool = False,
    ) -> None:
        self.books_of_scope = books_of_scope
        self._prepare = prepare
        self._copies = copies
        self.subtotals = subtotals
        self.scope = scope
        self.read_times: Mapping[TopicPartition, ReadTime] = NO_READ_TIMES
        """When the job had read the deleted records of its source partitions, from the last report."""
        self.reach, self.has_adjustments = Reach(), False
        """Which windows deleted records may concern, and whether there was an adjustment, from the last report."""
        self._pipeline, self._versions, self._evidence = pipeline, versions, evidence
        self._plans = Plans(versions or [ConfigVersion(pipeline)])
        self._timeout_s = timeout_s
        self._open_reader = open_reader or self._open_topics
        self._on_progress = on_progress or (lambda _done, _total: None)
        self._own_sources = [*pipeline.copies, pipeline.topics.replay] if pipeline.deduplicates else []
        self._listed = Listed(pipeline, timeout_s) if pipeline.is_inline else None

    @property
    def plans(self) -> Sequence[AggregatePlan]:
        """The aggregates of a report's books."""
        return self._plans.all

    def report(self, cut: Cut, *, bounded: bool, put_right: Sequence[PutRight] = ()) -> Report:
        """Compare input and outputs within ``cut``. With ``bounded`` no window may be open.

        A fault that a recount has ``put_right`` is a note. It stays in the books, where the adjustments make up for it.
        """
        if self._listed is None:
            return self._report(cut, bounded, put_right, self._prepare(cut, NO_REACH), self._range_accounts())
        with suppress(UnscreenedError):
            return self._with_ids(self._listed, cut, bounded, put_right, may_screen=True)
        return self._with_ids(self._listed, cut, bounded, put_right, may_screen=False)

    def _with_ids(
        self, listed: Listed, cut: Cut, bounded: bool, put_right: Sequence[PutRight], *, may_screen: bool
    ) -> Report:
        """Also prove inline deduplication."""
        with (
            listed.opened(self._versions),
            closing(ListProof(self._pipeline, self._versions, cut, copies=self._copies)) as proof,
        ):
            stored = self._prepare(cut, proof.reach)
            if stored is not None and not may_screen:
                stored = stored._replace(screened=None)
            proof.screened = stored.screened if stored else None
            of_range = self._range_accounts()
            of_windows = self._report(cut, bounded, put_right, stored, of_range, proof)
            since_ms = self.scope.begin if self.scope and cut.skipped else NEVER
            of_ids = proof.report(self.reach.input, since_ms, self._timeout_s)
            if of_range is not None and of_ids.ingest is not None and of_ids.ingest.balanced:
                of_ids = replace(of_ids, ingest=of_range.flows(of_ids.ingest))
            return joined([of_ids, of_windows])

    def _range_accounts(self) -> RangeAccounts | None:
        if self.scope is None or not self.books_of_scope:
            return None
        newest = self._versions[-1] if self._versions else ConfigVersion(self._pipeline)
        return RangeAccounts(self._plans, self.scope, own_times_of(newest))

    def _report(
        self,
        cut: Cut,
        bounded: bool,
        put_right: Sequence[PutRight],
        stored: Stored | None,
        of_range: RangeAccounts | None,
        proof: ListProof | None = None,
    ) -> Report:
        began = clock.monotonic()
        topics, since = self._pipeline.topics, first_appended(cut, self._open_reader)
        outputs_since = max(since.get(topic, NEVER) for topic in (topics.results, topics.corrections))
        rejects_deleted = self._evidence.latest(since.get(topics.rejects, NEVER))
        accounts = Accounts(self._plans, cut.sources, rejects_deleted, put_right, self.scope, cut.skipped, of_range)
        asked = self.scope
        in_scope = _Focus(None, only=(lambda _, starts: asked.has(starts)) if asked else None)
        first = self._read(cut, in_scope, accounts, state=self._state(put_right), proof=proof, stored=stored)
        basis = Basis(first.stored, accounts.records.total() - first.stored)
        self.has_adjustments = bool(first.journal.adjustments)
        details, failed = [], set[RecordId]()
        if chunks := frozenset(accounts.rejects.uneven()):
            no_windows = [()] * len(self._plans.all)
            details = [self._read(self._only(chunks, cut), _Focus(no_windows, chunks, rejects_deleted))]
            given_up = details[0].rejects.given_up()
            read_given_up(given_up, self._open_reader, first, *details)
            failed = given_up.keys() - details[0].rejects.given_up().keys()
        seconds = clock.monotonic() - began
        input_ms, outputs_ms = self._reach_of_input(accounts, outputs_since), self._evidence.latest(outputs_since)
        self.reach = Reach(input_ms, outputs_ms)

        def judge(reading: RunningCount) -> list[Verdict]:
            reading.allow_for(input_ms=input_ms, outputs_ms=outputs_ms)
            return reading.judge({}, cut.at_ms, is_final=True, bounded=bounded)

        # The windows that the first reading finds uneven are only suspects, so its findings end before its verdict.
        found, verdicts = first.findings(), judge(first)
        running, wrong_totals = None, Differences()
        if cut.running and not bounded:
            running, wrong_totals = running_totals.prove(self._pipeline, first, cut.running, self._timeout_s)
        del first
        books = accounts.books(verdicts)
        differences, notes = judge_unread(cut.unread, cut.sources, accounts.records, self._own_sources)
        count = len(differences) + found.count + accounts.differences.count + wrong_totals.count
        differences += [*found.differences, *accounts.differences.named, *wrong_totals.named]

        def confirm(reading: RunningCount) -> Findings:
            reading.findings()  # the first reading has reported these
            judge(reading)
            return reading.findings()

        confirmed = [*map(confirm, details)]
        if any(len(verdict.uneven) for verdict in verdicts):
            suspects = [np.sort(verdict.uneven) for verdict in verdicts]

            def again(part: Cut, spans: Sequence[Span], *, is_inside: bool, has_sets: bool = True) -> Findings:
                scope, state = within(spans), self._state(put_right, has_sets=has_sets)
                focus = _Focus(suspects, only=lambda at, starts: scope(self.plans[at].name, starts) == is_inside)
                usable = stored if part is cut and not failed else None
                return confirm(self._read(part, focus, left_out=failed, state=state, stored=usable))

            confirmed.append(again(cut, [span for one in put_right for span in one.spans], is_inside=False))
            for entry, its_cut, spans in put_right:
                if number := again(cut, spans, is_inside=True).count:
                    sources, outputs = between(cut.sources, its_cut.inputs), between(cut.outputs, its_cut.outputs)
                    later = again(replace(cut, sources=sources, outputs=outputs), spans, is_inside=True, has_sets=False)
                    confirmed.append(later)
                    accounts.replaced[entry] += max(0, number - later.count)
        for one in confirmed:
            differences, count = [*one.differences[: most_named()], *differences], count + one.count
        notes += [
            *self._unaccounted_notes(cut, books),
            *found.notes,
            *(note for one in confirmed for note in one.notes),
        ]
        notes += self._ended_notes(books)
        notes += [
            f"{entry} has put right {plural(number, 'faults')} in the job's outputs"
            for entry, number in (+accounts.replaced).items()
        ]
        return Report(
            pipeline=self._pipeline.name,
            books=books,
            differences=tuple(differences),
            difference_count=count,
            rejected_by_reason=dict(sorted((+(of_range or accounts).reasons).items())),
            notes=(*cut.notes, *notes),
            seconds=seconds,
            basis=basis,
            running=running,
        )

    def _reach_of_input(self, accounts: Accounts, outputs_since: int) -> int:
        """The latest event time of deleted input, in ms. Sets ``read_times``."""
        finder = accounts.read_time_finder
        begin = {topic_partition: accounts.begin[topic_partition] for topic_partition in finder.topic_partitions}
        self.read_times = read_times(begin, finder.times(outputs_since), self._evidence)
        return self._evidence.latest(max((one.at_ms for one in self.read_times.values()), default=NEVER))

    def _ended_notes(self, books: Sequence[Books]) -> list[str]:
        return [
            f"aggregate {plan.name!r} has ended: its {plural(one.open_windows, 'open windows get')} no more records"
            for index, (plan, one) in enumerate(zip(self._plans.all, books, strict=True))
            if self._plans.ended(index) and one.open_windows
        ]

    def _state(self, put_right: Sequence[PutRight], *, has_sets: bool = True) -> State:
        """The state at the beginning. The windows of a recount are closed, even if the job's last results are lost."""
        closed = {
            identity(plan): max(ends)
            for plan in self.plans
            if (ends := [min(s.end, one.cut.closed_until) for one in put_right for s in one.spans if s[0] == plan.name])
        }
        return State(closed_through=closed, forgotten={} if has_sets else dict.fromkeys(closed, FOREVER))

    def _read(
        self,
        cut: Cut,
        focus: _Focus,
        accounts: Accounts | None = None,
        left_out: Collection[RecordId] = (),
        state: State | None = None,
        proof: ListProof | None = None,
        stored: Stored | None = None,
    ) -> RunningCount:
        """Count up to the cut."""
        rejects_from = {topic_partition: begin for topic_partition, (begin, _) in cut.sources.items()}
        state = replace(state or State(), rejects_from=rejects_from)
        forget: Forget = "eagerly" if accounts else "never"
        count = RunningCount(
            self._pipeline, self._versions, state, focus, forget=forget, accounts=accounts, left_out=left_out,
            listed=self._listed, proof=proof,
        )  # fmt: skip
        read(count, cut.sources, cut.outputs, self._open_reader, FOREVER, self._on_progress, stored)
        return count

    def _only(self, chunks: Collection[ChunkId], cut: Cut) -> Cut:
        """The part of a cut with some chunks of input, and their rejects."""
        sources = {}
        for topic_partition, (begin, end) in cut.sources.items():
            wanted = [number for topic, partition, number in chunks if (topic, partition) == topic_partition]
            ends = (max(begin, min(wanted) * CHUNK), min(end, (max(wanted) + 1) * CHUNK)) if wanted else (begin, begin)
            sources[topic_partition] = ends
        rejects = self._pipeline.topics.rejects
        outputs = {one: ends for one, ends in cut.outputs.items() if one[0] == rejects}
        return replace(cut, sources=sources, outputs=outputs)

    def _unaccounted_notes(self, cut: Cut, books: Sequence[Books]) -> list[str]:
        """A note on deleted input that no output accounts for, if outputs are complete.

        Behind ingest, the books of ingest cover the clean topic instead. Inline, duplicates are in no output.
        """
        deleted = sum(begin for begin, _ in cut.sources.values())
        missing = deleted - max(one.before_cut for one in books)
        if self._own_sources or self.scope or trimmed(cut.outputs) or missing <= 0:
            return []
        return [
            f"{missing:,} of the {plural(deleted, 'deleted offsets')} {agreeing(missing, 'are')} in no output: "
            "deleted before the first start, in open windows, transaction markers, or skipped by the job"
        ]

    def _open_topics(self, ranges: Ranges) -> Reader:
        spread = spread_ms(self._pipeline, self._plans)
        return KafkaLog(self._pipeline.kafka, timeout_s=self._timeout_s).reader(ranges, spread)
