"""What `surecount topics` prints without a Kafka."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.terminal import invoke, refusal


def test_without_kafka_the_topics_follow_from_the_file(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("surecount.cluster.kafka.admin._FIRST_TIMEOUT_S", 0.05)
    monkeypatch.setattr("surecount.cluster.kafka.clients.TIMEOUT_S", 0.05)
    listed = json.loads(invoke("topics", shop, "--json", "--partitions", "6"))
    assert [(topic["name"], topic["partitions"]) for topic in listed if topic["on_demand"]] == [
        *((f"shop.{role}", 1) for role in ("journal", "periods", "recounts", "sent-files")),
        ("shop.outboxes", 2),
    ]
    listed = [topic for topic in listed if not topic["on_demand"]]
    assert [topic["name"] for topic in listed] == ["in", "shop.results", "shop.corrections", "shop.rejects"]
    assert {(topic["state"], topic["partitions"], topic["replicas"]) for topic in listed} == {("unknown", 6, None)}
    printed = invoke("topics", shop).splitlines()
    assert {"  max.message.bytes=67174400 *", "  message.timestamp.type=LogAppendTime"} <= set(printed)
    assert "no Kafka broker answers" in refusal("topics", shop, "--apply")


def test_sources_are_only_altered_with_apply(shop: Path) -> None:
    assert "--alter-sources needs --apply" in refusal("topics", shop, "--alter-sources")
