"""Read sample records in Confluent's wire format, with what their schemas declare about each field."""

from __future__ import annotations

import json
from collections import Counter
from contextlib import suppress
from typing import NamedTuple

from surecount.audit.records.schema_formats import shown_documents
from surecount.config.schemas import Registry
from surecount.draft.columns import Column, columns_of
from surecount.encoders import avro, json_schema
from surecount.encoders.protobuf import Messages
from surecount.encoders.types import Declared, Type
from surecount.engine.spec import Format
from surecount.errors import SurecountError
from surecount.registry.client import Client
from surecount.registry.schemas import PREFIX_BYTES, InvalidSchemaError, Schema

_NAMES = {"avro": "Avro", "protobuf": "Protobuf", "json-schema": "JSON Schema"}


class Read(NamedTuple):
    """The fields of the records that could be decoded, their number, ``source.format``, and a description."""

    columns: list[Column]
    objects: int
    format: str
    description: str


def _id_of(value: bytes) -> int | None:
    return int.from_bytes(value[:PREFIX_BYTES]) if len(value) >= PREFIX_BYTES and value[0] == 0 else None


def are_in_wire_format(values: list[bytes]) -> bool:
    """Whether most values that are not empty begin like those of a registry's serializer."""
    return 2 * sum(_id_of(value) is not None for value in values) > sum(map(bool, values))


def read(name: str, values: list[bytes], registry: Registry | None) -> Read:
    """Decode the values in the format that most have. Raises SurecountError."""
    ids = Counter(schema_id for value in values if (schema_id := _id_of(value)) is not None)
    commonest = ids.most_common(1)[0][0]
    if registry is None:
        raise SurecountError(
            f"{name} has Avro, Protobuf or JSON Schema in Confluent's wire format, such as schema {commonest}",
            "add --registry URL; for a login, also --registry-username and --registry-password-file",
        )
    answers = Client(registry.spec()).by_ids(ids)
    schemas = {schema_id: one for schema_id, one in answers.items() if isinstance(one, Schema)}
    if not schemas:
        why = f"it cannot be used: {answers[commonest]}" if commonest in answers else "the registry does not know it"
        raise SurecountError(f"{name} has records of schema {commonest}, but {why}", "is this its producers' registry?")
    kinds = Counter(schemas[schema_id].kind for schema_id in ids.elements() if schema_id in schemas)
    kind = kinds.most_common(1)[0][0]
    documents = [*shown_documents(Format(kind, registry=registry.spec()), values)]
    decoded = [value for value, document in zip(values, documents, strict=True) if document is not None]
    if not decoded:
        raise SurecountError(f"no record of {name} is an object by its schema", "is this its producers' registry?")
    used = sorted({int.from_bytes(value[:PREFIX_BYTES]) for value in decoded})
    columns, objects = columns_of(json.dumps(document).encode() for document in documents)
    roots = [Declared(type_) for schema_id in used for type_ in _types(schemas[schema_id], decoded)]
    description = f"{_NAMES[kind]}, schema{'s' * (len(used) > 1)} {', '.join(map(str, used[:10]))}"
    return Read(_declared(columns, roots, objects), objects, kind, description + ", …" * (len(used) > 10))


def _types(schema: Schema, values: list[bytes]) -> list[Type]:
    """The type of a schema; for Protobuf, of each of its messages that some value has."""
    with suppress(InvalidSchemaError):
        if schema.kind != "protobuf":
            return [avro.type_of(schema) if schema.kind == "avro" else json_schema.type_of(schema)]
        messages, prefix = Messages(schema), (schema.id or 0).to_bytes(PREFIX_BYTES)
        heads = {name: prefix + indexes for name, indexes in messages.indexes.items()}
        used = [name for name, head in heads.items() if any(value.startswith(head) for value in values)]
        return [messages.type_of(messages.named(name)) for name in used]
    return [Type("any")]


def _declared(columns: list[Column], roots: list[Declared], total: int) -> list[Column]:
    """Add the fields that no record has, and give each column its declarations."""
    known = {column.parts[:length] for column in columns for length in range(1, len(column.parts) + 1)}
    lacking = dict.fromkeys(path for root in roots for path, _ in root.fields() if path and path not in known)
    columns = [*columns, *(Column(path, total=total) for path in lacking)]
    for column in columns:
        column.declared = [root.find(column.parts) for root in roots]
    # A record that is always null in the sample is no field, but its members are.
    return [column for column in columns if column.values or column.declared_kind != "object"]
