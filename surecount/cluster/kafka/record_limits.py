"""How large the records of jobs may be. The limits are recorded with each run, for the job and the audit."""

from __future__ import annotations

from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.rights import written_by
from surecount.cluster.kafka.settings import Cluster
from surecount.cluster.kafka.topic_rules import largest_batches
from surecount.cluster.kafka.topics import describe, with_defaults
from surecount.model.config import Job, Pipeline
from surecount.model.config.sink import LARGEST_RECORD


def limits_of(pipeline: Pipeline, job: Job | None = None) -> dict[str, int]:
    """Ask Kafka for the :func:`limits` of a job, or of all jobs. Raises SurecountError."""
    admin = Admin(pipeline.kafka)
    names = written_by(pipeline, job) if job else pipeline.written
    return limits(pipeline, with_defaults(admin, describe(admin, names)))


def limits(pipeline: Pipeline, cluster: Cluster) -> dict[str, int]:
    """The limit in bytes of each output topic that takes less than a job could write, by itself or by its brokers."""
    # source.max_value does not bound a result: a transform may make any text, and those of `latest` may be from
    # different records.
    has_texts = any(measure.holds_text for aggregate in pipeline.spec().aggregates for measure in aggregate.others)
    has_texts |= pipeline.source.transform is not None
    unbounded = (pipeline.topics.results, pipeline.topics.corrections) if has_texts else ()
    return {
        name: min(limit, LARGEST_RECORD) if name in unbounded else limit
        for name, largest in largest_batches(pipeline).items()
        if name in cluster.topics
        if (limit := min(cluster.topics[name].max_message_bytes, cluster.largest_batch)) < largest or name in unbounded
    }
