"""Operators that the jobs share: Kafka sources, batches for Python, and watermarks.

Their Java classes are in ``java/src/main/java/surecount``. The jar is on the class path of client and cluster.
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from pyflink.common import WatermarkStrategy
from pyflink.datastream import DataStream, ProcessFunction, StreamExecutionEnvironment
from pyflink.datastream.connectors.base import Source
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_of
from surecount.cluster.kafka.security import for_java
from surecount.datastream import schedule
from surecount.datastream.python_operators import bundled
from surecount.datastream.uids import start_properties, with_recovery_number
from surecount.engine.decoding.event_times import OfRecords
from surecount.engine.fields import record_batches, tokens
from surecount.model.config import Job, Pipeline
from surecount.model.config.retired import retired
from surecount.udfs.decode import Decode
from surecount.udfs.rows import BYTES, DECODED

_RELAY_TIMEOUT_MS = 600_000
"""How long a relay waits for its cluster when it looks for new partitions. Then the job restarts."""

_MAX_BATCH_BYTES = 16 << 20
"""The maximum size of a batch for Python, unless a single record is larger.

Values that stay in the JVM count as a quarter of their size.
"""

FETCHES = {"max.partition.fetch.bytes": str(4 << 20), "max.poll.records": "2000"}
"""The records of a poll should stay in the CPU's cache. ``PollLimit.java`` ends a poll by bytes."""

GATHERED_FETCHES = {"fetch.min.bytes": str(256 << 10), "fetch.max.wait.ms": "250"}
"""By default, a broker answers a fetch for each request of a producer. ``BatchSchedule.java`` knows this wait."""

_MAX_CLOCK_SKEW_MS = 60_000
"""The accepted difference between the clocks of two machines. Event times further in the future are ignored."""


def read_batches(
    environment: StreamExecutionEnvironment,
    pipeline: Pipeline,
    job: Job,
    topics: Sequence[str],
    arguments: Namespace,
    *,
    uid: str,
    projected: bool = False,
    batch_time_ms: int,
) -> DataStream:
    """Read topics, and all that match the job's pattern, as batches for :mod:`surecount.engine.fields.record_batches`.

    A batch may wait ``batch_time_ms`` or longer for records. The JVM scans JSON values, and Python gets the tokens of
    the fields that the job uses. With ``projected``, it gets no more than these; rejects are still written whole.
    """
    properties = record_batch_properties(pipeline, job, topics, arguments, uid=uid, projected=projected)
    java = get_gateway().jvm.surecount
    built = java.Connectors.source(properties, [*topics], *start_and_end(arguments))
    # Event times are known after decoding only, so watermarks are made there.
    source = environment.from_source(Source(built), WatermarkStrategy.no_watermarks(), uid)
    source.uid(with_recovery_number(uid, arguments))
    gather = batcher(pipeline, schedule.shortest_ms(pipeline, batch_time_ms))
    # Somebody waits for the end of a bounded job, and for a replay or a void.
    if not arguments.bounded and [*topics] != [pipeline.topics.replay]:
        checkpoint_ms = environment.get_checkpoint_config().get_checkpoint_interval()
        gather = gather.scheduled(
            java.batches.BatchSchedule(*schedule.of_job(pipeline, job, batch_time_ms, checkpoint_ms))
        )
    batches = java_of(source).transform("batches", BYTES.get_java_type_info(), gather)
    return DataStream(batches).uid(f"{uid}_batches")


def batcher(pipeline: Pipeline, batch_time_ms: int) -> Any:
    """Return the Java operator that gathers record batches into batches for Python."""
    return get_gateway().jvm.surecount.batches.Batcher(
        pipeline.performance.batch_records, _MAX_BATCH_BYTES, batch_time_ms
    )


def record_batch_properties(
    pipeline: Pipeline, job: Job, topics: Sequence[str], arguments: Namespace, *, uid: str, projected: bool
) -> dict[str, str]:
    """Return the properties of a consumer that puts consecutive records of a partition into record batches."""
    properties = consumer_properties(pipeline, job, arguments) | {
        "client.id.prefix": client_id(job, uid),
        "metric.reporters": "surecount.source.Fetches",
        "interceptor.classes": "surecount.source.RecordBatchingInterceptor",
        # In polls. ReadAhead.java limits the bytes of their record batches.
        "source.reader.element.queue.capacity": "1000",
        "surecount.record.batch.layout": str(record_batches.LAYOUT),
        "surecount.record.batch.records": str(record_batches.RECORDS),
        "surecount.record.batch.most": str(pipeline.source.max_value),
        "surecount.record.batch.max.key.and.headers": str(record_batches.MAX_KEY_AND_HEADERS),
    }
    if not arguments.bounded and pipeline.topics.replay not in topics:
        properties = GATHERED_FETCHES | properties
    # A job that deduplicates has a second source, for the replay topic.
    if job.pattern is not None and (not pipeline.deduplicates or pipeline.topics.replay not in topics):
        properties["surecount.topic.pattern"] = job.pattern
        properties["surecount.record.batch.foreign"] = "*"
        properties["surecount.run"] = uuid4().hex
    elif foreign := [topic for topic in topics if topic not in (*pipeline.copies, pipeline.topics.replay)]:
        properties["surecount.record.batch.foreign"] = ";".join(foreign)
    if names := retired(getattr(arguments, "earlier", ()), pipeline):
        properties["surecount.retired"] = ";".join(names)
    if pipeline.source.decode is None:
        spec = pipeline.aggregate_spec() if job.kind == "aggregate" else pipeline.spec()
        properties |= tokens.scanner_properties(spec, sends_values=not projected)
    return properties


