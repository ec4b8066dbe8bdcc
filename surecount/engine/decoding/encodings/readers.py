"""A reader for each compiled schema. It reads values after their schema's id: one by one, or by columns."""

from __future__ import annotations

import logging
from functools import partial
from typing import Any, Protocol

import numpy as np

from surecount.engine.decoding.encodings import (
    avro_columns,
    avro_schema,
    avro_values,
    protobuf_columns,
    protobuf_schema,
    protobuf_values,
)
from surecount.engine.decoding.encodings.paths import Node
from surecount.engine.decoding.encodings.walk import Cursor, Walk, groups
from surecount.engine.fields.reasons import RejectedError
from surecount.model.registry.schemas import InvalidSchemaError, Schema
from surecount.model.spec import SCHEMA_MEMBER, Format

_LOG = logging.getLogger(__name__)


class Reader(Protocol):
    """Reads the values of one schema."""

    def document(self, data: bytes, wanted: Node | None) -> dict[str, Any]:
        """Return the object that a value stands for, with at least the ``wanted`` paths; raises RejectedError."""

    def columns(self, walk: Walk, cursor: Cursor, root: Node) -> None:
        """Note in ``root`` what the values from the cursor on have at its paths, or give them up."""


def compile_reader(schema: Schema, of: Format, versions: avro_schema.Versions | None = None) -> Reader | None:
    """Return the reader of a schema, or None for JSON; raises InvalidSchemaError, or Retry if protoc cannot run."""
    if schema.kind != of.kind:
        raise InvalidSchemaError(f'it is one for source.format = "{schema.kind}", not "{of.kind}"')
    if schema.kind == "json-schema":
        return None
    if schema.kind == "protobuf":
        return _Protobuf(schema, of)
    name = "source.schema_file" if schema.id is None else f"schema {schema.id}"
    return _Avro(avro_schema.compile_schema(schema, of, versions, partial(_LOG.warning, "warning: %s: %s", name)), of)


class _Avro:
    def __init__(self, root: avro_schema.Type, of: Format) -> None:
        self._type, self._is_named = root, SCHEMA_MEMBER in of.names

    def document(self, data: bytes, _wanted: Node | None) -> dict[str, Any]:
        return avro_values.document(self._type, data, is_named=self._is_named)

    def columns(self, walk: Walk, cursor: Cursor, root: Node) -> None:
        avro_columns.read(walk, cursor, self._type, root)


class _Protobuf:
    """With a registry, message indexes say which message a value is."""

    def __init__(self, schema: Schema, of: Format) -> None:
        self._file = protobuf_schema.compile_schema(schema)
        self._message = None
        if of.registry is None:
            in_package = f"{self._file.name}.{of.message}"
            self._message = self._file.named(in_package, of.message) if of.message else self._file.at([0])
            if self._message is None:
                names = ", ".join(message.name for message in self._file.nested) or "none"
                raise InvalidSchemaError(f"it lacks the message {of.message or 'of the records'}; it has: {names}")

    def document(self, data: bytes, wanted: Node | None) -> dict[str, Any]:
        message, first = (self._message, 0) if self._message else protobuf_values.indexed(self._file, data)
        return protobuf_values.document(message, data[first:], wanted)

    def columns(self, walk: Walk, cursor: Cursor, root: Node) -> None:
        if self._message is not None:
            protobuf_columns.read(walk, cursor, self._message, root)
            return
        # Up to 7 indexes of one byte each are in the word of their count.
        words = walk.words_at(cursor.at)
        sizes = np.minimum(words >> np.uint64(1) & np.uint64(127), np.uint64(7)) + np.uint64(1)
        words &= ~np.uint64(0) >> (np.uint64(64) - np.uint64(8) * sizes)
        for word, entries in groups(words):
            part, indexes = cursor.part(entries), word.to_bytes(8, "little")[: int(sizes[entries[0]])]
            try:
                message, size = protobuf_values.indexed(self._file, indexes)
            except RejectedError:
                walk.give_up(part)
                continue
            part.at = part.at + size
            if walk.continues(part):
                protobuf_columns.read(walk, part, message, root)
