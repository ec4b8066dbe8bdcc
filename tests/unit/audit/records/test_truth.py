"""The audit's verdicts on records, also with a user's decode function."""

from __future__ import annotations

import json
import math
from decimal import Decimal
from typing import Any

import pyarrow as pa
import pyarrow.compute
import pytest

from surecount.errors import SurecountError
from tests.support.audited_records import GOOD, NOW, TRUTH, pipeline, text
from tests.support.verdicts import Truth


def test_plans_find_keys_and_sums_in_a_row() -> None:
    judged = TRUTH.judge_columns([text()], [NOW])
    by_who, by_shard = TRUTH.plans
    assert [column.to_pylist() for column in by_who.key_columns(judged)] == [[b"ada"], [7]]
    assert [by_who.column(judged, field) for field in by_who.sums] == [[3], [125], [0.5]]
    assert [column.to_pylist() for column in by_shard.key_columns(judged)] == [[7]]


def by_row(value: bytes) -> Any:
    """A user's function: JSON, by the standard library."""
    return json.loads(value)


def by_batch(values: pa.BinaryArray) -> pa.Table:
    """A user's function for batches."""
    return pa.Table.from_pylist([json.loads(value.as_py()) for value in values])


by_batch.surecount_batch = True  # type: ignore[attr-defined]


def by_columns(values: pa.BinaryArray) -> pa.Table:
    """A user's function for batches, with columns named by paths."""
    table = by_batch(values)
    return table.append_column("who.name", pa.compute.struct_field(table["who"], "name")).drop(["who"])


by_columns.surecount_batch = True  # type: ignore[attr-defined]


@pytest.mark.parametrize("function", ["by_row", "by_batch", "by_columns"])
def test_a_users_decode_function_is_used(function: str) -> None:
    truth = Truth(pipeline(decode=f"{__name__}:{function}"))
    values = [text(), None, b"nonsense", text(amount="null"), b"x" * 5000, text(weight="2.5")]
    verdicts = truth.judge_all(values, [NOW] * len(values))
    assert verdicts[1:5] == ["tombstone", "decode_failed", "null_field", "value_too_large"]
    assert verdicts[0] == TRUTH.judge(values[0], NOW)
    assert verdicts[5] == TRUTH.judge(values[5], NOW)


PYTHON_VALUES: list[tuple[str, object, object]] = [
    ("amount", True, "mistyped_field"),
    ("amount", 10**38, "integer_too_large"),
    ("amount", math.nan, "mistyped_field"),
    ("amount", 2.0, "mistyped_field"),
    ("shard", 1 << 63, "integer_too_large"),
    ("tax", Decimal("1.25"), 125),
    ("tax", Decimal("1.255"), "too_many_decimals"),
    ("tax", Decimal("Infinity"), "not_finite"),
    ("tax", 1.25, 125),
    ("tax", 10**5000, "too_many_decimals"),
    ("tax", math.nan, "not_finite"),
    ("weight", Decimal("2.5"), 125),
    ("weight", Decimal("sNaN"), "not_finite"),
    ("weight", 10**400, "not_finite"),
    ("weight", math.inf, "not_finite"),
    ("who", {"name": b"ada"}, "mistyped_field"),
]


@pytest.mark.parametrize(("field", "value", "verdict"), PYTHON_VALUES, ids=range(len(PYTHON_VALUES)))
def test_python_values_are_read_like_json(
    field: str, value: object, verdict: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(f"{__name__}.by_row", lambda _value: {**GOOD, field: value})
    judged = Truth(pipeline(decode=f"{__name__}:by_row")).judge(b"x", NOW)
    assert (judged.values[3] if isinstance(judged, tuple) else judged) == verdict


def test_a_function_has_to_return_a_mapping(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(f"{__name__}.by_row", lambda _value: None)
    assert Truth(pipeline(decode=f"{__name__}:by_row")).judge(b"x", NOW) == "not_an_object"


@pytest.mark.parametrize("path", ["no_such_module:decode", f"{__name__}:no_such_function"])
def test_a_function_that_cannot_be_loaded_is_an_error(path: str) -> None:
    with pytest.raises(SurecountError, match="cannot be loaded"):
        Truth(pipeline(decode=path))
