"""A view on a real broker, PostgreSQL and SQLite: both have what the topics add up to, whatever is killed."""

from __future__ import annotations

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.answers.view import reports
from surecount.answers.view.answers import Answers
from surecount.answers.view.contents import read_contents
from surecount.answers.view.fill import Session, fill_once
from surecount.answers.view.positions import read_progress
from surecount.answers.view.queries import parse
from surecount.answers.view.rebuilding import check_rebuild, rebuild
from surecount.answers.view.reports import Report
from surecount.answers.view.stores import Filling, members
from surecount.audit.proofs.view.tables import TableAudit
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.cuts.aborted_results import aborted_results
from surecount.history.deletions.retention import NO_EVIDENCE
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.doctor import health
from tests.support.commands import run_command
from tests.support.postgres import PASSWORD, Postgres, needs_postgres, running_postgres
from tests.support.proxy import Break, Proxy
from tests.support.results import Job, check_stores, committed, held, pipeline_of, totals
from tests.support.terminal import invoke, refusal

pytestmark = needs_postgres
_numbers = count()


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    os.environ["VIEW_PASSWORD"] = PASSWORD
    with running_postgres() as server:
        yield server


@pytest.fixture
def proxy(postgres: Postgres) -> Iterator[Proxy]:
    one = Proxy(postgres.port)
    yield one
    one.close()


@pytest.fixture
def shop(broker: Stack, proxy: Proxy, tmp_path: Path) -> tuple[Pipeline, Path]:
    """A pipeline whose primary store is PostgreSQL behind the proxy, and whose alternate one is SQLite."""
    view = f"""
[view]
store = "postgresql://ada@127.0.0.1:{proxy.port}/postgres"
password_env = "VIEW_PASSWORD"
probe_every = "200 ms"
[view.alternate]
store = "sqlite:///{tmp_path}/shop.db"
"""
    pipeline, text = pipeline_of(f"shop{next(_numbers)}", broker.bootstrap_servers, view)
    topics.ensure_source(pipeline, 3)
    topics.ensure_outputs(pipeline)
    file = tmp_path / "shop.toml"
    file.write_text(text)
    return pipeline, file


def test_once_fills_both_stores_and_nothing_of_aborted_transactions(shop: tuple[Pipeline, Path]) -> None:
    pipeline, file = shop
    job = Job(pipeline)
    job.checkpoint(500)
    job.checkpoint(500, commit=False)
    wait_until(lambda: aborted_results(pipeline), 30, "the aborted results to be noticed")
    job.checkpoint(500)
    said = run_command(file.parent, "view", file.name, "--once")
    assert said.count("is complete") == 2 and PASSWORD not in said
    check_stores(pipeline)


