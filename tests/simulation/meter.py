"""A monthly meter in the simulation, for tests that tell one story. Its year begins on 2025-01-01."""

from __future__ import annotations

import json
from collections.abc import Callable
from itertools import count
from typing import Any

from tests.simulation.histories.rules import DAY, ms_of
from tests.simulation.pipelines import Simulated

JANUARY = ("--from", "2025-01-01", "--to", "2025-02-01")
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
horizon = "3 d"
where = [{ field = "env", one_of = ["live"] }]

[view]
store = "sqlite:///shop.db"

[checkpoint]
interval = "10 s"

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["amount"]
window = "1 d"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["amount"]
max = ["amount"]
window = "1 month"
"""
BEHIND_INGEST = 'deduplicate = "ingest"'
FORGETS = 'remember = "3 d"'
"""Ids are kept only for the horizon, so older records are rejected."""


class Meter:
    """Its jobs run. With ``is_followed``, the view and the continuous audit read before Kafka deletes.

    Without ``topics.retention``, its Kafka keeps records for only a week.
    ``more`` has further tables of its file, and ``source`` further settings of its source.
    """

    def __init__(
        self, simulate: Callable[[str], Simulated], more: str = "", *, source: str = "", is_followed: bool = False
    ) -> None:
        text = PIPELINE.replace("[source]", f"[source]\n{source}") if source else PIPELINE
        self.run, self._is_followed, self._numbers = simulate(text + more), is_followed, count()
        self.command, self.kafka = self.run.command, self.run.pipeline.kafka
        self.command("submit")
        if self.run.pipeline.topics.retention is None:
            self.keep(7, *(name for name, days in self.kept_days().items() if days > 7))

    def send(self, amount: int, at: str = "", **fields: object) -> str:
        """Send an event of ada, by default of now, and return its id."""
        ms = ms_of(f"{at}T12:00:00Z") if at else self.run.world.now_ms
        event = {"id": f"e{next(self._numbers)}", "ts": ms, "customer": "ada", "env": "live", "amount": amount} | fields
        self.run.produce(self.run.pipeline.first_topic, json.dumps(event))
        assert self.run.cluster.settle()
        return str(event["id"])

    def live_until(self, date: str) -> None:
        """Let time pass until noon, with an event of another customer and Kafka's deletion every three days."""
        world, until = self.run.world, ms_of(f"{date}T12:00:00Z")
        while world.now_ms < until:
            world.advance(min(3 * DAY, until - world.now_ms))
            self.send(0, customer="clock")
            if self._is_followed:
                self.command("view", "--once")
                assert self.follow() == []
            world.kafka.apply_retention()

    def follow(self) -> list[dict[str, Any]]:
        """Run the continuous audit for a while, and return its new differences."""
        done = self.run.attempt("audit", "--follow", "--json", "--state", "follow", kill_after_ms=90_000)
        for lock in self.run.world.folder.glob("follow/*.lock"):
            lock.unlink()
        assert done.killed, done.err
        return [one for line in done.out.splitlines() for one in json.loads(line)["new_differences"]]

    def ask(self, command: str, *arguments: object, expect: int = 0) -> Any:
        done = self.run.attempt(command, *arguments, "--json")
        assert done.code == expect, done.out + done.err
        return json.loads(done.out)

    def refusal(self, command: str, *arguments: object) -> str:
        return " ".join(self.command(command, *arguments, expect=1).split())

    def close(self, *arguments: object) -> Any:
        """Close January, and return its summary."""
        return self.ask("close", *JANUARY, "--name", "jan", *arguments)

    def upgrade(self, old: str, new: str) -> None:
        self.run.file.write_text(self.run.file.read_text().replace(old, new))
        self.command("upgrade", "--yes")

    def keep(self, days: int, *names: str) -> None:
        """Set the retention of some of the pipeline's topics."""
        for name in names:
            self.run.world.kafka.topics[f"shop.{name}"].own["retention.ms"] = str(days * DAY)

    def kept_days(self) -> dict[str, int]:
        """The retention of all topics; -1 is forever."""
        known = self.run.world.kafka.topics
        return {name[5:]: int(known[name].setting("retention.ms")) // DAY for name in known}
