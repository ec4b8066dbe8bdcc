"""Replaying rejects: the topic and headers that each record gets, and rejects that are left out."""

from __future__ import annotations

import pytest

from surecount.fates.rejects.reading import REASONS, Reject
from surecount.fates.rejects.replay import _CHUNK_BYTES, Summary, _Chunk
from surecount.fates.rejects.targets import ONLY_WHEN_NAMED, LeftOutError, Targets, check_chosen
from surecount.model.config import Pipeline, parse
from tests.support.rejects import reject

AGGREGATE = [{"name": "a", "key": ["k"], "window": "1 min"}]
PLAIN = parse({"name": "shop", "source": {"topics": ["raw"]}, "aggregate": AGGREGATE}, "test")
BY_FIELD = parse(
    {"name": "shop", "source": {"topics": ["raw"], "event_time": {"field": "ts"}}, "aggregate": AGGREGATE}, "test"
)
WITH_ID = parse(
    {"name": "shop", "source": {"topics": ["raw"], "event_id": "id", "deduplicate": "ingest"}, "aggregate": AGGREGATE},
    "test",
)
PATHWAYS = parse(
    {
        "name": "shop",
        "source": {
            "pathway": [
                {"name": "web", "topics": ["raw", "more"]},
                {"name": "eu", "topics": ["raw"], "bootstrap_servers": "eu:9092"},
            ]
        },
        "aggregate": AGGREGATE,
    },
    "test",
)
PARTITIONS = {"raw": 4, "more": 4, "shop.clean": 4, "shop.replay": 2}


@pytest.mark.parametrize(
    ("pipeline", "rejected", "topic"),
    [
        (PLAIN, reject("shop.aggregate", pathway=""), "raw"),
        (WITH_ID, reject(pathway="main"), "shop.replay"),
        (WITH_ID, reject("shop.aggregate", topic="shop.clean"), "shop.clean"),
        (PATHWAYS, reject(), "shop.replay"),
        (PATHWAYS, reject(pathway="eu", topic="gone"), "shop.replay"),
        (PATHWAYS, reject(timestamp="-1"), "shop.replay"),
        (PATHWAYS, reject("shop.aggregate", topic="shop.clean"), "shop.clean"),
    ],
)
def test_a_reject_is_sent_to_a_topic_that_its_job_reads(pipeline: Pipeline, rejected: Reject, topic: str) -> None:
    assert Targets(pipeline).record(rejected, PARTITIONS).topic == topic


@pytest.mark.parametrize(
    ("pipeline", "rejected", "why"),
    [
        (PLAIN, reject("shop.aggregate", topic="gone"), "shop.aggregate does not read gone now"),
        # The pipeline has a new ingest job, which a raw record in the clean topic would bypass.
        (WITH_ID, reject("shop.aggregate", pathway=""), "shop.aggregate does not read raw now"),
        (PLAIN, reject("shop.ingest"), "shop.ingest does not read raw now"),
        (PLAIN, reject("other.aggregate"), "other.aggregate does not read raw now"),
        (PATHWAYS, reject("shop.relay.eu", pathway="eu"), "shop.relay.eu does not read raw now"),
        (PATHWAYS, reject(job="", topic=""), "an unknown job does not read an unknown topic now"),
        (PATHWAYS, reject(pathway="eu", partition=""), "its headers have no origin"),
        (PATHWAYS, reject(pathway="eu", offset="-7"), "its headers have no origin"),
        (
            PLAIN,
            reject("shop.aggregate", timestamp="-1"),
            "its Kafka timestamp is its event time, but not valid: -1",
        ),
        (
            PLAIN,
            reject("shop.aggregate", timestamp="1769860799"),
            "its Kafka timestamp is its event time, but not valid: 1769860799",
        ),
    ],
)
def test_a_reject_without_a_valid_target_is_left_out(pipeline: Pipeline, rejected: Reject, why: str) -> None:
    with pytest.raises(LeftOutError) as left_out:
        Targets(pipeline).record(rejected, PARTITIONS)
    assert str(left_out.value) == why


@pytest.mark.parametrize("timestamp", ["-1", "0", "1769860799", "1769860799123000", "9223372036854775807", ""])
@pytest.mark.parametrize(
    ("pipeline", "reason"), [(BY_FIELD, "missing_field"), (BY_FIELD, "internal_error"), (PLAIN, "kafka_timestamp")]
)
def test_an_invalid_kafka_timestamp_is_replaced_by_the_present_time(
    pipeline: Pipeline, reason: str, timestamp: str
) -> None:
    rejected = reject("shop.aggregate", pathway="", timestamp=timestamp, reason=reason)
    assert Targets(pipeline).record(rejected, PARTITIONS).timestamp_ms == 0  # the client sets the present time


