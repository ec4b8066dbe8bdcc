"""The types of an Avro schema, and the conversion of JSON values to them. fastavro writes the bytes."""

from __future__ import annotations

import io
import json
from base64 import b64encode
from collections.abc import Collection
from decimal import Decimal
from typing import Any
from uuid import UUID

import fastavro

from surecount.engine.decoding.encodings.avro_schema import CONNECT_TIMES
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.types import INT32, INT64, NO_DEFAULT, NS, Kind, Member, Parts, Type, declared
from surecount.feed.encoders.values import Leaves, Nanoseconds, items_of, members_of, twos_complement
from surecount.model.registry.schemas import InvalidSchemaError, Schema

_PLAIN: dict[str, Kind] = {"null": "null", "boolean": "bool", "string": "string"}
_UNITS = {"timestamp-millis": "ms", "timestamp-micros": "us", "timestamp-nanos": "ns"}
_NATURAL: dict[type, tuple[Kind, ...]] = {
    type(None): ("null",),
    bool: ("bool",),
    int: ("int", "decimal", "time"),
    Decimal: ("decimal", "float"),
    str: ("string", "enum", "uuid"),
    list: ("array",),
    dict: ("record", "map"),
}
"""The branches of a union that are tried first for a JSON value."""
_WRITTEN_AS = {"bool": "boolean", "int": "long", "time": "long", "enum": "long", "decimal": "bytes"}
_KEY = Type("string")
_BLANKS: dict[str, Any] = {"null": None, "bool": False, "string": "", "array": [], "map": {}, "record": {}}


def type_of(schema: Schema) -> Type:
    """Raises InvalidSchemaError."""
    names: dict[str, Type] = {}
    try:
        for text in (*(text for _, text in schema.references), schema.text):
            type_ = _type(json.loads(text, parse_float=Decimal), "", names)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        problem = f"the attribute {error} is missing" if isinstance(error, KeyError) else str(error)
        raise InvalidSchemaError(f"it is not an Avro schema: {problem}") from error
    return type_


def types_as_read(schema: Schema, names: Collection[str], *, every_name: bool = False) -> list[Type]:
    """The types that a record may have for a pipeline that uses these ``names``. Raises InvalidSchemaError."""
    root = type_of(schema)
    for record in [*root.records()]:
        for own, member in [*record.members.items()]:
            aliases = [alias for alias in member.aliases if alias in names and alias not in record.members]
            if every_name:
                record.members |= dict.fromkeys(aliases, member)
            elif aliases and own not in names:
                record.members[aliases[0]] = record.members.pop(own)
        if record.name == "io.debezium.data.VariableScaleDecimal" and "scale" not in names:
            record.kind = "decimal"
    return root.inner if root.kind == "union" else [root]


def _type(node: Any, namespace: str, names: dict[str, Type]) -> Type:
    if isinstance(node, list):
        return Type("union", inner=[_type(branch, namespace, names) for branch in node])
    node = {"type": node} if isinstance(node, str) else node
    kind, logical = node["type"], str(node.get("logicalType"))
    match kind:
        case list() | dict():
            return _type(kind, namespace, names)
        case "record" | "error" | "enum" | "fixed":
            return _named(node, namespace, names)
        case "array" | "map":
            return Type(kind, inner=[_type(node["items" if kind == "array" else "values"], namespace, names)])
        case "int":
            return Type("time" if logical == "date" else "int", bounds=INT32, unit="day", is_local=_is_local(node))
        case "long":
            unit = _UNITS.get(logical.removeprefix("local-"))
            return Type("time" if unit else "int", bounds=INT64, unit=unit or "", is_local=_is_local(node))
        case "float" | "double":
            return Type("float", size=4 if kind == "float" else 8)
        case "bytes":
            return _binary(node, None)
    if kind in _PLAIN:
        return Type(_PLAIN[kind])
    if (named := names.get(f"{namespace}.{kind}") or names.get(kind)) is None:
        raise ValueError(f"there is no type {kind!r}")
    return named


def _is_local(node: dict[str, Any]) -> bool:
    """Whether an int or a long is a date or a time without a zone, by Avro's name or by that of Kafka Connect."""
    if "logicalType" in node:
        return str(node["logicalType"]).startswith("local-")
    _, style = CONNECT_TIMES.get((node["type"], str(node.get("connect.name"))), ("", "utc"))
    return style != "utc"


def _named(node: dict[str, Any], namespace: str, names: dict[str, Type]) -> Type:
    if not isinstance(node["name"], str):
        raise TypeError(f"the name of a {node['type']} is not a string")
    own, _, name = node["name"].rpartition(".")
    namespace = own or node.get("namespace", namespace) or ""
    full_name = f"{namespace}.{name}".lstrip(".")
    if node["type"] == "enum":
        names[full_name] = Type("enum", symbols=tuple(map(str, node["symbols"])))
    elif node["type"] == "fixed":
        names[full_name] = _binary(node, int(node["size"]))
    else:
        record = names[full_name] = Type("record", name=full_name)
        for field in node["fields"]:
            default = field.get("default", NO_DEFAULT)
            aliases = tuple(map(str, field["aliases"])) if isinstance(field.get("aliases"), list) else ()
            record.members[field["name"]] = Member(_type(field["type"], namespace, names), False, default, aliases)
    return names[full_name]


def _binary(node: dict[str, Any], size: int | None) -> Type:
    logical, precision, scale = node.get("logicalType"), node.get("precision"), node.get("scale", 0)
    if logical == "decimal" and type(precision) is type(scale) is int and 0 <= scale <= precision and precision:
        return Type("decimal", size=size, scale=scale, precision=precision)
    if (logical, node.get("connect.name"), type(scale)) == ("decimal", "org.apache.kafka.connect.data.Decimal", int):
        return Type("decimal", size=size, scale=scale)
    return Type("uuid" if logical == "uuid" and size == 16 else "bytes", size=size)


