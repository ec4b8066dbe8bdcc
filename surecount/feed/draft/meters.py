"""Find the field that names the meter of a record, where one amount holds gigabytes, calls and seconds."""

from __future__ import annotations

import re
from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from surecount.feed.draft import measures, units
from surecount.feed.draft.columns import Column, Value, text_of, words_of

_METER_WORDS = {"meter", "metric", "measure", "measurement", "dimension", "feature", "counter", "entitlement"}
_KIND_WORDS = {"code", "type", "kind", "name", "event", "slug", "key"}
"""Alone or together, as in ``event_name``, they name the meter in most billing systems."""
_GOODS_WORDS = {"sku", "product", "service", "resource", "item", "category", "operation", "action", "charge"}
_FILLERS = {"usage", "billable", "billing", "api", "external", "line", "id"}
_ENVELOPE_WORDS = {
    "data", "properties", "props", "payload", "body", "detail", "attributes", "metadata", "meta", "labels", "tags",
    "record", "message", "value", "after",
}  # fmt: skip
_BARE_AMOUNT_WORDS = {
    "value", "val", "v", "n", "quantity", "qty", "units", "usage", "used", "count", "number", "consumption", "consumed",
    "volume", "delta", "increment", "menge", "wert", "anzahl",
}  # fmt: skip
_UNIT_OF_AMOUNT = re.compile(r"duration|size|clicks|views")
_METERED = re.compile(
    r"(call|invocation|querie|message|email|seat|build|image|character|row|execution|transaction|user)s"
    r"|call|seat|email|sms|api|storage|compute|egress|ingress|bandwidth|traffic|transfer|memory|disk|gpu"
)
_MOST_METERS = 1_000
_FEW = 10
_MOST_JUDGED = 50
_OTHER_SIZE = 10
"""Typical amounts that differ by this factor are unlikely to have one unit."""


class MixedMeters(NamedTuple):
    """A ``field`` whose values, the ``meters``, all have their amounts in one summed field."""

    field: Column
    amount: Column
    meters: list[str]


def mixed(sums: Sequence[Column], keys: Sequence[Column], others: Sequence[Column]) -> MixedMeters | None:
    """Return the likeliest of the ``others`` whose meters a sum would add up in spite of the keys."""
    found: list[tuple[int, MixedMeters]] = []
    unit_keys = [key for key in keys if units.varying(key)]
    for amount in sums:
        if _states_its_unit(amount):
            continue
        # A key that names the meters keeps them apart. Further fields then only describe them.
        if any(_evidence(key, amount) for key in keys if key not in unit_keys):
            continue
        for field in others:
            evidence = _evidence(field, amount)
            meters = _added_up(field, amount, unit_keys) if evidence else []
            if meters:
                found.append((evidence, MixedMeters(field, amount, meters)))
    return max(found, key=lambda pair: pair[0])[1] if found else None


def _states_its_unit(amount: Column) -> bool:
    """Whether a name says what is added up, as ``tokens`` and ``cost`` do."""
    has_unit = any(units.is_unit(word) or _UNIT_OF_AMOUNT.fullmatch(word) for word in amount.words)
    return has_unit or measures.is_money(amount)


def _evidence(field: Column, amount: Column) -> int:
    """How much speaks for a field as the name of an amount's meter: its name, its values, or both. 0 is too little."""
    most = min(_MOST_METERS, max(_FEW, len(field.values) // 2))  # a code that seldom repeats names events
    if field.kind not in ("string", "int") or not 1 < len(field.counts) <= most:
        return 0
    if field.kind == "int" and not measures.is_label(field):
        return 0
    # In `meter.id` and `shop.name`, the outer name says whose id or name it is.
    words = {*field.words}
    if words <= _KIND_WORDS | _FILLERS and len(field.parts) > 1:
        words |= {*words_of(field.parts[-2])} - _ENVELOPE_WORDS
    rest = words - _KIND_WORDS - _FILLERS
    is_meter = bool(rest) and rest <= _METER_WORDS
    is_kind = not rest and bool(words & _KIND_WORDS) and words != {"event", "id"}
    is_goods = bool(rest) and rest <= _GOODS_WORDS
    # `amount` and `total` are mostly money, which may be added up over all types of events.
    is_bare = not _BARE_AMOUNT_WORDS.isdisjoint(amount.words)
    by_name = is_meter or (is_bare and (is_kind or (is_goods and _differ_in_size(field, amount))))
    may_name_meters = is_meter or is_kind or is_goods or not measures.names_a_party(field)
    by_values = may_name_meters and _name_different_things(field, is_likely=is_kind or is_goods or is_bare)
    return 2 * by_values + by_name + is_meter


def _name_different_things(field: Column, *, is_likely: bool) -> bool:
    """Whether most values have a unit in them, as ``storage_gb`` has, and not all the same.

    If the field ``is_likely`` to name meters, what is commonly metered does for a unit.
    """
    things = []
    for value, _ in field.counts.most_common(_MOST_JUDGED):
        text = text_of(value)
        words = [] if text.startswith(("/", "http")) else words_of(text)
        things.append(frozenset(word for word in words if _is_unit(word) or (is_likely and _METERED.fullmatch(word))))
    named = [thing for thing in things if thing]
    return len({*named}) > 1 and 2 * len(named) >= len(things)


def _is_unit(word: str) -> bool:
    """Most units of two letters are also codes of something else, as ``us`` and ``mo`` are."""
    return units.is_unit(word) and (len(word) > 2 or word in ("kb", "mb", "gb", "tb", "ms"))


def _differ_in_size(field: Column, amount: Column) -> bool:
    sizes: dict[Value, list[float]] = {}
    for row, value in field.by_row.items():
        if number := amount.numbers.get(amount.by_row.get(row, "")):
            sizes.setdefault(value, []).append(abs(float(number)))
    typical = [*map(median, sizes.values())]
    return bool(typical) and max(typical) >= _OTHER_SIZE * min(typical)


def _added_up(field: Column, amount: Column, unit_keys: Sequence[Column]) -> list[str]:
    """Some meters that share the amount and their unit. Empty if each meter has a field or a unit to itself."""
    by_unit: dict[tuple[Value | None, ...], dict[Value, None]] = {}
    for row, value in field.by_row.items():
        if amount.numbers.get(amount.by_row.get(row, "")):
            by_unit.setdefault(tuple(key.by_row.get(row) for key in unit_keys), {})[value] = None
    meters = max(by_unit.values(), key=len, default={})
    return [*map(text_of, meters)] if len(meters) > 1 else []
