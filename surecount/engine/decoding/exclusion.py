"""Find the records that a ``where`` excludes by their envelope: key, headers, topic and partition.

Such a record is filtered, whatever its value is (docs/contracts/fields.md#filter-by-header-key-or-topic).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import numpy as np

from surecount.engine.decoding.column_rules import Bools, ColumnRules
from surecount.engine.decoding.verdicts import FieldReader, Record
from surecount.engine.fields import checks
from surecount.engine.fields.reasons import RejectedError
from surecount.model.spec import Condition, Spec


def are_excluded(spec: Spec, rules: ColumnRules, record_at: Callable[[int], Record]) -> Bools:
    """Return which records of a batch fail one of :attr:`Spec.envelope_filters` for every aggregate.

    The spec must have such filters. ``rules`` reads the envelopes by columns, and ``record_at`` that of one row.
    """
    failing: dict[Condition, Bools] = {}
    unwanted = []
    for conditions in spec.envelope_filters:
        for condition in conditions:
            if condition not in failing:  # all aggregates share the source's
                failing[condition] = _failing(condition, spec, rules, record_at)
        unwanted.append(np.logical_or.reduce([failing[condition] for condition in conditions]))
    excluded: Bools = np.logical_and.reduce(unwanted)
    return excluded


def _failing(condition: Condition, spec: Spec, rules: ColumnRules, record_at: Callable[[int], Record]) -> Bools:
    """Return which records fail a condition. A field that cannot be read fails none, since its record may be usage."""
    column = rules.column(condition.field)
    is_certain = column.is_valid | column.is_absent
    fails = is_certain & ~checks.passing(condition, column.values)
    # Columns take only the usual spellings of a value.
    for row in np.flatnonzero(~is_certain).tolist():
        with suppress(RejectedError):
            fails[row] = not FieldReader(record_at(row), spec).meets([condition])
    return fails
