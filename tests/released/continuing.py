"""Jobs continue from the kept checkpoints and backup of each release, on topics with the records that it wrote."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from functools import partial
from itertools import groupby, product
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.history.ledger import history
from surecount.model import config
from surecount.operate.lifecycle.life import Life
from tests.released.events import (
    APPENDED,
    BEFORE,
    CLOSING,
    FILE,
    LATE_AFTER,
    NEW,
    SCENARIOS,
    WAITING,
    Scenario,
    passed,
)
from tests.released.samples import kept_topic
from tests.released.scenario import PERIOD, WAIT_S
from tests.savepoints.make import count, produce
from tests.support.commands import run_command
from tests.support.pipelines import Running, keep_forever


@pytest.fixture
def shop(scenario: Scenario, stack: Stack, tmp_path: Path) -> Iterator[Running]:
    """The pipeline of the samples, with the kept records of its jobs at their offsets. It has no journal yet."""
    file = scenario.write_pipeline(tmp_path, stack.bootstrap_servers)
    run = Running(config.load(file), file, stack)
    topics.ensure_source(run.pipeline, 1)
    keep_forever(run.pipeline)
    topics.ensure_outputs(run.pipeline)
    kept = {file.stem for file in (scenario.folder / "topics").iterdir()}
    restore_records(run, scenario, sorted(kept - {*run.pipeline.journal_topics, run.pipeline.sent_files_topic}))
    yield run
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    for deleted in admin.delete_topics([*topics.existing(run.pipeline.kafka, sorted(kept))]).values():
        deleted.result(WAIT_S)
    wait_until(lambda: not kept & {*Admin(run.pipeline.kafka).metadata().topics}, WAIT_S, "the deletion")
    for job in run.pipeline.jobs:
        shutil.rmtree(stack.savepoints_dir / LEDGER / job.name, ignore_errors=True)


def restore_records(run: Running, scenario: Scenario, names: list[str]) -> None:
    """Write the kept records. Markers of transactions, and aborted records, fill the offsets between them."""
    properties = clients.properties(run.pipeline.kafka)
    plain, transactional = Producer(properties), Producer({**properties, "transactional.id": "samples"})
    transactional.init_transactions(WAIT_S)

    def send(producer: Producer, topic: str, rows: list[dict[str, Any]]) -> None:
        for row in rows:
            producer.produce(topic, row["value"], row["key"], 0, timestamp=row["timestamp"], headers=row["headers"])
        assert producer.flush(WAIT_S) == 0

    for topic in names:
        rows, end = kept_topic(scenario, topic)
        runs = [[row for _, row in same] for _, same in groupby(enumerate(rows), lambda at: at[1]["offset"] - at[0])]
        for records, following in zip(runs, [*(later[0]["offset"] for later in runs[1:]), end], strict=False):
            gap = following - records[-1]["offset"] - 1
            if gap != 1:
                send(plain, topic, records)
            if gap:
                transactional.begin_transaction()
                send(transactional, topic, records if gap == 1 else records[:1] * (gap - 1))
                (transactional.commit_transaction if gap == 1 else transactional.abort_transaction)(WAIT_S)
            wait_until(
                lambda topic=topic, end=following: topics.offsets(run.pipeline.kafka, [topic])[topic, 0][1] == end,
                WAIT_S, f"offset {following} of {topic}",
            )  # fmt: skip


def check_counts_on(run: Running, scenario: Scenario) -> None:
    """Send copies of earlier events and new ones, close the open windows, and check old and new outputs."""
    expected, seen, new = len(BEFORE), partial(passed, run.pipeline), [*WAITING, *APPENDED, *NEW]
    for copies, events in ((scenario.again, new), *(([], [event]) for event in CLOSING)):
        produce(run, [scenario.encode(event) for event in (*copies, *events)])
        expected += len(events)
        wait_until(lambda end=expected: seen() == end, WAIT_S, f"{expected} events to pass", 1, seen=seen)
    results = count(run, "shop.results")
    wait_until(lambda: results() == 3 * scenario.rows, WAIT_S, "the results of three minutes", 1, seen=results)
    # The journal knows the topics of another Kafka. Only the run ledger tells that the jobs have moved to these.
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
    late, counted = 1 + len(LATE_AFTER), len(scenario.counted([*BEFORE, *new]))
    assert {(books.results + books.corrections, books.voided) for books in report.books} == {
        (counted, len(scenario.voided))
    }
    assert {books.results for books in report.books} == {len(BEFORE) + len(new) - late}
    scenario.check_outputs(run.pipeline, [*BEFORE, *new])
    if scenario.has_running:

        def running() -> list[tuple[bytes, bytes | None]]:
            return [(message.key(), message.value()) for message in run.read("shop.running")]

        wait_until(lambda: scenario.has_running_totals(run.pipeline, running(), CLOSING), WAIT_S, "running totals", 1)
    if scenario.amends:
        assert PERIOD in run_command(run.file.parent, "periods", "verify", FILE)


def from_checkpoints(shop: Running, scenario: Scenario) -> None:
    kept = scenario.folder
    if scenario.amends:
        run_command(shop.file.parent, "journal", FILE, "--restore", str(kept / "backup"))
    shutil.copytree(kept / "checkpoints", shop.stack.checkpoints_dir, dirs_exist_ok=True)
    shutil.copytree(
        kept / "backup" / "savepoints" / LEDGER, shop.stack.savepoints_dir / LEDGER,
        ignore=shutil.ignore_patterns("*-stopped-*"), dirs_exist_ok=True,
    )  # fmt: skip
    life = Life(shop.pipeline, shop.file, shop.flink, shop.stack.flink_env())
    life.start(shop.pipeline.jobs, accepted=["topic_made_anew"])  # this is another Kafka
    assert all("/chk-" in life.ledger(job).runs()[-1].snapshot for job in shop.pipeline.jobs)
    check_counts_on(shop, scenario)


def from_backup(shop: Running, scenario: Scenario) -> None:
    """Recover it with another parallelism."""
    folder, text = shop.file.parent, shop.file.read_text()
    recover = ("recover", str(rescaled_backup(scenario, folder / "backup")), FILE, "--dir", str(shop.stack.directory))
    shop.file.write_text(f"{text}\n[state]\nbuckets = 8\n")
    refused = run_command(folder, *recover, "--dry-run", expect=1)
    assert "its state has 16 buckets" in refused and "can start" not in refused
    shop.file.write_text(text)
    assert "can start from the backup without loss" in run_command(folder, *recover, "--dry-run")
    assert not [*shop.stack.savepoints_dir.glob(f"{LEDGER}/shop.*/*.json")]
    assert "shop.aggregate runs as" in run_command(folder, *recover)
    for job in shop.pipeline.jobs:
        vertices = shop.flink.vertices(shop.flink.running(job.name).id)
        assert max(vertex["parallelism"] for vertex in vertices) == scenario.rescaled
    check_counts_on(shop, scenario)


def rescaled_backup(scenario: Scenario, target: Path) -> Path:
    """Copy the backup. ``recover`` takes the parallelism from its ledger, so there the copy has another one."""
    shutil.copytree(scenario.folder / "backup", target)
    for file in target.glob(f"savepoints/{LEDGER}/*/*-run-*.json"):
        run = json.loads(file.read_text())
        assert run["parallelism"] == scenario.parallelism != scenario.rescaled
        file.write_text(json.dumps({**run, "parallelism": scenario.rescaled}))
    return target


IN_CI = [(SCENARIOS[0], from_checkpoints), (SCENARIOS[-1], from_backup)]
"""The oldest and the newest scenario, each with the function that continues it."""
FURTHER = [pair for pair in product(SCENARIOS, [from_checkpoints, from_backup]) if pair not in IN_CI]


def name_of(parameter):
    """The id of a scenario or of a function, for pytest."""
    return getattr(parameter, "__name__", str(parameter))
