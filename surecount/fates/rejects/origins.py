"""State the origin of raw records as a reject does."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from confluent_kafka import Message

from surecount.fates.rejects.reading import Reject
from surecount.fates.table.places import Places
from surecount.history.journal.entries import Origin
from surecount.model.config import Pipeline
from surecount.model.headers import ORIGIN_HEADERS, PREFIX, RELAYED_HEADER, TIMESTAMP_HEADER, as_sent

_RELAYED = re.compile(rb"([0-9]{1,9}) ([0-9]{1,18}) [0-9]{1,18} ([a-zA-Z0-9._-]+)")


def with_origin(record: Reject, origin: Origin) -> Reject:
    """A record whose headers state another origin."""
    stated = [(name, str(part).encode()) for name, part in zip(ORIGIN_HEADERS, origin, strict=True)]
    others = [header for header in record.headers if header[0] not in ORIGIN_HEADERS]
    return Reject(record.partition, record.offset, record.written_ms, record.key, record.value, (*others, *stated))


def as_rejected(pipeline: Pipeline, message: Message) -> Reject:
    """A record of a raw topic, a relay's topic or the replay topic, with the headers that it would have as a reject."""
    record, topic = Reject.of(message), message.topic() or ""
    if pipeline.is_inline and topic == pipeline.topics.replay:  # a stated timestamp comes first
        return replace(record, headers=(*record.headers, (TIMESTAMP_HEADER, b"%d" % record.written_ms)))
    pathway = pipeline.ingested_topics.get(topic, pipeline.pathways[0])
    origin, headers = Origin(pathway.name, topic, record.partition, record.offset), []
    for name, value in record.headers:
        if pipeline.is_relayed(pathway) and name == RELAYED_HEADER:
            if stated := _RELAYED.fullmatch(value or b""):
                origin = Origin(pathway.name, stated[3].decode(), int(stated[1]), int(stated[2]))
        else:  # a relay has renamed them already
            is_renamed = not pipeline.is_relayed(pathway) and as_sent(name).startswith(PREFIX)
            headers.append((f"producer.{name}" if is_renamed else name, value))
    headers.append((TIMESTAMP_HEADER, b"%d" % record.written_ms))
    return with_origin(Reject(origin.partition, origin.offset, 0, record.key, record.value, (*headers,)), origin)


def given_up(places: Places, rejects: Iterable[Reject]) -> Iterator[tuple[int, str]]:
    """The place at which a job has read the record of each reject, and the reason."""
    for reject in rejects:
        position = reject.read_at
        yield places.of_position(position) if position else places.of_origin(reject.stated_origin), reject.reason
