"""Parse one JSON value by every rule of docs/contracts/records.md, and give the exact reason if it is rejected.

It is the reference for the JVM's scanner, and reads the values that the scanner does not accept.
"""

from __future__ import annotations

import codecs
import json
from collections import Counter
from typing import Any

from surecount.engine.fields import reasons
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.values import has_surrogate, json_type, parse_decimal, parse_integer
from surecount.model.registry.schemas import IDS, PREFIX_BYTES
from surecount.model.spec import Place, Spec

MAX_DEPTH = 200
_WHITE_SPACE = b" \t\r\n"


def parse(value: bytes, spec: Spec) -> dict[str, Any]:
    """Parse a JSON object; raises RejectedError. Numbers become int, or Decimal with a fraction or an exponent."""
    return as_record(parse_any(value, spec), spec)


def parse_any(value: bytes, spec: Spec) -> Any:
    """Parse any JSON value, as :func:`parse` does."""
    if spec.lenient:
        value = value.removeprefix(codecs.BOM_UTF8)
    if not value.strip(_WHITE_SPACE):
        raise RejectedError(reasons.EMPTY, "the value is empty or white space")
    try:
        text = value.decode()
    except UnicodeDecodeError as error:
        raise RejectedError(reasons.INVALID_UTF8, _wire_format_hint(value, spec) or str(error)) from error
    if _depth_exceeds(text, MAX_DEPTH):
        raise RejectedError(reasons.NESTING_TOO_DEEP, f"more than {MAX_DEPTH} nested arrays and objects")
    constants: list[str] = []
    try:
        document = json.loads(
            text,
            object_pairs_hook=_Pairs,
            parse_float=parse_decimal,
            parse_int=parse_integer,
            parse_constant=lambda name: constants.append(name),
        )
    except json.JSONDecodeError as error:
        is_marked = value.startswith(codecs.BOM_UTF8) and not spec.lenient
        detail = "it begins with a byte order mark; source.lenient = true accepts it" if is_marked else str(error)
        raise RejectedError(reasons.NOT_JSON, _wire_format_hint(value, spec) or detail) from error
    _reject_surrogates(document)
    if constants:
        raise RejectedError(reasons.NOT_FINITE, f"{constants[0]} is not a JSON number")
    return document


def as_record(document: object, spec: Spec) -> dict[str, Any]:
    """Return a parsed value if it is an object that has no used field twice; raises RejectedError."""
    if not isinstance(document, dict):
        raise RejectedError(reasons.NOT_AN_OBJECT, f"the value is {json_type(document)}")
    for field in spec.used:
        if field.place.kind == "value":
            reject_duplicates(document, field.place)
    return document


def _wire_format_hint(value: bytes, spec: Spec) -> str | None:
    """Return the detail for a value that looks like Confluent's wire format. JSON in UTF-16 or UTF-32 does not."""
    schema_id = int.from_bytes(value[1:PREFIX_BYTES], "big")
    is_wide_json = value.startswith((b"\0{\0", b"\0\0\0{\0\0\0"))
    if spec.format.registry or len(value) <= PREFIX_BYTES or value[0] != 0 or schema_id not in IDS or is_wide_json:
        return None
    formats = '"json-schema"' if value[PREFIX_BYTES : PREFIX_BYTES + 2] == b'{"' else '"avro" or "protobuf"'
    return (
        f"it looks like Confluent's wire format, with the schema id {schema_id}; source.format = {formats}, with "
        "[source.registry], reads it"
    )


class _Pairs(dict[str, Any]):
    """A JSON object that knows which of its names appeared more than once."""

    def __init__(self, pairs: list[tuple[str, Any]]) -> None:
        super().__init__(pairs)
        self.duplicates: frozenset[str] = frozenset()
        if len(self) != len(pairs):
            counts = Counter(name for name, _ in pairs)
            self.duplicates = frozenset(name for name, count in counts.items() if count > 1)
        # Check all pairs here, as the dict keeps only the last one of a name.
        for name, value in pairs:
            _reject_surrogates(name)
            _reject_surrogates(value)


def _depth_exceeds(text: str, limit: int) -> bool:
    """Whether more than ``limit`` arrays and objects are nested. Brackets in strings do not count."""
    if text.count("[") + text.count("{") <= limit:
        return False
    depth, in_string, escaped = 0, False, False
    for character in text:
        if in_string:
            if escaped:
                escaped = False
            elif character == "\\":
                escaped = True
            elif character == '"':
                in_string = False
        elif character == '"':
            in_string = True
        elif character in "[{":
            depth += 1
            if depth > limit:
                return True
        elif character in "]}":
            depth -= 1
    return False


def _reject_surrogates(value: object) -> None:
    """Reject lone surrogates. The ``json`` module accepts them, but they cannot be encoded.

    Objects inside ``value`` were checked when they were created.
    """
    if isinstance(value, list):
        for item in value:
            _reject_surrogates(item)
    elif isinstance(value, str) and has_surrogate(value):
        raise RejectedError(reasons.NOT_JSON, "a lone surrogate in a string")


def reject_duplicates(document: object, place: Place) -> None:
    """Raise RejectedError if a parsed object names a field twice, or an object that contains it."""
    level: object = document
    for part in place.parts:
        if isinstance(level, _Pairs) and isinstance(part, str):
            if part in level.duplicates:
                raise RejectedError(reasons.DUPLICATE_FIELD, f"{part!r} appears twice")
            level = level.get(part)
        elif isinstance(level, list) and isinstance(part, int) and part < len(level):
            level = level[part]
        else:
            return
