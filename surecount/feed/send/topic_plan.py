"""The topic of sent files for ``surecount topics``, so that an admin can create it for a user who may not."""

from __future__ import annotations

from contextlib import suppress

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.topic_plan import SENT_FILES, UNKNOWN, OnNote, Planned, planned_topic
from surecount.cluster.kafka.topic_rules import wanted_sent_files
from surecount.errors import DeniedError, SurecountError
from surecount.model.config import Pipeline
from surecount.model.config.topic_patterns import matches


def plan(pipeline: Pipeline, *, ask: bool = True) -> list[Planned]:
    """The topic on the pipeline's own cluster. It is ``unknown`` without ``ask``, or if it is hidden from this user."""
    if matches(pipeline.source.topic_pattern, pipeline.sent_files_topic):  # a job would read it
        return []
    cluster = UNKNOWN
    if ask:
        with suppress(DeniedError):
            admin = Admin(pipeline.kafka)
            cluster = topics.with_defaults(admin, topics.describe(admin, [pipeline.sent_files_topic]))
    return [planned_topic(pipeline.kafka, SENT_FILES, cluster, wanted_sent_files(pipeline, cluster), ())]


def apply(pipeline: Pipeline, on_note: OnNote) -> list[Planned]:
    """Create the topic if it is missing and this user may, and return the plan afterwards."""
    missing = [planned.topic for planned in plan(pipeline) if planned.state == "missing"]
    try:
        for name in Admin(pipeline.kafka).create(missing):
            on_note(f"created {name}")
    except SurecountError as error:
        on_note(f"{error.message}; only send needs it")
    return plan(pipeline)
