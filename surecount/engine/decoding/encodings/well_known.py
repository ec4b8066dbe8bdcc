"""The values that the fields of Google's well-known messages mean together."""

from __future__ import annotations

import logging
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from surecount.engine.decoding.encodings import logical
from surecount.engine.decoding.encodings.protobuf_schema import WHOLE_PARTS, Member, Message

_SECOND = timedelta(seconds=1)
_CLOCK = ("year", "month", "day", "hours", "minutes", "seconds")
_zones = cache(available_timezones)
_LOG = logging.getLogger(__name__)


def computed(message: Message, fields: dict[Member, Any]) -> Any:
    """Return the computed member of a message with these fields on the wire; None if they have no meaning."""
    parts = _by_name(fields)
    if message.computed in WHOLE_PARTS:
        return Decimal(f"{parts.get(WHOLE_PARTS[message.computed], 0) * 10**9 + parts.get('nanos', 0)}E-9")
    if message.computed == "json":
        return _json(message.name.rpartition(".")[2], fields)
    clock = [parts.get(name, 0) for name in _CLOCK]
    try:
        if message.computed == "date":
            return logical.time((date(*clock[:3]) - date(1970, 1, 1)).days * logical.NS["d"], "date")
        return _time(datetime(*clock), parts)
    except ValueError:  # such as a birthday without a year
        return None


def hides(message: Message, fields: dict[Member, Any], name: str) -> bool:
    """Whether the content of a Struct has a value of this name, or that of an Any is known to have such a field."""
    if name in message.names:
        return False
    if not message.computed:
        return _packs(message, _by_name(fields), name)
    return isinstance(content := computed(message, fields), dict) and content.get(name) is not None


def _packs(message: Message, parts: dict[str, Any], name: str) -> bool:
    if not (content := parts.get("value")):
        return False
    packed_type = str(parts.get("type_url", "")).rpartition("/")[2]
    if packed_type in ("google.protobuf.Struct", "google.protobuf.Value"):
        return name.encode() in content
    if (declared := message.fields_of(packed_type)) is None:
        _warn_once(name)
    return name in (declared or ())


@cache
def _warn_once(name: str) -> None:
    _LOG.warning("warning: %r counts as missing in an Any of an unknown type; source.transform can decode it", name)


def _by_name(fields: dict[Member, Any]) -> dict[str, Any]:
    return {member.name: value for member, value in fields.items()}


def _time(local: datetime, parts: dict[str, Any]) -> str | int | None:
    seconds, nanos = (local - datetime(1970, 1, 1)) // _SECOND, parts.get("nanos", 0)
    if "time_zone" in parts:
        if (zone := _by_name(parts["time_zone"]).get("id")) not in _zones() or zone == "localtime":
            return None
        seconds -= (ZoneInfo(zone).utcoffset(local) or timedelta()) // _SECOND
    offset = _by_name(parts.get("utc_offset", {}))
    if not 0 <= nanos < 10**9 or offset.get("nanos") or abs(offset.get("seconds", 0)) > 18 * 3600:
        return None
    is_local = parts.keys().isdisjoint(("time_zone", "utc_offset"))
    return logical.time((seconds - offset.get("seconds", 0)) * 10**9 + nanos, "local" if is_local else "utc")


def _json(kind: str, fields: dict[Member, Any]) -> Any:
    parts = _by_name(fields)
    if kind == "Struct":
        entries = parts.get("fields", {})
        return {key: _json("Value", _by_name(entry).get("value", {})) for key, entry in entries.items()}
    if kind == "ListValue":
        return [_json("Value", item) for item in parts.get("values", ())]
    name = next(iter(parts), "null_value")
    value: Any = parts.get(name)
    if name in ("struct_value", "list_value"):
        return _json("Struct" if name == "struct_value" else "ListValue", value)
    if name == "number_value" and value.is_integer() and abs(value) <= 2**53:
        return int(value)
    return None if name == "null_value" else value
