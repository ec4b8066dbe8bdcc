"""The records that an answer lists, as JSON objects."""

from __future__ import annotations

import json
import math
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from typing import Any

from surecount.answers.explain.totals import shown
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.rules import Envelope
from surecount.audit.records.times import format_rfc3339
from surecount.audit.records.truth import Truth
from surecount.fates.table.database import unpacked
from surecount.fates.table.filling import FateTable, amount_names
from surecount.history.journal.entries import EventId
from surecount.model.config import Pipeline
from surecount.model.registry.schemas import HEADER
from surecount.model.spec import MAX_EVENT_TIME_MS, Field

_WIRE_HEAD = 5
_SORTED_IN_MEMORY = 50_000
"""With a LIMIT, DuckDB keeps that many rows in memory. Without one, it sorts on disk."""

IsListed = Callable[[str, str], bool]
"""Chooses events by their account and its detail."""

_KINDS = """
SELECT account, detail, plan, amounts IS NOT NULL, count(*) FROM listed GROUP BY ALL ORDER BY min(time_ms), max(time_ms)
"""
_TIMED = """
-- The events of a record stay together.
SELECT listed.*, coalesce(last_ms, time_ms) AS order_ms FROM listed LEFT JOIN (
    SELECT origin, max(time_ms) AS last_ms FROM by_recounts WHERE is_asked GROUP BY origin HAVING count(*) > 1
) USING (origin)
"""
_EARLIEST = "SELECT max(order_ms) FROM (SELECT order_ms FROM ({timed}) ORDER BY order_ms LIMIT {limit})"
_RECORDS = """
SELECT account, detail, timed.origin, stories.event_id, value_at, value_bytes, schema_header,
    plan, key, start_ms, timed.time_ms, amounts
FROM ({timed}) timed
JOIN stories USING (origin)
JOIN records ON records.record = leader
ORDER BY order_ms, sort_key, turn, event
"""


class Listed:
    """An object for each event that ``is_listed``, from number ``skipped`` on. It is made when it is read.

    ``more`` is the number of those after the ``limit``. ``accounts`` has the numbers of all events, listed or not.
    """

    def __init__(
        self, pipeline: Pipeline, table: FateTable, skipped: int, limit: int | None, is_listed: IsListed | None
    ) -> None:
        self._pipeline, self._table, self._is_listed = pipeline, table, is_listed
        self._skipped, self._end = skipped, None if limit is None else skipped + limit
        self.accounts: Counter[str] = Counter()
        self._shapes: dict[tuple[int, bool], None] = {}
        total = 0
        for account, detail, plan, has_amounts, events in table.database.rows(_KINDS):
            self.accounts[account] += events
            if is_listed is None or is_listed(account, detail):
                self._shapes[plan, has_amounts] = None
                total += events
        self.more = 0 if self._end is None else max(0, total - self._end)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        table, is_listed, read_value = self._table, self._is_listed, _value_reader(self._pipeline)
        is_short = is_listed is None and self._end is not None and self._end <= _SORTED_IN_MEMORY
        query = _RECORDS.format(timed=_TIMED)
        if is_short:  # then only the first events are joined with their records
            [last_ms] = table.database.row(_EARLIEST.format(timed=_TIMED, limit=self._end))
            table.database.run(f"CREATE OR REPLACE TABLE earliest AS FROM ({_TIMED}) WHERE order_ms <= {last_ms or 0}")
            query = f"{_RECORDS.format(timed='FROM earliest')} LIMIT {self._end}"
        rows = table.database.rows(query)
        if is_listed is not None:
            rows = (row for row in rows if is_listed(row[0], row[1]))
        keys = [[field.name for field in plan.keys] for plan in table.plans]
        measured = [*map(_measured, table.plans)]
        for row in islice(rows, self._skipped, self._end):
            account, detail, place, event_id, value_at, value_bytes, schema_header, plan, key, start, time, amounts = (
                row
            )
            origin, fields = table.places.origin(place), {}
            if amounts is not None:
                exact = unpacked(amounts)
                fields = {field.name: shown(field, exact[at]) for field, at in measured[plan]}
            yield {
                "topic": origin.topic,
                "partition": origin.partition,
                "offset": origin.offset,
                "pathway": origin.pathway,
                "time": time_text(time),
                "event_id": event_id and _id_text(unpacked(event_id)),
                "key": dict(zip(keys[plan], unpacked(key), strict=True)),
                "start": time_text(start),
                "account": account,
                "detail": detail,
                "fields": fields,
                "value": read_value(table.value(value_at, value_bytes), schema_header, origin.topic),
            }

    def names(self) -> tuple[list[str], list[str]]:
        """The names in the members ``key`` and ``fields`` of all objects, also beyond the limit, the oldest first."""
        keys: dict[str, None] = {}
        fields: dict[str, None] = {}
        for number, has_amounts in self._shapes:
            plan = self._table.plans[number]
            keys |= dict.fromkeys(field.name for field in plan.keys)
            fields |= dict.fromkeys(measure.field.name for measure in plan.measures if has_amounts)
        return [*keys], [*fields]


@lru_cache(maxsize=256)
def time_text(ms: int) -> str:
    return format_rfc3339(min(ms, MAX_EVENT_TIME_MS + 1))


def _measured(plan: AggregatePlan) -> list[tuple[Field, int]]:
    """The measured fields in the order of results, each with its index in the column ``amounts``."""
    fields = {measure.field.name: measure.field for measure in plan.measures}
    return [(field, amount_names(plan).index(name)) for name, field in fields.items()]


def _id_text(event_id: EventId) -> str:
    return event_id[0] if len(event_id) == 1 else json.dumps(event_id, separators=(",", ":"))


def _finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError(text)
    return number


def _value_reader(pipeline: Pipeline) -> Callable[[bytes | None, bytes | None, str], Any]:
    """Make a function that gives a record's value as JSON: its document, or else its text, or else its bytes."""
    written = pipeline.spec().format
    truth = Truth(pipeline, spec=pipeline.spec()) if written.kind in ("avro", "protobuf") else None
    head = _WIRE_HEAD if written.kind == "json-schema" and written.registry else 0
    decode = json.JSONDecoder(parse_float=_finite, parse_constant=_finite).decode

    def read(value: bytes | None, schema_header: bytes | None, topic: str) -> Any:
        if value is None:
            return None
        with suppress(ValueError, RecursionError):
            if truth is None:
                return decode(value[0 if schema_header else head :].decode("utf-8-sig"))
            envelope = Envelope(headers={HEADER: schema_header}, topic=topic)
            if not isinstance(document := truth.documents([value], [envelope])[0], str):
                return decode(json.dumps(document, default=str))
        with suppress(UnicodeDecodeError):
            return value.decode()
        return {"base64": b64encode(value).decode()}

    return read
