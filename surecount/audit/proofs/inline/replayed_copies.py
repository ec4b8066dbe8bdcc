"""Take the duplicates out of the books that a replay has made, and no producer.

A later generation reads both a record and its replay. If its rules accept that record, it drops one of the two.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.books.report import Report
from surecount.audit.dedup.arrivals import Arrivals, offsets_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.dropped import DUPLICATE, DroppedList
from surecount.history.journal.entries import Origin
from surecount.history.log import KafkaLog

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


def without_replayed_copies(pipeline: Pipeline, sources: Ranges, report: Report) -> Report:
    """Count a record and its replay as one record, in balanced books of all ``sources``. Raises SurecountError."""
    if pipeline.generation == 1 or report.ingest is None or not (report.balanced and report.ingest.total.duplicates):
        return report
    flows = dict(report.ingest.pathways)
    copies = 0
    for pathway, number in _dropped_by_pathway(pipeline, sources).items():
        if (flow := flows.get(pathway)) is not None and number <= flow.duplicates:
            flows[pathway] = replace(flow, raw_in=flow.raw_in - number, duplicates=flow.duplicates - number)
            copies += number
    all_books = []
    for books in report.books:
        # An aggregate that an upgrade has added has read only a part of the input.
        has_copies = books.records_in == report.ingest.total.raw_in and copies <= books.duplicates
        number = copies if has_copies else 0
        all_books.append(replace(books, records_in=books.records_in - number, duplicates=books.duplicates - number))
    return replace(report, books=tuple(all_books), ingest=replace(report.ingest, pathways=flows))


def _dropped_by_pathway(pipeline: Pipeline, sources: Ranges) -> Counter[str]:
    """Count the replayed records that the job has dropped as duplicates, or whose originals it has dropped instead."""
    arrivals, dropped = Arrivals(pipeline), Counter[str]()
    kept: dict[TopicPartition, set[Origin]] = {}
    with closing(KafkaLog(pipeline.kafka)) as log:
        listed = DroppedList(log, pipeline.dropped_topic)
        for runs in log.scan({at: ends for at, ends in sources.items() if at[0] == pipeline.topics.replay}):
            for run in arrivals.records(runs):
                fates = listed.fates(run.topic_partition, offsets_of(run)).codes
                for origin, fate in zip(map(arrivals.origin, run.messages), fates, strict=True):
                    if fate == DUPLICATE:
                        dropped[origin.pathway] += 1
                    elif _is_read(pipeline, sources, origin):
                        kept.setdefault((origin.topic, origin.partition), set()).add(origin)
        for partition, origins in kept.items():
            ordered: Sequence[Origin] = sorted(origins, key=lambda origin: origin.offset)
            fates = listed.fates(partition, np.array([origin.offset for origin in ordered], np.int64)).codes
            dropped.update(origin.pathway for origin, fate in zip(ordered, fates, strict=True) if fate == DUPLICATE)
    return dropped


def _is_read(pipeline: Pipeline, sources: Ranges, origin: Origin) -> bool:
    """Whether the job has read a record at its origin. A topic on another cluster may have the same name."""
    pathway = pipeline.ingested_topics.get(origin.topic)
    is_here = pathway is not None and pathway.name == origin.pathway
    return is_here and origin.offset in range(*sources.get((origin.topic, origin.partition), (0, 0)))
