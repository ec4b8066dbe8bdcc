"""Choose the fields to group by and to sum, and their types."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Context, Decimal
from typing import Any

from surecount.feed.draft.columns import Column
from surecount.model.spec import MAX_DIGITS

_KEY_WORDS = (
    {"customer", "tenant", "subject"},
    {"service", "product", "model", "meter"},
    {"account", "subscription", "user", "client", "org", "organization", "project", "sensor", "station", "device"},
    {"type", "kind", "category", "event", "action"},
    {"status", "method", "region", "country", "host", "source"},
)
"""Words in the names of good keys, the best first."""
_AMOUNT_WORDS = {
    "amount", "cost", "price", "revenue", "fare", "fee", "tax", "tip", "total", "value", "cents", "quantity", "qty",
    "count", "units", "tokens", "bytes", "size", "duration", "seconds", "usage", "kwh", "clicks", "views",
    "gross", "consumption",
}  # fmt: skip
_MONEY_WORDS = {
    "cost", "costs", "price", "revenue", "fare", "fee", "tax", "tip", "cents", "gross", "net", "spend", "charge", "usd",
    "eur",
}  # fmt: skip
_LABEL_WORDS = {
    "id", "uuid", "key", "code", "status", "type", "no", "nr", "number", "index", "column", "seq", "offset", "version",
    "port", "pid", "zip", "phone", "year", "month", "hour", "tz", "specversion",
}  # fmt: skip
_RATIO_WORDS = {"lat", "latitude", "lon", "lng", "longitude", "rate", "ratio", "percent", "avg", "mean", "unit", "per"}
_MOST_GROUPS = 10_000
_FEW = 10
_MOST_AMOUNTS = 6
_MOST_OTHER_NUMBERS = 3
_LONG_ID = 10**14
_LARGEST_SCALE = 18
_SPARE_DECIMALS = 4
_FEWEST_DECIMALS = 6
_SPARE_DIGITS = 10
_DOUBLE_DIGITS = 16
_EXACT = Context(prec=1_000)


def is_label(column: Column) -> bool:
    """Whether a field's numbers name things, as ids and codes do."""
    return has_label_name(column) or (column.has_zero_first and not column.is_base64)


def has_label_name(column: Column) -> bool:
    """Whether a field is named as ids and codes are, or only like a party, as ``customer`` is."""
    is_a_party = any("".join(column.words) in party for party in _KEY_WORDS[:3])
    return is_a_party or not _LABEL_WORDS.isdisjoint(column.words[-1:])


def is_amount(column: Column) -> bool:
    """Whether a field's name says that it can be added up."""
    return not _AMOUNT_WORDS.isdisjoint(column.words) and _RATIO_WORDS.isdisjoint(column.words) and not is_label(column)


def is_money(column: Column) -> bool:
    """Whether a field's name says that it holds money."""
    return not _MONEY_WORDS.isdisjoint(column.words)


def names_a_party(column: Column) -> bool:
    """Whether a field is of a customer, a product, a device or the like, as ``user_id`` and ``user.id`` are."""
    words = {*column.words, *Column(column.parts[-2:-1] or ("",)).words}
    return any(words & party for party in _KEY_WORDS[:3])


