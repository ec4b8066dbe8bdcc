"""The reference reader: the rules of docs/contracts/records.md and fields.md, implemented independently of the jobs.

It judges one record at a time, and is complete but slow. ``fast_json`` takes most valid records before.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, lru_cache
from itertools import chain, repeat
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from surecount.audit.records import reasons
from surecount.audit.records.conditions import failure
from surecount.audit.records.event_times import EventTimes
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.strict_json import WHITE_SPACE, Object, parse
from surecount.audit.records.values import MISTYPED, EpochTime, ValueType, type_of
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.spec import Condition, Field, Place, Spec

MAX_DEPTH = 200
MAX_ENVELOPE_BYTES = 4 << 20
BYTE_ORDER_MARK = b"\xef\xbb\xbf"
MISSING = object()

Parts = tuple[str | int, ...]
_STRING = re.compile(rb'"[^"\\]*+(?:\\.[^"\\]*+)*+(?:"|\\?\Z)', re.DOTALL)
_ESCAPE = re.compile(rb"\\.", re.DOTALL)
_MARKS = b'{[}]"'
_STEPS = bytes.maketrans(_MARKS, np.array([1, 1, -1, -1, 0], np.int8).tobytes())
_NO_MARKS = bytes(range(256)).translate(None, _MARKS)
_MARKS_AT_ONCE = 1 << 16


class Row(NamedTuple):
    """A record that is not rejected.

    - ``time``: its event time in ms
    - ``values``: the exact values of :attr:`Reader.kept`; None for nulls, and for fields that the record does not need
    - ``wanted``: for each aggregate, whether the record meets its ``where``
    """

    time: int
    values: tuple[Any, ...]
    wanted: tuple[bool, ...]


FILTERED = Row(NEVER, (), ())
"""A record that no aggregate wants."""


class Envelope(NamedTuple):
    """The parts of a Kafka record besides its value. With ingest, topic and partition are those of its origin.

    ``size`` is that of key and headers, as docs/contracts/records.md counts it.
    """

    key: bytes | None = None
    headers: Mapping[str, str | bytes | None] = {}
    topic: str = ""
    partition: int = 0
    size: int = 0

    def at(self, place: Place) -> object:
        """The text or the int at a place, None, or ``MISSING``. Raises RejectedError."""
        part = self.headers.get(str(place.parts[0]), MISSING) if place.kind == "header" else getattr(self, place.kind)
        return _text(part) if isinstance(part, bytes) else part


NO_ENVELOPE = Envelope()


class Slot(NamedTuple):
    """Where a field is, and its type. ``parts`` is its path in the value; None if it is in the envelope."""

    place: Place
    parts: Parts | None
    type: ValueType
    aliases: tuple[Slot, ...] = ()


class Reader:
    """Reads the fields that a pipeline uses, and checks them.

    With ``dotted``, a path is split at each dot: so the columns of a batch function are nested.
    """

    def __init__(self, spec: Spec, *, dotted: bool = False) -> None:
        self.spec = spec
        counted = [field for aggregate in spec.aggregates for field in (*aggregate.key, *aggregate.measured)]
        self.kept = tuple(dict.fromkeys([*counted, *spec.event_id]))
        """The fields of keys, sums and the event id."""
        self.event_times = EventTimes(spec)

        def slot(field: Field, *, is_epoch: bool = False) -> Slot:
            place, is_in_value = field.place, field.place.kind == "value"
            how = {"lenient": spec.lenient or not is_in_value, "narrow": field.column in spec.narrow}
            parts = tuple(place.name.split(".")) if dotted else place.parts
            kind = EpochTime(field, **how) if is_epoch else type_of(field, **how)
            return Slot(place, parts if is_in_value else None, kind, tuple(map(slot, field.alternatives)))

        self.slots = {field: slot(field) for field in spec.used}
        time = spec.event_time.field
        self.time_slot = None if time is None else slot(time, is_epoch=not spec.event_time.is_text)
        self.paths = {slot.parts for slot in self.slots.values() if slot.parts is not None}
        self.envelope_places = {slot.place for slot in self.slots.values() if slot.parts is None}
        self._reads_key_or_header = any(
            place.kind == "key" or (place.kind == "header" and not place.name.startswith("surecount."))
            for place in self.envelope_places
        )
        self.needs = lru_cache(maxsize=1024)(self._needs)

    @cached_property
    def needs_of_each(self) -> list[list[tuple[Field, Slot, bool]]]:
        """For each aggregate, what a record needs that counts only there."""
        numbers = range(len(self.spec.aggregates))
        return [self._needs(tuple(other == number for other in numbers)) for number in numbers]

    def _needs(self, wanted: tuple[bool, ...]) -> list[tuple[Field, Slot, bool]]:
        """The fields besides the event time that a record needs, in order, and whether each is required."""
        aggregates = [aggregate for aggregate, wants in zip(self.spec.aggregates, wanted, strict=True) if wants]
        required, optional = self.spec.needs(aggregates)
        # The event time may be a key, a sum or a checked field, too. It is then read once more, by that type.
        others = {field for aggregate in aggregates for field in (*aggregate.key, *aggregate.measured)}
        others |= {*self.spec.event_id, *(check.field for check in self.spec.checks)}
        return [(field, self.slots[field], field in required) for field in (*required, *optional) if field in others]

    def is_unreadable(self, envelope: Envelope) -> bool:
        """Whether the pipeline reads the key or a producer's header, and key and headers are too large for that."""
        return self._reads_key_or_header and envelope.size > MAX_ENVELOPE_BYTES

    def parse(self, value: bytes) -> Object:
        """Parse a JSON object. Raises RejectedError if it is invalid, nests too deeply, or holds NaN or an infinity."""
        if not isinstance(record := self.parse_any(value), Object):
            raise RejectedError(reasons.NOT_AN_OBJECT)
        return record

    def parse_any(self, value: bytes) -> object:
        """As :meth:`parse`, for any JSON value."""
        if self.spec.lenient:
            value = value.removeprefix(BYTE_ORDER_MARK)
        if not value.strip(WHITE_SPACE.encode()):
            raise RejectedError(reasons.EMPTY)
        text = _text(value)
        if is_too_deep(value):
            raise RejectedError(reasons.NESTING_TOO_DEEP)
        document = parse(text)
        if document is None:
            raise RejectedError(reasons.NOT_JSON)
        if not document.finite:
            raise RejectedError(reasons.NOT_FINITE)
        return document.value

    def find_all(self, record: Mapping[str, object]) -> dict[Parts, object]:
        """What a parsed record has at each used path. Raises RejectedError if it names one twice."""
        return {parts: find(record, parts) for parts in self.paths}

    def read(
        self,
        record: Mapping[str, object],
        timestamp_ms: int,
        envelope: Envelope = NO_ENVELOPE,
        event: Mapping[str, object] | None = None,
    ) -> Row:
        """Judge a parsed record with its Kafka timestamp, or an ``event`` of it. Raises RejectedError."""
        at_path = self.find_all(record)

        def in_record(slot: Slot) -> object:
            return envelope.at(slot.place) if slot.parts is None else at_path[slot.parts]

        def exact(slot: Slot, *, required: bool = False) -> Any:
            if event and slot.parts is not None and slot.place.name in event:
                value = event[slot.place.name]
            else:
                value = first_present(in_record(slot), map(in_record, slot.aliases), slot.type)
            if value is MISTYPED:
                raise RejectedError(reasons.MISTYPED_FIELD)
            converted = None if value is None or value is MISSING else slot.type.read(value)
            converted = slot.type.default if converted is None else converted
            if converted is None and required:
                raise RejectedError(reasons.MISSING_FIELD if value is MISSING else reasons.NULL_FIELD)
            return converted

        def meets(conditions: Sequence[Condition]) -> bool:
            return not any(failure(condition, exact(self.slots[condition.field])) for condition in conditions)

        spec = self.spec
        wanted = tuple(meets(aggregate.where) for aggregate in spec.aggregates) if meets(spec.where) else ()
        if not any(wanted):
            return FILTERED
        written_time = self.time_slot and exact(self.time_slot, required=True)
        values = {field: exact(slot, required=required) for field, slot, required in self.needs(wanted)}
        if {values[field] for field in spec.id_texts} == {""}:
            raise RejectedError(reasons.MISSING_FIELD)
        for check in spec.checks:
            if reason := failure(check, values[check.field]):
                raise RejectedError(reason)
        return Row(self.event_times.read(written_time, timestamp_ms), tuple(map(values.get, self.kept)), wanted)


