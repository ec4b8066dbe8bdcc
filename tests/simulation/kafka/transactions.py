"""The transaction coordinator: epochs, fencing, markers and time-outs."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from confluent_kafka import KafkaError, Message

from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.groups import Committed, Group
from tests.simulation.kafka.log import PartitionLog

if TYPE_CHECKING:
    from tests.simulation.kafka.broker import Broker

_LATEST_MARKER_MS = 30


@dataclass(eq=False)
class Transaction:
    """It begins with its first record or offset. ``unmarked`` are its partitions that have no marker yet."""

    id: str
    epoch: int
    began_ms: int
    timeout_ms: int
    state: Literal["open", "committed", "aborted"] = "open"
    unmarked: dict[PartitionLog, int] = field(default_factory=dict)
    """Once it has ended, each with the time at which its marker is due."""
    offsets: dict[Group, dict[tuple[str, int], Committed]] = field(default_factory=dict)
    written: Counter[PartitionLog] = field(default_factory=Counter)
    """The number of its records in each partition."""

    def kept_records(self) -> list[Message]:
        """Its records that are not deleted, partition by partition."""
        entries = (entry for log in self.written for entry in log.entries)
        return [entry.message for entry in entries if entry.transaction is self and entry.message is not None]


class TransactionCoordinator:
    """Its methods raise KafkaException with the broker's error."""

    def __init__(self, broker: Broker) -> None:
        self._broker, self._world = broker, broker.world
        self.epochs: dict[str, int] = {}
        """The present epoch of each transactional id."""
        self.timeouts_ms: dict[str, int] = {}
        self.last: dict[str, Transaction] = {}
        """The newest transaction of each id that has had one."""
        self.by_epoch: dict[tuple[str, int], Transaction] = {}
        """The newest transaction of each id and epoch. Flink takes a new epoch for each."""
        self._incomplete: dict[str, Transaction] = {}

    def register(self, name: str, timeout_ms: int) -> int:
        """Fence all producers of a transactional id, abort its open transaction, and return the new epoch."""
        if timeout_ms > int(self._broker.settings["transaction.max.timeout.ms"]):
            raise failure(KafkaError.INVALID_TRANSACTION_TIMEOUT)
        self.abort(name)
        self.timeouts_ms[name] = timeout_ms
        return self.epochs[name]

    def ongoing(self, name: str, epoch: int) -> Transaction:
        """The open transaction of a producer, which begins now if there is none."""
        self._check_epoch(name, epoch)
        transaction = self._incomplete.get(name)
        if transaction is None or transaction.state != "open":
            self._complete(name)
            transaction = Transaction(name, epoch, self._world.now_ms, self.timeouts_ms[name])
            self.last[name] = self.by_epoch[name, epoch] = self._incomplete[name] = transaction
        return transaction

    def commit(self, name: str, epoch: int) -> None:
        """Commit the transaction of a producer, which may be dead. A repeated commit succeeds, too.

        Raises PRODUCER_FENCED after a time-out or a newer producer, and INVALID_TXN_STATE if nothing was written.
        """
        self.end(name, epoch, "committed")

    def end(self, name: str, epoch: int, state: Literal["committed", "aborted"]) -> None:
        self._check_epoch(name, epoch)
        transaction = self.last.get(name)
        if transaction is None or transaction.epoch != epoch or transaction.state not in ("open", state):
            raise failure(KafkaError.INVALID_TXN_STATE)
        if transaction.state == "open":
            self._decide(transaction, state)

    def open(self, prefix: str = "") -> list[Transaction]:
        """The open transactions whose ids have a prefix, the oldest first."""
        return [each for each in self._incomplete.values() if each.state == "open" and each.id.startswith(prefix)]

    def abort(self, name: str) -> None:
        """Abort the open transaction of an id, if there is one, and fence its producer."""
        if (transaction := self._incomplete.get(name)) is not None and transaction.state == "open":
            self._decide(transaction, "aborted")
        self._complete(name)
        self.epochs[name] = self.epochs.get(name, -1) + 1

    def has_pending_offset(self, group: Group, partition: tuple[str, int]) -> bool:
        return any(partition in transaction.offsets.get(group, ()) for transaction in self._incomplete.values())

    def run_timers(self) -> None:
        now_ms = self._world.now_ms
        for transaction in [*self._incomplete.values()]:
            if transaction.state != "open":
                self._write_markers(transaction, now_ms)
            elif now_ms > transaction.began_ms + transaction.timeout_ms:
                self._world.note(f"time-out of {transaction.id}")
                self.abort(transaction.id)

    def _check_epoch(self, name: str, epoch: int) -> None:
        if self.epochs.get(name) != epoch:
            raise failure(KafkaError.PRODUCER_FENCED)

    def _decide(self, transaction: Transaction, state: Literal["committed", "aborted"]) -> None:
        transaction.state = state
        self._world.note(f"{transaction.id} {state}")
        now_ms, chance = self._world.now_ms, self._world.chance
        if self._broker.late_markers and chance.random() < self._broker.late_markers:
            transaction.unmarked = {log: now_ms + chance.randint(0, _LATEST_MARKER_MS) for log in transaction.unmarked}
        self._write_markers(transaction, now_ms)

    def _complete(self, name: str) -> None:
        if name in self._incomplete:
            self._write_markers(self._incomplete[name], float("inf"))

    def _write_markers(self, transaction: Transaction, until_ms: float) -> None:
        for log in [log for log, due_ms in transaction.unmarked.items() if due_ms <= until_ms]:
            log.append(self._world.now_ms, None, transaction)
            del transaction.unmarked[log]
        if not transaction.unmarked:
            del self._incomplete[transaction.id]
            if transaction.state == "committed":
                for group, offsets in transaction.offsets.items():
                    group.offsets.update(offsets)