def client_id(job: Job, uid: str) -> str:
    """Return the client id of a source's consumers, to which Flink adds the number of the subtask."""
    return f"{job.group_id}.{uid}"


def consumer_properties(pipeline: Pipeline, job: Job, arguments: Namespace) -> dict[str, str]:
    """Return the properties that all consumers share."""
    properties = for_java(job.source) | {
        "group.id": job.group_id,
        "isolation.level": "read_committed",
        **FETCHES,
        **start_properties(arguments),
        **{f"surecount.topic.id.{topic}": topic_id for topic, topic_id in arguments.topic_ids.items()},
    }
    if not arguments.bounded:
        properties["partition.discovery.interval.ms"] = str(pipeline.source.discover_partitions_every)
    return properties


def start_and_end(arguments: Namespace) -> tuple[dict[str, str], bool, bool]:
    """Return where a source begins and ends:

    - offsets that replace those of the snapshot, by ``TOPIC:PARTITION:OFFSET``;
    - whether the source ends at the present end of its topics;
    - whether it begins at the committed offsets of its group, as after a recovery from a backup.
    """
    moved = (text.rpartition(":") for text in arguments.moved)
    return {old: new for old, _, new in moved}, arguments.bounded, arguments.recovery_number > 0


@dataclass(frozen=True)
class Decoded:
    """The outputs of decoding: accepted records, encoded by bucket, and rejected records for :func:`sink`."""

    accepted: DataStream
    rejects: Any


@dataclass(frozen=True)
class IdleClock:
    """How the clock advances the watermark while no records arrive, so that the last windows close.

    It starts after ``after_ms`` of silence, and stays ``behind_ms`` behind the event time that a new record would have.
    """

    after_ms: int
    behind_ms: int


def watermarks(
    pipeline: Pipeline, job: Job, uid: str, behind_ms: int, *, bounded: bool, idle_clock: IdleClock | None = None
) -> Any:
    """Return how event times advance the watermark of the source ``uid``, as the Java class ``Watermarks``.

    The watermark of each partition stays ``behind_ms`` behind its newest event time.
    """
    # A bounded source never waits for records, so no partition has to become idle.
    idle_after = 0 if bounded else pipeline.source.idle_after
    clock = (idle_clock.after_ms, idle_clock.behind_ms) if idle_clock else (0, 0)
    name = client_id(job, uid)
    return get_gateway().jvm.surecount.watermarks.Watermarks(behind_ms, idle_after, _MAX_CLOCK_SKEW_MS, *clock, name)


def event_times(pipeline: Pipeline, *, bounded: bool) -> OfRecords:
    """Return how event times advance the watermark.

    A relay that catches up after an outage copies old records, which would hold back the watermark of all pathways. If
    another pathway has no relay, its records show the present event time, and the relay's copies count as newer.
    """
    relayed = [pipeline.is_relayed(pathway) for pathway in pipeline.pathways]
    if bounded or all(relayed) or not any(relayed):
        return OfRecords()
    return OfRecords(pipeline.source.idle_after // 2, pipeline.source.horizon // 2)


def decode_batches(
    batches: DataStream, function: ProcessFunction, topics: Sequence[str], uid: str, watermarks: Any = None
) -> Decoded:
    """Decode batches with a function of :mod:`udfs.decode`, and make watermarks from their event times.

    Without ``watermarks``, the stream is idle: it does not hold back the watermark of operators that it feeds.
    """
    note_name = function.note_waiting() if isinstance(function, Decode) else None
    rows = bundled(batches, function, DECODED).name(uid).uid(uid)
    java = get_gateway().jvm.surecount
    routed = java_of(rows).transform(
        "watermarks", DECODED.get_java_type_info(), java.watermarks.Decoded([*topics], watermarks).reporting(note_name)
    )
    routed.uid(f"{uid}_watermarks")
    return Decoded(DataStream(routed), routed.getSideOutput(java.outputs.Outgoing.REJECTS))


def split_blocks(blocks: DataStream, function: Any, name: str) -> Any:
    """Split blocks into records with a Java function. Returns a Java stream for :func:`sink`, with side outputs."""
    java = get_gateway().jvm.surecount
    return java_of(blocks).transform(name, java.outputs.Outgoing.TYPE, java.workers.WatchingProcess(function)).uid(name)


def read_pathway(environment: StreamExecutionEnvironment, pipeline: Pipeline, job: Job, arguments: Namespace) -> Any:
    """Read a relay's pathway on another cluster. Returns a Java stream of records with their origin in a header."""
    properties = consumer_properties(pipeline, job, arguments) | {
        "client.id.prefix": client_id(job, "1_kafka"),
        # If the search for new partitions timed out, the job would restart.
        "default.api.timeout.ms": str(_RELAY_TIMEOUT_MS),
    }
    java = get_gateway().jvm.surecount
    built = java.Connectors.relaySource(properties, [*job.inputs], *start_and_end(arguments))
    stream = environment.from_source(Source(built), WatermarkStrategy.no_watermarks(), "source")
    return java_of(stream.uid(with_recovery_number("1_kafka", arguments)))
