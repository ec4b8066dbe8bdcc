"""The ingest job: check raw records, and write each event once to the clean topic.

    raw topics ─── batches ─ decode ─┬─ records by bucket ─ deduplicate ─┬─ clean
    replay topic ─ batches ─ decode ─┤                                   ├─ duplicates (optional)
                                     └─ rejects                          └─ rejects

``surecount submit`` submits the job. By hand:

    flink run -py jobs/ingest.py -pyfs FOLDER --pipeline shop.toml
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from dataclasses import replace

from pyflink.datastream import DataStream, StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_of
from surecount.datastream.connectors import decode_batches, event_times, read_batches, split_blocks, watermarks
from surecount.datastream.keyed import Shuffle
from surecount.datastream.sinks import largest_record, sink
from surecount.datastream.submission import Bundle, job_rules, known_void_ids, run
from surecount.engine.decoding.arrivals import sources
from surecount.model.config import Pipeline
from surecount.udfs.bucket_state import SETTINGS
from surecount.udfs.decode import DecodeAndIdentify, DecodeReplayed
from surecount.udfs.deduplicate import Deduplicate
from surecount.udfs.rows import ADMITTED

_SOURCE, _REPLAY_SOURCE = "1_kafka", "replayed"


def main() -> None:
    """Build the job of a pipeline file and submit it to Flink."""
    run("ingest", __doc__, build, bundles, SETTINGS)


def build(environment: StreamExecutionEnvironment, pipeline: Pipeline, arguments: Namespace) -> None:
    """Connect the operators of the job, from Kafka to Kafka."""
    job, topics, spec = pipeline.ingest_job, pipeline.topics, pipeline.spec()
    spec = replace(spec, max_copy_bytes=largest_record(pipeline, topics.clean, topics.duplicates))
    input_topics, replay_topics = sources(pipeline.source_topics), [topics.replay]
    java = get_gateway().jvm.surecount
    batch_time_ms = pipeline.performance.kafka_batch_time

    # No IdleClock: no window waits for this watermark, and after a long silence, the clock would put new records beyond
    # the horizon.
    no_clock = watermarks(pipeline, job, _SOURCE, pipeline.source.out_of_orderness, bounded=arguments.bounded)
    batches = read_batches(
        environment, pipeline, job, input_topics, arguments, uid=_SOURCE, batch_time_ms=batch_time_ms
    )
    decode = DecodeAndIdentify(job.name, spec, pipeline.source_topics, event_times(pipeline, bounded=arguments.bounded))
    decoded = decode_batches(batches, decode, input_topics, "decode", no_clock)

    # Replayed records have their own source, since they must not hold back the watermark.
    batches = read_batches(
        environment, pipeline, job, replay_topics, arguments, uid=_REPLAY_SOURCE, batch_time_ms=batch_time_ms
    )
    decode_replayed = DecodeReplayed(job.name, spec, topics.replay, pipeline.generation)
    replayed = decode_batches(batches, decode_replayed, replay_topics, "decode_replayed")

    deduplicate = Deduplicate(
        job.name,
        pipeline.source.horizon,
        list_duplicates=topics.duplicates is not None,
        remember_ms=pipeline.source.remember,
    ).knowing(known_void_ids(arguments), pipeline.state.buckets)
    deduplicate.checking(job_rules(pipeline, job, arguments))
    accepted = [decoded.accepted, replayed.accepted]
    admitted = Shuffle.of(pipeline).process(accepted, deduplicate, ADMITTED, "deduplicate", {})
    clean = split_blocks(admitted, java.ids.Copies(), "copies")
    too_old = clean.getSideOutput(java.outputs.Outgoing.REJECTS)
    rejects = java_of(DataStream(decoded.rejects).union(DataStream(replayed.rejects), DataStream(too_old)))

    sink(rejects, pipeline, job, "rejects", topics.rejects, "16_sink", arguments)
    sink(clean, pipeline, job, "clean", topics.clean, "20_sink", arguments)
    if topics.duplicates is not None:
        duplicates = clean.getSideOutput(java.outputs.Outgoing.DUPLICATES)
        sink(duplicates, pipeline, job, "duplicate", topics.duplicates, "24_sink", arguments)


def bundles(pipeline: Pipeline) -> Mapping[str, Bundle]:
    """Return how many elements each Python operator gets before the JVM waits for its answers.

    Decoding gets one batch at a time: it returns whole records, which wait on the JVM's heap. ``deduplicate`` gets up
    to two elements for each bucket.
    """
    time_ms = pipeline.performance.kafka_batch_time
    one_batch = Bundle(1, time_ms)
    if not pipeline.performance.replace_internals:
        # PyFlink's own operators share one configuration.
        return dict.fromkeys(("decode", "decode_replayed", "deduplicate"), one_batch)
    return {
        "decode": one_batch,
        "decode_replayed": one_batch,
        "deduplicate": Bundle(2 * pipeline.state.buckets, time_ms),
    }


if __name__ == "__main__":
    main()
