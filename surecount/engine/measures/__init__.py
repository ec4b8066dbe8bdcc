"""The job's measures. Each kind is a class that lifts the values of records, merges them by key, and finishes them.

A new kind is one more class in ``_KINDS``. Partials (:mod:`surecount.engine.partials`) have a column for each measure.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from surecount.engine.measures.base import Measure, Merge
from surecount.engine.measures.picks import Greatest, Latest, Least
from surecount.engine.measures.sums import Average, Distinct, Sum, integers
from surecount.engine.spec import Aggregate, Field, MeasureKind

__all__ = ["Distinct", "Measure", "Merge", "Sum", "distinct_of", "integers", "of"]

_KINDS: dict[MeasureKind, Callable[[Field, str], Measure]] = {
    "sum": Sum,
    "min": Least,
    "max": Greatest,
    "avg": Average,
    "latest": Latest,
    "distinct": Distinct,
}


@cache
def of(aggregate: Aggregate) -> tuple[Measure, ...]:
    """Return the measures of an aggregate. Their columns are ``s0``, ``s1``, …"""
    return tuple(_KINDS[measure.kind](measure.field, f"s{i}") for i, measure in enumerate(aggregate.measures))


@cache
def distinct_of(aggregate: Aggregate) -> tuple[Distinct, ...]:
    """Return the measures of an aggregate that need a set of values besides their column."""
    return tuple(measure for measure in of(aggregate) if isinstance(measure, Distinct))
