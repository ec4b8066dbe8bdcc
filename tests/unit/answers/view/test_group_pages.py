"""Pages of groups have the rows of the whole answer, and a page costs the same in a table of any size."""

from __future__ import annotations

import base64
import json
import random

import pytest

from surecount.answers.view.answers import Answers
from surecount.answers.view.queries import BadQueryError, parse
from surecount.answers.view.snapshots import read_rows
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import fill, shop, window

OPTIONAL = [{"field": "customer", "optional": True}, {"field": "shard", "type": "int", "optional": True}]
QUESTIONS = [
    {"group_by": ["customer"]},
    {"group_by": ["customer", "shard"], "since": "2026-01-06"},
    {"group_by": ["shard", "customer"], "at_least": ["amount=12"]},
    {"group_by": ["customer"], "key": ["shard=1"]},
    {"group_by": ["customer", "day"], "until": "2026-01-12T05:00"},
    {"group_by": ["day", "customer", "shard"], "zone": "Asia/Tokyo", "at_least": ["count=2"]},
    {"group_by": ["month", "shard", "customer"], "since": "2026-01-05T03:00"},
    {"group_by": ["window", "shard"], "order": "start"},
]


@full_suite_only
@pytest.mark.parametrize("nulls", [[], [None]], ids=["required", "optional"])
def test_pages_have_the_rows_of_the_whole_answer(view, nulls):
    chance, pipeline = random.Random(3), shop(view, **({"key": OPTIONAL} if nulls else {}))
    customers, shards, hours = ["", "ada", "Bob", "é", *nulls], [-1, 0, 1, *nulls], [0, 1, 14, 15, 30, 80, 170, 500]
    cells = chance.sample([(c, s, h) for c in customers for s in shards for h in hours], 44)
    fill(
        pipeline, pipeline.view, [window(c, h, chance.randint(1, 3), chance.randrange(9), shard=s) for c, s, h in cells]
    )
    answers = Answers(pipeline)
    for question in QUESTIONS:
        whole = answers.ask(parse(pipeline, None, **question)).rows
        places = [[(part is not None, part) for part in (row.get("start"), *row["key"].values())] for row in whole]
        assert len(whole) > 2 and places == sorted(places), question
        for limit in (2, 7):
            rows, after = [], None
            while after or not rows:
                page = answers.ask(parse(pipeline, None, **question, limit=limit, after=after))
                assert len(page.rows) == min(limit, len(whole) - len(rows)), question
                rows, after = rows + page.rows, page.next
            assert rows == whole, question


@few_cases(1)
@pytest.mark.parametrize("position", [{}, [], 7, ["noon", "ada"], ["2026-01-05T00:00:00Z"]])
def test_a_position_of_other_rows_is_refused(tmp_path, position):
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"})
    fill(pipeline, pipeline.view, [window("ada", 0, 1, 1)])
    after = base64.urlsafe_b64encode(json.dumps(position).encode()).decode()
    with pytest.raises(BadQueryError, match="not a position"):
        Answers(pipeline).ask(parse(pipeline, None, group_by=["day", "customer"], after=after))


def steps_of_the_second_page(pipeline, question):
    answers, steps = Answers(pipeline), []
    after = answers.ask(parse(pipeline, None, **question, limit=10)).next

    def work(snapshot):
        snapshot.connection.connection.driver_connection.set_progress_handler(lambda: steps.append(1), 10)
        return read_rows(snapshot, parse(pipeline, None, **question, limit=10, after=after))

    assert len(answers.run(work).rows) == 10
    return len(steps)


@full_suite_only
@pytest.mark.parametrize("nulls", [[], [None]], ids=["required", "optional"])
def test_a_page_costs_the_same_with_ten_times_the_keys(tmp_path, nulls):
    pipelines = []
    for size in (40, 400):
        pipeline = shop({"store": f"sqlite:///{tmp_path}/{size}.db"}, **({"key": OPTIONAL} if nulls else {}))
        customers = [*nulls, *(f"c{number:03}" for number in range(size))]
        fill(pipeline, pipeline.view, [window(customer, hour, 1, 1) for customer in customers for hour in (0, 1, 30)])
        pipelines.append(pipeline)
    for question in (
        {"group_by": ["customer"]},
        {"group_by": ["customer", "shard"], "at_least": ["count=2"]},
        {"group_by": ["customer"], "since": "2026-01-01", "until": "2026-02-01"},
        {"group_by": ["customer", "month"]},
        {"group_by": ["customer", "day"], "zone": "Asia/Tokyo"},
    ):
        small, large = (steps_of_the_second_page(pipeline, question) for pipeline in pipelines)
        assert large < 1.2 * small, question


def test_a_page_costs_the_same_with_ten_times_the_windows(tmp_path):
    steps = []
    for hours in (60, 600):
        pipeline = shop({"store": f"sqlite:///{tmp_path}/{hours}.db"})
        fill(pipeline, pipeline.view, [window(customer, hour, 1, 1) for customer in "abc" for hour in range(hours)])
        steps.append(steps_of_the_second_page(pipeline, {"group_by": ["hour", "customer"]}))
    assert steps[1] < 1.2 * steps[0]
