"""What a pipeline counts and sums: the ``[[aggregate]]`` tables of its file."""

from __future__ import annotations

from typing import Self

from pydantic import Field, model_validator

from surecount.config.base import Model
from surecount.config.names import AggregateName, FieldPath
from surecount.config.source import KeyField, key_field
from surecount.config.units import duration
from surecount.engine import spec as specs


class SumField(Model):
    """A field to sum, with its type."""

    field: FieldPath
    """The field's name; dots reach into nested objects."""
    type: specs.SumType = "int"
    """Type of the values. Sums of `int` have no size limit; sums of `decimal` are exact at their `scale`."""
    scale: int = Field(0, ge=0, le=specs.MAX_DIGITS)
    """Digits after the decimal point, for `decimal` only."""

    @model_validator(mode="after")
    def _scale_goes_with_decimal(self) -> Self:
        if self.scale and self.type != "decimal":
            raise ValueError(f'scale = {self.scale} goes with type = "decimal", not {self.type!r}')
        return self


class Aggregate(Model):
    """Count records and sum fields, per key and tumbling window."""

    name: AggregateName
    """Name of the aggregate in results. State is kept under it, so a renamed aggregate starts from nothing."""
    key: list[FieldPath | KeyField] = Field(min_length=1)
    """Fields to group by. A string names a field that holds text."""
    sum: list[FieldPath | SumField] = Field(default_factory=list)
    """Fields to sum. A string names a field that holds integers. Records are always counted."""
    window: duration("1 s", "30 d")  # type: ignore[valid-type]
    """Length of the tumbling windows. Longer windows keep more keys in state."""

    def spec(self) -> specs.Aggregate:
        """The aggregate as the engine's plain values."""
        return specs.Aggregate(
            self.name,
            tuple(key_field(k) for k in self.key),
            tuple(_sum_field(s) for s in self.sum),
            self.window,
        )


def _sum_field(total: str | SumField) -> specs.Field:
    if isinstance(total, str):
        return specs.Field(total, "int")
    return specs.Field(total.field, total.type, total.scale)
