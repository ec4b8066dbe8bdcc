"""Jobs continue from the kept checkpoints and the kept backup of 0.1.0, on topics with the records that it wrote."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from surecount import config
from surecount.audit import audit
from surecount.flink.run_ledger import LEDGER
from surecount.kafka import clients, topics
from surecount.kafka.admin import Admin
from surecount.local.stack import Stack
from surecount.ops.life import Life
from surecount.waiting import wait_until
from tests.released.checkout import KEPT
from tests.released.samples import kept_topic
from tests.released.scenario import BEFORE, CLOSING, COPIES, FILE, NEW, POSTED, WAIT_S, write_pipeline
from tests.savepoints.make import count, produce
from tests.savepoints.records import encode
from tests.support.commands import run_command
from tests.support.pipelines import Running, keep_forever

pytestmark = pytest.mark.long

TOPICS = sorted(file.stem for file in (KEPT / "topics").iterdir())


@pytest.fixture
def shop(stack: Stack, tmp_path: Path) -> Iterator[Running]:
    """The pipeline of the samples, with the kept records at their offsets."""
    file = write_pipeline(tmp_path, stack.bootstrap_servers)
    run = Running(config.load(file), file, stack)
    topics.ensure_source(run.pipeline, 1)
    keep_forever(run.pipeline)
    topics.ensure_outputs(run.pipeline)
    restore_records(run)
    yield run
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    for deleted in admin.delete_topics(TOPICS).values():
        deleted.result(WAIT_S)
    wait_until(lambda: not {*TOPICS} & {*Admin(run.pipeline.kafka).metadata().topics}, WAIT_S, "the deletion")
    for job in run.pipeline.jobs:
        shutil.rmtree(stack.savepoints_dir / LEDGER / job.name, ignore_errors=True)


def restore_records(run: Running) -> None:
    """Write the kept records. Markers of transactions, and aborted records, fill the offsets between them."""
    properties = clients.properties(run.pipeline.kafka)
    plain, transactional = Producer(properties), Producer({**properties, "transactional.id": "samples"})
    transactional.init_transactions(WAIT_S)

    def send(producer: Producer, topic: str, rows: list[dict[str, Any]]) -> None:
        for row in rows:
            producer.produce(topic, row["value"], row["key"], 0, timestamp=row["timestamp"], headers=row["headers"])
        assert producer.flush(WAIT_S) == 0

    for topic in TOPICS:
        rows, end = kept_topic(topic)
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


def check_counts_on(run: Running) -> None:
    """Send copies of earlier events and new ones, close the open windows, and audit old and new records."""
    expected, clean = len(BEFORE), count(run, "shop.clean")
    for copies, events in ((POSTED[1], NEW), *(([], [event]) for event in CLOSING)):
        produce(run, [encode(event) for event in (*copies, *events)])
        expected += len(events)
        wait_until(lambda end=expected: clean() == end, WAIT_S, f"{expected} clean records", 1, seen=clean)
    results = count(run, "shop.results")
    wait_until(lambda: results() == 18, WAIT_S, "the results of three minutes", 1, seen=results)
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
    [books] = report.books
    assert (books.results, books.corrections) == (len(BEFORE) + len(NEW) - 2, 2)
    assert len(run.read("shop.duplicates")) == len(COPIES) + len(POSTED[1])


def test_jobs_continue_from_checkpoints(shop: Running, no_jobs_left: None) -> None:  # noqa: ARG001  # ends first
    shutil.copytree(KEPT / "checkpoints", shop.stack.checkpoints_dir, dirs_exist_ok=True)
    shutil.copytree(
        KEPT / "backup" / "savepoints" / LEDGER, shop.stack.savepoints_dir / LEDGER,
        ignore=shutil.ignore_patterns("*-stopped-*"), dirs_exist_ok=True,
    )  # fmt: skip
    life = Life(shop.pipeline, shop.file, shop.flink, shop.stack.flink_env())
    life.start(shop.pipeline.jobs, accepted=["topic_made_anew"])  # this is another Kafka
    assert all("/chk-" in life.ledger(job).runs()[-1].snapshot for job in shop.pipeline.jobs)
    check_counts_on(shop)


def test_the_backup_is_recovered_and_a_dry_run_tells(shop: Running, no_jobs_left: None) -> None:  # noqa: ARG001
    folder, text = shop.file.parent, shop.file.read_text()
    recover = ("recover", str(KEPT / "backup"), FILE, "--dir", str(shop.stack.directory))
    shop.file.write_text(f"{text}\n[state]\nbuckets = 8\n")
    refused = run_command(folder, *recover, "--dry-run", expect=1)
    assert "its state has 16 buckets" in refused and "can start" not in refused
    shop.file.write_text(text)
    assert "can start from the backup without loss" in run_command(folder, *recover, "--dry-run")
    assert not [*shop.stack.savepoints_dir.glob(f"{LEDGER}/shop.*/*.json")]
    assert "shop.aggregate runs as" in run_command(folder, *recover)
    check_counts_on(shop)
