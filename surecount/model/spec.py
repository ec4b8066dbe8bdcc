"""Describe what a pipeline computes as plain values: fields, conditions, windows, measures and the format.

``surecount.model.config`` makes a :class:`Spec` from the pipeline file. The Python workers receive it, so this module
imports neither Flink nor pydantic. docs/contracts/records.md says what each setting means.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from dataclasses import field as dataclass_field
from functools import cached_property
from typing import Final, Literal

from surecount.model.measure_traits import TRAITS, MeasureKind, Traits
from surecount.model.registry.schemas import Registry, Schema

KeyType = Literal["string", "int", "bool"]
SumType = Literal["int", "decimal", "float"]
ValueType = Literal["string", "int", "decimal", "float", "bool"]
FieldType = Literal["string", "int", "decimal", "float", "bool", "any"]
"""``any`` is for a condition that only asks whether the field exists."""
Rounding = Literal["half-even", "half-up"]
TimeUnit = Literal["s", "ms", "us", "ns", "rfc3339", "iso8601", "d"]

MEASURE_KINDS: tuple[MeasureKind, ...] = tuple(TRAITS)
"""The kinds of measures, in the order of results."""
MAX_DIGITS = 38
DAY_MS = 86_400_000
MAIN_PATHWAY = "main"
"""The pathway of a pipeline that names none."""

UNDECIDED: Final = ""
"""The zone of dates if the pipeline file would have to name it."""

EVEN: Final = "even"
HASHED: Final = "hashed"
"""The values of ``state.placement``: how buckets are assigned to subtasks."""

RECORD_COLUMN = "_record"
"""The column of a transform's tables that says which record a row comes from."""
TIME_COLUMN = "_time"
"""The column of a transform's table with the event time that a record has without the function."""
SCHEMA_MEMBER = "$record type"
"""The member of an Avro or Protobuf record that has the full name of its type. No field can be named so."""

MAX_EVENT_TIME_MS = 253_370_764_799_999
"""The last millisecond of the year 9998, UTC. So the end of a window still has a four-digit year."""
FOREVER = 1 << 62
NEVER = -FOREVER
"""Later and earlier than any event time, in ms since 1970."""
MIN_KAFKA_MS = 31_536_000_000
"""The start of 1971, UTC. An earlier Kafka timestamp is -1 (missing), 0, or in seconds."""


@dataclass(frozen=True)
class Place:
    """Where a field is in a Kafka record.

    In the ``value``, ``parts`` are names of members and indexes into arrays, outermost first. For a ``header``, the
    only part is its name. The other kinds have no parts.
    """

    kind: Literal["value", "key", "header", "topic", "partition"]
    parts: tuple[str | int, ...] = ()

    @classmethod
    def dotted(cls, path: str) -> Place:
        """Return the place in the value that a dotted path names."""
        return cls("value", tuple(path.split(".")))

    @property
    def name(self) -> str:
        """The default name of a field at this place."""
        return ".".join(map(str, self.parts)) if self.parts else self.kind


