"""What the product relies on in Kafka's clients. tests/stories/ runs the same on a real broker."""

from __future__ import annotations

import random
from contextlib import contextmanager

import pytest
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    OFFSET_INVALID,
    TIMESTAMP_CREATE_TIME,
    TIMESTAMP_LOG_APPEND_TIME,
    KafkaError,
    TopicPartition,
)
from confluent_kafka.admin import NewPartitions, NewTopic, OffsetSpec

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin, MissingError
from tests.simulation.kafka import settings
from tests.simulation.kafka.contract_broker import (
    END,
    SETTINGS,
    TIMEOUT_S,
    ContractBroker,
    next_message,
    raises,
    until_end,
)
from tests.simulation.world import World

UNCOMMITTED = {"isolation.level": "read_uncommitted"}
HOUR_MS = 3_600_000
LOSSES = pytest.mark.parametrize("loss", ["request", "answer"])


@pytest.fixture(params=[0, 1], ids=["prompt markers", "late markers"])
def broker(request, tmp_path):
    @contextmanager
    def losing(loss, _):
        world.kafka.next_loss = loss
        yield

    with World(request.param, tmp_path) as world:
        world.kafka.settings |= SETTINGS
        world.kafka.late_markers = request.param
        yield ContractBroker("127.0.0.1:1", losing, world.kafka.apply_retention)


# Records


def test_a_record_comes_back_as_it_was_sent(broker):
    topic, before_ms = broker.topic(), clock.now_ms()
    full = {"key": "k", "value": b"v", "timestamp": before_ms - 5, "headers": [("a", "1"), ("a", None)]}
    reports = broker.send(topic, full, {"value": None}, {"key": b"", "value": b"", "headers": []})
    assert [(sent.partition(), sent.offset()) for sent in reports] == [(0, 0), (0, 1), (0, 2)]
    consumer = broker.reader(topic)
    messages = [next_message(consumer) for _ in reports]
    assert [(message.key(), message.value(), message.headers(), len(message)) for message in messages] == [
        (b"k", b"v", [("a", b"1"), ("a", None)], 1),
        (None, None, None, 0),
        (b"", b"", None, 0),
    ]
    assert messages[0].timestamp() == (TIMESTAMP_CREATE_TIME, before_ms - 5)
    assert before_ms <= messages[1].timestamp()[1] <= clock.now_ms()


def test_log_append_time_replaces_the_timestamp(broker):
    topic, before_ms = broker.topic(config={"message.timestamp.type": "LogAppendTime"}), clock.now_ms()
    broker.send(topic, {"value": b"a", "timestamp": 5})
    kind, at_ms = next_message(broker.reader(topic)).timestamp()
    assert kind == TIMESTAMP_LOG_APPEND_TIME
    assert before_ms <= at_ms <= clock.now_ms()


@pytest.mark.parametrize(
    ("config", "partitions"), [({}, [2, 1, 0, 1, 4]), ({"partitioner": "murmur2_random"}, [4, 1, 4, 3, 4])]
)
def test_a_key_chooses_the_partition(broker, config, partitions):
    keys = [b"a", b"b", b"c", b"d", b"e"]
    reports = broker.send(broker.topic(5), *({"key": key} for key in keys), config=config)
    assert {sent.key(): sent.partition() for sent in reports} == dict(zip(keys, partitions, strict=True))


@pytest.mark.parametrize(
    ("config", "record", "code"),
    [
        ({"max.message.bytes": "1000"}, {"value": b"x" * 1_000}, KafkaError.MSG_SIZE_TOO_LARGE),
        ({"cleanup.policy": "compact"}, {"value": b"no key"}, KafkaError.INVALID_RECORD),
        ({}, {"timestamp": 2**42}, KafkaError.INVALID_TIMESTAMP),
        ({"message.timestamp.before.max.ms": "1000"}, {"timestamp": 5}, KafkaError.INVALID_TIMESTAMP),
        ({}, {"partition": 1}, KafkaError._UNKNOWN_PARTITION),
    ],
)
def test_a_refused_record_is_reported_and_takes_no_offset(broker, config, record, code):
    topic = broker.topic(config=config)
    assert broker.send(topic, record) == [code]
    assert broker.offset(topic, OffsetSpec.latest()) == 0


