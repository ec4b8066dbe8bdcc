"""Running totals from the job to a query, through kills, voids and upgrades, and the rest of ``Client``."""

import json
import random

import orjson
import pytest

from surecount import Client
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.cluster.kafka import clients, topics
from tests.simulation.meter import Meter
from tests.support.examples import cases_in_ci, full_suite_only
from tests.support.measures_model import expected, merged

pytestmark = full_suite_only

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
SOURCE

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["bit"]
max = ["bit"]
distinct = ["user"]
window = "1 d"
running = "300 ms"
"""
MONTHLY, RUNNING = 'window = "1 month"\n', 'running = "10 s"\n'


def pause(run, seconds):
    for _ in range(seconds):
        run.world.advance(1_000)


def compacted(run):
    newest = {message.key(): message.value() for message in run.read(run.pipeline.running_topic)}
    return [json.loads(value) for value in newest.values() if value is not None]


@cases_in_ci(1)
@pytest.mark.parametrize(("seed", "source"), [(1, ""), (3, 'event_id = "id"\ndeduplicate = "inline"')])
def test_a_total_has_only_what_a_checkpoint_covers_and_after_a_pause_all(simulate, seed, source):
    """The event at offset n adds 2 ** n, so a sum tells which events it has."""
    run, draw, events, shown = simulate(PIPELINE.replace("SOURCE", source)), random.Random(seed), [], 0
    run.command("submit")
    [job], aggregates = run.cluster.running, run.pipeline.spec().aggregates
    for step in range(1, 121):
        event = {"id": f"e{step}", "customer": f"c{draw.randrange(5)}", "user": f"u{draw.randrange(9)}"}
        events.append(event | {"ts": run.world.now_ms, "bit": 1 << len(events)})
        run.produce("shop.in", json.dumps(events[-1]))
        run.world.advance(draw.choice([1, 1, 400]))
        run.cluster.next_phase()
        if draw.random() < 0.1:
            run.cluster.kill()
        was, shown = shown, sum(total["sum"]["bit"] for total in compacted(run))
        offsets = [offset for done in job.checkpoints for topic, _, offset in done.offsets if topic == "shop.in"]
        assert shown.bit_length() <= max([0, *offsets])
        assert was & shown == was
        if step % 20 == 0:
            run.cluster.kill()  # nothing more comes to say which keys had changed
            pause(run, 10)
            assert merged(compacted(run), aggregates) == expected(events, aggregates)
    assert job.restarts > 6
    run.command("view", "--once")
    assert "running totals: 5 proven\n" in run.command("audit", "--view")


@pytest.mark.parametrize(
    ("change", "verdict"),
    [
        ({"count": 3}, "wrong"),
        ({"sum": {"bit": 4}}, "wrong"),
        ({"max": {"bit": 1}}, "wrong"),
        ({"distinct": {"user": 1}}, "wrong"),
        ({"key": {"customer": "nobody"}}, "wrong"),
        ({"count": 1, "distinct": {"user": 1}}, "behind"),
        ({"count": 3, "as_of": "2025-01-01T00:00:00.000Z"}, "proven"),
    ],
)
def test_the_audit_proves_the_newest_total_of_each_key(simulate, change, verdict):
    run = simulate(PIPELINE.replace("SOURCE", ""))
    run.world.advance(3_600_000)
    run.command("submit")
    for bit in (1, 2):
        run.produce("shop.in", json.dumps({"customer": "ada", "user": f"u{bit}", "ts": run.world.now_ms, "bit": bit}))
    pause(run, 10)
    [total] = compacted(run)
    total |= change
    key = {name: total[name] for name in ("aggregate", "key", "start", "end")}
    run.produce("shop.running", orjson.dumps(total).decode(), key=orjson.dumps(key).decode())
    done = run.attempt("audit", "--json")
    assert done.json()["running"][verdict] == 1
    kinds = [one["kind"] for one in done.json()["differences"]]
    assert (done.code, kinds) == ((1, ["running_differs"]) if verdict == "wrong" else (0, []))


def test_a_foreign_record_among_running_totals_has_a_cure(simulate):
    run = simulate(PIPELINE.replace("SOURCE", ""))
    run.command("submit")
    run.produce("shop.running", "hello", key="greeting")
    pause(run, 10)
    [difference] = run.attempt("audit", "--json").json()["differences"]
    assert "without a value" in difference["detail"]
    run.produce("shop.running", None, key="greeting")
    run.command("audit")


def test_the_month_so_far_from_an_upgrade_to_its_result(simulate, monkeypatch):
    meter = Meter(simulate)
    monkeypatch.chdir(meter.run.file.parent)

    def month(*more):
        pause(meter.run, 45)
        meter.command("view", "--once")
        rows = meter.ask("query", "monthly", "--key", "customer=ada", *more)["rows"]
        assert not any("partial" in row for row in rows)
        return [(row["sum"]["amount"], row.get("open", False)) for row in rows]

    meter.send(5)
    wrong = meter.send(100)
    assert "has no running totals" in meter.command("query", "monthly", "--open", expect=2)
    meter.upgrade(MONTHLY, MONTHLY + RUNNING)
    assert (month(), month("--open", "--at-least", "amount=105")) == ([], [(105, True)])
    meter.command("void", "--id", wrong, "--reason", "a test", "--yes")
    assert (month("--open"), month("--open", "--at-least", "amount=6")) == ([(5, True)], [])
    meter.upgrade(RUNNING, "")
    meter.send(2)
    meter.send(1, customer="@ada")
    meter.upgrade(MONTHLY, MONTHLY + RUNNING)
    assert month("--open") == [(7, True)]
    assert meter.ask("audit")["running"] == {"proven": 2, "behind": 0, "unproven": 0, "wrong": 0}
    [row] = Client(meter.run.file).query("monthly", open=True, at_least={"amount": 7}).rows
    assert f"{row['as_of'][:19]}Z" in meter.command("query", "monthly", "--open")
    assert ",'@ada," in meter.command("query", "monthly", "--open", "--csv")
    assert ",@ada," in meter.command("query", "monthly", "--open", "--csv", "--verbatim")
    meter.run.world.kafka.topics["shop.in"].own["retention.ms"] = "-1"
    meter.run.world.advance(32 * 86_400_000)
    meter.send(0, customer="clock")
    assert month("--open") == month() == [(7, False)]
    newest = {message.key(): message.value() for message in meter.run.read("shop.running")}
    assert [json.loads(key)["key"] for key, value in newest.items() if value is not None] == [{"customer": "clock"}]
    meter.command("audit", "--view")


def test_a_view_reads_on_when_the_topic_is_missing_or_new_or_has_foreign_records(simulate, monkeypatch):
    run = simulate(PIPELINE.replace("SOURCE", ""))
    monkeypatch.chdir(run.file.parent)
    total = {"aggregate": "daily", "key": {"customer": "ada"}, "sum": {}, "open": True, "end": "2025-01-02T00:00:00Z"}
    total |= dict.fromkeys(("start", "as_of"), "2025-01-01T00:00:00Z")
    with Session(run.pipeline, Database("shop", run.pipeline.view)) as session:
        for count, missing_steps in enumerate((60, 0, 20), 1):
            del run.world.kafka.topics["shop.running"]
            for _ in range(missing_steps):
                session.step()
            topics.ensure_outputs(run.pipeline)
            run.produce("shop.running", json.dumps(total | {"count": count}), key="ada")
            run.produce("shop.running", "[]", key="foreign")
            for _ in range(20):
                session.step()
            assert [row["count"] for row in Client(run.file).query(open=True).rows] == [count]


def test_open_answers_grow_old_behind_a_hanging_transaction(simulate, monkeypatch):
    monkeypatch.setattr("surecount.answers.view.looking._SILENT_S", 1.0)  # so that silence adds no age
    run = simulate(PIPELINE.replace("SOURCE", ""))
    monkeypatch.chdir(run.file.parent)
    hanging = clients.producer({**clients.properties(run.pipeline.kafka), "transactional.id": "hanging"})
    hanging.init_transactions(30)
    hanging.begin_transaction()
    hanging.produce("shop.running", b"[]", key="any", partition=0)
    hanging.flush()
    with Session(run.pipeline, Database("shop", run.pipeline.view)) as session:

        def age_s():
            for _ in range(20):
                pause(run, 1)
                session.step()
            return Client(run.file).query(open=True).as_of.age_s

        assert age_s() > 10
        hanging.abort_transaction(30)
        assert age_s() < 3


@pytest.fixture
def monthly(simulate):
    """An inline meter with running totals, in which ada has 5, and a void event of 100."""
    inline = '[source]\ndeduplicate = "inline"'
    meter = Meter(lambda toml: simulate(toml.replace("[source]", inline).replace(MONTHLY, MONTHLY + RUNNING)))
    meter.send(5)
    meter.command("void", "--id", meter.send(100), "--reason", "a test", "--yes")
    return meter


def so_far(meter, expect=0):
    pause(meter.run, 45)
    meter.command("view", "--once")
    return meter.ask("query", "monthly", "--key", "customer=ada", "--open", expect=expect)["rows"]


def test_a_void_outlasts_its_adjustment_in_a_view_and_a_new_view_marks_the_total(monthly):
    before = so_far(monthly)
    for day in (6, 11, 16):
        monthly.live_until(f"2025-01-{day:02}")
        monthly.command("view", "--once")
    monthly.send(2)
    assert [row["sum"]["amount"] for row in (*before, *so_far(monthly))] == [5, 7]
    monthly.command("view", "--rebuild", "--once", "--accept", "records_gone")
    assert [(row["sum"]["amount"], row["incomplete"]) for row in so_far(monthly, expect=1)] == [(107, True)]


@cases_in_ci(1)
@pytest.mark.parametrize(
    ("old", "new"),
    [(MONTHLY, MONTHLY + 'min = ["amount"]\n'), (MONTHLY, 'window = "1 week"\n'), ('name = "daily"', 'name = "days"')],
    ids=["a measure", "a window", "another aggregate"],
)
def test_after_an_upgrade_a_total_is_what_its_result_will_be(monthly, old, new):
    so_far(monthly)
    monthly.send(20)
    monthly.upgrade(old, new)
    monthly.send(2)
    early = so_far(monthly)
    assert all(row.pop("open") and row.pop("as_of") for row in early)
    assert sum(row["sum"]["amount"] for row in early) == 27
    monthly.run.world.advance(32 * 86_400_000)
    monthly.send(0, customer="clock")
    assert [row | {"late": 0} for row in so_far(monthly)] == early  # that of a result includes adjustments


def test_the_client_gives_what_the_commands_print(simulate, monkeypatch):
    meter = Meter(simulate)
    monkeypatch.chdir(meter.run.file.parent)
    client = Client(meter.run.file)
    meter.send(1)
    meter.send("many")
    client.void([meter.send(2)], reason="a test")
    meter.live_until("2025-01-03")
    [reject] = client.rejects()
    assert [meter.ask("rejects list")] == [reject] == client.rejects(reason=reject["reason"])
    assert client.rejects(reason="tombstone") == []
    assert [entry["reason"] for entry in client.journal()] == ["a test"]
    assert client.journal() == meter.ask("journal")
    printed = json.loads(meter.run.attempt("doctor", "--json").out)
    assert [(row["id"], row["state"]) for row in client.doctor()] == [(row["id"], row["state"]) for row in printed]
    client.update_view()
    report = client.audit(view=True)
    assert (report.balanced, [view.is_unknown for view in report.views]) == (True, [False])
    assert client.replay_rejects(dry_run=True) == meter.ask("rejects replay", "--dry-run")
    client.replay_rejects()
    assert meter.run.cluster.settle()
    assert client.count_rejects() == {reject["reason"]: 1}
    assert client.count_rejects(by="customer", with_settled=True) == {"ada": 2}
    assert client.dismiss_rejects("a test", since="2025-01-01")["by_reason"] == {reject["reason"]: 1}
    assert client.rejects() == []
