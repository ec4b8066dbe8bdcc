"""Find the events that a recount takes in, and that a job has filtered or rejected by earlier rules."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import compress

import numpy as np

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineJudge
from surecount.fates.records.judges import Judges
from surecount.fates.records.judging import Judge
from surecount.fates.records.topics import Topics
from surecount.history.dropped import Int64s
from surecount.history.journal.entries import EventId, Span
from surecount.history.log import KafkaLog
from surecount.history.versions import Past
from surecount.model.config import Pipeline


def taken_in(
    pipeline: Pipeline,
    history: Mapping[str, Past],
    raw: Ranges,
    spans: Sequence[Span],
    on_progress: Callable[[int, int], object],
) -> Iterator[tuple[EventId, int]]:
    """Yield the id and the event time of each such record among the ``raw`` ones. Raises SurecountError.

    The audit's reader is fast, and chooses the candidates. The jobs' own code decides.
    """
    versions, spec = history[pipeline.reading_job.short_name].versions, pipeline.spec()
    judges, present, engine = Judges(pipeline, history), Judge(pipeline, spec), EngineJudge(pipeline, spec)
    topics = Topics(pipeline)
    ranges = {at: (begin, min(end, versions[-1].begin.get(at, 0))) for at, (begin, end) in raw.items()}
    for runs in KafkaLog(pipeline.kafka).scan(ranges, on_progress):
        for number, part in (pair for run in runs for pair in judges.first_at.split(run)):
            batch = judges.batch(topics, part.messages)
            was_refused = ~batch.judged(judges.first[number].truth).accepted
            if was_refused.any():
                batch = batch.only(np.flatnonzero(was_refused).tolist())
                if rows := [row for row, _, _ in _counted(present, batch, spans)]:
                    yield from ((event, time) for _, event, time in _counted(engine, batch.only(rows), spans))


def refused_earlier(
    pipeline: Pipeline, history: Mapping[str, Past], raw: Ranges, on_progress: Callable[[int, int], object]
) -> Iterator[tuple[TopicPartition, Int64s]]:
    """Yield the offsets of the records that other rules than the present ones have filtered or rejected."""
    versions = history[pipeline.reading_job.short_name].versions
    judges, engines = Judges(pipeline, history), Judges(pipeline, history, EngineJudge)
    topics = Topics(pipeline)
    if judges.first[-1].spec == pipeline.spec():
        raw = {at: (begin, min(end, versions[-1].begin.get(at, 0))) for at, (begin, end) in raw.items()}
    for runs in KafkaLog(pipeline.kafka).scan(raw, on_progress):
        for number, (at, messages) in (pair for run in runs for pair in judges.first_at.split(run)):
            refused = messages
            for judge in (judges.first[number], engines.first[number]):
                if refused:
                    refused = [*compress(refused, ~judges.batch(topics, refused).judged(judge.truth).accepted)]
            yield at, np.array([*map(offset_of, refused)], np.int64)


def _counted(judge: Judge, batch: Batch, spans: Sequence[Span]) -> Iterator[tuple[int, EventId, int]]:
    judged = batch.judged(judge.truth)
    chosen = np.zeros(len(batch.values), bool)
    for name, begin, end in spans:
        chosen |= judged.wanted[judge.plans[name].number] & (begin <= judged.times) & (judged.times < end)
    if rows := np.flatnonzero(chosen).tolist():
        ids, times = judge.ids(batch.only(rows)), judged.times[rows].tolist()
        yield from ((row, event, time) for row, event, time in zip(rows, ids, times, strict=True) if event is not None)
