"""The replay topic shows which rejects were replayed, when Kafka has forgotten it."""

from __future__ import annotations

import tracemalloc
from dataclasses import replace
from types import SimpleNamespace

import pytest

from surecount.errors import SurecountError
from surecount.fates.rejects import replay_evidence
from surecount.fates.rejects.replay_evidence import Evidence
from surecount.model.config import parse
from tests.support.rejects import reject

AGGREGATE = [{"name": "a", "key": ["k"], "window": "1 min"}]
SHOP = parse(
    {"name": "shop", "source": {"topics": ["raw"], "event_id": "id", "deduplicate": "ingest"}, "aggregate": AGGREGATE},
    "test",
)


def test_a_reject_is_found_by_position_and_origin_without_keeping_the_topic_in_memory(monkeypatch):
    replayed = (reject(replayed=f"1@{number}", offset=str(number)) for number in range(1_000))
    monkeypatch.setattr(replay_evidence, "committed_ranges", lambda *_: {("shop.replay", 0): (0, 1_000)})
    monkeypatch.setattr(replay_evidence, "read", lambda *_: replayed)
    evidence = Evidence(SHOP, 0)
    tracemalloc.start()
    try:
        assert evidence.was_replayed(reject(offset="12"), "shop.replay")
        assert tracemalloc.get_traced_memory()[0] < 100_000
    finally:
        tracemalloc.stop()
    assert not evidence.was_replayed(reject(offset="13"), "shop.replay")
    assert not evidence.was_replayed(replace(reject(offset="1000"), offset=1_000), "shop.replay")


def test_offsets_are_taken_to_be_kept_for_a_week_if_no_broker_says(monkeypatch):
    admin = SimpleNamespace(metadata=lambda: SimpleNamespace(brokers=[1]), broker_configs=lambda _: {1: {}})
    monkeypatch.setattr(replay_evidence, "Admin", lambda _: admin)
    rejected, day = reject(), 86_400_000
    assert not Evidence(SHOP, rejected.written_ms + 6 * day).was_replayed(rejected, "raw")
    with pytest.raises(SurecountError, match="10,080 minutes"):
        Evidence(SHOP, rejected.written_ms + 8 * day).was_replayed(rejected, "raw")
