"""Turn a result into the row of a statement without parsing it. Pure.

Most windows have one result and nothing else. If it is spelled as a row would be, the row is that text with ``late``.
All other outputs are parsed and merged, which takes longer.
"""

from __future__ import annotations

import re
from decimal import Decimal
from typing import NamedTuple

from surecount.engine.spec import Aggregate, Field
from surecount.outputs.measures import COUNT_PATTERN, KINDS
from surecount.outputs.values import Amount
from surecount.periods.rows import Order, dumps

_WHOLE = r"(?:0|[1-9][0-9]{0,59})"
_INTEGER = rf"(?!-0)-?{_WHOLE}"
_TIME = r"[0-9]{4}-[0-9]{2}-[0-9]{2}T(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](?:\.(?!000)[0-9]{3})?Z"
# Surrogates stand for bytes that are not UTF-8.
_KEY_VALUES = {"string": r'"[^"\\\x00-\x1f\ud800-\udfff]*"', "int": _INTEGER, "bool": "true|false"}
# Quotes in a text are escaped, and a key holds no object. So no key has these bytes.
_SUMS = b',"sum":{'


class PlainRow(NamedTuple):
    """A row without late records and marks. ``sums`` are in the order of its aggregate."""

    order: Order
    line: bytes
    records: int
    sums: list[Amount]


class PlainRows:
    """Makes the rows of an aggregate. One with floats or ``latest`` has none: their spelling takes more to check."""

    def __init__(self, aggregate: Aggregate) -> None:
        pattern = _pattern(aggregate)
        self._match = None if pattern is None else re.compile(pattern).fullmatch
        self._types = [_decimal if field.type == "decimal" else int for field in aggregate.sums]

    def of(self, order: Order, result: bytes) -> PlainRow | None:
        """The row of a window whose only output is this one. None if it has to be parsed."""
        found = self._match and self._match(result.decode(errors="surrogateescape"))
        if not found:
            return None
        count, *sums = found.groups()
        line = result.replace(_SUMS, b',"late":0' + _SUMS, 1) + b"\n"
        return PlainRow(order, line, int(count), [read(text) for read, text in zip(self._types, sums, strict=True)])


def _pattern(aggregate: Aggregate) -> str | None:
    """Match a result with all measures in the order of a row. The groups are its count and its sums."""
    kinds: dict[str, list[str]] = {"sum": []}
    for place, measure in enumerate(aggregate.measures):
        if (value := KINDS[measure.kind].pattern(_number(measure.field))) is None:
            return None
        if place < len(aggregate.sums):
            value = f"({value})"
        kinds.setdefault(measure.kind, []).append(f"{_text(measure.field.name)}:{value}")
    if any(field.type not in _KEY_VALUES for field in aggregate.key):
        return None
    key = [f"{_text(field.name)}:(?:null|{_KEY_VALUES[field.type]})" for field in aggregate.key]
    members = [
        f'"aggregate":{_text(aggregate.name)}',
        f'"key":{_object(key)}',
        f'"start":"{_TIME}"',
        f'"end":"{_TIME}"',
        f'"count":({COUNT_PATTERN})',
        *(f'"{kind}":{_object(of_kind)}' for kind, of_kind in kinds.items()),
    ]
    return _object(members)


def _number(field: Field) -> str | None:
    if field.type == "int":
        return _INTEGER
    if field.type != "decimal":
        return None
    if not field.scale:
        return f'"{_INTEGER}"'
    return rf'"(?!-0\.0+")-?{_WHOLE}\.[0-9]{{{field.scale}}}"'


def _decimal(quoted: str) -> Amount:
    return Decimal(quoted[1:-1])


def _object(members: list[str]) -> str:
    return rf"\{{{','.join(members)}\}}"


def _text(text: str) -> str:
    return re.escape(dumps(text).decode())
