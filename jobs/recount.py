"""The job of a recount: count given ranges of the raw topics again, and write the totals to a scratch topic.

    raw topics ── batches ─ decode ─┬─ records by id ─ keep one copy ─ partials by key ─ add up ─ NAME.recounts
    clean topic ─ batches ─ decode ─┘

With inline deduplication, the replay topic takes the place of the clean topic. Without any, there are no copies:
decoding makes the partials.

``surecount recount`` submits the job (surecount/operate/amend/counting.py), and compares its totals with the outputs.
The job takes no checkpoints, commits no offsets and opens no transactions. So the running jobs do not notice it.
"""

from __future__ import annotations

import os
from argparse import Namespace
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from pyflink.common import WatermarkStrategy
from pyflink.datastream import DataStream, StreamExecutionEnvironment
from pyflink.datastream.connectors.base import Source
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_of
from surecount.datastream.connectors import batcher, record_batch_properties, split_blocks
from surecount.datastream.keyed import Shuffle
from surecount.datastream.python_operators import bundled
from surecount.datastream.sinks import largest_record, producer_properties
from surecount.datastream.submission import Bundle, run
from surecount.engine.decoding.arrivals import sources
from surecount.engine.recount.candidates import CLEAN, RAW, WITNESS
from surecount.engine.recount.task import VARIABLE, Range, Task, layers
from surecount.engine.state import placement
from surecount.model.config import LARGEST_RECORD, Pipeline
from surecount.model.spec import EVEN, SourceTopic
from surecount.udfs.recount import AddUp, DecodeAndSelect, DecodeReplayedAndSelect, KeepOneCopy
from surecount.udfs.rows import BYTES, DECODED, MERGED

_SETTINGS = {
    # After a failure, the command submits a new job, whose records have a new mark.
    "restart-strategy.type": "none",
    # Only timers are in Flink's state.
    "state.backend.type": "hashmap",
}

_BATCHES = 8
"""How many batches a Python operator gets before the JVM waits for its answers."""

_BATCH_TIME_MS = 500
"""Nobody waits for a single record, and full batches combine best."""

_TALLY_KEY = -1


def main() -> None:
    """Build the job of a pipeline file and the task in $SURECOUNT_RECOUNT, and submit it to Flink."""
    run("recount", __doc__, build, settings=_SETTINGS)


def build(environment: StreamExecutionEnvironment, pipeline: Pipeline, arguments: Namespace) -> None:
    """Connect the operators of the job, from Kafka to Kafka."""
    task = Task.decode(Path(os.environ[VARIABLE]).read_bytes())
    pipeline = pipeline.with_found(topic for topic, *_ in task.raw)
    topics, java = pipeline.topics, get_gateway().jvm.surecount
    java_of(environment).getCheckpointConfig().disableCheckpointing()

    # Judge each record as ingest and then the aggregate job would. Leave out void records, and other windows.
    spec = replace(pipeline.spec(), max_result_bytes=largest_record(pipeline, topics.results, topics.corrections))
    of_raw, id_buckets = spec, 0
    if pipeline.has_ingest:
        of_raw = replace(spec, max_copy_bytes=largest_record(pipeline, topics.clean, topics.duplicates))
    if pipeline.deduplicates:
        id_buckets = spec.buckets if arguments.parallelism > 1 else 1
    clean = (SourceTopic("", topics.clean),)
    raw = {f"raw_{number}" if number else "raw": ranges for number, ranges in enumerate(layers(task.raw))}
    streams = []
    for name, ranges, role, read, judged_by in (
        *((name, ranges, RAW, pipeline.source_topics, of_raw) for name, ranges in raw.items()),
        ("clean", task.clean, CLEAN, clean, spec),
        ("witnesses", task.witnesses, WITNESS, clean, spec),
        ("replays", task.replays, RAW, (SourceTopic("", topics.replay),), spec),
    ):
        if ranges:
            batches = read_ranges(environment, pipeline, arguments, sources(read), ranges, name, task.mark)
            kind = DecodeReplayedAndSelect if name == "replays" else DecodeAndSelect
            function = kind(judged_by, task, read, role, id_buckets, is_inline=pipeline.is_inline)
            streams.append(decode(batches, function, pipeline, name))

    # The job has no snapshot whose placement it would have to keep. Its last bucket is that of the tallies.
    key_groups = pipeline.state.max_parallelism
    keys = (*placement.keys(EVEN, spec.buckets, key_groups), _TALLY_KEY)
    shuffle = Shuffle(keys, is_even=True, key_groups=key_groups, gather_ms=_BATCH_TIME_MS)

    # Keep the records in temporary files, by hash of their id. At the end, combine one copy of each into partials.
    if id_buckets:
        keep = KeepOneCopy(spec, replace(task, uncounted=None), pipeline.performance.batch_records, keys)
        streams = [shuffle.process(streams, keep, DECODED, "keep_one_copy", bundle(pipeline, id_buckets + 1))]

    # Merge the partials of each key and window. At the end, write their totals, and a receipt with their number.
    totals = shuffle.process(streams, AddUp(spec, task.mark, keys), MERGED, "add_up", bundle(pipeline, spec.buckets))
    results = split_blocks(totals, java.outputs.Results(), "unpack")
    properties = producer_properties(pipeline, largest_record(pipeline, topics.rejects) or LARGEST_RECORD)
    properties["max.request.size"] = str(LARGEST_RECORD)
    results.sinkTo(java.Recounts.sink(properties, task.scratch)).name("totals").uid("totals")


def read_ranges(
    environment: StreamExecutionEnvironment,
    pipeline: Pipeline,
    arguments: Namespace,
    topics: list[str],
    ranges: Sequence[Range],
    name: str,
    mark: str,
) -> DataStream:
    """Read ranges of offsets as batches, without a consumer group."""
    # As the job that reads the raw topics: Python gets the tokens of the ids and checks, too.
    job = replace(pipeline.ingest_job, group_id=pipeline.group_id("recount"), pattern=None)
    # Two recounts may run in one JVM, where a reader finds its consumer by the client id.
    properties = record_batch_properties(pipeline, job, topics, arguments, uid=f"{mark}.{name}", projected=True)
    del properties["group.id"]
    built = get_gateway().jvm.surecount.Recounts.source(properties, topics, [":".join(map(str, r)) for r in ranges])
    source = environment.from_source(Source(built), WatermarkStrategy.no_watermarks(), name).uid(name)
    gather = batcher(pipeline, _BATCH_TIME_MS)
    return DataStream(java_of(source).transform("batches", BYTES.get_java_type_info(), gather)).uid(f"{name}_in")


def decode(batches: DataStream, function: DecodeAndSelect, pipeline: Pipeline, name: str) -> DataStream:
    """Decode batches. The only watermark is that of the end of the input."""
    java, row = get_gateway().jvm.surecount, DECODED.get_java_type_info()
    rows = bundled(batches, function, DECODED, bundle(pipeline, 1)).name("decode").uid(f"{name}_decode")
    routed = java_of(rows).transform("route", row, java.watermarks.Decoded([name], None)).uid(f"{name}_route")
    return DataStream(routed.transform("active", row, java.Recounts.NeverIdle()).uid(f"{name}_active"))


def bundle(pipeline: Pipeline, pieces: int) -> dict[str, str]:
    """Return the settings of a Python operator that gets a number of ``pieces`` for each batch."""
    # PyFlink's own operators share one configuration, and do not end a bundle early.
    return Bundle(_BATCHES * pieces if pipeline.performance.replace_internals else 1, 1000).settings


if __name__ == "__main__":
    main()
