"""What one set of rules makes of each record of a batch, in a form that can be compared. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from surecount.engine.decoding.columns import Bools, Int64s
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineJudge
from surecount.history.journal.entries import Span
from surecount.model.spec import Field

Objects = npt.NDArray[np.object_]


class Verdicts:
    """Each array has an item for each record. A function may make several events of one."""

    def __init__(self, judge: EngineJudge, batch: Batch) -> None:
        self.judge = judge
        self._judged = judged = batch.judged(judge.truth)
        self._size = len(batch.values)
        self._records = np.arange(self._size) if judged.events is None else judged.of_events
        self.times: Int64s = judged.times
        self.accepted: Bools = judged.accepted
        self.reasons = judged.rejected
        self.rejected: Bools = np.zeros(self._size, bool)
        self.rejected[[*judged.rejected]] = True

    def events(self, aggregate: str, spans: Sequence[Span] | None = None) -> Int64s:
        """The number of events that count in an aggregate: in the windows of some ``spans``, or in any."""
        if (plan := self.judge.plans.get(aggregate)) is None:
            return np.zeros(self._size, np.int64)
        counted = self._judged.counted
        chosen = counted.wanted[plan.number]
        if spans is not None:
            chosen = chosen & are_in(counted.times, [span for span in spans if span.aggregate == aggregate])
        return np.bincount(self._records[chosen], minlength=self._size)

    def fields(self, aggregate: str) -> dict[str, Field]:
        """The keys and the measured fields of an aggregate, by their names in results."""
        of_spec = self.judge.spec.by_name[aggregate]
        return {field.name: field for field in (*of_spec.key, *of_spec.measured)}

    def values(self, aggregate: str, names: Sequence[str]) -> Objects:
        """A tuple with the time and some :meth:`fields` of the first event in an aggregate, then of the next."""
        counted, number = self._judged.counted, self.judge.plans[aggregate].number
        wanted, fields = counted.wanted[number], self.fields(aggregate)
        columns = [counted.times[wanted].tolist(), *(counted.column(number, fields[name]) for name in names)]
        records = self._records[wanted]
        of_records = np.full(self._size, None, object)
        if len(np.unique(records)) == len(records):
            of_records[records] = np.fromiter(zip(*columns, strict=True), object, len(records))
            return of_records
        joined: dict[int, tuple[Any, ...]] = {}
        for record, *values in zip(records.tolist(), *columns, strict=True):
            joined[record] = (*joined.get(record, ()), *values)
        of_records[[*joined]] = np.fromiter(joined.values(), object, len(joined))
        return of_records


def are_in(times: Int64s, spans: Sequence[Span]) -> Bools:
    """Whether each time is in a window of some spans, of whichever aggregate."""
    inside: Bools = np.zeros(len(times), bool)
    for _, begin, end in spans:
        inside |= (begin <= times) & (times < end)
    return inside


def emptied(before: tuple[Any, ...], after: tuple[Any, ...], names: Sequence[str]) -> str | None:
    """The field that has lost its value between two tuples of :meth:`Verdicts.values`, if any."""
    for at, (old, new) in enumerate(zip(before, after, strict=False)):
        if new is None and old is not None:
            return names[at % (len(names) + 1) - 1]
    return None