def test_the_client_limits_a_records_size_and_the_broker_its_compressed_size(broker):
    topic = broker.topic(config={"max.message.bytes": "1000"})
    with raises(KafkaError.MSG_SIZE_TOO_LARGE):
        broker.producer({"message.max.bytes": 2_000}).produce(topic, b"x" * 2_000)
    lz4 = {"compression.type": "lz4"}
    assert broker.send(topic, b"x" * 5_000, config=lz4)[0].offset() == 0
    assert broker.send(topic, random.Random(0).randbytes(5_000), config=lz4) == [KafkaError.MSG_SIZE_TOO_LARGE]


def test_a_time_finds_the_first_offset_that_is_not_older(broker):
    topic, now_ms = broker.topic(), clock.now_ms()
    broker.send(topic, *({"value": b"", "timestamp": now_ms - age} for age in (30, 10, 20)))
    consumer = broker.consumer(topic)
    for age, offset in {40: 0, 30: 0, 20: 1, 10: 1, 9: -1}.items():
        assert broker.offset(topic, OffsetSpec.for_timestamp(now_ms - age)) == offset
        assert consumer.offsets_for_times([TopicPartition(topic, 0, now_ms - age)], TIMEOUT_S)[0].offset == offset


# Transactions


def test_markers_take_offsets_and_aborted_records_are_hidden(broker):
    topic = broker.topic(2)
    producer = broker.transaction(topic, b"a", b"b")
    producer.commit_transaction(TIMEOUT_S)
    producer.begin_transaction()
    producer.commit_transaction(TIMEOUT_S)  # empty, so without a marker
    producer.begin_transaction()
    producer.produce(topic, b"c", partition=0)
    producer.flush(TIMEOUT_S)
    producer.abort_transaction(TIMEOUT_S)
    broker.wait_for_stable(topic, 5)
    assert topics.offsets(broker.kafka, [topic]) == {(topic, 0): (0, 5), (topic, 1): (0, 0)}
    assert until_end(broker.reader(topic, 0, UNCOMMITTED)) == [(0, b"a"), (1, b"b"), (3, b"c"), (5, END)]
    consumer = broker.reader(topic)
    assert consumer.position([TopicPartition(topic, 0)])[0].offset == OFFSET_INVALID
    assert until_end(consumer) == [(0, b"a"), (1, b"b"), (5, END)]
    assert consumer.position([TopicPartition(topic, 0)])[0].offset == 5


def test_an_open_transaction_hides_all_later_records(broker):
    topic = broker.topic()
    broker.send(topic, b"before")
    producer = broker.transaction(topic, b"open")
    broker.send(topic, b"after")
    assert [broker.offset(topic, OffsetSpec.latest(), committed=each) for each in (True, False)] == [1, 3]
    consumer, ahead = broker.reader(topic), broker.reader(topic, 2)
    assert until_end(consumer) == [(0, b"before"), (1, END)]
    assert ahead.poll(0.3) is None
    assert consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=TIMEOUT_S) == (0, 1)
    assert broker.consumer(topic, UNCOMMITTED).get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S) == (0, 3)
    producer.commit_transaction(TIMEOUT_S)
    assert until_end(consumer) == [(1, b"open"), (2, b"after"), (4, END)]
    assert until_end(ahead) == [(2, b"after"), (4, END)]


def test_a_time_finds_open_records_only_for_uncommitted_readers_and_finds_markers(broker):
    topic, old_ms = broker.topic(), clock.now_ms() - HOUR_MS
    producer = broker.transaction(topic)
    producer.produce(topic, b"a", timestamp=old_ms)
    producer.flush(TIMEOUT_S)
    assert [broker.offset(topic, OffsetSpec.for_timestamp(old_ms), committed=each) for each in (True, False)] == [-1, 0]
    producer.commit_transaction(TIMEOUT_S)
    broker.wait_for_stable(topic, 2)
    assert broker.offset(topic, OffsetSpec.for_timestamp(old_ms + 1)) == 1


