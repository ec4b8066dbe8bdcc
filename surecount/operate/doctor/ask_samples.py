"""Sample the records of the raw topics, to see how a pipeline reads them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress

from surecount._util import clock
from surecount.cluster.kafka import topics
from surecount.engine.decoding import samples
from surecount.errors import DeniedError, SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline, dates
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import InvalidSchemaError, Registry, Schema
from surecount.model.spec import Spec
from surecount.operate.doctor.facts import Hidden, Sampled, Unknown

_PARTITIONS, _RECORDS, _PATIENCE_S = 8, 10, 3.0
"""So many records are read at each end of the largest partitions."""


def sample_topics(pipeline: Pipeline) -> Sampled | Unknown:
    """Look at the first and the last records of the raw topics on the pipeline's own cluster."""
    spec = pipeline.spec()
    names = [topic for pathway in pipeline.pathways if not pipeline.is_relayed(pathway) for topic in pathway.topics]
    registry = spec.format.registry if spec.format.kind in ("avro", "protobuf") else None
    if not names or not (registry or samples.has_unit(spec) or samples.envelope_places(spec)):
        return Sampled()
    try:
        first, last = _ends(pipeline, names)
        # Not the last ones alone: a trace that starts at 0 passes through the range of each unit.
        unit = samples.likely_unit(spec, first, names[0], clock.now_ms())
        lacking = _misfits_of_records(pipeline, registry, first + last) if registry else ()
        doubts = tuple(_doubts(spec, first + last, names[0]))
    except DeniedError as error:
        return Hidden(error.message)
    except SurecountError as error:  # other checks fail for a cluster or a registry that is down
        return Unknown(error.message)
    return Sampled(unit, samples.key_schemas(spec, first + last), len({*first, *last}), lacking, doubts)


def _doubts(spec: Spec, sampled: list[samples.Sample], first_topic: str) -> Iterator[str]:
    if of_keys := samples.binary_number(spec, sampled):
        yield of_keys
    of_dates = dates.read_as_utc(spec, "at midnight in all sampled records, like a date")
    if of_dates and samples.are_dates(spec, sampled, first_topic, clock.now_ms()):
        yield of_dates


def _misfits_of_records(pipeline: Pipeline, registry: Registry, sampled: list[samples.Sample]) -> tuple[str, ...]:
    """Where subjects have other names than :func:`.ask_misfits` tries, the ids of records lead to them."""
    from surecount.feed.encoders.fit import misfits  # slow, and few pipelines need it

    spec, schemas = pipeline.spec(), list[Schema]()
    clients = {topic: Client(registry, topic=topic) for pathway in pipeline.pathways for topic in pathway.topics}
    with suppress(SurecountError):  # ask_misfits reports it
        if not sampled or any(client.latest(f"{topic}-value") for topic, client in clients.items()):
            return ()
    try:
        for topic, client in clients.items():
            ids = {samples.schema_id(sample) for sample in sampled if sample.topic == topic}
            for schema in client.by_ids(ids).values():
                if isinstance(schema, Schema) and schema.kind == spec.format.kind:
                    latest = []
                    with suppress(InvalidSchemaError):
                        latest = [history[-1] for history in client.versions_of(schema, "")]
                    schemas += latest or [schema]
        return tuple(misfits(spec, [*dict.fromkeys(schemas)], "the latest schema of the sampled records"))
    except SurecountError as error:
        return (f"the fields were not compared with their schema: {error.message}",)


def _ends(pipeline: Pipeline, names: list[str]) -> list[list[samples.Sample]]:
    with closing(KafkaLog(pipeline.kafka, timeout_s=_PATIENCE_S, settings={"auto.offset.reset": "earliest"})) as log:
        bounds = log.bounds(topics.offsets(pipeline.kafka, names))
        largest = sorted(bounds.items(), key=lambda pair: pair[1][0] - pair[1][1])[:_PARTITIONS]
        first = {partition: (begin, min(end, begin + _RECORDS)) for partition, (begin, end) in largest}
        last = {partition: (max(begin, end - _RECORDS), end) for partition, (begin, end) in largest}
        return [
            [samples.sample_of(one) for run in log.read(ranges) for one in run.messages] for ranges in (first, last)
        ]
