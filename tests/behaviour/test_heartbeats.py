"""Usage shares its topic with heartbeats and junk. One ``where`` on a header keeps them out of the rejects."""

import json

import numpy as np
import pytest

from surecount.audit.count.whole import WholeCount
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.history.ledger import history
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY
from tests.support.examples import cases_in_ci

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
max_value = "1 KiB"
where = [{ field = "tokens", min = 0 }, { header = "type", equals = "usage" }]

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["tokens"]
window = "1 month"
"""
MODES = {
    "inline": 'event_id = "id"',
    "ingest": 'event_id = "id"\ndeduplicate = "ingest"',
    "no ids": "",
}
JUNK = [b"", b"ping", b"\xff\xfe", b"x" * 2_000, b'{"tokens": "none"}']
CLOSE = ("close", *JANUARY, "--name", "jan")
REASON = ("--reason", "a test", "--yes")
DISMISS = ("rejects dismiss", "--note", "heartbeats", "--yes")
REASONS = ("empty", "not_json", "invalid_utf8", "value_too_large", "mistyped_field")
REPLAY = ("rejects replay",)


def started(simulate, mode):
    run = simulate(PIPELINE.replace("[source]", f"[source]\n{MODES[mode]}"))
    run.command("submit")
    return run


def live(run, date, tokens):
    """At noon of a date, send an event between two rounds of junk."""
    noon = ms_of(f"{date}T12:00:00Z")
    run.world.advance(noon - run.world.now_ms)
    event = json.dumps({"id": date, "ts": noon, "customer": "acme", "tokens": tokens})
    for value in (*JUNK, event, *JUNK):
        run.produce("shop.in", value, headers=[("type", b"usage" if value is event else b"heartbeat")])
    assert run.cluster.settle()
    run.world.advance(25_000)
    assert run.cluster.settle()


def ask(run, command, *arguments):
    done = run.attempt(command, *arguments, "--json")
    assert done.code == 0, done.out + done.err
    return json.loads(done.out)


def billed(run):
    closed = ask(run, *CLOSE)
    assert closed["accepted"] == []
    return closed["totals"]["monthly"]["sum"]["tokens"]


def new_differences(run):
    lines = run.follow()
    assert lines
    return [difference for line in lines for difference in line["new_differences"]]


@cases_in_ci(2)
@pytest.mark.parametrize("mode", MODES)
def test_a_month_with_junk_closes_without_a_dismissal(simulate, mode):
    run = started(simulate, mode)
    live(run, "2025-01-05", 100)
    live(run, "2025-02-02", 1)

    assert run.read("shop.rejects") == []
    assert f" {4 * len(JUNK)} filtered" in run.command("audit")
    assert new_differences(run) == []
    assert ask(run, "recount", *JANUARY, *REASON)["adjustments"] == 0
    assert billed(run) == 100
    assert ask(run, "explain", "monthly", "--key", "customer=acme", *JANUARY)["accounts"] == {"result": 1}


@cases_in_ci(2)
@pytest.mark.parametrize(
    ("mode", "cure"),
    [("inline", DISMISS), ("no ids", DISMISS), ("ingest", REPLAY), ("inline", REPLAY)],
)
def test_the_junk_that_0_6_0_has_rejected_still_balances_and_new_junk_is_filtered(simulate, mode, cure, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("surecount.cluster.flink.client.__version__", "0.6.0")
        patch.setattr("surecount.engine.decoding.exclusion.are_excluded", excluding_nothing)
        run = started(simulate, mode)
        live(run, "2025-01-05", 100)
        assert new_differences(run) == []
        run.command("stop")
    run.command("start")
    live(run, "2025-01-20", 10)
    live(run, "2025-02-02", 1)

    assert len(run.read("shop.rejects")) == 2 * len(JUNK)
    assert ask(run, "audit")["rejected_by_reason"] == dict.fromkeys(REASONS, 2)
    assert new_differences(run) == []
    assert "open_rejects" in run.command(*CLOSE, expect=1)
    run.command(*cure)
    assert run.cluster.settle()
    assert billed(run) == 110
    assert ask(run, "recount", *JANUARY, *REASON)["adjustments"] == 0
    run.command("audit")


def excluding_nothing(_spec, rules, _record_at):
    """Let the job parse first, as 0.6.0 did."""
    time_ms, _ = rules.times()
    return np.zeros(len(time_ms), bool)


def test_the_audit_finds_a_job_of_this_release_that_rejects_junk(simulate, monkeypatch):
    monkeypatch.setattr("surecount.engine.decoding.exclusion.are_excluded", excluding_nothing)
    run = started(simulate, "no ids")
    live(run, "2025-01-05", 100)

    done = run.attempt("audit", "--json")
    assert done.code == 1
    assert {difference["kind"] for difference in json.loads(done.out)["differences"]} == {"reject_unexpected"}


def test_junk_that_was_too_large_for_its_relay_is_filtered_unless_a_header_is_lost_too(simulate):
    far = '[[source.pathway]]\nname = "far"\ntopics = ["far.in"]\nbootstrap_servers = "localhost:1"\n'
    run = simulate(PIPELINE.replace('topics = ["NAME.in"]', MODES["inline"]) + far)
    run.command("submit", "--job", "aggregate")
    left = [("type", b"heartbeat"), ("type", b"usage"), ("surecount.omitted", b"header type")]
    for offset, header in enumerate(left):
        of_relay = [("surecount.relayed", b"0 %d 0 far.in" % offset), ("surecount.size", b"99000000")]
        run.produce("shop.pathway.far", None, headers=[*of_relay, header])
    assert run.cluster.settle()

    rejects = [dict(message.headers()) for message in run.read("shop.rejects")]
    found = [(headers["surecount.offset"], headers["surecount.reason"]) for headers in rejects]
    assert found == [(b"1", b"record_too_large"), (b"2", b"record_too_large")]
    count = WholeCount(run.pipeline, history(run.pipeline, run.flink)["aggregate"].versions, timeout_s=60)
    report = count.report(find_cut(aggregate_stage(run.pipeline), bounded=False, timeout_s=60), bounded=False)
    assert report.balanced, report.summary()
    assert report.books[0].filtered == 1
