"""Find the fields and enum symbols that a pipeline names, and its schemas lack."""

from __future__ import annotations

import difflib
from collections.abc import Collection, Iterator, Sequence

from surecount.engine.decoding.encodings.avro_schema import compile_schema
from surecount.feed.encoders import avro
from surecount.feed.encoders.protobuf import Messages
from surecount.feed.encoders.types import Declared, Type
from surecount.model.config import dates
from surecount.model.registry.schemas import InvalidSchemaError, Schema
from surecount.model.spec import SCHEMA_MEMBER, UNDECIDED, Field, Spec


def misfits(spec: Spec, schemas: Sequence[Schema], name: str) -> Iterator[str]:
    """Yield a text for each name that none of the schemas has, and for a local event time that is read as UTC.

    Raises SurecountError if a schema does not compile.
    """
    roots = [Declared(root) for schema in schemas for root in _roots(schema, spec)]
    if not roots:
        return
    for schema in schemas if spec.format.kind == "avro" else ():
        doubts: list[str] = []
        try:
            compile_schema(schema, spec.format, warn=doubts.append)
        except InvalidSchemaError as error:
            yield f"records of {name} are rejected: {error.message}"
        yield from (f"in {name}, {doubt}" for doubt in doubts)

    def types(field: Field) -> list[Type]:
        declared = [root.find(place.parts) for root in roots for place in field.places]
        return [place.type for place in declared if place is not None]

    # A transform may compute all other fields.
    fields = [one.field for one in spec.transform.inputs] if spec.transform else spec.named
    for field in {one.place: one for one in fields if one.place.kind == "value"}.values():
        if not types(field):
            paths = {".".join(path) for root in roots for path, _ in root.fields()}
            yield f"{name} has no field {field.place.name!r}{_similar(field.place.name, paths)}"
    time = spec.event_time
    if time.field is not None and not spec.transform:
        yield from _of_event_time(spec, types(time.field), name)
    for condition in () if spec.transform else (*spec.filters, *spec.checks):
        place = condition.field.place
        # The other types of a topic may be in other subjects.
        if place.kind != "value" or (place.parts == (SCHEMA_MEMBER,) and spec.format.registry):
            continue
        if {one.kind for one in types(condition.field)} == {"enum"}:
            symbols = {symbol for one in types(condition.field) for symbol in one.symbols}
            for value in map(str, (*(condition.allowed or ()), *condition.excluded)):
                if value not in symbols:
                    yield f"{name} has no symbol {value!r} in {condition.field.name!r}{_similar(value, symbols)}"


def _of_event_time(spec: Spec, types: Sequence[Type], name: str) -> Iterator[str]:
    if any(one.unit == "day" and (one.kind == "time" or one.is_local) for one in types):
        if spec.event_time.date_zone == UNDECIDED:
            yield f"records of {name} are rejected: their event time is a date; set its zone in source.event_time"
        return
    # Protobuf's DateTime says in each value whether it has a zone.
    is_local = spec.format.kind == "avro" and any(one.is_local for one in types)
    if is_local and (warning := dates.read_as_utc(spec, f"a local time in {name}")):
        yield warning


def _roots(schema: Schema, spec: Spec) -> list[Type]:
    """The types that a record may have. JSON may have any field, whatever its schema says."""
    if schema.kind == "avro":
        return avro.types_as_read(schema, spec.format.names, every_name=True)
    if schema.kind != "protobuf":
        return []
    messages = Messages(schema)
    names: list[str | None] = [*messages.indexes] if spec.format.registry else [spec.format.message]
    return [messages.type_of(messages.named(name)) for name in names]


def _similar(text: str, known: Collection[str]) -> str:
    spellings = {one.lower(): one for one in known}
    return "".join(
        f"; did you mean {spellings[one]!r}?" for one in difflib.get_close_matches(text.lower(), spellings, 1)
    )
