"""The settings that topics need, and topics that would lose records."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cluster.kafka.reader import consumer_config
from surecount.cluster.kafka.record_limits import limits
from surecount.cluster.kafka.settings import Cluster, Topic
from surecount.cluster.kafka.topic_rules import check_names, check_outputs, output_faults, wanted_outputs, wanted_raw
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.healthy_pipeline import RELAYED

RAW = ["shop.orders", "shop.returns"]


def pipeline(*, kafka: dict[str, Any] | None = None, **source: Any) -> config.Pipeline:
    data = {
        "name": "shop",
        "kafka": kafka or {},
        "source": {"topics": ["shop.orders", "shop.returns"], "event_time": {"field": "ts"}, **source},
        "aggregate": [{"name": "a", "key": ["customer"], "window": "1 min"}],
    }
    return config.parse(data, "test")


def cluster(*topics: Topic, brokers: int = 1) -> Cluster:
    return Cluster(brokers, frozenset(t.name for t in topics), {t.name: t for t in topics})


def topic(name: str, partitions: int = 1, **settings: str) -> Topic:
    return Topic(name, partitions, 1, {name.replace("_", "."): value for name, value in settings.items()})


def large(name: str, **settings: str) -> Topic:
    """A topic whose size limit allows every record."""
    return topic(name, max_message_bytes="67174400", **settings)


@pytest.mark.parametrize(("brokers", "replicas", "in_sync"), [(1, 1, "1"), (2, 1, "1"), (3, 3, "2"), (5, 3, "2")])
def test_the_replication_factor_fits_the_number_of_brokers(brokers: int, replicas: int, in_sync: str) -> None:
    shop = pipeline()
    wanted = [*wanted_outputs(shop, cluster(brokers=brokers), []), *wanted_raw(shop, RAW, 4, cluster(brokers=brokers))]
    assert {(t.replicas, t.config["min.insync.replicas"]) for t in wanted} == {(replicas, in_sync)}


@pytest.mark.parametrize(
    ("live", "known", "defaults", "replicas", "in_sync"),
    [
        (2, 3, {}, 3, "2"),
        (1, 1, {"default.replication.factor": "3"}, 3, "2"),
        (2, 2, {"default.replication.factor": "2", "min.insync.replicas": "2"}, 2, "2"),
        (5, 5, {"default.replication.factor": "5", "min.insync.replicas": "3"}, 5, "3"),
        (3, 3, {"default.replication.factor": "1"}, 3, "2"),
        (3, 3, None, 3, "2"),
        (2, 2, None, -1, None),
    ],
)
def test_replicas_are_at_least_the_default_also_while_brokers_are_down(
    live: int, known: int, defaults: dict[str, str] | None, replicas: int, in_sync: str | None
) -> None:
    brokers = Cluster(live, frozenset(), {}, known, defaults)
    wanted = [*wanted_outputs(pipeline(), brokers, []), *wanted_raw(pipeline(), RAW, 4, brokers)]
    assert {(t.replicas, t.config.get("min.insync.replicas")) for t in wanted} == {(replicas, in_sync)}


def test_jobs_take_the_limits_of_topics_and_requests() -> None:
    shop = pipeline()
    own = wanted_outputs(shop, cluster(), [])
    assert limits(shop, cluster(*own)) == {}
    small = cluster(*(replace(one, config={**one.config, "max.message.bytes": "1048588"}) for one in own))
    check_outputs(shop, small, [])
    assert limits(shop, small) == dict.fromkeys(shop.topics.all, 1_048_588)
    short_requests = replace(cluster(*own), defaults={"socket.request.max.bytes": str(8 << 20)})
    assert limits(shop, short_requests) == {"shop.rejects": (8 << 20) - (64 << 10)}


def test_results_with_latest_texts_always_have_a_limit() -> None:
    latest = [{"field": "note", "type": "string"}]
    aggregate = {"name": "a", "key": [], "latest": latest, "window": "1 min"}
    source = {"topics": ["in"], "event_time": "kafka"}
    shop = config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")
    found = limits(shop, cluster(*wanted_outputs(shop, cluster(), [])))
    assert found == dict.fromkeys((shop.topics.results, shop.topics.corrections), (2 << 20) + (64 << 10))


def test_a_timestamp_limit_blocks_only_if_raw_topics_allow_more() -> None:
    def blocks(limit: int, raw_limit: int) -> list[bool]:
        clean, raw = (
            topic(name, message_timestamp_after_max_ms=str(ms), message_timestamp_before_max_ms="9223372036854")
            for name, ms in (("shop.clean", limit), ("shop.orders", raw_limit))
        )
        return [
            fault.blocks
            for fault in output_faults(pipeline(event_id="id", deduplicate="ingest"), cluster(clean), [raw])
        ]

    assert blocks(9_223_372_036_854, (1 << 63) - 1) == []
    assert blocks(3_600_000, 3_600_000) == [False]
    assert blocks(3_600_000, 3_600_001) == [True]


def test_result_topics_allow_large_keys_and_texts_of_a_users_function() -> None:
    own = wanted_outputs(pipeline(decode="udfs.mine:decode"), cluster(), [])
    assert {t.max_message_bytes for t in own} == {(64 << 20) + (64 << 10)}
    results = wanted_outputs(pipeline(max_value="31 MiB"), cluster(), [])[0]
    assert results.max_message_bytes == (62 << 20) + (64 << 10)


def test_settings_of_outputs_follow_from_their_sources() -> None:
    orders = topic("shop.orders", 3, max_message_bytes="8388608")
    wanted = wanted_outputs(pipeline(), cluster(), [orders, topic("shop.returns", 5)])
    assert [t.name for t in wanted] == ["shop.results", "shop.corrections", "shop.rejects"]
    assert {t.partitions for t in wanted} == {5}
    assert {t.timestamp_type for t in wanted} == {"LogAppendTime"}
    assert {t.config["cleanup.policy"] for t in wanted} == {"delete"}
    # It does not depend on the source's limit, which applies to compressed batches.
    assert wanted[2].max_message_bytes == (64 << 20) + (64 << 10)
    # Twice the largest accepted value, because a result contains its key twice.
    assert wanted[0].max_message_bytes == wanted[1].max_message_bytes == 2 * (1 << 20) + (64 << 10)


def test_outputs_of_sources_that_do_not_exist_yet() -> None:
    wanted = wanted_outputs(pipeline(), cluster(), [])
    assert {t.partitions for t in wanted} == {1}
    assert wanted[2].max_message_bytes == (64 << 20) + (64 << 10)


def test_sources_keep_event_times_and_old_events() -> None:
    by_field, by_kafka = (
        wanted_raw(pipeline(), RAW, 4, cluster(brokers=1)),
        wanted_raw(pipeline(event_time="kafka"), RAW, 4, cluster(brokers=1)),
    )
    assert [t.name for t in by_field] == ["shop.orders", "shop.returns"]
    assert {t.timestamp_type for t in (*by_field, *by_kafka)} == {"CreateTime"}
    assert {t.max_message_bytes for t in by_field} == {8 << 20}
    assert {t.partitions for t in by_field} == {4}
    assert {t.config.get("retention.ms") for t in by_field} == {str(pipeline().memory)}
    assert {t.config.get("retention.ms") for t in by_kafka} == {"-1"}


@pytest.mark.parametrize(
    ("stated", "defaults", "days"),
    [
        ({}, {}, 69),
        ({}, None, 69),
        ({}, {"log.retention.hours": "2400"}, 100),
        ({}, {"log.retention.ms": "-1"}, -1),
        ({"retention": "7 d"}, {"log.retention.hours": "2400"}, 7),
    ],
)
def test_new_topics_keep_records_for_the_memory_or_the_brokers_longer_default(stated, defaults, days) -> None:
    aggregate = {"name": "a", "key": [], "window": "1 month"}
    source = {"topics": RAW, "event_time": {"field": "ts"}}
    shop = config.parse({"name": "shop", "source": source, "aggregate": [aggregate], "topics": stated}, "test")
    brokers = replace(cluster(), defaults=defaults)
    wanted = [*wanted_raw(shop, RAW, 1, brokers), *wanted_outputs(shop, brokers, [])]
    assert {t.retention_ms // 86_400_000 for t in wanted} == {days}
    assert {t.config["retention.bytes"] for t in wanted} == {"-1"}


INGEST = {
    "topics": [],
    "pathway": [
        {"name": "east", "topics": ["shop.orders"]},
        {"name": "west", "topics": ["shop.orders"], "bootstrap_servers": "west:9092"},
    ],
}


def test_copies_are_kept_as_long_as_their_originals_and_keep_timestamps() -> None:
    raw = [topic("shop.orders", 3, retention_ms="1000"), topic("shop.orders", 2, retention_ms="5000000000")]
    wanted = {t.name: t for t in wanted_outputs(pipeline(**INGEST), cluster(), raw)}
    copies = ["shop.pathway.west", "shop.clean", "shop.replay"]
    assert list(wanted) == [*copies, "shop.results", "shop.corrections", "shop.rejects"]
    # Replayed records may be older than any retention, and they are the evidence of their replay.
    replay = wanted["shop.replay"]
    assert (replay.timestamp_type, replay.retention_ms, replay.partitions) == ("LogAppendTime", -1, 3)
    short = replace(replay, config={**replay.config, "retention.ms": "5000"})
    with pytest.raises(SurecountError, match=r"'shop.replay' has retention.ms=5000, but needs -1: "):
        check_outputs(pipeline(**INGEST), cluster(short), raw)
    assert replay.max_message_bytes == wanted["shop.rejects"].max_message_bytes
    for name in ("shop.pathway.west", "shop.clean"):
        assert wanted[name].timestamp_type == "CreateTime"
        assert wanted[name].retention_ms == 5_000_000_000
        assert wanted[name].partitions == 3
        # By default, a broker refuses timestamps that are more than an hour ahead of its clock.
        assert int(wanted[name].config["message.timestamp.after.max.ms"]) > 10**15
    forever = wanted_outputs(pipeline(**INGEST), cluster(), [*raw, topic("x", retention_ms="-1")])
    assert {t.retention_ms for t in forever if t.timestamp_type == "CreateTime"} == {-1}
    assert wanted_outputs(pipeline(**INGEST), cluster(), [])[0].retention_ms == pipeline().memory


def test_outputs_that_surecount_creates_pass() -> None:
    shop = pipeline()
    check_outputs(shop, cluster(), [])
    check_outputs(shop, cluster(*wanted_outputs(shop, cluster(), [])), [])


@pytest.mark.parametrize(
    ("existing", "message", "setting"),
    [
        (
            topic("shop.results", message_timestamp_type="CreateTime"),
            "'shop.results' has message.timestamp.type=CreateTime",
            "message.timestamp.type=LogAppendTime on shop.results",
        ),
        (
            topic("shop.corrections", message_timestamp_type="LogAppendTime", cleanup_policy="compact,delete"),
            "'shop.corrections' has cleanup.policy=compact,delete",
            "cleanup.policy=delete",
        ),
        (
            topic("shop.clean", message_timestamp_type="LogAppendTime", max_message_bytes="2097152"),
            "'shop.clean' has message.timestamp.type=LogAppendTime: the broker would replace",
            "message.timestamp.type=CreateTime on shop.clean",
        ),
        (
            topic("shop.rejects", message_timestamp_type="LogAppendTime", max_message_bytes="100000"),
            "'shop.rejects' has max.message.bytes=100000: jobs need at least 131072",
            "max.message.bytes=1048588 on shop.rejects",
        ),
        # Kafka 3 falls back on this setting.
        (
            large("shop.clean", message_timestamp_difference_max_ms="1000"),
            "'shop.clean' has message.timestamp.difference.max.ms=1000",
            "message.timestamp.difference.max.ms=9223372036854775807",
        ),
        (
            large("shop.clean", segment_bytes="14000000"),
            "'shop.clean' has segment.bytes=14000000",
            "segment.bytes=67174400",
        ),
        (
            large("shop.clean", min_insync_replicas="2"),
            "'shop.clean' has min.insync.replicas=2 but 1 replica",
            "min.insync.replicas=1",
        ),
        (
            large("shop.clean", unclean_leader_election_enable="true"),
            "'shop.clean' has unclean.leader.election.enable=true",
            "unclean.leader.election.enable=false",
        ),
        (
            large("shop.clean", message_timestamp_after_max_ms="3600000"),
            "'shop.clean' has message.timestamp.after.max.ms=3600000: copies keep their records' timestamps",
            "message.timestamp.after.max.ms=9223372036854775807",
        ),
        (
            large("shop.clean", message_timestamp_before_max_ms="1"),
            "'shop.clean' has message.timestamp.before.max.ms=1",
            "message.timestamp.before.max.ms=9223372036854775807",
        ),
    ],
)
def test_outputs_that_would_lose_records_are_refused(existing: Topic, message: str, setting: str) -> None:
    with pytest.raises(SurecountError) as caught:
        check_outputs(pipeline(**INGEST), cluster(existing), [])
    assert message in caught.value.message
    assert setting in caught.value.hint
    assert caught.value.hint.startswith("`surecount topics PIPELINE --apply` sets, at localhost:9092: ")


@pytest.mark.parametrize(("kept", "raw_kept"), [("604800000", "-1"), ("999999999", "1000000000"), ("0", "1000000000")])
def test_copies_with_a_shorter_retention_than_their_originals_are_refused(kept: str, raw_kept: str) -> None:
    raw = [topic("shop.orders", retention_ms=raw_kept)]
    clean = large("shop.clean", retention_ms=kept)
    with pytest.raises(SurecountError) as caught:
        check_outputs(pipeline(**INGEST), cluster(clean), raw)
    assert (
        f"'shop.clean' has retention.ms={kept}, but the topic it is copied from has {raw_kept}" in caught.value.message
    )
    assert f"retention.ms={raw_kept} on shop.clean" in caught.value.hint


@pytest.mark.parametrize(("kept", "raw_kept"), [("-1", "-1"), ("-1", "5"), ("6", "5"), ("5", "5")])
def test_copies_may_have_a_longer_retention_than_their_originals(kept: str, raw_kept: str) -> None:
    clean = large("shop.clean", retention_ms=kept)
    check_outputs(pipeline(**INGEST), cluster(clean), [topic("shop.orders", retention_ms=raw_kept)])
    # If the cluster of a raw topic does not answer, its retention is unknown.
    check_outputs(pipeline(**INGEST), cluster(large("shop.clean", retention_ms="1")), [])


def test_every_fault_is_named_at_once() -> None:
    with pytest.raises(SurecountError) as caught:
        check_outputs(pipeline(), cluster(topic("shop.results"), topic("shop.corrections")), [])
    assert "shop.results" in caught.value.message
    assert "shop.corrections" in caught.value.message


@pytest.mark.parametrize("shop", [pipeline(**INGEST), pipeline(event_id="id", deduplicate="inline"), RELAYED])
def test_no_output_may_be_compacted(shop: config.Pipeline) -> None:
    for wanted in wanted_outputs(shop, cluster(), []):
        compacted = replace(wanted, config={**wanted.config, "cleanup.policy": "compact"})
        with pytest.raises(SurecountError, match=f"'{wanted.name}' has cleanup.policy=compact"):
            check_outputs(shop, cluster(compacted), [])


def test_missing_sources_are_named_with_the_nearest() -> None:
    names = frozenset({"shop.order", "shop.results", "other", "__consumer_offsets"})
    with pytest.raises(SurecountError) as caught:
        check_names(pipeline().kafka, RAW, names)
    first, second = caught.value.message.splitlines()
    assert first.startswith("source topic 'shop.orders' does not exist; similar: shop.order")
    assert second.startswith("source topic 'shop.returns' does not exist; similar: shop.order, shop.results")
    assert "localhost:9092 (kafka.bootstrap_servers): other, shop.order, shop.results;" in caught.value.hint
    assert "__consumer_offsets" not in str(caught.value)


def test_sources_that_exist_pass() -> None:
    check_names(pipeline().kafka, RAW, frozenset(RAW))


def test_the_copy_of_a_tiered_topic_is_tiered():
    tiers = {"remote.storage.enable": "true", "local.retention.ms": "86400000"}
    for settings, expected in ((tiers, tiers), (tiers | {"remote.storage.enable": "false"}, {})):
        wanted = wanted_outputs(
            pipeline(event_id="id", deduplicate="ingest"), cluster(), [Topic(RAW[0], 1, 1, settings)]
        )
        [clean] = [one.config for one in wanted if one.name == "shop.clean"]
        assert {name: clean[name] for name in tiers if name in clean} == expected


def test_the_file_can_give_remote_fetches_more_time():
    kafka = pipeline(kafka={"properties": {"fetch.wait.max.ms": "2000"}}).kafka
    assert consumer_config(kafka, **{"fetch.wait.max.ms": 100})["fetch.wait.max.ms"] == "2000"
    assert consumer_config(kafka, **{"fetch.wait.max.ms": 10_000})["fetch.wait.max.ms"] == "10000"
