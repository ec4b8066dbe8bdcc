"""Answers are exact, come in pages, say how current they are, and come from the database that is current."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from surecount._util.waiting import wait_until
from surecount.answers.view.answers import Answers, NotYetError
from surecount.answers.view.database import Database, TooLongError, UnavailableError
from surecount.answers.view.queries import parse
from surecount.answers.view.tables import Namespace, Tables
from surecount.model.config import Pipeline
from tests.support.examples import full_suite_only
from tests.support.filled_view import SOME, fill, shop, window
from tests.support.postgres import needs_postgres
from tests.support.rejects import reject


@pytest.fixture
def filled(view: dict[str, str]) -> Pipeline:
    pipeline = shop(view)
    fill(pipeline, pipeline.view, SOME)
    return pipeline


def ask(pipeline: Pipeline, **question: Any) -> list[dict[str, Any]]:
    return Answers(pipeline).ask(parse(pipeline, "per_customer", **question)).rows


def test_streamed_rows_are_those_of_an_answer(filled: Pipeline) -> None:
    query, streamed = parse(filled, "per_customer"), []
    answer = Answers(filled).ask(query, streamed.extend)
    assert ([row for batch in streamed for row in batch.rows], answer.rows) == (ask(filled), [])
    assert streamed


def test_a_window_includes_its_corrections(filled: Pipeline) -> None:
    found = ask(filled, key=["customer=ada", "shard=1"], since="2026-01-05T07:00:00Z", until="2026-01-05T08:00:00Z")
    assert found == [
        {
            "key": {"customer": "ada", "shard": 1},
            "start": "2026-01-05T07:00:00.000Z",
            "end": "2026-01-05T08:00:00.000Z",
            "count": 12,
            "late": 2,
            "sum": {"amount": 95, "tax": "0.20", "weight": 1.0},
        }
    ]
    single = Answers(filled).corrections(parse(filled, "per_customer", key=["customer=ada"])).rows
    assert [(one["start"], one["count"], one["late_by_ms"]) for one in single] == [
        ("2026-01-05T07:00:00.000Z", 2, 5000)
    ]


def test_totals_by_day_and_key(filled: Pipeline) -> None:
    by_day = ask(filled, group_by=["day"])
    assert [(row["start"], row["count"], row["sum"]["amount"]) for row in by_day] == [
        ("2026-01-05T00:00:00.000Z", 245, 2395 + 3 * 10**40),
        ("2026-01-06T00:00:00.000Z", 240, 2400),
    ]
    top = ask(filled, group_by=["customer"], order="-amount", limit=1)
    assert [(row["key"], row["sum"]["amount"], row["sum"]["tax"]) for row in top] == [
        ({"customer": "bob"}, 3 * 10**40, "0.30")
    ]
    assert ask(filled, group_by=["month", "shard"], key=["shard=2"])[0]["start"] == "2026-01-01T00:00:00.000Z"
    assert ask(filled, key=["customer=nobody"]) == []


def test_an_answer_says_how_current_it_is(filled: Pipeline) -> None:
    as_of = Answers(filled).as_of()
    assert as_of.store == "primary" and as_of.age_s is not None and as_of.age_s < 60
    assert as_of.watermark == "2026-01-07T00:00:00.000Z"
    assert as_of.positions == {"shop.corrections-0": 1, "shop.rejects-0": 0, "shop.results-0": 51}
    fill(filled, filled.view, [window("eve", 48, 1, 1)])
    assert Answers(filled).as_of().version != as_of.version


def test_nothing_can_be_written(filled: Pipeline) -> None:
    for statement in ("DELETE FROM {}_positions", "CREATE TABLE x (y int)"):
        schema = "shop." if filled.view.store and "postgres" in filled.view.store else ""

        def work(snapshot: Any, text: str = statement.format(schema)) -> Any:
            snapshot.connection.exec_driver_sql(text)

        with pytest.raises(UnavailableError, match=r"read.?only"):
            Answers(filled).run(work)


@pytest.fixture
def two(tmp_path: Path) -> Iterator[Pipeline]:
    """A pipeline with two databases in files."""
    store, alternate = (f"sqlite:///{tmp_path}/{name}.db" for name in ("primary", "alternate"))
    yield shop({"store": store, "alternate": {"store": alternate}, "probe_every": "100 ms", "open_after": 1})


@full_suite_only
@pytest.mark.parametrize(
    ("primary_s", "alternate_s", "answers"),
    [(0, 0, "primary"), (0, None, "primary"), (60, 0, "alternate"), (None, 60, "alternate"), (60, 61, "primary")],
)
def test_the_current_database_answers(
    two: Pipeline, primary_s: float | None, alternate_s: float | None, answers: str
) -> None:
    """None stands for a database that does not exist."""
    assert two.view.alternate is not None
    for setting, behind_s in ((two.view, primary_s), (two.view.alternate, alternate_s)):
        if behind_s is not None:
            fill(two, setting, SOME, behind_s=behind_s)
    assert Answers(two).ask(parse(two, "per_customer")).as_of.store == answers


@full_suite_only
def test_the_primary_database_answers_again_when_it_has_caught_up(two: Pipeline) -> None:
    assert two.view.alternate is not None
    fill(two, two.view.alternate, SOME)
    answers = Answers(two)
    assert answers.as_of().store == "alternate"
    fill(two, two.view, SOME[:5], behind_s=600)
    until = time.monotonic() + 0.5
    while time.monotonic() < until:
        assert answers.as_of().store == "alternate"
    fill(two, two.view, SOME[5:])
    wait_until(lambda: answers.as_of().store == "primary", 20, "the primary database to answer")


def test_without_a_database_the_reason_is_reported(two: Pipeline) -> None:
    with pytest.raises(UnavailableError, match="unable to open") as caught:
        Answers(two).as_of()
    assert "surecount view" in caught.value.hint


@full_suite_only
def test_a_slow_question_does_not_open_the_breaker(filled: Pipeline) -> None:
    """Three of these would otherwise make the database count as down, for everybody."""
    answers = Answers(filled, timeout_s=0.3)
    endless = "WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT count(*) FROM n"
    for _ in range(filled.view.open_after + 1):
        with pytest.raises(TooLongError, match=r"longer than 0.3 s") as caught:
            answers.run(lambda snapshot: snapshot.connection.exec_driver_sql(endless).scalar())  # type: ignore[arg-type,return-value]
        assert "shorter time" in caught.value.hint
    assert answers.as_of().store == "primary"


def test_an_unknown_aggregate_of_the_database_is_reported(filled: Pipeline) -> None:
    changed = shop(filled.view.model_dump(exclude_unset=True), key=["shop"])
    with pytest.raises(NotYetError, match="no table") as caught:
        ask(changed)
    assert "restart `surecount view`" in caught.value.hint


@pytest.mark.parametrize("view", [pytest.param("postgres", marks=needs_postgres)], indirect=True)
def test_the_alternate_database_answers_while_the_primary_one_is_locked(view: dict[str, str], tmp_path: Path) -> None:
    pipeline = shop({**view, "alternate": {"store": f"sqlite:///{tmp_path}/shop.db"}})
    for setting in (pipeline.view, pipeline.view.alternate):
        fill(pipeline, setting, SOME)
    with Database("shop", pipeline.view).connect() as connection:
        connection.exec_driver_sql("LOCK shop._positions")
        assert Answers(pipeline, timeout_s=0.5).as_of().store == "alternate"


def test_windows_that_are_being_deleted_are_left_out(filled: Pipeline) -> None:
    database, since = Database("shop", filled.view), "2026-01-06T00:00:00.000Z"
    about = Tables(Namespace.of("shop", in_postgres=database.is_postgres)).about
    with database.connect() as connection, database.begin(connection):
        connection.execute(about.update().values(kept_since=since))
    assert [row["start"] for row in ask(filled, group_by=["day"])] == [since]
    assert Answers(filled).as_of().kept_since == since


def test_corrections_come_in_pages(filled: Pipeline) -> None:
    fill(filled, filled.view, [window("eve", number // 2, number, 1, late=True) for number in range(1, 6)])
    answers, after, pages = Answers(filled), None, []
    while after is not None or not pages:
        answer = answers.corrections(parse(filled, "per_customer", key=["customer=eve"], limit=3, after=after))
        pages.append([row["count"] for row in answer.rows])
        after = answer.next
    assert pages == [[5, 4, 3], [2, 1]]


def test_the_newest_reject_of_all_partitions_is_the_first_sample(filled):
    ages = {0: 5, 1: 9, 2: 1}
    rejects = [replace(reject(detail=f"at {ms}"), partition=partition, written_ms=ms) for partition, ms in ages.items()]
    fill(filled, filled.view, [], rejects=rejects)
    [row] = [row for row in Answers(filled).books().rows if row["samples"]]
    assert [sample["detail"] for sample in row["samples"]] == ["at 9", "at 5", "at 1"]
