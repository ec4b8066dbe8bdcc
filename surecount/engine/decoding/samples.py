"""A few records of a raw topic, and the wrong readings that show only in several records together."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.binary_numbers import binary_number_text
from surecount.engine.fields.envelopes import Envelopes, is_framed, text_of_key
from surecount.engine.fields.times import to_ms
from surecount.model.headers import PREFIX
from surecount.model.registry.schemas import GUID_PREFIX_BYTES, HEADER, PREFIX_BYTES
from surecount.model.spec import DAY_MS, MIN_KAFKA_MS, Aggregate, Field, Place, Spec, TimeUnit

_YEAR_2000_MS = 946_684_800_000
_UNITS: tuple[TimeUnit, ...] = ("d", "s", "ms", "us")
_CONNECT_DATE = re.compile(rb'"(io\.debezium\.time|org\.apache\.kafka\.connect\.data)\.Date"')


class Sample(NamedTuple):
    """A record of a raw topic. By default it is sent now, to the pipeline's first topic."""

    value: bytes | None
    timestamp_ms: int | None = None
    key: bytes | None = None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    topic: str | None = None
    partition: int = 0


def sample_of(message: Any) -> Sample:
    """Convert a message of Kafka's consumer."""
    headers = tuple(message.headers() or ())
    return Sample(message.value(), message.timestamp()[1], message.key(), headers, message.topic(), message.partition())


def batch_of(samples: Sequence[Sample], first_topic: str, now_ms: int) -> Batch:
    """Return samples as a job gets them."""
    headers = [[header for header in sample.headers if not header[0].startswith(PREFIX)] for sample in samples]
    envelopes = Envelopes(
        pa.array([sample.key for sample in samples], pa.binary()),
        pa.array(headers, pa.map_(pa.string(), pa.binary())),
        [sample.topic or first_topic for sample in samples],
        np.arange(len(samples)),
        np.array([sample.partition for sample in samples]),
    )
    kafka_ms = np.array([now_ms if sample.timestamp_ms is None else sample.timestamp_ms for sample in samples])
    return Batch(pa.array([sample.value for sample in samples], pa.binary()), kafka_ms, envelopes=envelopes)


class LikelyUnit(NamedTuple):
    """A better unit for the event time. Unless it ``is_evident``, the times may be counted from 0 on purpose."""

    unit: TimeUnit
    is_evident: bool

    @property
    def fix(self) -> str:
        return f'set unit = "{self.unit}" in source.event_time'


def has_unit(spec: Spec) -> bool:
    """Whether event times are numbers that can be read without a function of the user."""
    return not (spec.decode or spec.transform or spec.event_time.is_text or spec.event_time.field is None)


def likely_unit(spec: Spec, samples: Sequence[Sample], first_topic: str, now_ms: int) -> LikelyUnit | None:
    """If all accepted samples count in 1970, the unit that would put them all between 2000 and today.

    Raises Retry while a registry is down.
    """
    if (time := spec.event_time.field) is None or not has_unit(spec) or not samples:
        return None
    written, batch = (
        Field(time.name, "float", at=time.place, aliases=time.aliases),
        batch_of(samples, first_topic, now_ms),
    )
    columns, _ = Decoder(replace(spec, aggregates=(Aggregate("times", (), (written,), 1),), event_id=()))(batch)
    if not len(columns.rows) or columns.time_ms.max() >= MIN_KAFKA_MS:
        return None
    for unit in _UNITS:
        other_ms = [to_ms(int(number), unit) for number in columns.fields[written.column].to_pylist()]
        if min(other_ms) >= _YEAR_2000_MS and max(other_ms) < now_ms + DAY_MS:
            is_declared = _CONNECT_DATE.search(samples[0].value or b"")
            is_as_sent = (np.abs(batch.kafka_ms[columns.rows] - other_ms) < 2 * DAY_MS).all()
            return LikelyUnit(unit, bool(is_declared or is_as_sent))
    return None


def are_dates(spec: Spec, samples: Sequence[Sample], first_topic: str, now_ms: int) -> bool:
    """Whether the accepted samples have event times on several days, and all at midnight in UTC.

    Raises Retry while a registry is down.
    """
    if not has_unit(spec) or not samples:
        return False
    columns, _ = Decoder(spec)(batch_of(samples, first_topic, now_ms))
    return len(np.unique(columns.time_ms)) > 1 and not (columns.time_ms % DAY_MS).any()


def envelope_places(spec: Spec) -> list[Place]:
    """The Kafka key and the headers that a pipeline reads."""
    return [*dict.fromkeys(field.place for field in spec.used if field.place.kind in ("key", "header"))]


def binary_number(spec: Spec, samples: Sequence[Sample]) -> str | None:
    """A warning if a key or header that the pipeline reads is a binary number in most samples that have it.

    Such bytes are valid text only by chance, so some records count under unreadable keys, and others are rejected.
    """
    for place in envelope_places(spec):
        if place.kind == "key":
            label, contents = "the Kafka key", [sample.key for sample in samples]
        else:
            label, contents = f"the header {place.name}", [dict(sample.headers).get(place.name) for sample in samples]
        present = [*filter(None, contents)]
        unframed = [content for content in present if not (spec.format.registry and is_framed(content))]
        problems = [*filter(None, map(binary_number_text, unframed))]
        if 2 * len(problems) > len(present):
            return f"{label}: {problems[0]}"
    return None


def schema_id(sample: Sample) -> int:
    """The number that names the schema of a value, if that is in the wire format."""
    header = dict(sample.headers).get(HEADER) or b""
    size = GUID_PREFIX_BYTES if header.startswith(b"\1") else PREFIX_BYTES
    return int.from_bytes((header or sample.value or b"")[:size])


def groups_by_key(spec: Spec) -> bool:
    """Whether results depend on Kafka keys that may be in the wire format."""
    places = {field.place for aggregate in spec.aggregates for field in (*aggregate.key, *aggregate.measured)}
    return spec.format.registry is not None and Place("key") in places


def key_schemas(spec: Spec, samples: Sequence[Sample]) -> tuple[int, ...]:
    """Of the keys that keep their framing in results, the schema ids of the one that has most."""
    ids: dict[bytes, set[int]] = {}
    for key in (sample.key or b"" for sample in samples) if groups_by_key(spec) else ():
        if is_framed(key) and (not spec.format.reads_keys or text_of_key(key) == key):
            ids.setdefault(key[PREFIX_BYTES:], set()).add(int.from_bytes(key[:PREFIX_BYTES]))
    return tuple(sorted(ids[max(ids, key=lambda body: len(ids[body]))])) if ids else ()
