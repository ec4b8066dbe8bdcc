"""Which accounts a recount has moved records between: the job's verdict on each record, against the recount's. Pure."""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

import numpy as np

from surecount.audit.outputs.offsets.origins import Origins
from surecount.audit.records.wide_ints import Ints

UNKNOWN, ELSEWHERE, FILTERED, REJECTED, DUPLICATE, VOIDED = range(6)
"""Where a record is that does not count in the recount's windows. Of two verdicts on one origin, the greater holds."""


class Side(NamedTuple):
    """Some records: their origins, their numbers of events in the recount's windows, and else their accounts."""

    origins: Origins
    events: Any
    accounts: Any

    @classmethod
    def of(cls, origins: Origins, events: Ints, accounts: Any) -> Side:
        """A side that needs little memory."""
        return cls(origins, events.astype(np.min_scalar_type(int(events.max(initial=0)))), accounts.astype(np.uint8))


def moves(of_job: list[Side], of_recount: list[Side], *, is_job_whole: bool) -> Counter[str]:
    """What each account of one aggregate gains. Unless ``is_job_whole``, Kafka has deleted some of the job's input.

    A record that the recount counts and that the job never had for this aggregate is added to ``records_in``.
    """
    if not of_recount:
        return Counter()
    origins = np.unique(np.concatenate([side.origins for side in (*of_job, *of_recount)]))
    (before, source), (after, target) = (_by_origin(origins, sides) for sides in (of_job, of_recount))
    is_known = (target != UNKNOWN) & ((source != UNKNOWN) | is_job_whole)
    gained, lost = np.maximum(after - before, 0) * is_known, np.maximum(before - after, 0) * is_known
    sources = np.bincount(source[(gained > 0) & (before == 0)], minlength=VOIDED + 1).tolist()
    targets = [int(lost[target == account].sum()) for account in range(VOIDED + 1)]
    return Counter(
        records_in=sources[UNKNOWN] + sources[ELSEWHERE],
        more_events=int(gained.sum()) - sum(sources),
        filtered=targets[ELSEWHERE] + targets[FILTERED] - sources[FILTERED],
        rejected=targets[REJECTED] - sources[REJECTED],
        duplicates=targets[DUPLICATE] - sources[DUPLICATE],
        voided=targets[VOIDED],
    )


class Moved:
    """The sorted origins of single records, over all aggregates.

    The job has counted the ``rejected`` and the ``filtered`` ones, and has rejected those that are ``taken_in``.
    The recount has written rejects of those that are ``listed_in_vain``, although its rules do not reject them.
    """

    def __init__(self) -> None:
        self.rejected = self.filtered = self.taken_in = self.listed_in_vain = np.empty(0, np.uint64)

    def add(self, of_job: list[Side], of_recount: list[Side]) -> None:
        """Add the moves in one aggregate."""
        origins = np.unique(np.concatenate([side.origins for side in (*of_job, *of_recount)]))
        (before, source), (after, target) = (_by_origin(origins, sides) for sides in (of_job, of_recount))
        is_lost = (before > 0) & (after == 0)
        self.rejected = _joined(self.rejected, origins[is_lost & (target == REJECTED)])
        self.filtered = _joined(self.filtered, origins[is_lost & (target == FILTERED)])
        self.taken_in = _joined(self.taken_in, origins[(before == 0) & (after > 0) & (source == REJECTED)])


def _joined(known: Origins, more: Origins) -> Origins:
    return np.union1d(known, more) if len(more) else known


def _by_origin(origins: Origins, sides: list[Side]) -> tuple[Any, Any]:
    events, accounts = np.zeros(len(origins), np.int32), np.zeros(len(origins), np.uint8)
    for side in sides:
        at = origins.searchsorted(side.origins)
        np.add.at(events, at, side.events.astype(np.int32))
        np.maximum.at(accounts, at, side.accounts)
    return events, accounts
