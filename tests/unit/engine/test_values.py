"""Single fields of single records."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest

from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.values import convert, find
from surecount.model.spec import Field


def read_field(document: dict[str, object], field: Field) -> object:
    return convert(find(document, field), field)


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
