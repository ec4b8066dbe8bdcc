"""Read records by their positions, and make the fingerprints by which a rebuild finds void records again."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing
from hashlib import sha256
from typing import Any

from confluent_kafka import Message

from surecount.cluster.kafka.reader import offset_of
from surecount.fates.records.events import Position
from surecount.fates.table.queries import Traced
from surecount.history.journal.entries import OF_BYTES, Fingerprint
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka, Pipeline
from surecount.model.headers import PREFIX, as_sent

Headers = Sequence[tuple[str, bytes | None]]

_NEAR = 1_000
"""To read over so many records takes less time than to ask for another range."""
_HEX_DIGITS = 32
_ABSENT = b"\xff" * 4


def digest_of(key: bytes | None, value: bytes | None, headers: Headers) -> str:
    """A digest of what a mirror keeps of a record, as docs/internals/journal.md defines it."""
    parts = [key, value]
    for name, content in headers:
        parts += [name.encode(errors="surrogatepass"), content]
    digest = sha256()
    for part in parts:
        digest.update(_ABSENT if part is None else len(part).to_bytes(4) + part)
    return OF_BYTES + digest.hexdigest()[:_HEX_DIGITS]


def _digest_of_repr(key: bytes | None, value: bytes | None, headers: Headers) -> str:
    """The digest that 0.4.0 has stored."""
    text = repr((key, value, [(name, content) for name, content in headers]))
    return sha256(text.encode()).hexdigest()[:_HEX_DIGITS]


class Digests:
    """Some stored digests, of any release."""

    def __init__(self, digests: Iterable[str]) -> None:
        self._digests = {*digests}
        self._functions = {digest_of if digest.startswith(OF_BYTES) else _digest_of_repr for digest in self._digests}

    def of(self, message: Message) -> list[str]:
        """Those that a raw record has."""
        parts = message.key(), message.value(), headers_as_list(message)
        return [digest for function in self._functions if (digest := function(*parts)) in self._digests]


def fingerprints(pipeline: Pipeline, records: Iterable[Traced]) -> tuple[Fingerprint, ...]:
    """The fingerprints of those records that Kafka has. Raises SurecountError.

    A record on another cluster is read from its copy, so that a void does not need that cluster.
    """
    relayed = {pathway.name for pathway in pipeline.pathways if pipeline.is_relayed(pathway)}
    by_position = {one.position if one.origin.pathway in relayed else one.origin[1:]: one for one in records}
    prints = []
    for position, message in records_at(pipeline.kafka, by_position):
        record, headers = by_position[position], headers_as_list(message)
        if record.origin.pathway in relayed:
            headers = [(as_sent(name), content) for name, content in headers if not name.startswith(PREFIX)]
        # A copy states its origin, where another record may be since a recovery.
        if position == record.position or message.value() == record.value:
            digest = digest_of(message.key(), message.value(), headers)
            prints.append(Fingerprint(record.origin, digest, record.timestamp))
    return tuple(prints)


def records_at(kafka: Kafka, positions: Collection[Position]) -> Iterator[tuple[Position, Message]]:
    """The records at those positions that a cluster has. Raises SurecountError."""
    if not positions:
        return
    with closing(KafkaLog(kafka)) as log:
        counts = log.partitions()
        bounds = log.bounds({at[:2] for at in positions if at[1] < counts.get(at[0], 0)})
        for (topic, partition), (low, end) in sorted(bounds.items()):
            offsets = sorted(at[2] for at in positions if at[:2] == (topic, partition) and low <= at[2] < end)
            for near in _ranges(offsets):
                for run in log.read({(topic, partition): near}):
                    for message in run.messages:
                        if (position := (topic, partition, offset_of(message))) in positions:
                            yield position, message


def headers_as_list(message: Message) -> Headers:
    """The headers of a record in their order, also several of one name."""
    headers: Any = message.headers() or ()
    return [*headers]


def _ranges(offsets: list[int]) -> list[tuple[int, int]]:
    ranges: list[tuple[int, int]] = []
    for offset in offsets:
        if ranges and offset - ranges[-1][1] < _NEAR:
            ranges[-1] = ranges[-1][0], offset + 1
        else:
            ranges.append((offset, offset + 1))
    return ranges
