"""Take the records in the list of dropped ones out of the audit's count.

:mod:`surecount.audit.proofs.inline.proof` checks that list.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.dedup.arrivals import offsets_of, take_out
from surecount.audit.outputs.rejects import Reject
from surecount.audit.records.judged import Judged
from surecount.audit.records.reasons import BEYOND_HORIZON
from surecount.audit.records.wide_ints import Ints
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.dropped import DIFFERING, DUPLICATE, TOO_OLD, UNKNOWN, UNREAD, DroppedList, Fates
from surecount.history.log import KafkaLog
from surecount.history.versions import ConfigVersion

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

COPY, FORGOTTEN = "duplicate", "forgotten"
"""In place of a reason, for records that have no reject: a duplicate, and one whose part of the list is deleted.

Nobody knows whether the latter has counted, so the audit takes it for deleted input.
"""
_REASONS = {DUPLICATE: COPY, TOO_OLD: BEYOND_HORIZON, UNKNOWN: FORGOTTEN}


class Listed:
    """A pipeline's list. Its methods raise SurecountError.

    In its answers, DUPLICATE stands for DIFFERING too. UNKNOWN is a record whose part of the list may be deleted, and
    UNREAD any other that the list lacks.
    """

    def __init__(self, pipeline: Pipeline, timeout_s: float) -> None:
        self._log = KafkaLog(pipeline.kafka, timeout_s=timeout_s)
        self._list = DroppedList(self._log, pipeline.dropped_topic)
        self._may_be_recovered = False

    @contextmanager
    def opened(self, versions: Sequence[ConfigVersion]) -> Iterator[None]:
        """Answer by what is committed now, for a job with these configurations."""
        # `surecount recover` may begin a new list in the middle of the input.
        self._may_be_recovered = not versions or any(version.started_ms is None for version in versions)
        self._list.refresh()
        with closing(self._log):
            yield

    def fates(self, runs: Sequence[Run]) -> Fates:
        """What the list says of some records."""
        found = (self._fates(run.topic_partition, offsets_of(run)) for run in runs)
        return Fates(*map(np.concatenate, zip(*found, strict=True)))

    def end(self, partition: TopicPartition, begin: int, end: int) -> int:
        """Up to where the list reaches in a range. It may have lost a partition of which it has nothing."""

        def is_unread(offset: int) -> bool:
            return bool(self._list.fates(partition, np.array([offset])).codes[0] == UNREAD)

        if self._may_have_lost and self._list.begin(partition) is None:
            return end
        return begin + bisect_left(range(begin, end), True, key=is_unread)

    @property
    def _may_have_lost(self) -> bool:
        return self._may_be_recovered or not self._list.is_whole

    def has_forgotten(self, reject: Reject) -> bool:
        """Whether a reject is for the age of a record whose part of the list may be deleted."""
        is_for_age = reject.reason == BEYOND_HORIZON
        return is_for_age and bool(self._fates(reject[:2], np.array([reject.offset])).codes[0] == UNKNOWN)

    def _fates(self, partition: TopicPartition, offsets: Ints) -> Fates:
        codes, watermarks = self._list.fates(partition, offsets)
        codes[codes == DIFFERING] = DUPLICATE
        if (is_lacking := codes >= UNREAD).any():
            codes[is_lacking] = UNREAD
            if self._may_have_lost:
                begin = self._list.begin(partition)
                codes[is_lacking if begin is None else offsets < begin] = UNKNOWN
        return Fates(codes, watermarks)


def drop(judged: Judged, fates: Fates) -> None:
    """Take the accepted records out that the job has not kept, or may not have."""
    if fates.codes.any():
        accepted = judged.accepted
        for code, reason in _REASONS.items():
            take_out(judged, np.flatnonzero(accepted & (fates.codes == code)).tolist(), reason)


def rows_with(judged: Judged, reason: str) -> list[int]:
    """The records that are taken out for a reason."""
    return [row for row, its in judged.rejected.items() if its == reason]
