"""Compile Protobuf schemas to descriptors, with protoc."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from base64 import b64decode
from functools import lru_cache
from pathlib import Path, PurePosixPath
from typing import Any

from google.protobuf import descriptor_pb2
from google.protobuf.message import DecodeError

from surecount.foreign_text import visible
from surecount.registry.schemas import InvalidSchemaError, Schema, UnavailableError

_MAIN = "surecount_schema.proto"
_WARNING = re.compile(r"^W\d{4} |^WARNING|: warning: ")
_TIMEOUT_S = 120
_MAX_MESSAGE = 500

BUILT_IN = {
    "confluent/meta.proto": """package confluent; import "google/protobuf/descriptor.proto";
        message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }""",
    "confluent/type/decimal.proto": """package confluent.type;
        message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }""",
    "google/type/date.proto": "package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }",
    "google/type/decimal.proto": "package google.type; message Decimal { string value = 1; }",
    "google/type/latlng.proto": "package google.type; message LatLng { double latitude = 1; double longitude = 2; }",
    "google/type/money.proto": """package google.type;
        message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }""",
    "google/type/timeofday.proto": """package google.type;
        message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }""",
}
"""Files that Confluent's serializers import without registering them, besides ``google/protobuf/*``."""


@lru_cache(maxsize=256)
def descriptors(schema: Schema) -> tuple[Any, ...]:
    """Return a FileDescriptorProto for a schema and for all that it imports, each after its imports.

    The schema's own is the last. Do not change them. Raises InvalidSchemaError, or UnavailableError if protoc cannot
    run.
    """
    texts = {name: f'syntax = "proto3"; {text}' for name, text in BUILT_IN.items()}
    texts |= {name: text for name, text in schema.references if not name.startswith("google/protobuf/")}
    texts[_MAIN] = schema.text
    compiled = descriptor_pb2.FileDescriptorSet()
    try:
        with tempfile.TemporaryDirectory(prefix="surecount-protoc-") as temporary:
            folder = Path(temporary)
            for name, text in texts.items():
                if (file := _serialized(text)) is None:
                    _write(folder / "texts", name, text)
                else:
                    file.name = name
                    compiled.file.append(file)
            (folder / "in").write_bytes(compiled.SerializeToString())
            _run(folder)
            return tuple(descriptor_pb2.FileDescriptorSet.FromString((folder / "out").read_bytes()).file)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UnavailableError(
            f"protoc cannot compile a schema on this machine: {error}", "it needs a temporary folder with free space"
        ) from error


def _serialized(text: str) -> Any:
    """Return the descriptor that a text has in base64, as Python's serializer registers it; else None."""
    try:
        return descriptor_pb2.FileDescriptorProto.FromString(b64decode(text.strip(), validate=True))
    except (ValueError, DecodeError):
        return None


def _write(folder: Path, name: str, text: str) -> None:
    refused = InvalidSchemaError(f"it imports {name[:_MAX_MESSAGE]!r}, which is not a plain relative path")
    if not re.fullmatch(r"[\w.+@ -][\w.+@ /-]{0,199}", name, re.ASCII) or ".." in PurePosixPath(name).parts:
        raise refused
    try:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, "utf-8", "replace")
    except (FileExistsError, IsADirectoryError, NotADirectoryError) as error:
        raise refused from error


def _run(folder: Path) -> None:
    """Run protoc in its own process: it aborts on some invalid descriptors."""
    options = ["-Itexts", "--descriptor_set_in=in", "--include_imports", "--descriptor_set_out=out", _MAIN]
    command = [sys.executable, "-m", "grpc_tools.protoc", *options]
    done = subprocess.run(command, cwd=folder, capture_output=True, timeout=_TIMEOUT_S, check=False)
    if done.returncode == 0:
        return
    lines = [line for line in done.stderr.decode(errors="replace").splitlines() if not _WARNING.search(line)]
    message = visible("; ".join(lines).replace(f"{_MAIN}:", "line ")[:_MAX_MESSAGE])
    if not lines or "No module named" in message or lines[0].startswith("Traceback"):  # killed, or not started
        raise UnavailableError(
            f"protoc ended with code {done.returncode} on this machine: {visible(''.join(lines[-1:]))}",
            "install surecount's dependencies, with grpcio-tools, for Flink's Python as well",
        )
    raise InvalidSchemaError(f"it does not compile: {message}")
