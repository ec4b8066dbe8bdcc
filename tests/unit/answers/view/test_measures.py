"""Measures are merged exactly, in any order and batching, over keys and spans, in SQLite and in PostgreSQL."""

from __future__ import annotations

import csv
import json
import random
from decimal import Decimal
from fractions import Fraction
from typing import Any

import pytest
from jsonschema import validate

from surecount.answers.view.answers import Answers
from surecount.answers.view.openapi import document
from surecount.answers.view.queries import BadQueryError, parse
from surecount.answers.view.records import UnreadableError, read
from surecount.history.outputs.measures import quotient
from surecount.model.spec import Field
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, get, served, shop
from tests.support.measured_view import (
    NUMBERS,
    Event,
    ask,
    encoded,
    event,
    events,
    measured,
    measures_of,
    output,
    outputs,
    stamp,
)
from tests.support.postgres import PASSWORD, Postgres, needs_postgres

GROUPS = [[], ["customer"], ["day"], ["window"], ["shard", "month"], ["customer", "shard", "hour"]]


def group_of(one: Event, group_by: list[str]) -> tuple[Any, ...]:
    starts = {"window": one.start, "hour": one.start, "day": one.start.replace(hour=0)}
    starts["month"] = starts["day"].replace(day=1)
    names = group_by or ["customer", "shard", "window"]
    return tuple(stamp(starts[name]) if name in starts else getattr(one, name) for name in names)


@full_suite_only
@pytest.mark.parametrize("seed", range(2))
def test_answers_are_those_of_the_records(view: dict[str, str], seed: int) -> None:
    chance, pipeline = random.Random(seed), measured(view)
    records = events(chance, (25, 150)[seed])
    values = outputs(chance, records)
    while values:
        size = chance.choice([5, 20, 30])
        fill(pipeline, pipeline.view, values[:size])
        values = values[size:]
    for group_by in GROUPS:
        rows = ask(pipeline, group_by=group_by)
        assert len(rows) == len({group_of(one, group_by) for one in records})
        for row in rows:
            group = (*row.get("key", {}).values(), *([row["start"]] if "start" in row else []))
            some = [one for one in records if group_of(one, group_by) == group]
            expected = measures_of(some)
            if "key" not in row or len({group_of(one, []) for one in some}) > 1:
                expected |= {"distinct": {"word": None}, "not_merged": {"distinct": ["word"]}}
            expected["avg_of"] = expected.pop("avg")
            found = {name: value for name, value in row.items() if name not in ("key", "start", "end", "late", "avg")}
            assert json.dumps(found, sort_keys=True) == json.dumps(expected, sort_keys=True), (group_by, group)
            for name, exact in row["avg_of"].items():
                mean = exact and Fraction(exact["sum"]) / exact["count"]
                if exact and name == "price":
                    assert Fraction(row["avg"][name]) == round(mean, 8)
                else:
                    assert row["avg"][name] == (exact and float(mean))


def rank(row: dict[str, Any], column: str) -> Any:
    kind, name = column.split(".")
    if (value := row[kind][name]) is None:
        return None
    if kind == "avg":
        return Fraction(row["avg_of"][name]["sum"]) / row["avg_of"][name]["count"]
    return Fraction(value) if name in NUMBERS else value.encode() if isinstance(value, str) else value


@full_suite_only
def test_rows_are_sorted_by_any_measure_and_come_in_pages(view: dict[str, str]) -> None:
    chance, pipeline = random.Random(7), measured(view)
    fill(pipeline, pipeline.view, outputs(chance, events(chance, 30, hours=2)))
    answers, nulls = Answers(pipeline), 0
    orders = ["min.n", "-max.price", "avg.n", "-avg.price", "latest.x", "-latest.word", "latest.on", "-distinct.word"]
    for order, group_by in zip(orders, [[], ["customer", "shard", "day"]] * 4, strict=True):
        group_by = [name.replace("day", "window") for name in group_by] if "distinct" in order else group_by
        whole, pages, after = ask(pipeline, order=order, group_by=group_by), [], None
        while after or not pages:
            answer = answers.ask(parse(pipeline, None, order=order, group_by=group_by, limit=5, after=after))
            pages, after = pages + answer.rows, answer.next
        ranks = [rank(row, order.removeprefix("-")) for row in whole]
        known = sorted((one for one in ranks if one is not None), reverse=order.startswith("-"))
        assert pages == whole and ranks == known + [None] * (len(ranks) - len(known)), order
        nulls += len(ranks) - len(known)
    assert nulls


