"""Convert the values of a JSON record to the types of a schema. Only times and floats may lose precision."""

from __future__ import annotations

import json
import re
import struct
from base64 import b64decode
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Context, Decimal
from typing import Any
from uuid import UUID

from surecount._util.foreign_text import visible
from surecount.engine.fields import time_texts
from surecount.engine.fields.reasons import RejectedError
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.types import NS, Parts, Type
from surecount.model.spec import Spec

_NUMBER = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,4})?", re.ASCII)
_NOT_FINITE = ("NaN", "Infinity", "-Infinity")
_FRACTION = re.compile(r"(?<=:\d\d)[.,](\d+)")
_EXACT = Context(prec=5_000)
_MAX_DIGITS = 1_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_YEARS_1_TO_9999 = range(-62_135_596_800 * NS["s"], 253_402_300_800 * NS["s"])


class Nanoseconds(int):
    """A time since 1970 whose unit is known."""


def misfit(value: object, path: Parts, wanted: str) -> MisfitError:
    """Return the error for a value that is not what the schema wants."""
    names = {dict: "an object", list: "an array", Decimal: str(value)[:60]}
    return MisfitError(path, f"is {names.get(type(value)) or json.dumps(value)[:60]}, but the schema wants {wanted}")


def members_of(type_: Type, value: object, path: Parts) -> Mapping[str, Any]:
    """Return a value that is to be a record or a map. A member that the schema lacks would be lost, and is refused."""
    if not isinstance(value, dict):
        raise misfit(value, path, "an object")
    if type_.kind == "record" and not value.keys() <= type_.members.keys():
        name = next(name for name in value if name not in type_.members)
        raise MisfitError((*path, name), f"is not in the schema, which has {visible(', '.join(type_.members)[:300])}")
    return value


def items_of(value: object, path: Parts) -> list[Any]:
    """Return a value that is to be an array."""
    if not isinstance(value, list):
        raise misfit(value, path, "an array")
    return value


class Leaves:
    """Converts values that have no parts. A pipeline's ``spec`` says how its times are written."""

    def __init__(self, spec: Spec) -> None:
        self._units, self._time = spec.timestamp_units, spec.event_time
        time_field = spec.event_time.field
        self._text_times = (
            [place.parts for place in time_field.places] if time_field and spec.event_time.is_text else []
        )

    def __call__(self, type_: Type, value: object, path: Parts) -> Any:
        """Return a bool, an int, a float, a str or bytes; for a time, its number of units; for a decimal, the unscaled
        integer and the scale. Raises MisfitError."""
        try:
            return self._time_of(type_, value, path) if type_.kind == "time" else _LEAVES[type_.kind](type_, value)
        except (ValueError, ArithmeticError, TypeError, AttributeError, RejectedError) as error:
            raise misfit(value, path, self._wanted(type_, path)) from error

    def _time_of(self, type_: Type, value: object, path: Parts) -> int:
        if isinstance(value, Nanoseconds):
            ns = int(value)
        elif isinstance(value, str) and (path in self._text_times or not _NUMBER.fullmatch(value)):
            ns = self._ns_of_text(type_, value, path)
        else:
            ns = int(_EXACT.multiply(_number(value), NS[self._units.get(path, type_.unit)]))
        if ns not in _YEARS_1_TO_9999 or ns // NS[type_.unit] not in type_.bounds:
            raise ValueError
        return ns // NS[type_.unit]

    def _ns_of_text(self, type_: Type, text: str, path: Parts) -> int:
        """A text without an offset names no instant, unless it is a date or the pipeline has a zone for it."""
        with suppress(ValueError):
            time, fraction = datetime.fromisoformat(_FRACTION.sub("", text.upper())), _FRACTION.search(text)
            if time.tzinfo is not None or type_.is_local or type_.unit == "day":
                seconds = (time.replace(tzinfo=time.tzinfo or UTC) - _EPOCH) // timedelta(seconds=1)
                return seconds * NS["s"] + int(f"{fraction[1] if fraction else '':0<9}"[:9])
        if path not in self._text_times:
            raise ValueError
        return time_texts.to_ms(text, self._time) * NS["ms"]

    def _wanted(self, type_: Type, path: Parts) -> str:
        unit = self._units.get(path, type_.unit)
        digits = f" of up to {type_.precision} digits, {type_.scale} of them decimals" if type_.precision else ""
        return {
            "bool": "true or false",
            "int": f"an integer from {type_.bounds[0]:,} to {type_.bounds[-1]:,}",
            "float": "a number within the range of its floats",
            "decimal": f"a number{digits}",
            "string": "a string",
            "enum": f"one of {visible(', '.join(type_.symbols)[:300])}",
            "bytes": f"{type_.size or 'some'} bytes in base64",
            "uuid": "a UUID",
            "time": f"a time such as 2026-01-31T23:59:59Z, or a number of {unit}{'s' * (unit == 'day')} since 1970",
        }.get(type_.kind, type_.kind)


