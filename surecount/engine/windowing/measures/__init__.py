"""The job's measures. Each kind is a class that lifts the values of records, merges them by key, and finishes them.

Partials (:mod:`surecount.engine.windowing.partials`) have a column for each measure.
"""

from __future__ import annotations

from functools import cache

from surecount.engine.windowing.measures.base import Measure, Merge
from surecount.engine.windowing.measures.kinds import KINDS, Distinct, Sum, integers
from surecount.model.measure_traits import TRAITS
from surecount.model.spec import Aggregate

__all__ = ["Distinct", "Measure", "Merge", "Sum", "distinct_of", "integers", "of"]


@cache
def of(aggregate: Aggregate) -> tuple[Measure, ...]:
    """Return the measures of an aggregate. Their columns are ``s0``, ``s1``, …"""
    return tuple(KINDS[measure.kind](measure.field, f"s{i}") for i, measure in enumerate(aggregate.measures))


@cache
def distinct_of(aggregate: Aggregate) -> tuple[Measure, ...]:
    """Return the measures of an aggregate that need a set of values besides their column."""
    return tuple(measure for measure in of(aggregate) if TRAITS[measure.kind].keeps_set)
