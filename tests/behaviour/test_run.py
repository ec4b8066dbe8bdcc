"""`surecount run` counts in its own process what `run --stack` counts by the jobs, and its audit finds faults."""

import json
import random
import sys
from contextlib import nullcontext
from dataclasses import replace

import numpy as np
import pytest

from surecount.operate.lifecycle import batch, local_run
from surecount.operate.lifecycle.local_job import LocalJob, LocalWindows
from tests.simulation import commands
from tests.simulation.flink import Cluster
from tests.simulation.histories.rules import ms_of
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World
from tests.support.run_outputs import comparable

PIPELINE = """
name = "shop"
[source]
event_time = {{ field = "time", unit = "rfc3339" }}
{source}
[[aggregate]]
name = "daily"
key = [{{ field = "customer", optional = true }}, {{ field = "paid", type = "bool" }}]
sum = ["tokens", {{ field = "price", type = "decimal", scale = 2 }}, {{ field = "load", type = "float" }}]
max = ["tokens"]
avg = ["tokens"]
latest = ["tokens"]
distinct = ["user"]
window = "1 d"
keep = "1 d"
[[aggregate]]
name = "large"
key = [{key}]
where = [{{ field = "tokens", min = 50 }}]
window = "1 month"
zone = "Europe/Berlin"
"""
TOPICS = 'topics = ["shop.in"]\n'
IDS = 'event_id = "id"\n'
SOURCES = {
    "no ids": "",
    "inline": IDS,
    "ingest": IDS + 'deduplicate = "ingest"\nwhere = [{ field = "tokens", min = 0 }]',
    "filter": IDS + 'where = [{ field = "tokens", min = 0 }]',
    "transform": IDS + 'transform = "parts:twice"\nfields = [{ field = "tokens", type = "int" }]',
    "cloudevents": 'format = "cloudevents"\nevent_id = "id"',
    "pathways": '[[source.pathway]]\nname = "spare"\ntopics = ["shop.spare"]',
}
TWICE = """
import pyarrow as pa

def twice(table):
    print("a function may print")
    return pa.concat_tables([table, table])
"""
BAD = ["not JSON", '{"id": "x", "id": "y"}', '{"id": "z", "time": "soon"}', "  "]


def lines(seed):
    """Records in any order, with copies and bad ones."""
    draw, events = random.Random(seed), []
    for number in range(150):
        event = {
            "specversion": "1.0",
            "id": f"e{number}",
            "time": f"2026-0{draw.randint(2, 3)}-0{draw.randint(1, 2)}T{draw.randint(10, 23)}:30:00Z",
            "customer": draw.choice(["acme", "Zoë", "", None, 'a "b"']),
            "paid": draw.random() < 0.5,
            "user": f"u{draw.randint(1, 9)}",
            "tokens": draw.randint(-5, 100),
            "price": f"{draw.random() * 99:.2f}",
            "load": draw.random(),
        }
        events.append(json.dumps(event))
    rest = [*events[1:], *draw.sample(events, 20), *BAD]
    draw.shuffle(rest)
    return "\n".join([events[0], *rest])


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Run `surecount run` on a file with copies and rejects. With --stack, it gets the simulated stack."""
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(local_run, "_BATCH_RECORDS", 60)
    with World(1, tmp_path, ms_of("2026-04-06T09:00:00Z")) as world, Cluster(world) as cluster:
        moved = batch.moved
        monkeypatch.setattr(batch, "temporary_stack", lambda: nullcontext(cluster.installation.stack))
        monkeypatch.setattr(batch, "moved", lambda pipeline, servers, _: moved(pipeline, servers, tmp_path))
        (world.folder / "parts.py").write_text(TWICE)
        (world.folder / "in.jsonl").write_text(lines(1))

        def command(source, *options):
            key = '{ kafka = "key", name = "sender" }' if "--key" in options else ""
            (world.folder / "shop.toml").write_text(
                PIPELINE.format(source=source if "pathway" in source else TOPICS + source, key=key)
            )
            words = ("run", "shop.toml", "in.jsonl", "--json", "--accept", "open_rejects")
            return commands.run(world, cluster, *words, *options)

        yield command
    forget_modules(tmp_path)


@pytest.mark.parametrize("source", SOURCES)
def test_both_paths_print_the_same(run, source):
    options = ("--key", "user") if source == "inline" else ()
    quick, on_stack = run(SOURCES[source], *options), run(SOURCES[source], *options, "--stack")
    assert (quick.code, on_stack.code) == (0, 0), quick.err + on_stack.err
    expected = on_stack.out[on_stack.out.index("{") :]  # the simulated workers print into this process
    assert comparable(json.loads(quick.out)) == comparable(json.loads(expected))
    assert quick.err.partition("books balance")[2] == on_stack.err.partition("books balance")[2]


def _keeps_copies(_job, admitted):
    return replace(admitted, duplicate=np.zeros_like(admitted.duplicate))


def _drops_all(_job, admitted):
    return replace(admitted, duplicate=np.ones_like(admitted.duplicate))


def _changes_a_sum(_job, outputs):
    return [(key, value.replace('"sum":{"tokens":', '"sum":{"tokens":1')) for key, value in outputs]


FAULTS = {
    "clean_doubled": ("admit", _keeps_copies),
    "clean_missing": ("admit", _drops_all),
    "uneven": ("close", _changes_a_sum),
    "reject_missing": ("decode", lambda _job, decoded: (decoded[0], [])),
    "reject_unexpected": ("decode", lambda _, both: (both[0], [replace(one, reason="empty") for one in both[1]])),
}


@pytest.mark.parametrize("kind", FAULTS)
def test_the_audit_finds_a_fault_of_the_engine(run, monkeypatch, kind):
    step, spoil = FAULTS[kind]
    owner = LocalWindows if step == "close" else LocalJob
    right = getattr(owner, step)
    monkeypatch.setattr(owner, step, lambda job, *arguments: spoil(job, right(job, *arguments)))
    done = run(IDS)
    audit = json.loads(done.out)["audit"]
    assert (done.code, audit["balanced"]) == (1, False)
    assert kind in {difference["kind"] for difference in audit["differences"]}
