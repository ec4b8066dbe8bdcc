"""One query of Flink SQL reads the published topic. Nobody tells it of a change, and its table equals `query`."""

import json
import os
import re
import signal
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack, contextmanager

import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from tests.real.life.test_rebuild import CLOSED, LATER, OPEN, event, wait_for_result
from tests.support.commands import COMMAND, run_command, run_for
from tests.support.postgres import PASSWORD, needs_postgres, running_postgres

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "time", unit = "rfc3339" }
event_id = "id"
idle_after = "5 s"
where = [{ field = "model", one_of = ["a"] }]

[checkpoint]
interval = "1 s"

[view]
store = "STORE"
password_env = "VIEW_PASSWORD"

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["tokens", { field = "price", type = "decimal", scale = 2 }]
window = "1 d"
running = "1 s"
publish = "NAME.daily"

[topics]
retention = "400 d"
"""


@contextmanager
def process(line, folder, **options):
    with subprocess.Popen(line, cwd=folder, start_new_session=True, **options) as started:
        try:
            yield started
        finally:
            os.killpg(started.pid, signal.SIGKILL)


def statement_of_the_guide(run):
    [statement] = re.findall(r"```sql\n(.*?);\n```", (PROJECT / "docs/guides/warehouse.md").read_text(), re.DOTALL)
    statement = statement.replace("usage.daily", run.pipeline.published["daily"])
    return statement.replace("localhost:9092", run.stack.bootstrap_servers)


@needs_postgres
def test_flink_sql_follows_late_events_a_void_a_recount_a_rebuild_and_a_killed_view(make, tmp_path, monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with running_postgres() as postgres, ExitStack() as processes:
        run, changes = make(PIPELINE.replace("STORE", postgres.url), partitions=1), tmp_path / "changes"
        view = [*COMMAND, "view", run.file.name, "--dir", str(run.stack.directory)]

        def send(*events):
            file = tmp_path / f"{events[0]['id']}.jsonl"
            file.write_text("".join(json.dumps({"price": "0.10"} | sent) + "\n" for sent in events))
            run_command(tmp_path, "send", run.file.name, file.name)

        def table():
            rows = Counter()
            for kind, *row in map(json.loads, re.findall(r"^\[.*\]$", changes.read_text(), re.MULTILINE)):
                rows[*row] += 1 if kind.startswith("+") else -1
            return sorted(rows.elements())

        def expect(*tokens):
            wait_until(lambda: [row[3] for row in table()] == [*tokens], 180, f"the totals {tokens}", seen=table)
            assert table() == sorted(
                (
                    row["key"]["customer"],
                    row["start"].replace("T", " ").removesuffix("Z"),
                    row["count"],
                    *row["sum"].values(),
                    bool(row.get("open")),
                    row["start"][:10],
                )
                for row in json.JSONDecoder().raw_decode(run_for(run, "query", "--open", "--json"))[0]["rows"]
            )

        send(event(CLOSED, 1, "a"), event(CLOSED, 400, "b"), event(OPEN, 20, "a"), event(LATER, 300, "a"))
        run_for(run, "topics", "--apply")
        [jar] = (PROJECT / "java/target/flink").glob("flink-sql-connector-kafka-*.jar")
        reader = [sys.executable, PROJECT / "tests/support/upsert_reader.py", jar, statement_of_the_guide(run)]
        processes.enter_context(process(reader, tmp_path, stdout=processes.enter_context(changes.open("w"))))
        run_for(run, "submit")
        with process(view, tmp_path):
            wait_for_result(run, OPEN)
            expect(1, 20, 300)
            send(event(CLOSED, 2, "a"))
        processes.enter_context(process(view, tmp_path))
        run_for(run, "void", "--id", f"{OPEN:%d}-20", "--reason", "a test", "--yes", "--wait", "0")
        expect(3, 300)

        run.file.write_text(run.file.read_text().replace('["a"]', '["a", "b"]'))
        run_for(run, "upgrade", "--yes")
        run_for(run, "recount", "--from", f"{CLOSED:%F}", "--to", f"{OPEN:%F}", "--reason", "a test", "--yes")
        expect(403, 300)

        text = run.file.read_text().replace('["a", "b"]', '["b"]')
        run.file.write_text(text.replace("\n", "\ngeneration = 2\n", 1))
        send(event(LATER, 5_000, "b"))
        run_for(run, "rebuild", "--reason", "a test", "--yes", "--accept", "fails_trial", "--accept", "takes_out")
        expect(400, 5_000)
        run_for(run, "audit", "--view")
