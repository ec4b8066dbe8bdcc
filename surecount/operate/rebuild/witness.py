"""Read the topics again, where a difference from the old generation needs a cause."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing
from functools import cached_property, partial
from itertools import compress, islice

import numpy as np
from confluent_kafka import Message

from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.report import Report
from surecount.audit.run import audit
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.engine.windowing import window_bounds
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.rejects.event_ids import EventIds, batch_of_rejects, stated_ms
from surecount.fates.rejects.of_period import outstanding
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import parts
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, first_timestamps
from surecount.history.dropped import DIFFERING, DUPLICATE, KEPT
from surecount.history.journal.entries import Cut, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.kept import CommittedFates
from surecount.history.log import KafkaLog
from surecount.history.outputs.totals import Total, read_sums
from surecount.history.partitions import between
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.rebuild.memory import ByWindow, Memory, add

_BATCH = 10_000


class TopicWitness:
    """A :class:`surecount.operate.rebuild.causes.Witness`. ``journal`` and ``history`` are of the new generation.

    Its methods raise SurecountError.
    """

    def __init__(
        self, pipeline: Pipeline, journal: Journal, history: History, memory: Memory, timeout_s: float
    ) -> None:
        self._history = history
        self._younger: Counter[Span] | None = None
        self._overtaking: Counter[Span] | None = None
        self._pipeline, self._journal, self._memory, self._timeout_s = pipeline, journal, memory, timeout_s

    def came_later(self, window: Span) -> int:
        """The number of its raw records after the cut of the old generation. Copies are among them."""
        return self._later[window]

    def counted_since_view(self, windows: Span, cut: Cut) -> int:
        """The number of their records before the new generation's ``cut`` that no view can have seen.

        Behind an ingest job, dropped records are among them.
        """
        if any(recount.adjustments.records for recount in self._journal.recounts):  # it may have taken some out
            return 0
        if self._younger is None:
            self._younger = self._count(self._with_fate(self._since_view(cut), cut, [KEPT]))
        return _within(self._younger, windows)

    def overtaking_copies(self, windows: Span, cut: Cut) -> int:
        """How many records of :meth:`counted_since_view` are copies of an older one, which a view may have seen.

        In a backlog, inline deduplication may read the younger copy first, and then drops the older.
        """
        if not self._pipeline.is_inline:
            return 0
        if self._overtaking is None:
            self._overtaking = self._count(self._overtaking_records(cut))
        return _within(self._overtaking, windows)

    def taken_in(self, windows: Span) -> int:
        """How many more of their records the old generation has rejected than the new one."""
        return _rejected(self._memory.old, self._memory.journal, windows) - _rejected(
            self._pipeline, self._journal, windows
        )

    def counted_twice(self, windows: Span) -> int:
        """The number of ids that the old generation has counted twice.

        If it cannot be audited, these are the copies that a live job counts, and that the new generation has dropped.
        """
        if not self._memory.old.source.id_fields:
            return 0
        end = min(windows.end, MAX_EVENT_TIME_MS)
        if self._memory.cut is not None:
            # The first record of an id may be in any earlier window.
            report = self._audit_old(0, end, CopyQuestion((windows.aggregate,), 0, end))
            if report is not None:
                return report.copies.counted_twice.count if report.copies else 0
        if not self._pipeline.source.id_fields:
            return 0
        question = CopyQuestion((windows.aggregate,), windows.begin, end)
        report = audit(self._pipeline, history=self._history, timeout_s=self._timeout_s, copies=question)
        return report.copies.sent_again if report.balanced and report.copies else 0

    def open_windows(self, names: Collection[str]) -> ByWindow:
        """Count the open windows of some aggregates by the old rules. They are in no topic without running totals."""
        old, cut = self._memory.old.spec().by_name, self._memory.cut
        if cut is None or not (names := [name for name in names if name in old]):
            return {}
        begins = {name: window_bounds.start(old[name].window, max(0, cut.closed_until)) for name in names}
        report = self._audit_old(min(begins.values()), MAX_EVENT_TIME_MS)
        counted: ByWindow = {}
        for books in report.books if report else ():
            if books.aggregate in begins:
                still_open = Span(books.aggregate, begins[books.aggregate], MAX_EVENT_TIME_MS)
                counted[still_open] = Total(books.open, 0, read_sums({"sum": books.sums["open"]}))
                for window, voided in self._memory.outputs.windows.items():
                    if still_open.has(window.aggregate, window.begin):
                        add(counted, still_open, voided)
        return counted

    def _audit_old(self, begin: int, end: int, copies: CopyQuestion | None = None) -> Report | None:
        memory = self._memory
        with memory.asking("the books"):
            report = audit(
                memory.old,
                history=memory.history,
                timeout_s=self._timeout_s,
                between=(begin, end),
                copies=copies,
                fresh=True,
            )
            return report if report.balanced else None
        return None

    @cached_property
    def _later(self) -> Counter[Span]:
        pipeline, cut = self._pipeline, self._memory.cut
        assert cut is not None  # no memory is exact without it
        log, read = KafkaLog(pipeline.kafka), offsets(cut.read)
        bounds = log.bounds(topics.offsets(pipeline.kafka, topics.existing(pipeline.kafka, [*cut.read])))
        messages = log.messages({at: (max(low, read.get(at, 0)), end) for at, (low, end) in bounds.items()})
        return self._count(messages)

    def _since_view(self, cut: Cut) -> Ranges:
        """The ends of the raw partitions in which all records are younger than the view.

        A partition without an older record is left out: it may have been copied with new timestamps.
        """
        view_ms, replay = self._memory.view_ms, self._pipeline.topics.replay
        if view_ms is None or view_ms >= MAX_EVENT_TIME_MS:
            return {}
        log, since_ms = KafkaLog(self._pipeline.kafka), view_ms + MAX_CLOCK_SKEW_MS
        ends = {at: end for at, end in offsets(cut.read).items() if at[0] != replay}
        begins = {**log.at_time(ends, since_ms)}
        for message in log.messages(between(begins, {at: ends[at] for at in begins})):
            if message.timestamp()[1] < since_ms:
                begins[message.topic() or "", partition_of(message)] = offset_of(message) + 1
        firsts = first_timestamps(self._pipeline.kafka, log.bounds(begins))
        return {at: (begins[at], ends[at]) for at, first_ms in firsts.items() if first_ms < since_ms}

    def _overtaking_records(self, cut: Cut) -> Iterator[Message]:
        younger, ends = self._since_view(cut), offsets(cut.read)
        lows = {at: low for at, (low, _) in KafkaLog(self._pipeline.kafka).bounds(ends).items()}
        older = between(lows, ends | {at: begin for at, (begin, _) in younger.items()})
        dropped = {event_id for event_id, _ in self._with_ids(self._with_fate(older, cut, [DUPLICATE, DIFFERING]))}
        kept = self._with_ids(self._with_fate(younger, cut, [KEPT]))
        return (message for event_id, message in kept if event_id is not None and event_id in dropped)

    def _with_ids(self, messages: Iterator[Message]) -> Iterator[tuple[bytes | None, Message]]:
        ids = EventIds(self._pipeline.spec())
        while batch := [*islice(messages, _BATCH)]:
            yield from zip(ids.of_raw(batch, partial(as_rejected, self._pipeline)), batch, strict=True)

    def _with_fate(self, ranges: Ranges, cut: Cut, wanted: Sequence[int]) -> Iterator[Message]:
        """The records of some ranges. With inline deduplication, only those with a ``wanted`` fate."""
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            fates = CommittedFates(log, self._pipeline, offsets(cut.read)) if self._pipeline.is_inline else None
            for at, messages in (run for runs in log.scan(ranges) for run in runs):
                if fates is None:
                    yield from messages
                else:
                    yield from compress(messages, np.isin(fates.of(at, [*map(offset_of, messages)]), wanted))

    def _count(self, messages: Iterable[Message]) -> Counter[Span]:
        """The number of events in each window."""
        pipeline = self._pipeline
        judge, later = EngineJudge(pipeline, pipeline.spec()), Counter[Span]()
        for records in parts(as_rejected(pipeline, message) for message in messages):
            events = judge.events(batch_of_rejects(records, [*map(stated_ms, records)], judge.spec), judge.plans)
            later.update(Span(event.aggregate, event.start, event.end) for _, event in events)
        return later


def _within(counts: Counter[Span], windows: Span) -> int:
    return sum(count for window, count in counts.items() if windows.has(window.aggregate, window.begin))


def _rejected(pipeline: Pipeline, journal: Journal, windows: Span) -> int:
    aggregate = pipeline.spec().by_name[windows.aggregate]
    return outstanding(pipeline, journal, [aggregate], windows.begin, windows.end, searches=False).uncounted
