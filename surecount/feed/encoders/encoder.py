"""Find the schema with which to write a pipeline's records, and write them."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from surecount.errors import SurecountError
from surecount.feed.encoders import json_schema
from surecount.feed.encoders.parsing import MisfitError, parsed
from surecount.feed.encoders.types import Type
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import PREFIX_BYTES, InvalidSchemaError, Schema
from surecount.model.spec import Spec

if TYPE_CHECKING:
    from surecount.feed.encoders.avro import AvroWriter
    from surecount.feed.encoders.protobuf import ProtobufWriter


@dataclass(frozen=True)
class Writing:
    """Which schema of a registry to write with.

    - ``subject``: by default the topic's name and ``-value``. Its latest version is used.
    - ``message``: of a Protobuf schema; by default the first
    - ``register``: a schema file to add to the subject, and to use. Nothing else changes a registry.
    """

    subject: str | None = None
    message: str | None = None
    register: Path | None = None

    def __str__(self) -> str:
        """The options of a command, each after a blank."""
        return "".join(f" --{name} {shlex.quote(str(value))}" for name, value in vars(self).items() if value)


class Encoder:
    """Converts JSON texts to the values of a pipeline. ``type`` is that of its schema; ``name`` is for people."""

    def __init__(
        self, spec: Spec, schema: Schema, name: str, message: str | None, get_id: Callable[[], int | None], fills: bool
    ) -> None:
        self.kind, self.name, self._get_id = schema.kind, name, get_id
        self._writer = _writer_of(spec, schema, message, fills)
        self.type: Type = json_schema.type_of(schema) if self._writer is None else self._writer.type

    @cached_property
    def prefix(self) -> bytes:
        """What each value begins with: the id and the message indexes, or nothing. A schema is registered here."""
        if (schema_id := self._get_id()) is None:
            return b""
        return schema_id.to_bytes(PREFIX_BYTES) + (b"" if self._writer is None else self._writer.indexes)

    def __str__(self) -> str:
        return f"{self.name} (id {int.from_bytes(self.prefix[:PREFIX_BYTES])})" if self.prefix else self.name

    def body(self, text: bytes) -> bytes:
        """Return a value without its prefix. Raises MisfitError."""
        try:
            return text if self._writer is None else self._writer(parsed(text))
        except RecursionError as error:
            raise MisfitError((), "is nested too deeply") from error

    def __call__(self, text: bytes) -> bytes:
        """Return a value. Raises MisfitError."""
        return self.prefix + self.body(text)


def _writer_of(spec: Spec, schema: Schema, message: str | None, fills: bool) -> AvroWriter | ProtobufWriter | None:
    """Return the writer of a binary format; None for JSON Schema."""
    # Their libraries take long to import, and most pipelines have no schemas.
    from surecount.feed.encoders import avro, protobuf, values

    if schema.kind == "avro":
        return avro.AvroWriter(schema, values.Leaves(spec), fills=fills)
    if schema.kind == "protobuf":
        return protobuf.ProtobufWriter(schema, values.Leaves(spec), message, fills=fills)
    return None


def encoder_of(
    pipeline: Pipeline, topic: str, writing: Writing | None = None, *, fills: bool = False
) -> Encoder | None:
    """Return the encoder for a topic; None if the pipeline has no schemas. Raises SurecountError.

    With ``fills``, fields that a record lacks get blank values.
    """
    format_, writing = pipeline.source.schemas, writing or Writing()
    if (options := str(writing).strip()) and (format_ is None or format_.registry is None):
        raise SurecountError(f"{options}: {pipeline.name} has no [source.registry]", "leave the option out")
    if format_ is None:
        return None
    if writing.message and format_.kind != "protobuf":
        raise SurecountError(f"--message is for Protobuf, and {pipeline.name} reads {format_.kind}", "leave it out")
    subject = writing.subject or f"{topic}-value"
    name = str(writing.register or pipeline.source.schema_file or "the schema")
    try:
        if format_.registry is None:
            assert format_.schema is not None
            return Encoder(pipeline.spec(), format_.schema, name, format_.message, lambda: None, fills)
        client = Client(format_.registry)
        if writing.register is not None:
            own = _to_register(pipeline, writing.register)
            return Encoder(
                pipeline.spec(), own, name, writing.message, lambda: client.register(subject, own.kind, own.text), fills
            )
        name = f"the subject {subject}"
        latest = _latest(client, subject, format_.kind)
        return Encoder(pipeline.spec(), latest, name, writing.message, lambda: latest.id, fills)
    except InvalidSchemaError as error:
        raise SurecountError(f"{name} cannot be used: {error.message}", "correct the schema") from error


def _latest(client: Client, subject: str, kind: str) -> Schema:
    if (schema := client.latest(subject)) is None:
        raise SurecountError(
            f"the schema registry has no subject {subject}",
            "name another with --subject. send and generate add a schema with --register FILE; test and run need no "
            "registry with --schema FILE",
        )
    if schema.kind != kind:
        raise SurecountError(
            f'the subject {subject} has a schema for format = "{schema.kind}", but the pipeline has "{kind}"',
            "correct source.format, or name another subject with --subject",
        )
    return schema


def _to_register(pipeline: Pipeline, file: Path) -> Schema:
    format_ = with_schema_file(pipeline, file).source.schemas
    assert format_ is not None and format_.schema is not None
    if references := format_.schema.references:
        raise SurecountError(
            f"--register: {file} imports {references[0][0]}, which needs a subject of its own",
            "register the files with your registry's own tools, and leave --register out",
        )
    return format_.schema


def with_schema_file(pipeline: Pipeline, file: Path | None, message: str | None = None) -> Pipeline:
    """Return a pipeline that reads values by a schema file, and needs no registry. Without a file, it is the same."""
    if file is None:
        return pipeline
    if pipeline.source.schemas is None:
        raise SurecountError(
            f"{file} is not needed: {pipeline.name} reads no format with schemas", "set source.format, or leave it out"
        )
    data = pipeline.model_dump(mode="json", exclude_none=True)
    source = {name: value for name, value in data["source"].items() if not name.startswith(("registry", "schema_"))}
    data["source"] = {**source, "schema_file": str(file.absolute()), "schema_message": message}
    return config.parse(data, pipeline.name)
