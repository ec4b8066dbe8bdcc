"""Tables of version 1 (four records, and a sum called ``partial``) keep opening, and take null keys and marks."""

import sqlite3
from contextlib import closing
from pathlib import Path

from surecount.answers.view.answers import Answers
from surecount.answers.view.contents import read_contents
from surecount.answers.view.queries import parse
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop, window

KEPT = Path(__file__).parent / "version_1"


def paged(pipeline, **question):
    answers, rows, after = Answers(pipeline), [], None
    while after or not rows:
        answer = answers.ask(parse(pipeline, "per_customer", limit=1, after=after, **question))
        rows, after = rows + answer.rows, answer.next
    return [(*row.get("key", {}).values(), row["count"], "partial" in row) for row in rows]


def audited(pipeline):
    with read_contents("shop", "primary", pipeline.view) as contents:
        return dict(contents.rows)


@full_suite_only
def test_old_tables_take_null_keys(view, request):
    if "password_env" in view:
        with request.getfixturevalue("postgres").connect() as connection:
            connection.execute((KEPT / "postgres.sql").read_text())
    else:
        with closing(sqlite3.connect(view["store"].removeprefix("sqlite:///"))) as connection:
            connection.executescript((KEPT / "sqlite.sql").read_text())
    key = [{"field": "customer", "optional": True}, {"field": "shard", "type": "int", "optional": True}]
    pipeline = shop(view, key=key, sum=["partial"])
    fill(pipeline, pipeline.view, [])
    assert paged(pipeline) == [("", 2, 1, False), ("ada", 1, 12, False), ("ada", 1, 10, False)]
    before = audited(pipeline)
    assert sum(numbers["count"] for row_key, numbers in before.items() if row_key[0] == "windows") == 23
    for _ in range(2):
        marked = window("null", 0, 3, 1)[:-1] + b',"partial":true}'
        fill(pipeline, pipeline.view, [window(None, 0, 1, 1), window(None, 0, 2, 1, shard=None), marked])
    nulls = [(None, None, 4, False), (None, 1, 2, False)]
    others = [("", 2, 1, False), ("ada", 1, 22, False), ("null", 1, 6, True)]
    assert paged(pipeline, group_by=["customer", "shard"]) == nulls + others
    assert paged(pipeline, key=['{"customer":null}']) == nulls


def test_boolean_keys_and_no_key(view):
    pipeline = shop(view, key=[{"field": "customer", "type": "bool", "optional": True}])
    values = [window(key, 0, 1, 1).replace(b', "shard": 1', b"") for key in (True, None, False, True)]
    fill(pipeline, pipeline.view, values)
    assert paged(pipeline) == [(None, 1, False), (False, 1, False), (True, 2, False)]
    assert paged(pipeline, key=["customer=true"]) == [(True, 2, False)]
    pipeline = shop(view, key=[])
    fill(pipeline, pipeline.view, [values[0].replace(b'"customer": true', b"")] * 2)
    assert paged(pipeline) == [(2, False)]
