"""Find the copies that a job or an earlier recount has not counted. Of differing copies, these come last."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

import numpy as np

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.recount.offset_sets import BLOCK_OFFSETS
from surecount.fates.records.taken_in import refused_earlier
from surecount.fates.rejects.reading import committed_ranges, read
from surecount.history.dropped import KEPT, UNKNOWN, Int64s
from surecount.history.journal.entries import Recount, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.kept import CommittedFates, without_markers
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.partitions import apart_from
from surecount.history.scope import since
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.operate.amend.recount_input import Input


def uncounted(
    pipeline: Pipeline,
    history: History,
    ranges: Ranges,
    rejects_ms: int,
    on_progress: OnProgress,
    on_note: Callable[[str], object],
    needless: Sequence[Ranges] = (),
) -> Iterator[tuple[TopicPartition, Int64s]]:
    """Yield the offsets that were dropped, rejected from ``rejects_ms`` on, or filtered by earlier rules."""
    stretches = apart_from(ranges, needless)
    with closing(KafkaLog(pipeline.kafka)) as log:
        fates, is_lost = CommittedFates(log, pipeline, {at: end for at, (_, end) in ranges.items()}), False
        for at, (begin, end) in (pair for stretch in stretches for pair in stretch.items()):
            for first in range(begin, end, BLOCK_OFFSETS):
                codes = fates.of(at, block := np.arange(first, min(end, first + BLOCK_OFFSETS)))
                yield at, block[(codes != KEPT) & (codes != UNKNOWN)]
                is_lost = is_lost or _has_record(pipeline, log, at, block[codes == UNKNOWN])
        rejects = since(log, committed_ranges(pipeline), rejects_ms)
    if is_lost:
        on_note(
            f"{pipeline.dropped_topic} no longer has all of these records: where it does not tell which copy has "
            "counted, the oldest counts"
        )
    for reject in read(pipeline.kafka, rejects, on_progress):
        if (position := reject.read_at) and position[2] in range(*ranges.get(position[:2], (0, 0))):
            yield position[:2], np.array(position[2:])
    for stretch in stretches:
        yield from refused_earlier(pipeline, history, stretch, on_progress)


def read_further_back(journal: Journal, spans: Sequence[Span], raw: Input) -> Recount | None:
    """An earlier recount that has changed this time, by records that ``raw`` leaves out and Kafka still has.

    A copy with another event time is known only by its first record. Without that, it would count again.
    """
    for entry in journal.entries:
        if not (isinstance(entry, Recount) and entry.adjustments.records):
            continue
        overlaps = any(done.begin < span.end and span.begin < done.end for done in entry.spans for span in spans)
        begins = offsets(entry.begins)
        if overlaps and any(max(begins.get(at, first), raw.lows[at]) < first for at, first in raw.begins.items()):
            return entry
    return None


def _has_record(pipeline: Pipeline, log: KafkaLog, at: TopicPartition, unknown: Int64s) -> bool:
    """The list need not have the offsets of markers and of aborted records."""
    for stretch in np.split(unknown, np.flatnonzero(np.diff(unknown) > 1) + 1) if len(unknown) else ():
        for run in log.read({at: (int(stretch[0]), int(stretch[-1]) + 1)}):
            if at[0] != pipeline.topics.replay or without_markers(run.messages):
                return True
    return False
