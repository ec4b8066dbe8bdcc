"""Write merged results and corrections as answers have them, without a database. Pure."""

from __future__ import annotations

from typing import Any

from surecount.answers.view.records import Total
from surecount.history.outputs.measures import KINDS, LOWER_BOUND, ROLES, UNSETTLED
from surecount.history.outputs.values import number
from surecount.model.spec import Aggregate


def measures_of(aggregate: Aggregate, total: Total) -> dict[str, Any]:
    """Return ``sum``, the other measures of an aggregate, and ``lower_bound`` and ``unsettled`` if they apply."""
    row: dict[str, Any] = {"sum": {field.name: number(total.sums.get(field.name), field) for field in aggregate.sums}}
    for measure in aggregate.others:
        kind, field = KINDS[measure.kind], measure.field
        roles = (role if role in ROLES else kind.needs(field)[0] for role in kind.shown_roles)
        for member, value in kind.shown(field, *(total.parts.get((role, field.name)) for role in roles)).items():
            row.setdefault(member, {})[field.name] = value
    for mark in (UNSETTLED, LOWER_BOUND):
        marked = total.marked(mark)
        for measure in (one for one in aggregate.others if (one.kind, one.field.name) in marked):
            row.setdefault(mark, {}).setdefault(measure.kind, []).append(measure.field.name)
    return row
