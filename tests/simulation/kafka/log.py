"""The log of a partition."""

from __future__ import annotations

from bisect import bisect_left
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

from confluent_kafka import Message

if TYPE_CHECKING:
    from tests.simulation.kafka.transactions import Transaction

_OFFSET = attrgetter("offset")


class LogEntry(NamedTuple):
    """What an offset holds: a record, or without ``message`` a transaction marker."""

    offset: int
    timestamp_ms: int
    message: Message | None
    transaction: Transaction | None

    @property
    def is_aborted(self) -> bool:
        return self.transaction is not None and self.transaction.state == "aborted"


class PartitionLog:
    """``start`` is the log start offset, and ``end`` the high watermark."""

    def __init__(self, topic: str, number: int) -> None:
        self.topic, self.number = topic, number
        self.entries: list[LogEntry] = []
        self.start = self.end = 0
        self.leader_epoch = 0
        self.disconnections = 0
        """How often its consumers have lost their connection."""
        self.last_gone_ms = -1
        """The newest timestamp of a deleted entry."""
        self.local_start = 0
        """The entries before this offset are only in tiered storage."""
        self._first_offsets: dict[Transaction, int] = {}

    @property
    def stable(self) -> int:
        """The last stable offset: the first one of the oldest transaction that has no marker yet."""
        return max(self.start, min(self._first_offsets.values())) if self._first_offsets else self.end

    def readable_end(self, committed: bool) -> int:
        return self.stable if committed else self.end

    def append(self, timestamp_ms: int, message: Message | None, transaction: Transaction | None) -> None:
        """Append a record, whose offset is ``end``, or a marker."""
        if message is None:
            self._first_offsets.pop(transaction, None)
        elif transaction is not None:
            self._first_offsets.setdefault(transaction, self.end)
            transaction.written[self] += 1
        self.entries.append(LogEntry(self.end, timestamp_ms, message, transaction))
        self.end += 1

    def read(self, offset: int, most: int, *, committed: bool) -> tuple[list[Message], int]:
        """Up to ``most`` records from an offset on, and the offset at which to continue."""
        end, messages = self.readable_end(committed), []
        for index in range(bisect_left(self.entries, offset, key=_OFFSET), len(self.entries)):
            entry = self.entries[index]
            if entry.offset >= end:
                break
            if len(messages) == most:
                return messages, entry.offset
            if entry.message is not None and not (committed and entry.is_aborted):
                messages.append(entry.message)
        return messages, max(offset, end)

    def entry_at(self, offset: int) -> LogEntry | None:
        """None if the offset is deleted, or not given yet."""
        index = bisect_left(self.entries, offset, key=_OFFSET)
        return next((entry for entry in self.entries[index : index + 1] if entry.offset == offset), None)

    def first_since(self, timestamp_ms: int) -> LogEntry | None:
        """The first entry with this timestamp or a later one. Markers and aborted records count."""
        return next((entry for entry in self.entries if entry.timestamp_ms >= timestamp_ms), None)

    def offset_at(self, timestamp_ms: int, *, committed: bool) -> int:
        """The answer to ListOffsets, in which -1 asks for the latest offset and -2 for the earliest. -1 if none."""
        end = self.readable_end(committed)
        if timestamp_ms in (-1, -2):
            return end if timestamp_ms == -1 else self.start
        entry = self.first_since(timestamp_ms)
        return entry.offset if entry is not None and entry.offset < end else -1

    def delete_before(self, offset: int) -> None:
        self.start = max(self.start, offset)
        gone = bisect_left(self.entries, offset, key=_OFFSET)
        self.last_gone_ms = max([self.last_gone_ms, *(entry.timestamp_ms for entry in self.entries[:gone])])
        del self.entries[:gone]

    def truncate(self, offset: int) -> None:
        """Lose the entries from an offset on, as in an unclean election. New records get their offsets."""
        del self.entries[bisect_left(self.entries, offset, key=_OFFSET) :]
        self._first_offsets = {owner: first for owner, first in self._first_offsets.items() if first < offset}
        self.end = offset
        self.leader_epoch += 1
        self.disconnections += 1

    def restore(self, offset: int) -> None:
        """Lose the entries from an offset on, as when a broker gets an older disk. It uses its leader epoch again."""
        self.truncate(offset)
        self.leader_epoch -= 1

    def compact(self, before_ms: int, tombstones_before_ms: int) -> None:
        """Of the stable records up to a time, keep the last committed one of each key. Old tombstones go, too."""
        young = self.first_since(before_ms + 1)
        count = bisect_left(self.entries, min(self.stable, young.offset if young else self.end), key=_OFFSET)
        old = [entry for entry in self.entries[:count] if entry.message is None or not entry.is_aborted]
        last = {entry.message.key(): entry for entry in old if entry.message is not None}

        def stays(entry: LogEntry) -> bool:
            if entry.message is None:
                return True
            is_expired = entry.message.value() is None and entry.timestamp_ms < tombstones_before_ms
            return last[entry.message.key()] is entry and not is_expired

        self.entries[:count] = filter(stays, old)
