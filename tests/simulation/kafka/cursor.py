"""A consumer's place in one partition."""

from __future__ import annotations

from dataclasses import dataclass

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, KafkaError, Message

from tests.simulation.kafka.log import PartitionLog

_FROM_START = ("earliest", "smallest", "beginning")


@dataclass
class Cursor:
    """``offset`` is the next one to fetch, and may be a logical one. ``reset`` is ``auto.offset.reset``."""

    offset: int
    committed: bool
    reset: str
    reports_end: bool
    position: int = OFFSET_INVALID
    """The offset after the last record or marker that was consumed."""
    reported_end: int | None = None
    has_failed: bool = False

    def has_news(self, log: PartitionLog) -> bool:
        if self.has_failed:
            return False
        end = log.readable_end(self.committed)
        is_new_end = self.reports_end and self.offset == end != self.reported_end
        return self.offset < end or self.offset > log.end or is_new_end

    def fetch(self, log: PartitionLog, most: int) -> list[Message]:
        """Up to ``most`` records and events."""
        end = log.readable_end(self.committed)
        self.offset = {OFFSET_BEGINNING: log.start, OFFSET_END: end}.get(self.offset, self.offset)
        if not log.start <= self.offset <= log.end:
            if self.reset == "error":
                self.has_failed = True
                reason = "fetch failed due to requested offset not available on the broker: Broker: Offset out of range"
                return [self._event(log, KafkaError(KafkaError._AUTO_OFFSET_RESET, reason))]
            self.offset = log.start if self.reset in _FROM_START else end
        messages, reached = log.read(self.offset, most, committed=self.committed)
        if reached > self.offset:
            self.offset = self.position = reached
        if self.reports_end and len(messages) < most and self.offset == end != self.reported_end:
            self.reported_end = end
            messages.append(self._event(log, KafkaError(KafkaError._PARTITION_EOF)))
        return messages

    def _event(self, log: PartitionLog, error: KafkaError) -> Message:
        return Message(
            topic=log.topic, partition=log.number, offset=self.offset, value=error.str().encode(), error=error
        )
