"""`surecount explain` beside running jobs."""

from __future__ import annotations

import csv
import json
from typing import Any

from confluent_kafka import TopicPartition

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.answers.explain.search import Steps, size
from surecount.answers.explain.trail import Trail
from surecount.audit.records.times import format_rfc3339
from surecount.client import Client
from surecount.cluster.kafka import clients, topics
from surecount.fates.records.events import Question
from tests.simulation.meter import JANUARY
from tests.simulation.owner import Owner

HOUR = 3_600_000
PIPELINE = """
[source]
topics = ["NAME.in"]
event_id = "id"
deduplicate = "ingest"
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
horizon = "10 d"
where = [{ field = "env", not_one_of = ["test"] }]

[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
max = ["amount"]
distinct = ["id"]
window = "1 h"

[checkpoint]
interval = "1 s"
"""


def test_the_records_of_a_window_have_their_accounts_and_add_up(simulate):
    run = simulate(PIPELINE)
    topic = run.pipeline.first_topic
    start = clock.now_ms() // HOUR * HOUR - 48 * HOUR
    since, until = format_rfc3339(start), format_rfc3339(start + HOUR)
    client = Client(run.file, directory=run.stack.directory, on_note=lambda _: None)

    def send(*events: dict[str, Any]) -> None:
        producer = clients.producer(clients.properties(run.pipeline.kafka))
        for event in events:
            producer.produce(topic, json.dumps({"customer": "ada", "ts": start} | event))
        assert producer.flush(120) == 0

    def explained(**accounts: int) -> dict[str, Any]:
        answers: list[dict[str, Any]] = []

        def has_accounts() -> bool:
            answers.append(client.explain(key={"customer": "ada"}, since=since, until=until))
            assert answers[-1]["verdict"] != "differs", answers[-1]
            return bool(answers[-1]["accounts"] == accounts)

        wait_until(has_accounts, 180, f"the accounts {accounts}", seen=lambda: answers[-1], poll_s=1)
        return answers[-1]

    send({"id": "a", "amount": 10}, {"id": "b", "amount": 3}, {"id": "a", "amount": 10}, {"id": "c", "amount": "x"})
    send({"id": "d", "amount": 7, "env": "test"}, {"id": "e", "amount": 1, "ts": None})
    send(*({"id": f"n{n}", "customer": "bob", "amount": n, "ts": start + HOUR + n * 20_000} for n in range(5_000)))
    run.submit()
    assert run.cluster.settle()
    explained(result=2, duplicate=1, rejected=1, filtered=1)
    send({"id": "f", "amount": 5})
    answer = explained(result=2, correction=1, duplicate=1, rejected=1, filtered=1)

    totals = {"count": 3, "sum": {"amount": 18}, "max": {"amount": 10}, "distinct": {"id": 3}}
    assert (answer["verdict"], answer["written"], answer["listed"]) == ("adds_up", totals, totals)
    assert [(one["offset"], one["account"], one["detail"].partition(": ")[0]) for one in answer["records"]] == [
        (0, "result", ""),
        (1, "result", ""),
        (2, "duplicate", f"of {topic}:0:0"),
        (3, "rejected", "mistyped_field"),
        (4, "filtered", ""),
        (5_006, "correction", "late"),
    ]
    assert answer["records"][0]["value"] == {"customer": "ada", "ts": start, "id": "a", "amount": 10}
    assert answer["unreadable"] == 1

    with Trail(run.pipeline, steps=Steps(leaf=100, whole=100)) as trail:
        proof = trail.of_question(Question("usage", start + 10 * HOUR, start + 11 * HOUR))
    assert (proof.verdict, proof.balance.listed.count) == ("adds_up", 180)
    assert size({(topic, 0): proof.read[topic, 0]}) < 2_000

    asked = ("usage", "--key", "customer=ada", "--from", since, "--to", until)
    shown = run.command("explain", *asked)
    assert f"duplicate (of {topic}:0:0)" in shown
    assert "the records add up" in shown
    rows = [*csv.DictReader(run.command("explain", *asked, "--csv", "--limit", "2").splitlines()[:3])]
    assert [(row["event_id"], row["fields.amount"]) for row in rows] == [("a", "10"), ("b", "3")]

    clean, admin = run.pipeline.topics.clean, clients.admin(clients.properties(run.pipeline.kafka))
    client.stop()
    ends = {(topic, 0): 100} | {at: end for at, (_, end) in topics.offsets(run.pipeline.kafka, [clean]).items()}
    for deleted in admin.delete_records([TopicPartition(*at, end) for at, end in ends.items()]).values():
        deleted.result(120)
    answer = client.explain(key={"customer": "ada"}, since=since, until=until)
    assert (answer["verdict"], answer["written"]) == ("deleted", totals)
    assert answer["deleted"] == [{"topic": clean, "partition": 0, "before": ends[clean, 0]}]
    shown = run.command("explain", *asked, expect=1)
    assert f"Kafka has deleted the records of {clean}" in shown
    assert f"the records of {topic} until about 20" in shown


def test_a_recount_still_decides_the_accounts_when_other_records_are_deleted(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-01-10")
    owner.send(20, env="eu")
    owner.upgrade('["live"]', '["live", "eu"]')
    owner.skip_to("2025-02-03")
    owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    for deleted in clients.admin(owner.kafka).delete_records([TopicPartition("shop.in", 0, 1)]).values():
        deleted.result(120)

    answer = owner.ask("explain", "monthly", "--key", "customer=ada", *JANUARY, expect=1)
    assert answer["verdict"] == "deleted"
    assert "until about 2025-01-10" in answer["summary"]
    assert [(one["account"], one["detail"]) for one in answer["records"]] == [
        ("correction", "taken in by recount-1: a test")
    ]
