"""A meter of CloudEvents in all forms: through the jobs, the audit, `explain`, `void` and `recount`."""

import json
from datetime import UTC, datetime

import pytest

from tests.simulation.histories.rules import DAY
from tests.support.cloudevents import binary, in_base64, structured

PIPELINE = """
[source]
topics = ["NAME.in"]
format = "cloudevents"
deduplicate = "MODE"
horizon = "1 h"
remember = "1 h"

[view]
store = "sqlite:///shop.db"

[[aggregate]]
name = "daily"
where = [{ field = "type", equals = "prompt" }]
key = ["subject"]
sum = [{ field = "data.tokens", name = "tokens", optional = true }]
window = "1 d"
"""
FIRST_DAY = ("--from", "2025-01-01", "--to", "2025-01-02")


@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_each_event_counts_once_in_whatever_form_it_comes(simulate, mode):
    run = simulate(PIPELINE.replace("MODE", mode))
    run.command("submit")
    first = datetime.fromtimestamp(run.world.now_ms // 1_000, UTC).isoformat()

    def send(*records):
        for record in records:
            run.produce("shop.in", record.value, headers=[*record.headers])
        assert run.cluster.settle()

    def total():
        run.command("view", "--once")
        rows = json.loads(run.attempt("query", "daily", *FIRST_DAY, "--json").out)["rows"]
        return [(row["count"], row["sum"]["tokens"]) for row in rows]

    send(
        structured({"tokens": 5}, id="1", time=first),
        binary({"tokens": 5}, id="1", time=first),
        binary({"tokens": 60, "id": "1", "subject": "zeta"}, id="2", time=first),
        in_base64({"tokens": 700}, id="3", time=first),
        binary(id="4", time=first),
        binary({"tokens": 8_000}, id="5", time=first, type="other"),
    )
    for _ in range(2):
        run.world.advance(DAY)
        now = datetime.fromtimestamp(run.world.now_ms // 1_000, UTC).isoformat()
        send(binary(id=now, time=now, subject="clock"))
    assert total() == [(4, 765)]
    explained = run.command("explain", "daily", "--key", "subject=acme", *FIRST_DAY)
    assert "765" in explained
    run.command("void", "--id", '["/gateway","2"]', "--reason", "a test", "--yes")
    assert total() == [(3, 705)]

    send(binary(id="6", time=first))
    [reject] = run.read("shop.rejects")
    assert (reject.value(), dict(reject.headers())["surecount.reason"]) == (None, b"beyond_horizon")
    assert "surecount.omitted" not in dict(reject.headers())
    run.command("recount", *FIRST_DAY, "--reason", "a test", "--yes")
    assert total() == [(4, 705)]
    run.command("audit")
