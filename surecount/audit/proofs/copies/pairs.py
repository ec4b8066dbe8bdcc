"""Among all accepted records of some ids, find those that count twice, and dropped ones that differ. Pure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

import numpy as np

from surecount.audit.dedup.events import ID
from surecount.audit.outputs.offsets.matching import U64, Positions
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows

ACCEPTED = np.dtype(
    [
        *ID.descr,
        ("origin", "<u8"),
        ("position", "<u8"),
        ("time", "<i8"),
        ("timestamp", "<i8"),
        ("values", "<u8"),
        ("windows", "<u8"),
        ("is_asked", "?"),
        ("is_valid", "?"),
    ]
)
"""An accepted record, with its :class:`~surecount.audit.proofs.copies.contributions.Contributions`.

``position`` is where the pipeline's cluster has it, and ``timestamp`` is Kafka's. It ``is_valid`` if the present rules
accept it, too.
"""
UNREADABLE = (1 << 64) - 1
"""Stands for the digests of a record that Kafka has deleted. It is known to be of the same event as the next one."""


class Pairs(NamedTuple):
    """Some rows, each with the row of a record that counts."""

    rows: Positions
    counting: Positions

    def only(self, chosen: Mask) -> Pairs:
        """Some of the pairs."""
        return Pairs(self.rows[chosen], self.counting[chosen])


class Recounted(NamedTuple):
    """A recount: which records it has read, and for each aggregate the event times whose windows it has counted.

    Unless it ``has_earlier_ids``, it is taken to have the present rules.
    """

    has_read: Callable[[U64], Mask]
    decides: Sequence[Callable[[Ints], Mask]]
    has_earlier_ids: bool


class SharedIds:
    """Records by id and event time. Deduplication has passed those that are ``is_kept``. ``recounts`` are in order."""

    def __init__(self, records: Rows, is_kept: Mask, recounts: Sequence[Recounted]) -> None:
        order = np.lexsort((records["time"], records["check"], records["id"]))
        self.records = records = records[order]
        is_first = np.ones(len(records), bool)
        is_first[1:] = (records["id"][1:] != records["id"][:-1]) | (records["check"][1:] != records["check"][:-1])
        self._ids = np.cumsum(is_first)
        self._is_kept = is_kept[order]
        self._counts = self._after_recounts(self._is_kept, recounts)

    def _after_recounts(self, is_kept: Mask, recounts: Sequence[Recounted]) -> Mask:
        """Which records count in any aggregate. In its windows, a recount leaves one record of each id."""
        if not recounts:
            return is_kept
        records = self.records
        ranked = np.lexsort((records["origin"], records["timestamp"], ~is_kept, self._ids))
        counts = np.tile(is_kept, (len(recounts[0].decides), 1))
        for recount in recounts:
            is_read = recount.has_read(records["position"])
            may_count = is_read if recount.has_earlier_ids else is_read & records["is_valid"]
            read = ranked[may_count[ranked]]
            is_chosen = np.zeros(len(records), bool)
            is_chosen[read[np.unique(self._ids[read], return_index=True)[1]]] = True
            for in_aggregate, decides in zip(counts, recount.decides, strict=True):
                is_decided = is_read & decides(records["time"])
                in_aggregate[is_decided] = is_chosen[is_decided]
        return np.array(counts.any(axis=0))

    def counted_twice(self, horizon_ms: int, remember_ms: int) -> Pairs:
        """A pair for each further record of an id that counts in question. Its row is the one that was sent later.

        Two records on both sides of a period's bound concern the period of that one. Beyond the horizon, they also
        concern the later period: the earlier one may be closed, and bill a late record as an adjustment.

        They are two events only if they are further apart than ids are remembered, and differ in their values.
        """
        counting = np.flatnonzero(self._counts)
        before = counting[:-1]
        after = counting[1:]
        times, timestamps, is_asked = (self.records[name] for name in ("time", "timestamp", "is_asked"))
        is_in_order = timestamps[before] <= timestamps[after]
        pairs = Pairs(np.where(is_in_order, after, before), np.where(is_in_order, before, after))
        gaps = times[after] - times[before]
        values = self.records["values"]
        is_alike = (values[before] == values[after]) | (values[before] == UNREADABLE)
        is_one_event = (gaps <= max(horizon_ms, remember_ms)) | is_alike
        is_concerned = is_asked[pairs.rows] | (is_asked[after] & (gaps > horizon_ms))
        is_within = is_asked[before] & is_asked[after]
        is_same_id = self._ids[before] == self._ids[after]
        return pairs.only(is_same_id & (is_within | (is_concerned & is_one_event)))

    def first_of_each_id(self, pairs: Pairs) -> Pairs:
        """One of some pairs for each of their ids."""
        firsts = np.unique(self._ids[pairs.rows], return_index=True)[1]
        return Pairs(pairs.rows[firsts], pairs.counting[firsts])

    def dropped(self) -> Pairs:
        """Each record that does not count, with the nearest of its id that does, if one of them is in question."""
        counting = np.flatnonzero(self._counts)
        rows = np.flatnonzero(~self._counts & np.isin(self._ids, self._ids[counting]))
        at = np.searchsorted(counting, rows)
        before = counting.take(at - 1, mode="clip")
        after = counting.take(at, mode="clip")
        times = self.records["time"]
        has_before = self._ids[before] == self._ids[rows]
        has_after = self._ids[after] == self._ids[rows]
        is_after_nearer = times[after] - times[rows] < times[rows] - times[before]
        pairs = Pairs(rows, np.where(~has_before | (has_after & is_after_nearer), after, before))
        is_asked = self.records["is_asked"]
        return pairs.only(is_asked[pairs.rows] | is_asked[pairs.counting])

    def are_taken_out(self, pairs: Pairs) -> Mask:
        """Whether deduplication has passed the record of each pair of :meth:`dropped`, and a recount has not."""
        return np.array(self._is_kept[pairs.rows])

    def are_far_apart(self, pairs: Pairs, horizon_ms: int) -> Mask:
        """Whether the records of each pair are further apart than the horizon, and only one of them is in question."""
        times, is_asked = self.records["time"], self.records["is_asked"]
        is_far = np.abs(times[pairs.rows] - times[pairs.counting]) > horizon_ms
        return np.array(is_far & (is_asked[pairs.rows] != is_asked[pairs.counting]))

    def differ_in(self, digest: str, pairs: Pairs) -> Mask:
        """Whether the record of each pair has another digest than every record of its id that counts."""
        keys = self.records[digest] + self._ids.astype(np.uint64)
        is_readable = self.records[digest][pairs.counting] != UNREADABLE
        return np.array(~np.isin(keys[pairs.rows], keys[self._counts]) & is_readable)
