"""Closed periods on a real broker: kills, two commands at once, an export, and HTTP. The simulation has the rules."""

from __future__ import annotations

import hashlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

import surecount as sc
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.stack import Stack
from surecount.history.journal import parts
from surecount.history.journal import topics as journal_topics
from surecount.history.journal.reading import read_journal
from surecount.model import config
from tests.support.billed_shop import DAY, Shop, enter
from tests.support.commands import COMMAND
from tests.support.filled_view import get, served
from tests.support.pipelines import read_committed

pytestmark = pytest.mark.release


@pytest.fixture
def shop(broker: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    monkeypatch.setenv("PYTHONPATH", str(Path.cwd()))
    enter(tmp_path, monkeypatch)
    return Shop(broker.bootstrap_servers, tmp_path)


def test_killed_and_simultaneous_commands_leave_one_period(shop: Shop) -> None:
    shop.count_a_day()
    for step in ("writing the entry", "committing"):
        killed = [sys.executable, "-m", "tests.support.killed", step, "close", str(shop.file), *DAY]
        done = subprocess.run(killed, capture_output=True, text=True, check=False, env=os.environ)
        assert done.returncode == -signal.SIGKILL, done.stderr
        assert not read_journal(shop.pipeline).entries
    command = [*COMMAND, "close", str(shop.file), *DAY, "--json"]
    both = [subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) for _ in range(2)]
    outputs = [process.communicate(timeout=600) for process in both]
    assert [process.returncode for process in both] == [0, 0], outputs
    [entry] = wait_until(lambda: read_journal(shop.pipeline).periods, 60, "the entry").values()
    assert len(read_journal(shop.pipeline).entries) == 1
    assert {json.loads(output)["digest"] for output, _ in outputs} == {entry.digest}
    assert len(read_committed(shop.pipeline, shop.pipeline.journal_topics.periods)) >= 3
    assert shop.json("periods verify")["valid"]


def test_an_export_is_checked_against_its_digest(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(parts, "PART_BYTES", 100)
    shop.count_a_day()
    closed = sc.Client(shop.file).close("day", since="2025-11-01", until="2025-11-02", accept=["no_ledger"]).entry
    assert closed.parts["count"] > 10
    shop.run("periods export", "day", "--output", "day.jsonl")
    text = Path("day.jsonl").read_bytes()
    assert hashlib.sha256(text).hexdigest() == closed.digest
    assert "its 3 rows add up" in shop.run("periods verify", "day.jsonl")
    assert "Z,'=bob,1,0,7,7,\n" in shop.run("periods export", "day", "--csv")
    assert closed.digest in shop.run("periods show", "day")
    assert closed.digest[:12] in shop.run("periods list")

    Path("day.jsonl").write_bytes(text.replace(b'"amount":41', b'"amount":42').replace(b'"amount":7', b'"amount":8'))
    assert "but the journal has" in shop.run("periods verify", "day.jsonl", expect=1)
    assert not sc.Client(shop.file).verify_period("day.jsonl").is_valid

    # A recovery copies the topic to other offsets, and makes the positions meaningless.
    names = shop.pipeline.journal_topics.periods, shop.pipeline.topics.corrections
    records, frozen = read_committed(shop.pipeline, names[0]), shop.answers()
    assert records.pop().key() == b"receipt"
    admin = AdminClient(clients.properties(shop.pipeline.kafka))
    for deleted in admin.delete_topics([*names]).values():
        deleted.result(60)
    wait_until(lambda: not topics.ids_of(shop.pipeline.kafka, names), 60, "the topics to be deleted")
    topics.ensure_outputs(shop.pipeline)
    journal_topics.ensure(shop.pipeline, names[:1])
    producer = Producer(clients.properties(shop.pipeline.kafka))
    for record in [records[3], *records[:-1]]:
        producer.produce(names[0], record.value(), record.key())
    assert not producer.flush(60)
    assert f"lacks part {len(records)} of" in shop.run("query", "--period", "day", expect=1)
    assert "lacks part" in shop.run("periods verify", expect=1)
    producer.produce(names[0], records[-1].value(), records[-1].key())
    assert not producer.flush(60)
    assert shop.answers() == frozen
    with served(config.load(shop.file)) as url:
        assert get(f"{url}/v1/usage?period=day&key=customer=ada&group_by=day").json() == json.loads(frozen[2])
        assert get(f"{url}/v1/usage/csv?period=day").text == frozen[1]
    assert "another topic" in shop.json("query", "--period", "day", "--adjustments", expect=1)["notes"][0]
