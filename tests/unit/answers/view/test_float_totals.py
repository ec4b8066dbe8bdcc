"""A float total is the sum of its records, rounded once: in the view, a closed period, `explain` and the audits."""

import json
import random
from contextlib import closing
from dataclasses import replace
from fractions import Fraction

import pytest
from sqlalchemy import inspect, text

from surecount.answers.view import period_source, queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.bulk import quoted
from surecount.answers.view.database import Database
from surecount.answers.view.period_store import Loaded, lines_of
from surecount.history.journal.entries import Close, Cut
from surecount.history.periods.shapes import shape_of
from surecount.history.periods.statement import Draft, check
from surecount.model.config import parse
from surecount.model.config.stored import config_of
from tests.support.adjusted_view import Topics
from tests.support.examples import full_suite_only
from tests.support.filled_view import shop, window
from tests.support.journaled_job import use
from tests.support.measured_view import ask
from tests.support.topics_in_memory import MINUTE, T0
from tests.unit.answers.view.test_amended_histories import AmendedJob

FLOATS = {"sum": ["n", "weight"], "avg": ["weight"]}
WEIGHTS = [0.1, 0.2, 0.301, 23.0, -1e16, 1e16, 1e-300, 1.7e308, -1.7e308, 2.5]


def job_of(on_time, late):
    """Both are the minute, the key and the weight of some events."""
    job = AmendedJob(ingest=False, measures=FLOATS)
    job.versions[0] = replace(job.versions[0], exact_from_ms=0)
    for number, (minute, who, weight) in enumerate([*on_time, *late]):
        if number == len(on_time):
            job.advance(2)
        job.send(use(f"e{number}", minute, 1, who, weight=weight))
    job.advance(2)
    return job


def statement_of(aggregate, rows):
    with closing(Draft([aggregate])) as draft:
        draft.add(rows)
        close = Close(
            number=1, at=5, by="ada", cut=Cut({}, {}, 0), name="p", begin=T0, end=T0 + 2 * MINUTE, audit={}, digest="",
            totals={"usage": draft.totals["usage"].to_dict()}, parts={}, aggregates={"usage": shape_of(aggregate)},
        )  # fmt: skip
        with draft.text("shop", close) as (file, _):
            return file.readlines()


def totals_everywhere(job, view):
    """The sum over all keys and windows, by who tells it. Both audits must pass."""
    job.close("p", 0, 2)
    report = job.audit()
    assert report.balanced, report.summary()
    job.viewed(view)
    pipeline = parse(config_of(job.pipeline) | {"topics": {}, "view": view}, "test")
    [aggregate], query = pipeline.spec().aggregates, queries.parse(pipeline, None, group_by=["year"])
    rows = [{"aggregate": "usage", **row} for row in job.statements["p"]]
    lines = statement_of(aggregate, rows)
    assert check(lines, "it").is_valid and json.loads(lines[0])["version"] == 4
    with period_source.opened("shop", pipeline.view) as source:
        assert statement_of(aggregate, source.windows(aggregate, T0, T0 + 2 * MINUTE)) == lines
    with closing(Loaded(pipeline, aggregate, lines_of(aggregate, lines))) as loaded:
        [of_period], [of_view], explained = loaded.ask(query).rows, Answers(pipeline).ask(query).rows, job.explained()
    assert explained["verdict"] == "adds_up"
    return {
        "view": of_view["sum"]["weight"],
        "average in the view": of_view["avg_of"]["weight"]["sum"],
        "period": of_period["sum"]["weight"],
        "head of the statement": json.loads(lines[0])["totals"]["usage"]["sum"]["weight"],
        "written": explained["written"]["sum"]["weight"],
        "listed": explained["listed"]["sum"]["weight"],
    }


def rounded(weights):
    total = sum(map(Fraction, weights))
    return float(total) if abs(total) < 1.79e308 else round(total)


@full_suite_only
@pytest.mark.parametrize(
    ("on_time", "late", "total"), [([0.1], [0.2], 0.30000000000000004), ([-1e16, 23.0, 0.301], [1e16], 23.301)]
)
def test_a_late_record_gives_the_same_total_everywhere(view, on_time, late, total):
    job = job_of(*([(0, "ada", weight) for weight in weights] for weights in (on_time, late)))
    totals = totals_everywhere(job, view)
    assert totals == dict.fromkeys(totals, total)


