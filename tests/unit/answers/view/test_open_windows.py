"""Running totals in a view, whatever the order of reading, and questions for rows that have reached a number."""

import random
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from itertools import permutations

import pytest

from surecount.answers.view.answers import Answers, NotYetError
from surecount.answers.view.batch import Batch
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.positions import Position
from surecount.answers.view.publishing.rows import TableRows
from surecount.answers.view.queries import BadQueryError, parse
from surecount.answers.view.records import DELETED, Missing, read_running
from surecount.answers.view.store import Store
from surecount.history.outputs.values import ms_of
from tests.support.adjusted_view import RESULTS, Topics
from tests.support.examples import full_suite_only
from tests.support.filled_view import get, served
from tests.support.measured_view import BEGIN, ask, encoded, event, events, measured, output, stamp
from tests.support.running import AS_OF, PARTITION, put_running


class Shop:
    def __init__(self, view, **changed):
        self.pipeline, self.topics = measured(view, running="1 s", **changed), Topics()
        self.store = self.topics.store(self.pipeline)
        self.close = self.store.close
        self._mark, self._counts = "", {}

    def write(self, *records):
        for record in records:
            self.topics.write(record)
        self.topics.read(self.store)

    def run(self, *records):
        put_running(self.store, records)

    def ask(self, **question):
        return ask(self.pipeline, with_open=True, **question)

    def follow_changes(self):
        """Whether each customer's row counts, for a publisher that reads only changes."""
        database = Database(self.pipeline.name, self.pipeline.view, read_only=True)
        with closing(database), database.snapshot() as connection:
            rows = TableRows.of(self.pipeline, "per_customer", connection, self.store.tables, self.store.id)
            self._counts |= {change.row["customer"]: change.counts for change in rows.changed_since(self._mark)}
            self._mark = rows.mark
        return self._counts


@pytest.fixture
def shop(view):
    with closing(Shop(view)) as opened:
        yield opened


@full_suite_only
def test_open_windows_answer_as_their_results_will_and_other_answers_do_not_change(shop):
    windows = {}
    for one in events(random.Random(1), 80):
        windows.setdefault((one.start, one.customer, one.shard), []).append(one)
    records = [output(windows[at]) for at in sorted(windows)]
    shop.write(*records[:8])
    before = Answers(shop.pipeline).ask(parse(shop.pipeline, None))
    with pytest.raises(NotYetError):
        shop.ask()
    shop.run(*records[5:])
    assert Answers(shop.pipeline).ask(parse(shop.pipeline, None)) == before
    assert shop.topics.audit(shop.pipeline).balanced
    questions = [
        {},
        {"key": ["customer=ada"], "order": "-avg.price"},
        {"group_by": ["customer"]},
        {"group_by": ["window"]},
        {"group_by": ["day"], "zone": "Europe/London"},
    ]
    early = [shop.ask(**question) for question in questions]
    assert [row.get("as_of") for row in early[0]] == [None] * 8 + [AS_OF] * (len(records) - 8)
    assert ["open" in row for row in early[3]] == [False, True, True, True]
    first = Answers(shop.pipeline).ask(parse(shop.pipeline, None, with_open=True, limit=10))
    assert first.rows + shop.ask(after=first.next) == early[0]
    shop.write(*records[8:])
    for question, rows in zip(questions, early, strict=True):
        closed = [{name: value for name, value in row.items() if name not in ("open", "as_of")} for row in rows]
        assert closed == shop.ask(**question) == ask(shop.pipeline, **question)


@full_suite_only
@pytest.mark.parametrize("count", [1, 3])
def test_a_void_is_taken_out_once_and_the_result_wins_in_any_order(shop, count):
    shop.run()
    for order in permutations(["running", "void", "result"]):
        name = " ".join(order)
        some = [event(name, n=9), *[event(name, n=1)] * (count - 1)]
        void = shop.topics.adjustment("void", some[0], some[:1], [], open=True, unsettled={"max": ["n"]})
        for done, step in enumerate(order, 1):
            (shop.run if step == "running" else shop.write)(void if step == "void" else output(some))
            rows, seen = shop.ask(key=[f"customer={name}"]), order[:done]
            left = some["void" in seen :] if seen != ("void",) else []
            total = {"sum": sum(one.values["n"] for one in left), "count": len(left)}
            assert [
                (row["count"], row["sum"]["n"], row["avg_of"]["n"], "unsettled" in row, "open" in row) for row in rows
            ] == [(len(left), total["sum"], total, "void" in seen, "result" not in seen)] * bool(left), seen


def test_a_correction_before_its_result_does_not_lower_the_count(shop):
    early, late = [event()] * 5, [event()]
    shop.run(output(early))
    shop.write(output(late, early))
    assert [row["count"] for row in shop.ask()] == [5]
    shop.write(output(early))
    assert [row["count"] for row in shop.ask()] == [6]