def _number(value: object) -> Decimal:
    """A number text counts as a number, since the cells of a table are texts."""
    if not (type(value) in (int, Decimal) or (isinstance(value, str) and _NUMBER.fullmatch(value))):
        raise TypeError
    number = Decimal(value)  # type: ignore[arg-type]
    if number and abs(number.adjusted()) > _MAX_DIGITS:
        raise ValueError
    return number


def _whole(number: Decimal) -> int:
    if number != number.to_integral_value():
        raise ValueError
    return int(number)


def _null(_: Type, value: object) -> None:
    if value is not None:
        raise TypeError


def _bool(_: Type, value: Any) -> bool:
    return value if isinstance(value, bool) else bool(("false", "true").index(value.lower()))


def _int(type_: Type, value: object) -> int:
    if (number := value if type(value) is int else _whole(_number(value))) not in type_.bounds:
        raise ValueError
    return number


def _float(type_: Type, value: Any) -> float:
    if type(value) is float or value in _NOT_FINITE:
        return float(value)
    if abs(number := float(_number(value))) == float("inf"):
        raise ValueError
    struct.pack("<f" if type_.size == 4 else "<d", number)  # raises beyond the range
    return number


def _decimal(type_: Type, value: object) -> tuple[int, int]:
    number = _number(value)
    scale = max(0, -int(number.as_tuple().exponent)) if type_.scale is None else type_.scale
    unscaled = _whole(number.scaleb(scale, _EXACT))
    bits = (unscaled if unscaled >= 0 else ~unscaled).bit_length() + 1
    if (type_.precision and abs(unscaled) >= 10**type_.precision) or bits > 8 * (type_.size or 64):
        raise ValueError
    return unscaled, scale


def _string(_: Type, value: Any) -> Any:
    value = str(value) if type(value) in (int, Decimal) else value
    value.encode()  # raises for another type, and for a lone surrogate
    return value


def _enum(type_: Type, value: Any) -> Any:
    type_.symbols.index(value)
    return value


def _bytes(type_: Type, value: Any) -> bytes:
    data = b64decode(value, validate=True)
    if type_.size not in (None, len(data)):
        raise ValueError
    return data


_LEAVES: dict[str, Callable[[Type, Any], Any]] = {
    "null": _null,
    "bool": _bool,
    "int": _int,
    "float": _float,
    "decimal": _decimal,
    "string": _string,
    "enum": _enum,
    "bytes": _bytes,
    "uuid": lambda _, value: UUID(value).bytes,
}


def twos_complement(number: int, size: int | None = None) -> bytes:
    """The unscaled value of a decimal as Avro and Confluent write it."""
    return number.to_bytes(size or number.bit_length() // 8 + 1, signed=True)


def zigzag(number: int) -> bytes:
    """A signed number as message indexes write it."""
    rest, written = (number << 1) ^ (number >> 63), bytearray()
    while rest > 0x7F:
        written.append(rest & 0x7F | 0x80)
        rest >>= 7
    written.append(rest)
    return bytes(written)
