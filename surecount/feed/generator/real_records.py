"""Keep generated events out of topics that have real ones."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing

from surecount.cluster.kafka.settings import Topic
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Pathway, Pipeline
from surecount.model.refusals import REAL_RECORDS

MARK = "surecount.generated"
"""The header of each generated record. It has an empty value."""


def refuse_real_records(pipeline: Pipeline, pathway: Pathway, raw: Sequence[Topic]) -> None:
    """Raise SurecountError, with exit code 1, at the first record in a pathway's topics that lacks the mark."""
    partitions = [(topic.name, number) for topic in raw for number in range(topic.partitions)]
    # The role `producer` has rights on the groups of `send` only.
    with closing(KafkaLog(pipeline.kafka_of(pathway), settings={"group.id": pipeline.group_id("send.")})) as log:
        for run in log.read(log.bounds(partitions)):
            for message in run.messages:
                if MARK not in dict(message.headers() or ()):
                    raise SurecountError(
                        f"{message.topic()} has records that were not generated, and invented events would count "
                        f"with them; one is at offset {message.offset()} of partition {message.partition()}",
                        f"generate for a copy of the file with another name and other topics, or add "
                        f"`--accept {REAL_RECORDS}`",
                        exit_code=1,
                    )
