"""One broker: its topics, its retention, and its faults."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from confluent_kafka import KafkaError, Message, Uuid

from tests.simulation.kafka import settings
from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.groups import Group
from tests.simulation.kafka.log import PartitionLog
from tests.simulation.kafka.transactions import TransactionCoordinator

if TYPE_CHECKING:
    from tests.simulation.world import World

Loss = Literal["request", "answer"]
"""What gets lost. A request whose answer is lost has taken effect."""


@dataclass
class StoredTopic:
    """``own`` are the settings that were given for this topic."""

    id: Uuid
    logs: list[PartitionLog]
    own: dict[str, str]

    def setting(self, name: str) -> str:
        return self.own.get(name, settings.TOPIC[name])


class Broker:
    """A cluster of one broker. Its faults are rates from 0 to 1, and are off at first.

    - ``lost_answers``: the client hears nothing of a write, which may have had its effect. Actors are spared.
    - ``late_markers``: the markers of a transaction come some milliseconds after its end, partition by partition.

    ``next_loss`` is a loss for the next write only.

    ``remote_read_ms`` is how long a read from tiered storage takes. As before Kafka 3.8, a consumer whose fetches wait
    for less gets empty answers. The simulated jobs do not notice it.
    """

    def __init__(self, world: World) -> None:
        self.world = world
        self.settings = dict(settings.BROKER)
        self.topics: dict[str, StoredTopic] = {}
        self.groups: defaultdict[str, Group] = defaultdict(lambda: Group(self))
        self.active_groups: dict[Group, None] = {}
        self.transactions = TransactionCoordinator(self)
        self.lost_answers = self.late_markers = 0.0
        self.next_loss: Loss | None = None
        self.remote_read_ms = 0.0

    def log(self, topic: str, partition: int) -> PartitionLog | None:
        logs = self.topics[topic].logs if topic in self.topics else ()
        return logs[partition] if 0 <= partition < len(logs) else None

    def records(self, topic: str, *, committed: bool = True) -> list[Message]:
        """What a consumer can read of a topic now, partition by partition. It takes no time."""
        logs = self.topics[topic].logs
        return [message for log in logs for message in log.read(log.start, log.end, committed=committed)[0]]

    def check_new_topic(self, name: str, config: Mapping[str, str], replicas: int = 1) -> None:
        if name in self.topics:
            raise failure(KafkaError.TOPIC_ALREADY_EXISTS, f"Topic '{name}' already exists.")
        if replicas > 1:
            raise failure(KafkaError.INVALID_REPLICATION_FACTOR)
        self.check_settings(config)

    def check_settings(self, config: Mapping[str, str]) -> None:
        if unknown := config.keys() - settings.TOPIC.keys():
            raise failure(KafkaError.INVALID_CONFIG, f"Unknown topic config name: {min(unknown)}")

    def create_topic(self, name: str, partitions: int = 1, config: Mapping[str, object] | None = None) -> None:
        own = {setting: str(value) for setting, value in (config or {}).items()}
        self.check_new_topic(name, own)
        bits = self.world.chance.getrandbits
        self.topics[name] = StoredTopic(Uuid(bits(63), bits(63)), [], own)
        self.add_partitions(name, partitions)

    def add_partitions(self, name: str, total: int) -> None:
        logs = self.topic(name).logs
        if total <= len(logs):
            raise failure(KafkaError.INVALID_PARTITIONS)
        logs += [PartitionLog(name, number) for number in range(len(logs), total)]
        self._rebalance_readers(name)

    def delete_topic(self, name: str) -> None:
        """Delete a topic, and the offsets that groups have committed for it."""
        self.topic(name)
        del self.topics[name]
        for group in self.groups.values():
            group.offsets = {partition: offset for partition, offset in group.offsets.items() if partition[0] != name}
        self._rebalance_readers(name)

    def topic(self, name: str) -> StoredTopic:
        if name not in self.topics:
            raise failure(KafkaError.UNKNOWN_TOPIC_OR_PART)
        return self.topics[name]

    def _rebalance_readers(self, topic: str) -> None:
        for group in self.active_groups:
            if any(topic in member.topics for member in group.members):
                group.rebalance()

    def move_to_remote(self, read_ms: float, *names: str) -> None:
        """Move all that some topics have now to tiered storage. Without names, of all topics that may be tiered."""
        self.remote_read_ms = read_ms
        for name in names or self.topics:
            if "compact" not in self.topics[name].setting("cleanup.policy"):
                for log in self.topics[name].logs:
                    log.local_start = log.stable

    def apply_retention(self) -> None:
        """Delete and compact all that the topics' settings allow. A real broker would wait for whole segments."""
        now_ms = self.world.now_ms
        self.world.note("retention")
        for topic in self.topics.values():
            policy, retention_ms = topic.setting("cleanup.policy"), int(topic.setting("retention.ms"))
            for log in topic.logs:
                if "delete" in policy and retention_ms >= 0:
                    kept = log.first_since(now_ms - retention_ms)
                    log.delete_before(log.end if kept is None else kept.offset)
                if "compact" in policy:
                    lag_ms, tombstone_ms = (
                        topic.setting(f"{s}.ms") for s in ("min.compaction.lag", "delete.retention")
                    )
                    log.compact(now_ms - int(lag_ms), now_ms - int(tombstone_ms))

    def run_timers(self) -> None:
        self.transactions.run_timers()
        for group in [*self.active_groups]:
            group.run_timers()

    def draw_loss(self) -> Loss | None:
        """Decide whether a write gets lost."""
        if self.world.is_acting:
            return None
        loss, self.next_loss = self.next_loss, None
        if loss is None and self.lost_answers and self.world.chance.random() < self.lost_answers:
            loss = self.world.chance.choice(("request", "answer"))
        if loss is not None:
            self.world.note(f"lost {loss}")
        return loss
