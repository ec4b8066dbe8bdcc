"""The topics of ``aggregate.publish``: as they are, and as they should be. Its functions raise SurecountError."""

from __future__ import annotations

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_plan import PUBLISH, UNKNOWN, OnNote, Planned, alter, planned_topic
from surecount.cluster.kafka.topic_rules import published_faults, wanted_published
from surecount.errors import SurecountError
from surecount.model.config import Pipeline


def plan(pipeline: Pipeline, *, ask: bool = True) -> list[Planned]:
    """The published topics. They are ``unknown`` without ``ask``."""
    return _plan(pipeline, [*pipeline.published.values()], ask=ask)


def _plan(pipeline: Pipeline, names: list[str], *, ask: bool = True) -> list[Planned]:
    cluster, partitions = UNKNOWN, 1
    if ask and names:
        admin = Admin(pipeline.kafka)
        cluster = topics.with_defaults(admin, topics.describe(admin, names))
        if results := admin.topics([pipeline.topics.results]).get(pipeline.topics.results):
            partitions = len(results.partitions)
    planned = []
    for name in names:
        faults = published_faults(cluster.topics[name], cluster) if name in cluster.topics else ()
        wanted = wanted_published(pipeline, name, partitions, cluster)
        planned.append(planned_topic(pipeline.kafka, PUBLISH, cluster, wanted, faults))
    return planned


def apply(pipeline: Pipeline, on_note: OnNote) -> list[Planned]:
    """Create the missing topics, correct the settings of the others, and return the plan afterwards."""
    for planned in plan(pipeline):
        if planned.state == "missing":
            for name in Admin(pipeline.kafka).create([planned.topic]):
                on_note(f"created {name}")
        alter(planned, on_note)
    return plan(pipeline)


def ensure(pipeline: Pipeline, name: str) -> Topic:
    """Return a published topic, and create it if it is missing. One whose settings would lose totals is refused."""
    [planned] = _plan(pipeline, [name])
    if planned.state == "missing":
        Admin(pipeline.kafka).create([planned.topic])
    for fault in planned.faults:
        if fault.blocks:
            raise SurecountError(fault.message, fault.alter)
    return planned.topic
