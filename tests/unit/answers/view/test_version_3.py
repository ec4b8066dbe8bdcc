"""Tables of all earlier versions take adjustments. Those of version 3 have a result of ada, and a correction."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from surecount.answers.view import period_source
from surecount.answers.view.answers import Answers
from surecount.answers.view.contents import read_contents
from surecount.answers.view.database import Database
from surecount.answers.view.memory import memories_of
from surecount.answers.view.queries import parse
from surecount.answers.view.store import Store
from surecount.errors import SurecountError
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import fill, shop
from tests.support.measured_view import ask, encoded

SHARD = {"field": "shard", "type": "int"}
AGGREGATES = {
    1: {"sum": ["partial"]},
    2: {"key": [{"field": "customer", "optional": True}, SHARD]},
    3: {"key": ["customer"], "sum": ["reason"], "max": ["reason"]},
}
"""The settings by which the tables of each version were filled."""
ALL_TIME = 0, 4_000_000_000_000


def load(version, view, request):
    kept = Path(__file__).parent / f"version_{version}"
    if "password_env" in view:
        with request.getfixturevalue("postgres").connect() as connection:
            connection.execute((kept / "postgres.sql").read_text())
    else:
        with closing(sqlite3.connect(view["store"].removeprefix("sqlite:///"))) as connection:
            connection.executescript((kept / "sqlite.sql").read_text())


def read_by_all(pipeline):
    """The results of questions, of the audit's reader, of that of periods, and of the evidence on input."""
    answers, [aggregate] = Answers(pipeline), pipeline.spec().aggregates
    read = [ask(pipeline), ask(pipeline, group_by=["day"]), answers.corrections(parse(pipeline, None)).rows]
    read.append(answers.books().rows)
    with read_contents("shop", "primary", pipeline.view) as contents:
        read += [dict(contents.rows), contents.books, contents.adjusted, contents.unshown, contents.rounded_until]
    with period_source.opened("shop", pipeline.view) as source:
        read.append(sorted(map(str, source.windows(aggregate, *ALL_TIME))))
        read.append([*source.corrections(aggregate, *ALL_TIME, {("shop.corrections", 0): (0, 9)})])
        assert source.adjusting_entries() == set() and source.missing == []
    return [*read, memories_of(pipeline)]


@few_cases(1)
@pytest.mark.parametrize("version", AGGREGATES)
def test_readers_name_the_command_that_converts_the_tables_and_then_read_them(view, request, version):
    load(version, view, request)
    pipeline = shop(view, **AGGREGATES[version])
    cure = "surecount view PIPELINE --once"
    with pytest.raises(SurecountError, match=cure):
        ask(pipeline)
    for reader in (read_contents("shop", "primary", pipeline.view), period_source.opened("shop", pipeline.view)):
        with pytest.raises(SurecountError, match=cure), reader:
            pass
    [remembered] = memories_of(pipeline)  # it is a witness all the same

    with closing(Database("shop", pipeline.view)) as database:
        Store(database, "shop", {}).close()
    assert all(read_by_all(pipeline)) and memories_of(pipeline) == [remembered]


def test_a_field_keeps_the_column_reason(view, request):
    load(3, view, request)
    pipeline = shop(view, key=["customer"], sum=["reason"], max=["reason"])
    fill(pipeline, pipeline.view, [])
    answers, query = Answers(pipeline), parse(pipeline, None)
    [row], [late] = ask(pipeline), answers.corrections(query).rows
    assert (row["count"], row["sum"], row["max"], late["count"]) == (3, {"reason": 30}, {"reason": 20}, 1)
    with read_contents("shop", "primary", pipeline.view) as contents:
        assert len([*contents.rows]) == 3

    total = {"count": 2, "sum": {"reason": 10}, "max": {"reason": 6}}
    about = {"id": "void-1", "reason": "why", "total": total, "as_of": {"results": [1], "corrections": [1]}}
    void = {"aggregate": "per_customer", **{name: row[name] for name in ("key", "start", "end")}}
    fill(
        pipeline,
        pipeline.view,
        encoded(void | {"count": -1, "sum": {"reason": -20}, "late_by_ms": 0, "adjustment": about}),
    )
    assert ask(pipeline) == [row | total | {"late": 0}]
    assert answers.corrections(query).rows[0]["adjustment"] == {"id": "void-1", "reason": "why"}


@full_suite_only
@pytest.mark.parametrize("version", [1, 2])
def test_a_void_takes_a_window_out_of_older_tables(view, request, version):
    load(version, view, request)

    def windows():
        with read_contents("shop", "primary", shop(view).view) as contents:
            return {row_key: numbers for row_key, numbers in contents.rows if row_key[0] == "windows"}

    pipeline = shop(view, name="other")
    fill(pipeline, pipeline.view, [])
    before = windows()
    (_, aggregate, *key, start, end), numbers = at, _ = next(iter(before.items()))
    void = {"aggregate": aggregate, "key": dict(zip(key[::2], key[1::2], strict=True)), "start": start, "end": end}
    void |= {"count": -numbers["count"], "sum": {}, "late_by_ms": 0, "adjustment": {"id": "void-1", "reason": "why"}}
    fill(pipeline, pipeline.view, [json.dumps(void).encode()])
    assert windows() == {row_key: cells for row_key, cells in before.items() if row_key != at}
