"""Tables that name a field of a record: keys, event ids, measures and the event time."""

from __future__ import annotations

import math
import re
from dataclasses import replace
from decimal import Decimal, InvalidOperation
from typing import Annotated, Any, ClassVar, Literal, Self
from zoneinfo import ZoneInfo

from pydantic import BeforeValidator, Field, PrivateAttr, ValidationInfo, model_validator

from surecount.model import decimals
from surecount.model import spec as specs
from surecount.model.config.base import Model, is_stored
from surecount.model.config.names import FieldName, FieldPath
from surecount.model.headers import PREFIX

_PLACES = ("field", "path", "kafka", "header")
_MAX_PARTS = 64


def one_of_types(what: str, *types: type) -> Any:
    """A validator for a union that gives one error, where pydantic gives one per type."""

    def check(value: object) -> object:
        if type(value) not in types:
            raise ValueError(f"{value!r} is not {what}")
        return value

    return BeforeValidator(check)


_Part = Annotated[FieldName | Annotated[int, Field(ge=0, lt=1 << 31)], one_of_types("a name or an index", str, int)]
_Default = Annotated[str | int | float | bool, one_of_types("a string, a number or a boolean", str, int, float, bool)]


class Placed(Model):
    """Where a field is in a record."""

    dumped_if_set: ClassVar[tuple[str, ...]] = (*_PLACES, "aliases")

    field: FieldPath | None = None
    """The field's name; dots reach into nested objects. Set this, or one of `path`, `kafka` and `header`."""
    path: list[_Part] | None = Field(None, min_length=1, max_length=_MAX_PARTS)
    """The names that lead to the field, as they are, with dots or blanks. An integer is an index into an array."""
    kafka: Literal["key", "topic", "partition", "schema"] | None = None
    """A part of the Kafka record. The key is read as text. `schema` is the full name of its Avro or Protobuf type."""
    header: FieldName | None = None
    """The name of a Kafka header, which is read as UTF-8 text."""
    aliases: list[FieldName] = Field(default_factory=list, repr=False)
    """Other names of the field, with dots as in `field`, or of the header. The first that is present and not null
    counts. They hold wherever the file names this field."""

    @model_validator(mode="after")
    def _has_one_place(self) -> Self:
        given = [name for name in _PLACES if getattr(self, name) is not None]
        if not given:
            raise ValueError("field is missing: name the field with field, path, kafka or header")
        if len(given) > 1:
            raise ValueError(f"{given[0]} and {given[1]} both name the field; keep one of them")
        if self.path and isinstance(self.path[0], int):
            raise ValueError(f"path = {self.path!r} begins with an index, but a record is an object")
        if self.header and self.header.startswith(PREFIX):
            raise ValueError(f"header = {self.header!r}: headers that begin with {PREFIX!r} are surecount's own")
        return self

    @model_validator(mode="after")
    def _aliases_are_other_names(self) -> Self:
        if self.aliases and self.kafka is not None:
            raise ValueError(f"kafka = {self.kafka!r} has no other name; remove aliases")
        earlier = [self.place]
        for alias, place in zip(self.aliases, self.alias_places, strict=True):
            if self.header is not None and alias.startswith(PREFIX):
                raise ValueError(f"aliases has {alias!r}: headers that begin with {PREFIX!r} are surecount's own")
            if "" in place.parts:
                raise ValueError(f"aliases has {alias!r}, which lacks a name before or after a dot")
            for other in earlier:
                shared = min(len(place.parts), len(other.parts))
                if place.parts[:shared] == other.parts[:shared]:
                    raise ValueError(f"aliases has {alias!r}, which is {other.name!r}, is inside it or contains it")
            earlier.append(place)
        return self

    @property
    def alias_places(self) -> tuple[specs.Place, ...]:
        """The aliases as the engine's plain values."""
        if self.header is not None:
            return tuple(specs.Place("header", (alias,)) for alias in self.aliases)
        return tuple(map(specs.Place.dotted, self.aliases))

    @property
    def place(self) -> specs.Place:
        """The place as the engine's plain value."""
        if self.kafka == "schema":
            return specs.Place("value", (specs.SCHEMA_MEMBER,))
        if self.kafka is not None:
            return specs.Place(self.kafka)
        if self.header is not None:
            return specs.Place("header", (self.header,))
        return specs.Place("value", tuple(self.path)) if self.path else specs.Place.dotted(self.field or "")

    def _named(self, name: str | None = None) -> tuple[str, specs.Place | None]:
        """Return the field's name, and its place unless the name spells it."""
        name = name or self.kafka or self.place.name
        return name, None if specs.Place.dotted(name) == self.place else self.place


def check_scale(kind: str | None, scale: int, rounding: str | None) -> None:
    """Raise ValueError if a field that is not a decimal has a scale or is rounded."""
    if scale and kind != "decimal":
        raise ValueError(f'scale = {scale} goes with type = "decimal", not {kind!r}')
    if rounding and kind != "decimal":
        raise ValueError(f'round = {rounding!r} goes with type = "decimal", not {kind!r}')


