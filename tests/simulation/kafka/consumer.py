"""A simulated consumer. The seed chooses the order of partitions, and how many records each fetch brings."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, OFFSET_INVALID, OFFSET_STORED, KafkaError, Message, TopicPartition

from tests.simulation.errors import Unsupported
from tests.simulation.kafka.broker import Broker
from tests.simulation.kafka.client import SimulatedClient
from tests.simulation.kafka.cursor import Cursor
from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.groups import Group, GroupMember
from tests.simulation.kafka.log import PartitionLog

OnRebalance = Callable[[Any, list[TopicPartition]], object]

_SHORT_FETCHES = 0.2
_COMMIT_RETRY_S = 2


def _keys(partitions: Iterable[TopicPartition]) -> list[tuple[str, int]]:
    return [(each.topic, each.partition) for each in partitions]


class SimulatedConsumer(SimulatedClient):
    """An actor's ``consume`` gets all that it can read, up to the number that it asks for."""

    def __init__(self, broker: Broker, config: Mapping[str, Any]) -> None:
        super().__init__(broker, config)
        self._committed_only = config.get("isolation.level", "read_committed") == "read_committed"
        self._cursors: dict[tuple[str, int], Cursor] = {}
        self._paused: set[tuple[str, int]] = set()
        self._member: GroupMember | None = None
        self._owned: list[tuple[str, int]] | None = None
        self._has_assigned = self._is_closed = False

    @property
    def _group(self) -> Group:
        return self._broker.groups[self._config["group.id"]]

    def _check_alive(self) -> None:
        super()._check_alive()
        if self._is_closed:
            raise RuntimeError("Consumer closed")

    def assign(self, partitions: Iterable[TopicPartition]) -> None:
        self._check_alive()
        self._cursors, self._has_assigned = {}, True
        self.incremental_assign(partitions)

    def incremental_assign(self, partitions: Iterable[TopicPartition]) -> None:
        self._check_alive()
        for each in partitions:
            if (each.topic, each.partition) in self._cursors:
                raise failure(KafkaError._CONFLICT)
            self._cursors[each.topic, each.partition] = self._cursor(each)

    def _cursor(self, start: TopicPartition) -> Cursor:
        offset = start.offset
        if offset in (OFFSET_INVALID, OFFSET_STORED):
            offset = self._stored((start.topic, start.partition)).offset
        reset = self._config.get("auto.offset.reset", "latest")
        return Cursor(offset, self._committed_only, reset, self._is_on("enable.partition.eof"))

    def incremental_unassign(self, partitions: Iterable[TopicPartition]) -> None:
        self._check_alive()
        for key in _keys(partitions):
            if self._cursors.pop(key, None) is None:
                raise failure(KafkaError._INVALID_ARG)

    def unassign(self) -> None:
        self.assign([])

    def assignment(self) -> list[TopicPartition]:
        self._check_alive()
        return [TopicPartition(*key) for key in sorted(self._cursors)]

    def seek(self, partition: TopicPartition) -> None:
        self._check_alive()
        if (partition.topic, partition.partition) not in self._cursors:
            raise failure(KafkaError._UNKNOWN_PARTITION)
        self._cursors[partition.topic, partition.partition] = self._cursor(partition)

    def pause(self, partitions: Iterable[TopicPartition]) -> None:
        self._check_alive()
        self._paused.update(_keys(partitions))

    def resume(self, partitions: Iterable[TopicPartition]) -> None:
        self._check_alive()
        self._paused.difference_update(_keys(partitions))

    def position(self, partitions: Iterable[TopicPartition]) -> list[TopicPartition]:
        self._check_alive()
        positions = {key: cursor.position for key, cursor in self._cursors.items()}
        return [TopicPartition(*key, positions.get(key, OFFSET_INVALID)) for key in _keys(partitions)]

    def poll(self, timeout: float = -1) -> Message | None:
        return next(iter(self.consume(1, timeout)), None)

    def consume(self, num_messages: int = 1, timeout: float = -1) -> list[Message]:
        """Unlike librdkafka, it does not wait for more once it has a message."""
        self._call()
        if self._is_on("enable.auto.commit", default=True):
            raise Unsupported("enable.auto.commit")
        messages = self._fetch(num_messages)
        if not messages and self._block(timeout, self._has_news):
            messages = self._fetch(num_messages)
        return messages

    def _readable(self) -> list[tuple[Cursor, PartitionLog]]:
        # Sorted, since the product assigns sets, whose order differs from one Python process to the next.
        cursors = [(self._cursors[key], self._broker.log(*key)) for key in sorted(self._cursors.keys() - self._paused)]
        return [(cursor, log) for cursor, log in cursors if log is not None and self._gets_news(cursor, log)]

    def _gets_news(self, cursor: Cursor, log: PartitionLog) -> bool:
        offset = log.start if cursor.offset == OFFSET_BEGINNING else cursor.offset
        is_too_slow = int(self._config.get("fetch.wait.max.ms", 500)) < self._broker.remote_read_ms
        if is_too_slow and log.start <= offset < log.local_start and not self._world.is_acting:
            return False
        return cursor.has_news(log)

    def _has_news(self) -> bool:
        return (self._member is not None and self._member.partitions != self._owned) or bool(self._readable())

    def _fetch(self, most: int) -> list[Message]:
        if self._member is not None and (error := self._follow_group(self._member)) is not None:
            return [Message(error=error)]
        readable, chance = self._readable(), self._world.chance
        if readable and not self._world.is_acting:
            chance.shuffle(readable)
            if chance.random() < _SHORT_FETCHES:
                most = min(most, chance.randint(1, sum(max(1, log.end - cursor.offset) for cursor, log in readable)))
        messages: list[Message] = []
        for cursor, log in readable:
            if len(messages) < most:
                messages += cursor.fetch(log, most - len(messages))
        return messages

    def subscribe(
        self, topics: list[str], on_assign: OnRebalance | None = None, on_revoke: OnRebalance | None = None
    ) -> None:
        self._call()
        if self._member is not None or "group.instance.id" in self._config or any(t.startswith("^") for t in topics):
            raise Unsupported("a second subscription, a static member or a pattern")
        session_ms = int(self._config.get("session.timeout.ms", 45_000))
        max_poll_ms = int(self._config.get("max.poll.interval.ms", 300_000))
        now_ms = self._world.now_ms
        self._member = GroupMember([*topics], self._process, session_ms, max_poll_ms, now_ms, now_ms)
        self._on_assign, self._on_revoke = on_assign, on_revoke

    def _follow_group(self, member: GroupMember) -> KafkaError | None:
        """Take part in a rebalance, if there is one."""
        now_ms = self._world.now_ms
        is_late = self._owned is not None and now_ms - member.polled_ms > member.max_poll_ms
        member.polled_ms = member.heard_ms = now_ms
        if is_late:
            self._group.leave(member)
            return KafkaError(KafkaError._MAX_POLL_EXCEEDED)
        if member.partitions is None:
            self._revoke()
            self._group.join(member)
        if member.partitions is not None and self._owned is None:
            self._owned, self._has_assigned = member.partitions, False
            partitions = [TopicPartition(*key) for key in self._owned]
            if self._on_assign is not None:
                self._on_assign(self, partitions)
            if not self._has_assigned:
                self.assign(partitions)
        return None

    def _revoke(self) -> None:
        if self._owned is not None:
            owned, self._owned = self._owned, None
            if self._on_revoke is not None:
                self._on_revoke(self, [TopicPartition(*key) for key in owned])
            self._cursors = {}

    def commit(self, *, offsets: list[TopicPartition], asynchronous: bool = True) -> list[TopicPartition]:
        self._call()
        if asynchronous:
            raise Unsupported("an asynchronous commit")
        what = f"commit offsets {self._config['group.id']} {sorted((p.topic, p.partition, p.offset) for p in offsets)}"
        commit = partial(self._group.commit, offsets, self._member)
        if not self._write(what, commit, _COMMIT_RETRY_S):  # librdkafka repeats it until the broker is back
            self._world.write(what, commit)
        return offsets

    def committed(self, partitions: Iterable[TopicPartition], timeout: float = -1) -> list[TopicPartition]:
        """With ``read_committed``, it waits for open transactions that have one of the offsets."""

        def is_stable() -> bool:
            return not any(self._broker.transactions.has_pending_offset(self._group, key) for key in keys)

        self._call()
        keys = _keys(partitions)
        if self._committed_only and not is_stable() and not self._block(timeout, is_stable):
            raise failure(KafkaError._TIMED_OUT, "Failed to get committed offsets: Local: Timed out")
        return [*map(self._stored, keys)]

    def _stored(self, key: tuple[str, int]) -> TopicPartition:
        self._group.expire_offsets()
        if (stored := self._group.offsets.get(key)) is None:
            return TopicPartition(*key)
        return TopicPartition(*key, stored.offset, *([stored.metadata] if stored.metadata else []))

    def consumer_group_metadata(self) -> bytes:
        self._check_alive()
        return self._config["group.id"].encode()

    def get_watermark_offsets(
        self,
        partition: TopicPartition,
        timeout: float = -1,  # noqa: ARG002
        cached: bool = False,
    ) -> tuple[int, int]:
        if cached:
            log = self._broker.log(partition.topic, partition.partition)
            return (OFFSET_INVALID, OFFSET_INVALID) if log is None else (log.start, log.end)
        self._call()
        log = self._existing(partition)
        return log.start, log.readable_end(self._committed_only)

    def offsets_for_times(self, partitions: list[TopicPartition], timeout: float = -1) -> list[TopicPartition]:  # noqa: ARG002
        self._call()
        return [
            TopicPartition(p.topic, p.partition, self._existing(p).offset_at(p.offset, committed=self._committed_only))
            for p in partitions
        ]

    def _existing(self, partition: TopicPartition) -> PartitionLog:
        if (log := self._broker.log(partition.topic, partition.partition)) is None:
            raise failure(KafkaError._UNKNOWN_PARTITION)
        return log

    def close(self) -> None:
        # It may be a generator's last act, which cannot raise.
        if self._is_closed or (self._process is not None and self._process.killed):
            return
        self._check_alive()
        if self._member is not None:
            self._revoke()
            self._group.leave(self._member)
        self._is_closed = True
