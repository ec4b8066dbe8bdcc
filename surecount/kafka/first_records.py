"""Read the first records of topics, as a sample."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from confluent_kafka import KafkaError, Message
from confluent_kafka import TopicPartition as ClientPartition

from surecount import clock
from surecount.config import Kafka
from surecount.errors import SurecountError
from surecount.kafka import topics
from surecount.kafka.reader import open_consumer


def first_records(kafka: Kafka, names: Iterable[str], *, most_bytes: int, patience_s: float) -> Iterator[Message]:
    """Yield committed records from the start of all partitions, up to their ends or ``most_bytes``.

    It also ends if no record arrives for ``patience_s`` seconds. Raises SurecountError if the topics cannot be read.
    """
    starts = {partition: low for partition, (low, high) in topics.offsets(kafka, names).items() if low < high}
    if not starts:
        return
    # Little is fetched ahead, since the caller may want only a few records.
    settings = {"queued.min.messages": 1_000, "auto.offset.reset": "earliest"}
    consumer = open_consumer(kafka, error_cb=lambda _: None, **settings)
    try:
        consumer.assign([ClientPartition(*partition, low) for partition, low in starts.items()])
        unfinished, last_s = {*starts}, clock.monotonic()
        while unfinished and most_bytes > 0 and clock.monotonic() - last_s < patience_s:
            if (message := consumer.poll(0.1)) is None:
                continue
            if (error := message.error()) is None:
                headers = dict(message.headers() or ()).values()
                most_bytes -= sum(len(part or b"") for part in (message.key(), message.value(), *headers))
                yield message
                last_s = clock.monotonic()
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished -= {(message.topic(), message.partition())}
            elif not error.retriable():
                raise SurecountError(f"{message.topic()} cannot be read: {error.str()}")
    finally:
        consumer.close()
