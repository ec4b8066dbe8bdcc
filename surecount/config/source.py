"""The ``[source]`` table: topics, pathways, event time, event ids and checks."""

from __future__ import annotations

import math
from decimal import Decimal, InvalidOperation
from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, Field, model_validator

from surecount.config.base import Model
from surecount.config.names import FieldPath, ImportPath, PathwayName, TopicName
from surecount.config.security import Clients
from surecount.config.units import duration, size_between
from surecount.engine import decimals
from surecount.engine import spec as specs


class Kafka(Clients):
    """The pipeline's Kafka cluster."""

    bootstrap_servers: str = Field("localhost:9092", min_length=1)
    """Addresses of some brokers, as `host:port`, separated by commas."""


class EventTimeField(Model):
    """The field that holds the event time: an integer since 1970-01-01 UTC, or an RFC 3339 string."""

    field: FieldPath
    """The field's name; dots reach into nested objects."""
    unit: specs.TimeUnit = "ms"
    """Unit of the integer, or `rfc3339` for a string."""


class KeyField(Model):
    """A field of a key or of an event id, with its type."""

    field: FieldPath
    """The field's name; dots reach into nested objects."""
    type: specs.KeyType = "string"
    """Type of the values."""


def key_field(key: str | KeyField) -> specs.Field:
    """A key or id field as the engine's plain value."""
    return specs.Field(key, "string") if isinstance(key, str) else specs.Field(key.field, key.type)


def _one_of_types(what: str, *types: type) -> Any:
    """A validator for a union that gives one error, where pydantic gives one per type."""

    def check(value: object) -> object:
        if type(value) not in types:
            raise ValueError(f"{value!r} is not {what}")
        return value

    return BeforeValidator(check)


Bound = Annotated[int | float | str, _one_of_types("a number, or a string with a number", int, float, str)]
Choice = Annotated[str | int, _one_of_types("a string or an integer", str, int)]


class Check(Model):
    """A condition on a field's value. Write the bounds of a decimal as strings to keep them exact."""

    field: FieldPath
    """The field's name; dots reach into nested objects."""
    type: Literal["string", "int", "decimal", "float"] | None = None
    """Type of the values. Not needed if the field is also a key, a sum, an event id or the event time."""
    scale: int = Field(0, ge=0, le=specs.MAX_DIGITS)
    """Digits after the decimal point, for `decimal` only."""
    required: bool = True
    """Whether to reject records without the field."""
    min: Bound | None = None
    """Lowest value allowed."""
    max: Bound | None = None
    """Highest value allowed."""
    one_of: list[Choice] | None = Field(None, min_length=1)
    """List of the values allowed."""

    @model_validator(mode="after")
    def _has_a_condition(self) -> Self:
        if self.scale and self.type != "decimal":
            raise ValueError(f'scale = {self.scale} goes with type = "decimal", not {self.type!r}')
        if not self.required and self.type is None and self.min is None and self.max is None and self.one_of is None:
            raise ValueError("checks nothing: set type, min, max or one_of, or remove required = false")
        return self

    def spec(self, declared: specs.Field | None) -> specs.Check:
        """The check as the engine's plain values. Raises ValueError if the condition does not fit the field's type.

        ``declared`` is the field as a key, a sum, an event id or the event time declares it, if one does.
        """
        field = specs.Field(self.field, self.type, self.scale) if self.type else declared
        if field is None and self.one_of is not None:
            kinds = {type(value) for value in self.one_of}
            field = specs.Field(self.field, "int" if kinds == {int} else "string")
        if field is None:
            raise ValueError(f"the check of {self.field!r} needs a type: string, int, decimal or float")
        low, high = (self._bound(name, value, field) for name, value in (("min", self.min), ("max", self.max)))
        if low is not None and high is not None and low > high:
            raise ValueError(f"min = {self.min!r} of {self.field!r} is above max = {self.max!r}: no value could pass")
        return specs.Check(field, self.required, low, high, self._allowed(field))

    def _allowed(self, field: specs.Field) -> tuple[str | int, ...] | None:
        if self.one_of is None:
            return None
        if field.type not in ("string", "int"):
            raise ValueError(f"one_of of {self.field!r} works for string and int, not for {field.type}")
        wanted = str if field.type == "string" else int
        for value in self.one_of:
            if type(value) is not wanted:
                raise ValueError(f"one_of of {self.field!r} lists {value!r}, but the field's type is {field.type}")
        return tuple(self.one_of)

    def _bound(self, name: str, value: int | float | str | None, field: specs.Field) -> int | float | None:
        if value is None:
            return None
        where = f"{name} = {value!r} of {self.field!r}"
        if field.type == "string":
            raise ValueError(f"{where}: the field's type is string, and only numbers can have bounds")
        if field.type == "int" and type(value) is not int:
            raise ValueError(f"{where} is not an integer, but the field's type is int")
        try:
            number = Decimal(str(value))
        except InvalidOperation as error:
            raise ValueError(f"{where} is not a number") from error
        if not number.is_finite():
            raise ValueError(f"{where} is not finite")
        if field.type == "float":
            if not math.isfinite(float(number)):
                raise ValueError(f"{where} is beyond a double's range")
            return float(number)
        unscaled = decimals.unscaled(number, field.scale)
        if unscaled is None or abs(unscaled) >= 10**specs.MAX_DIGITS:
            raise ValueError(f"{where} does not fit {specs.MAX_DIGITS} digits with {field.scale} decimals")
        return unscaled