OWN = (("trace", b"\x00\xff"), ("twice", b"1"), ("twice", b""), ("null", None))
FORGED = (("producer.surecount.replayed", b"9@9"), ("producer.producer.surecount.x", b""), ("producer.x", b"1"))


def test_a_replayed_record_has_its_original_key_value_and_headers() -> None:
    record = Targets(PLAIN).record(reject("shop.aggregate", own=OWN + FORGED), PARTITIONS)
    assert (record.key, record.value, record.timestamp_ms, record.partition) == (b"key", b"value", 1_769_860_799_123, 3)
    sent = [("surecount.replayed", b"9@9"), ("producer.surecount.x", b""), ("producer.x", b"1")]
    assert record.headers == [*OWN, *sent, ("surecount.replayed", b"1@12")]


@pytest.mark.parametrize("timestamp", ["1769860799123", "0", "-1"])
def test_a_record_for_ingest_has_headers_with_its_origin_and_timestamp(timestamp: str) -> None:
    # Other headers of surecount belong to the job that rejected the record.
    rejected = reject(own=OWN + FORGED, timestamp=timestamp, watermark="5", replayed="0@3")
    record = Targets(PATHWAYS).record(rejected, PARTITIONS)
    # The replay topic has 2 partitions, and its broker sets the time.
    assert (record.key, record.value, record.timestamp_ms, record.partition) == (b"key", b"value", 0, 1)
    texts = {name: rejected.header(name).encode() for name in ("pathway", "topic", "partition", "offset", "timestamp")}
    added = [(f"surecount.{name}", text) for name, text in texts.items()]
    assert record.headers == [*OWN, *FORGED, *added, ("surecount.replayed", b"1@12")]


def test_a_record_with_a_rejected_timestamp_is_replayed_without_it() -> None:
    record = Targets(PATHWAYS).record(reject(reason="kafka_timestamp", timestamp="-1"), PARTITIONS)
    assert "surecount.timestamp" not in dict(record.headers)


def test_a_record_for_the_aggregate_job_keeps_the_watermark_of_ingest() -> None:
    rejected = reject("shop.aggregate", topic="shop.clean", watermark="5")
    found = dict(Targets(PATHWAYS).record(rejected, PARTITIONS).headers)
    assert (found["surecount.watermark"], found["surecount.returned"]) == (b"5", b"1@12")


def test_the_key_chooses_the_partition_if_the_original_one_does_not_exist() -> None:
    assert Targets(PLAIN).record(reject("shop.aggregate"), {**PARTITIONS, "raw": 3}).partition == -1


def chosen(reason: str, *named: str) -> bool:
    try:
        check_chosen(reject(reason=reason), named)
    except LeftOutError:
        return False
    return True


def test_rejects_that_could_count_twice_have_to_be_chosen_by_reason() -> None:
    named = {"beyond_horizon", "tombstone", "kafka_timestamp"}
    assert {reason for reason in REASONS if not chosen(reason)} == named == {*ONLY_WHEN_NAMED}
    assert chosen("beyond_horizon", "empty", "beyond_horizon")
    assert not chosen("missing_field", "empty")


def test_the_text_of_a_summary() -> None:
    summary = Summary()
    assert str(summary) == "nothing to replay"
    summary.replayed["empty", "raw"] = 1_200
    summary.left_out["tombstone", "not named"] = 3
    assert str(summary) == "1,200 replayed\n  1,200 empty to raw\n3 left out\n  3 tombstone: not named"
    assert Summary(True, summary.replayed).to_dict() == {
        "dry_run": True,
        "replayed": [{"reason": "empty", "topic": "raw", "count": 1_200}],
        "left_out": [],
        "duplicates": 0,
        "withheld": 0,
        "warnings": [],
    }


def test_a_record_that_ingest_cannot_copy_is_left_out() -> None:
    """Ingest would reject it again at each replay."""
    with pytest.raises(LeftOutError, match="too large for ingest"):
        Targets(WITH_ID).record(reject(own=(("trace", b"h" * (4 << 20)),)), PARTITIONS)


def test_keys_and_headers_count_towards_the_size_of_a_transaction() -> None:
    large, chunk = reject(own=(("trace", b"h" * (3 << 20)),)), _Chunk()
    for _ in range(_CHUNK_BYTES // (3 << 20) + 1):
        assert not chunk.is_full
        chunk.add(large, Targets(WITH_ID).record(large, PARTITIONS))
    assert chunk.is_full