def _with_default(field: specs.Field, default: str | int | float | bool | None) -> specs.Field:
    """Give a field its default. Raises ValueError unless that is a value of its type."""
    if default is None:
        return field
    if field.optional:
        raise ValueError(f"{field.name!r} is never missing, since it has a default; remove optional")
    if (value := _typed(default, field)) is None:
        kind = f"decimal with scale {field.scale}" if field.type == "decimal" else field.type
        raise ValueError(f"default = {default!r} of {field.name!r} does not fit its type, {kind}")
    return replace(field, default=value)


def _typed(value: str | int | float | bool, field: specs.Field) -> str | int | float | bool | None:
    if field.type == "string":
        return value if isinstance(value, str) and value.encode(errors="replace").decode() == value else None
    if field.type == "bool":
        return value if isinstance(value, bool) else None
    try:
        number = Decimal(str(value))
    except InvalidOperation:
        return None
    if not number.is_finite() or not math.isfinite(number):
        return None
    if field.type == "float":
        return float(number)
    unscaled = decimals.unscaled(number, field.scale)
    return unscaled if unscaled is not None and abs(unscaled) < 1 << 63 else None


class KeyField(Placed):
    """A field of a key or of an event id, with its type."""

    dumped_if_set = (*Placed.dumped_if_set, "name", "optional", "default")

    name: FieldName | None = None
    """The name in results, tables and queries. Default: the path with dots, the header's name, or that of `kafka`."""
    type: specs.KeyType = "string"
    """Type of the values. `kafka = "partition"` is always an `int`."""
    optional: bool = False
    """Whether a key may be missing or null. Such records are a group of their own."""
    default: _Default | None = None
    """The value of a key that is missing or null."""

    def spec(self) -> specs.Field:
        """The field as the engine's plain value."""
        name, at = self._named(self.name)
        kind = "int" if self.kafka == "partition" else self.type
        return _with_default(
            specs.Field(name, kind, optional=self.optional, at=at, aliases=self.alias_places), self.default
        )


def key_field(key: str | KeyField) -> specs.Field:
    """A key or id field as the engine's plain value."""
    return specs.Field(key, "string") if isinstance(key, str) else key.spec()


class SumField(Placed):
    """A field of `sum`, `min`, `max` or `avg`, with its type."""

    dumped_if_set = (*Placed.dumped_if_set, "name", "optional", "round", "default", "base64")

    name: FieldName | None = None
    """The name in results, tables and queries. Default: the path with dots, the header's name, or that of `kafka`."""
    type: specs.SumType = "int"
    """Type of the values. Sums of `int` have no size limit; sums of `decimal` are exact at their `scale`."""
    scale: int = Field(0, ge=0, le=specs.MAX_DIGITS)
    """Digits after the decimal point, for `decimal` only."""
    round: specs.Rounding | None = None
    """How to round a decimal with more digits than `scale`. Without it, the record is rejected."""
    optional: bool = False
    """Whether the field may be missing or null. The record then counts, and the measure skips it."""
    default: _Default | None = None
    """The value where the field is missing or null. Write a decimal as a string to keep it exact."""
    base64: bool = False
    """Whether a string is a decimal as Kafka Connect writes it to JSON. `scale` must be that of the source's column."""

    @model_validator(mode="after")
    def _scale_goes_with_decimal(self) -> Self:
        check_scale(self.type, self.scale, self.round)
        if self.base64 and self.type != "decimal":
            raise ValueError(f'base64 = true goes with type = "decimal", not {self.type!r}')
        return self

    def spec(self) -> specs.Field:
        """The field as the engine's plain value."""
        return self._of_type(self.type)

    def _of_type(self, kind: specs.FieldType) -> specs.Field:
        name, at = self._named(self.name)
        field = specs.Field(name, kind, self.scale, self.optional, self.round, at, is_base64=self.base64)
        return _with_default(field, self.default)


class ValueField(SumField):
    """A field of `latest` or `distinct`, with its type."""

    type: specs.ValueType | None = None  # type: ignore[assignment]
    """Type of the values. Default: `int` for `latest`, `string` for `distinct`."""

    def spec(self, default: specs.ValueType = "string") -> specs.Field:
        """The field as the engine's plain value. Without a type, it has the ``default``."""
        return self._of_type("int" if self.kafka == "partition" else self.type or default)


def sum_field(total: str | SumField) -> specs.Field:
    """A summed field as the engine's plain value."""
    return specs.Field(total, "int") if isinstance(total, str) else total.spec()


