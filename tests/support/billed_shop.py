"""A pipeline with closed periods. The test stands in for the aggregate job: it writes outputs and commits offsets."""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import TopicPartition as ClientPartition
from typer.testing import CliRunner

from surecount.cli import console
from surecount.cli.main import app
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.pipelines import keep_forever

PIPELINE = """
name = "NAME"
[kafka]
bootstrap_servers = "SERVERS"
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
max = ["amount"]
window = "1 h"
"""
BEGIN = datetime(2025, 11, 1, tzinfo=UTC)
DAY = ("--from", "2025-11-01", "--to", "2025-11-02", "--name", "day", "--accept", "no_ledger")
"""The stand-in keeps no run ledger."""
QUESTIONS = (("--json",), ("--csv",), ("--key", "customer=ada", "--group-by", "day", "--json"))
_numbers = count()


class Shop:
    """A pipeline, its commands, and a stand-in for its job."""

    def __init__(self, servers: str, folder: Path) -> None:
        name = f"billed{next(_numbers)}"
        self.file = folder / "shop.toml"
        self.file.write_text(PIPELINE.replace("NAME", name).replace("SERVERS", servers))
        self.pipeline = config.load(self.file)
        topics.ensure_source(self.pipeline, 1)
        keep_forever(self.pipeline)
        topics.ensure_outputs(self.pipeline)
        self.source, self._sent = f"{name}.in", 0
        self._properties = clients.properties(self.pipeline.kafka)
        self._producer = clients.producer(self._properties)

    def count(self, customer: str, hour: int, amounts: Sequence[int], *, late: bool = False, error: int = 0) -> None:
        """Send the events of a key and window, write their output, and commit them as read."""
        start = BEGIN + timedelta(hours=hour)
        for amount in amounts:
            event = {"customer": customer, "amount": amount, "ts": int(start.timestamp()) * 1000}
            self._producer.produce(self.source, json.dumps(event).encode())
        key = {"aggregate": "usage", "key": {"customer": customer}, "start": f"{start:%FT%TZ}"}
        value = key | {"end": f"{start + timedelta(hours=1):%FT%TZ}", "count": len(amounts)}
        value |= {"sum": {"amount": sum(amounts) + error}, "max": {"amount": max(amounts)}}
        value |= {"late_by_ms": 5} if late else {}
        topic = self.pipeline.topics.corrections if late else self.pipeline.topics.results
        self._producer.produce(topic, *(json.dumps(one, separators=(",", ":")).encode() for one in (value, key)), 0)
        assert not self._producer.flush(60)
        self._sent += len(amounts)
        consumer_groups.commit(
            self.pipeline.kafka, self.pipeline.aggregate_job.group_id, {(self.source, 0): self._sent}
        )

    def count_a_day(self) -> None:
        """Five events of 41 in the day, one of them late, and one of the next day, whose result closes it."""
        self.count("ada", 0, [10, 20])
        self.count("=bob", 0, [7])
        self.count("ada", 5, [1])
        self.count("ada", 0, [3], late=True)
        self.count("ada", 24, [100])

    def run(self, command: str, *arguments: str, expect: int = 0) -> str:
        """Run a command. Returns its standard output, or its error."""
        done = CliRunner().invoke(app, [*command.split(), str(self.file), *arguments])
        if isinstance(done.exception, SurecountError):
            assert done.exception.exit_code == expect, done.exception
            return str(done.exception)
        if not isinstance(done.exception, SystemExit | None):
            raise done.exception
        assert done.exit_code == expect, done.output
        return done.stdout

    def json(self, command: str, *arguments: str, expect: int = 0) -> Any:
        return json.loads(self.run(command, *arguments, "--json", expect=expect))

    def answers(self) -> list[str]:
        return [self.run("query", "--period", "day", *question) for question in QUESTIONS]

    def expire(self, *names: str) -> None:
        """Delete all records of topics, as retention does."""
        ends = [ClientPartition(*at, end) for at, (_, end) in topics.offsets(self.pipeline.kafka, names).items()]
        admin = clients.admin(self._properties)
        for deleted in admin.delete_records(ends).values():
            deleted.result(60)


def enter(folder: Path, patch: pytest.MonkeyPatch) -> None:
    """Let commands run in a folder, without a stack, on a wide terminal."""
    for shown in (console.out, console.err):
        patch.setattr(shown, "width", 200)
    patch.chdir(folder)
    patch.delenv("SURECOUNT_DIR", raising=False)
