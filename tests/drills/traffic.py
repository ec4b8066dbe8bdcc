"""A few events a second for each pipeline. Faults change how many come, and with which clock."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Self

from confluent_kafka import Producer

from surecount.cluster.kafka import clients
from surecount.model.config import Kafka

_KEYS = 10


@dataclass
class Stream:
    """A producer of one partition.

    - ``rate``: events a second.
    - ``ahead_s``: how far its clock is ahead.
    - ``padding``: bytes that each event has besides.
    """

    kafka: Kafka
    topic: str
    partition: int
    rate: int
    ahead_s: float = 0
    padding: int = 0


class Traffic:
    """Sends the events of all streams in a thread, as a context manager. Partitions of a number get the same ids."""

    def __init__(self, streams: Iterable[Stream]) -> None:
        self._streams = list(streams)
        self._producers = {one.kafka.bootstrap_servers: producer(one.kafka) for one in self._streams}
        self._ended = threading.Event()
        self._pool = ThreadPoolExecutor(1, "traffic")

    def of(self, topic: str) -> list[Stream]:
        """The streams of a topic, one for each partition."""
        return [one for one in self._streams if one.topic == topic]

    def __enter__(self) -> Self:
        self._sending = self._pool.submit(self._send)
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._pool.shutdown()
        self._sending.result()

    def _send(self) -> None:
        while not self._ended.wait(1):
            now_ms = time.time_ns() // 1_000_000
            for stream in self._streams:
                at_ms, to = now_ms + int(stream.ahead_s * 1000), self._producers[stream.kafka.bootstrap_servers]
                for number in range(stream.rate):
                    value = event(f"{now_ms}.{stream.partition}.{number}", at_ms, number % _KEYS, stream.padding)
                    to.produce(stream.topic, value, partition=stream.partition, timestamp=at_ms)
                to.poll(0)


def event(identity: str, at_ms: int, key: int = 0, padding: int = 0) -> bytes:
    """A valid event."""
    more = f',"padding":"{"x" * padding}"' if padding else ""
    return f'{{"id":"{identity}","ts":{at_ms},"key":"k{key}","amount":1{more}}}'.encode()


def producer(kafka: Kafka, **settings: str | int) -> Producer:
    """A producer with settings of librdkafka, written with underscores."""
    given = {name.replace("_", "."): value for name, value in settings.items()}
    return Producer({**clients.properties(kafka), "compression.type": "lz4", **given}, logger=clients.log)
