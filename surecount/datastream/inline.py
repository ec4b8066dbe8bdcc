"""The steps that ``deduplicate = "inline"`` adds to the aggregate job.

raw topics ─── decode ─┬─ columns by id ─ deduplicate ─┬─ partials
replay topic ─ decode ─┘                               ├─ rejects for age
                                                       └─ offsets ─ list ─ dropped
"""

from __future__ import annotations

from typing import Any
from uuid import uuid4

from pyflink.datastream import DataStream
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_of
from surecount.datastream.connectors import event_times
from surecount.datastream.keyed import Shuffle
from surecount.datastream.parts import Part, bundles
from surecount.datastream.python_operators import bundled
from surecount.datastream.submission import known_void_ids
from surecount.engine.decoding.arrivals import REPLAY
from surecount.model.config import Pipeline
from surecount.model.spec import Spec
from surecount.udfs import bucket_state
from surecount.udfs.inline import DecodeById, DecodeReplayedById, DeduplicateAndCombine
from surecount.udfs.rows import DECODED


def decoding(part: Part, spec: Spec) -> DecodeById:
    """Return the function that decodes the raw records."""
    pipeline = part.pipeline
    times = event_times(pipeline, bounded=part.arguments.bounded)
    return DecodeById(pipeline.aggregate_job.name, spec, pipeline.source_topics, times)


def pieces(pipeline: Pipeline, *, are_replayed: bool = False) -> Any:
    """Return the Java object that completes the pieces of a source."""
    kept_ms = pipeline.source.remember or pipeline.source.horizon
    return get_gateway().jvm.surecount.ids.IdPieces(pipeline.state.buckets, kept_ms, are_replayed)


def deduplicate(
    part: Part, spec: Spec, accepted: DataStream, rejects: Any, replayed: DataStream | None
) -> tuple[DataStream, Any, Any]:
    """Return the partials of each event's first record, all rejects, and the offsets for :func:`list_dropped`.

    ``replayed`` are the batches of the replay topic. A user's own stream has none, and no offsets.
    """
    pipeline, java, row = part.pipeline, get_gateway().jvm.surecount, DECODED.get_java_type_info()
    job, replay, bundle = pipeline.aggregate_job, pipeline.topics.replay, bundles(pipeline)
    inputs, rejected = [accepted], [DataStream(rejects)]
    if replayed is not None:
        decode = DecodeReplayedById(job.name, spec, replay, pipeline.generation)
        router = java.watermarks.Decoded([replay], None).reporting(decode.note_waiting())
        rows = bundled(replayed, decode, DECODED, bundle["decode_replayed"].settings)
        part.chained(replayed, rows, "decode_replayed")
        routed = java_of(rows).transform("watermarks", row, router.sendingIds(pieces(pipeline, are_replayed=True)))
        inputs.append(part.chained(rows, DataStream(routed), "decode_replayed_watermarks"))
        rejected.append(DataStream(routed.getSideOutput(java.outputs.Outgoing.REJECTS)))

    pathways = {topic: pathway.name for topic, pathway in pipeline.ingested_topics.items()} | {replay: REPLAY}
    function = DeduplicateAndCombine(job.name, spec, pipeline.source.remember, pathways)
    function.knowing(known_void_ids(part.arguments), pipeline.state.buckets)
    settings = bundle["deduplicate"].settings | bucket_state.SETTINGS
    rows = Shuffle.of(pipeline).process(inputs, function, DECODED, part.uid("deduplicate"), settings, of_ids=True)
    routed = java_of(rows).transform("deduplicated", row, java.workers.WatchingProcess(java.ids.Deduplicated()))
    partials = part.chained(rows, DataStream(routed), "deduplicated")
    all_rejects = java_of(DataStream(routed.getSideOutput(java.outputs.Outgoing.REJECTS)).union(*rejected))
    return partials, all_rejects, None if replayed is None else routed.getSideOutput(java.ids.Deduplicated.DROPPED)


def list_dropped(part: Part, offsets: Any) -> Any:
    """Gather the offsets of each checkpoint in the first subtask, and return the records of the list."""
    java, uid = get_gateway().jvm.surecount, part.uid("list_dropped")
    return (
        getattr(offsets, "global")()
        .transform(uid, java.outputs.Outgoing.TYPE, java.ids.DroppedList(uuid4().hex))
        .uid(uid)
    )
