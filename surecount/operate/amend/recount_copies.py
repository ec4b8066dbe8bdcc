"""Find the records that a job with inline deduplication has not counted. Of differing copies, these come last."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

import numpy as np

from surecount.answers.explain.taken_in import refused_earlier
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.recount.offset_sets import BLOCK_OFFSETS
from surecount.feed.rejects.reading import committed_ranges, read
from surecount.history.dropped import KEPT, UNKNOWN, Int64s
from surecount.history.kept import CommittedFates, without_markers
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.partitions import apart_from
from surecount.history.scope import since
from surecount.history.versions import History
from surecount.model.config import Pipeline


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
                codes = fates.of(at, offsets := np.arange(first, min(end, first + BLOCK_OFFSETS)))
                yield at, offsets[(codes != KEPT) & (codes != UNKNOWN)]
                is_lost = is_lost or _has_record(pipeline, log, at, offsets[codes == UNKNOWN])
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


def _has_record(pipeline: Pipeline, log: KafkaLog, at: TopicPartition, offsets: Int64s) -> bool:
    """The list need not have the offsets of markers and of aborted records."""
    for stretch in np.split(offsets, np.flatnonzero(np.diff(offsets) > 1) + 1) if len(offsets) else ():
        for run in log.read({at: (int(stretch[0]), int(stretch[-1]) + 1)}):
            if at[0] != pipeline.topics.replay or without_markers(run.messages):
                return True
    return False