@full_suite_only
@pytest.mark.parametrize("seed", range(6))
def test_a_total_does_not_depend_on_lateness_keys_windows_voids_or_recounts(view, seed):
    chance = random.Random(seed)
    events = [(chance.randrange(2), chance.choice(["ada", "bob"]), chance.choice(WEIGHTS)) for _ in range(12)]
    job = job_of(events[: (on_time := chance.randrange(12))], events[on_time:])
    void = chance.sample(range(12), seed % 3)
    for number in void:
        job.void(f"e{number}")
    job.recount(0, seed % 2 + 1)
    assert job.entries[-1].adjustments.records == 0
    totals = totals_everywhere(job, view)
    assert totals == dict.fromkeys(totals, rounded(event[2] for at, event in enumerate(events) if at not in void))


@full_suite_only
def test_voiding_a_huge_value_of_an_open_window_brings_back_the_small_ones(view):
    job = AmendedJob(ingest=False, measures=FLOATS)
    job.send(*(use(f"e{at}", 0, 1, weight=weight) for at, weight in enumerate([1e20, 0.3, 0.1])))
    job.void("e0", "e1")
    job.advance(2)
    assert {*totals_everywhere(job, view).values()} == {0.1}


def test_a_recount_adjusts_by_the_exact_difference(view):
    job = job_of([(0, "ada", 0.1)], [])
    job.send(use("rejected", 0, 101, weight=1e16), use("also", 0, 102, weight=0.3))
    job.change(most=200)
    job.recount(0, 1)
    job.send(use("late", 0, 1, weight=-1e16))
    adjustment = json.loads(job.topics.messages["corrections", 0][0].value())
    assert (adjustment["sum"], adjustment["remainder"]["sum"]) == ({"n": 203, "weight": 1e16}, {"weight": [0.3]})
    assert float(job.viewed(view)[0]["sum"]["weight"]) == 0.4
    assert [row.total.members()["sum"] for row in job.merged().values()] == [{"n": 205, "weight": 0.4}]
    assert job.audit().balanced


def weighing(weight, *, late=False, **more):
    record = json.loads(window("ada", 0, 1, 1, late=late))
    return record | {"sum": record["sum"] | {"weight": weight}, **more}


def remove_version_7(store):
    connection, database = store._connection, store._database
    with database.begin(connection):
        for entry in store.entries.values():
            for table in store.tables.of(entry):
                [index] = (
                    one for one in inspect(connection).get_indexes(table.name, table.schema) if "changes" in one["name"]
                )
                connection.execute(text(f"DROP INDEX {quoted(table.schema, index['name'])}"))
                connection.execute(text(f"ALTER TABLE {table} DROP COLUMN updated_at"))
                for name, exact in () if database.is_postgres else entry.exact.items():
                    connection.execute(text(f"UPDATE {table} SET {name} = {exact}"))
                    connection.execute(text(f"ALTER TABLE {table} DROP COLUMN {exact}"))
        connection.execute(text(f"ALTER TABLE {store.tables.about} DROP COLUMN updated_at"))


def test_tables_of_version_4_keep_their_rounded_sums_and_pass_the_audit(view):
    pipeline, topics = shop(view), Topics()
    topics.write(weighing(0.1, remainder={"sum": {"weight": [1e-18]}}))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
        remove_version_7(store)
    database, schema = Database("shop", pipeline.view), "shop." * ("password_env" in view)
    with closing(database), database.connect() as connection, database.begin(connection):
        for table in ("per_customer", "per_customer_all_keys"):  # as that version has read it
            connection.execute(text(f"UPDATE {schema}{table} SET weight = '0.1'"))
        connection.execute(text(f"ALTER TABLE {schema}_positions DROP COLUMN rounded_until"))
        for column in ("ended_by", "started_by"):
            connection.execute(text(f"ALTER TABLE {schema}_missing DROP COLUMN {column}"))
        connection.execute(text(f"UPDATE {schema}_view SET version = 4"))

    topics.store(pipeline).close()
    assert ask(pipeline)[0]["sum"]["weight"] == 0.1 and topics.audit(pipeline).balanced
    topics.write(weighing(1e16, late=True, remainder={"sum": {"weight": [0.5]}}))
    topics.write(weighing(-1e16, late=True))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
    assert ask(pipeline)[0]["sum"]["weight"] == 0.6 and topics.audit(pipeline).balanced


@pytest.mark.parametrize("others", [{}, {"max": ["amount"]}])
def test_the_audit_finds_a_view_that_lacks_a_remainder(view, others):
    pipeline, topics = shop(view, **others), Topics()
    topics.write(weighing(1e16))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
    assert topics.audit(pipeline).balanced
    topics.records["shop.results", 0][0] = json.dumps(weighing(1e16, remainder={"sum": {"weight": [0.5]}})).encode()
    assert not topics.audit(pipeline).balanced
