"""Read one field of one record as its type, by the rules of docs/contracts/fields.md.

This is the reference. :mod:`surecount.engine.fields.typed_columns` does the same for whole columns, and leaves to this
module what it cannot decide.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal, InvalidOperation
from typing import Any, NoReturn

from surecount.engine.fields import reasons
from surecount.engine.fields.reasons import RejectedError
from surecount.model import decimals
from surecount.model.spec import MAX_DIGITS, Field, FieldType

_LIMIT = 10**MAX_DIGITS
_SURROGATE = re.compile("[\ud800-\udfff]")
# Possessive quantifiers avoid backtracking, which takes quadratic time for long numbers.
_NUMBER = re.compile(r"[+-]?(\d++\.?+\d*+|\.\d++)([eE][+-]?\d++)?", re.ASCII)
_NUMERIC = ("int", "decimal", "float")


class HugeNumber:
    """A number with more digits than any field may have."""


class HugeInteger(HugeNumber):
    """A huge number without fraction and exponent."""


class Sealed(dict[str, Any]):
    """An object whose content is not in its members. A path to a name that it ``hides`` is wrong, for a ``cause``."""

    def __init__(self, members: Mapping[str, Any], hides: Callable[[str], bool], cause: str) -> None:
        super().__init__(members)
        self.hides, self.cause = hides, cause


def parse_integer(text: str) -> int | HugeInteger:
    """Return the value of a JSON integer."""
    return int(text) if len(text) <= 4000 else HugeInteger()


def parse_decimal(text: str) -> Decimal | HugeNumber:
    """Return the exact value of a number with a fraction or an exponent."""
    try:
        return Decimal(text)
    except InvalidOperation:  # the exponent is beyond Decimal's range
        return HugeNumber() if re.match(r"[^eE]*[1-9]", text) else Decimal(0)


def has_surrogate(text: str) -> bool:
    """Whether a text has a lone surrogate, so that it cannot be encoded."""
    return not text.isascii() and _SURROGATE.search(text) is not None


def find(document: Mapping[str, Any], field: Field) -> Any:
    """Return what a document has at a field's path; raises RejectedError if that is missing or null."""
    value: Any = document
    parts = field.place.parts
    for position, part in enumerate(parts):
        if isinstance(part, int):
            if not isinstance(value, list | tuple):
                _raise_mistyped(_dotted(parts[:position]), "an array", value)
            is_there = part < len(value)
        else:
            if not isinstance(value, Mapping):
                _raise_mistyped(_dotted(parts[:position]), "an object", value)
            if type(value) is Sealed and value.hides(part):
                raise RejectedError(
                    reasons.MISTYPED_FIELD, f"{_dotted(parts[:position]) or 'the record'} {value.cause}"
                )
            is_there = part in value
        if not is_there:
            raise RejectedError(reasons.MISSING_FIELD, f"{label(field)} is missing")
        value = value[part]
        if value is None:
            raise RejectedError(reasons.NULL_FIELD, f"{_dotted(parts[: position + 1])} is null")
    return value


def convert(value: Any, field: Field, *, lenient: bool = False) -> Any:
    """Return a value as ``str``, ``bool``, ``float`` or ``int`` (unscaled for decimals); raises RejectedError."""
    if lenient:
        _reject_empty_number(value, field)
        value = _respelled(value, field)
    if field.is_base64 and isinstance(value, str | Mapping):
        value = _of_connect(value, field)
    return _CONVERSIONS[field.type](value, field)


def _of_connect(value: str | Mapping[str, Any], field: Field) -> Decimal:
    """Debezium writes an object if the column has no scale."""
    text, scale = (value, field.scale) if isinstance(value, str) else (value.get("value"), value.get("scale"))
    number = decimals.from_base64(text, scale) if isinstance(text, str) and type(scale) is int else None
    if number is None:
        _raise_mistyped(label(field), "a decimal in base64", value)
    return number


