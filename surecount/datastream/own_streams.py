"""Gather the elements of a user's ``DataStream`` into batches in the JVM, as ``read`` does with Kafka records."""

from __future__ import annotations

from copy import copy
from os import PathLike
from typing import Any

from pyflink.common import Types
from pyflink.datastream import DataStream, KeyedStream
from pyflink.java_gateway import get_gateway

from surecount import pipelines
from surecount._util.private_parts import java_of
from surecount.datastream.connectors import batcher, record_batch_properties
from surecount.datastream.parts import SOURCE, Part
from surecount.datastream.python_operators import configured
from surecount.datastream.submission import Bundle
from surecount.errors import SurecountError
from surecount.model import config
from surecount.udfs.pickles import Unpickle
from surecount.udfs.rows import BYTES

_OF_PICKLES = Bundle(256, 50)
"""A block of pickles has up to 32 KiB."""


def gather(
    stream: DataStream,
    pipeline: pipelines.Pipeline | config.Pipeline | str | PathLike[str] | None,
    uid: str | None,
    *,
    with_watermarks: bool,
) -> tuple[Part, DataStream]:
    """Return the pipeline's part in the stream's job, and the batches. Raises SurecountError."""
    if not isinstance(stream, DataStream) or isinstance(stream, KeyedStream):
        raise SurecountError(
            f"aggregate() got a {type(stream).__name__}", "pass the records of read(), or a DataStream without key_by"
        )
    if pipeline is None:
        raise SurecountError("aggregate() got a DataStream without a pipeline", "call aggregate(stream, pipeline)")
    elements = java_of(stream)
    part = Part.of(elements.getExecutionEnvironment(), _with_topic(pipeline), uid)
    settings, job, java = part.pipeline, part.pipeline.aggregate_job, get_gateway().jvm.surecount
    _check_needs_no_kafka(settings)
    if not java.batches.StreamRecords.takes(elements.getType()):
        raise SurecountError(
            f"aggregate() cannot read elements of the type {elements.getType().toString()}",
            "map them to rows, tuples, dicts, or JSON as strings or bytes",
        )

    def then(upstream: DataStream, operator: Any, name: str) -> DataStream:
        downstream = java_of(upstream).transform(name, BYTES.get_java_type_info(), operator)
        return part.chained(upstream, DataStream(downstream), name)

    if elements.getType().equals(Types.PICKLED_BYTE_ARRAY().get_java_type_info()):
        blocks = then(stream, java.batches.Pickles(), "pickles")
        unpickled = part.chained(blocks, configured(blocks, Unpickle(), BYTES, _OF_PICKLES.settings), "unpickle")
        stream = then(unpickled, java.batches.Pickles.Split(), "unpickled")
    properties = record_batch_properties(settings, job, job.inputs, part.arguments, uid=SOURCE, projected=True)
    of_batches = {name: value for name, value in properties.items() if name.startswith("surecount.record.batch.")}
    record_batches = then(stream, java.batches.StreamRecords(java_of(stream).getType(), of_batches), "records")
    operator = batcher(settings, settings.performance.batch_time)
    batches = then(record_batches, operator.withWatermarks() if with_watermarks else operator, "batches")
    # A task of its own: the user's operators do not wait for decoding, and a task keeps the values of one pipeline.
    return part, batches.start_new_chain()


def _with_topic(pipeline: Any) -> Any:
    """Give a pipeline without topics the one that tests assume, too. It is not read."""
    source = pipeline.settings.get("source") if isinstance(pipeline, pipelines.Pipeline) else None
    if not isinstance(source, dict) or source.get("topics"):
        return pipeline
    completed = copy(pipeline)
    completed.settings = {**pipeline.settings, "source": {**source, "topics": ["stream"]}}
    return completed


def _check_needs_no_kafka(pipeline: config.Pipeline) -> None:
    if pipeline.has_ingest or pipeline.source.pathway:
        raise SurecountError(
            f"{pipeline.name} has source.event_id or pathways, but only the ingest job removes duplicates",
            'set deduplicate = "inline", without pathways; or use read(), and run `surecount submit --job ingest`',
        )
    if field := next((field for field in pipeline.spec().used if field.place.kind != "value"), None):
        raise SurecountError(
            f"{pipeline.name} reads Kafka's {field.place.kind}, which the elements of a DataStream do not have",
            "put it into the elements, or use read()",
        )
