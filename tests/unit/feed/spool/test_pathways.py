"""Which pathways a spool uses, and what it refuses at the start."""

from __future__ import annotations

import time

import pytest

from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.spool_positions import HEADER
from surecount.errors import SurecountError
from surecount.feed.spool.events import Event
from surecount.feed.spool.pathways import Route, chosen
from surecount.model.config import Pipeline

ID = "00000000000000aa"


def pipeline(spool: dict[str, object] | None = None, event_id: str | None = "id") -> Pipeline:
    """A pipeline with three pathways, two of them on its own cluster."""
    pathways = [
        {"name": "main", "topics": ["shop.orders", "shop.returns"]},
        {"name": "second", "topics": ["shop.second"]},
        {"name": "west", "topics": ["west.orders"], "bootstrap_servers": "west:9092"},
    ]
    source = {"pathway": pathways, **({"event_id": event_id} if event_id else {})}
    aggregate = [{"name": "a", "key": ["k"], "window": "1 min"}]
    return Pipeline.model_validate({"name": "shop", "source": source, "aggregate": aggregate, "spool": spool or {}})


def names(made: Pipeline) -> list[str]:
    return [pathway.name for pathway in chosen(made)]


def test_the_first_pathway_of_each_cluster_is_used() -> None:
    assert names(pipeline()) == ["main", "west"]
    assert names(pipeline({"pathways": ["west", "second"]})) == ["west", "second"]


def test_copies_that_nothing_removes_are_refused() -> None:
    with pytest.raises(SurecountError, match=r"main and west, and\s+without source\.event_id"):
        chosen(pipeline(event_id=None))
    assert names(pipeline({"exactly_once": False}, event_id=None)) == ["main", "west"]
    assert names(pipeline({"pathways": ["west"]}, event_id=None)) == ["west"]


def test_records_are_made_for_the_pathway() -> None:
    made = pipeline()
    route = Route(made, made.pathways[0], ID, lambda: False)
    limits = {"shop.orders": 200_100, "shop.returns": 300_100}
    route._topics = {name: Topic(name, 1, 1, {"max.message.bytes": str(size)}) for name, size in limits.items()}
    event = Event(b"v", "ä", "shop.returns", 7, (("a", "b"),))
    record = route.record(5, event)
    assert (record.topic, record.key, record.timestamp_ms) == ("shop.returns", "ä".encode(), 7)
    assert record.headers == [("a", b"b"), (HEADER, f"{ID} 5".encode())]
    assert route.record(5, event._replace(topic="west.orders")).topic == "shop.orders"
    sizes = [60_000, 199_900, 200_000, 299_900, 300_001]
    refused = [bool(route.refusal(route.record(5, event._replace(value=b"x" * size)))) for size in sizes]
    assert refused == [False, False, False, False, True]
    large = event._replace(value=b"x" * 200_000, topic=None)
    assert route.refusal(route.record(5, large)).endswith("bytes are too many for shop.orders")


def test_a_timestamp_that_the_topic_refuses_is_known_before() -> None:
    made, now_ms = pipeline(), time.time_ns() // 1_000_000
    route = Route(made, made.pathways[0], ID, lambda: False)
    limits = {"message.timestamp.after.max.ms": "60000", "message.timestamp.before.max.ms": "600000"}
    route._topics = {"shop.orders": Topic("shop.orders", 1, 1, limits)}

    def refusal(off_ms: int) -> str:
        return route.refusal(route.record(1, Event(b"v", time_ms=now_ms + off_ms)))

    assert refusal(0) == refusal(50_000) == refusal(-500_000) == ""
    assert "message.timestamp.after.max.ms" in refusal(90_000)
    assert "message.timestamp.before.max.ms" in refusal(-700_000)
