"""What the audit knows of the records that share an event id, in the windows of a period."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from surecount.audit.records.times import format_rfc3339
from surecount.history.journal.entries import Origin
from surecount.history.versions import NO_PAST, Past
from surecount.model.spec import DAY_MS, FOREVER

RETRY_MS = 31 * DAY_MS
"""A search for first records is evidence if it reaches so far back. That is the longest month."""


@dataclass(frozen=True)
class CopyQuestion:
    """The windows of some aggregates that start from ``begin`` to before ``end``, in ms since 1970.

    The ``past`` of the aggregate job has the subtotals in which earlier records of their ids are sought. Unless
    it ``may_store``, the audit adds nothing there.
    """

    aggregates: tuple[str, ...]
    begin: int
    end: int
    past: Past = NO_PAST
    may_store: bool = True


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
    - ``recount_from``: a recount from this time on reads both records of each id that counts twice
    - ``firsts_from``: the earliest Kafka timestamp of a record for whose sake a recount has taken a copy out
    - ``sent_again``: dropped copies in these windows that repeat an event of other windows, beyond the horizon
    - ``shared_from``: records that were skipped seem to have ids of these windows, from this Kafka timestamp on
    - ``seen_from``: the Kafka timestamp before which no id was sought; None if all records were seen
    - ``to_void``: the first few thousand records that repeat an id which counts already
    - ``has_deleted``: whether Kafka has deleted a record of an id that counts twice, so that no recount reads both
    - ``beyond_void``: the number of such repeats that are deleted, and that the continuous audit has not noted in time
    - ``lost``: the times of deleted records whose ids nobody has stored, as intervals
    - ``unsearched``: the times of deleted records whose earlier copies nobody has sought
    """

    dropped: int
    counted_twice: Cases
    other_values: Cases
    other_window: Cases
    is_complete: bool
    recount_from: int = FOREVER
    firsts_from: int = FOREVER
    sent_again: int = 0
    shared_from: int = FOREVER
    seen_from: int | None = None
    to_void: tuple[Origin, ...] = ()
    has_deleted: bool = False
    beyond_void: int = 0
    lost: tuple[tuple[int, int], ...] = ()
    unsearched: tuple[tuple[int, int], ...] = ()

    def to_dict(self) -> dict[str, Any]:
        """The JSON object in a statement. It has no examples, as these quote records."""
        limit = {} if self.seen_from is None else {"seen_from": format_rfc3339(self.seen_from)}
        return {
            "dropped": self.dropped,
            "counted_twice": self.counted_twice.count,
            "other_values": self.other_values.count,
            "other_window": self.other_window.count,
            "complete": self.is_complete,
            **limit,
        }
