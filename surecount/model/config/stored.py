"""A pipeline's configuration as the run ledger and the journal store it."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

from surecount.model.config import Kafka, Pathway, Pipeline, parse
from surecount.model.config.aggregate import NO_RULES
from surecount.model.config.generations import default_topic
from surecount.model.config.kept_rules import KeptRules, following
from surecount.model.config.pipeline import JournalTopics

_OTHER_TABLES = ("view", "spool", "audit")


def config_of(pipeline: Pipeline) -> dict[str, Any]:
    """The whole configuration of a pipeline, with defaults, but without ``properties``, which may hold secrets.

    It also lacks ``state.placement``. A run records the placement that it has, whether or not the file states it.
    And it lacks the settings of aggregates that no job reads.
    """
    content = pipeline.model_dump(mode="json")
    content["state"].pop("placement", None)
    for aggregate in content["aggregate"]:
        for name in NO_RULES:
            aggregate.pop(name, None)
    content["kafka"].pop("properties", None)
    for pathway in content["source"]["pathway"]:
        pathway.pop("properties", None)
    return content


def whole_config_of(pipeline: Pipeline) -> dict[str, Any]:
    """As :func:`config_of`, and also the settings that no job reads."""
    content = config_of(pipeline) | {name: getattr(pipeline, name).model_dump(mode="json") for name in _OTHER_TABLES}
    content["topics"] |= {name: getattr(pipeline.topics, name) for name in JournalTopics._fields}
    for dumped, aggregate in zip(content["aggregate"], pipeline.aggregate, strict=True):
        dumped |= aggregate.model_dump(mode="json", include={*NO_RULES})
    return content


def pipeline_of(config: dict[str, Any], zones: KeptRules, present: Pipeline | None, what: str) -> Pipeline:
    """The pipeline of a stored configuration, with the ``properties``, ``security`` and registry of ``present``.

    ``properties`` are not stored, and the files that ``security`` names may have moved since. Raises SurecountError,
    which names the configuration as ``what``, if this version does not support its settings.
    """
    config = deepcopy(config)
    if present is not None:
        config["kafka"] |= _clients(present.kafka)
        found = {pathway.name: _clients(pathway) for pathway in present.source.pathway}
        for pathway in config["source"]["pathway"]:
            pathway |= found.get(pathway["name"], {})
        if config["source"].get("registry") and present.source.registry is not None:
            config["source"]["registry"] = present.source.registry.model_dump(mode="json")
    return following(parse(config, what, stored=True), zones)


def _clients(clients: Kafka | Pathway) -> dict[str, Any]:
    security = clients.security
    return {"properties": clients.properties, "security": None if security is None else security.model_dump()}


def with_addresses_of(pipeline: Pipeline, other: Pipeline) -> Pipeline:
    """The pipeline with the addresses and logins that ``other`` has for Kafka, pathways and the schema registry."""
    source = pipeline.source
    reached = {
        one.name: {name: getattr(one, name) for name in ("bootstrap_servers", "properties", "security")}
        for one in other.source.pathway
        if other.is_relayed(one)
    }
    pathways = []
    for one in source.pathway:
        at_home = {"bootstrap_servers": one.bootstrap_servers and other.kafka.bootstrap_servers}
        pathways.append(one.with_defaults(**(reached.get(one.name, {}) if pipeline.is_relayed(one) else at_home)))
    registry = source.registry and (other.source.registry or source.registry)
    source = source.with_defaults(pathway=pathways, registry=registry)
    return pipeline.model_copy(update={"kafka": other.kafka, "source": source})


def with_rest_of(stored: Pipeline, present: Pipeline) -> Pipeline:
    """Give a stored configuration the addresses of ``present``, and those of its settings that are never stored."""
    stored = with_addresses_of(stored, present)
    kept = {name: getattr(present.topics, name) for name in (*JournalTopics._fields, "retention")}
    topics = stored.topics.model_copy(update=kept)
    tables = {name: getattr(present, name) for name in _OTHER_TABLES}
    return with_rest_of_aggregates(stored.model_copy(update={"topics": topics, **tables}), present)


def with_rest_of_aggregates(stored: Pipeline, present: Pipeline) -> Pipeline:
    """Give each aggregate the settings of its namesake in ``present`` that are never stored."""
    # A dump would leave out what is not set, so a `keep` that has left the file would still delete windows.
    unstored = {}
    for namesake in present.aggregate:
        unstored[namesake.name] = {setting: getattr(namesake, setting) for setting in NO_RULES}
    aggregates = [aggregate.model_copy(update=unstored.get(aggregate.name)) for aggregate in stored.aggregate]
    return stored.model_copy(update={"aggregate": aggregates})


def as_generation(pipeline: Pipeline, generation: int) -> Pipeline:
    """The same settings for another generation. Topics with a default name get that generation's."""
    config = pipeline.model_dump(mode="json")
    config["generation"] = generation
    config["topics"] = {
        kind: topic
        for kind, topic in config["topics"].items()
        if topic != default_topic(pipeline.name, pipeline.generation, kind)
    }
    return with_rest_of(pipeline_of(config, {}, pipeline, pipeline.name), pipeline)
