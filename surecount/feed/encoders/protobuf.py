"""The types of a Protobuf schema, and JSON values as its messages."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.message import EncodeError

from surecount.errors import SurecountError
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.types import INT32, INT64, NS, Member, Parts, Type
from surecount.feed.encoders.values import Leaves, items_of, members_of, twos_complement, zigzag
from surecount.feed.encoders.well_known import COMPUTED, with_fields
from surecount.model.registry import protoc
from surecount.model.registry.schemas import InvalidSchemaError, Schema

_WRAPPERS, _TIMESTAMP, _DECIMAL = (
    "google/protobuf/wrappers.proto",
    "google.protobuf.Timestamp",
    "confluent.type.Decimal",
)
_SCALARS = {
    Field.CPPTYPE_BOOL: Type("bool"),
    Field.CPPTYPE_INT32: Type("int", bounds=INT32),
    Field.CPPTYPE_INT64: Type("int", bounds=INT64),
    Field.CPPTYPE_UINT32: Type("int", bounds=range(1 << 32)),
    Field.CPPTYPE_UINT64: Type("int", bounds=range(1 << 64)),
    Field.CPPTYPE_FLOAT: Type("float", size=4),
    Field.CPPTYPE_DOUBLE: Type("float", size=8),
    Field.CPPTYPE_STRING: Type("string"),
}
_TIME = Type("time", bounds=range(-(10**21), 10**21), unit="ns")


class Messages:
    """The messages of a schema's own file. ``indexes`` has the message indexes of each, by full name."""

    def __init__(self, schema: Schema) -> None:
        self._pool, files = descriptor_pool.DescriptorPool(), protoc.descriptors(schema)
        try:
            for file in files:
                self._pool.Add(file)
        except TypeError as error:
            raise InvalidSchemaError(f"it cannot be loaded: {error}") from error
        self._package = files[-1].package
        self._types: dict[str, Type] = {}
        self.indexes = dict(_indexed(files[-1].message_type, self._package, ()))

    def named(self, name: str | None) -> Any:
        """The descriptor of a message, by default the first. Raises SurecountError if there is none."""
        for full_name in (f"{self._package}.{name}", name) if name else self.indexes:
            if full_name in self.indexes:
                return self._pool.FindMessageTypeByName(full_name)
        if not self.indexes:
            raise InvalidSchemaError("it has no message")
        raise SurecountError(f"the schema has no message {name}", f"its messages: {', '.join(self.indexes)}")

    def type_of(self, message: Any) -> Type:
        """The type of a message's descriptor."""
        if message.full_name not in self._types:
            record = self._types[message.full_name] = Type("record", name=message.full_name)
            record.computed = COMPUTED.get(message.full_name, {})
            record.members |= {field.name: Member(self._field(field), field.has_presence) for field in message.fields}
        return self._types[message.full_name]

    def _field(self, field: Any) -> Type:
        if field.message_type is not None and field.message_type.GetOptions().map_entry:
            return Type("map", inner=[self._value(field.message_type.fields_by_name["value"])])
        return Type("array", inner=[self._value(field)]) if field.label == Field.LABEL_REPEATED else self._value(field)

    def _value(self, field: Any) -> Type:
        if field.enum_type is not None:
            return Type("enum", symbols=tuple(value.name for value in field.enum_type.values))
        if (message := field.message_type) is None:
            return Type("bytes") if field.type == Field.TYPE_BYTES else _SCALARS[field.cpp_type]
        if message.file.name == _WRAPPERS:
            return self._value(message.fields_by_name["value"])
        return {_TIMESTAMP: _TIME, _DECIMAL: Type("decimal")}.get(message.full_name) or self.type_of(message)


def _indexed(messages: Any, outer: str, path: tuple[int, ...]) -> Iterator[tuple[str, bytes]]:
    for index, message in enumerate(messages):
        if message.options.map_entry:
            continue
        name, indexes = f"{outer}.{message.name}".lstrip("."), (*path, index)
        yield name, b"\0" if indexes == (0,) else b"".join(map(zigzag, (len(indexes), *indexes)))
        yield from _indexed(message.nested_type, name, indexes)


class ProtobufWriter:
    """Writes one message of a schema. With ``fills``, required fields may be missing, and items may be null."""

    def __init__(self, schema: Schema, leaves: Leaves, message: str | None, *, fills: bool = False) -> None:
        messages = Messages(schema)
        descriptor = messages.named(message)
        self.type, self.indexes = messages.type_of(descriptor), messages.indexes[descriptor.full_name]
        self._class, self._leaves, self._fills = message_factory.GetMessageClass(descriptor), leaves, fills

    def __call__(self, document: object) -> bytes:
        """Raises MisfitError."""
        message = self._class()
        self._set_members(message, self.type, document, ())
        try:
            return bytes(message.SerializePartialToString() if self._fills else message.SerializeToString())
        except EncodeError as error:
            raise MisfitError((), f"cannot be written: {error}") from error

    def _set_members(self, message: Any, type_: Type, value: object, path: Parts) -> None:
        for name, member in members_of(type_, with_fields(type_, value, path, self._leaves), path).items():
            if member is not None:
                field = message.DESCRIPTOR.fields_by_name[name]
                if field.containing_oneof and (other := message.WhichOneof(field.containing_oneof.name)):
                    raise MisfitError((*path, name), f"and {other} are in one oneof, which has room for one of them")
                self._set(message, field, type_.members[name].type, member, (*path, name))

    def _set(self, message: Any, field: Any, type_: Type, value: object, path: Parts) -> None:
        if type_.kind == "array":
            items = getattr(message, field.name)
            for number, item in enumerate(items_of(value, path)):
                is_blank = item is None and self._fills
                if field.message_type is None:
                    items.append(
                        _blank(field) if is_blank else self._scalar(field, type_.inner[0], item, (*path, number))
                    )
                elif (added := items.add()) is not None and not is_blank:
                    self._set_message(added, type_.inner[0], item, (*path, number))
        elif type_.kind == "map":
            entries, (of_key, of_value) = getattr(message, field.name), field.message_type.fields
            for name, member in members_of(type_, value, path).items():
                key = self._leaves(_SCALARS[of_key.cpp_type], name, path)
                if member is not None and of_value.message_type is None:
                    entries[key] = self._scalar(of_value, type_.inner[0], member, (*path, name))
                elif member is not None:
                    self._set_message(entries[key], type_.inner[0], member, (*path, name))
        elif field.message_type is None:
            setattr(message, field.name, self._scalar(field, type_, value, path))
        else:
            self._set_message(getattr(message, field.name), type_, value, path)

    def _scalar(self, field: Any, type_: Type, value: object, path: Parts) -> Any:
        leaf = self._leaves(type_, value, path)
        return leaf if field.enum_type is None else field.enum_type.values_by_name[leaf].number

    def _set_message(self, message: Any, type_: Type, value: object, path: Parts) -> None:
        message.SetInParent()
        if type_.kind == "record":
            self._set_members(message, type_, value, path)
        elif type_.kind == "time":
            message.seconds, message.nanos = divmod(self._leaves(type_, value, path), NS["s"])
        elif type_.kind == "decimal":
            unscaled, message.scale = self._leaves(type_, value, path)
            message.value, message.precision = twos_complement(unscaled), len(str(abs(unscaled)))
        else:
            message.value = self._leaves(type_, value, path)


def _blank(field: Any) -> Any:
    if field.enum_type is not None:
        return field.enum_type.values[0].number
    return {Field.TYPE_STRING: "", Field.TYPE_BYTES: b"", Field.TYPE_BOOL: False}.get(field.type, 0)
