"""A past day that is recounted, voided, explained and closed, on a real stack or in the simulation."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from surecount._util.waiting import wait_until
from surecount.engine.fields.times import to_rfc3339
from tests.support.past_days import DAY, HOUR, WAIT_S, bounds, day, outputs, wait_for
from tests.support.pipelines import Running, life_of

PIPELINE = """
[checkpoint]
interval = "2 s"

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 h"
sum = ["amount"]
max = ["amount"]

[source]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
horizon = "1 h"
remember = "1 h"
idle_after = "5 s"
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


def pipeline_in(folder: Path, source: str) -> str:
    """Write the schemas and the transform. Returns a pipeline with these further settings of its source."""
    for name, text in FILES.items():
        (folder / name).write_text(text)
    return PIPELINE + source.replace("HERE", str(folder))


@dataclass
class AmendedDay:
    """``command`` runs a command for the pipeline, and returns its output. A record makes so many ``events``."""

    run: Running
    command: Callable[..., str]
    send_options: tuple[str, ...] = ()
    events: int = 1
    begin: int = field(default_factory=lambda: day(3))

    @property
    def recount_arguments(self) -> tuple[str, ...]:
        return *bounds(self.begin, self.begin + DAY), "--yes"

    def miss_an_event(self) -> None:
        """Start the jobs. When the day is closed, send a copy and a new event, which are too old."""
        run, at = self.run, self.begin + HOUR
        self._send(("e1", at, 10), ("wrong", at, 70), ("later", self.begin + 2 * DAY, 2))
        life_of(run).start(run.pipeline.jobs)
        self._wait_for(80)
        self._send(("e1", at, 10), ("missed", at + 1, 5))
        wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 2, WAIT_S, "two records beyond the horizon")

    def recount(self, *options: str) -> None:
        assert "recount-1: wrote 1 adjustment" in self.command("recount", *self.recount_arguments, *options)
        self._wait_for(85)
        [adjustment] = outputs(self.run, self.run.pipeline.topics.corrections)
        assert (adjustment["count"], adjustment["sum"]) == (self.events, {"amount": 5})

    def void_explain_and_close(self) -> None:
        between = "--from", to_rfc3339(self.begin), "--to", to_rfc3339(self.begin + DAY)
        self.command("void", "--id", "wrong", "--reason", "a test event", "--yes")
        self._wait_for(15)
        explained = self._answer("explain", "--key", "customer=ada", *between)
        assert explained["verdict"] == "adds_up"
        assert explained["accounts"] == dict.fromkeys(("result", "correction", "rejected", "voided"), self.events)
        self.command("close", *between, "--name", "day")
        [row] = self._answer("query", "--period", "day")["rows"]
        assert (row["count"], row["sum"]) == (2 * self.events, {"amount": 15})
        assert row["max"] == {"amount": 10 // self.events}
        assert "books balance" in self.command("audit")

    def replay_a_differing_copy(self) -> None:
        """Of two copies, the one that a replay has sent counts, also for a recount."""
        run, at = self.run, self.begin + HOUR
        self._send(("replayed", at + 9, 100), ("replayed", at, 200))
        wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 4, WAIT_S, "two more rejects")
        summary = self._answer("rejects replay", "--reason", "beyond_horizon")
        assert (summary["duplicates"], summary["warnings"]) == (3, [])
        self._wait_for(115)
        recounted = self._answer("recount", *self.recount_arguments)
        assert (recounted["records"]["differing"], recounted["adjustments"]) == (1, 0)
        assert "books balance" in self.command("audit")

    def _send(self, *events: tuple[str, int, int]) -> None:
        amount = "whole" if self.events > 1 else "amount"
        lines = [json.dumps({"id": name, "ts": at, "customer": "ada", amount: value}) for name, at, value in events]
        file = self.run.file.with_name(f"{events[-1][0]}.jsonl")
        file.write_text("\n".join(lines))
        self.command("send", file.name, *self.send_options)

    def _wait_for(self, amount: int) -> None:
        wait_for(self.run, self.begin, self.begin + DAY, usage=amount)

    def _answer(self, *arguments: str) -> Any:
        return json.JSONDecoder().raw_decode(self.command(*arguments, "--json"))[0]
