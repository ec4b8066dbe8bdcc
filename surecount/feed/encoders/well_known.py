"""Write Google's well-known messages from their computed members, such as ``amount`` of ``Money``."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.types import NS, Parts, Type
from surecount.feed.encoders.values import Leaves, items_of, members_of, misfit

COMPUTED = {
    "google.type.Money": {"amount": Type("decimal", scale=9)},
    "google.protobuf.Duration": {"total_seconds": Type("decimal", scale=9)},
    "google.type.Date": {"date": Type("time", unit="day")},
    "google.type.DateTime": {"time": Type("time", bounds=range(-(10**21), 10**21), unit="ns")},
    **{f"google.protobuf.{name}": {"json": Type("any")} for name in ("Struct", "Value", "ListValue")},
}
"""The computed member of each message."""

_MAX_JSON_DEPTH = 32
"""An object takes three messages, and readers open at most 100."""


def with_fields(type_: Type, value: object, path: Parts, leaves: Leaves) -> object:
    """Replace the computed member of a record by the fields that it stands for. Raises MisfitError."""
    name = next(iter(type_.computed), None)
    if name is None or not isinstance(value, dict) or name not in value or name in type_.members:
        return value
    own = {other: member for other, member in value.items() if other != name}
    if value[name] is None and type_.name != "google.protobuf.Value":
        return own
    fields = _fields(type_, value[name], (*path, name), leaves)
    if both := [other for other in own if other != "currency_code" and other in type_.members]:
        raise MisfitError((*path, name), f"and {both[0]} state the same value; give only one of them")
    return own | fields


def _fields(type_: Type, value: object, path: Parts, leaves: Leaves) -> dict[str, Any]:
    [(name, kind)] = type_.computed.items()
    if name == "json":
        return _of_json(type_.name.rpartition(".")[2], value, path, 0)
    number = leaves(kind, value, path)
    if kind.kind == "decimal":
        whole, nanos = (-part if number[0] < 0 else part for part in divmod(abs(number[0]), NS["s"]))
        return {"units" if name == "amount" else "seconds": whole, "nanos": nanos}
    seconds, nanos = divmod(number * NS[kind.unit], NS["s"])
    time = datetime(1970, 1, 1) + timedelta(seconds=seconds)
    day = {"year": time.year, "month": time.month, "day": time.day}
    clock = {"hours": time.hour, "minutes": time.minute, "seconds": time.second, "nanos": nanos, "utc_offset": {}}
    return day if name == "date" else day | clock


def _of_json(message: str, value: object, path: Parts, depth: int) -> dict[str, Any]:
    if depth > _MAX_JSON_DEPTH:
        raise MisfitError(path, "is nested too deeply")
    if message == "Struct":
        members = members_of(Type("map"), value, path).items()
        return {"fields": {name: _of_json("Value", member, (*path, name), depth + 1) for name, member in members}}
    if message == "ListValue":
        items = enumerate(items_of(value, path))
        return {"values": [_of_json("Value", item, (*path, index), depth + 1) for index, item in items]}
    if isinstance(value, dict | list):
        field, inner = ("struct_value", "Struct") if isinstance(value, dict) else ("list_value", "ListValue")
        return {field: _of_json(inner, value, path, depth)}
    if type(value) is int and abs(value) > 2**53:
        raise misfit(value, path, "a number that a double holds exactly")
    kind = "bool" if isinstance(value, bool) else "string" if isinstance(value, str) else "number"
    return {"null_value": "NULL_VALUE"} if value is None else {f"{kind}_value": value}
