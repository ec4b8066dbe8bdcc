"""What Kafka has deleted, by topic and window. Only that excuses a refusal, a mark or an unproven window.

No event comes before its time. So a deleted record, of any topic, is of a window that starts by its Kafka timestamp.
"""

from __future__ import annotations

from collections.abc import Collection

from tests.simulation.histories.rules import HOUR
from tests.simulation.histories.stage import Stage

LONG_AGO = -1
INPUT = ("in", "clean", "dropped")
OUTPUTS = ("results", "corrections")
CORRECTIONS = ("corrections",)
REJECTS = ("rejects",)
EVIDENCE = (*INPUT, *OUTPUTS)
"""The topics that prove a number, by the ends of their names."""

_AHEAD = 3 * HOUR
"""More than the commands allow an event to be ahead of its record: an hour each for Kafka and for the job."""


class Deletions:
    def __init__(self, stage: Stage) -> None:
        self._stage = stage

    def lost_until(self, topics: Collection[str]) -> int:
        """The timestamp of the newest deleted record of these topics."""
        trimmed = self._stage.trimmed()
        return max((trimmed[topic].last_gone_ms for topic in topics if topic in trimmed), default=LONG_AGO)

    def doubted_until(self, topics: Collection[str]) -> int:
        """The same for a command, which sees only the first records that remain."""
        trimmed = self._stage.trimmed()
        return max((max(trimmed[topic]) + _AHEAD for topic in topics if topic in trimmed), default=LONG_AGO)

    def has_lost(self, topics: Collection[str], start: int = 0) -> bool:
        """Whether the windows from ``start`` on can have lost a record of these topics."""
        return start <= self.lost_until(topics)

    def is_doubted(self, topics: Collection[str], start: int) -> bool:
        """Whether a command has to fear that."""
        return start <= self.doubted_until(topics)