def test_a_new_producer_aborts_the_transaction_of_the_old_one_and_fences_it(broker):
    topic = broker.topic()
    old = broker.transaction(topic, b"old")
    new = broker.transaction(topic, b"new")
    with raises(KafkaError._FENCED, "fatal"):
        old.commit_transaction(TIMEOUT_S)
    # The client reports the error once, to the first call that serves its events. An abort may be that call.
    with raises(KafkaError._FENCED, "fatal"):
        wait_until(lambda: old.poll(0.1) < 0, TIMEOUT_S, "the fatal error", 0)
    with raises(KafkaError._FENCED, "fatal"):
        old.abort_transaction(TIMEOUT_S)
    new.commit_transaction(TIMEOUT_S)
    broker.wait_for_stable(topic, 4)
    assert until_end(broker.reader(topic)) == [(2, b"new"), (4, END)]


@pytest.mark.parametrize("values", [(), (b"first",)], ids=["before its first record", "after it"])
def test_a_fenced_producer_writes_nothing(broker, values):
    topic = broker.topic()
    old = broker.transaction(topic, *values)
    broker.transaction(topic)
    old.produce(topic, b"fenced")
    with raises(KafkaError._FENCED, "fatal"):
        old.commit_transaction(TIMEOUT_S)
    assert broker.offset(topic, OffsetSpec.latest()) == 2 * len(values)


def test_the_flush_of_a_fenced_producer_raises_once(broker):
    topic = broker.topic()
    old = broker.transaction(topic, b"a")
    broker.transaction(topic)
    old.produce(topic, b"fenced")
    with raises(KafkaError._FENCED, "fatal"):
        old.flush(TIMEOUT_S)
    old.poll(0.1)
    with raises(KafkaError._FATAL):
        old.produce(topic, b"fenced")


def test_the_broker_aborts_a_transaction_after_its_time_out_and_fences_its_producer(broker):
    topic, began_s = broker.topic(), clock.monotonic()
    producer = broker.transaction(topic, b"slow", config={"transaction.timeout.ms": 2_000})
    broker.wait_for_stable(topic, 2)
    assert clock.monotonic() - began_s >= 2
    with raises(KafkaError._FENCED, "fatal"):
        producer.commit_transaction(TIMEOUT_S)
    assert until_end(broker.reader(topic)) == [(2, END)]


def test_the_broker_limits_the_time_out(broker):
    with raises(KafkaError.INVALID_TRANSACTION_TIMEOUT, "fatal"):
        broker.transaction(broker.topic(), config={"transaction.timeout.ms": 900_001})


def test_after_a_refused_record_a_transaction_can_only_be_aborted(broker):
    topic = broker.topic(config={"max.message.bytes": "1000"})
    producer = broker.transaction(topic, b"a")
    producer.produce(topic, b"x" * 2_000)
    producer.flush(TIMEOUT_S)
    with raises(KafkaError._STATE):
        producer.produce(topic, b"b")
    with raises(KafkaError.MSG_SIZE_TOO_LARGE, "txn_requires_abort"):
        producer.commit_transaction(TIMEOUT_S)
    producer.abort_transaction(TIMEOUT_S)
    with raises(KafkaError._STATE):
        producer.produce(topic, b"outside of a transaction")
    # As the product does. librdkafka would skip a sequence number if the old producer continued.
    broker.transaction(topic, b"c").commit_transaction(TIMEOUT_S)
    broker.wait_for_stable(topic, 4)
    assert until_end(broker.reader(topic)) == [(2, b"c"), (4, END)]


@pytest.mark.parametrize(("end", "offset"), [("commit_transaction", 7), ("abort_transaction", 3)])
def test_offsets_in_a_transaction_end_with_it(broker, end, offset):
    topic = broker.topic()
    consumer, partitions = broker.consumer(topic), [TopicPartition(topic, 0)]
    consumer.commit(offsets=[TopicPartition(topic, 0, 3)], asynchronous=False)
    producer = broker.transaction(topic, b"a")
    producer.send_offsets_to_transaction([TopicPartition(topic, 0, 7)], consumer.consumer_group_metadata(), TIMEOUT_S)
    assert broker.consumer(topic, UNCOMMITTED).committed(partitions, TIMEOUT_S)[0].offset == 3
    with raises(KafkaError._TIMED_OUT):
        consumer.committed(partitions, 0.3)
    getattr(producer, end)(TIMEOUT_S)
    assert consumer.committed(partitions, TIMEOUT_S)[0].offset == offset


