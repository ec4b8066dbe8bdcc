"""Clients still reach a leader that is cut off from the other brokers, while its successor takes records."""

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec

from surecount.config import Kafka
from surecount.kafka import clients, topics
from surecount.kafka.admin import Admin
from surecount.kafka.topic_rules import Topic
from surecount.waiting import wait_until
from tests.hosts.cluster import connected
from tests.hosts.firewall import cut
from tests.hosts.network import BROKERS
from tests.hosts.servers import KAFKA_PORT

_TOPIC = "former-leader"


def _at(*hosts):
    return Kafka(bootstrap_servers=",".join(f"{host}:{KAFKA_PORT}" for host in hosts))


def _end(admin):
    return admin.offsets([TopicPartition(_TOPIC, 0)], OffsetSpec.latest())[_TOPIC, 0]


def run():
    with connected() as cluster:
        Admin(cluster.kafka).create([Topic(_TOPIC, 1, 3, {})])
        known = wait_until(lambda: Admin(cluster.kafka).metadata().topics.get(_TOPIC), 60, "the topic")
        former = f"kafka-{known.partitions[0].leader}"
        others = [host for host in BROKERS if host != former]
        # Each client chooses a broker at random.
        earlier = [Admin(_at(former)) for _ in range(6)]
        assert {_end(admin) for admin in earlier} == {0}
        with cut([former], others):
            for host in others:
                wait_until(lambda host=host: len(Admin(_at(host)).metadata().brokers) == 2, 120, "a new leader")
            producer = clients.producer({**clients.properties(_at(*others)), "enable.idempotence": True})
            producer.produce(_TOPIC, b"new")
            assert producer.flush(120) == 0
            ends = [_end(admin) for admin in earlier]
            ends += [_end(Admin(_at(former))) for _ in range(10)]
            ends += [topics.offsets(_at(former), [_TOPIC])[_TOPIC, 0][1] for _ in range(10)]
            assert set(ends) == {1}, ends
