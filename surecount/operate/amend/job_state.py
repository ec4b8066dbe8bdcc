"""Count what the aggregate job holds in its open windows, from its input. No output has these records yet.

Each record is read by the rules and the code with which the job has read it. The audit checks the adjustments that
follow from this count, so it uses the engine's decoder, and not the audit's readers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import compress

from confluent_kafka import Message

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.events import Event, Position
from surecount.fates.records.judges import Judges
from surecount.fates.records.topics import Topics
from surecount.history.dropped import KEPT, UNKNOWN
from surecount.history.journal.entries import Cut, Span, offsets
from surecount.history.kept import CommittedFates, without_markers
from surecount.history.log import KafkaLog, Offsets, OnProgress
from surecount.history.outputs.parsing import to_json
from surecount.history.outputs.totals import Total
from surecount.history.scope import Scope, since
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.operate.amend.recount_differences import Row
from surecount.operate.amend.recount_rejects import rejects_of_jobs
from surecount.operate.amend.totals import Cell, in_spans

_EVENTS_AT_ONCE = 200_000


class UnlistedError(SurecountError):
    """The list of dropped records lacks a record of an open window."""


class JobState:
    """The open windows ``spans`` of the aggregate job."""

    def __init__(self, pipeline: Pipeline, history: History, spans: Sequence[Span], on_progress: OnProgress) -> None:
        self._pipeline = pipeline
        self._on_progress = on_progress
        self._names = {span.aggregate for span in spans}
        self._is_wanted = in_spans(spans)
        self._judges = Judges(pipeline, history, EngineJudge)
        self._topics = Topics(pipeline)

    def rows(self, cut: Cut, begins: Offsets, scope: Scope | None) -> Iterator[Row]:
        """Parts of each cell's total at a cut, in no order. Raises UnlistedError and SurecountError.

        ``begins`` and ``scope`` are those of the recount: earlier records are in none of its windows.
        """
        events: list[Event] = []
        for event in self._events(cut, begins, scope):
            events.append(event)
            if len(events) >= _EVENTS_AT_ONCE:
                yield from _added_up(events)
                events = []
        yield from _added_up(events)

    def _events(self, cut: Cut, begins: Offsets, scope: Scope | None) -> Iterator[Event]:
        pipeline = self._pipeline
        # A record may be valid, and still have a reject: it was too large, or a function has failed for a moment.
        rejects = rejects_of_jobs(pipeline, scope, self._on_progress)
        rejected: set[Position] = {reject.read_at or reject.stated_origin[1:] for reject in rejects}
        with closing(KafkaLog(pipeline.kafka)) as log:
            fates = CommittedFates(log, pipeline, offsets(cut.inputs)) if pipeline.is_inline else None
            for runs in log.scan(self._input(log, cut, begins, scope), self._on_progress):
                for at, messages in runs:
                    records = without_markers(messages) if at[0] == pipeline.topics.replay else messages
                    records = [record for record in records if (*at, offset_of(record)) not in rejected]
                    if fates is not None and records:
                        records = self._kept(fates, at, records)
                    yield from self._counted(at, records)

    def _input(self, log: KafkaLog, cut: Cut, begins: Offsets, scope: Scope | None) -> Ranges:
        ends = offsets(cut.inputs)
        known = topics.offsets(self._pipeline.kafka, {topic for topic, _ in ends})
        ranges = {at: (min(max(known[at][0], begins.get(at, 0)), end), end) for at, end in ends.items() if end}
        return since(log, ranges, scope.records_ms) if scope and self._pipeline.has_ingest else ranges

    def _kept(self, fates: CommittedFates, at: TopicPartition, records: list[Message]) -> list[Message]:
        """The records that inline deduplication has not dropped."""
        codes = fates.of(at, [*map(offset_of, records)])
        if any(self._counted(at, [*compress(records, codes == UNKNOWN)])):
            topic = self._pipeline.dropped_topic
            raise UnlistedError(f"{topic} no longer tells which records of {named(at)} the job has counted")
        return [*compress(records, codes == KEPT)]

    def _counted(self, at: TopicPartition, records: list[Message]) -> Iterator[Event]:
        for version, part in self._judges.counting_at.split(Run(at, records)) if records else ():
            batch = self._judges.batch(self._topics, part.messages)
            for _, event in self._judges.counting[version].events(batch, self._names):
                if self._is_wanted(event.aggregate, event.start):
                    yield event


def _added_up(events: Sequence[Event]) -> Iterator[Row]:
    groups: defaultdict[tuple[object, ...], list[Event]] = defaultdict(list)
    for event in events:
        groups[event.aggregate, event.start, event.end, event.key].append(event)
    for group in groups.values():
        first = group[0]
        key = {field.name: value for field, value in zip(first.plan.keys, first.key, strict=True)}
        yield *Cell.of(first.aggregate, first.start, first.end, key), to_json(Total.of_events(group).members())