def first_present(own: object, of_aliases: Iterable[object], kind: ValueType) -> object:
    """The value of a field, or else the first of its aliases that is neither missing nor null."""
    for value in chain([own], of_aliases):
        if value is not MISSING and not kind.is_null(value):
            return value
    return own


def is_too_deep(text: bytes) -> bool:
    """Whether a text, JSON or not, has more than ``MAX_DEPTH`` arrays and objects open at once."""
    if text.count(b"{") + text.count(b"[") <= MAX_DEPTH:
        return False
    # Without an escaped quote, the quotes alone tell where strings are.
    if b'\\"' in text:
        text = _without_escapes(text)
    steps = np.frombuffer(text.translate(_STEPS, _NO_MARKS), np.int8)
    depth, is_in_string = 0, False
    for at in range(0, len(steps), _MARKS_AT_ONCE):
        some = steps[at : at + _MARKS_AT_ONCE]
        in_string = np.logical_xor.accumulate(some == 0) ^ is_in_string
        depths = (some * ~in_string).cumsum()
        if depth + depths.max() > MAX_DEPTH:
            return True
        depth, is_in_string = depth + depths[-1], in_string[-1]
    return False


def _without_escapes(text: bytes) -> bytes:
    """Escapes are far fewer than strings. But outside of a string, a backslash escapes nothing."""
    pieces = _ESCAPE.split(text)
    quotes_before = np.cumsum([*map(bytes.count, pieces[:-1], repeat(b'"'))])
    return b"".join(pieces) if (quotes_before % 2).all() else _STRING.sub(b"", text)


def child(parent: object, part: str | int) -> object:
    """The member or item of a value; ``MISSING`` or ``MISTYPED`` if it has none. All that is inside null is null."""
    if parent is None or parent is MISSING:
        return parent
    if isinstance(part, str):
        return parent.get(part, MISSING) if isinstance(parent, dict | Mapping) else MISTYPED
    if not isinstance(parent, list | tuple):
        return MISTYPED
    return parent[part] if part < len(parent) else MISSING


def find(value: object, parts: Parts) -> object:
    """The value at a path. Raises RejectedError if the record names the field or one of its parents twice."""
    for part in parts:
        if isinstance(value, Object) and part in value.duplicate_names:
            raise RejectedError(reasons.DUPLICATE_FIELD)
        value = child(value, part)
    return value


def _text(data: bytes) -> str:
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError as error:
        raise RejectedError(reasons.INVALID_UTF8) from error
