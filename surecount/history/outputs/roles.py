"""A column of a measure, and the rule that merges its values: in Python, in SQLite and in PostgreSQL.

``surecount.answers.view.sqlite_functions`` has the functions ``exact_…``.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal

from surecount.history.outputs.values import add
from surecount.model.measure_traits import MeasureKind

Rule = Literal["add", "least", "greatest"]
Holds = Literal["number", "text", "time", "flag"]
Pair = tuple[str, str]

RULES: dict[Rule, Callable[[Any, Any], Any]] = {"add": add, "least": min, "greatest": max}
_DIGITS = 11
"""SQLite adds numbers of so few digits itself. No sum of 90 million of these overflows."""
_PG_TIME = "to_char({1}, 'YYYYMMDDHH24MISSMS')"
_INTEGERS, _TEXTS = "FILTER (WHERE typeof({0}) = 'integer')", "FILTER (WHERE typeof({0}) = 'text')"
_BY_TIME: dict[Holds, Pair] = {
    # Of the value {0} with the time {1}. Times have a fixed width, so time and value together sort like the pair.
    "text": ("substr(max({1} || {0}), 25)", f"substr(max({_PG_TIME} || {{0}}), 18)"),
    "flag": (
        "CAST(substr(max({1} || {0}), 25) AS INTEGER)",
        f"CAST(substr(max({_PG_TIME} || CAST({{0}} AS text)), 18) AS boolean)",
    ),
    "number": (
        "exact_latest({1}, {0})",
        f"(max(ARRAY[CAST({_PG_TIME} AS numeric), {{0}}]) FILTER (WHERE {{0}} IS NOT NULL))[2]",
    ),
}
_BY_VALUE: dict[tuple[Rule, Holds], Pair] = {
    # SQLite compares its own integers much faster than Python compares texts.
    ("least", "number"): (f"exact_least(min({{0}}) {_INTEGERS}, exact_min({{0}}) {_TEXTS})", "min({0})"),
    ("greatest", "number"): (f"exact_greatest(max({{0}}) {_INTEGERS}, exact_max({{0}}) {_TEXTS})", "max({0})"),
    ("greatest", "time"): ("max({0})", "max({0})"),
    ("greatest", "flag"): ("max({0})", "bool_or({0})"),
}


@dataclass(frozen=True)
class Role:
    """A column of a measure.

    - ``rule``: how values are merged; None is skipped. With ``by_time``, it only decides between values that have the
      greatest time.
    - ``is_mark``: it is kept even if an output lacks the measure.
    - ``text``: describes the column of the field ``{}``.
    - ``is_count``: it has whole numbers, whatever the type of the field.
    """

    kind: MeasureKind
    rule: Rule
    holds: Holds
    text: str
    by_time: bool = False
    is_mark: bool = False
    is_count: bool = False

    def pair_sql(self, values: Pair, guards: Pair | None, times: Pair | None, *, in_postgres: bool) -> str:
        """SQL that merges two values. It gives NULL if one of the ``guards`` is."""
        one, other = values
        if in_postgres:
            merged = f"{one} + {other}" if self.rule == "add" else f"{self.rule}({one}, {other})"
        elif self.holds == "number":
            merged = f"exact_{self.rule}({one}, {other})"
        else:
            picked = f"min({one}, {other})" if self.rule == "least" else f"max({one}, {other})"
            merged = f"coalesce({picked}, {one}, {other})"
        cases = [f"WHEN {guards[0]} IS NULL OR {guards[1]} IS NULL THEN NULL"] if guards else []
        if times:
            cases += [f"WHEN {times[0]} > {times[1]} THEN {one}", f"WHEN {times[0]} < {times[1]} THEN {other}"]
        return f"CASE {' '.join(cases)} ELSE {merged} END" if cases else merged

    def group_sql(self, scale: int) -> Pair:
        """SQL that merges the values ``{0}`` of a group, with the times ``{1}``: for SQLite and for PostgreSQL."""
        if self.rule == "add":
            return sum_sql(0 if self.is_count else scale)
        return _BY_TIME[self.holds] if self.by_time else _BY_VALUE[self.rule, self.holds]


def sum_sql(scale: int) -> Pair:
    """The exact sum of ``{0}``. In SQLite decimals are texts, and short ones with ``scale`` are added as integers."""
    if scale:
        integer = "CAST(replace({0}, '.', '') AS INTEGER)"
        is_short = f"length({{0}}) <= {_DIGITS} AND substr({{0}}, {-scale - 1}, 1) = '.'"
    else:
        integer, is_short = "{0}", f"{{0}} BETWEEN {-(10**_DIGITS)} AND {10**_DIGITS}"
    short, others = f"FILTER (WHERE {is_short})", f"FILTER (WHERE NOT ({is_short}))"
    return f"exact_total(sum({integer}) {short}, {scale}, exact_sum({{0}}) {others})", "sum({0})"
