"""Audit the aggregate job: run the recount from the beginning of its topics up to a cut, and make the books.

The first reading forgets all that is even, and compares rejects by digests. So it needs little memory. Rejects and
windows that differ are then recounted alone and in full, to confirm and name them.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount.audit.books.accounts import Accounts
from surecount.audit.books.differences import NAMED
from surecount.audit.books.report import Books, Report
from surecount.audit.follow.reading import OpenReader, read, read_given_up
from surecount.audit.follow.residual_table import Forget, Verdict, window_hashes
from surecount.audit.follow.running_recount import RunningRecount
from surecount.audit.follow.state import State
from surecount.audit.offsets.config_versions import ConfigVersion, Plans, spread_ms
from surecount.audit.offsets.consistent_cut import Cut
from surecount.audit.offsets.read_ranges import Progress, Reader, first_appended
from surecount.audit.offsets.retention import (
    NO_EVIDENCE,
    NO_READ_TIMES,
    Evidence,
    ReadTime,
    judge_unread,
    read_times,
    trimmed,
)
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.rejects import CHUNK, ChunkId, Reject
from surecount.audit.records.times import FOREVER, NEVER
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import Ranges, TopicReader

if TYPE_CHECKING:
    from surecount.config import Pipeline


@dataclass(frozen=True)
class _Focus:
    """What one reading compares.

    - ``windows``: the sorted hashes of some windows of each aggregate; None for all windows
    - ``chunks``: the offsets whose rejects are compared, except for records up to ``rejects_deleted`` (ms since 1970)
    """

    windows: Sequence[Any] | None
    chunks: Collection[ChunkId] = ()
    rejects_deleted: int = NEVER

    def has_windows(self, aggregate: int, starts: Ints, keys: Sequence[pa.Array]) -> Mask | None:
        if self.windows is None:
            return None
        if not len(wanted := self.windows[aggregate]):
            return np.zeros(len(starts), bool)
        hashes = window_hashes(starts, keys)
        return wanted[np.searchsorted(wanted, hashes) % len(wanted)] == hashes  # type: ignore[no-any-return]

    def has_reject(self, reject: Reject, timestamp_ms: int) -> bool:
        return reject.chunk in self.chunks and timestamp_ms > self.rejects_deleted

    def reports(self, record: RecordId) -> bool:  # noqa: ARG002
        return True


class Recount:
    """Recounts one pipeline's aggregate job. Tests pass their own ``open_reader``."""

    def __init__(
        self,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion] = (),
        evidence: Evidence = NO_EVIDENCE,
        *,
        timeout_s: float,
        on_progress: Progress | None = None,
        open_reader: OpenReader | None = None,
    ) -> None:
        self.read_times: Mapping[TopicPartition, ReadTime] = NO_READ_TIMES
        """When the job had read the deleted records of its source partitions, from the last report."""
        self._pipeline, self._versions, self._evidence = pipeline, versions, evidence
        self._plans = Plans(versions or [ConfigVersion(pipeline)])
        self._timeout_s = timeout_s
        self._open_reader = open_reader or self._open_topics
        self._on_progress = on_progress or (lambda _done, _total: None)
        self._own_sources = [pipeline.topics.clean] if pipeline.has_ingest else []

    def report(self, cut: Cut, *, bounded: bool) -> Report:
        """Compare input and outputs within ``cut``. With ``bounded`` no window may be open."""
        began = time.monotonic()
        topics, since = self._pipeline.topics, first_appended(cut, self._open_reader)
        outputs_since = max(since.get(topic, NEVER) for topic in (topics.results, topics.corrections))
        rejects_deleted = self._evidence.latest(since.get(topics.rejects, NEVER))
        accounts = Accounts(self._plans, cut.sources, rejects_deleted)
        first = self._read(cut, _Focus(None), accounts)
        details, failed = [], set[RecordId]()
        if chunks := frozenset(accounts.rejects.uneven()):
            no_windows = [()] * len(self._plans.all)
            details = [self._read(self._only(chunks, cut), _Focus(no_windows, chunks, rejects_deleted))]
            given_up = details[0].rejects.given_up()
            read_given_up(given_up, self._open_reader, first, *details)
            failed = given_up.keys() - details[0].rejects.given_up().keys()
        seconds = time.monotonic() - began
        input_ms, outputs_ms = self._reach_of_input(accounts, outputs_since), self._evidence.latest(outputs_since)

        def judge(recount: RunningRecount) -> list[Verdict]:
            recount.allow_for(input_ms=input_ms, outputs_ms=outputs_ms)
            return recount.judge({}, cut.at_ms, is_final=True, bounded=bounded)

        # The windows that the first reading finds uneven are only suspects, so its findings end before its verdict.
        found, verdicts = first.findings(), judge(first)
        del first
        books = accounts.books(verdicts)
        differences, notes = judge_unread(cut.unread, cut.sources, accounts.records, self._own_sources)
        count = len(differences) + found.count + accounts.differences.count
        differences += [*found.differences, *accounts.differences.named]

        if any(len(verdict.uneven) for verdict in verdicts):
            details.append(self._read(cut, _Focus([np.sort(verdict.uneven) for verdict in verdicts]), left_out=failed))
        unproven: list[str] = []
        for recount in details:
            recount.findings()  # the first reading has reported these
            judge(recount)
            confirmed = recount.findings()
            differences, count = [*confirmed.differences[:NAMED], *differences], count + confirmed.count
            unproven += confirmed.notes
        notes += [*self._unaccounted_notes(cut, books), *found.notes, *unproven, *self._ended_notes(books)]
        return Report(
            pipeline=self._pipeline.name,
            books=books,
            differences=tuple(differences),
            difference_count=count,
            rejected_by_reason=dict(sorted(accounts.reasons.items())),
            notes=(*cut.notes, *notes),
            seconds=seconds,
        )

    def _reach_of_input(self, accounts: Accounts, outputs_since: int) -> int:
        """The latest event time of deleted input, in ms. Sets ``read_times``."""
        finder = accounts.read_time_finder
        begin = {topic_partition: accounts.begin[topic_partition] for topic_partition in finder.topic_partitions}
        self.read_times = read_times(begin, finder.times(outputs_since), self._evidence)
        return self._evidence.latest(max((one.at_ms for one in self.read_times.values()), default=NEVER))

    def _ended_notes(self, books: Sequence[Books]) -> list[str]:
        return [
            f"aggregate {plan.name!r} has ended: its {one.open_windows:,} open windows get no more records"
            for index, (plan, one) in enumerate(zip(self._plans.all, books, strict=True))
            if self._plans.ended(index) and one.open_windows
        ]

    def _read(
        self, cut: Cut, focus: _Focus, accounts: Accounts | None = None, left_out: Collection[RecordId] = ()
    ) -> RunningRecount:
        """Run a recount up to the cut."""
        state = State(rejects_from={topic_partition: begin for topic_partition, (begin, _) in cut.sources.items()})
        forget: Forget = "eagerly" if accounts else "never"
        recount = RunningRecount(
            self._pipeline, self._versions, state, focus, forget=forget, accounts=accounts, left_out=left_out
        )
        read(recount, cut.sources, cut.outputs, self._open_reader, FOREVER, self._on_progress)
        return recount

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

        Behind ingest, the books of ingest cover the clean topic instead.
        """
        deleted = sum(begin for begin, _ in cut.sources.values())
        missing = deleted - max(one.before_cut for one in books)
        if self._own_sources or trimmed(cut.outputs) or missing <= 0:
            return []
        return [
            f"{missing:,} of the {deleted:,} deleted offsets are in no output: deleted before the first start, in open "
            "windows, transaction markers, or skipped by the job"
        ]

    def _open_topics(self, ranges: Ranges) -> Reader:
        spread = spread_ms(self._pipeline, self._plans)
        return TopicReader(self._pipeline.kafka, ranges, spread_ms=spread, timeout_s=self._timeout_s)