@dataclass(frozen=True)
class Field:
    """A field of a record.

    - ``path``: its name in results. Without ``at``, it is also the dotted path in the record's value.
    - ``scale``: the number of decimals of a decimal; ``rounding`` says how to round a value that has more.
    - ``optional``: whether a key or a measured field may be missing or null.
    - ``default``: its value where it is missing or null; for a decimal, an integer at the scale.
    - ``is_base64``: whether a string is a decimal as Kafka Connect writes it.
    - ``aliases``: further places, of the same kind. The first place that has a value other than null counts. In a
      pipeline, all fields at one place have the same aliases.
    """

    path: str
    type: FieldType
    scale: int = 0
    optional: bool = False
    rounding: Rounding | None = None
    at: Place | None = None
    default: str | int | float | bool | None = dataclass_field(default=None, repr=False)
    is_base64: bool = dataclass_field(default=False, repr=False)
    aliases: tuple[Place, ...] = dataclass_field(default=(), repr=False)

    @property
    def name(self) -> str:
        """The name in results, tables and queries. It is unique within an aggregate."""
        return self.path

    @property
    def is_required(self) -> bool:
        """Whether a record without it is rejected."""
        return not self.optional and self.default is None

    @cached_property
    def place(self) -> Place:
        """Where the field is read."""
        return self.at or Place.dotted(self.path)

    @property
    def places(self) -> tuple[Place, ...]:
        """Its place, then its aliases."""
        return self.place, *self.aliases

    @cached_property
    def alternatives(self) -> tuple[Field, ...]:
        """The same field at each of its aliases."""
        return tuple(replace(self, at=place, aliases=()) for place in self.aliases)

    @property
    def parts(self) -> tuple[str, ...]:
        """The name, split at its dots. To read the field, use :attr:`place`."""
        return tuple(self.path.split("."))

    @cached_property
    def column(self) -> str:
        """A name that is unique within a pipeline: keys, measures and ids that share it have the same values."""
        if self.default is not None or self.is_base64:
            return f"{replace(self, default=None, is_base64=False).column} {self.default!r} {self.is_base64}"
        if self.at is None and self.rounding is None:
            return self.path
        return f"{self.path} {self.place.kind}{list(self.place.parts)} {self.type} {self.scale} {self.rounding}"


@dataclass(frozen=True)
class EventTime:
    """The field that holds a record's event time. Without a ``path``, it is Kafka's timestamp.

    ``format`` has ``strptime`` codes, and replaces ``unit``. ``zone`` is the IANA zone of times without an offset.
    With it, a number is a local time that is written as if it were UTC.
    The zone follows ``rules``, those of windows in the same zone; without any, the machine's.
    With ``zone_name``, the name of a zone may follow an offset.
    With ``abbreviations``, ``%Z`` also reads the names that ``zone`` has at that time, such as ``EDT``.

    Without a ``zone``, only a record may show that its time is a date: by its schema, or as a text. It is then read in
    ``date_zone``, which follows ``rules``. With :data:`UNDECIDED`, a date stays a text, and so its record is rejected.
    """

    path: str | None = None
    unit: TimeUnit = "ms"
    zone: str | None = None
    format: str | None = None
    at: Place | None = None
    rules: tuple[ZoneRules, ...] = dataclass_field(default=(), compare=False)
    zone_name: bool = dataclass_field(default=False, repr=False)
    date_zone: str | None = dataclass_field(default=None, repr=False)
    aliases: tuple[Place, ...] = dataclass_field(default=(), repr=False)
    abbreviations: bool = dataclass_field(default=False, repr=False)

    @cached_property
    def of_dates(self) -> EventTime:
        """The setting by which dates are read, if there is a ``date_zone``."""
        return replace(self, zone=self.date_zone or None, date_zone=None)

    @property
    def is_text(self) -> bool:
        """Whether the time is a text, and not a number of units since 1970."""
        return self.format is not None or self.unit in ("rfc3339", "iso8601")

    @property
    def is_date(self) -> bool:
        """Whether the settings say that the time has neither a time of day nor an offset."""
        if self.format is None:
            return self.unit == "d"
        return {*re.findall("%(.)", self.format)}.isdisjoint("HIzZ")

    @cached_property
    def field(self) -> Field | None:
        """The field to read, or None for Kafka's timestamp."""
        if self.path is None:
            return None
        return Field(self.path, "string" if self.is_text else "int", at=self.at, aliases=self.aliases)


@dataclass(frozen=True)
class Condition:
    """A condition on a field, in ``source.check`` or in a ``where``.

    A value meets it if it is within ``low`` and ``high``, among ``allowed``, not among ``excluded``, begins with
    ``prefix``, and ``absent`` is false. Bounds are inclusive; for a decimal they are integers at the field's scale.

    A missing or null field meets it unless it is ``required``.
    """

    field: Field
    required: bool = True
    low: int | float | None = None
    high: int | float | None = None
    allowed: tuple[str | int | bool, ...] | None = None
    excluded: tuple[str | int | bool, ...] = ()
    prefix: str | None = None
    absent: bool = False


