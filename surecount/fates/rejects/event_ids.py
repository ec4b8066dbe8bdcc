"""Read the event ids of stored records with the ingest job's own code: rejects, replayed records and clean records."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any

import numpy as np
import orjson
import pyarrow as pa
from confluent_kafka import Message

from surecount._util import clock
from surecount.audit.records.rules import Envelope
from surecount.engine.decoding import cloudevents
from surecount.engine.dedup.id_log import Ids
from surecount.engine.dedup.ids import of_fields, of_origins
from surecount.engine.fields import arrow_columns, reasons
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineReader
from surecount.fates.rejects.columns import RejectColumns
from surecount.fates.rejects.reading import Reject
from surecount.model.headers import PREFIX
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate, EventTime, Field, Spec

_JSON_TYPES = {"string": str, "int": int}
_FEW = 16
_INT64 = range(-(1 << 63), 1 << 63)


class EventIds:
    """Reads ids of 16 bytes. Importing the user's decode function may raise any exception."""

    def __init__(self, spec: Spec) -> None:
        self._fields = spec.event_id
        self.reach_ms = spec.max_ahead_ms + spec.horizon_ms
        """The Kafka timestamp of a copy is at most so much before its event's time."""
        is_plain = spec.format.kind in ("json", "cloudevents") and not spec.transform
        self._are_cloudevents = spec.cloudevents is not None
        self._is_json = is_plain and all(field.place.kind == "value" for field in spec.event_id)
        if not self._fields:
            return  # the id is the origin, so nothing is decoded
        # A clean record keeps its id even if it breaks a rule that the pipeline got later.
        count_all = (Aggregate("all", (), (), 1),)
        rules: dict[str, Any] = {"checks": (), "where": (), "max_value_bytes": sys.maxsize}
        # A timestamp in an id, or in what a transform makes it of, has the unit of the event time if it is that, too.
        inputs = [one.field for one in spec.transform.inputs] if spec.transform else []
        time_field, places = spec.event_time.field, {field.place for field in (*spec.event_id, *inputs)}
        has_time = spec.schemas is not None and time_field is not None and time_field.place in places
        timed = replace(spec, aggregates=count_all, max_ahead_ms=MAX_EVENT_TIME_MS, **rules)
        self._only_ids = _reader(timed if has_time else replace(timed, event_time=EventTime()))
        self._timed_ids = _reader(timed) if spec.transform else None
        self._all_rules = _reader(spec)

    def of(self, records: Sequence[Reject]) -> list[bytes | None]:
        """Return the id of each record, or None if it has none that can be read."""
        if not self._fields:
            return [*_split(of_origins(record.stated_origin for record in records))]
        if self._timed_ids is None:
            return self._decoded(self._only_ids, records, [clock.now_ms()] * len(records))
        # A transform gets the event time, and its events may depend on that. But a record without one has an id, too.
        ids = self._decoded(self._timed_ids, records, [*map(replayed_ms, records)])
        # Filtered events may have another id than the events of their record that count, or none.
        for decoder, ms_of in ((self._all_rules, replayed_ms), (self._only_ids, lambda _: clock.now_ms())):
            rows = [row for row, found in enumerate(ids) if found is None]
            left = [records[row] for row in rows]
            for row, found in zip(rows, self._decoded(decoder, left, [*map(ms_of, left)]) if left else (), strict=True):
                ids[row] = found
        return ids

    def of_columns(self, rejects: RejectColumns) -> list[bytes | None]:
        """The same for many rejects, of a pipeline with id fields."""
        if self._timed_ids is not None:
            return self.of([*map(Reject.of, rejects.messages)])
        batch = batch_of_columns(rejects, self._only_ids.spec)
        return self._in_batch(self._only_ids, replace(batch, timestamps=[clock.now_ms()] * len(rejects)))

    def are_accepted(self, records: Sequence[Reject]) -> list[bool]:
        """Return for each replayed record whether ingest takes it as an event, and neither rejects nor filters it."""
        if not self._fields:
            return [True] * len(records)  # records of one origin are equal, so ingest takes all of them or none
        return [found is not None for found in self._decoded(self._all_rules, records, [*map(replayed_ms, records)])]

    def of_clean(self, messages: Sequence[Message]) -> tuple[Ids, int]:
        """Return the ids of clean records, in any order, and the number of records without a readable one."""
        if self._fields and self._is_json and (columns := self._plain(messages)) is not None:
            return of_fields(columns), 0
        ids = [found for found in self.of([*map(Reject.of, messages)]) if found is not None]
        return words(ids), len(messages) - len(ids)

    def of_raw(self, messages: Sequence[Message], as_record: Callable[[Message], Reject]) -> list[bytes | None]:
        """Return the id of each raw record, or None. A record that ingest would reject may have one."""
        if self._fields and self._is_json and (columns := self._plain(messages)) is not None:
            return [*_split(of_fields(columns))]
        if not (self._fields and self._is_json) or len(messages) <= _FEW:
            return self.of([*map(as_record, messages)]) if messages else []
        # A bad record sends only its neighbours to the decoder.
        parts = [messages[at : at + _FEW] for at in range(0, len(messages), _FEW)]
        plain = [(part, self._plain(part)) for part in parts]
        of_plain = iter(self.of_raw([one for part, found in plain if found for one in part], as_record))
        of_others = iter(self.of([as_record(one) for part, found in plain if not found for one in part]))
        return [next(of_plain if found else of_others) for part, found in plain for _ in part]

    def _plain(self, messages: Sequence[Message]) -> list[pa.Array] | None:
        """As :func:`_plain_columns`. The value of a CloudEvent in binary mode may have an id that is not its own."""
        lists: list[Any] = [message.headers() for message in messages] if self._are_cloudevents else []
        if any(cloudevents.may_be_binary(dict(headers)) for headers in lists if headers):
            return None
        return _plain_columns(messages, self._fields)

    def _decoded(self, decoder: EngineReader, records: Sequence[Reject], kafka_ms: Sequence[int]) -> list[bytes | None]:
        return self._in_batch(decoder, batch_of_rejects(records, kafka_ms, decoder.spec))

    def _in_batch(self, decoder: EngineReader, batch: Batch) -> list[bytes | None]:
        ids: list[bytes | None] = [None] * len(batch.values)
        for first, columns in decoder.decoded(batch.values, batch.timestamps, batch.envelopes)[0] if ids else ():
            found = of_fields([columns.fields[field.column] for field in self._fields])
            for row, event_id in zip(columns.rows.tolist(), _split(found), strict=True):
                ids[first + row] = event_id
        return ids


