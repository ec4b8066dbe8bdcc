"""Rows are exact, sorted by value, and come in pages, whatever fields are called. Forged positions are refused."""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from decimal import Decimal
from typing import Any

import pytest

from surecount.answers.view.answers import Answers
from surecount.answers.view.queries import BadQueryError, parse
from surecount.answers.view.statements import number
from surecount.model.config import Pipeline
from surecount.model.spec import Field
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import SOME, fill, shop, window


@pytest.fixture
def filled(view: dict[str, str]) -> Pipeline:
    pipeline = shop(view)
    odd = [window("eve", 1, 5, -(10**40)), window("eve", 2, 5, 9), window("eve", 3, 5, 1 << 63)]
    fill(pipeline, pipeline.view, [*SOME, *odd])
    return pipeline


def ask(pipeline: Pipeline, **question: Any) -> list[dict[str, Any]]:
    return Answers(pipeline).ask(parse(pipeline, "per_customer", **question)).rows


@full_suite_only
@pytest.mark.parametrize(
    "question",
    [
        {},
        {"order": "-start"},
        {"order": "amount"},
        {"order": "-amount"},
        {"order": "-late"},
        {"key": ["customer=ada"], "order": "-start"},
        {"group_by": ["hour"]},
        {"group_by": ["window"], "order": "-start"},
        {"group_by": ["customer", "day"], "order": "-start"},
        {"group_by": ["customer", "day"], "order": "tax"},
        {"group_by": ["shard", "customer"]},
        {"group_by": ["customer"], "order": "-count"},
    ],
)
def test_pages_have_each_row_once(filled: Pipeline, question: dict[str, Any]) -> None:
    whole, after, pages = ask(filled, **question), None, []
    while True:
        answer = Answers(filled).ask(
            parse(filled, "per_customer", **question, limit=7 if len(whole) > 20 else 1, after=after)
        )
        pages += answer.rows
        if (after := answer.next) is None:
            break
    assert pages == whole and len(whole) >= 2
    if (order := question.get("order", "").removeprefix("-")) in ("amount", "tax"):
        values = [Decimal(row["sum"][order]) for row in whole]
        assert values == sorted(values, reverse=question["order"].startswith("-"))


START = "2026-01-05T00:00:00Z"
FORGED: list[Any] = [
    "x",
    {},
    [],
    [1],
    [None] * 4,
    ["today", "ada", 1, START],
    [START, "\0", 1, START],
    [START, "\ud800", 1, START],
    [START, "ada", 1 << 63, START],
    [START, "ada", "1", START],
    [START, ["ada"], 1, START],
    [START, {}, 1, START],
    [[START], "ada", 1, START],
    [{}, "ada", 1, 5],
    ["9999-12-31T23:59:59.999-23:59", "ada", 1, START],
    ["0001-01-01T00:00:00+23:59", "ada", 1, START],
]


def cursor(position: Any) -> str:
    return urlsafe_b64encode(json.dumps(position).encode()).decode()


@few_cases(3)
@pytest.mark.parametrize("after", [*map(cursor, FORGED), "x", "ü", "[]", cursor([START, "ada", 1, START])[:-2]])
def test_a_forged_position_is_refused(filled: Pipeline, after: str) -> None:
    with pytest.raises(BadQueryError) as caught:
        ask(filled, after=after)
    assert "copy `next`" in caught.value.hint


@few_cases(2)
@pytest.mark.parametrize("amount", ["1e999999999", "NaN", "x", [1], {}, "9" * 5_000])
def test_a_forged_number_is_refused(filled: Pipeline, amount: Any) -> None:
    with pytest.raises(BadQueryError):
        ask(filled, group_by=["customer"], order="amount", after=cursor([amount, "ada"]))


def test_fields_can_have_any_name(view: dict[str, str]) -> None:
    """Those of the answer itself, of a span of time, and names that are longer than a database allows."""
    keys, sums = ["day", "count", "x" * 99], ["start", "late", "minute", "x" * 97, "x" * 98]
    pipeline = shop(view, key=keys, sum=sums)
    content = json.loads(window("ada", 1, 3, 4))
    content |= {"key": dict.fromkeys(keys, "ada"), "sum": {name: at for at, name in enumerate(sums)}}
    fill(pipeline, pipeline.view, [json.dumps(content).encode()] * 2)
    [row] = ask(pipeline, key=["count=ada"], order="-sum.start")
    assert row["key"] == content["key"] and row["count"] == 6
    assert row["sum"] == {name: 2 * at for at, name in enumerate(sums)}
    assert ask(pipeline, group_by=["day", "hour"], order="start")[0]["key"] == {"day": "ada"}


KEYS = ["", "a\0b", "␀0", "x" * 5_000, "=1+1", "a=b", "\u202eabc", "%s"]


@full_suite_only
def test_a_key_of_an_answer_can_be_asked_for(view: dict[str, str]) -> None:
    pipeline = shop(view)
    fill(pipeline, pipeline.view, [window(key, 1, 1 + at, 1) for at, key in enumerate(KEYS)])
    shown = {row["count"]: row["key"]["customer"] for row in ask(pipeline)}
    assert [shown[1 + at] for at, key in enumerate(KEYS) if len(key) < 99] == [key for key in KEYS if len(key) < 99]
    for count, key in shown.items():
        assert [row["count"] for row in ask(pipeline, key=[f"customer={key}"])] == [count]


def test_sums_are_written_as_in_results() -> None:
    long = Decimal("1" * 60 + ".50")
    assert number(long, Field("x", "decimal", 2)) == str(long)
    assert number(Decimal(10**60), Field("x", "int")) == 10**60
    assert number(Decimal("0.1"), Field("x", "float")) == 0.1
    assert number(Decimal(10**400), Field("x", "float")) == 10**400
    assert number(None, Field("x", "decimal", 2)) is None