# Consumers


def test_a_consumer_reports_each_end_once_and_can_seek_and_pause(broker):
    topic = broker.topic()
    broker.send(topic, b"a", b"b")
    consumer, partitions = broker.reader(topic, OFFSET_END), [TopicPartition(topic, 0)]
    assert until_end(consumer) == [(2, END)]
    assert consumer.poll(0.2) is None
    consumer.seek(TopicPartition(topic, 0, 1))
    assert until_end(consumer) == [(1, b"b"), (2, END)]
    consumer.pause(partitions)
    broker.send(topic, b"c")
    assert consumer.poll(0.2) is None
    consumer.resume(partitions)
    assert until_end(consumer) == [(2, b"c"), (3, END)]
    consumer.incremental_unassign(partitions)
    broker.send(topic, b"d")
    assert consumer.poll(0.2) is None
    consumer.assign([TopicPartition(topic, 0, 3)])
    assert until_end(consumer) == [(3, b"d"), (4, END)]


def test_a_pause_outlasts_a_new_assignment(broker):
    topic = broker.topic()
    broker.send(topic, b"a")
    consumer = broker.reader(topic)
    until_end(consumer)
    consumer.pause([TopicPartition(topic, 0)])
    consumer.assign([TopicPartition(topic, 0, 0)])
    assert consumer.poll(1.5) is None


def test_offsets_outside_the_log_are_an_error_or_are_reset(broker):
    topic = broker.topic()
    broker.send(topic, b"a", b"b", b"c")
    [deleted] = broker.admin.delete_records([TopicPartition(topic, 0, 2)]).values()
    assert deleted.result().low_watermark == broker.offset(topic, OffsetSpec.earliest()) == 2
    for offset in (1, 4):
        message = next_message(broker.reader(topic, offset))
        error = message.error()
        assert (message.topic(), error.code(), error.retriable()) == (topic, KafkaError._AUTO_OFFSET_RESET, False)
    assert until_end(broker.reader(topic, 0, {"auto.offset.reset": "earliest"})) == [(2, b"c"), (3, END)]
    assert until_end(broker.reader(topic, 0, {"auto.offset.reset": "latest"})) == [(3, END)]
    assert broker.offset(topic, OffsetSpec.for_timestamp(1)) == 2


def test_retention_deletes_by_timestamps_and_keeps_the_offsets(broker):
    old, young = (broker.topic(config={"retention.ms": str(hours * HOUR_MS)}) for hours in (1, 3))
    for topic in (young, old):
        broker.send(topic, {"value": b"a", "timestamp": clock.now_ms() - 2 * HOUR_MS})
    broker.clean()
    wait_until(lambda: broker.offset(old, OffsetSpec.earliest()), TIMEOUT_S, "retention")
    assert topics.offsets(broker.kafka, [old, young]) == {(old, 0): (1, 1), (young, 0): (0, 1)}


def test_compaction_keeps_the_last_record_of_each_key_at_its_offset(broker):
    topic = broker.topic(config={"cleanup.policy": "compact", "segment.ms": "60000", "min.cleanable.dirty.ratio": "0"})
    old_ms = clock.now_ms() - HOUR_MS
    broker.send(topic, *({"key": key, "value": value, "timestamp": old_ms} for key, value in ("a1", "b2", "a3")))
    broker.send(topic, {"key": "c", "value": "4"})  # it begins a new segment
    broker.clean()
    compacted = [(1, b"2"), (2, b"3"), (3, b"4"), (4, END)]
    wait_until(lambda: until_end(broker.reader(topic)) == compacted, TIMEOUT_S, "compaction", 0.5)
    assert until_end(broker.reader(topic, OFFSET_BEGINNING)) == compacted
    assert broker.offset(topic, OffsetSpec.earliest()) == 0


# Groups


