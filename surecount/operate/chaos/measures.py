"""Merge the measures of a window by their traits, and compare them with the generator's answer. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Any

from surecount.feed.generator.measures import Measures
from surecount.model.measure_traits import TRAITS, Traits
from surecount.model.spec import Aggregate
from surecount.operate.chaos.windows import Window


def differences(expected: Measures, parts: Sequence[Window]) -> Iterator[str]:
    """Describe each measure in which the result and corrections of a window differ from its answer."""
    for kind, traits in TRAITS.items():
        for name, right in expected.get(kind, {}).items():
            if traits.keeps_set:
                yield from _of_set(kind, name, right, parts)
                continue
            for member, found in _merged(kind, traits, name, parts).items():
                if found != (wanted := _exact(expected[member][name])):
                    unit = "" if member == kind else " (ms before the end)"
                    yield f"{member} of {name}{unit}: expected {_shown(wanted)}, found {_shown(found)}"


def _merged(kind: str, traits: Traits, name: str, parts: Sequence[Window]) -> dict[str, Any]:
    """Return the total of a field, by member."""
    having = [part.measures for part in parts if part.measures[kind][name] is not None]
    values = [measures[kind][name] for measures in having]
    if not values:
        return {kind: None}
    if traits.pick is None:
        if traits.has_count:
            return {kind: (sum(Fraction(one["sum"]) for one in values), sum(one["count"] for one in values))}
        return {kind: sum(map(Fraction, values))}
    if traits.time_member is None:
        return {kind: traits.pick(values)}
    # Python orders strings by code points, which is the order of their UTF-8.
    at_ms, value = traits.pick(zip((measures[traits.time_member][name] for measures in having), values, strict=True))
    return {kind: value, traits.time_member: parts[0].end - at_ms}


def _exact(value: Any) -> Any:
    return (Fraction(value["sum"]), value["count"]) if isinstance(value, dict) else value


def _shown(value: Any) -> str:
    if isinstance(value, tuple):
        return f"{float(value[0]):.15g} / {value[1]:,}"
    return "null" if value is None else repr(value) if isinstance(value, str) else str(value)


def _of_set(kind: str, name: str, right: int, parts: Sequence[Window]) -> Iterator[str]:
    """A lower bound may lack one value for each record that came after its set was gone, and no more."""
    found = sum(part.measures[kind][name] for part in parts)
    uncounted = sum(part.records for part in parts if name in part.lower_bound)
    if not right - uncounted <= found <= right:
        wanted = f"{max(0, right - uncounted):,} to {right:,}" if uncounted else f"{right:,}"
        yield f"{kind} of {name}: expected {wanted}, found {found:,}"


def wrong_marks(aggregate: Aggregate, horizon_ms: int, part: Window) -> Iterator[str]:
    """Describe how a result or correction breaks the rules for values that come after their set is gone."""
    kept_ms = aggregate.window.sets_kept_ms(horizon_ms)
    is_beyond = part.late_by_ms > kept_ms
    when = f"{part.late_by_ms:,} ms late, with values kept for {kept_ms:,} ms"
    for kind, field in ((measure.kind, measure.field) for measure in aggregate.with_sets):
        is_marked = field.name in part.lower_bound
        if is_marked and not is_beyond:
            yield f"{kind} of {field.name} is a lower bound, though only {when}"
        if is_beyond and not is_marked and not field.optional:
            yield f"{kind} of {field.name} is not marked as a lower bound, though {when}"
        if is_beyond and part.measures[kind][field.name]:
            yield f"{kind} of {field.name} is not 0, though {when}"