class EventTimeField(Placed):
    """The field that holds the event time: an integer since 1970-01-01 UTC, or a text."""

    dumped_if_set = (*Placed.dumped_if_set, "zone", "format", "zone_name")

    unit: specs.TimeUnit = "ms"
    """Unit of the integer (`d` is days); for a text `rfc3339`, or `iso8601`, which also takes its usual relatives."""
    format: str | None = Field(None, min_length=1, max_length=200)
    """The layout of any other text, by `strptime` codes, such as `%d/%b/%Y:%H:%M:%S %z`. It replaces `unit`."""
    zone: str | None = None
    """The time zone of texts without an offset, which are else rejected, or of numbers that are local times.
    `%Z` reads its abbreviations. Default for dates: that of the windows."""
    zone_name: bool = False
    """Whether to ignore the name of a zone after a text's offset, as Go, Java and JavaScript print it."""

    _follows_windows: bool = PrivateAttr(False)
    _reads_abbreviations: bool = PrivateAttr(False)

    @property
    def is_date(self) -> bool:
        """Whether the settings say that it has neither a time of day nor an offset."""
        return specs.EventTime(unit=self.unit, format=self.format).is_date

    @property
    def follows_windows(self) -> bool:
        """Whether the values that turn out to be dates are read in the zone of the windows."""
        return self._follows_windows

    def following_windows(self) -> Self:
        """A copy that :attr:`follows_windows`."""
        copy = self.model_copy()
        copy._follows_windows = True
        return copy

    def _is_dumped(self, name: str) -> bool:
        # By a zone of null, a stored configuration differs from those up to 0.5.0, and these releases can read it.
        if name == "zone" and self._follows_windows:
            return True
        # So does a zone_name of false. These releases have rejected all abbreviations but UTC and GMT.
        return (name == "zone_name" and self._reads_abbreviations) or super()._is_dumped(name)

    @model_validator(mode="after")
    def _zone_has_an_effect(self, info: ValidationInfo) -> Self:
        codes = _codes_of(self.format or "")
        if self.zone is None or not {"z", "Z"} & {*codes}:
            return self
        if "z" not in codes and not self.zone_name:
            self._reads_abbreviations = not is_stored(info) or self.is_stated("zone_name")
        elif not is_stored(info):
            useless = "zone" if "z" in codes else "zone_name"
            why = "reads each time's offset (%z)" if "z" in codes else "has no offset (%z) that a name could follow"
            raise ValueError(f"{useless} has no effect, since format {why}; remove {useless}")
        return self

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if self.format is not None:
            if self.unit != "ms":
                raise ValueError(f"format and unit = {self.unit!r} both say how to read the time; remove unit")
            _check_format(self.format, has_zone=self.zone is not None or self.is_date)
        if self.zone is not None:
            if self.format is None and self.unit == "rfc3339":
                raise ValueError('zone is for times without an offset: set unit = "iso8601", or a format')
            try:
                ZoneInfo(self.zone)
            except (LookupError, ValueError, OSError) as error:
                raise ValueError(f"zone = {self.zone!r} is not a time zone; write 'UTC' or 'Europe/Berlin'") from error
        return self

    def spec(self) -> specs.EventTime:
        """The event time as the engine's plain value."""
        name, at = self._named()
        return specs.EventTime(
            name, self.unit, self.zone, self.format, at, zone_name=self.zone_name,
            abbreviations=self._reads_abbreviations,
        )  # fmt: skip


_CODES = {
    **dict.fromkeys("Yy", "year"), **dict.fromkeys("mbB", "month"), "d": "day", "j": "day of the year",
    **dict.fromkeys("HI", "hour"), "p": "half of the day", "M": "minute", "S": "second", "f": "fraction",
    ".f": "fraction", "z": "offset", "Z": "name of the zone", **dict.fromkeys("aA", "weekday"),
}  # fmt: skip


def _codes_of(text: str) -> list[str]:
    return [code for code in re.findall(r"%(\.f|.?)", text, re.DOTALL) if code != "%"]


def _check_format(text: str, *, has_zone: bool) -> None:
    """Raise ValueError unless a format has known codes only, each part once, and gives one instant."""
    codes = _codes_of(text)
    if unknown := [code for code in codes if code not in _CODES]:
        raise ValueError(f"format has %{unknown[0]}, which is none of {' '.join('%' + code for code in _CODES)} %%")
    parts = [_CODES[code] for code in codes]
    if twice := next((part for part in parts if parts.count(part) > 1), None):
        raise ValueError(f"format has the {twice} twice")
    date = {"year", "month", "day", "day of the year"} & set(parts)
    if date not in ({"year", "month", "day"}, {"year", "day of the year"}):
        raise ValueError("format needs a whole date: the year, and either month and day, or %j")
    if ("I" in codes) != ("p" in codes):
        raise ValueError("format needs %I and %p together; %H is the hour from 0 to 23")
    if not {"z", "Z"} & {*codes} and not has_zone:
        raise ValueError('format has no offset (%z): set the zone of the times, such as zone = "UTC"')
