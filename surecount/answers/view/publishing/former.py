"""Find the topics that a view has published, and that its pipeline no longer names.

The tables remember them, but a rebuild or a lost database forgets. The positions in Kafka remember them too, but expire
after a week without a view.
"""

from __future__ import annotations

from contextlib import suppress

from surecount.answers.view.publishing.position import PublishedPosition
from surecount.answers.view.store import Store
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.positioned_producer import committed
from surecount.errors import DeniedError, SurecountError
from surecount.model.config import Pipeline


def former_topics(pipeline: Pipeline, store: Store) -> dict[str, str]:
    """The aggregate of each such topic that still exists. Raises SurecountError."""
    former = {topic: entry.shape.aggregate for entry in store.entries.values() for topic in entry.published}
    for group in _groups(pipeline):
        topic = group.removeprefix(pipeline.publishing_id)
        if topic != group and topic not in former and topic not in pipeline.published.values():
            with suppress(DeniedError):
                name = PublishedPosition.of(committed(pipeline.kafka, topic, group), group).aggregate
                # While the aggregate is counted, the file of another view may publish it.
                if name and name not in pipeline.spec().by_name:
                    former[topic] = name
    unnamed = former.keys() - pipeline.published.values()
    return {topic: former[topic] for topic in sorted(unnamed) if is_readable(pipeline, topic)}


def _groups(pipeline: Pipeline) -> list[str]:
    """A list needs all brokers, and a view must not. The next session asks again."""
    with suppress(SurecountError):
        return Admin(pipeline.kafka).groups()
    return []


def is_readable(pipeline: Pipeline, topic: str) -> bool:
    """Whether a former topic exists for this user, whose rights to it may have been revoked."""
    with suppress(DeniedError):
        return bool(topics.existing(pipeline.kafka, [topic]))
    return False
