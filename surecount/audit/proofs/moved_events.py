"""Find out whether the present code gives events other times than earlier code did, across the bounds of a period."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.records.judged import Judged
from surecount.audit.records.own_times import time_reader
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.subtotals.count import messages_of
from surecount.cluster.kafka.ranges import Ranges

if TYPE_CHECKING:
    from surecount.model.config import Pipeline
    from surecount.model.spec import Spec


def has_moved_events(
    pipeline: Pipeline, earlier: Sequence[Spec], log: Log, raw: Ranges, times: tuple[int, int]
) -> bool:
    """Whether a ``raw`` record has its events in some ``times`` by ``earlier`` rules but not now, or the reverse.

    A record that only one of both rules can read has not moved. Raises SurecountError.
    """
    arrivals = Arrivals(pipeline)
    readers = [time_reader(pipeline, spec) for spec in (pipeline.spec(), *earlier)]
    for runs in log.read(raw):
        if not (records := arrivals.records(runs)):
            continue
        present, *others = (arrivals.judge(reader, records, messages_of(records))[1] for reader in readers)
        for other in others:
            is_readable = present.wanted[0] & other.wanted[0]
            if (is_readable & (_has_moved(present, other, times) | _has_moved(other, present, times))).any():
                return True
    return False


def _has_moved(source: Judged, target: Judged, times: tuple[int, int]) -> Mask:
    """Whether each record has lost events inside the times, and gained some outside."""
    inside_before, outside_before = _events(source, times)
    inside_after, outside_after = _events(target, times)
    has_moved: Mask = (inside_after < inside_before) & (outside_after > outside_before)
    return has_moved


def _events(judged: Judged, times: tuple[int, int]) -> tuple[Ints, Ints]:
    """The number of each record's events inside some times, and outside."""
    size, events = len(judged.times), judged.counted
    records = np.arange(size) if judged.events is None else judged.of_events
    is_inside = (times[0] <= events.times) & (events.times < times[1])
    inside = np.bincount(records[events.wanted[0] & is_inside], minlength=size)
    outside = np.bincount(records[events.wanted[0] & ~is_inside], minlength=size)
    return inside, outside
