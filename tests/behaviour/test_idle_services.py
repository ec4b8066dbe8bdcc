"""A service in silence makes no new client, since each takes a login and a token. Nor does it list all topics."""

import shutil
from collections import Counter
from itertools import pairwise

import pytest

from surecount._util import clock
from surecount.answers.view.looking import Looks
from surecount.audit.follow.follow import Follower
from surecount.cli.watch import Watch
from surecount.cluster.kafka import clients, kept, topics
from surecount.cluster.kafka.admin import Admin
from surecount.model.config import Security
from surecount.operate.doctor import ask_kafka
from surecount.operate.monitor import exporter
from surecount.operate.monitor.catalog import CHECK_STATE
from tests.simulation.meter import Meter

LONG_TRANSACTIONS = {"transaction.timeout.ms": 900_000}


@pytest.fixture
def meter(simulate):
    meter = Meter(lambda toml: simulate(toml.replace("[source]", '[source]\ndeduplicate = "inline"')))
    meter.command("void", "--id", meter.send(5), "--reason", "so that the journal has an entry", "--yes", "--wait=0")
    return meter


def counted(monkeypatch):
    """Count the new clients, and the lists of all topics, by the minute from now on."""
    found, makers, listed, began = Counter(), clients.in_use, Admin._listed, clock.monotonic()

    def note(what):
        found[int(clock.monotonic() - began) // 60, what] += 1

    def noting(make):
        return lambda *given, **named: note("client") or make(*given, **named)

    def listing(admin, topic):
        if topic is None:
            note("list")
        return listed(admin, topic)

    monkeypatch.setattr(clients, "in_use", clients.Makers(*map(noting, vars(makers).values())))
    monkeypatch.setattr(Admin, "_listed", listing)
    return found


def test_an_idle_audit_keeps_its_clients(meter, monkeypatch):
    with monkeypatch.context() as patch:
        found = counted(patch)
        done = meter.run.attempt("audit", "--follow", "--json", "--state", "follow", kill_after_ms=300_000)
    assert done.killed, done.err
    assert found[0, "client"] and not [what for minute, what in found if minute >= 3], found


def test_a_kept_client_is_not_shared_and_is_replaced_when_it_is_old_or_its_properties_change(meter):
    def client(kafka=meter.kafka):
        return Admin(kafka)._client

    assert client() is not client()
    with kept.keeping():
        first = client()
        assert client() is first
        in_use = Admin(meter.kafka)
        assert client() is not in_use._client is first
        del in_use
        assert client(meter.kafka.model_copy(update={"properties": {"client.id": "other"}})) is not first
        both = [Admin(meter.kafka), Admin(meter.kafka)]
        old = [admin._client for admin in both]
        del both
        meter.run.world.advance(round(kept.LIFE_S * 1000) + 1_000)
        assert client() not in old


def test_a_kept_client_is_replaced_with_its_certificate(meter, pem, tmp_path):
    def install(name):
        for suffix in ("pem", "key"):
            shutil.copy(pem / f"{name}.{suffix}", tmp_path / f"client.{suffix}")

    files = {"cert_file": str(tmp_path / "client.pem"), "key_file": str(tmp_path / "client.key")}
    kafka = meter.kafka.model_copy(update={"security": Security(protocol="SSL", **files)})
    install("one")
    with kept.keeping():
        first = Admin(kafka)._client
        assert Admin(kafka)._client is first
        install("two")
        assert Admin(kafka)._client is not first


def test_watch_reads_on_with_a_new_password(meter, tmp_path, monkeypatch):
    file, passwords, make = tmp_path / "password", [], clients.consumer
    file.write_text("old")
    security = Security(protocol="SASL_SSL", mechanism="PLAIN", username="me", password_file=str(file))
    pipeline = meter.run.pipeline.model_copy(update={"kafka": meter.kafka.model_copy(update={"security": security})})
    monkeypatch.setattr(clients, "consumer", lambda its: passwords.append(its.get("sasl.password")) or make(its))
    with Watch(pipeline, meter.run.flink) as watch:
        for password in ("old", "new"):
            file.write_text(password)
            meter.run.produce(pipeline.topics.rejects, "a reject")
            watch.poll(2)
        assert "rejects: 2" in watch.news()
    assert "new" in passwords


def test_an_audit_rests_in_silence_and_still_follows_the_job(meter, monkeypatch):
    steps, step, began = [], Follower.step, clock.monotonic()

    def noted(follower, cut):
        steps.append((clock.monotonic() - began, sum(end for _, end in cut.sources.values())))
        if steps[-1][0] > 400 and steps[-1][1] == steps[0][1]:
            meter.run.produce(meter.run.job.inputs[0], "not JSON")
        step(follower, cut)

    monkeypatch.setattr(Follower, "step", noted)
    done = meter.run.attempt("audit", "--follow", "--json", "--state", "follow", kill_after_ms=600_000)
    assert done.killed, done.err
    assert 2 <= sum(250 < at_s <= 400 for at_s, _ in steps) <= 3, steps
    woken = [at_s for at_s, read in steps if read > steps[0][1]]
    assert woken[3] - woken[0] < 45, steps


def test_the_ids_of_many_topics_take_one_listing(meter, monkeypatch):
    names, asked, listed = meter.run.pipeline.topics.all, [], Admin._listed
    monkeypatch.setattr(Admin, "_listed", lambda admin, topic: asked.append(topic) or listed(admin, topic))
    found = topics.ids_of(meter.kafka, ["absent", *names, *names])
    assert (found, len(asked)) == (Admin(meter.kafka).ids(names), 1)
    assert found.keys() == {*names}


def test_a_view_looks_less_often_the_longer_the_silence_lasts(meter):
    looks, turns = Looks(), []
    for second in range(100):
        if second == 90:
            looks.heard()
        if looks.take_turn():
            turns.append(second)
        meter.run.world.advance(1_000)
    pauses = [later - earlier for earlier, later in pairwise(turns)]
    assert pauses[:20] == [1] * 20
    assert (max(pauses), pauses.count(10) >= 4) == (10, True)
    assert turns[-10:] == [*range(90, 100)]


def test_a_monitor_starts_a_jvm_only_once_an_hour_unless_a_transaction_is_open(meter, monkeypatch):
    started, ask, run = [], ask_kafka.ask, meter.run
    monkeypatch.setattr(ask_kafka, "ask", lambda *given, **named: started.append(1) or ask(*given, **named))
    monkeypatch.setattr(exporter, "COSTLY_EVERY", 1)
    watch = exporter.Watch(run.file, run.flink, run.stack.flink_env())
    assert run.cluster.settle()

    def states():
        watch.collect()
        return [watch.samples(60)[CHECK_STATE]["shop", check] for check in ("broker_versions", "open_transactions")]

    assert [states() for _ in range(13)] == [[0, 0]] * 13
    assert len(started) == 2

    producer = clients.producer(clients.properties(meter.kafka) | {"transactional.id": "other", **LONG_TRANSACTIONS})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(run.pipeline.first_topic, b"{}")
    producer.flush()
    run.world.advance(600_000)
    assert (states(), len(started)) == ([0, 1], 3)
