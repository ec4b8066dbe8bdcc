"""Consumer groups: members, eager rebalances, and committed offsets."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from confluent_kafka import KafkaError, TopicPartition

from tests.simulation.kafka.errors import failure
from tests.simulation.process import Process

if TYPE_CHECKING:
    from tests.simulation.kafka.broker import Broker


class Committed(NamedTuple):
    offset: int
    metadata: str | None
    at_ms: int


@dataclass(eq=False)
class GroupMember:
    """A subscribed consumer. It sends heartbeats while its process runs."""

    topics: list[str]
    process: Process | None
    session_ms: int
    max_poll_ms: int
    polled_ms: int
    heard_ms: int
    has_joined: bool = False
    """Whether it has given up its partitions for the present rebalance."""
    partitions: list[tuple[str, int]] | None = None
    """None during a rebalance."""


class Group:
    """A rebalance ends when each member has joined again, or has timed out."""

    def __init__(self, broker: Broker) -> None:
        self._broker, self._world = broker, broker.world
        self.members: list[GroupMember] = []
        self.offsets: dict[tuple[str, int], Committed] = {}
        self._empty_since_ms: int | None = None

    def join(self, member: GroupMember) -> None:
        if member not in self.members:
            self.expire_offsets()
            self.members.append(member)
            self._broker.active_groups[self] = None
            self.rebalance()
        member.has_joined = True
        self._assign()

    def leave(self, member: GroupMember) -> None:
        if member in self.members:
            self.members.remove(member)
            member.partitions, member.has_joined = None, False
            self.rebalance()
            self._assign()
            if not self.members:
                self._empty_since_ms = self._world.now_ms
                del self._broker.active_groups[self]

    def rebalance(self) -> None:
        for member in self.members:
            if member.partitions is not None:
                member.partitions, member.has_joined = None, False

    def _assign(self) -> None:
        """Give each member a range of the partitions of each topic."""
        if not all(member.has_joined for member in self.members):
            return
        for member in self.members:
            member.partitions = []
        for name, topic in sorted(self._broker.topics.items()):
            readers = [member for member in self.members if name in member.topics]
            for number in range(len(topic.logs) if readers else 0):
                readers[number * len(readers) // len(topic.logs)].partitions.append((name, number))

    def run_timers(self) -> None:
        now_ms = self._world.now_ms
        for member in [*self.members]:
            process = member.process
            if process is None or not (process.killed or process.paused_at_ms is not None):
                member.heard_ms = now_ms
            if now_ms > min(member.heard_ms + member.session_ms, member.polled_ms + member.max_poll_ms):
                self.leave(member)

    def checked(self, offsets: Iterable[TopicPartition]) -> dict[tuple[str, int], Committed]:
        """Offsets as the group stores them. Raises KafkaException for one that the broker refuses."""
        self.expire_offsets()
        accepted = {}
        for each in offsets:
            if self._broker.log(each.topic, each.partition) is None:
                raise failure(KafkaError.UNKNOWN_TOPIC_OR_PART)
            if len(each.metadata or "") > int(self._broker.settings["offset.metadata.max.bytes"]):
                raise failure(KafkaError.OFFSET_METADATA_TOO_LARGE)
            if each.offset >= 0:
                accepted[each.topic, each.partition] = Committed(each.offset, each.metadata or None, self._world.now_ms)
        return accepted

    def commit(self, offsets: Iterable[TopicPartition], member: GroupMember | None) -> None:
        """While a group has members, only they may commit."""
        if member not in self.members and (self.members or member is not None):
            raise failure(KafkaError.UNKNOWN_MEMBER_ID)
        accepted = self.checked(offsets)
        self.offsets |= accepted

    def expire_offsets(self) -> None:
        """Offsets expire some time after the last member left or, in a group that never had one, after their commit."""
        if not self.members:
            oldest_ms = self._world.now_ms - int(self._broker.settings["offsets.retention.minutes"]) * 60_000
            self.offsets = {
                partition: committed
                for partition, committed in self.offsets.items()
                if (self._empty_since_ms or committed.at_ms) > oldest_ms
            }
            if self._empty_since_ms is not None and self._empty_since_ms <= oldest_ms:
                self._empty_since_ms = None  # the broker has forgotten the group
