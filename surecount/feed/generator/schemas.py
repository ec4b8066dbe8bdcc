"""Fit generated events to an Avro or Protobuf schema. They are made as JSON, and then encoded."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

import numpy as np

from surecount.engine.fields import reasons
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder, encoder_of
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.types import Declared, Type, declared
from surecount.feed.generator import bad
from surecount.feed.generator.field_types import Value, spot
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import Plan, plan
from surecount.feed.generator.shapes import Shape
from surecount.model import spec
from surecount.model.config import Pipeline
from surecount.model.config.conditions import Check
from surecount.model.config.describe import field_text
from surecount.model.registry.schemas import PREFIX_BYTES

_HOLDS: dict[spec.FieldType, tuple[str, ...]] = {
    "string": ("string", "enum"),
    "bool": ("bool",),
    "int": ("int", "decimal", "time"),
    "decimal": ("decimal", "string", "float"),
    "float": ("float", "decimal"),
}
"""The types of a schema that keep the generated values of a field."""
_KEPT_REASONS = {
    bad.FILTERED, reasons.TOMBSTONE, reasons.BELOW_MINIMUM, reasons.ABOVE_MAXIMUM, reasons.NOT_ALLOWED,
    reasons.EVENT_TIME_NEGATIVE, reasons.EVENT_TIME_UNIT, reasons.EVENT_TIME_AHEAD,
}  # fmt: skip
"""Bad JSON records with these reasons have the same reason in any format."""
_WIRE_KINDS = (
    bad.Kind("no schema id", reasons.NOT_WIRE_FORMAT, bad.Sample.json),
    # No registry gives the id 0.
    bad.Kind("unknown schema", reasons.UNKNOWN_SCHEMA, lambda sample: bytes(PREFIX_BYTES) + sample.json()),
)
_HINT = "write records with `surecount send` instead, or correct the pipeline file"
_TRIED = 200


def encoder_for(pipeline: Pipeline, options: Options) -> Encoder | None:
    """Return the encoder of a run: that of the first topic, for all topics. Raises SurecountError."""
    if options.spool is not None and pipeline.source.schemas is not None:
        raise SurecountError(
            f'events go to a spool as JSON Lines, but {pipeline.name} has format = "{pipeline.source.format}"',
            "leave --spool out",
        )
    return encoder_of(pipeline, pipeline.first_topic, options.writing, fills=True)


def plan_of(pipeline: Pipeline, options: Options, now_ms: int) -> Plan:
    """Plan a run as ``generate`` does."""
    return plan_for(pipeline, options, now_ms, encoder_for(pipeline, options))


def plan_for(pipeline: Pipeline, options: Options, now_ms: int, encoder: Encoder | None) -> Plan:
    """Plan a run whose events fit the schema. Raises SurecountError if their counts and sums would not be known."""
    data = pipeline.spec()
    if data.event_time.unit == "d":
        raise SurecountError("event times in days cannot be generated", _HINT)
    for field in data.named:
        if field.is_base64 or field.place.parts == (spec.SCHEMA_MEMBER,):
            raise SurecountError(f"{field_text(field)} cannot be generated", _HINT)
    if encoder is None or encoder.kind == "json-schema":
        return plan(pipeline, options, now_ms)
    places = {
        field: Declared(encoder.type).find(field.place.parts) for field in data.named if field.place.kind == "value"
    }
    checks = [check for field, place in places.items() for check in _checks(data, field, place, encoder.name)]
    source = pipeline.source.model_copy(update={"lenient": False, "check": [*pipeline.source.check, *checks]})
    run = plan(pipeline.model_copy(update={"source": source}), options, now_ms)
    present = {spot(field): (field, place) for field, place in places.items() if place is not None}
    blanks = {name: _blank(place) for name, (field, place) in present.items() if not _is_nullable(encoder.type, field)}
    symbols = {name: place.type.symbols for name, (_, place) in present.items() if place.type.kind == "enum"}
    run = replace(run, shapes=tuple(filter(None, (_fitted(shape, blanks, symbols) for shape in run.shapes))))
    _check_filters(run, blanks, encoder.name)
    for text in Layout(run, options.seed).values(np.arange(min(run.events, _TRIED))):
        _written(encoder.body, text, encoder.name)
    return run


def _checks(data: spec.Spec, field: spec.Field, place: Declared | None, name: str) -> Iterator[Check]:
    """Yield checks that limit a field to the values which the schema has room for."""
    path = [*field.place.parts]
    if place is None:
        if field in data.fields:
            raise SurecountError(f"{name} has no field {field.place.name}, so every event would be rejected", _HINT)
        yield Check(path=path, exists=False)
        return
    type_ = place.type
    if not _holds(data, field, place):
        raise SurecountError(
            f"{field.place.name} cannot be generated: the pipeline reads it as {field.type}, and {name} has the type "
            f"{'date' if type_.kind == 'time' and type_.unit == 'day' else type_.kind}",
            _HINT,
        )
    if type_.kind == "enum":
        yield Check(path=path, type="string", one_of=[*type_.symbols], required=False)
    elif type_.kind == "int" and field.type == "int" and field in data.event_id:
        yield Check(path=path, type="int", min=type_.bounds[0], max=type_.bounds[-1])


def _holds(data: spec.Spec, field: spec.Field, place: Declared) -> bool:
    type_, time = place.type, data.event_time
    if type_.kind == "time" and time.field is not None and field.place == time.field.place:
        return type_.unit != "day" and time.format is None and not (type_.is_local and time.is_text)
    if field.type == "any" or type_.kind == "union" or (data.lenient and type_.kind == "string"):
        return True
    is_rounded = field.type == "decimal" and type_.size == 4 and type_.kind == "float"
    return type_.kind in _HOLDS[field.type] and not is_rounded and not (field.type == "int" and type_.scale)


def _is_nullable(root: Type, field: spec.Field) -> bool:
    """Whether a field may be null, or missing, inside a parent that is there."""
    parent = Declared(root).find(field.place.parts[:-1])
    assert parent is not None
    if parent.type.kind in ("array", "map"):
        return declared(parent.type.inner[0]).is_optional
    place = Declared(parent.type).at(field.place.parts[-1])
    return place is None or place.is_optional


def _fitted(shape: Shape, blanks: dict[str, Value], symbols: dict[str, tuple[str, ...]]) -> Shape | None:
    """Leave out the nulls and the symbols that the schema lacks; None if no symbol fails a filter as it should."""
    domains = dict(shape.domains)
    for name in domains.keys() & symbols.keys():
        if (allowed := domains[name].allowed) is not None:
            domains[name] = replace(domains[name], allowed=tuple(value for value in allowed if value in symbols[name]))
    is_possible = all(domain.allowed != () for domain in domains.values())
    return replace(shape, domains=domains, nullable=shape.nullable.difference(blanks)) if is_possible else None


def _blank(place: Declared) -> Value:
    """The value that a field has if it cannot be missing, and an event leaves it out."""
    blanks: dict[str, Value] = {"string": "", "bool": False}
    return place.type.symbols[0] if place.type.symbols else blanks.get(place.type.kind, 0)


def _check_filters(run: Plan, blanks: dict[str, Value], name: str) -> None:
    """Refuse a filter that would treat the blank value of a field otherwise than its absence."""
    for condition in run.spec.filters:
        where = spot(condition.field)
        lacking = [shape for shape in run.shapes if where not in shape.domains]
        if where not in blanks or all(shape.contains(condition.field.place) for shape in lacking):
            continue
        if (blanks[where] in run.domains[where].meeting(condition)) == condition.required:
            raise SurecountError(
                f"the filter on {condition.field.name} needs events without that field, but {name} always has it", _HINT
            )


def _written(write: Callable[[bytes], bytes], text: bytes, name: str) -> bytes:
    try:
        return write(text)
    except MisfitError as error:
        raise SurecountError(f"a generated event does not fit {name}: {error.message}", _HINT) from error


def encoded(encoder: Encoder | None, texts: list[bytes]) -> list[bytes]:
    """Return the values of events."""
    return texts if encoder is None else [_written(encoder, text, encoder.name) for text in texts]


def kinds_for(encoder: Encoder | None, layout: Layout, of_json: tuple[bad.Kind, ...]) -> tuple[bad.Kind, ...]:
    """Return the kinds of bad records in the encoder's format."""
    if encoder is None:
        return of_json
    wire = _WIRE_KINDS if encoder.prefix else ()

    def written(kind: bad.Kind) -> bad.Kind:
        return replace(kind, make=lambda sample: None if (text := kind.make(sample)) is None else encoder(text))

    if encoder.kind == "json-schema":
        return (*map(written, of_json), *wire)
    malformed = reasons.NOT_AVRO if encoder.kind == "avro" else reasons.NOT_PROTOBUF
    own = [bad.Kind("a byte too many", malformed, lambda sample: encoder(sample.json()) + b"\xff")]
    if layout.time.field is not None and layout.time.field.place.kind == "value":  # so the value is not empty
        own.append(bad.Kind("cut off", malformed, lambda sample: encoder(sample.json())[:-1]))
    own += [replace(kind, make=lambda _: bytes(bad.HUGE_BYTES)) for kind in of_json if kind == bad.HUGE]
    kept = [written(kind) for kind in of_json if kind.reason in _KEPT_REASONS or kind.needs in ("header", "kafka key")]
    return (*(kind for kind in kept if _fits(kind, layout)), *own, *wire)


def _fits(kind: bad.Kind, layout: Layout) -> bool:
    try:
        kind.sample(layout, 0)
    except MisfitError:
        return False
    return True
