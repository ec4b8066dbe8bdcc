"""Read the rejects topic of a pipeline."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

from confluent_kafka import Message

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.engine.fields import reasons, times
from surecount.errors import SurecountError
from surecount.history.journal.entries import Origin
from surecount.history.kept import read_at
from surecount.history.log import KafkaLog, OnProgress
from surecount.model.config import Kafka, Pipeline
from surecount.model.headers import PREFIX, as_sent
from surecount.model.spec import MAIN_PATHWAY, MAX_EVENT_TIME_MS

REASONS = frozenset(value for name, value in vars(reasons).items() if name.isupper())

STALLED_S = 30.0
_VALUE = itemgetter(1)
_PART_RECORDS = 2_000
_PART_BYTES = 8 << 20

Headers = tuple[tuple[str, bytes | None], ...]


def no_progress(_done: int, _total: int) -> None:
    """Ignore progress."""


@dataclass(frozen=True)
class Reject:
    """A record of the rejects topic, with its partition, offset and timestamp in that topic."""

    partition: int
    offset: int
    written_ms: int
    key: bytes | None
    value: bytes | None
    headers: Headers

    @classmethod
    def of(cls, message: Message) -> Reject:
        """Convert a record of the rejects topic."""
        headers: Any = message.headers() or ()
        _, written_ms = message.timestamp()
        at = partition_of(message), offset_of(message)
        return cls(*at, written_ms, message.key(), message.value(), tuple(headers))

    def header(self, name: str) -> str:
        """Return the text of the header ``surecount.NAME``, or an empty text."""
        wanted = PREFIX + name
        for header, value in self.headers:
            if header == wanted:
                return (value or b"").decode("utf-8", "backslashreplace")
        return ""

    def number(self, name: str) -> int | None:
        """Return the header ``surecount.NAME`` as an integer of 0 or more, or None."""
        text = self.header(name)
        return int(text) if text.isascii() and text.isdigit() else None

    @property
    def position(self) -> str:
        """``PARTITION@OFFSET`` in the rejects topic."""
        return f"{self.partition}@{self.offset}"

    @property
    def reason(self) -> str:
        """The reason of the rejection, as in docs/contracts/records.md."""
        return self.header("reason")

    @property
    def when(self) -> str:
        """The Kafka timestamp of the rejected record, in RFC 3339 up to the year 9999."""
        ms = self.number("timestamp")
        return self.header("timestamp") if ms is None or ms > MAX_EVENT_TIME_MS else times.to_rfc3339(ms)

    @property
    def origin(self) -> str:
        """``pathway/topic-partition@offset`` of the rejected record; rejects of the aggregate job have no pathway."""
        pathway = self.header("pathway")
        where = f"{self.header('topic')}-{self.header('partition')}@{self.header('offset')}"
        return f"{pathway}/{where}" if pathway else where

    @property
    def stated_origin(self) -> Origin:
        """The origin that its headers state."""
        pathway, topic = self.header("pathway") or MAIN_PATHWAY, self.header("topic")
        return Origin(pathway, topic, self.number("partition") or 0, self.number("offset") or 0)

    @property
    def read_at(self) -> tuple[str, int, int] | None:
        """Where a job with inline deduplication has read the record."""
        return read_at(self.header("read_at"))

    @property
    def recount(self) -> int | None:
        """The number of the recount that has written it. None if a job has."""
        number = self.header("entry").removeprefix("recount-")
        return int(number) if number.isascii() and number.isdigit() else None

    @property
    def is_marker(self) -> bool:
        """Whether this record of the replay topic is no replayed reject, but tells ingest that an id is void."""
        return bool(self.header("void"))

    @property
    def own_headers(self) -> list[tuple[str, bytes | None]]:
        """The producer's headers."""
        return [(as_sent(name), value) for name, value in self.headers if not name.startswith(PREFIX)]

    def to_dict(self) -> dict[str, Any]:
        """Convert to the JSON object of ``rejects list --json``; ``reject`` is the position in the rejects topic."""
        return {
            "reject": self.position,
            "when": self.when,
            "job": self.header("job"),
            "version": self.header("version"),
            "pathway": self.header("pathway") or None,
            "topic": self.header("topic"),
            "partition": self.number("partition"),
            "offset": self.number("offset"),
            "reason": self.reason,
            "detail": self.header("detail"),
            "key": as_json(self.key),
            "value": as_json(self.value),
            "headers": {name: as_json(value) for name, value in self.own_headers},
        }


def as_json(data: bytes | None) -> str | dict[str, str] | None:
    """Convert bytes to JSON: UTF-8 to a string, other bytes to ``{"base64": …}``."""
    if data is None:
        return None
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(data).decode("ascii")}


def check_reasons(named: Iterable[str]) -> None:
    """Raise SurecountError for an unknown reason."""
    if unknown := [reason for reason in named if reason not in REASONS]:
        known = ", ".join(sorted(REASONS))
        raise SurecountError(f"--reason {unknown[0]}: no such reason", f"the reasons are {known}")


def committed_ranges(pipeline: Pipeline, topic: str | None = None) -> Ranges:
    """Return the first and the last stable offset of each partition of ``topic``, by default the rejects topic."""
    topic = topic or pipeline.topics.rejects
    return KafkaLog(pipeline.kafka).bounds(topics.offsets(pipeline.kafka, [topic]))


def read(kafka: Kafka, ranges: Ranges, on_progress: OnProgress) -> Iterator[Reject]:
    """Yield the rejects in these ranges, in order within each partition."""
    for messages in read_messages(kafka, ranges, on_progress):
        yield from map(Reject.of, messages)


def read_messages(kafka: Kafka, ranges: Ranges, on_progress: OnProgress) -> Iterator[Sequence[Message]]:
    """Yield the records in these ranges, several consecutive ones of a partition at a time."""
    for runs in KafkaLog(kafka, timeout_s=STALLED_S).scan(ranges, on_progress):
        yield from (run.messages for run in runs)


def parts(records: Iterable[Reject]) -> Iterator[list[Reject]]:
    """Group records into parts of a limited number and size."""
    part: list[Reject] = []
    size = 0
    for record in records:
        part.append(record)
        size += (
            len(record.key or b"") + len(record.value or b"") + sum(map(len, filter(None, map(_VALUE, record.headers))))
        )
        if len(part) >= _PART_RECORDS or size >= _PART_BYTES:
            yield part
            part, size = [], 0
    if part:
        yield part
