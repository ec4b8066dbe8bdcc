"""A run keeps the rule that reads abbreviations: its job, its audit and its next start agree."""

import json

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "time", format = "%Y-%m-%d %H:%M %Z", zone = "America/New_York" }

[[aggregate]]
name = "hourly"
key = []
sum = ["kwh"]
window = "1 h"
"""


def test_the_audit_of_a_restarted_job_reads_abbreviations(simulate):
    run = simulate(PIPELINE, partitions=1)
    for time, kwh in (("2023-11-05 01:30 EDT", 7), ("2023-11-05 01:30 EST", 300), ("2023-11-06 12:00 EST", 1)):
        run.produce("shop.in", json.dumps({"time": time, "kwh": kwh}), partition=0)
    run.command("submit")
    run.command("stop")
    run.command("start")
    report = json.loads(run.command("audit", "--json"))
    assert report["balanced"] and not report["rejected_by_reason"]
    rows = [json.loads(message.value()) for message in run.read(run.pipeline.topics.results)]
    assert {row["start"][11:13]: row["sum"]["kwh"] for row in rows}.items() >= {"05": 7, "06": 300}.items()
