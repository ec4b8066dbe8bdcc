"""Merge min, max, avg, latest and distinct by the rules of docs/measures.md, and compare them with an answer. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Any

from surecount.chaos.windows import Window
from surecount.engine.spec import Aggregate
from surecount.generator.measures import Measures


def differences(expected: Measures, parts: Sequence[Window]) -> Iterator[str]:
    """Describe each measure in which the result and corrections of a window differ from its answer."""
    for kind, by_field in expected.items():
        for name, right in by_field.items():
            if kind == "distinct":
                yield from _of_distinct(name, right, parts)
            elif (found := _merged(kind, name, parts)) != _exact(right):
                unit = " (ms before the end)" if kind == "latest_time" else ""
                yield f"{kind} of {name}{unit}: expected {_shown(_exact(right))}, found {_shown(found)}"


def _merged(kind: str, name: str, parts: Sequence[Window]) -> Any:
    having = [part for part in parts if part.measures[kind][name] is not None]
    values = [part.measures[kind][name] for part in having]
    if not values:
        return None
    if kind == "avg":
        return sum(Fraction(one["sum"]) for one in values), sum(one["count"] for one in values)
    if kind in ("min", "max"):
        return min(values) if kind == "min" else max(values)
    # Python orders strings by code points, which is the order of their UTF-8.
    at_ms, value = max((part.measures["latest_time"][name], part.measures["latest"][name]) for part in having)
    return value if kind == "latest" else parts[0].end - at_ms


def _exact(value: Any) -> Any:
    return (Fraction(value["sum"]), value["count"]) if isinstance(value, dict) else value


def _shown(value: Any) -> str:
    if isinstance(value, tuple):
        return f"{float(value[0]):.15g} / {value[1]:,}"
    return "null" if value is None else repr(value) if isinstance(value, str) else str(value)


def _of_distinct(name: str, right: int, parts: Sequence[Window]) -> Iterator[str]:
    """A lower bound may lack one value for each record that came after the horizon, and no more."""
    found = sum(part.measures["distinct"][name] for part in parts)
    uncounted = sum(part.records for part in parts if name in part.lower_bound)
    if not right - uncounted <= found <= right:
        wanted = f"{max(0, right - uncounted):,} to {right:,}" if uncounted else f"{right:,}"
        yield f"distinct of {name}: expected {wanted}, found {found:,}"


def wrong_marks(aggregate: Aggregate, horizon_ms: int, part: Window) -> Iterator[str]:
    """Describe how a result or correction breaks the rules for values that come after the horizon."""
    is_beyond = part.late_by_ms > horizon_ms
    when = f"{part.late_by_ms:,} ms late, with a horizon of {horizon_ms:,} ms"
    for field in (one.field for one in aggregate.others if one.kind == "distinct"):
        is_marked = field.name in part.lower_bound
        if is_marked and not is_beyond:
            yield f"distinct of {field.name} is a lower bound, though only {when}"
        if is_beyond and not is_marked and not field.optional:
            yield f"distinct of {field.name} is not marked as a lower bound, though {when}"
        if is_beyond and part.measures["distinct"][field.name]:
            yield f"distinct of {field.name} is not 0, though {when}"