@dataclass(frozen=True)
class ZoneRules:
    """The TZif file of a zone in one ``version`` of tzdata. It applies from ``since_ms`` on; None means always."""

    version: str
    tzif: bytes = dataclass_field(repr=False)
    since_ms: int | None = None


@dataclass(frozen=True)
class Zone:
    """A time zone. Each of its ``rules`` replaces those before it. Only names count when zones are compared."""

    name: str
    rules: tuple[ZoneRules, ...] = dataclass_field(compare=False)


@dataclass(frozen=True)
class Window:
    """Tumbling windows on the clock of a ``zone``, or of UTC. ``text`` describes them as the pipeline file does.

    Without ``months``, a window is due every ``length_ms`` on that clock, one of them ``anchor_ms`` after the start of
    1970. With ``months``, one is due ``anchor_ms`` after the start of month ``anchor_month`` of 1970 (0 is January),
    and ``length_ms`` is only an upper limit.
    """

    length_ms: int
    months: int = 0
    anchor_ms: int = 0
    anchor_month: int = 0
    zone: Zone | None = None
    text: str = dataclass_field(default="", compare=False)

    @property
    def is_fixed(self) -> bool:
        """Whether every window lasts exactly ``length_ms``."""
        return not self.months and self.zone is None

    @property
    def longest_ms(self) -> int:
        """An upper limit for the length of a window. Since 1970, no clock was set back by more than 7 hours."""
        return self.length_ms + (min(self.length_ms, 7 * 3_600_000) if self.zone else 0)

    def sets_kept_ms(self, horizon_ms: int) -> int:
        """How long sets of distinct values are kept after a window's end: one more window, and at least the horizon."""
        return max(self.length_ms, horizon_ms)

    @property
    def zone_name(self) -> str:
        """The name of the zone."""
        return self.zone.name if self.zone else "UTC"

    @property
    def rules(self) -> tuple[ZoneRules, ...]:
        """The rules of the zone; none for UTC."""
        return self.zone.rules if self.zone else ()

    @property
    def identity(self) -> int | str:
        """A JSON value that tells these windows from others, also from those before a change of rules."""
        if self == Window(self.length_ms):
            return self.length_ms
        changes = (f"{rules.version}@{rules.since_ms}" for rules in self.rules[1:])
        parts = (self.length_ms, self.months, self.anchor_ms, self.anchor_month, self.zone_name, *changes)
        return " ".join(map(str, parts))


@dataclass(frozen=True)
class Measure:
    """What an aggregate computes from a field, besides the count. Results have it as ``{kind: {field name: …}}``."""

    kind: MeasureKind
    field: Field

    @property
    def traits(self) -> Traits:
        """The description of its kind. Raises KeyError if the kind is unknown."""
        return TRAITS[self.kind]

    @property
    def members(self) -> tuple[str, ...]:
        """The members of outputs in which it appears."""
        return (self.kind, self.traits.time_member) if self.traits.time_member else (self.kind,)

    @property
    def holds_text(self) -> bool:
        """Whether outputs have a text from a record, which may be of any length."""
        return self.traits.pick is not None and self.field.type == "string"


PathUses = frozenset[tuple[tuple[str | int, ...], str]]
"""Paths into a value, each with a label for what it is used as, such as the sums of one aggregate."""


