"""Describe fields, event times, windows and conditions in words, for the plans of ``check`` and ``upgrade``."""

from __future__ import annotations

from collections.abc import Iterable

from surecount.model import decimals
from surecount.model.config.units import format_duration
from surecount.model.spec import SCHEMA_MEMBER, Condition, EventTime, Field, Place, Window


def place_text(place: Place) -> str:
    """Say where a field is read."""
    if place.parts == (SCHEMA_MEMBER,):
        return "the name of the record's type"
    if place.kind == "value":
        return place.name if Place.dotted(place.name) == place else f"path {list(place.parts)}"
    return f"header {place.name}" if place.kind == "header" else f"Kafka's {place.kind}"


def places_text(field: Field) -> str:
    """Say where a field is read, with its aliases."""
    return " or ".join(map(place_text, field.places))


def field_text(field: Field) -> str:
    """Describe a key or a sum: ``tax (decimal, scale 2, optional)``."""
    notes = [
        field.type,
        f"scale {field.scale}" if field.scale else "",
        f"rounded {field.rounding}" if field.rounding else "",
        "optional" if field.optional else "",
        "" if field.default is None else f"default {_bound(field.default, field)}",
        "in base64" if field.is_base64 else "",
        f"from {places_text(field)}" if field.at or field.aliases else "",
    ]
    return f"{field.name} ({', '.join(filter(None, notes))})"


def time_text(time: EventTime) -> str:
    """Describe an event time: ``ts in ms``."""
    if time.field is None:
        return "Kafka's timestamp"
    form = f"as {time.format!r}" if time.format else f"in {time.unit}"
    text = f"{places_text(time.field)} {form}"
    if time.zone is None:
        return text
    return f"{text}, in {time.zone} if it has no offset" if time.is_text else f"{text}, on the clock of {time.zone}"


def window_text(window: Window) -> str:
    """Describe windows: ``1 min``, or ``1 month in Europe/Berlin``."""
    return window.text or format_duration(window.length_ms)


def condition_text(condition: Condition) -> str:
    """Describe a condition: ``amount (int): at least 1``."""
    field = condition.field
    bounds = (("at least", condition.low), ("at most", condition.high))
    rules = [f"{words} {_bound(bound, field)}" for words, bound in bounds if bound is not None]
    rules += [f"one of {_listed(condition.allowed)}"] if condition.allowed is not None else []
    rules += [f"none of {_listed(condition.excluded)}"] if condition.excluded else []
    rules += [f"begins with {condition.prefix}"] if condition.prefix else []
    rules += ["missing or null"] if condition.absent else []
    optional = "" if condition.required or condition.absent else ", optional"
    return f"{places_text(field)} ({field.type}){optional}: {'; '.join(rules) or 'any value'}"


def _bound(value: str | int | float, field: Field) -> str:
    return decimals.decimal_text(int(value), field.scale) if field.type == "decimal" else str(value)


def _listed(values: Iterable[str | int | bool]) -> str:
    return ", ".join(str(value).lower() if isinstance(value, bool) else str(value) for value in values)
