"""The strict reader of single records, without the faster readers before it."""

from __future__ import annotations

from dataclasses import replace
from decimal import Decimal
from typing import Any

import pytest

from surecount.engine import reasons
from surecount.engine.reasons import RejectedError
from surecount.engine.spec import Aggregate, Field
from surecount.engine.strict_json import RecordReader, read_field
from tests.support.records import BAD, FINE, NOW, SPEC, raw, record

STRICT = RecordReader(SPEC)
FAST = RecordReader(
    replace(SPEC, aggregates=(Aggregate("a", (Field("shop.id", "int"),), (Field("amount", "int"),), 1),))
)
"""Without a decimal, it tries orjson first."""


def test_each_bad_record_is_rejected_for_its_reason() -> None:
    for name, (value, reason) in BAD.items():
        if value is not None and reason != reasons.VALUE_TOO_LARGE:  # the caller checks these
            with pytest.raises(RejectedError) as caught:
                STRICT.read(value, NOW)
            assert caught.value.reason == reason, name


def test_each_unusual_record_is_read_with_its_value() -> None:
    paths = [field.path for field in SPEC.fields]
    for name, (value, path, expected) in FINE.items():
        assert STRICT.read(value, NOW)[1][paths.index(path)] == expected, name


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (raw('"amount": 5', '"amount": 5, "amount": 6'), reasons.DUPLICATE_FIELD),
        (raw('"amount": 5', '"amount": 5, "\\u0061mount": 6'), reasons.DUPLICATE_FIELD),
        (record(amount=True), reasons.MISTYPED_FIELD),
        (record(shop={"id": 1 << 63}), reasons.INTEGER_TOO_LARGE),
        (record(ts=NOW + 60_001), reasons.EVENT_TIME_AHEAD),
    ],
)
def test_the_fast_path_accepts_no_bad_record_that_orjson_can_parse(value: bytes, reason: str) -> None:
    assert FAST.read(record(), NOW) == (NOW, [NOW, 7, 5])
    with pytest.raises(RejectedError, match=f"^{reason}: "):
        FAST.read(value, NOW)


@pytest.mark.parametrize(("value", "unscaled"), [(0.1, 10), (Decimal("-1E+1"), -1_000), ("+.5", 50), (7, 700)])
def test_a_decimal_from_a_users_function_is_exact(value: Any, unscaled: int) -> None:
    assert read_field({"tax": value}, Field("tax", "decimal", 2)) == unscaled


@pytest.mark.parametrize(
    ("shop", "detail"),
    [(None, "'shop' is null"), ([], "'shop' is an array, not an object"), ({}, "'shop.id' is missing")],
)
def test_the_detail_names_the_level_of_a_path_that_is_wrong(shop: Any, detail: str) -> None:
    with pytest.raises(RejectedError) as caught:
        read_field({"shop": shop}, Field("shop.id", "int"))
    assert caught.value.detail == detail