class Subscriber:
    """A member of the group that has the name of its topic."""

    def __init__(self, broker, topic, config=None):
        self.consumer, self.owned, self.errors = (
            broker.consumer(topic, {"auto.offset.reset": "earliest", **(config or {})}),
            [],
            [],
        )
        self.consumer.subscribe(
            [topic],
            on_assign=lambda _, partitions: self.owned.extend(each.partition for each in partitions),
            on_revoke=lambda *_: self.owned.clear(),
        )

    def poll(self):
        self.errors += [message.error().code() for message in self.consumer.consume(10, 0.02) if message.error()]
        return sorted(self.owned)


def wait_for_shares(subscribers, shares):
    wait_until(lambda: sorted(each.poll() for each in subscribers) == shares, TIMEOUT_S, f"the shares {shares}", 0)


def test_members_share_the_partitions_and_only_they_may_commit(broker):
    topic = broker.topic(3)
    first = Subscriber(broker, topic)
    wait_for_shares([first], [[0, 1, 2]])
    second = Subscriber(broker, topic)
    wait_for_shares([first, second], [[0, 1], [2]])
    assert topic in Admin(broker.kafka).groups()
    with raises(KafkaError.UNKNOWN_MEMBER_ID):
        broker.consumer(topic).commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
    first.consumer.close()
    assert first.owned == []
    wait_for_shares([second], [[0, 1, 2]])


def test_a_member_that_does_not_poll_loses_its_partitions_and_joins_again(broker):
    topic = broker.topic(2)
    slow, other = Subscriber(broker, topic, {"max.poll.interval.ms": 6_000}), Subscriber(broker, topic)
    wait_for_shares([slow, other], [[0], [1]])
    wait_for_shares([other], [[0, 1]])
    wait_for_shares([slow, other], [[0], [1]])
    assert KafkaError._MAX_POLL_EXCEEDED in slow.errors


def test_a_group_keeps_offsets_with_their_metadata(broker):
    topic = broker.topic(2)
    broker.send(topic, b"a", b"b")
    consumer_groups.commit(broker.kafka, topic, {(topic, 0): 1}, "note")
    partitions = [(topic, 0), (topic, 1), ("missing", 0)]
    assert consumer_groups.committed_with_metadata(broker.kafka, topic, partitions) == {(topic, 0): (1, "note")}
    assert topic in Admin(broker.kafka).groups()
    assert until_end(broker.reader(topic, OFFSET_INVALID)) == [(1, b"b"), (2, END)]
    with raises(KafkaError.OFFSET_METADATA_TOO_LARGE):
        broker.consumer(topic).commit(offsets=[TopicPartition(topic, 0, 2, "x" * 4_097)], asynchronous=False)


# Topics


def test_the_settings_of_topics_and_of_the_broker(broker):
    admin, topic = Admin(broker.kafka), broker.topic(config={"retention.ms": "-1"})
    admin.alter(topic, "max.message.bytes", "5000")
    own = {"retention.ms": "-1", "max.message.bytes": "5000"}
    assert admin.configs([topic], only_own=True) == {topic: own}
    of_topic, [of_broker] = admin.configs([topic])[topic], admin.broker_configs(admin.metadata().brokers).values()
    assert {name: of_topic[name] for name in settings.TOPIC} == settings.TOPIC | own
    assert {name: of_broker[name] for name in settings.BROKER} == settings.BROKER | SETTINGS
    operations = admin.topic_operations([topic, "missing"])
    assert operations["missing"] is None
    assert operations[topic] >= {"Read", "Write", "Describe", "DescribeConfigs", "AlterConfigs"}


def test_topics_that_cannot_be_created_or_read(broker):
    topic, admin = broker.topic(), Admin(broker.kafka)
    for new, code in [
        (NewTopic(topic, 1, 1), KafkaError.TOPIC_ALREADY_EXISTS),
        (NewTopic("refused", 1, 2), KafkaError.INVALID_REPLICATION_FACTOR),
        (NewTopic("refused", 1, 1, config={"no.such.setting": "1"}), KafkaError.INVALID_CONFIG),
    ]:
        with raises(code):
            broker.admin.create_topics([new])[new.topic].result()
    broker.admin.create_topics([NewTopic("missing", 1, 1)], validate_only=True)["missing"].result()
    for ask in (admin.ids, admin.configs):
        with pytest.raises(MissingError):
            ask(["missing"])
    with raises(KafkaError._NOENT):
        broker.offset("missing", OffsetSpec.latest())


