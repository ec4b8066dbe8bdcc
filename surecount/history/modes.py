"""Tell from Kafka whether a pipeline has an ingest job that its file does not state."""

from __future__ import annotations

from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD, default_topic


def is_inline_by_default(pipeline: Pipeline) -> bool:
    """Whether the file leaves out ``source.deduplicate``, which up to 0.5.0 meant the ingest job."""
    return pipeline.is_inline and not pipeline.source.is_stated("deduplicate")


def has_ingest_topics(pipeline: Pipeline) -> bool | None:
    """Whether the newest generation that Kafka's topics know, up to the file's, has those of an ingest job.

    None if they do not tell: Kafka may be down, and a user may see only some of a pipeline's topics.
    """
    try:
        topics = Admin(pipeline.kafka).names_if_answering()
    except SurecountError:  # a command that needs Kafka says so itself
        return None
    for generation in range(pipeline.generation, 0, -1):
        if default_topic(pipeline.name, generation, "clean") in topics:
            return True
        if default_topic(pipeline.name, generation, "dropped") in topics:
            return False
        if default_topic(pipeline.name, generation, "results") in topics:
            return None
    return None


def lacks_ingest(pipeline: Pipeline) -> SurecountError:
    """The refusal of a file that :func:`is_inline_by_default`, for a pipeline that has an ingest job."""
    return SurecountError(
        f"{pipeline.name} has an ingest job, but its file does not say so, and the default is now inline; "
        "nothing was changed",
        'add the line `deduplicate = "ingest"` to [source]; to do without that job instead, '
        f'set `deduplicate = "inline"`, {REBUILD}',
        exit_code=1,
    )
