"""Functions of the view that are methods in ``surecount.outputs``."""

from __future__ import annotations

from surecount.outputs.roles import Pair, Role
from surecount.outputs.totals import Total


def merged_pair(role: Role, values: Pair, guards: Pair | None, times: Pair | None, *, in_postgres: bool) -> str:
    """SQL that merges two values of a role."""
    return role.pair_sql(values, guards, times, in_postgres=in_postgres)


def plus(one: Total, other: Total) -> Total:
    """Merge two totals, whose counts may be 0. A measure that only one has is dropped."""
    return one.plus(other)
