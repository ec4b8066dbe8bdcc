"""Write merged results and corrections as answers have them, without a database. Pure."""

from __future__ import annotations

from typing import Any

from surecount.engine.spec import Aggregate
from surecount.view.measures import KINDS, LOWER_BOUND
from surecount.view.records import Total, Window
from surecount.view.values import number


def total_of(window: Window) -> Total:
    """Return a result or a correction as a total, to which others can be added."""
    late = 0 if window.late_by_ms is None else window.count
    return Total(window.count, late, window.sums, window.is_partial, window.parts)


def measures_of(aggregate: Aggregate, total: Total) -> dict[str, Any]:
    """Return ``sum``, the other measures of an aggregate, and ``lower_bound`` if it applies."""
    row: dict[str, Any] = {"sum": {field.name: number(total.sums.get(field.name), field) for field in aggregate.sums}}
    for measure in aggregate.others:
        kind, field = KINDS[measure.kind], measure.field
        roles = (kind.needs(field)[0] if role == "latest" else role for role in kind.shown_roles)
        for member, value in kind.shown(field, *(total.parts.get((role, field.name)) for role in roles)).items():
            row.setdefault(member, {})[field.name] = value
    bounds = [name for name in row.get("distinct", ()) if total.parts.get((LOWER_BOUND, name))]
    return row | {LOWER_BOUND: {"distinct": bounds}} if bounds else row
