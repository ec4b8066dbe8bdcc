"""Seeded sequences of send, backfill, void, upgrade, recount and close, under load and with kills of commands and jobs.

The view has to equal a plain model, closed periods never change, and the books balance. SURECOUNT_SEED picks another
sequence. Event time is simulated: it begins ten days ago, and advances by a block at a time.
"""

from __future__ import annotations

import json
import os
import random
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from time import time_ns
from typing import Any

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients
from tests.support.amended_model import BLOCK, HOUR, Model, block_of, differences, iso, ms_of
from tests.support.commands import COMMAND
from tests.support.pipelines import Running, changed, life_of, repeated
from tests.support.seeds import SEED

PARTITIONS = 2
LATE_MS = 3 * HOUR
"""The load has records that are so late. The horizon is longer."""
FIRST_BLOCKS = 6
DOUBLED = "a later copy counts too"
STEPS = ("advance", "advance", "backfill", "void", "void", "upgrade", "recount", "recount", "close", "replay")

pytestmark = pytest.mark.soak


class Sender:
    """Sends events to Kafka, and tells the model."""

    def __init__(self, run: Running, model: Model) -> None:
        self.first = block_of(time_ns() // 1_000_000 - 240 * HOUR)
        self.now = self.first
        """The block that is open."""
        self.origins: dict[str, str] = {}
        self._model, self._random, self._numbers = model, random.Random(SEED), count()
        self._producer, self._topic = Producer(clients.properties(run.pipeline.kafka)), run.pipeline.source.topics[0]
        self._lock = threading.Lock()

    def new(self, begin: int, end: int) -> dict[str, Any]:
        choose = self._random
        return {
            "id": f"e{next(self._numbers)}", "ts": choose.randrange(begin, end), "who": f"c{choose.randrange(4)}",
            "env": choose.choice(["live", "live", "live", "test", "beta"]), "amount": choose.randrange(-20, 200),
            "price": f"{choose.randrange(100)}.{choose.randrange(100):02}", "user": f"u{choose.randrange(400)}",
        }  # fmt: skip

    def send(self, events: list[dict[str, Any]], partition: int | None = None) -> None:
        with self._lock:
            for event in events:

                def note(error: object, message: Any, name: str = event["id"]) -> None:
                    assert error is None
                    self.origins.setdefault(name, f"{message.topic()}:{message.partition()}:{message.offset()}")

                chosen = self._random.randrange(PARTITIONS) if partition is None else partition
                value, key = json.dumps(event).encode(), event["id"].encode()
                self._producer.produce(self._topic, value, key, partition=chosen, on_delivery=note)
            self._producer.produce(self._topic, b"no JSON")
            assert self._producer.flush(120) == 0
            self._model.events |= {event["id"]: event for event in events}

    def trickle(self) -> None:
        """Some events of the open block, a late one, and a copy."""
        now = self.now
        events = [*(self.new(now, now + HOUR // 2) for _ in range(5)), self.new(now - LATE_MS, now)]
        self.send([*events, *(events[:1] if self._model.has_ids else [])])

    def advance(self) -> None:
        """Fill the open block, and close it."""
        self.send([self.new(self.now, self.now + BLOCK) for _ in range(60)])
        self.now += BLOCK
        self.tick()

    def tick(self) -> None:
        """Move the watermark of all partitions. Clean records carry the watermark that ingest had before them."""
        for partition in range(PARTITIONS):
            self.send([self.new(self.now + 60_000, self.now + 61_000) | {"env": "live"} for _ in range(4)], partition)

    @property
    def closed(self) -> list[int]:
        return [*range(self.first, self.now, BLOCK)]

    @property
    def old(self) -> list[int]:
        """The blocks beyond the horizon."""
        return self.closed[:-3]


class Operator:
    """Runs the commands. A command may be killed first, or meet a kill of the jobs."""

    def __init__(self, run: Running, model: Model, sender: Sender) -> None:
        self.run, self._model, self._sender, self._random = run, model, sender, random.Random(SEED)
        self._statements: dict[tuple[str, str], Any] = {}
        self._taken_in: set[int] = set()
        self.doubled: set[int] = set()
        """The blocks with a backfill after a recount had taken in their events. Ingest may let these copies pass."""

    def line(self, command: str, *arguments: str) -> list[str]:
        where = [] if command == "rejects replay" else ["--dir", str(self.run.stack.directory)]
        return [*COMMAND, *command.split(), self.run.file.name, *where, *arguments]

    def once(self, command: str, *arguments: str, kill_after_s: float = 900) -> subprocess.CompletedProcess | None:
        """Returns None if the command was killed."""
        with suppress(subprocess.TimeoutExpired):
            done = subprocess.run(
                self.line(command, *arguments), cwd=self.run.file.parent, stdin=subprocess.DEVNULL,
                env=os.environ | {"TMPDIR": str(self.run.file.parent)},  # a killed command leaves its folders
                capture_output=True, text=True, check=False, timeout=kill_after_s,
            )  # fmt: skip
            shown = done.stdout[-1500:] if "--json" not in arguments or done.returncode else ""
            print(
                f"$ {command} {' '.join(arguments)}: exit {done.returncode}\n{shown}{done.stderr[-1500:]}", flush=True
            )
            return done
        print(f"$ {command} {' '.join(arguments)}: killed after {kill_after_s:.1f} s", flush=True)
        return None

    def do(self, command: str, *arguments: str) -> str:
        done = self.once(command, *arguments)
        assert done is not None
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def troubled(self, command: str, *arguments: str) -> None:
        """Run a command with a fault, and then again, as an operator would."""
        fault, after_s = self._random.choice(["command", "command", "twice", "job"]), self._random.uniform(3, 25)
        if fault == "command":
            self.once(command, *arguments, kill_after_s=after_s)
        with ThreadPoolExecutor(2) as pool:
            started = [pool.submit(self.once, command, *arguments) for _ in range({"twice": 2, "job": 1}.get(fault, 0))]
            if fault == "job":
                threading.Event().wait(after_s / 2)  # the random time of the kill
                self._kill_job()
        if [one.result().returncode for one in started] != [0, 0]:
            self.do(command, *arguments)

    def _kill_job(self) -> None:
        stack = self.run.stack
        is_whole = self._random.random() < 0.4
        victims = (
            [stack.taskmanagers()["taskmanager-1"]] if is_whole else [w.pid for w in stack.workers("taskmanager-1")]
        )
        print(f"kill -9 of {'the TaskManager' if is_whole else 'all workers'}", flush=True)
        for pid in victims:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def advance(self) -> None:
        self._sender.advance()

    def backfill(self) -> None:
        """Send an old block again, void events included, with some that were missed. Without ids, only these."""
        block = self._random.choice(self._sender.old)
        again = [one for one in [*self._model.events.values()] if block_of(one["ts"]) == block and self._model.has_ids]
        self._sender.send([*again, *(self._sender.new(block, block + BLOCK) for _ in range(10))])
        if self._model.has_ids:
            self._model.stale.add(block)
            self.doubled |= {block} & self._taken_in

    def replay(self) -> None:
        self.do("rejects replay", "--reason", "beyond_horizon")

    def void(self) -> None:
        """Void the largest events of a closed and of the open block, and any other two."""
        left = [one for one in [*self._model.events.values()] if one["id"] not in self._model.void]
        blocks = (self._random.choice(self._sender.closed), self._sender.now)
        chosen = [max((e for e in left if block_of(e["ts"]) == b), key=lambda e: e["amount"]) for b in blocks]
        chosen += self._random.sample(left, 2)
        names = sorted({event["id"] for event in chosen})
        by_id = self._model.has_ids and self._random.random() < 0.7
        arguments = [f"--id={name}" if by_id else f"--origin={self._sender.origins[name]}" for name in names]
        self.troubled("void", *arguments, "--reason", "wrong events", "--yes")
        self._model.void |= {*names}
        if self._model.has_ids:
            self._sender.send([*chosen, *({**event, "ts": self._sender.now + 1} for event in chosen)])

    def upgrade(self) -> None:
        self._model.is_upgraded = True
        head = self.run.file.read_text().partition("[source]")[0]
        self.run = changed(self.run, head + self._model.file().replace("NAME", self.run.pipeline.name))
        self.do("upgrade", "--yes")
        self._model.stale |= {*self._sender.closed, self._sender.now}

    def recount(self, blocks: list[int] | None = None, *, is_troubled: bool = True) -> None:
        closed = self._sender.closed
        blocks = blocks or closed[self._random.randrange(len(closed) - 1) :]
        between = ("--from", iso(blocks[0]), "--to", iso(blocks[-1] + BLOCK))
        (self.troubled if is_troubled else self.do)("recount", *between, "--reason", "a backfill", "--yes")
        self._model.stale -= {*blocks}
        self._taken_in |= {*blocks} if self._model.is_upgraded else set()

    def close(self) -> None:
        if doubled := self.doubled & self._model.stale:
            self.recount([*range(min(doubled), max(doubled) + 1, BLOCK)], is_troubled=False)
        name, first = f"p{len(self._statements)}", self._random.randrange(len(self._sender.old))
        blocks = self._sender.old[first:]
        between = ("--from", iso(blocks[0]), "--to", iso(blocks[-1] + BLOCK))
        accepted = [f"--accept={code}" for code in ("unsettled", "left_open", "lower_bound", "unaudited")]
        self.troubled("close", *between, "--name", name, *accepted)
        for aggregate in self._model.aggregates:
            answer = self._statements[name, aggregate] = self._query(aggregate, "--period", name)
            settled = {*blocks} - self._model.stale
            assert differences(self._model.rows(aggregate, settled), answer["rows"], settled) == []

    def explain(self) -> None:
        """The records that `explain` counts for a key are the model's."""
        closed = self._sender.closed
        between = ("--from", iso(closed[0]), "--to", iso(closed[-1] + BLOCK))
        answer = json.loads(self.do("explain", "hourly", "--key", "who=c1", *between, "--json"))
        rows = self._model.rows("hourly", {*closed})
        assert answer["verdict"] == "adds_up"
        assert answer["written"]["count"] == sum(row["count"] for key, row in rows.items() if key[1] == "c1")

    def plant(self) -> None:
        """Write an adjustment a second time."""
        topic = self.run.pipeline.topics.corrections
        message = next(message for message in self.run.read(topic) if b'"adjustment"' in message.value())
        producer = Producer(clients.properties(self.run.pipeline.kafka))
        producer.produce(topic, message.value(), message.key(), partition=message.partition())
        assert producer.flush(120) == 0

    def _query(self, aggregate: str, *arguments: str) -> Any:
        return json.loads(self.do("query", aggregate, *arguments, "--all", "--json"))

    def compare(self, *, has_marks: bool = True) -> None:
        """The view comes to equal the model in all closed blocks that need no recount, and periods are unchanged."""
        blocks, wrong = {*self._sender.closed} - self._model.stale, []

        def equal() -> bool:
            self._sender.tick()
            self.do("view", "--once")
            wrong.clear()
            for aggregate in self._model.aggregates:
                rows = self._query(aggregate, "--from", iso(self._sender.first))["rows"]
                wrong.extend(differences(self._model.rows(aggregate, blocks), rows, blocks))
                if not any(ms_of(row["end"]) == self._sender.now for row in rows):  # a recount would leave it out
                    wrong.append(f"the last block of {aggregate} is still open")
                wrong.extend(row for row in rows if not has_marks and {"lower_bound", "unsettled"} & row.keys())
            return not wrong

        wait_until(equal, 240, "the view to equal the model", 5, seen=lambda: wrong[:5])
        for (name, aggregate), answer in self._statements.items():
            assert self._query(aggregate, "--period", name) == answer


@contextmanager
def following(operator: Operator) -> Iterator[None]:
    """Run the continuous audit, which must find no difference but the copies that count until the next recount."""
    log = operator.run.file.with_name("follow.jsonl")
    line = operator.line("audit", "--follow", "--json", "--state", "follow")
    with log.open("w") as out, subprocess.Popen(line, cwd=log.parent, stdout=out) as process:
        try:
            yield
            assert process.poll() is None
        finally:
            process.kill()
    printed = [json.loads(text) for text in log.read_text().split("\n")[:-1]]
    assert printed
    for found in (difference for one in printed for difference in one["new_differences"]):
        print(f"audit --follow: {found}")
        assert DOUBLED in found["detail"] and block_of(ms_of(found["start"])) in operator.doubled, found


@pytest.mark.timeout(2_400)
@pytest.mark.parametrize("has_ids", [True, False], ids=["ids", "origins"])
def test_the_view_equals_the_model_after_any_sequence(make: Callable[..., Running], has_ids: bool) -> None:
    model = Model(has_ids)
    run = make(model.file(), partitions=PARTITIONS)
    sender = Sender(run, model)
    operator = Operator(run, model, sender)
    steps = random.Random(2 * SEED + has_ids).sample(STEPS, len(STEPS))
    print(f"seed {SEED}: {steps}")
    for _ in range(FIRST_BLOCKS):
        sender.advance()
    life_of(run).start(run.pipeline.jobs)
    operator.compare()

    with following(operator):
        with repeated(sender.trickle):
            for step in steps:
                getattr(operator, step)()
        operator.advance()
        operator.compare()
        if model.stale:
            operator.recount([*range(min(model.stale), max(model.stale) + 1, BLOCK)], is_troubled=False)
        operator.replay()
        operator.do("void", "--settle", "--yes")
        operator.compare()
        operator.explain()

        operator.recount(sender.closed, is_troubled=False)
        operator.do("view", "--rebuild", "--once")
        operator.compare(has_marks=False)
        report = json.loads(operator.do("audit", "--view", "--json"))

    accounts = ("results", "corrections", "filtered", "voided", "rejected", "duplicates", "open")
    for books in report["books"]:
        assert books["records_in"] == sum(books.get(account, 0) for account in accounts), books
    assert report["books"][0]["voided"] > 0

    operator.plant()
    done = operator.once("audit", "--json")
    assert done.returncode == 1
    assert [one for one in json.loads(done.stdout)["differences"] if one["kind"].startswith("adjustment")]
