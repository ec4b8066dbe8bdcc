"""The topics of a pipeline by their roles, and what the headers of their records state."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.audit.outputs.contents import PREFIX, Headers, envelope_size, header, headers_of
from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.rules import Envelope
from surecount.cluster.kafka.reader import offset_of
from surecount.fates.records.batches import Batch
from surecount.fates.records.events import Position
from surecount.history.journal.entries import Origin
from surecount.model.config import Pipeline
from surecount.model.spec import MAIN_PATHWAY

_OFFSET, _WATERMARK = f"{PREFIX}offset", f"{PREFIX}watermark"
_SOURCE = f"{PREFIX}pathway", f"{PREFIX}topic", f"{PREFIX}partition"

Source = tuple[str, str, int]
"""The pathway, the topic and the partition of an origin."""


class Origins(NamedTuple):
    """Some records by columns: their own ``offsets``, their origins, and ingest's watermarks."""

    offsets: list[int]
    sources: list[Source]
    stated_offsets: list[int]
    watermarks: list[int | None]


class Topics:
    """The topics of a pipeline by their roles, and the origins of their records."""

    def __init__(self, pipeline: Pipeline) -> None:
        self.pipeline, self.has_ingest = pipeline, pipeline.has_ingest
        self.inputs, self.rejects = pipeline.aggregated_topics, pipeline.topics.rejects
        self.clean = pipeline.topics.clean if self.has_ingest else None
        self.replay = pipeline.topics.replay if pipeline.is_inline else None
        ingested = pipeline.ingested_topics
        self.raw = {topic: pathway.name for topic, pathway in ingested.items()}
        self.relays = {topic for topic, pathway in ingested.items() if pipeline.is_relayed(pathway)}

    def position_of(self, origin: Origin) -> Position | None:
        """Where a raw record is on the pipeline's own cluster. None if only a relay's copy is there."""
        return origin[1:] if self.raw.get(origin.topic) == origin.pathway else None

    def origin_of(self, message: Message) -> Origin:
        """The origin of a record. If its headers do not state one, that is its own position."""
        topic = message.topic() or ""
        return self._origin(message, topic, headers_of(message) if self._states_origins(topic) else {})

    def origins_of(self, messages: Sequence[Message]) -> Origins:
        """The origins of some records of one partition."""
        topic = messages[0].topic() or ""
        offsets: list[Any] = [message.offset() for message in messages]
        watermarks: list[int | None] = [None] * len(messages)
        if not self._states_origins(topic):
            return Origins(offsets, [self.origin_of(messages[0])[:3]] * len(messages), offsets, watermarks)
        headers = [*map(headers_of, messages)]
        found = Origins(offsets, [], [], watermarks)
        # Few records differ in the headers of their source, so these are read once.
        known: dict[tuple[object, ...], Source] = {}
        for message, own in zip(messages, headers, strict=True):
            texts, offset = tuple(map(own.get, _SOURCE)), _natural(own.get(_OFFSET))
            if offset is None or (source := known.get(texts)) is None:
                origin = self._origin(message, topic, own)
                source, offset = origin[:3], origin.offset
                if origin.topic != topic and topic not in self.relays:
                    known[texts] = source
            found.sources.append(source)
            found.stated_offsets.append(offset)
        if topic == self.clean:
            watermarks[:] = [_natural(own.get(_WATERMARK)) or _number(own, "watermark") for own in headers]
        return found

    def _states_origins(self, topic: str) -> bool:
        return topic in self.relays or topic not in self.raw

    def _origin(self, message: Message, topic: str, headers: Headers) -> Origin:
        pathway = self.raw.get(topic, MAIN_PATHWAY)
        try:
            if topic in self.relays:
                number, offset, _, source = header(headers, "relayed").split(" ")
                return Origin(pathway, source, int(number), int(offset))
            if topic not in self.raw:
                source, number = header(headers, "topic"), header(headers, "partition")
                return Origin(
                    header_text(headers, "pathway") or pathway, source, int(number), int(header(headers, "offset"))
                )
        except (MalformedError, ValueError):
            pass
        return Origin(pathway, topic, message.partition() or 0, offset_of(message))


def batch_of(topics: Topics, messages: Sequence[Message], *, with_envelopes: bool) -> Batch:
    """Records of one topic, as the job has read them."""
    timestamps = [message.timestamp()[1] for message in messages]
    if messages and messages[0].topic() == topics.rejects:
        timestamps = [_number(headers_of(message), "timestamp") or 0 for message in messages]
    elif messages and messages[0].topic() == topics.pipeline.topics.replay:
        stated = (_number(headers_of(message), "timestamp") for message in messages)
        timestamps = [own if ms is None else ms for ms, own in zip(stated, timestamps, strict=True)]
    envelopes = [_envelope(topics, message) for message in messages] if with_envelopes else ()
    return Batch([message.value() for message in messages], timestamps, envelopes)


def _envelope(topics: Topics, message: Message) -> Envelope:
    origin = topics.origin_of(message)
    size = envelope_size(message) if message.topic() in topics.raw else 0
    return Envelope(message.key(), headers_of(message), origin.topic, origin.partition, size)


def stated_offset(reject: Message) -> int:
    """The offset of a reject's record, or -1."""
    offset = _natural(headers_of(reject).get(_OFFSET))
    return -1 if offset is None else offset


def _natural(text: str | bytes | None) -> int | None:
    return int(text) if isinstance(text, bytes) and text.isdigit() and len(text) < 19 else None


def header_text(headers: Headers, name: str) -> str:
    """The text of the header ``surecount.NAME``, or an empty text."""
    value: Any = headers.get(PREFIX + name) or ""
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def _number(headers: Headers, name: str) -> int | None:
    text = header_text(headers, name)
    return int(text) if text.isascii() and text.removeprefix("-").isdigit() and len(text) < 19 else None


def refusal_of(headers: Headers) -> str:
    """The reason and the detail of a reject."""
    return ": ".join(filter(None, (header_text(headers, "reason"), header_text(headers, "detail"))))