class Pathway(Clients):
    """One way by which events arrive: raw topics on one Kafka cluster."""

    name: PathwayName
    """Name of the pathway in origins and metrics."""
    topics: list[TopicName] = Field(min_length=1)
    """The raw topics to read."""
    bootstrap_servers: str | None = Field(None, min_length=1)
    """Brokers of the pathway's cluster, if it is not the pipeline's own."""


class Source(Model):
    """Which topics to read, and how to interpret their records."""

    topics: list[TopicName] = Field(default_factory=list)
    """The topics to read, on the pipeline's own cluster. Set either this or pathways."""
    pathway: list[Pathway] = Field(default_factory=list)
    """Pathways: ways by which events arrive, possibly the same events by several. One table each."""
    format: Literal["json", "cloudevents"] = "json"
    """Format of the records; `cloudevents` means CloudEvents in structured mode."""
    decode: ImportPath | None = None
    """Your own function for other formats, as `module:function`, in a module beside the pipeline file."""
    event_time: EventTimeField | Literal["kafka"] = "kafka"
    """The field that holds the event time, or `kafka` for the record's timestamp."""
    event_id: FieldPath | KeyField | Annotated[list[FieldPath | KeyField], Field(min_length=1)] | None = None
    """The field or fields that identify an event. If set, an ingest job removes duplicates."""
    horizon: duration("1 s", "30 d") = 3_600_000  # type: ignore[valid-type]
    """How long ingest remembers event ids, in event time. Longer: finds later duplicates, keeps more state."""
    check: list[Check] = Field(default_factory=list)
    """Conditions on fields; one table each. Records that fail one are rejected."""
    out_of_orderness: duration("0 s", "7 d") = 5_000  # type: ignore[valid-type]
    """How far the watermark stays behind the newest event time. Longer: fewer corrections, later results."""
    idle_after: duration("1 s", "1 d") = 30_000  # type: ignore[valid-type]
    """Time without records after which a partition no longer holds back the watermark."""
    max_ahead: duration("0 s", "365 d") = 60_000  # type: ignore[valid-type]
    """How far an event time may be ahead of the record's Kafka timestamp. Records further ahead are rejected."""
    max_value: size_between("1 KiB", "31 MiB") = 1 << 20  # type: ignore[valid-type]
    """Largest value accepted. Records with larger values are rejected."""
    discover_partitions_every: duration("1 s", "1 d") = 10_000  # type: ignore[valid-type]
    """Time between two looks for new partitions."""

    @model_validator(mode="before")
    @classmethod
    def _cloudevents(cls, data: Any) -> Any:
        """Take event time and event id from the CloudEvents attributes, unless the file names other fields."""
        if not isinstance(data, dict) or data.get("format") != "cloudevents":
            return data
        return {"event_time": {"field": "time", "unit": "rfc3339"}, "event_id": ["source", "id"], **data}

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if bool(self.topics) == bool(self.pathway):
            both = "both are given" if self.topics else "neither is given"
            raise ValueError(f"list the topics to read in source.topics, or in [[source.pathway]] tables: {both}")
        names = [pathway.name for pathway in self.pathway]
        if twice := next((n for n in names if names.count(n) > 1), None):
            raise ValueError(f"two pathways are named {twice!r}; each needs its own name")
        ids = [field.path for field in self.id_fields]
        if twice := next((path for path in ids if ids.count(path) > 1), None):
            raise ValueError(f"event_id names the field {twice!r} twice")
        return self

    @property
    def checks(self) -> tuple[Check, ...]:
        """The checks of the file; for CloudEvents, a check of their version comes first."""
        version = Check(field="specversion", type="string", one_of=["1.0"])
        return (version, *self.check) if self.format == "cloudevents" else tuple(self.check)

    @property
    def id_fields(self) -> tuple[specs.Field, ...]:
        """The fields of ``event_id`` as the engine's plain values."""
        given = self.event_id if isinstance(self.event_id, list) else [self.event_id] if self.event_id else []
        return tuple(key_field(field) for field in given)
