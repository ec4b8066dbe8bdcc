"""A month in Berlin outlives its records and an update of tzdata, and the continuous audit proves it."""

from __future__ import annotations

import json

from surecount._util.clock import now_ms
from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink import zone_rules
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.history.ledger import history
from surecount.model.config.zones import tzdata_version
from surecount.operate import doctor
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.findings import examine
from surecount.operate.lifecycle.upgrade import Upgrade
from tests.support.calendar_model import ms
from tests.support.other_tzdata import installed, write_tzdata
from tests.support.pipelines import life_of, results, send, wait_for_checkpoint

MONTHS = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"

[[aggregate]]
name = "months"
key = ["customer"]
sum = ["amount"]
max = ["ts"]
distinct = ["country"]
window = "1 month"
zone = "Europe/Berlin"

[checkpoint]
interval = "1 s"
"""
TIMEOUT_S = 240


def test_a_month_outlives_its_records_and_its_tzdata(simulate, tmp_path, monkeypatch):
    run = simulate(MONTHS)
    run.world.advance(ms("2025-06-01T00:00Z") - run.world.now_ms)
    kafka, source = run.pipeline.kafka, (run.pipeline.source.topics[0], 0)
    Admin(kafka).alter(source[0], "retention.ms", str(7 * 86_400_000))

    def sent(*records: tuple[int, str]) -> int:
        for number, time in records:
            send(run, number, ms(time))
        return topics.offsets(kafka, [source[0]])[source][1]

    sent((1, "1970-01-01T00:00:01Z"), (2, "2024-12-31T22:59:59.999Z"))
    end = sent((10, "2024-12-31T23:00Z"), (10, "2025-01-10T00:00Z"))
    run.submit()
    wait_for_checkpoint(run, end)
    wait_until(lambda: len(results(run)) == 2, TIMEOUT_S, "the results before January")
    assert run.follow()[-1]["windows_judged"] == 2

    # January is open, and Kafka deletes all its records.
    run.delete_before(source[0], end)
    assert topics.offsets(kafka, [source[0]])[source] == (end, end)
    facts = doctor.gather(run.pipeline, run.flink, run.stack.flink_env(), costly=False)
    rows = examine([check for check in CHECKS if check.id in ("window_retention", "time_zones")], facts)
    assert [row.state for row in rows] == ["warn", "ok"], rows

    # Only the upgrade has the new tzdata. To see the new rules at work, it takes it to be January 2025.
    monkeypatch.setattr(zone_rules, "_KAFKA_AHEAD_MS", ms("2025-01-20T00:00Z") - now_ms())
    with installed(write_tzdata(tmp_path, "2999a")):
        upgrade = Upgrade(run.pipeline, run.file, run.flink, run.stack.flink_env())
        (plan,) = upgrade.plans([run.job])
        assert "new rules for Europe/Berlin, which apply from 2025-01-31T23:00:00Z" in plan.changes[0]
        upgrade.run([plan], within_s=TIMEOUT_S)
    runs = life_of(run).ledger(run.job).runs()
    assert [one.versions["tzdata"] for one in runs] == [tzdata_version(), "2999a"]

    sent((3, "2025-01-31T22:59:59.999Z"), (4, "2025-02-28T18:14:59.999Z"), (5, "2025-02-28T18:15Z"))
    sent((1, "2025-04-10T00:00Z"))
    wait_until(lambda: len(results(run)) == 5, TIMEOUT_S, "the results up to March")
    assert sorted((row["start"], row["end"], row["count"], row.get("partial")) for row in results(run)) == [
        ("1969-12-31T23:00:00Z", "1970-01-31T23:00:00Z", 1, None),
        ("2024-11-30T23:00:00Z", "2024-12-31T23:00:00Z", 2, None),
        ("2024-12-31T23:00:00Z", "2025-01-31T23:00:00Z", 23, None),
        ("2025-01-31T23:00:00Z", "2025-02-28T18:15:00Z", 4, None),
        ("2025-02-28T18:15:00Z", "2025-03-31T18:15:00Z", 5, None),
    ]
    # By the new rules, this late record would be of January.
    wait_for_checkpoint(run, sent((1, "2024-12-31T20:00Z")))
    (late,) = wait_until(lambda: run.read(run.pipeline.topics.corrections), TIMEOUT_S, "the correction")
    assert json.loads(late.value())["start"] == "2024-11-30T23:00:00Z"

    lines = run.follow()
    assert (lines[-1]["windows_judged"], lines[-1]["difference_count"], lines[-1]["windows_not_judged"]) == (5, 0, 0)
    assert not [line for line in lines if line["notes"]]

    report = audit(run.pipeline, history=history(run.pipeline, run.flink), timeout_s=TIMEOUT_S)
    assert not report.differences, report.summary()
    assert report.summary().endswith("3 windows are unproven"), report.summary()
    assert "3 windows, the last one from 2024-12-31T23:00:00Z" in report.unproven()[0]
