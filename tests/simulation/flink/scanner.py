"""``JsonScanner.java``: the tokens of the fields that a pipeline uses."""

from __future__ import annotations

import json
import struct
from typing import Any, NamedTuple, NoReturn

from surecount.engine import tokens

_MAX_DEPTH = 200


class _Token(NamedTuple):
    kind: int
    text: bytes = b""


_MISSING = _Token(tokens.MISSING)
_CONSTANTS = {None: _Token(tokens.NULL), False: _Token(tokens.FALSE), True: _Token(tokens.TRUE)}


def _members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("a name is there twice")
    return members


def _no_constant(text: str) -> NoReturn:
    raise ValueError(text)


_decode = json.JSONDecoder(
    object_pairs_hook=_members,
    parse_int=lambda text: _Token(tokens.INTEGER, text.encode()),
    parse_float=lambda text: _Token(tokens.NUMBER, text.encode()),
    parse_constant=_no_constant,
).decode


class Scanner:
    """Leaves more values to Python than Java's does: all that may be deep, or have a surrogate or any name twice."""

    def __init__(self, paths: str, prefix_bytes: int) -> None:
        self._prefix_bytes = prefix_bytes
        self._steps: list[tuple[int, str | int]] = []
        for path in paths.split(",")[1:]:
            parent, is_member, name = path.partition(".")
            parent, _, index = parent.partition("#")
            self._steps.append((int(parent), bytes.fromhex(name).decode() if is_member else int(index)))

    def scan(self, value: bytes | None) -> tuple[bool, bytes, bytes]:
        """Return whether a value was read, and the entries and the texts of its tokens."""
        document = None if value is None else _document(value[self._prefix_bytes :])
        nodes = [document if isinstance(document, dict) else _Token(tokens.UNREAD)]
        for parent, step in self._steps:
            nodes.append(_child(nodes[parent], step))
        found = [*map(_token, nodes)]
        entries = struct.pack(f"<{len(found)}i", *(len(text) << tokens.KIND_BITS | kind for kind, text in found))
        return isinstance(document, dict), entries, b"".join(text for _, text in found)


def _document(value: bytes) -> object:
    if b"\\ud" in value.lower() or value.count(b"{") + value.count(b"[") >= _MAX_DEPTH:
        return None
    try:
        return _decode(value.decode())
    except ValueError:
        return None


def _child(parent: object, step: str | int) -> object:
    if isinstance(step, str):
        return parent.get(step, _MISSING) if isinstance(parent, dict) else _MISSING
    return parent[step] if isinstance(parent, list) and step < len(parent) else _MISSING


def _token(node: Any) -> _Token:
    match node:
        case _Token():
            return node
        case str():
            return _Token(tokens.STRING, node.encode())
        case dict():
            return _Token(tokens.OBJECT)
        case list():
            return _Token(tokens.ARRAY)
    return _CONSTANTS[node]