def keys(columns: Sequence[Column]) -> list[Column]:
    """Return the fields that put records into groups, the likeliest key first."""

    def rank(column: Column) -> tuple[bool, bool, int, bool, bool, int]:
        meaning = next((at for at, words in enumerate(_KEY_WORDS) if words & {*column.words}), len(_KEY_WORDS))
        is_sparse, is_constant = column.nulls * 2 > column.total, len(column.counts) == 1
        return is_sparse, is_constant, meaning, column.nulls > 0, "name" not in column.words, len(column.counts)

    def groups(column: Column) -> bool:
        if is_amount(column) or not (column.kind in ("string", "bool") or (column.kind == "int" and is_label(column))):
            return False
        # A customer is a key even if each has one record, but an event's id is not.
        names_a_party = any(words & {*column.words} for words in _KEY_WORDS[:3])
        is_few = len(column.counts) <= min(_MOST_GROUPS, column.total // 2)
        return names_a_party or is_few or (len(column.counts) <= _FEW and column.words[-1:] != ["id"])

    return sorted(filter(groups, columns), key=rank)


def sums(columns: Sequence[Column]) -> list[Column]:
    """Return the fields to sum: those whose names say so, or else the first few numbers."""
    numbers = [one for one in columns if one.is_numeric and not is_label(one) and _RATIO_WORDS.isdisjoint(one.words)]
    # A text of digits is an amount only if its name says so.
    numbers = [one for one in numbers if one.declared_kind != "string" or is_amount(one)]
    # Long integers are mostly ids. As a sum, one that is too long or has a letter would get its record rejected.
    others = [one for one in numbers if one.scale or max(one.numbers.values(), default=0) < _LONG_ID] or numbers
    return [*filter(is_amount, numbers)][:_MOST_AMOUNTS] or others[:_MOST_OTHER_NUMBERS]


def key_settings(column: Column) -> tuple[dict[str, Any], bool]:
    """Return the settings of a key or an id besides its place, and whether it needs ``source.lenient``."""
    types = {type(value) for value in column.counts}
    settings: dict[str, Any] = {}
    if not types and column.declared_kind in ("int", "bool"):
        settings["type"] = column.declared_kind
    elif types == {bool}:
        settings["type"] = "bool"
    elif types == {bytes} and column.kind == "int" and all(abs(number) < 2**63 for number in column.numbers.values()):
        settings["type"] = "int"
    return settings | _if_absent(column), column.had_points or (not settings and bool(types & {bytes, bool}))


def sum_settings(column: Column, *, is_whole: bool) -> tuple[dict[str, Any], bool]:
    """Return the settings of a sum besides its place, and whether it needs ``source.lenient``.

    A schema decides first. Other numbers with decimals are summed as they are written, unless that takes too many
    digits. In a part of the input, numbers that look like printed doubles are floats, since the next one may have more
    decimals.
    """
    numbers = column.numbers.values()
    digits = max(map(Decimal.adjusted, numbers), default=-1) + 1 + column.scale
    may_be_doubles = column.scale and digits >= _DOUBLE_DIGITS
    are_doubles = may_be_doubles and any(len(n.normalize(_EXACT).as_tuple().digits) >= _DOUBLE_DIGITS for n in numbers)
    settings: dict[str, Any] = {}
    if column.declared_kind == "float":
        settings, is_lenient = {"type": "float"}, False
    elif (scale := column.declared_scale) is not None and scale <= MAX_DIGITS:
        settings, is_lenient = {"type": "decimal", "scale": scale} if scale else {}, False
    elif digits > MAX_DIGITS or (are_doubles and (column.scale > _LARGEST_SCALE or not is_whole)):
        settings = {"type": "float"}
        is_lenient = any(isinstance(value, str) for value in column.numbers)
    elif column.scale or column.declared_kind == "decimal":
        settings, is_lenient = {"type": "decimal", "scale": _with_room(column.scale, digits)}, False
    else:
        is_lenient = not all(isinstance(value, bytes) and value.lstrip(b"-").isdigit() for value in column.numbers)
    has_empty = "" in column.counts
    settings |= {"type": "decimal", "base64": True} if column.is_base64 else {}
    return settings | ({"optional": True} if has_empty else _if_absent(column)), is_lenient or has_empty


def _with_room(scale: int, digits: int) -> int:
    """The scale for a sample with so many decimals, and digits in all. Later values may have more of both."""
    wanted = max(scale + _SPARE_DECIMALS, _FEWEST_DECIMALS)
    possible = scale + max(0, MAX_DIGITS - digits - _SPARE_DIGITS)
    return min(wanted, possible)


def _if_absent(column: Column) -> dict[str, Any]:
    if column.default is not None:
        return {"default": column.default}
    return {"optional": True} if column.is_optional else {}