def _reader(spec: Spec) -> EngineReader:
    return EngineReader(spec, waits=False)


def of_texts(event_id: Sequence[str]) -> bytes:
    """Return the id of an event, given the texts of its id fields."""
    return _split(of_fields([pa.array([text]) for text in event_id]))[0]


def words(ids: Sequence[bytes]) -> Ids:
    """Convert ids of 16 bytes to pairs of words."""
    return np.frombuffer(b"".join(ids), "<u8").reshape(-1, 2)


def _split(ids: Ids) -> list[bytes]:
    listed: list[bytes] = np.frombuffer(ids.tobytes(), "V16").tolist()
    return listed


def _plain_columns(messages: Sequence[Message], fields: Sequence[Field]) -> list[pa.Array] | None:
    """Return the id fields of JSON values that ingest has validated; None unless all are plain strings or integers.

    This is many times faster than the decoder without the JVM's scanner.
    """
    columns = []
    try:
        for field in fields:
            # Each document is freed at once: to keep them costs more than to parse them for another field.
            found: Iterator[Any] = (orjson.loads(message.value() or b"") for message in messages)
            for part in field.place.parts:
                found = map(itemgetter(part), found)
            values = [*found]
            if {*map(type, values)} != {_JSON_TYPES.get(field.type)}:
                return None
            columns.append(pa.array(values, arrow_columns.TYPES[field.type]))
    except (ValueError, LookupError, TypeError, OverflowError):
        return None
    return columns


def replayed_ms(record: Reject) -> int:
    """Return the Kafka timestamp that ingest sees after a replay."""
    if record.reason == reasons.KAFKA_TIMESTAMP or not record.header("timestamp"):
        return clock.now_ms()
    return stated_ms(record)


def stated_ms(record: Reject) -> int:
    """Return the Kafka timestamp that a record had when it was rejected; -1 if it is invalid."""
    ms = record.number("timestamp")
    return ms if ms is not None and ms in _INT64 else -1


def batch_of_rejects(records: Sequence[Reject], kafka_ms: Sequence[int], *specs: Spec) -> Batch:
    """Records as the job has read them, with all that one of some rules reads."""
    envelopes = []
    for record in records if any(spec.reads_envelopes for spec in specs) else ():
        headers = {name: value for name, value in record.headers if not name.startswith(PREFIX)}
        envelopes.append(Envelope(record.key, headers, record.header("topic"), record.number("partition") or 0))
    return Batch([record.value for record in records], kafka_ms, envelopes)


def batch_of_columns(rejects: RejectColumns, spec: Spec) -> Batch:
    """The same for many rejects, with the Kafka timestamps that they state."""
    if spec.reads_envelopes:
        return batch_of_rejects([*map(Reject.of, rejects.messages)], rejects.kafka_ms, spec)
    return Batch(rejects.values, rejects.kafka_ms)
