"""What ``source.transform`` reads of a record: the tables of ``source.fields``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Self

from pydantic import Field, model_validator

from surecount.model import spec as specs
from surecount.model.config.fields import Placed, check_scale
from surecount.model.config.names import FieldName, FieldPath


class InputField(Placed):
    """A field of the record that becomes a column for `source.transform`."""

    name: FieldName | None = None
    """The name of the column. Default: the path with dots, the header's name, or that of `kafka`."""
    type: specs.ValueType = "string"
    """Type of the values: Arrow's `string`, `int64`, `decimal128`, `float64` or `bool`."""
    scale: int = Field(0, ge=0, le=specs.MAX_DIGITS)
    """Digits after the decimal point, for `decimal` only."""
    round: specs.Rounding | None = None
    """How to round a decimal with more digits than `scale`. Without it, the record is rejected."""
    optional: bool = False
    """Whether the field, or an item of its array, may be missing or null. The column then has null."""
    array: bool = False
    """Whether the field is an array of such values. The column is a list."""
    each: list[FieldPath | InputField] = Field(default_factory=list)
    """For an array of objects: the fields to read in each of them. The column is a list of structs."""

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        check_scale(self.type, self.scale, self.round)
        if self.each and (self.array or self.type != "string"):
            raise ValueError("each says that the field is an array of objects; remove array and type")
        if (self.array or self.each) and self.place.kind != "value":
            raise ValueError("only a field of the value can be an array")
        if any(member.field.place.kind != "value" for member in inputs(self.each, "each")):
            raise ValueError("each names fields of an array's objects; kafka and header go into source.fields")
        return self

    def spec(self) -> specs.Input:
        """The field as the engine's plain value."""
        name, at = self._named(self.name)
        kind = "int" if self.kafka == "partition" else self.type
        field = specs.Field(name, kind, self.scale, self.optional, self.round, at, aliases=self.alias_places)
        return specs.Input(field, self.array or bool(self.each), inputs(self.each, "each"))


def inputs(fields: Sequence[str | InputField], setting: str) -> tuple[specs.Input, ...]:
    """A list of fields as the engine's plain values. Raises ValueError unless each has a name of its own."""
    found = tuple(specs.Input(specs.Field(one, "string")) if isinstance(one, str) else one.spec() for one in fields)
    names = [one.field.name for one in found]
    if specs.RECORD_COLUMN in names:
        raise ValueError(f"{setting}: the name {specs.RECORD_COLUMN!r} is taken; give the field another with name")
    if twice := next((name for name in names if names.count(name) > 1), None):
        raise ValueError(f"{setting} names the field {twice!r} twice")
    return found