def test_averages_that_no_double_tells_apart_are_sorted_exactly(view: dict[str, str]) -> None:
    pipeline, large = measured(view), 10**37
    groups = {"ada": [large, large + 1], "bob": [large, large, large + 1], "eve": [large, large + 1, large + 1]}
    fill(pipeline, pipeline.view, encoded(*(output([event(who, n=n) for n in ns]) for who, ns in groups.items())))
    assert [row["key"]["customer"] for row in ask(pipeline, order="avg.n")] == ["bob", "ada", "eve"]


@needs_postgres
def test_strings_are_in_byte_order_whatever_the_locale(postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with postgres.connect() as connection:
        if connection.info.server_version < 150_000:
            pytest.skip("needs PostgreSQL 15 or later, for a database with a locale of ICU")
        connection.execute("CREATE DATABASE english TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en'")
    view = {"store": postgres.url.removesuffix("postgres") + "english", "password_env": "VIEW_PASSWORD"}
    fill(shop(view), shop(view).view, [])  # so the column is added to a table that exists
    pipeline = measured(view)
    for who, word in (("ada", "a"), ("ada", "B"), ("bob", "Z")):
        fill(pipeline, pipeline.view, encoded(output([event(who, word=word)], [])))
    for group_by, words in (([], ["Z", "a"]), (["customer"], ["Z", "a"]), (["shard"], ["a"]), (["day"], ["a"])):
        assert [row["latest"]["word"] for row in ask(pipeline, group_by=group_by, order="latest.word")] == words


@full_suite_only
def test_floats_keep_all_their_digits(view: dict[str, str]) -> None:
    pipeline, floats = measured(view), [5e-324, 1.7976931348623157e308, 0.1, -1e-300]
    for at, value in enumerate(floats):
        fill(pipeline, pipeline.view, encoded(output([event(hour=at % 2, ms=-at % 3, x=value)], [])))
    [row] = ask(pipeline, group_by=["customer"])
    assert (row["min"]["x"], row["max"]["x"], row["latest"]["x"]) == (-1e-300, floats[1], floats[1])


@full_suite_only
def test_distinct_is_never_added_up(view: dict[str, str]) -> None:
    pipeline = measured(view)
    records = [output([event(who, hour, word="a", n=hour)]) for who, hour in (("ada", 0), ("ada", 1), ("bob", 0))]
    fill(pipeline, pipeline.view, encoded(*records))
    answer = Answers(pipeline).ask(parse(pipeline, None, group_by=["customer"])).to_dict()
    assert [(row["max"]["n"], row["distinct"]["word"]) for row in answer["rows"]] == [(1, None), (0, 1)]
    assert "group by all key fields and by window" in answer["notes"][0]
    assert "notes" not in Answers(pipeline).ask(parse(pipeline, None)).to_dict()
    for group_by, what in ((["customer"], "keys"), (["window"], "keys"), (["customer", "shard"], "windows")):
        with pytest.raises(BadQueryError, match=f"several {what}, and distinct counts cannot be added up"):
            ask(pipeline, group_by=group_by, order="-distinct.word", limit=1)
    one_window = {"key": ["shard=1"], "group_by": ["customer"], "until": "2026-01-31T23:00"}
    assert [row["distinct"]["word"] for row in ask(pipeline, **one_window, order="-distinct.word")] == [1, 1]


def test_without_a_key_each_window_has_its_distinct_count(view: dict[str, str]) -> None:
    pipeline = measured(view, key=[])
    fill(pipeline, pipeline.view, encoded(*(output([event(hour=hour, word="a")], key={}) for hour in range(3))))
    assert [row["distinct"]["word"] for row in ask(pipeline, group_by=["window"])] == [1, 1, 1]
    assert [row["distinct"]["word"] for row in ask(pipeline, group_by=["day"])] == [None, 1]


@full_suite_only
def test_http_and_csv_have_all_measures_and_mark_a_lower_bound(view: dict[str, str]) -> None:
    pipeline, mark = measured(view), {"distinct": ["word"]}
    first = [event(n=1, price=Decimal("0.10"), word="=a", on=True), event(n=2, ms=1, word="=b")]
    too_late = output([event(word="c")], first, distinct={"word": 0}, lower_bound=mark)
    for record in (too_late, output(first), output([event("bob")])):
        fill(pipeline, pipeline.view, encoded(record))
    with served(pipeline) as url:
        for path in ("", "?group_by=day", "/corrections", "?group_by=customer"):
            answer = get(f"{url}/v1/per_customer{path}").json()
            described = document(pipeline)["paths"][f"/v1/per_customer{path.partition('?')[0]}"]["get"]
            validate(answer, described["responses"]["200"]["content"]["application/json"]["schema"])
        assert [row.get("lower_bound") for row in answer["rows"]] == [mark, None]
        assert "lower bound" in answer["notes"][0]
        assert get(f"{url}/v1").json()["aggregates"][0]["distinct"] == ["word"]
        download = get(f"{url}/v1/per_customer/csv")
    ada, bob = csv.DictReader(download.text.splitlines())
    heads = ["avg.n", "avg_sum.n", "avg_count.n", "avg.price", "latest.word", "latest.on", "distinct.word"]
    assert [ada[head] for head in heads] == ["1.5", "3", "2", "0.10000000", "'=b", "true", "2"]
    assert [bob[head] for head in heads] == ["", "", "", "", "", "", "0"]
    assert (ada["latest_time.word"], ada["lower_bound"]) == ("2026-01-31T22:00:00.001Z", "distinct.word")
    assert "lower bound" in download.headers["Notes"]


def test_a_former_aggregate_keeps_its_measures(view: dict[str, str]) -> None:
    pipeline = shop(view, name="other")
    record = output([event(n=5, word="a", price=Decimal("1.50"))])
    fill(pipeline, pipeline.view, encoded(record))
    for group_by in ([], ["customer"]):
        [row] = ask(pipeline, group_by=group_by, former=Answers(pipeline).former)
        assert [row[kind] for kind in ("max", "latest", "distinct")] == [
            record[kind] for kind in ("max", "latest", "distinct")
        ]


@pytest.mark.parametrize(
    ("total", "count", "field", "written"),
    [
        (1, 3, Field("x", "int"), 1 / 3),
        (Decimal("1"), 3, Field("x", "decimal", 0), "0.333333"),
        (Decimal("0.1"), 2_000_000, Field("x", "decimal", 1), "0.0000000"),
        (Decimal("-0.3"), 2_000_000, Field("x", "decimal", 1), "-0.0000002"),
        (Decimal("-0.1"), 10**9, Field("x", "decimal", 1), "0.0000000"),
        (10**309, 100, Field("x", "float"), 1e307),
    ],
)
def test_an_average_is_rounded_once(total: Any, count: int, field: Field, written: Any) -> None:
    assert quotient(total, count, field) == written


@pytest.mark.parametrize(
    "wrong",
    [
        {"min": [1]}, {"min": {"n": "x"}}, {"max": {"n": True}}, {"max": {"": 1}}, {"avg": {"n": 1}},
        {"avg": {"n": {"sum": 1, "count": -1}}}, {"latest": {"n": [1]}}, {"latest": {"n": "\ud800"}},
        {"latest_time": {}}, {"latest_time": {"n": "now"}}, {"distinct": {"word": None}}, {"distinct": {"word": 1.5}},
        {"lower_bound": {"distinct": "word"}}, {"partial_measures": {"max": ["other"]}}, {"partial_measures": ["max"]},
    ],
)  # fmt: skip
def test_a_malformed_measure_is_no_result(wrong: dict[str, Any]) -> None:
    with pytest.raises(UnreadableError):
        read(*encoded(output([event(n=1)]) | wrong))
