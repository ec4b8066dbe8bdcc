"""`surecount deploy` on a real stack: a first run, a change that the state takes, and one that it cannot take."""

import json
from datetime import UTC, datetime

from tests.support.commands import run_command, run_for

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "time", unit = "rfc3339" }
event_id = "id"
idle_after = "5 s"
where = [{ field = "model", one_of = ["a"] }]

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["tokens"]
window = "1 month"
"""


def test_each_change_is_one_deploy(make):
    run = make(PIPELINE, partitions=1)

    def deploy(old="", new=""):
        run.file.write_text(run.file.read_text().replace(old, new))
        return json.JSONDecoder().raw_decode(run_for(run, "deploy", "--yes", "--json"))[0]

    now = f"{datetime.now(UTC):%FT%TZ}"
    file = run.file.with_name("events.jsonl")
    events = [{"id": model, "time": now, "customer": "ada", "model": model, "tokens": 40} for model in "ab"]
    file.write_text("".join(json.dumps(event) + "\n" for event in events))
    run_command(file.parent, "send", run.file.name, file.name)
    assert deploy()["plan"]["steps"] == ["submit"]

    done = deploy('["a"]', '["a", "b"]')
    assert done["plan"]["steps"] == ["upgrade", "recount"]
    assert [recount["adjustments"] for recount in done["recounts"]] == [1]
    assert not deploy()["changed"]

    assert deploy('["customer"]', '["customer", "model"]')["generation"] == 2
    assert "books balance" in run_for(run, "audit")
    assert ".g2.aggregate stopped" in run_for(run, "stop")
