"""The real commands on the simulated Flink: each of them once, and kills in every phase of a checkpoint."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from surecount.cluster.kafka import clients
from tests.simulation.commands import Done, run
from tests.simulation.flink import Cluster
from tests.simulation.world import START_MS, World
from tests.support.examples import cases_in_ci

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
FILE = "shop.toml"
PIPELINE = """
name = "shop"
[kafka]
bootstrap_servers = "{servers}"
[source]
topics = ["shop.in"]
event_time = {{ field = "ts", unit = "ms" }}
{ids}
[state]
buckets = 2
[[aggregate]]
name = "hourly"
key = ["who"]
window = "1 h"
sum = ["amount", {{ field = "weight", type = "float" }}]
max = ["amount"]
"""
IDS = 'event_id = "id"\ndeduplicate = "ingest"\nhorizon = "5 h"\nremember = "5 h"'
DAILY = '[[aggregate]]\nname = "daily"\nkey = ["who"]\nwindow = "1 d"\nsum = ["amount"]\n'

with_and_without_ids = pytest.mark.parametrize("has_ids", [True, False], ids=["ids", "origins"])


def iso(ms: int) -> str:
    return datetime.fromtimestamp(ms / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Shop:
    """A pipeline, and the events that have to count."""

    def __init__(self, world: World, cluster: Cluster, has_ids: bool) -> None:
        self.world, self.cluster, self.has_ids = world, cluster, has_ids
        self.events: dict[str, dict[str, Any]] = {}
        self.origins: dict[str, str] = {}
        self._numbers = count()
        self.file = world.folder / FILE
        self.file.write_text(PIPELINE.format(servers=cluster.bootstrap_servers, ids=IDS if has_ids else ""))
        world.kafka.create_topic("shop.in", 2)

    def send(self, number: int, age_ms: int = 0) -> None:
        """Send events, a record that is no JSON, and with ids a copy."""
        choose, producer = self.world.random, clients.producer({"bootstrap.servers": self.cluster.bootstrap_servers})
        for _ in range(number):
            name, partition = f"e{next(self._numbers)}", choose.randrange(2)
            self.events[name] = event = {
                "id": name, "ts": self.world.now_ms - age_ms, "who": choose.choice("abc"),
                "amount": choose.randrange(100), "weight": choose.randrange(100) / 4,
            }  # fmt: skip
            self.origins[name] = f"shop.in:{partition}:{self.world.kafka.log('shop.in', partition).end}"
            producer.produce("shop.in", json.dumps(event), partition=partition)
        producer.produce("shop.in", b"no JSON")
        if self.has_ids:
            producer.produce("shop.in", json.dumps(event))
        producer.flush()

    def attempt(self, command: str, *arguments: object, **options: Any) -> Done:
        return run(self.world, self.cluster, *command.split(), FILE, *arguments, **options)

    def do(self, command: str, *arguments: object) -> Done:
        done = self.attempt(command, *arguments)
        assert done.code == 0, f"{command}: {done.out}{done.err}"
        return done

    def check_totals(self) -> None:
        """Close all hours, and compare the view with the events."""
        self.world.advance(2 * HOUR)
        assert self.cluster.settle()
        self.do("view", "--once")
        rows = self.do("query", "hourly", "--from", iso(START_MS), "--all", "--json").json()["rows"]
        expected, found = Counter(), Counter()
        for event in self.events.values():
            expected.update({(event["who"], name): event.get(name, 1) for name in ("count", "amount", "weight")})
        for row in rows:
            found.update({(row["key"]["who"], name): n for name, n in {"count": row["count"], **row["sum"]}.items()})
        assert found == expected


@contextmanager
def shop_in(folder: Path, has_ids: bool, seed: int = 1) -> Iterator[Shop]:
    with World(seed, folder) as world, Cluster(world) as cluster:
        yield Shop(world, cluster, has_ids)


def live_a_day(shop: Shop) -> None:
    world, cluster = shop.world, shop.cluster
    shop.send(10)
    shop.do("submit")
    for _ in range(3):
        world.advance(3 * HOUR)
        shop.send(10)
    world.advance(HOUR)
    status = run(world, cluster, "status", "--json").json()
    assert (status["problems"], {job["state"] for job in status["jobs"]}) == ([], {"RUNNING"})
    shop.do("savepoint")
    shop.do("stop")
    shop.send(5, age_ms=2 * HOUR)
    shop.do("start")
    shop.send(5)
    cluster.next_phase()
    cluster.kill()
    assert cluster.settle()
    shop.file.write_text(shop.file.read_text() + DAILY)
    shop.do("upgrade", "--yes")
    shop.send(5)
    assert cluster.settle()
    cluster.restart()
    shop.do("start")
    shop.send(5)
    world.advance(DAY)


@cases_in_ci(1)
@with_and_without_ids
def test_each_command_runs_and_the_totals_are_right(tmp_path: Path, has_ids: bool) -> None:
    first_day = ("--from", iso(START_MS), "--to", iso(START_MS + DAY))
    with shop_in(tmp_path, has_ids) as shop:
        live_a_day(shop)
        shop.send(3)
        shop.world.advance(HOUR)
        shop.send(3, age_ms=DAY)
        assert shop.cluster.settle()
        replayed = shop.do("rejects replay", "--reason", "beyond_horizon")
        assert ("nothing to replay" in replayed.out) != has_ids
        shop.do("void", *(("--id", "e3") if has_ids else ("--origin", shop.origins["e3"])), "--reason", "test", "--yes")
        del shop.events["e3"]
        shop.do("recount", *first_day, "--reason", "a new aggregate", "--yes")
        shop.check_totals()
        daily = shop.do("query", "daily", *first_day, "--all", "--json").json()["rows"]
        billed = [event for event in shop.events.values() if event["ts"] < START_MS + DAY]
        assert sum(row["count"] for row in daily) == len(billed)
        shop.do("rejects dismiss", "--reason", "not_json", "--note", "no events", "--yes")
        shop.do("close", *first_day, "--name", "first")
        explained = shop.do("explain", "hourly", "--key", "who=a", *first_day, "--json").json()
        assert explained["written"]["count"] == sum(event["who"] == "a" for event in billed)
        assert shop.do("audit", "--view", "--json").json()["differences"] == []
        followed = shop.attempt("audit", "--follow", "--json", kill_after_ms=MINUTE)
        assert followed.killed
        assert {len(json.loads(line)["new_differences"]) for line in followed.out.splitlines()} == {0}


@with_and_without_ids
def test_a_bounded_run_counts_all(tmp_path: Path, has_ids: bool) -> None:
    with shop_in(tmp_path, has_ids) as shop:
        for _ in range(3):
            shop.send(10)
            shop.world.advance(HOUR)
        shop.do("submit", "--bounded")
        assert not shop.cluster.running
        shop.do("audit", "--bounded")
        shop.check_totals()


@cases_in_ci(1)
@with_and_without_ids
def test_a_kill_in_any_phase_of_a_checkpoint_loses_and_repeats_nothing(tmp_path: Path, has_ids: bool) -> None:
    with shop_in(tmp_path, has_ids) as shop:
        shop.do("submit")
        interrupted = set()
        for phases in [*range(12), *range(3), *range(3)]:  # a checkpoint has few phases, in a random order
            shop.world.advance(HOUR)
            shop.send(4)
            while not any(job.phases for job in shop.cluster.running):  # until a checkpoint has begun
                shop.cluster.next_phase()
            for _ in range(phases):
                shop.cluster.next_phase()
            interrupted |= {phase.name.split()[0] for job in shop.cluster.running for phase in job.phases[:1]}
            shop.cluster.kill()
        assert interrupted == {"completion", "commit", "offsets"}
        shop.check_totals()
        shop.do("audit")


def test_an_upgrade_can_be_killed_at_each_write(tmp_path: Path) -> None:
    with shop_in(tmp_path, has_ids=False) as shop:
        shop.do("submit")
        for write in count(1):
            shop.send(2)
            shop.file.write_text(shop.file.read_text() + DAILY.replace("daily", f"daily_{write}"))
            if not shop.attempt("upgrade", "--yes", kill_at=write).killed:
                break
            shop.world.advance(MINUTE)
            shop.do("start")
        assert write > 5
        shop.check_totals()


def test_a_seed_repeats_all_writes(tmp_path: Path) -> None:
    def digest(name: str, seed: int) -> str:
        with shop_in(tmp_path / name, has_ids=True, seed=seed) as shop:
            live_a_day(shop)
            return shop.world.digest()

    assert digest("first", 2) == digest("again", 2) != digest("other", 3)
