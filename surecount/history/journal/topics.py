"""The topics of the journal, of closed periods and of recounts. The first command that needs one creates it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Cluster, Topic
from surecount.cluster.kafka.topic_rules import APPLY, Fault, wanted_outputs
from surecount.errors import SurecountError
from surecount.model.config import Pipeline

_FOREVER = {"retention.ms": "-1", "retention.bytes": "-1"}
_SCRATCH = {"retention.ms": "86400000"}


def wanted(pipeline: Pipeline, cluster: Cluster) -> list[Topic]:
    """The three topics with the settings to create them with. Each has one partition."""
    like = next(topic for topic in wanted_outputs(pipeline, cluster, []) if topic.name == pipeline.topics.rejects)
    settings = zip(pipeline.journal_topics, (_FOREVER, _FOREVER, _SCRATCH), strict=True)
    return [replace(like, name=name, partitions=1, config={**like.config, **own}) for name, own in settings]


def ensure(pipeline: Pipeline, names: Iterable[str]) -> None:
    """Create those of ``pipeline.journal_topics`` that are named and missing. Raises SurecountError if one is unfit."""
    names, admin = list(names), Admin(pipeline.kafka)
    for role, name in pipeline.journal_topics._asdict().items():
        if name in names and role not in pipeline.own_journal_topics:
            raise SurecountError(f"the pipeline uses the topic {name} for other records", f"set topics.{role}")
    if missing := {*names} - topics.describe(admin, names).topics.keys():
        cluster = topics.with_defaults(admin, topics.describe(admin, []))
        admin.create([topic for topic in wanted(pipeline, cluster) if topic.name in missing])
    for topic in topics.describe(admin, names).topics.values():
        if fault := next(faults(pipeline, topic), None):
            raise SurecountError(fault.message, fault.alter)


def faults(pipeline: Pipeline, topic: Topic) -> Iterator[Fault]:
    """The settings with which one of the three topics would lose records."""
    kept = {} if topic.name == pipeline.journal_topics.recounts else _FOREVER
    for setting, value in {"cleanup.policy": "delete", **kept}.items():
        if (has := topic.config.get(setting, value)) != value:
            message = f"topic {topic.name!r} has {setting}={has}, and would lose records"
            yield Fault(message, f"`{APPLY}` sets {setting}={value}", topic.name, setting, value)