class AvroWriter:
    """Writes values of one schema. With ``fills``, a missing field is null, or else gets a blank value."""

    indexes = b""

    def __init__(self, schema: Schema, leaves: Leaves, *, fills: bool = False) -> None:
        self.type = type_of(schema)
        self._leaves, self._fills = leaves, fills
        self._layout = fastavro.parse_schema(_record("root", {"value": _layout(self.type, set())}))

    def __call__(self, document: object) -> bytes:
        """Raises MisfitError."""
        written = io.BytesIO()
        fastavro.schemaless_writer(written, self._layout, {"value": self._convert(self.type, document, ())})
        return written.getvalue()

    def _convert(self, type_: Type, value: Any, path: Parts) -> Any:
        """Convert a JSON value to what fastavro takes for the :func:`_layout` of its type."""
        match type_.kind:
            case "record":
                given = members_of(type_, value, path)
                return {name: self._field(member, given, (*path, name)) for name, member in type_.members.items()}
            case "array":
                items = enumerate(items_of(value, path))
                return [self._item(type_.inner[0], item, (*path, number)) for number, item in items]
            case "map":
                return {
                    self._leaves(_KEY, name, path): self._convert(type_.inner[0], member, (*path, name))
                    for name, member in members_of(type_, value, path).items()
                }
            case "union":
                return self._union(type_, value, path)
            case "enum":
                return type_.symbols.index(self._leaves(type_, value, path))
            case "decimal":
                unscaled, _ = self._leaves(type_, value, path)
                return twos_complement(unscaled, type_.size)
        return self._leaves(type_, value, path)

    def _item(self, type_: Type, item: Any, path: Parts) -> Any:
        return self._convert(type_, _blank(type_) if item is None and self._fills else item, path)

    def _field(self, member: Member, given: Any, path: Parts) -> Any:
        type_ = member.type
        if path[-1] in given:
            return self._convert(type_, given[path[-1]], path)
        if self._fills:  # a default in the place of null would change the expected results
            return self._convert(type_, _blank(type_), path)
        if member.default is not NO_DEFAULT:
            return self._convert(type_, _of_default(type_, member.default), path)
        if type_.kind != "null" and not declared(type_).is_optional:
            raise MisfitError(path, "is missing, and the schema has no default for it")
        return self._convert(type_, None, path)

    def _union(self, union: Type, value: Any, path: Parts) -> tuple[str, Any]:
        natural, errors = _NATURAL.get(type(value), ()), []
        for index, branch in sorted(enumerate(union.inner), key=lambda pair: pair[1].kind not in natural):
            if branch.kind != "null" or value is None:
                try:
                    return _name(union, index), {"value": self._convert(branch, value, path)}
                except MisfitError as error:
                    errors.append(error)
        raise errors[0] if errors else MisfitError(path, "must be null")


def _layout(type_: Type, defined: set[Type]) -> Any:
    """A schema for fastavro with the same bytes as a type, but without its names, defaults and logical types.

    fastavro refuses schemas that registries accept, such as one with a default of the wrong type.
    """
    if type_ in defined:
        return _name(type_)
    match type_.kind:
        case "record":
            defined.add(type_)
            fields = {name: _layout(member.type, defined) for name, member in type_.members.items()}
            return _record(_name(type_), fields)
        case "array":
            return {"type": "array", "items": _layout(type_.inner[0], defined)}
        case "map":
            return {"type": "map", "values": _layout(type_.inner[0], defined)}
        case "union":
            # fastavro is told a branch by its name. A record gives it one, and adds no bytes.
            branches = enumerate(type_.inner)
            return [_record(_name(type_, index), {"value": _layout(branch, defined)}) for index, branch in branches]
        case "float":
            return "float" if type_.size == 4 else "double"
    if type_.size is not None:
        defined.add(type_)
        return {"type": "fixed", "name": _name(type_), "size": type_.size}
    return _WRITTEN_AS.get(type_.kind, type_.kind)


def _record(name: str, fields: dict[str, Any]) -> dict[str, Any]:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": type_} for key, type_ in fields.items()]}


def _name(type_: Type, branch: int = 0) -> str:
    return f"type_{id(type_)}_{branch}"


def _of_default(type_: Type, default: Any) -> Any:
    """The JSON value for a default, in which bytes are characters and logical types are their underlying ones."""
    match type_.kind, default:
        case "union", _ if type_.inner and default is not None:
            return _of_default(next((one for one in type_.inner if one.kind != "null"), type_.inner[0]), default)
        case "record", dict():
            return {
                name: _of_default(one.type, default[name]) for name, one in type_.members.items() if name in default
            }
        case "map", dict():
            return {name: _of_default(type_.inner[0], member) for name, member in default.items()}
        case "array", list():
            return [_of_default(type_.inner[0], item) for item in default]
        case "time", int():
            return Nanoseconds(default * NS[type_.unit])
        case "decimal", str():
            return f"{int.from_bytes(default.encode('latin-1', 'replace'), signed=True)}e-{type_.scale}"
        case "uuid", str() if len(default) == 16:
            return str(UUID(bytes=default.encode("latin-1", "replace")))
        case "bytes", str():
            return b64encode(default.encode("latin-1", "replace")).decode()
    return default


def _blank(type_: Type) -> Any:
    match type_.kind:
        case "union":
            return None if any(branch.kind == "null" for branch in type_.inner) else _blank(type_.inner[0])
        case "enum":
            return type_.symbols[0]
        case "bytes":
            return b64encode(bytes(type_.size or 0)).decode()
        case "uuid":
            return str(UUID(int=0))
    return _BLANKS.get(type_.kind, 0)
