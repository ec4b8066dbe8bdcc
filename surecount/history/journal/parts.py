"""Keep the statement of a closed period in Kafka, as compressed parts.

A part's key is ``DIGEST/NUMBER``, and its value is gzip. Only an entry of the journal makes parts valid, so those of a
killed command are never read. They are found by key, so they stay readable in a copy of the topic with other offsets.
"""

from __future__ import annotations

import gzip
import io
import zlib
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from hashlib import sha256
from itertools import chain
from typing import IO, Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message

from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import TopicReader, offset_of  # noqa: TID251  # the journal is below history
from surecount.cluster.kafka.refusals import check_allowed
from surecount.cluster.kafka.rights import Right
from surecount.errors import SurecountError
from surecount.history.journal import receipts
from surecount.history.journal import topics as journal_topics
from surecount.history.journal.entries import Stored
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.model.config import Pipeline

PART_BYTES = 512 << 10
"""The size of a part before compression."""
_TIMEOUT_S = 60
_IN_FLIGHT = 16
_GZIP_LEVEL = 3
"""The usual 6 takes twice the time, and saves an eighth."""


class ByteRange(NamedTuple):
    """The bytes of a statement from ``begin`` to before ``end``, and their SHA-256."""

    begin: int
    end: int
    digest: str

    @property
    def parts(self) -> range:
        """The numbers of the parts that it is in."""
        return range(self.begin // PART_BYTES, (self.end - 1) // PART_BYTES + 1)


def write_statement(pipeline: Pipeline, text: IO[bytes], digest: str) -> dict[str, Any]:
    """Write a statement, and return the ``parts`` of its entry. Raises SurecountError."""
    topic = pipeline.journal_topics.periods
    journal_topics.ensure(pipeline, [topic])
    headers = receipts.headers(_entries_so_far(pipeline))
    offsets: list[int] = []
    errors: list[KafkaError] = []

    def delivered(error: KafkaError | None, message: Message) -> None:
        if error is None:
            offsets.append(offset_of(message))
        else:
            errors.append(error)

    settings = {"enable.idempotence": True, "acks": "all", "delivery.timeout.ms": _TIMEOUT_S * 1000}
    count = size = 0
    try:
        producer = clients.producer({**clients.properties(Admin(pipeline.kafka).current()), **settings})
        while not errors and (part := text.read(PART_BYTES)):
            compressed = gzip.compress(part, _GZIP_LEVEL, mtime=0)
            producer.produce(topic, compressed, _key(digest, count), 0, on_delivery=delivered, headers=headers)
            count, size = count + 1, size + len(part)
            if count % _IN_FLIGHT == 0:
                producer.flush(2 * _TIMEOUT_S)
        producer.flush(2 * _TIMEOUT_S)
    except KafkaException as error:
        errors.append(error.args[0])
    if errors or len(offsets) < count:
        failure = f"the statement cannot be written to {topic}"
        if errors:
            check_allowed(pipeline.kafka, errors[0], failure, (Right("topic", topic, ("Write",)),))
        raise SurecountError(f"{failure}: {errors[0].str() if errors else 'no answer'}", "run the same command again")
    topic_id = topics.ids_of(pipeline.kafka, [topic]).get(topic)
    return {"count": count, "bytes": size, "begin": min(offsets), "end": max(offsets) + 1, "topic_id": topic_id}


def _entries_so_far(pipeline: Pipeline) -> int:
    """A restore may write statements before it has repaired the journal."""
    try:
        return len(read_journal(pipeline).entries)
    except DamagedError:
        return 0


def read_statement(pipeline: Pipeline, close: Stored) -> Iterator[bytes]:
    """Yield the lines of a statement, with their line ends.

    Raises DamagedError if a part is missing or the digest differs. Lines are known to be right only after the last one.
    """
    return lines_of(read_parts(pipeline, close))


def read_parts(pipeline: Pipeline, close: Stored) -> Iterator[bytes]:
    """Like :func:`read_statement`, but yield the text of each part."""
    digest = sha256()
    for _, part in _parts(pipeline, close, range(close.parts["count"])):
        digest.update(part)
        yield part
    if digest.hexdigest() != close.digest:
        what = _named(pipeline, close)
        raise DamagedError(f"{what} has the digest {digest.hexdigest()}, but the journal has {close.digest}")


def read_ranges(pipeline: Pipeline, close: Stored, ranges: Sequence[ByteRange]) -> Iterator[bytes]:
    """Like :func:`read_statement`, but only for some runs of whole lines, which are in order."""

    def texts() -> Iterator[bytes]:
        digests = [sha256() for _ in ranges]
        numbers = sorted({number for wanted in ranges for number in wanted.parts})
        for number, part in _parts(pipeline, close, numbers):
            offset = number * PART_BYTES
            for wanted, digest in zip(ranges, digests, strict=True):
                if number in wanted.parts:
                    text = part[max(wanted.begin - offset, 0) : wanted.end - offset]
                    digest.update(text)
                    yield text
        for wanted, digest in zip(ranges, digests, strict=True):
            if digest.hexdigest() != wanted.digest:
                where = f"the bytes {wanted.begin:,} to {wanted.end:,} of {_named(pipeline, close)}"
                raise DamagedError(f"{where} have the digest {digest.hexdigest()}, but the journal has {wanted.digest}")

    return lines_of(texts())


def has_statement(pipeline: Pipeline, close: Stored) -> bool:
    """Whether Kafka has a whole statement, with its digest."""
    try:
        deque(read_parts(pipeline, close), maxlen=0)
    except DamagedError:
        return False
    return True


def lines_of(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Join pieces of a text, and split it into lines."""
    return chain.from_iterable(_whole_lines(parts))


def _whole_lines(parts: Iterable[bytes]) -> Iterator[list[bytes]]:
    rest = b""
    for part in parts:
        lines = io.BytesIO(rest + part).readlines()
        rest = lines.pop() if lines and not lines[-1].endswith(b"\n") else b""
        yield lines
    if rest:
        yield [rest]


def _parts(pipeline: Pipeline, close: Stored, numbers: Sequence[int]) -> Iterator[tuple[int, bytes]]:
    """The number and the text of some parts, in order. Raises DamagedError."""
    missing = deque(numbers)
    for message in _messages(pipeline, close, numbers) if numbers else ():
        if missing and message.key() == _key(close.digest, missing[0]):
            try:
                part = zlib.decompressobj(wbits=31).decompress(message.value() or b"", PART_BYTES)
            except zlib.error:
                raise DamagedError(f"part {missing[0] + 1} of {_named(pipeline, close)} is not gzip") from None
            yield missing.popleft(), part
    if missing:
        raise DamagedError(f"{_named(pipeline, close)} lacks part {missing[0] + 1} of {close.parts['count']}")


def _named(pipeline: Pipeline, close: Stored) -> str:
    return f"the statement of period {close.name} in {pipeline.journal_topics.periods}"


def _messages(pipeline: Pipeline, close: Stored, numbers: Sequence[int]) -> Iterator[Message]:
    """The records of the topic that may be the parts with these numbers."""
    topic, parts = pipeline.journal_topics.periods, close.parts
    if not topics.existing(pipeline.kafka, [topic]):
        return
    begin, end = topics.offsets(pipeline.kafka, [topic])[topic, 0]
    topic_id = topics.ids_of(pipeline.kafka, [topic]).get(topic)
    # Parts that Kafka has deleted may have been restored at the end.
    if topic_id and topic_id == parts["topic_id"] and begin <= parts["begin"]:
        # Each part takes an offset, and other records may be among them.
        begin = parts["begin"] + numbers[0]
        end = min(end, parts["end"] - (parts["count"] - 1 - numbers[-1]))
        begin = min(begin, end)
    kafka = Admin(pipeline.kafka).current()
    with TopicReader(kafka, {(topic, 0): (begin, end)}, spread_ms=0, timeout_s=_TIMEOUT_S) as reader:
        while not reader.done:
            yield from (message for run in reader.poll() for message in run.messages)


def _key(digest: str, number: int) -> bytes:
    return f"{digest}/{number}".encode()