@dataclass(frozen=True)
class Format:
    """How the values of records are read: as JSON, as CloudEvents, by the user's ``function`` at
    ``package.module:name``, or with schemas (docs/contracts/formats.md).

    With a ``registry``, each value begins with the id of its schema. Otherwise all have the one ``schema``; for
    Protobuf, ``message`` names one of its messages, or is None for the first.

    The rest follows from the whole pipeline, so that a part of its fields is read in the same way:

    - ``uses``: its paths. They choose between an Avro field's name and its aliases.
    - ``names``: the members in these paths. A draft has only names.
    - ``time_names``: the members in which Kafka Connect's integers for times are timestamps; None for all.
    - ``topic_at``: where a record has the topic that it was produced to, which gives its subject.
    - ``reads_keys``: whether Kafka keys in the wire format are decoded.
    """

    kind: Literal["json", "cloudevents", "function", "avro", "protobuf", "json-schema"]
    function: str = ""
    registry: Registry | None = None
    schema: Schema | None = None
    message: str | None = None
    names: frozenset[str] = dataclass_field(default=frozenset(), compare=False)
    time_names: frozenset[str] | None = dataclass_field(default=frozenset(), compare=False)
    topic_at: Place = dataclass_field(default=Place("topic"), compare=False)
    reads_keys: bool = dataclass_field(default=False, compare=False)
    uses: PathUses = dataclass_field(default=frozenset(), compare=False)


@dataclass(frozen=True)
class CloudEvents:
    """How CloudEvents are read. It follows from the whole pipeline, so that a part of its fields is read alike.

    - ``numbers``, ``booleans``: the attributes that it reads as such. In a header, their texts stand for these types.
    - ``names_base64``: whether it reads ``data_base64`` itself, which then does not stand for ``data``.
    - ``names_headers``: whether it reads ``ce_`` headers itself. Any value with a ``specversion`` is then an event.
    - ``data_members``: the members of ``data`` that it reads. They tell an event from data that looks like one.
    """

    numbers: frozenset[str] = dataclass_field(default=frozenset(), compare=False)
    booleans: frozenset[str] = dataclass_field(default=frozenset(), compare=False)
    names_base64: bool = False
    names_headers: bool = dataclass_field(default=False, compare=False)
    data_members: frozenset[str] = dataclass_field(default=frozenset(), compare=False, repr=False)


@dataclass(frozen=True)
class Input:
    """A column of the table that a transform gets.

    If it ``is_array``, the items have the type of ``field``, or are objects of which ``each`` is read.
    """

    field: Field
    is_array: bool = False
    each: tuple[Input, ...] = ()

    @property
    def found(self) -> Field:
        """The field that a format has to find."""
        return replace(self.field, type="any", scale=0, rounding=None) if self.is_array else self.field


@dataclass(frozen=True)
class Transform:
    """The user's function at ``package.module:name`` that makes events of records, and what it reads of them."""

    function: str
    inputs: tuple[Input, ...]

    @cached_property
    def reads_arrays(self) -> bool:
        """Whether it needs whole arrays, which formats give only in documents."""
        return any(one.is_array for one in self.inputs)


@dataclass(frozen=True)
class Aggregate:
    """A count and measures per key, in tumbling windows of ``window_ms``, of records that meet ``where``.

    ``others`` are its measures besides ``sums``. Ask :attr:`measures` for all. ``calendar`` replaces ``window_ms`` if
    the windows have months, a zone or an anchor. Ask :attr:`window`.
    """

    name: str
    key: tuple[Field, ...]
    sums: tuple[Field, ...]
    window_ms: int
    where: tuple[Condition, ...] = ()
    others: tuple[Measure, ...] = ()
    calendar: Window | None = None

    @cached_property
    def window(self) -> Window:
        """Its windows."""
        return self.calendar or Window(self.window_ms)

    @cached_property
    def measures(self) -> tuple[Measure, ...]:
        """Its measures, in the order of results."""
        return (*(Measure("sum", field) for field in self.sums), *self.others)

    @cached_property
    def with_sets(self) -> tuple[Measure, ...]:
        """Its measures that keep sets of values."""
        return tuple(measure for measure in self.others if measure.traits.keeps_set)

    @cached_property
    def measured(self) -> tuple[Field, ...]:
        """The fields of its measures, each once."""
        return tuple(dict.fromkeys(measure.field for measure in self.measures))


