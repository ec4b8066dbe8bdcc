"""What some records are worth by some rules. It imports no product code, and knows no jobs, offsets or horizons."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from decimal import ROUND_HALF_UP, Decimal
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

from tests.simulation.invoices.rules import Rules

ITEMS = ("count", "amount", "cost")
"""The lines of an invoice."""
_UNITS = {"ms": 1, "s": 1_000}
_LIMITS = {"0 s": 0, "1 h": 3_600_000, "1 KiB": 1 << 10, "1 MiB": 1 << 20}
_CONDITIONS = {
    "equals": lambda value, given: value == given,
    "one_of": lambda value, given: value in given,
    "not_one_of": lambda value, given: value not in given,
    "min": lambda value, given: value >= Decimal(given),
    "max": lambda value, given: value <= Decimal(given),
    "prefix": lambda value, given: value.startswith(given),
}


@dataclass(eq=False)
class Record:
    """A record that a producer has sent. It ``is_unseen`` if Kafka lost it before any job had read it.

    A retry has its ``original``. It ``may_count_again`` if that ``is_gone`` from Kafka, and the statement of its month
    says that ids were not sought so far back.
    """

    topic: str
    document: Mapping[str, Any]
    sent_ms: int
    is_void: bool = False
    was_read: bool = False
    is_unseen: bool = False
    is_gone: bool = False
    original: Record | None = None
    may_count_again: bool = False

    @property
    def value(self) -> bytes:
        return json.dumps(self.document).encode()

    @property
    def key(self) -> str:
        return self.document["account"]

    @property
    def headers(self) -> dict[str, str]:
        return {"uid": self.document["uid"]}


class Usage(NamedTuple):
    """What a record adds to the invoice of a customer: a number for each of ITEMS."""

    customer: str
    items: tuple[Decimal, ...]
    fields: Mapping[str, Any]


class Reading(NamedTuple):
    """A record's event time, and its usage if it counts."""

    time_ms: int
    usage: Usage | None


class _UncountedError(Exception):
    """The record is filtered or rejected."""


def readings(records: Iterable[Record], rules: Rules) -> dict[Record, Reading]:
    """Read records in the order of sending. The first one with an id counts, unless it is void."""
    by_record, seen = {}, set()
    for record in records:
        reader = _Reader(record, rules)
        try:
            usage = reader.usage()
        except _UncountedError:
            usage = None
        event_id = reader.event_id() if rules.has_ids else record
        is_copy = event_id in seen
        if usage is not None:
            seen.add(event_id)
        by_record[record] = Reading(reader.time_ms(), None if is_copy or record.is_void else usage)
    return by_record


class _Reader:
    def __init__(self, record: Record, rules: Rules) -> None:
        self._record, self._rules, self._source = record, rules, rules.source
        self._fields = dict(record.document)
        if "decode" in self._source:
            self._fields["size"] += 1

    def usage(self) -> Usage:
        record, source, billed = self._record, self._source, self._rules.billed
        is_early = self.time_ms() > record.sent_ms + _LIMITS[source.get("max_ahead", "1 h")]
        is_large = len(record.value) > _LIMITS[source.get("max_value", "1 MiB")]
        conditions = [*source.get("where", ()), *source.get("check", ()), *billed.get("where", ())]
        if record.topic not in source["topics"] or is_early or is_large or not all(map(self._holds, conditions)):
            raise _UncountedError
        if "transform" in source:
            self._fields["cost"] = self._cost()
        customer, *_ = [self._value(field, "string") for field in billed["key"]]
        sums = [Decimal(self._value(field, "int") or 0) for field in billed["sum"]]
        return Usage(customer, (Decimal(1), *sums), self._fields)

    def event_id(self) -> tuple[Any, ...]:
        fields = self._source["event_id"]
        return tuple(self._value(field, "string") for field in (fields if isinstance(fields, list) else [fields]))

    def time_ms(self) -> int:
        field = self._source["event_time"]
        value = self._raw(field)
        if "format" in field:
            zone = ZoneInfo(field["zone"])  # no aggregate has it, so it follows the machine's rules
            return round(datetime.strptime(value, field["format"]).replace(tzinfo=zone).timestamp() * 1_000)
        if field["unit"] == "rfc3339":
            return round(datetime.fromisoformat(value.partition("[")[0]).timestamp() * 1_000)
        return value * _UNITS[field["unit"]]

    def _cost(self) -> int:
        [field] = self._source["fields"]
        if "each" in field:
            words = sum(item["words"] for item in self._raw(field))
        elif "array" in field:
            words = sum(self._raw(field))
        else:
            words = int(self._value(field, "string") or 0)
        times = 2 if self._source["transform"] == "price:double_costs" else 1
        return times * self._rules.factor * self._rules.rate * words + self._rules.surcharge

    def _holds(self, condition: Mapping[str, Any]) -> bool:
        if "exists" in condition:
            return (self._raw(condition) is not None) == condition["exists"]
        if self._raw(condition) is None:
            return condition.get("optional", False) or not condition.get("required", True)
        value = self._value(condition, "string")
        return all(holds(value, condition[name]) for name, holds in _CONDITIONS.items() if name in condition)

    def _raw(self, field: Mapping[str, Any]) -> Any:
        if "header" in field:
            return self._record.headers[field["header"]]
        if "kafka" in field:
            return self._record.key
        [name] = field.get("path") or [field["field"]]
        values = map(self._fields.get, (name, *field.get("aliases", ())))
        return next((value for value in values if value is not None), None)

    def _value(self, field: str | Mapping[str, Any], usual_type: str) -> Any:
        field = {"field": field} if isinstance(field, str) else field
        value, kind = self._raw(field), field.get("type", usual_type)
        if value is None:
            if "default" not in field and "optional" not in field:
                raise _UncountedError
            return field.get("default")
        if "base64" in field:
            return int.from_bytes(base64.b64decode(value), signed=True)
        if kind == "decimal":
            return Decimal(value).quantize(Decimal(1).scaleb(-field.get("scale", 0)), ROUND_HALF_UP)
        if kind == "int" and isinstance(value, str) and "lenient" not in self._source:
            raise _UncountedError
        return int(value) if kind == "int" else value