def test_a_slower_view_does_not_bring_back_an_older_total(shop):
    shop.run(output([event()]), output([event()] * 2))
    old = read_running(*encoded(output([event()], open=True, as_of=AS_OF)))
    shop.store.write_running([(PARTITION, 0, old)], {PARTITION: Position(1)})
    assert (shop.ask()[0]["count"], shop.store.running_positions()[PARTITION].next_offset) == (2, 2)


def test_totals_whose_results_never_come_do_not_stay(shop):
    first_end_ms = ms_of(stamp(BEGIN + timedelta(hours=1)))
    shop.store.write(Batch(missing=[Missing(RESULTS, 1, 0, 0, DELETED, first_end_ms)]), {}, {})
    shop.run(output([event("deleted")]), output([event("lost", 1)]), output([event("open", 2)]))
    shop.write(output([event("closed", 1)]))
    for minutes, names in (
        (60, ["closed", "lost", "open"]),
        (69, ["closed", "lost", "open"]),
        (70, ["closed", "open"]),
    ):
        was = shop.store.positions()
        shop.store.write(
            Batch(), was, {at: replace(was[at], complete_ms=first_end_ms + minutes * 60_000) for at in was}
        )
        shop.run()
        assert [row["key"]["customer"] for row in shop.ask()] == names
        assert sorted(customer for customer, counts in shop.follow_changes().items() if counts) == names


@full_suite_only
def test_the_table_follows_new_fields_null_keys_a_namesake_and_a_rebuild(shop, view):
    shop.run(output([event()]))
    new = output([event(None)], sum={"as_of": 7})
    shop.run(new, new)
    shop.write(output([event()], aggregate="per_customer_running"))
    pipeline = measured(view, running="1 s", sum=["as_of"])
    assert [(row["key"]["customer"], row["sum"], row["as_of"]) for row in ask(pipeline, with_open=True)] == [
        (None, {"as_of": 7}, AS_OF),
        ("ada", {"as_of": None}, AS_OF),
    ]
    with closing(Store(Database("shop", pipeline.view), "shop", shapes(pipeline), is_spare=True)) as spare:
        put_running(spare, [new])
        spare.replace_main()
    assert len(ask(pipeline, with_open=True)) == 1


@full_suite_only
def test_at_least_compares_exactly_and_after_grouping(shop):
    shop.write(output([event("ada", n=10**30, x=0.3, word="a")]), output([event("bob", n=10**30, price=9)]))
    shop.run(output([event("bob", 1, n=1, word="a"), event("bob", 1, n=0, word="b")]), output([event("eve", 1)]))

    def reached(*at_least, group_by=("customer",)):
        return [row["key"]["customer"] for row in shop.ask(at_least=at_least, group_by=group_by)]

    assert reached(f"n={10**30 + 1}") == reached("count=3") == reached("max.price=-1") == ["bob"]
    assert reached("x=0.3") == reached("min.x=0.3") == reached("avg.n=1e30") == ["ada"]
    assert reached("x=0.30000000000000004") == reached("x=0.3", "count=2") == reached("sum.price=10") == []
    assert reached("distinct.word=2", group_by=()) == ["bob"]
    with pytest.raises(BadQueryError, match=r"at least distinct\.word: rows would cover several windows"):
        reached("distinct.word=99", group_by=("customer", "shard"))


@pytest.mark.parametrize(
    ("question", "said"),
    [
        ({"with_open": True}, "has no running totals"),
        ({"at_least": ["count"]}, "not MEASURE=N"),
        ({"at_least": ["latest.word=1"]}, "not MEASURE=N"),
        ({"at_least": ["x=NaN"]}, "not a number"),
        ({"at_least": ["distinct.word=1"], "group_by": ["day"]}, "several keys"),
    ],
)
def test_wrong_questions_are_refused(question, said):
    with pytest.raises(BadQueryError, match=said):
        parse(measured({}), None, **question)


def test_over_http_the_tag_follows_running_totals(shop):
    shop.run(output([event()]))
    with served(shop.pipeline) as url:
        asked = f"{url}/v1/per_customer?open=true&at_least=count=2"
        first = get(asked)
        known = {"If-None-Match": first.headers["ETag"]}
        assert (first.json()["rows"], get(asked, headers=known).status_code) == ([], 304)
        shop.run(output([event()] * 2))
        assert [(row["count"], row["open"]) for row in get(asked, headers=known).json()["rows"]] == [(2, True)]
        assert get(f"{url}/v1/per_customer/csv?open=true").text.endswith(f",true,{AS_OF}\n")
        for wrong in ("?open=yes", "?open=true&period=jan", "/corrections?open=true"):
            assert get(f"{url}/v1/per_customer{wrong}").status_code == 400


def test_an_earlier_total_from_another_partition_does_not_replace_a_later_one(shop):
    first, *more = (event(ms=ms) for ms in range(3))
    early = output([first]) | {"as_of": "2026-01-06T08:00:00Z"}
    shop.run(output([first, more[0]]), early)
    shop.run(early)
    assert [row["count"] for row in shop.ask()] == [2]
    shop.run(output([first, *more[:2]]) | {"as_of": "2026-01-06T07:00:00Z"})  # the job has moved to a slower clock
    assert [row["count"] for row in shop.ask()] == [3]
