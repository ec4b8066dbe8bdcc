"""A strict JSON parser (RFC 8259) without recursion and without rounding.

Unlike the standard library's parser it keeps the text of numbers, reports duplicate names, rejects lone surrogates, and
takes any depth of nesting.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Final

WHITE_SPACE = " \t\n\r"

_TOKEN = re.compile(
    r"""[ \t\n\r]*(?:
        (?P<punctuation>[{}\[\],:])
      | (?P<text>"[^"\\\x00-\x1f]*(?:\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\x00-\x1f]*)*")
      | (?P<number>-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?)
      | (?P<literal>true|false|null)
      | (?P<constant>NaN|-?Infinity)
      | (?P<end>\Z)
    )""",
    re.VERBOSE,
)
_SURROGATE = re.compile("[\ud800-\udfff]")
_LITERALS: Final = {"true": True, "false": False, "null": None}


class Number(str):
    """The text of a JSON number."""

    __slots__ = ()


class Object(dict[str, object]):
    """A JSON object with the last value of each name. ``duplicate_names`` are those that it has more than once."""

    __slots__ = ("duplicate_names",)

    def __init__(self) -> None:
        super().__init__()
        self.duplicate_names: set[str] = set()


@dataclass(frozen=True)
class Document:
    """A parsed document. ``value`` is an Object, list, str, Number, bool or None.

    ``finite`` is False if the document holds NaN or an infinity.
    """

    value: object
    finite: bool


class _NotJsonError(Exception):
    pass


def parse(text: str) -> Document | None:
    """Parse one document. Returns None if ``text`` is not JSON; NaN and infinities are accepted."""
    try:
        return _parse(text)
    except _NotJsonError:
        return None


def _parse(text: str) -> Document:
    root = Object()
    stack: list[tuple[Object | list[object], str]] = []
    # The array or object that is being read, and the name of its next value.
    holder: Object | list[object] = root
    name = ""
    finite = True
    # The next token: "value", "first" (a value or ]), "name", "first name" (a name or }), ":", "after" (a comma, ] or
    # }) or "end".
    expected = "value"
    position = 0
    while True:
        match = _TOKEN.match(text, position)
        if match is None:
            raise _NotJsonError
        position = match.end()
        kind, token = match.lastgroup, match[match.lastgroup or 0]
        if expected in ("first", "first name", "after") and token == ("}" if isinstance(holder, Object) else "]"):
            holder, name = stack.pop()
            expected = "after" if stack else "end"
        elif expected in ("value", "first"):
            value: object
            if kind == "text":
                value = _text(token)
            elif kind == "number":
                value = Number(token)
            elif kind == "literal":
                value = _LITERALS[token]
            elif kind == "constant":
                value, finite = None, False
            elif token == "{" or token == "[":
                value = Object() if token == "{" else []
            else:
                raise _NotJsonError
            if isinstance(holder, Object):
                if name in holder:
                    holder.duplicate_names.add(name)
                holder[name] = value
            else:
                holder.append(value)
            if kind == "punctuation":
                stack.append((holder, name))
                holder = value  # type: ignore[assignment]
                expected = "first name" if isinstance(value, Object) else "first"
            else:
                expected = "after" if stack else "end"
        elif expected == "after" and token == ",":
            expected = "name" if isinstance(holder, Object) else "value"
        elif expected in ("name", "first name") and kind == "text":
            name, expected = _text(token), ":"
        elif expected == ":" and token == ":":
            expected = "value"
        elif expected == "end" and kind == "end":
            return Document(root[""], finite)
        else:
            raise _NotJsonError


def _text(token: str) -> str:
    if "\\" not in token:
        return token[1:-1]
    text: str = json.loads(token)
    if _SURROGATE.search(text):
        raise _NotJsonError
    return text