@dataclass(frozen=True)
class SourceTopic:
    """A topic of a pathway that a job reads.

    ``relay`` is the topic to which a relay copies it, or None if the job reads ``topic`` itself. ``topic`` is None for
    copies of topics that the pathway no longer lists; the copies' headers name their topic.
    """

    pathway: str
    topic: str | None
    relay: str | None = None


@dataclass(frozen=True)
class Spec:
    """What decoding, deduplication, combining and windows need to know about a pipeline.

    - ``max_ahead_ms``: how far an event time may be ahead of the record's Kafka timestamp.
    - ``max_value_bytes``: the largest value accepted.
    - ``buckets``: the number of buckets into which keys and event ids are hashed.
    - ``decode``: import path ``package.module:name`` of the user's decode function.
    - ``event_id``: the fields that identify an event. Without them, the record's origin does.
    - ``where``: records that fail one of these conditions are filtered for all aggregates.
    - ``lenient``: whether other spellings of a value are accepted, such as ``"40"`` for an int.
    - ``max_copy_bytes``, ``max_result_bytes``: the size limits of clean records and of results, if they need checking.
    - ``schemas``: the format, if it is one with schemas. To read values, ask :attr:`format`.
    - ``horizon_ms``: ``source.horizon``. See also :meth:`sets_kept_ms`.
    - ``transform``: makes events of records. All rules about fields then apply to these events.
    - ``takes_empty_ids``: whether an empty event id is valid, as in the releases up to 0.3.0. It is no setting.
    - ``cloudevents``: set if records are CloudEvents, and no function of the user decodes them.
    - ``parses_first``: whether a bad value is rejected whatever its envelope is, as up to 0.6.0. It is no setting.
    """

    aggregates: tuple[Aggregate, ...]
    event_time: EventTime
    max_ahead_ms: int
    max_value_bytes: int
    buckets: int
    decode: str | None = None
    event_id: tuple[Field, ...] = ()
    checks: tuple[Condition, ...] = ()
    where: tuple[Condition, ...] = ()
    lenient: bool = False
    max_copy_bytes: int | None = None
    max_result_bytes: int | None = None
    schemas: Format | None = None
    horizon_ms: int = 3_600_000
    transform: Transform | None = None
    takes_empty_ids: bool = dataclass_field(default=False, repr=False, compare=False)
    cloudevents: CloudEvents | None = None
    parses_first: bool = dataclass_field(default=False, repr=False, compare=False)

    @property
    def format(self) -> Format:
        """How values are read."""
        if self.cloudevents is not None:
            return Format("cloudevents")
        return self.schemas or (Format("function", self.decode) if self.decode else Format("json"))

    @property
    def reads_envelopes(self) -> bool:
        """Whether verdicts depend on the key, the headers, the topic or the partition."""
        if self.cloudevents is not None or self.format.registry is not None:
            return True
        return any(field.place.kind != "value" for field in self.used)

    @property
    def may_wait(self) -> bool:
        """Whether decoding may raise :class:`surecount.errors.Retry`."""
        return bool(self.decode or self.transform or self.format.registry)

    @cached_property
    def timestamp_units(self) -> dict[tuple[str | int, ...], TimeUnit]:
        """The paths in a value at which a timestamp of Avro or Protobuf is an integer, with its unit.

        Anywhere else it is a text.
        """
        numeric = [field for field in self.used if field.type in ("int", "decimal", "float")]
        units: dict[Place, TimeUnit] = {field.place: "ms" for field in numeric}
        if self.event_time.field is not None and not self.event_time.is_text:
            units |= dict.fromkeys(self.event_time.field.places, self.event_time.unit)
        return {place.parts: unit for place, unit in units.items() if place.kind == "value"}

    def needs(self, aggregates: Iterable[Aggregate]) -> tuple[tuple[Field, ...], tuple[Field, ...]]:
        """Return the required and the optional fields of a record that counts in these aggregates.

        Each field is there once, in the order of validation: event time, keys and measures, event id, checks.
        """
        time = self.event_time.field
        fields = [(time, True)] if time else []
        fields += [(field, not field.optional) for one in aggregates for field in (*one.key, *one.measured)]
        fields += [(field, True) for field in self.event_id]
        fields += [(check.field, check.required) for check in self.checks]
        required = dict.fromkeys(field for field, is_required in fields if is_required)
        return tuple(required), tuple(dict.fromkeys(field for field, _ in fields if field not in required))

    @cached_property
    def fields(self) -> tuple[Field, ...]:
        """The fields that a record must have if it counts in all aggregates. The event time is the first."""
        return self.needs(self.aggregates)[0]

    @cached_property
    def optional(self) -> tuple[Field, ...]:
        """The fields that such a record may lack. If present, they are checked."""
        return self.needs(self.aggregates)[1]

    @cached_property
    def filters(self) -> tuple[Condition, ...]:
        """The conditions of all ``where`` lists: the source's, then each aggregate's."""
        return (*self.where, *(condition for aggregate in self.aggregates for condition in aggregate.where))

    @cached_property
    def envelope_filters(self) -> tuple[tuple[Condition, ...], ...]:
        """For each aggregate, the conditions on key, headers, topic and partition: the source's, and its own.

        It is empty unless these alone can exclude a record from all aggregates.
        """
        filters = tuple(
            tuple(condition for condition in (*self.where, *aggregate.where) if condition.field.place.kind != "value")
            for aggregate in self.aggregates
        )
        return filters if all(filters) and not self.parses_first else ()

    @cached_property
    def named(self) -> tuple[Field, ...]:
        """Each field that the pipeline names, once."""
        inputs = [one.found for one in self.transform.inputs] if self.transform else []
        return tuple(dict.fromkeys((*self.fields, *self.optional, *(one.field for one in self.filters), *inputs)))

    @cached_property
    def used(self) -> tuple[Field, ...]:
        """Each field that a format has to find: the named ones, and their alternatives."""
        alternatives = [alternative for field in self.named for alternative in field.alternatives]
        return tuple(dict.fromkeys((*self.named, *alternatives)))

    @cached_property
    def has_time_column(self) -> bool:
        """Whether a transform gets :data:`TIME_COLUMN`. It would hide a field of that name, which goes first."""
        return all(TIME_COLUMN not in (field.name, field.place.name) for field in self.named)

    @cached_property
    def id_texts(self) -> tuple[Field, ...]:
        """If there are such fields, and all are empty, a record lacks its event id.

        Beside a field that is named as a CloudEvent's id, the others only qualify it, and may be empty.
        """
        deciding = tuple(field for field in self.event_id if field.name in ("id", "ce_id")) or self.event_id
        if self.takes_empty_ids or any(field.type != "string" for field in deciding):
            return ()
        return deciding

    @cached_property
    def narrow(self) -> frozenset[str]:
        """The columns (:attr:`Field.column`) of int keys and ids. An int field of these is limited to 64 bits."""
        keys = [field for aggregate in self.aggregates for field in aggregate.key]
        return frozenset(field.column for field in (*keys, *self.event_id) if field.type == "int")

    def sets_kept_ms(self, name: str) -> int:
        """:meth:`Window.sets_kept_ms` for the aggregate with this name. The horizon if there is no such aggregate."""
        aggregate = self.by_name.get(name)
        return aggregate.window.sets_kept_ms(self.horizon_ms) if aggregate else self.horizon_ms

    @cached_property
    def by_name(self) -> dict[str, Aggregate]:
        """The aggregates by name."""
        return {aggregate.name: aggregate for aggregate in self.aggregates}
