"""The order of rules in the releases up to 0.6.0, by which tools check what these have rejected.

They parsed a value before they tried any ``where``. So they rejected a bad value also if a condition on key, headers,
topic or partition excluded its record. No count and no sum differs: today such a record is filtered.
"""

from __future__ import annotations

from dataclasses import replace

from surecount.model.config import Pipeline
from surecount.model.config.once import once
from surecount.model.spec import Spec


class ParsingFirst(Pipeline):
    """A configuration as those releases have read it."""

    @classmethod
    def of(cls, stored: Pipeline) -> ParsingFirst:
        """Convert the configuration of a run."""
        earlier = cls.model_construct(stored.model_fields_set, **dict(stored))
        earlier.__pydantic_private__ = dict(stored.__pydantic_private__ or {})  # found and retired topics
        return earlier

    @once
    def spec(self) -> Spec:
        return replace(super().spec(), parses_first=True)
