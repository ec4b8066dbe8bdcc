"""The records that an answer lists, as JSON objects."""

from __future__ import annotations

import json
import math
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from typing import Any

from surecount.answers.explain.listing import in_order
from surecount.answers.explain.records import Event, Traced
from surecount.answers.explain.totals import shown
from surecount.audit.records.rules import Envelope
from surecount.audit.records.times import format_rfc3339
from surecount.audit.records.truth import Truth
from surecount.model.config import Pipeline
from surecount.model.registry.schemas import HEADER
from surecount.model.spec import MAX_EVENT_TIME_MS

_WIRE_HEAD = 5

IsListed = Callable[[str, str], bool]
"""Chooses events by their account and its detail."""


class Listed:
    """An object for each event that ``is_listed``, from number ``skipped`` on. It is made when it is read.

    ``more`` is the number of those after the ``limit``.
    """

    def __init__(
        self, pipeline: Pipeline, bundled: Sequence[Traced], skipped: int, limit: int | None, is_listed: IsListed | None
    ) -> None:
        self._pipeline, self._is_listed = pipeline, is_listed
        self._skipped, self._end = skipped, None if limit is None else skipped + limit
        self._records = [record for record in bundled if self._events(record)]
        total = sum(event.count for record in self._records for event in self._events(record))
        self.more = 0 if self._end is None else max(0, total - self._end)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        read_value = _value_reader(self._pipeline)
        return (_record(record, event, read_value(record)) for record, event in self._rows())

    def names(self) -> tuple[list[str], list[str]]:
        """The names in the members ``key`` and ``fields`` of all objects, also beyond the limit, the oldest first."""
        keys: dict[str, object] = {}
        fields: dict[str, object] = {}
        events = (event for record in self._records for event in self._events(record))
        for event in sorted(events, key=lambda event: event.time_bounds):
            for field in event.plan.keys:
                keys[field.name] = None
            fields |= event.values
        return [*keys], [*fields]

    def _events(self, record: Traced) -> list[Event]:
        if self._is_listed is None:
            return record.events
        return [event for event in record.events if self._is_listed(event.account, event.detail)]

    def _rows(self) -> Iterator[tuple[Traced, Event]]:
        rows = ((record, event) for record in in_order(self._records, self._end) for event in self._events(record))
        return islice(rows, self._skipped, self._end)


@lru_cache(maxsize=256)
def time_text(ms: int) -> str:
    return format_rfc3339(min(ms, MAX_EVENT_TIME_MS + 1))


def _record(record: Traced, event: Event, value: Any) -> dict[str, Any]:
    fields, event_id = {one.field.name: one.field for one in event.plan.measures}, record.event_id
    is_one_text = event_id is None or len(event_id) == 1
    return {
        "topic": record.origin.topic,
        "partition": record.origin.partition,
        "offset": record.origin.offset,
        "pathway": record.origin.pathway,
        "time": time_text(event.time),
        "event_id": event_id and event_id[0] if is_one_text else json.dumps(event_id, separators=(",", ":")),
        "key": {field.name: part for field, part in zip(event.plan.keys, event.key, strict=True)},
        "start": time_text(event.start),
        "account": event.account,
        "detail": event.detail,
        "fields": {name: shown(fields[name], exact) for name, exact in event.values.items()},
        "value": value,
    }


def _finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError(text)
    return number


def _value_reader(pipeline: Pipeline) -> Callable[[Traced], Any]:
    """Make a function that gives a record's value as JSON: its document, or else its text, or else its bytes."""
    written = pipeline.spec().format
    truth = Truth(pipeline, spec=pipeline.spec()) if written.kind in ("avro", "protobuf") else None
    head = _WIRE_HEAD if written.kind == "json-schema" and written.registry else 0
    decode = json.JSONDecoder(parse_float=_finite, parse_constant=_finite).decode

    def read(record: Traced) -> Any:
        if (value := record.value) is None:
            return None
        envelope = Envelope(headers={HEADER: record.schema_header}, topic=record.origin.topic)
        with suppress(ValueError, RecursionError):
            if truth is None:
                return decode(value[0 if record.schema_header else head :].decode("utf-8-sig"))
            if not isinstance(document := truth.documents([value], [envelope])[0], str):
                return decode(json.dumps(document, default=str))
        with suppress(UnicodeDecodeError):
            return value.decode()
        return {"base64": b64encode(value).decode()}

    return read
