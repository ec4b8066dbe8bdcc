"""Functions of :mod:`surecount.engine.windowing.partials` that only the window logs used."""

from __future__ import annotations

from collections.abc import Sequence

import pyarrow as pa

from surecount.engine.windowing import measures
from surecount.engine.windowing.partials import concat, merged_by
from surecount.model.spec import Aggregate


def merge(partials: Sequence[pa.RecordBatch], aggregate: Aggregate) -> pa.RecordBatch:
    """Merge partials into one that has each key once."""
    return merged_by(concat(partials, aggregate), [], aggregate)[0]


def sums(partial: pa.RecordBatch, aggregate: Aggregate) -> list[list[int]]:
    """Return each sum column as Python integers."""
    count = len(aggregate.sums)
    return [measures.integers(partial.column(measure.column)) for measure in measures.of(aggregate)[:count]]
