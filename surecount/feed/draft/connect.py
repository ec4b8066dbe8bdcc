"""Recognize the records of Kafka Connect's JSON converter, and the changes of Debezium."""

from __future__ import annotations

import json
from base64 import b64decode
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from surecount.engine.decoding.encodings.avro_schema import CONNECT_TIMES
from surecount.engine.decoding.encodings.avro_schema import Type as AvroType
from surecount.engine.decoding.encodings.avro_values import first_value
from surecount.engine.fields.reasons import RejectedError
from surecount.feed.draft.columns import Column, Value, text_of
from surecount.feed.encoders import avro
from surecount.feed.encoders.types import Declared, Type
from surecount.model.decimals import from_base64
from surecount.model.registry.schemas import InvalidSchemaError, Schema

_TIMES = {
    name: Type("time", unit="day" if unit == "d" else unit, is_local=style != "utc")
    for (_, name), (unit, style) in CONNECT_TIMES.items()
}
_TIMES["io.debezium.time.IsoTimestamp"] = Type("time", is_local=True)
_AVRO_HEADER = AvroType(
    "record", {"magic": AvroType("fixed", size=4), "meta": AvroType("map", inner=(AvroType("bytes"),))}
)
_DAYS = range(10_957, 47_482)
"""From 2000 to 2100."""
_OTHER_DAYS = range(10_957, 36_526)
"""Outside of Debezium's rows, a larger number may be a spreadsheet's date."""


def with_declared(columns: list[Column], records: Sequence[bytes]) -> list[Column]:
    """If records bring their schema, return the columns of the payload, with its decimals and times declared."""
    columns = _with_free_decimals(columns)
    if not any(column.parts == ("schema", "fields") for column in columns):
        _declare_dates(columns)
        return columns
    payload = {column.parts: column for column in columns if column.parts[0] == "payload"}
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        for path, field in _fields(json.loads(next(filter(None, records)))["schema"], ("payload",)):
            if (column := payload.get(path)) is None:
                continue
            if field.get("name") == "org.apache.kafka.connect.data.Decimal":
                number = Type("decimal", scale=int(field["parameters"]["scale"]))
                column.declared, column.is_base64 = [Declared(number, bool(field.get("optional")))], True
            elif field.get("name") in _TIMES:
                column.declared = [Declared(_TIMES[field["name"]], bool(field.get("optional")))]
    return [*payload.values()] or columns


def declare_times_of_avro(columns: Sequence[Column], head: bytes) -> None:
    """Declare the instants of an Avro file by the schema in its first bytes. As JSON, they look like any text."""
    with suppress(RejectedError, InvalidSchemaError):  # a header may be longer
        header, _ = first_value(_AVRO_HEADER, head)
        text = b64decode(header["meta"]["avro.schema"]).decode()
        root = Declared(avro.type_of(Schema("avro", text)))
        for column in columns:
            declared = root.find(column.parts)
            is_instant = declared is not None and declared.type.kind == "time" and not declared.type.is_local
            is_of_connect = declared is not None and declared.type.kind == "int"  # only its name made it a text
            if (is_instant or is_of_connect) and text_of(column.values[0] if column.values else "").endswith("Z"):
                column.declared = [Declared(Type("time", unit="ms"))]


def _declare_dates(columns: list[Column]) -> None:
    """Without a schema, only its name and its size show that a number counts days."""
    op = operation(columns)
    for column in columns:
        if (op is not None and not is_of_row(column, op)) or column.words[-1:] not in (["date"], ["day"], ["on"]):
            continue
        days = _OTHER_DAYS if op is None else _DAYS
        if column.values and all(_is_a_day(value, days) for value in column.counts):
            column.declared = [Declared(Type("time", unit="day", is_local=True))]


def _is_a_day(value: Value, days: range) -> bool:
    return isinstance(value, bytes) and value.isdigit() and len(value) == 5 and int(value) in days


def _with_free_decimals(columns: list[Column]) -> list[Column]:
    """Make one column of the ``scale`` and the ``value`` that Debezium writes for a decimal without a fixed scale."""
    by_path = {column.parts: column for column in columns}
    for scales in columns:
        outer = scales.parts[:-1]
        digits = by_path.get((*outer, "value")) if outer and scales.parts[-1] == "scale" else None
        if digits is None or (scales.kind, digits.kind, scales.rows) != ("int", "string", digits.rows):
            continue
        pairs = zip(digits.values, scales.values, strict=True)
        numbers = [from_base64(text_of(text), int(scales.numbers.get(scale, 0))) for text, scale in pairs]
        if None not in numbers:
            del by_path[scales.parts], by_path[digits.parts]
            by_path[outer] = Column(
                outer, digits.rows, [f"{one:f}".encode() for one in numbers], digits.total, is_base64=True
            )
    return [*by_path.values()]


def _fields(schema: Any, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Any]]:
    for field in schema.get("fields", ()):
        yield (inner := (*path, field["field"])), field
        yield from _fields(field, inner)


def operation(columns: Sequence[Column]) -> Column | None:
    """The field that says whether a change of Debezium creates, reads, updates or deletes a row."""
    for column in columns:
        *outer, name = column.parts
        has_row = name == "op" and any([*one.parts[: len(outer) + 1]] == [*outer, "after"] for one in columns)
        if (has_row or name == "__op") and column.values and column.counts.keys() <= {*"crudtm"}:
            return column
    return None


def is_of_row(column: Column, op: Column) -> bool:
    """Whether a field is of the new row, and does not describe the change or the old row."""
    if op.parts[-1] == "__op":
        return not column.parts[-1].startswith("__")
    return column.parts[: len(op.parts)] == (*op.parts[:-1], "after")
