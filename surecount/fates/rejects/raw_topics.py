"""Find the topic that a clean record was produced to. The aggregate job's reject of it names only the clean topic."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from functools import lru_cache
from typing import Any

from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.targets import LeftOutError
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.headers import PREFIX
from surecount.model.registry.schemas import RAW_TOPIC_HEADER

_BLOCK = 5_000
"""Offsets that are read at once. Rejects are in the order of their records."""


class RawTopics:
    """Looks up rejects in the clean topic, unless the pipeline has only one raw topic."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._kafka, self._clean = pipeline.kafka, pipeline.topics.clean
        self._topics = {topic for pathway in pipeline.pathways for topic in pathway.topics}
        self._block = lru_cache(maxsize=64)(self._read)

    def __call__(self, reject: Reject) -> bytes:
        """Raises LeftOutError if Kafka has deleted the clean record."""
        if of_earlier_replay := dict(reject.headers).get(RAW_TOPIC_HEADER):
            return of_earlier_replay
        if len(self._topics) == 1:
            return min(self._topics).encode()
        offset = reject.number("offset") or 0
        if topic := self._block(reject.number("partition") or 0, offset - offset % _BLOCK).get(offset):
            return topic
        raise LeftOutError("its clean record is deleted, which named the topic by which its schema is found")

    def _read(self, partition: int, first: int) -> dict[int, bytes | None]:
        with closing(KafkaLog(self._kafka)) as log:
            bounds = log.bounds([(self._clean, partition)])
            ranges = {where: (max(begin, first), min(end, first + _BLOCK)) for where, (begin, end) in bounds.items()}
            messages: Iterator[Any] = (message for run in log.read(ranges) for message in run.messages)
            return {message.offset(): dict(message.headers() or ()).get(f"{PREFIX}topic") for message in messages}
