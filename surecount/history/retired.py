"""Give the tools that read the past the source topics that upgrades have retired."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, begun
from surecount.cluster.flink.snapshots import Folders, lineage
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.history.partitions import Partitions
from surecount.model.config import Kafka, Pipeline
from surecount.model.config.retired import retired, with_topics


def with_retired(
    pipeline: Pipeline,
    flink: Flink,
    on_note: Callable[[str], object] = lambda _: None,
    *,
    precedes_upgrade: bool = False,
) -> Pipeline:
    """Add the retired topics that Kafka still has. A note names later records in them. Raises SurecountError.

    With ``precedes_upgrade``, also those that an upgrade to ``pipeline`` will retire.
    """
    runs = lineage(begun(Ledger(Folders.of(flink).savepoints, pipeline.reading_job.name).runs()))
    versions = [run.pipeline() for run in runs] + ([pipeline] if precedes_upgrade else [])
    if len(versions) < 2 or not (known := retired(versions, versions[-1])):
        return pipeline
    existing = topics.existing(pipeline.kafka, known)
    ends = {(topic, partition): offset for topic, partition, offset in runs[-1].offsets if topic in existing}
    for unread in unread_records(pipeline.kafka, ends):
        on_note(f"{unread}; they came after it was retired, and count only if the file lists it again")
    return with_topics(pipeline, {topic: known[topic] for topic in existing})


def unread_records(kafka: Kafka, read_to: Mapping[TopicPartition, int]) -> Iterator[str]:
    """Name the partitions of some topics that have records from these offsets on. Raises SurecountError."""
    if not read_to:
        return
    partitions = Partitions(kafka, sorted({topic for topic, _ in read_to}))
    bounds = partitions.bounds()
    for at in partitions.all:
        offset = max(0, read_to.get(at, 0))
        begin, stable, end = bounds.begin[at], bounds.stable[at], bounds.end[at]
        if offset < begin - 1 or stable < end or (offset < end and partitions.has_record(at, max(offset, begin), end)):
            yield f"{named(at)} has records from offset {offset:,} on that the job has not read"
