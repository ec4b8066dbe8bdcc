"""Which rejects are replayed, and as which records. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping

import pyarrow as pa

from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.transactional_producer import Headers, Record
from surecount.engine.decoding.sizes import HEADER_BYTES, room
from surecount.engine.fields import reasons, times
from surecount.engine.fields.record_batches import MAX_KEY_AND_HEADERS
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.headers import (
    ORIGIN_HEADERS,
    PREFIX,
    REPLAYED_HEADER,
    RETURNED_HEADER,
    TIMESTAMP_HEADER,
    of_generation,
)
from surecount.model.registry.schemas import RAW_TOPIC_HEADER

NOT_CHOSEN = "not selected by --reason"
ONLY_WHEN_NAMED = {
    reasons.BEYOND_HORIZON: "needs --reason: may be a copy of an old event",
    reasons.TOMBSTONE: "needs --reason: has no value to correct",
    reasons.KAFKA_TIMESTAMP: "needs --reason: would get the time of the replay as event time",
}
"""Reasons that are replayed only if the user names them, each with an explanation."""

_CLEAN_HEADERS = (f"{PREFIX}version", f"{PREFIX}watermark")
_BY_KEY = -1
_BATCH_OVERHEAD_BYTES = 100
_LZ4_BLOCK_BYTES = 64 << 10


class LeftOutError(Exception):
    """A reject is not replayed; the message says why."""


class Targets:
    """Choose the topic and headers with which a job reads a reject again.

    The job that deduplicates reads replayed records from the replay topic, with origin and time in headers. Any other
    reads them from its source topics: the clean topic or, without ingest, the raw topics. There, the header with the
    reject's position is for information only.
    """

    def __init__(self, pipeline: Pipeline, raw_topic: Callable[[Reject], bytes] | None = None) -> None:
        self._raw_topic = None if pipeline.source.registry is None else raw_topic
        self._replay = pipeline.topics.replay
        self._deduplicating = pipeline.reading_job.name if pipeline.deduplicates else None
        self._aggregate, self._aggregated = pipeline.aggregate_job.name, pipeline.aggregated_topics
        self._has_ingest = pipeline.has_ingest
        self._of_generation = of_generation(pipeline.generation)
        self._by_kafka = pipeline.source.event_time == "kafka"
        self.topics = pipeline.replayed_topics

    def topic(self, reject: Reject) -> str:
        """Return the topic for a reject, on the pipeline's own cluster; raise LeftOutError if no job reads it."""
        job, topic = reject.header("job"), reject.header("topic")
        if reject.recount is not None:  # the job has counted it, so it would drop the copy, or count it twice
            raise LeftOutError("a recount has rejected it, so only `surecount recount` of its time counts it again")
        if job == self._deduplicating:
            return self._replay
        if job != self._aggregate or topic not in self._aggregated:
            raise LeftOutError(f"{job or 'an unknown job'} does not read {topic or 'an unknown topic'} now")
        return topic

    def record(self, reject: Reject, partitions: Mapping[str, int]) -> Record:
        """Return the record to send, or raise LeftOutError; ``partitions`` has the number of each topic."""
        topic = self.topic(reject)
        if reject.header("sha256") or reject.header("omitted"):
            raise LeftOutError("it was too large to be stored with its value")
        partition = reject.number("partition")
        if partition is None or reject.number("offset") is None:
            raise LeftOutError("its headers have no origin")
        if topic == self._replay:
            # The JVM would withhold the headers that state its origin.
            if key_and_header_bytes(reject.key, reject.own_headers) > MAX_KEY_AND_HEADERS:
                raise LeftOutError(f"its key and headers are too large for {'ingest' if self._has_ingest else topic}")
            return self._for_ingest(reject, partition % partitions[topic])
        if self._has_ingest:
            kept, position_header = (*ORIGIN_HEADERS, *_CLEAN_HEADERS), RETURNED_HEADER
            headers: Headers = [(n, value) for n, value in reject.headers if n in kept or not n.startswith(PREFIX)]
            if self._raw_topic is not None:
                headers.append((RAW_TOPIC_HEADER, self._raw_topic(reject)))
        else:
            headers, position_header = [*reject.own_headers], REPLAYED_HEADER
        return Record(
            topic,
            reject.value,
            reject.key,
            partition if partition < partitions[topic] else _BY_KEY,
            _timestamp_ms(reject, by_kafka=self._by_kafka),
            [*headers, (position_header, reject.position.encode())],
        )

    def _for_ingest(self, reject: Reject, partition: int) -> Record:
        """Return a record for the replay topic, with its origin and original timestamp in headers.

        A record that was rejected for its Kafka timestamp gets the timestamp of the replay instead.
        """
        kept = ORIGIN_HEADERS if reject.reason == reasons.KAFKA_TIMESTAMP else (*ORIGIN_HEADERS, TIMESTAMP_HEADER)
        headers: Headers = [(n, value) for n, value in reject.headers if n in kept or not n.startswith(PREFIX)]
        headers.append((REPLAYED_HEADER, (reject.position + self._of_generation).encode()))
        return Record(self._replay, reject.value, reject.key, partition, headers=headers)


def _timestamp_ms(reject: Reject, *, by_kafka: bool) -> int:
    """Return the Kafka timestamp to send: the original one if it is valid, or else 0, which means the present time.

    Raise LeftOutError if the invalid timestamp is also the event time (``by_kafka``), unless the record was rejected
    for it and the user named that reason.
    """
    timestamp_ms = reject.number("timestamp") or 0
    if times.is_time(timestamp_ms):
        return timestamp_ms
    if by_kafka and reject.reason != reasons.KAFKA_TIMESTAMP:
        timestamp = reject.header("timestamp") or "none"
        raise LeftOutError(f"its Kafka timestamp is its event time, but not valid: {timestamp}")
    return 0


def check_fits(record: Record, topic: Topic, codec: str = "lz4") -> None:
    """Raise LeftOutError if a record is too large for its topic. It would end this replay, and every later one.

    ``codec`` is the producer's compression. Sizes after any compression are estimated by lz4.
    """
    headers = [(name.encode(), value or b"") for name, value in record.headers or ()]
    parts = [record.key or b"", record.value or b"", *(part for header in headers for part in header)]
    largest = topic.max_message_bytes - _BATCH_OVERHEAD_BYTES - HEADER_BYTES * len(headers)
    if sum(map(len, parts)) <= largest:
        return
    if codec != "none" and topic.config.get("compression.type") != "uncompressed":
        data = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
        blocks = (data[at : at + _LZ4_BLOCK_BYTES] for at in range(0, len(data), _LZ4_BLOCK_BYTES))
        if room(largest) >= sum(len(pa.compress(block, "lz4")) for block in blocks):
            return
    raise LeftOutError(f"it is too large for {topic.name} (max.message.bytes={topic.max_message_bytes})")


def check_chosen(reject: Reject, named: Collection[str]) -> None:
    """Raise LeftOutError unless a reject has one of the ``named`` reasons, or one that is replayed by default."""
    if named and reject.reason not in named:
        raise LeftOutError(NOT_CHOSEN)
    if not named and reject.reason in ONLY_WHEN_NAMED:
        raise LeftOutError(ONLY_WHEN_NAMED[reject.reason])


def key_and_header_bytes(key: bytes | None, headers: Iterable[tuple[str, bytes | str | None]]) -> int:
    """Return their size as the JVM counts it, with two lengths of 4 bytes for each header."""
    return len(key or b"") + sum(8 + len(name) + len(value or b"") for name, value in headers)
