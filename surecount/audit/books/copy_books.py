"""What the audit knows of the records that share an event id, in the windows of a period."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class CopyQuestion:
    """The windows of some aggregates that start from ``begin`` to before ``end``, in ms since 1970."""

    aggregates: tuple[str, ...]
    begin: int
    end: int


@dataclass(frozen=True)
class Cases:
    """How many there are, and the first ones in words."""

    count: int = 0
    examples: tuple[str, ...] = ()


@dataclass(frozen=True)
class CopyBooks:
    """The ids that may make a period's numbers wrong. Void ids are left out.

    - ``dropped``: the number of copies that were compared with a record that counts
    - ``counted_twice``: ids of which several records count
    - ``other_values``: dropped copies with another key or measured value, or for other aggregates
    - ``other_window``: further ones that differ only in their window
    - ``is_complete``: false if Kafka may have deleted records that would have to be compared
    """

    dropped: int
    counted_twice: Cases
    other_values: Cases
    other_window: Cases
    is_complete: bool

    def to_dict(self) -> dict[str, Any]:
        """The JSON object in a statement. It has no examples, as these quote records."""
        return {
            "dropped": self.dropped,
            "counted_twice": self.counted_twice.count,
            "other_values": self.other_values.count,
            "other_window": self.other_window.count,
            "complete": self.is_complete,
        }
