"""Evaluate the conditions of ``where`` and ``source.check`` on exact values."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np

from surecount.audit.records import reasons
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.model.spec import Condition


def failure(condition: Condition, value: Any) -> str | None:
    """The reason why a value fails a condition, or None if it meets it. A missing or null field has the value None."""
    if value is None:
        return reasons.MISSING_FIELD if condition.required else None
    if condition.low is not None and value < condition.low:
        return reasons.BELOW_MINIMUM
    if condition.high is not None and value > condition.high:
        return reasons.ABOVE_MAXIMUM
    is_allowed = (
        not condition.absent
        and (condition.allowed is None or value in condition.allowed)
        and value not in condition.excluded
        and (condition.prefix is None or value.startswith(condition.prefix))
    )
    return None if is_allowed else reasons.NOT_ALLOWED


class ConditionColumn:
    """A column for any number of conditions. Each of them looks only at the distinct values."""

    def __init__(self, values: Sequence[Any]) -> None:
        self._values, self._distinct = values, [*set(values)]

    @cached_property
    def _numbers(self) -> Ints:
        """The place of each value among the distinct ones."""
        places = {value: place for place, value in enumerate(self._distinct)}
        return np.fromiter(map(places.__getitem__, self._values), np.int64, len(self._values))

    def met(self, condition: Condition) -> Mask:
        """Whether each value meets a condition."""
        meets = [failure(condition, value) is None for value in self._distinct]
        return np.ones(len(self._values), bool) if all(meets) else np.array(meets)[self._numbers]
