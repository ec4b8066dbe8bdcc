"""What `surecount explain` prints of an answer, and its exit code."""

from __future__ import annotations

import csv
import json
from typing import Any

import pytest
from typer.testing import CliRunner

from surecount.answers.explain.answer import describe
from surecount.cli import explain as command
from surecount.cli.main import app
from surecount.fates.records.events import Question
from tests.unit.answers.explain.world import HOUR, T0, World


def test_table_csv_json_and_exit_codes(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(ids=True)
    for event_id, amount in (("a", 10), ("a", 10), ("b", None)):
        world.send(0, id=event_id, customer="ada", ts=T0, amount=amount)
    world.close(T0 + HOUR)
    world.send(1, id="c", customer="ada", ts=T0 + 60_000, amount=5)
    question = Question("usage", T0, T0 + HOUR, {"customer": frozenset(["ada"])})

    def answer(**options: Any) -> dict[str, Any]:
        return describe(world.pipeline, question, world.trail().of_question(question), **options) | {"zone": "UTC"}

    monkeypatch.setattr(command, "_ask", lambda _, request, *__: answer(limit=request.limit, streams=request.streams))
    monkeypatch.setattr(command, "_ENCODED_AT_ONCE", 3)

    def run(*options: str) -> Any:
        return CliRunner().invoke(app, ["explain", "p.toml", "--from", "2026-01-01", "--to", "2026-01-02", *options])

    shown = run()
    assert (shown.exit_code, "duplicate (of raw:0:0)" in shown.stdout) == (0, True)
    rows = [*csv.DictReader(run("--csv").stdout.splitlines())]
    assert [(row["event_id"], row["account"], row["fields.amount"]) for row in rows] == [
        ("a", "result", "10"),
        ("a", "duplicate", "10"),
        ("b", "rejected", ""),
        ("c", "correction", "5"),
    ]
    assert json.loads(run("--json").stdout)["listed"]["sum"] == {"amount": 15}
    for limit in (1, 3, 4):
        assert run("--json", "--limit", str(limit)).stdout == json.dumps(answer(limit=limit), indent=2) + "\n"
    world.log.begins["p.clean", 0] = 1
    shown = run()
    assert (shown.exit_code, "Kafka has deleted the records of p.clean" in shown.stdout) == (1, True)
    question = Question("usage", T0, T0 + HOUR, {"customer": frozenset(["nobody"])})
    assert run("--json").stdout == json.dumps(answer(), indent=2) + "\n"
