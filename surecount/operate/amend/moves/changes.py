"""Compare the keys and amounts of events that two sets of rules have made of the same records. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter, ne
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.columns import Bools
from surecount.fates.records.engine_judge import Plan
from surecount.fates.table.database import unpacked_column
from surecount.fates.table.filling import amount_names
from surecount.history.outputs.measures import KINDS


def field_names(plan: Plan) -> tuple[list[str], list[str]]:
    """The fields in the columns ``key`` and ``amounts``."""
    return [field.name for field in plan.keys], amount_names(plan)


def set_names(plan: Plan) -> set[str]:
    """The fields whose distinct values are counted."""
    return {measure.field.name for measure in plan.measures if not KINDS[measure.kind].is_mergeable}


def compared(old: Plan, new: Plan, pairs: pa.RecordBatch) -> tuple[Bools, list[str | None]]:
    """Whether each of the ``UNLIKE`` pairs differs in a field that both plans have, and the first emptied one."""
    before, after = _values(old, pairs, "old"), _values(new, pairs, "new")
    differs: Bools = pairs["has_other_time"].to_numpy(zero_copy_only=False)
    emptied: list[str | None] = [None] * len(pairs)
    # Backwards, so that the first emptied field overwrites the others.
    for name in [name for name in before if name in after][::-1]:
        is_unequal = np.fromiter(map(ne, before[name], after[name]), bool, len(pairs))
        differs = differs | is_unequal
        for row in np.flatnonzero(is_unequal).tolist() if None in after[name] else ():
            if after[name][row] is None:
                emptied[row] = name
    return differs, emptied


def _values(plan: Plan, pairs: pa.RecordBatch, side: str) -> dict[str, Sequence[Any]]:
    values: dict[str, Sequence[Any]] = {}
    for names, column in zip(field_names(plan), ("key", "amounts"), strict=True):
        tuples = unpacked_column(pairs[f"{side}_{column}"])
        values |= {name: [*map(itemgetter(at), tuples)] for at, name in enumerate(names)}
    return values