def test_a_topic_that_is_created_again_has_a_new_id_and_no_offsets(broker):
    topic, admin = broker.topic(), Admin(broker.kafka)
    broker.send(topic, b"a")
    consumer_groups.commit(broker.kafka, topic, {(topic, 0): 1})
    before = admin.ids([topic])
    broker.admin.create_partitions([NewPartitions(topic, 2)])[topic].result()
    wait_until(lambda: len(admin.metadata().topics[topic].partitions) == 2, TIMEOUT_S, "a second partition")
    assert admin.ids([topic]) == before
    broker.admin.delete_topics([topic])[topic].result()
    wait_until(lambda: not consumer_groups.committed(broker.kafka, topic, [(topic, 0)]), TIMEOUT_S, "no offsets")
    broker.admin.create_topics([NewTopic(topic, 1, 1)])[topic].result()
    assert topics.offsets(broker.kafka, [topic]) == {(topic, 0): (0, 0)}
    assert admin.ids([topic]) != before


# Lost requests and answers look the same to a client


@LOSSES
def test_a_record_that_times_out_may_be_in_the_log(broker, loss):
    topic = broker.topic()
    with broker.losing(loss, b"lost record"):
        assert broker.send(topic, b"lost record", config={"delivery.timeout.ms": 2_000}) == [KafkaError._MSG_TIMED_OUT]
    assert broker.offset(topic, OffsetSpec.latest()) == (loss == "answer")


def test_a_record_that_times_out_fails_its_transaction(broker):
    topic = broker.topic()
    producer = broker.transaction(topic, b"a", config={"delivery.timeout.ms": 2_000})
    with broker.losing("answer", b"lost record"):
        producer.produce(topic, b"lost record")
        producer.flush(TIMEOUT_S)
    with raises(KafkaError._INCONSISTENT, "txn_requires_abort"):
        producer.commit_transaction(TIMEOUT_S)


@LOSSES
def test_a_commit_that_times_out_may_have_happened_and_can_only_be_repeated(broker, loss):
    topic = broker.topic()
    producer = broker.transaction(topic, b"a")
    with broker.losing(loss, topic.encode()):
        with raises(KafkaError._TIMED_OUT, "retriable"):
            producer.commit_transaction(1)
        broker.wait_for_stable(topic, 2 if loss == "answer" else 0)
        with raises(KafkaError._CONFLICT, "retriable"):
            producer.abort_transaction(1)
    producer.commit_transaction(TIMEOUT_S)
    broker.wait_for_stable(topic, 2)
    assert until_end(broker.reader(topic)) == [(0, b"a"), (2, END)]


@LOSSES
def test_a_lost_offset_commit_is_repeated_until_the_broker_is_back(broker, loss):
    topic = broker.topic()
    consumer = broker.consumer(topic, {"session.timeout.ms": 1_000})
    consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)
    with broker.losing(loss, b"lost offset"):
        consumer.commit(offsets=[TopicPartition(topic, 0, 1, "lost offset")], asynchronous=False)
    assert consumer_groups.committed(broker.kafka, topic, [(topic, 0)]) == {(topic, 0): 1}


@LOSSES
def test_a_creation_that_fails_may_have_happened(broker, loss):
    name = f"lost-{loss}"
    with broker.losing(loss, name.encode()), raises(KafkaError._TRANSPORT):
        broker.admin.create_topics([NewTopic(name, 1, 1)], request_timeout=1)[name].result()
    broker.topic()  # once the broker knows this one, it knows all earlier ones
    assert bool(topics.existing(broker.kafka, [name])) == (loss == "answer")


def test_the_offsets_of_a_group_without_members_expire(broker):
    def has_expired():
        return not consumer_groups.committed(broker.kafka, broker.old_topic, [(broker.old_topic, 0)])

    wait_until(has_expired, 60 + TIMEOUT_S, "the offsets to expire", 1)
    assert clock.monotonic() - broker.old_commit_s >= 60
