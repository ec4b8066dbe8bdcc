"""Wrong questions are refused, and the hint says what would be right."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from surecount.answers.view.queries import BadQueryError, columns, parse
from surecount.model.spec import Aggregate, Field
from tests.support.examples import full_suite_only
from tests.support.filled_view import shop

PIPELINE = shop({})


@pytest.mark.parametrize(
    ("question", "hint"),
    [
        ({"key": ["customer"]}, "the key fields are customer, shard"),
        ({"key": ["amount=1"]}, "the key fields are customer, shard"),
        ({"key": ["shard=x"]}, "write shard=7"),
        ({"key": [f"shard={1 << 63}"]}, "write shard=7"),
        ({"key": ["customer=\ud800"]}, "UTF-8"),
        ({"since": "tuesday"}, "write a date like 2026-01-31"),
        ({"until": "2026-13-01"}, "write a date like 2026-01-31"),
        ({"until": "0001-01-01T00:00:00+23:00"}, "write a date like 2026-01-31"),
        ({"key": ["customer=ada", "customer=bob"]}, "group by it"),
        ({"group_by": ["decade"]}, "choose from customer, shard, window, minute, hour, day, week, month, year"),
        ({"zone": "berlin"}, "did you mean 'Europe/Berlin'?"),
        ({"zone": ""}, "write a name such as"),
        ({"group_by": ["day", "month"]}, "choose one of them"),
        ({"order": "price"}, "choose from start, count, late, amount, tax, weight"),
        ({"order": "start", "group_by": ["customer"]}, "choose from count, late"),
        ({"limit": 0}, "1 to 10,000 rows"),
    ],
)
def test_a_wrong_question_is_explained(question: dict[str, Any], hint: str) -> None:
    with pytest.raises(BadQueryError) as caught:
        parse(PIPELINE, "per_customer", **question)
    assert hint in caught.value.hint


def test_an_unknown_aggregate_is_explained() -> None:
    with pytest.raises(BadQueryError) as caught:
        parse(PIPELINE, "per_shop")
    assert caught.value.hint == "choose one of per_customer"


def test_times_without_a_zone_are_utc() -> None:
    query = parse(PIPELINE, "per_customer", since="2026-01-31", until="2026-01-31T01:00:00+01:00")
    assert query.since == query.until == "2026-01-31T00:00:00.000Z"


def test_columns_have_different_names_even_if_fields_do_not() -> None:
    aggregate = Aggregate("a", (Field("count", "string"), Field("x", "int")), (Field("x", "int"), Field("y", "int")), 1)
    assert [*columns(aggregate)] == ["start", "end", "count", "late", "key.count", "x", "sum.x", "y"]


NAMES = st.lists(st.from_regex(r"(key\.|sum\.){0,2}(count|x)", fullmatch=True), unique=True, max_size=5)


@full_suite_only
@given(NAMES, NAMES)
@example(["key.count", "count"], [])
def test_no_column_is_lost_or_has_the_name_of_another(key, sums):
    fields = (tuple(Field(name, "int") for name in names) for names in (key, sums))
    found = columns(Aggregate("a", *fields, 1))
    assert [*found.values()][4:] == [f"key.{name}" for name in key] + [f"sum.{name}" for name in sums]
    assert all(head in (column, column[4:]) for head, column in found.items())


def test_a_field_that_is_called_like_a_span_of_time_is_a_field() -> None:
    query = parse(shop({}, key=["day"]), "per_customer", group_by=["day", "hour"])
    assert (query.fields, query.span) == (("day",), "hour")


def test_many_conditions_on_a_column_are_one():
    conditions = [f"count={number}" for number in (*range(1_500), 3)]
    assert parse(PIPELINE, None, at_least=conditions).at_least == (("count", 1_499),)
