"""Clients still reach a leader that is cut off from the other brokers, while its successor takes records."""

from contextlib import contextmanager

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.positioned_producer import PositionedProducer
from surecount.cluster.kafka.settings import Topic
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka
from surecount.operate.doctor import replicas
from tests.hosts.cluster import connected
from tests.hosts.firewall import cut
from tests.hosts.network import BROKERS
from tests.hosts.servers import KAFKA_PORT

_TOPIC, _NEW_TOPIC = "former-leader", "during-the-cut"


def _at(*hosts):
    return Kafka(bootstrap_servers=",".join(f"{host}:{KAFKA_PORT}" for host in hosts))


def _end(admin):
    return admin.offsets([TopicPartition(_TOPIC, 0)], OffsetSpec.latest())[_TOPIC, 0]


def _sender(kafka, name):
    return PositionedProducer(kafka, [Topic(_TOPIC, 1, 3, {})], name, who="", give_up_ms=120_000, stopped=lambda: False)


@contextmanager
def given_up(broker, *more):
    """Cut a broker off from the other brokers and ``more`` hosts. Give those brokers when they no longer list it."""
    others = [host for host in BROKERS if host != broker]
    with cut([broker], [*others, *more]):
        for host in others:
            wait_until(lambda host=host: len(Admin(_at(host)).metadata().brokers) == 2, 120, "a new leader")
        yield others


def run():
    with connected() as cluster:
        Admin(cluster.kafka).create([Topic(_TOPIC, 1, 3, {})])
        _sender(cluster.kafka, "first").start()  # Kafka creates its own topics
        known = wait_until(lambda: Admin(cluster.kafka).metadata().topics.get(_TOPIC), 60, "the topic")
        former = f"kafka-{known.partitions[0].leader}"
        groups = [f"g{number}" for number in range(9)]
        for group in groups:
            consumer_groups.commit(cluster.kafka, group, {(_TOPIC, 0): 0})
        # Each client chooses a broker at random.
        earlier = [Admin(_at(former)) for _ in range(6)]
        assert {_end(admin) for admin in earlier} == {0}
        with given_up(former) as others:
            producer = clients.producer({**clients.properties(_at(*others)), "enable.idempotence": True})
            producer.produce(_TOPIC, b"new")
            assert producer.flush(120) == 0
            Admin(_at(*others)).create([Topic(_NEW_TOPIC, 1, 3, {})])
            for group in groups:
                consumer_groups.commit(_at(*others), group, {(_TOPIC, 0): 1})
            ends = [_end(admin) for admin in earlier]
            ends += [_end(Admin(_at(former))) for _ in range(10)]
            ends += [topics.offsets(_at(former), [_TOPIC])[_TOPIC, 0][1] for _ in range(10)]
            found = {
                "ends": ends,
                "new topics": [len(topics.existing(_at(former), [_NEW_TOPIC])) for _ in range(10)],
                "groups": [consumer_groups.committed(_at(former), one, [(_TOPIC, 0)])[_TOPIC, 0] for one in groups * 2],
                "records": [len([*KafkaLog(_at(former)).messages({(_TOPIC, 0): (0, 1)})]) for _ in range(6)],
                "alarms": [len(replicas.check_job("shop", _at(former), [_TOPIC])) for _ in range(6)],
                "senders": [_sender(_at(former), group).start().offset for group in groups],
            }
            assert all(set(answers) == {1} for answers in found.values()), found