def test_adjustments_are_applied_also_in_a_rebuild(
    shop: tuple[Pipeline, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A result comes between a recount's cut and its adjustment, so the view has to read it again."""
    pipeline, _ = shop
    monkeypatch.setattr("surecount.answers.view.fill._BATCH_ADJUSTMENTS", 2)
    monkeypatch.setattr("surecount.answers.view.fill._AT_ONCE", 1)
    producer, stores = Producer(clients.properties(pipeline.kafka)), members(pipeline)

    def write(customer: str, number: int, amount: int, **adjustment: object) -> None:
        window = {"start": "2026-01-01T00:00:00Z", "end": "2026-01-01T00:01:00Z", "count": number}
        record = {"aggregate": "per_customer", "key": {"customer": customer}, **window, "sum": {"amount": amount}}
        record |= {"late_by_ms": 0, "adjustment": {"reason": "why", **adjustment}} if adjustment else {}
        topic = pipeline.topics.corrections if adjustment else pipeline.topics.results
        producer.produce(topic, json.dumps(record).encode(), partition=0)
        assert not producer.flush(60)

    for customer, amount in (("ada", 10), ("bob", 7), ("ada", 100)):
        write(customer, 1, amount)
    for member in stores:
        fill_once(pipeline, member.database)
    total, as_of = {"count": 2, "sum": {"amount": 15}}, {"results": [2], "corrections": []}
    write("ada", 1, 5, id="recount-1", total=total, as_of=as_of)
    write("bob", -1, -7, id="void-2")
    write("eve", -1, -3, id="void-2", open=True)
    for fill in (fill_once, rebuild):
        for member in stores:
            fill(pipeline, member.database)
        [row] = Answers(pipeline).ask(parse(pipeline, None)).rows
        assert (row["key"], row["count"], row["late"], row["sum"]["amount"]) == ({"customer": "ada"}, 3, 1, 115)
        for setting in (pipeline.view, pipeline.view.alternate):
            opened = partial(read_contents, pipeline.name, "primary", setting)
            report = TableAudit(pipeline, NO_EVIDENCE, timeout_s=60).report(opened)
            assert report.balanced, report.differences
    with closing(sqlite3.connect(str(stores[1].database).removeprefix("sqlite:///"))) as database, database:
        database.execute("UPDATE _books SET voided = voided + 1 WHERE voided > 0")
    [difference] = TableAudit(pipeline, NO_EVIDENCE, timeout_s=60).report(opened).differences
    assert "-1 adjusted and 3 voided records" in difference.detail


STEPS = [b"BEGIN", b"_positions", b"FOR SHARE", b"COPY", b"ON CONFLICT", b"COMMIT"]


def test_a_lost_connection_at_each_step_of_a_commit(shop: tuple[Pipeline, Path], proxy: Proxy) -> None:
    """The connection ends before the server hears of the step, or before its answer arrives."""
    pipeline, _ = shop
    job, said = Job(pipeline), []
    with Filling(pipeline, members(pipeline, said.append), said.append) as filling:
        for step in STEPS:
            for how in ("cut", "answer"):
                fault = proxy.once(Break(step, how))  # type: ignore[arg-type]
                job.checkpoint(100)
                assert fault.happened.wait(30), f"no {step!r} was seen: {said}"
        assert not filling.problems
    check_stores(pipeline)


def test_postgres_is_killed_at_each_step(shop: tuple[Pipeline, Path], proxy: Proxy, postgres: Postgres) -> None:
    pipeline, _ = shop
    job, said = Job(pipeline), []
    with Filling(pipeline, members(pipeline, said.append), said.append) as filling:
        for step in STEPS:
            fault = proxy.once(Break(step, strike=lambda _: postgres.kill()))
            job.checkpoint(100)
            assert fault.happened.wait(30), f"no {step!r} was seen"
            postgres.start()
        assert not filling.problems
    assert any("circuit breaker" in line for line in said) and PASSWORD not in "".join(said)
    check_stores(pipeline)


def test_the_audit_names_what_differs(shop: tuple[Pipeline, Path], postgres: Postgres) -> None:
    pipeline, file = shop
    Job(pipeline).checkpoint(300)
    invoke("view", file, "--once")
    audit = TableAudit(pipeline, NO_EVIDENCE, timeout_s=30)
    opened = partial(read_contents, pipeline.name, "primary", pipeline.view)
    assert audit.report(opened).balanced
    with postgres.connect() as connection:
        for statement in (
            "UPDATE {}.per_customer SET amount = amount + 1 WHERE customer = 'c1' AND {}",
            "DELETE FROM {}.per_customer WHERE customer = 'c2' AND {}",
            "UPDATE {}.per_customer_all_keys SET late = late + 1 WHERE {}",
            "UPDATE {}.per_customer_corrections SET late_by_ms = 6 WHERE kafka_offset = 0",
        ):
            first = "window_start = '2026-01-01T00:01Z'"
            connection.execute(statement.format(pipeline.name, first))  # type: ignore[call-overload]
    report = audit.report(opened)
    changed = report.difference_count
    assert not report.balanced and changed == len(report.differences) >= 4
    reported = {(one.aggregate, str(one.key), one.start) for one in report.differences}
    assert ("per_customer", "{'customer': 'c1'}", "2026-01-01T00:01:00.000Z") in reported
    assert any("the primary store has nothing in its windows" in one.detail for one in report.differences)


def test_a_view_with_the_old_file_keeps_added_measures(shop: tuple[Pipeline, Path], postgres: Postgres) -> None:
    pipeline, file = shop
    Job(pipeline).checkpoint(100)
    added = 'max = ["amount"]\navg = ["tax"]\nlatest = ["tax"]\ndistinct = ["user"]\nwindow ='
    with ExitStack() as running:
        sessions = [running.enter_context(Session(pipeline, member.database)) for member in members(pipeline)]
        for session in sessions:
            wait_until(lambda s=session: s.step() and s.is_complete, 120, "the earlier windows", poll_s=0)
        producer = Producer(clients.properties(pipeline.kafka))
        for topic, tax, late in zip(pipeline.topics.all, ("10.00", "9.50"), ({}, {"late_by_ms": 5}), strict=False):
            value = {
                "aggregate": "per_customer", "key": {"customer": "c1"}, "start": "2026-01-01T01:00:00Z",
                "end": "2026-01-01T01:01:00Z", "count": 1, "sum": {"amount": 10**37, "tax": tax, "weight": 0.5},
                "max": {"amount": 10**37}, "avg": {"tax": {"sum": tax, "count": 1}}, "latest": {"tax": tax},
                "latest_time": {"tax": "2026-01-01T01:00:30Z"}, "distinct": {"user": 1}, **late,
            }  # fmt: skip
            producer.produce(topic, json.dumps(value).encode())
        assert producer.flush(120) == 0
        for session in sessions:
            wait_until(lambda s=session: s.step() and has_all(s, pipeline), 120, "the new measures", poll_s=0)
    file.write_text(file.read_text().replace("window =", added))
    invoke("view", file, "--once")
    upgraded = config.load(file)
    [row] = Answers(upgraded).ask(parse(upgraded, None, key=["customer=c1"], group_by=["week"])).rows
    assert (row["max"], row["avg"], row["latest"]) == ({"amount": 10**37}, {"tax": "9.75000000"}, {"tax": "10.00"})
    assert row["partial_measures"] == {"max": ["amount"], "avg": ["tax"], "latest": ["tax"]}
    audit = TableAudit(upgraded, NO_EVIDENCE, timeout_s=120)
    primary = partial(read_contents, pipeline.name, "primary", pipeline.view)
    assert audit.report(primary).balanced
    assert audit.report(partial(read_contents, pipeline.name, "alternate", pipeline.view.alternate)).balanced
    with postgres.connect() as connection:
        connection.execute(f"UPDATE {pipeline.name}.per_customer SET latest_tax = 9.50 WHERE has_latest_tax")
    [difference] = audit.report(primary).differences
    assert "has latest_number.tax 9.50" in difference.detail and difference.key == {"customer": "c1"}


def has_all(session: Session, pipeline: Pipeline) -> bool:
    ends = topics.offsets(pipeline.kafka, pipeline.topics.all)
    return all(session.positions[at].next_offset >= end for at, (_, end) in ends.items())


def test_the_audit_checks_the_books(shop: tuple[Pipeline, Path], postgres: Postgres) -> None:
    pipeline, _ = shop
    Job(pipeline).checkpoint(100)
    producer = Producer(clients.properties(pipeline.kafka))
    for headers in ({"surecount.reason": b"not_json"}, {"surecount.reason": b"\xff\0"}, None):
        producer.produce(pipeline.topics.rejects, b"x", headers=headers)
    producer.flush()
    fill_once(pipeline, members(pipeline)[0].database)

    def differences(change: str) -> list[str]:
        with postgres.connect() as connection:
            connection.execute(f"UPDATE {pipeline.name}._books SET records = records + {change}")
        opened = partial(read_contents, pipeline.name, "primary", pipeline.view)
        return [one.detail for one in TableAudit(pipeline, NO_EVIDENCE, timeout_s=30).report(opened).differences]

    assert differences("0") == []
    [of_rejects] = differences("1 WHERE name = 'not_json'")
    assert "has 2 records of 'not_json' in its books" in of_rejects and "Kafka has 1" in of_rejects
    one_row = f"WHERE topic = '{pipeline.topics.results}' AND partition = 0"
    assert "'per_customer' in its books" in differences(f"1 {one_row}")[1]
    delete_before(pipeline, pipeline.topics.results, 5)
    assert "in its books, but" in differences("0")[-1]
    assert [one for one in differences(f"-1 {one_row}") if "in its books" in one] == [of_rejects]


def test_a_view_that_lacks_a_record_is_not_called_complete(shop: tuple[Pipeline, Path]) -> None:
    pipeline, file = shop
    producer = Producer(clients.properties(pipeline.kafka))
    with Filling(pipeline, members(pipeline), print):
        wait_until(lambda: len(reports.read(pipeline)) == 2, 60, "reports")
        producer.produce(pipeline.topics.results, b"no result")
        producer.flush()
        wait_until(lambda: [one.missing for one in reports.read(pipeline).values()] == [1, 1], 60, "the gap")
    problems = [view.problems for view in health.of_views(pipeline.kafka) if view.pipeline == pipeline.name]
    assert len(problems) == 2 and all("lacks 1 record" in problem for (problem,) in problems)
    said = run_command(file.parent, "view", file.name, "--once", expect=1)
    assert said.count("lacks 1 record") == 2 and "complete" not in said


def test_other_commands_know_whether_the_databases_are_up(shop: tuple[Pipeline, Path], proxy: Proxy) -> None:
    """They ask Kafka, and need no login to the databases."""
    pipeline, _ = shop
    Job(pipeline).checkpoint(100)

    def state(store: str, state: str) -> Report | None:
        found = reports.read(pipeline).get(store)
        return found if found is not None and found.state == state else None

    def status() -> dict[str, health.ViewHealth]:
        """By store. The broker also has reports of views that other tests have killed."""
        return {view.store: view for view in health.of_views(pipeline.kafka) if view.pipeline == pipeline.name}

    said: list[str] = []
    with Filling(pipeline, members(pipeline, said.append), said.append):
        up = wait_until(lambda: state("primary", "running"), 30, "a report")
        assert up is not None and up.complete_ms and sum(up.offsets.values()) > 100
        proxy.is_down = True
        proxy.reset()
        down = wait_until(lambda: state("primary", "down"), 30, "a report on the outage")
        assert down is not None and down.reason and down.offsets.keys() == up.offsets.keys()
        wait_until(lambda: state("alternate", "running"), 30, "a report on the alternate store")
        # The other database is current, so this is a note and no problem.
        seen = status()["primary"]
        assert not seen.problems and "has been down for" in seen.notes[0]
        proxy.is_down = False
        wait_until(lambda: state("primary", "running"), 30, "the end of the outage")
    assert state("primary", "stopped") and state("alternate", "stopped")
    assert [view.state for view in status().values()] == ["stopped", "stopped"]
    assert [line for line in said if "circuit breaker open" in line] and "circuit breaker closed" in said[-1]


def delete_before(pipeline: Pipeline, topic: str, offset: int) -> None:
    """Delete the records of all partitions before an offset."""
    admin = AdminClient(clients.properties(pipeline.kafka))
    ends = topics.offsets(pipeline.kafka, [topic])
    wanted = [TopicPartition(*one, min(offset, high)) for one, (_, high) in ends.items()]
    for deleted in admin.delete_records(wanted).values():
        deleted.result(timeout=10)


def test_records_that_kafka_deleted_are_noted(shop: tuple[Pipeline, Path]) -> None:
    """Those before the view began are no problem. A rebuild that would lose results is refused."""
    pipeline, _ = shop
    database = members(pipeline)[0].database
    results = pipeline.topics.results
    job = Job(pipeline)
    job.checkpoint(300)
    delete_before(pipeline, results, 10)
    fill = partial(fill_once, pipeline, database)
    fill()
    missing = read_progress(database, pipeline.name)[1]
    assert missing and all(one.is_before_start and one.topic == results for one in missing)
    check_rebuild(pipeline, database)
    job.checkpoint(300)
    delete_before(pipeline, results, 1 << 40)
    fill()
    missing = [one for one in read_progress(database, pipeline.name)[1] if not one.is_before_start]
    assert sum(one.last_offset - one.first_offset + 1 for one in missing) >= 300
    with pytest.raises(SurecountError, match="a rebuild would lose them"):
        check_rebuild(pipeline, database)
    rebuild(pipeline, database)
    fill()


def test_a_recreated_topic_is_refused(shop: tuple[Pipeline, Path]) -> None:
    pipeline, file = shop
    Job(pipeline).checkpoint(100)
    invoke("view", file, "--once")
    admin = AdminClient(clients.properties(pipeline.kafka))
    for deleted in admin.delete_topics([pipeline.topics.results]).values():
        deleted.result(timeout=10)
    wait_until(lambda: len(topics.ids_of(pipeline.kafka, pipeline.topics.all)) == 2, 30, "the topic to be deleted")
    topics.ensure_outputs(pipeline)
    Job(pipeline).checkpoint(100)
    said = run_command(file.parent, "view", file.name, expect=2)
    assert "was deleted and recreated" in said and "--rebuild" in said
    assert "--accept records_gone" in refusal("view", file, "--rebuild")
    invoke("view", file, "--rebuild", "--accept", "records_gone")
    check_stores(pipeline)


def test_a_window_in_the_future_deletes_no_present_ones(shop: tuple[Pipeline, Path]) -> None:
    _, file = shop
    file.write_text(file.read_text().replace("[view]", '[view]\nkeep = "1 d"'))
    pipeline = config.load(file)
    producer = Producer(clients.properties(pipeline.kafka))
    for customer, days in (("old", -2), ("present", 0), ("future", 30)):
        start, end = (f"{datetime.now(UTC) + timedelta(days, minutes=at):%Y-%m-%dT%H:%M:00Z}" for at in (0, 1))
        result = {"aggregate": "per_customer", "key": {"customer": customer}, "start": start, "end": end}
        producer.produce(pipeline.topics.results, json.dumps({**result, "count": 1, "sum": {}}), partition=0)
    producer.flush()
    fill_once(pipeline, members(pipeline)[0].database)
    assert {customer for customer, _ in held(pipeline, pipeline.view)} == {"present", "future"}


def test_answers_grow_old_behind_a_hanging_transaction(shop: tuple[Pipeline, Path]) -> None:
    _, file = shop
    file.write_text(file.read_text() + '[checkpoint]\ninterval = "1 s"\n')
    pipeline = config.load(file)
    hanging = Producer({**clients.properties(pipeline.kafka), "transactional.id": f"{pipeline.name}.hanging"})
    hanging.init_transactions(30)
    hanging.begin_transaction()
    hanging.produce(pipeline.topics.results, b"x", partition=0)
    hanging.flush()
    Job(pipeline).checkpoint(100)
    answers = Answers(pipeline)
    with Session(pipeline, members(pipeline)[0].database) as session:

        def age_s() -> float:
            session.step()
            return answers.as_of().age_s or 0

        wait_until(lambda: age_s() > 3, 30, "answers to say that they are old", poll_s=0)
        hanging.abort_transaction(30)
        wait_until(lambda: age_s() < 3, 30, "current answers", poll_s=0)


def test_a_view_is_not_complete_without_the_partitions_of_others(shop: tuple[Pipeline, Path]) -> None:
    pipeline, _ = shop
    Job(pipeline).checkpoint(100)
    database = members(pipeline)[0].database
    with Session(pipeline, database) as session, Session(pipeline, database) as other:
        # The other one takes its share of the partitions, but never writes.
        def have_shares() -> bool:
            for one in (session, other):
                one._consumer.poll(0)
            return bool(session._assigned and other._assigned)

        def has_written() -> bool:
            return session.step() and all(one.complete_ms for one in session.positions.values())

        wait_until(have_shares, 60, "both views to have partitions")
        wait_until(has_written, 60, "one view to write its share")
        assert not session.is_complete and Answers(pipeline).as_of().complete_until is None
    fill_once(pipeline, database)
    assert held(pipeline, pipeline.view) == totals(committed(pipeline))


def test_a_view_that_stays_behind_says_how_far_it_is(
    shop: tuple[Pipeline, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    pipeline, _ = shop
    monkeypatch.setattr("surecount.answers.view.fill._BATCH_RECORDS", 1)  # one poll, of 1,000 records
    monkeypatch.setattr("surecount.answers.view.looking._BUSY_S", 0)
    job = Job(pipeline)
    job.checkpoint(5_000)
    with Session(pipeline, members(pipeline)[0].database) as session:
        wait_until(session.step, 60, "the first commit", poll_s=0)

        def has_the_first_records() -> bool:
            job.checkpoint(1_100)
            return session.step() and session.is_complete

        wait_until(has_the_first_records, 60, "all that was there at the start", poll_s=0)