def rounded_down(value: Any, field: Field, scale: int) -> int:
    """Return a number or a number text times ``10**scale``, rounded down; raises RejectedError."""
    _reject_empty_number(value, field)
    number = _exact(value, field, "a number")
    if isinstance(number, HugeNumber):
        _raise_too_large(field)
    scaled = decimals.rounded(number, scale, "floor")
    _integer(scaled // 10**scale, field)
    return scaled


def label(field: Field) -> str:
    """Return how a reject's detail names a field."""
    place = field.place
    if place.kind == "value":
        return _dotted(place.parts)
    return f"the header {place.name!r}" if place.kind == "header" else f"Kafka's {place.kind}"


def _dotted(parts: Sequence[str | int]) -> str:
    return repr(".".join(map(str, parts)))


def is_empty_number(value: Any, field: Field) -> bool:
    """Whether a value stands for null if the field is read leniently."""
    return isinstance(value, str) and not value and field.type in _NUMERIC


def _reject_empty_number(value: Any, field: Field) -> None:
    if is_empty_number(value, field):
        raise RejectedError(reasons.NULL_FIELD, f"{label(field)} is empty")


def _respelled(value: Any, field: Field) -> Any:
    """Return the usual spelling of a value that means exactly one value of the field's type; others unchanged."""
    if field.type == "string":
        if isinstance(value, bool):
            return "true" if value else "false"
        return str(_integer(value, field)) if isinstance(value, int | HugeInteger) else value
    if field.type == "bool":
        is_word = isinstance(value, str) and value.isascii()
        return {"true": True, "false": False}.get(value.lower(), value) if is_word else value
    if field.type == "float" and isinstance(value, str) and _NUMBER.fullmatch(value):
        return parse_decimal(value)
    if field.type == "int" and not isinstance(value, int):
        number = _exact(value, field, "an integer")
        whole = HugeInteger() if isinstance(number, HugeNumber) else decimals.unscaled(number, 0)
        return value if whole is None else whole
    return value


def _string(value: Any, field: Field) -> str:
    if not isinstance(value, str):
        _raise_mistyped(label(field), "a string", value)
    # A user's function may return a subclass that overrides methods.
    text: str = value if type(value) is str else str.__str__(value)
    if has_surrogate(text):
        raise RejectedError(reasons.MISTYPED_FIELD, f"{label(field)} has a lone surrogate")
    return text


def _boolean(value: Any, field: Field) -> bool:
    if not isinstance(value, bool):
        _raise_mistyped(label(field), "a boolean", value)
    return value


def _integer(value: Any, field: Field) -> int:
    if isinstance(value, HugeInteger):
        _raise_too_large(field)
    if isinstance(value, bool) or not isinstance(value, int):
        _raise_mistyped(label(field), "an integer", value)
    number: int = value if type(value) is int else int.__int__(value)
    if abs(number) >= _LIMIT:
        _raise_too_large(field)
    return number


def _double(value: Any, field: Field) -> float:
    if isinstance(value, HugeNumber):
        raise RejectedError(reasons.NOT_FINITE, f"{label(field)} is beyond a double's range")
    if isinstance(value, bool) or not isinstance(value, int | float | Decimal):
        _raise_mistyped(label(field), "a number", value)
    try:
        number = float(value)
    except (OverflowError, ValueError):  # beyond a double's range, or a signalling NaN
        number = float("inf")
    if number - number != 0:
        raise RejectedError(reasons.NOT_FINITE, f"{label(field)} is not finite as a double")
    return number


def _decimal(value: Any, field: Field) -> int:
    number = _exact(value, field, "a decimal")
    if isinstance(number, HugeNumber):
        raise RejectedError(reasons.TOO_MANY_DECIMALS, f"{label(field)} has more than {MAX_DIGITS} digits")
    if field.rounding is None:
        unscaled = decimals.unscaled(number, field.scale)
    else:
        unscaled = decimals.rounded(number, field.scale, field.rounding)
    if unscaled is None or abs(unscaled) >= _LIMIT:
        hint = '; a larger scale, or round = "half-even", accepts it' if unscaled is None else ""
        raise RejectedError(
            reasons.TOO_MANY_DECIMALS,
            f"{label(field)} does not fit {MAX_DIGITS} digits with {field.scale} decimals{hint}",
        )
    return unscaled


def _exact(value: Any, field: Field, expected: str) -> Decimal | HugeNumber:
    """Return the exact value of a number or of a number text."""
    if isinstance(value, str):
        if not _NUMBER.fullmatch(value):
            _raise_mistyped(label(field), expected, value)
        value = parse_decimal(value)
    if isinstance(value, float):
        # A double from a user's function counts as its shortest decimal text.
        value = Decimal(float.__repr__(value))
    if isinstance(value, HugeNumber) or (isinstance(value, int) and abs(value) >= _LIMIT):
        return HugeNumber()
    if isinstance(value, bool) or not isinstance(value, int | Decimal):
        _raise_mistyped(label(field), expected, value)
    number = Decimal(value)
    if not number.is_finite():
        raise RejectedError(reasons.NOT_FINITE, f"{label(field)} is not finite")
    return number


_CONVERSIONS: dict[FieldType, Callable[[Any, Field], Any]] = {
    "string": _string,
    "bool": _boolean,
    "int": _integer,
    "decimal": _decimal,
    "float": _double,
    "any": lambda _value, _field: True,
}


def _raise_too_large(field: Field) -> NoReturn:
    raise RejectedError(reasons.INTEGER_TOO_LARGE, f"{label(field)} has more than {MAX_DIGITS} digits")


def _raise_mistyped(what: str, expected: str, value: object) -> NoReturn:
    raise RejectedError(reasons.MISTYPED_FIELD, f"{what} is {json_type(value)}, not {expected}")


def json_type(value: object) -> str:
    """Return the type of a value in words."""
    match value:
        case None:
            return "null"
        case bool():
            return "a boolean"
        case int() | float() | Decimal() | HugeNumber():
            return "a number"
        case str():
            return "a string"
        case list():
            return "an array"
        case Mapping():
            return "an object"
    return f"a {type(value).__name__}"
