"""Recount, explain, void and close on other inputs than one topic of JSON."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from surecount.engine.times import to_rfc3339
from surecount.local.stack import Stack
from surecount.waiting import wait_until
from tests.support.commands import run_command, run_for
from tests.support.past_days import DAY, HOUR, WAIT_S, bounds, day, wait_for
from tests.support.pipelines import Running, life_of

PIPELINE = """
[checkpoint]
interval = "1 s"

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 h"
sum = ["amount"]
max = ["amount"]

[source]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
idle_after = "5 s"
"""
ONE_TOPIC = 'topics = ["NAME.in"]\n'
RELAYED = """
[[source.pathway]]
name = "east"
topics = ["NAME.east"]
[[source.pathway]]
name = "west"
topics = ["NAME.west"]
bootstrap_servers = "WEST"
"""
TYPES = {"id": "string", "ts": "long", "customer": "string", "amount": "long"}
FILES = {
    "use.avsc": json.dumps(
        {"type": "record", "name": "Use", "fields": [{"name": n, "type": t} for n, t in TYPES.items()]}
    ),
    "use.proto": """
syntax = "proto3";
message Use { string id = 1; int64 ts = 2; string customer = 3; int64 amount = 4; }
""",
    "halves.py": """
import pyarrow as pa, pyarrow.compute as pc

def split(records):
    half = pc.divide(records["whole"], 2)
    return pa.concat_tables(records.append_column("amount", one) for one in (half, pc.subtract(records["whole"], half)))
""",
}


class Case(NamedTuple):
    """``events``: so many are made of each record."""

    source: str
    partitions: int = 1
    events: int = 1
    send: tuple[str, ...] = ()
    recount: tuple[str, ...] = ()


CASES = {
    "avro": Case(ONE_TOPIC + 'format = "avro"\nschema_file = "HERE/use.avsc"'),
    "protobuf": Case(ONE_TOPIC + 'format = "protobuf"\nschema_file = "HERE/use.proto"'),
    "transform": Case(ONE_TOPIC + 'transform = "halves:split"\nfields = [{ field = "whole", type = "int" }]', events=2),
    "relay": Case(RELAYED, send=("--pathway", "west")),
    "100 partitions": Case(ONE_TOPIC, partitions=100, send=("--key", "id"), recount=("--parallelism", "2")),
}


def send(run: Running, case: Case, *events: tuple[str, int, int]) -> None:
    amount = "whole" if case.events > 1 else "amount"
    lines = [json.dumps({"id": name, "ts": at, "customer": "ada", amount: value}) for name, at, value in events]
    file = run.file.with_name(f"{events[-1][0]}.jsonl")
    file.write_text("\n".join(lines))
    run_command(file.parent, "send", run.file.name, file.name, *case.send)


def answer(run: Running, command: str, *arguments: str) -> Any:
    return json.JSONDecoder().raw_decode(run_for(run, command, *arguments, "--json"))[0]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_a_day_is_recounted_explained_voided_and_closed(
    make: Callable[..., Running], stack: Stack, tmp_path: Path, case: Case
) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    # Under another host name, the stack's broker counts as a second cluster.
    west = stack.bootstrap_servers.replace("127.0.0.1", "localhost")
    run = make(PIPELINE + case.source.replace("WEST", west).replace("HERE", str(tmp_path)), partitions=case.partitions)
    then = day(3)
    that_day, between = (then, then + DAY), ("--from", to_rfc3339(then), "--to", to_rfc3339(then + DAY))
    send(run, case, ("e1", then + HOUR, 10), ("wrong", then + HOUR, 70), ("later", then + 2 * DAY, 2))
    life_of(run).start(run.pipeline.jobs)
    wait_for(run, *that_day, usage=80)

    send(run, case, ("e1", then + HOUR, 10), ("missed", then + HOUR + 1, 5))
    wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 2, WAIT_S, "two records beyond the horizon")
    run_for(run, "recount", *bounds(*that_day), "--yes", *case.recount)
    wait_for(run, *that_day, usage=85)
    run_for(run, "void", "--id", "wrong", "--reason", "a test event", "--yes")
    wait_for(run, *that_day, usage=15)

    explained = answer(run, "explain", "--key", "customer=ada", *between)
    assert explained["verdict"] == "adds_up"
    assert explained["accounts"] == dict.fromkeys(("result", "correction", "rejected", "voided"), case.events)
    run_for(run, "close", *between, "--name", "day")
    [row] = answer(run, "query", "--period", "day")["rows"]
    assert (row["count"], row["sum"], row["max"]) == (2 * case.events, {"amount": 15}, {"amount": 10 // case.events})
    assert "books balance" in run_for(run, "audit")
