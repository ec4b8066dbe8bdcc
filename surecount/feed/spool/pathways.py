"""The pathways to which a spool sends, and the producer of each."""

from __future__ import annotations

import gc
from collections.abc import Callable, Mapping

from confluent_kafka import KafkaException

from surecount._util import clock
from surecount.cluster.breaker import Breaker
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.positioned_producer import OVERHEAD_BYTES, OffsetAndMetadata, PositionedProducer
from surecount.cluster.kafka.renewal import Renewal
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.spool_positions import HEADER, group_of
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import SurecountError
from surecount.feed.spool.events import Event
from surecount.model.config import Pathway, Pipeline

_ANSWER_S = 2.0
_HEAD_BYTES = 64 << 10
_OPEN_AFTER = 8
"""Failures in a row until the time between two attempts does not grow any more."""


def chosen(pipeline: Pipeline) -> list[Pathway]:
    """The pathways to use, the preferred one first.

    Raises SurecountError if events could be sent twice, and nothing would remove the copies.
    """
    pipeline.check_lists_topics("spool")
    by_name = {pathway.name: pathway for pathway in pipeline.pathways}
    found = [by_name[name] for name in pipeline.spool.pathways]
    if not found:
        by_cluster: dict[str, Pathway] = {}
        for pathway in pipeline.pathways:
            by_cluster.setdefault(pipeline.kafka_of(pathway).bootstrap_servers, pathway)
        found = list(by_cluster.values())
    if len(found) > 1 and pipeline.source.event_id is None and pipeline.spool.exactly_once:
        raise SurecountError(
            f"the spool may send events twice when it changes between {' and '.join(one.name for one in found)}, and "
            "without source.event_id nothing removes the copies",
            "set source.event_id, or name one pathway in spool.pathways, or set spool.exactly_once = false",
        )
    return found


class Route:
    """A pathway, its breaker, and its producer while it is connected."""

    def __init__(
        self,
        pipeline: Pipeline,
        pathway: Pathway,
        spool_id: str,
        stopped: Callable[[], bool],
        on_produced: Callable[[], object] = lambda: None,
    ) -> None:
        self.name = pathway.name
        self.kafka = pipeline.kafka_of(pathway)
        self.breaker = Breaker(_OPEN_AFTER, pipeline.spool.probe_every / 1000)
        self.producer: PositionedProducer | None = None
        self._pipeline, self._pathway, self._stopped = pipeline, pathway, stopped
        self._spool_id, self._on_produced = spool_id, on_produced
        self._topics: Mapping[str, Topic] = {}
        self.renewal = Renewal(self.kafka)

    def answers(self) -> bool:
        """Whether the cluster answers soon."""
        try:
            clients.admin({**clients.properties(self.kafka)}).list_topics(timeout=_ANSWER_S)
        except (KafkaException, SurecountError):
            return False
        return True

    def connect(self) -> OffsetAndMetadata | None:
        """Connect the producer, and return the position in Kafka. Raises SurecountError."""
        self.renewal = Renewal(self.kafka)
        found = topics.describe_raw(self._pipeline, self._pathway)
        if missing := [name for name in self._pathway.topics if name not in found]:
            raise SurecountError(f"topic {missing[0]!r} does not exist at {self.kafka.bootstrap_servers}")
        self._topics = found
        producer = PositionedProducer(
            self.kafka,
            [found[name] for name in self._pathway.topics],
            group_of(self._pipeline, self._spool_id),
            who="a copy of this spool",
            spreads=True,
            give_up_ms=self._pipeline.spool.give_up_after,
            stopped=self._stopped,
            on_produced=self._on_produced,
        )
        stored = producer.start()
        self.producer = producer
        gc.collect()  # the last failure's error held its clients during disconnect()
        return stored

    def failed(self, reason: str) -> None:
        """Note a failure. The next attempt connects again."""
        self.disconnect()
        self.breaker.failed(reason)

    def disconnect(self) -> None:
        """Drop the producer."""
        self.producer = None
        # Kafka's clients are in reference cycles. Without this, their threads and connections pile up in an outage.
        gc.collect()

    def record(self, number: int, event: Event) -> Record:
        """The record of an event. A topic that this pathway does not have becomes its first one."""
        topic = event.topic if event.topic and event.topic in self._topics else self._pathway.topics[0]
        headers = [(name, value.encode()) for name, value in event.headers or ()]
        return Record(
            topic,
            event.value,
            None if event.key is None else event.key.encode(),
            timestamp_ms=event.time_ms or 0,
            headers=[*headers, (HEADER, f"{self._spool_id} {number}".encode())],
        )

    def refusal(self, record: Record) -> str:
        """Why Kafka will refuse a record, by the topic's settings; empty if it will not."""
        topic, value, key = self._topics[record.topic], record.value or b"", record.key or b""
        ahead_ms = record.timestamp_ms - clock.now_ms()
        for setting, off_ms in (("after", ahead_ms), ("before", -ahead_ms)):
            if topic.timestamp_type == "CreateTime" and off_ms > int(
                topic.config.get(f"message.timestamp.{setting}.max.ms", off_ms)
            ):
                return f"its timestamp exceeds message.timestamp.{setting}.max.ms of {record.topic}"
        largest = topic.max_message_bytes - OVERHEAD_BYTES
        # A key is a part of the value or, like headers, of a request's head.
        if 2 * len(value) + _HEAD_BYTES <= largest:
            return ""
        size = len(value) + len(key) + sum(len(name) + len(content or b"") for name, content in record.headers or ())
        return f"its {size:,} bytes are too many for {record.topic}" if size > largest else ""
