"""A measure that an upgrade adds is null in earlier windows and partial in the open ones, whichever view writes it."""

from __future__ import annotations

import random
from decimal import Decimal
from typing import Any

import pytest

from surecount.answers.view.answers import Answers, NotYetError
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.queries import parse
from surecount.answers.view.store import Store
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.query_notes import warnings
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop
from tests.support.measured_view import NUMBERS, VALUES, ask, encoded, event, measured, output
from tests.support.view_batches import batch_of, ends

ADDED = {"sum": ["price", "x"], **{kind: [*NUMBERS] for kind in ("min", "max", "avg")}, "latest": [*VALUES]}
ADDED["distinct"] = ["word"]
MARKS = {"partial": True, "partial_measures": ADDED}


def earlier(record: dict[str, Any]) -> dict[str, Any]:
    """An output from before the upgrade, which has only the sum of n."""
    kept = {name: value for name, value in record.items() if name not in (*ADDED, "latest_time")}
    return kept | {"sum": {"n": record["sum"]["n"]}}


def full(customer: str, hour: int, n: int) -> list[Any]:
    return [event(customer, hour, n=n, price=Decimal(n), word=f"w{n}")]


OUTPUTS = [
    earlier(output(full("ada", 0, 50))),
    output(full("ada", 0, 90), [], **MARKS),
    earlier(output(full("bob", 0, 40))),
    output(full("ada", 1, 2), **MARKS),
    output(full("ada", 2, 3)),
    output(full("bob", 2, 4)),
]
"""Hour 0 was closed at the upgrade, and has a later correction. Hour 1 was open."""


def opened(pipeline: Pipeline) -> Store:
    return Store(Database("shop", pipeline.view), "shop", shapes(pipeline))


def write(store: Store, *records: dict[str, Any]) -> None:
    was = store.positions()
    batch = batch_of(*encoded(*records), begin=sum(one.next_offset for one in was.values()))
    store.write(batch, was, ends(batch))


def summary(row: dict[str, Any]) -> tuple[Any, ...]:
    values = row["sum"]["price"], row["max"]["n"], row["avg"]["n"], row["latest"]["word"], row["distinct"]["word"]
    assert ("partial" in row) == ("partial_measures" in row)
    return row["sum"]["n"], *values, row.get("partial_measures")


@full_suite_only
@pytest.mark.parametrize("seed", range(2))
def test_an_added_measure_is_null_then_partial_then_whole(view: dict[str, str], seed: int) -> None:
    """Two views with the old file write the outputs, in any order."""
    old, new, chance = shop(view, sum=["n"]), measured(view), random.Random(seed)
    stores, records = [opened(old), opened(old)], chance.sample(OUTPUTS, len(OUTPUTS))
    for part in (records[:1], records[1:3], records[3:]) if seed else ([one] for one in records):
        write(chance.choice(stores), *part)
    for store in (*stores, opened(new)):
        store.close()
    nulls, merged = (None,) * 6, {kind: names for kind, names in ADDED.items() if kind != "distinct"}
    assert [*map(summary, ask(new))] == [
        (140, *nulls),
        (40, *nulls),
        (2, "2.00", 2, 2.0, "w2", 1, ADDED),
        (3, "3.00", 3, 3.0, "w3", 1, None),
        (4, "4.00", 4, 4.0, "w4", 1, None),
    ]
    assert [*map(summary, ask(new, group_by=["customer"]))] == [
        (145, "5.00", 3, 2.5, "w3", None, merged),
        (44, "4.00", 4, 4.0, "w4", None, merged),
    ]
    assert [*map(summary, ask(new, group_by=["window"]))] == [
        (180, *nulls),
        (2, "2.00", 2, 2.0, "w2", None, merged),
        (7, "7.00", 4, 3.5, "w4", None, None),
    ]
    assert not any("partial" in row for row in ask(old))


@full_suite_only
def test_a_view_notices_the_columns_that_another_one_adds(view: dict[str, str]) -> None:
    old, new = opened(shop(view, sum=["n"])), opened(measured(view))
    write(new, OUTPUTS[1])
    write(old, OUTPUTS[0])
    old.close()
    new.close()
    assert [*map(summary, ask(measured(view)))] == [(140, *(None,) * 6)]


@full_suite_only
def test_a_view_with_the_old_file_keeps_both_readings_of_a_latest_value(view: dict[str, str]) -> None:
    """To it, "9.50" may be a string or a decimal. Of two with one time, the greater one depends on that."""
    old = opened(shop(view, sum=["n"]))
    for price, word in (("10.00", "10.00"), ("9.50", "9.50")):
        write(old, output([event(price=Decimal(price), word=word)], []))
    new = opened(measured(view))
    write(old, output([event(price=Decimal("2.00"), word="2.00")], []))
    [entry] = new.entries.values()
    old.close()
    new.close()
    assert (entry.column("latest_number", "price"), entry.column("latest_text", "word")) == (
        "latest_price",
        "latest_word",
    )
    for group_by in ([], ["day"]):
        [row] = ask(measured(view), group_by=group_by)
        assert (row["latest"]["price"], row["latest"]["word"]) == ("10.00", "9.50")


def test_a_window_with_a_partial_measure_is_closed_and_the_note_names_the_measure(view: dict[str, str]) -> None:
    pipeline = measured(view)
    fill(pipeline, pipeline.view, encoded(output(full("ada", 1, 2), partial=True, partial_measures={"max": ["n"]})))
    query = parse(pipeline, None)
    answer = Answers(pipeline).ask(query)
    assert answer.as_of.watermark == "2026-02-01T00:00:00.000Z"
    assert [*warnings(query, answer, None)] == [
        "rows with partial measures: 1; max.n may lack records from before an upgrade"
    ]
    fill(pipeline, pipeline.view, encoded(output(full("ada", 0, 2), partial=True)))
    [row] = ask(pipeline, group_by=["day"])
    assert row["partial"] and "partial_measures" not in row


def test_a_measure_that_no_view_knows_yet_is_not_answered_as_null(view: dict[str, str]) -> None:
    old = shop(view, sum=["n"])
    fill(old, old.view, encoded(OUTPUTS[0]))
    with pytest.raises(NotYetError, match="restart `surecount view`"):
        ask(shop(view, sum=["n"], max=["n"]))
