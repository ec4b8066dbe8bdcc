"""Wait for a job that reads a backlog."""

from __future__ import annotations

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import consumer_groups, topics
from surecount.model import config

_LIMIT_S = 3_600


def catch_up(pipeline: config.Pipeline) -> None:
    """Wait until the aggregate job has committed all of its source topics."""
    ends = {at: end for at, (_, end) in topics.offsets(pipeline.kafka, pipeline.source.topics).items()}
    with consumer_groups.asking(pipeline.kafka, pipeline.aggregate_job.group_id, [*ends]) as committed:
        wait_until(lambda: {at: one[0] for at, one in committed().items()} == ends, _LIMIT_S, "the job", 0.25)
