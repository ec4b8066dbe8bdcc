"""The aggregate job: count and sum Kafka records, per key and tumbling window.

    Kafka ─ batches ─ decode ─┬─ partials by bucket ─ windows ─┬─ results
                              │                                └─ corrections
                              └─ rejects

``surecount submit`` submits the job. By hand:

    flink run -py jobs/aggregate.py -pyfs FOLDER --pipeline shop.toml

FOLDER contains the package surecount, and your modules if the pipeline names functions.

docs/architecture.md explains each step, docs/glossary.md the terms.
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pyflink.datastream import StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway

from surecount.config import Job, Pipeline
from surecount.engine.aggregate_changes import AggregateChanges
from surecount.engine.event_times import EventTimes, OfRecords, of_ingest
from surecount.engine.spec import SourceTopic
from surecount.jobs.connectors import IdleClock, decode_batches, key_by_bucket, read_batches, split_blocks, watermarks
from surecount.jobs.sinks import largest_record, sink
from surecount.jobs.submission import Bundle, configure, run
from surecount.udfs.decode import DecodeAndCombine
from surecount.udfs.rows import MERGED
from surecount.udfs.windows import Windows, flink_settings

_SOURCE = "1_kafka"


def main() -> None:
    """Build the job of a pipeline file and submit it to Flink."""
    run("aggregate", __doc__, build, bundles)


def build(environment: StreamExecutionEnvironment, pipeline: Pipeline, arguments: Namespace) -> None:
    """Connect the operators of the job, from Kafka to Kafka."""
    job, spec, topics = pipeline.aggregate_job, pipeline.aggregate_spec(), pipeline.topics
    spec = replace(spec, max_result_bytes=largest_record(pipeline, topics.results, topics.corrections))
    java = get_gateway().jvm.surecount

    # Read committed records, and gather them into batches: to call Python once per record would be too slow.
    # The JVM scans JSON values. Python gets only the fields that the pipeline uses, as columns of tokens.
    batches = read_batches(
        environment, pipeline, job, job.inputs, arguments,
        uid=_SOURCE, projected=True, batch_time_ms=pipeline.performance.batch_time,
    )  # fmt: skip

    # Decode, filter and check the records of a batch. Those that cannot be used go to rejects. The others are combined
    # into partials: one count and its sums for each key and window. Watermarks begin here, where event times are known.
    source_topics = tuple(SourceTopic("", topic) for topic in job.inputs)  # no pathway
    # Behind ingest, the watermark follows that of the ingest job, which each clean record carries.
    event_times: EventTimes = of_ingest if pipeline.has_ingest else OfRecords()
    decode = DecodeAndCombine(job.name, spec, source_topics, event_times)
    changes = AggregateChanges.between([earlier.aggregate_spec() for earlier in arguments.earlier], spec)
    marks = _watermarks(pipeline, job, arguments)
    if changes.need_newest:  # a window that began before the newest event time of the savepoint is marked as partial
        marks = marks.tellingNewestTo(spec.buckets)
    decoded = decode_batches(batches, decode, job.inputs, "decode", marks)

    # Keep partials in Flink's state, by bucket: a hash assigns each key to one. When the watermark passes the end of a
    # window, merge its partials and emit one result for each key. Partials that arrive later become corrections.
    configure(environment, flink_settings(spec, changes))
    merged = (
        key_by_bucket(decoded.accepted)
        .process(Windows(spec, pipeline.watermark_patience, changes), MERGED)
        .name("windows")
        .uid("windows")
        .set_max_parallelism(pipeline.state.max_parallelism)
    )
    # Python sends results and corrections in blocks. Split them into Kafka records in the JVM.
    results = split_blocks(merged, java.Results(), "unpack")
    corrections = results.getSideOutput(java.Outgoing.CORRECTIONS)

    # Write each output in Kafka transactions. The sinks commit them when a checkpoint is complete. After a failure,
    # Flink restarts the job from the last complete checkpoint, and the sinks abort later transactions. "10_sink" and
    # the like are uids, by which Flink finds the state of an operator: never change them.
    sink(decoded.rejects, pipeline, job, "rejects", topics.rejects, "10_sink", arguments)
    sink(results, pipeline, job, "results", topics.results, "15_sink", arguments)
    sink(corrections, pipeline, job, "corrections", topics.corrections, "19_sink", arguments)


def _watermarks(pipeline: Pipeline, job: Job, arguments: Namespace) -> Any:
    """Return how far the watermark stays behind event times, and when the clock advances it if no records arrive."""
    out_of_orderness, wait_ms = pipeline.source.out_of_orderness, 0
    behind_ms = out_of_orderness
    if pipeline.has_ingest:
        # Clean records carry the watermark of the ingest job, which has allowed for out_of_orderness already. They
        # become readable at its checkpoints, so up to two intervals may pass without a record.
        behind_ms, wait_ms = 0, 2 * pipeline.checkpoint.interval
    idle_clock = IdleClock(pipeline.source.idle_after + wait_ms, out_of_orderness + wait_ms)
    return watermarks(pipeline, job, _SOURCE, behind_ms, bounded=arguments.bounded, idle_clock=idle_clock)


def bundles(pipeline: Pipeline) -> Mapping[str, Bundle]:
    """Return how much each Python operator gets before the JVM waits for its answers: a number of elements, or ms.

    ``decode`` gets up to 8 batches. For each batch, it returns up to one element for each bucket. ``windows`` gets
    those of 8 batches at once.
    """
    performance = pipeline.performance
    if not performance.replace_internals:
        # PyFlink's own operators share one configuration, and do not end a bundle early.
        return dict.fromkeys(("decode", "windows"), Bundle(1, performance.bundle_time))
    return {
        "decode": Bundle(8, performance.bundle_time),
        "windows": Bundle(8 * pipeline.state.buckets, 20),
    }


if __name__ == "__main__":
    main()
