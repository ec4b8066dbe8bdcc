"""Judge records with the audit's readers, by one configuration."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cached_property
from typing import Any, NamedTuple

import numpy as np

from surecount.audit.records import plans
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints
from surecount.audit.records.windows import windows_of
from surecount.fates.records.batches import Batch, RecordReader
from surecount.fates.records.events import Event, Question, Verdict
from surecount.history.journal.entries import EventId
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, Aggregate, Spec


class PlacedEvents(NamedTuple):
    """The events of an aggregate by columns. ``records`` has the number of the record of each.

    If they do not count, they have no ``values``, and only show where their records would belong.
    """

    plan: AggregatePlan
    counts: bool
    records: Ints
    keys: list[Key]
    starts: Ints
    ends: Ints
    times: Ints
    values: dict[str, list[Any]]

    def events(self) -> Iterator[tuple[int, Event]]:
        """Each event, with the number of its record."""
        columns = (column.tolist() for column in (self.records, self.starts, self.ends, self.times))
        for at, (key, record, start, end, time) in enumerate(zip(self.keys, *columns, strict=True)):
            values = {name: column[at] for name, column in self.values.items()}
            yield record, Event(self.plan.name, self.plan, key, start, end, time, values)


class Judge:
    """One configuration of a job or of a recount.

    Besides its rules, it has readers without filters, checks and measures. These tell where a record belongs that does
    not count.
    """

    def __init__(self, pipeline: Pipeline, spec: Spec) -> None:
        self._pipeline, self.spec = pipeline, spec
        self.truth = self._reader(spec)
        self.plans = {plan.name: plan for plan in plans.plan(spec)}
        self._keyed: dict[str, RecordReader] = {}

    def _reader(self, spec: Spec) -> RecordReader:
        return Truth(self._pipeline, spec=spec)

    def _windows(self, plan: AggregatePlan, times: Ints) -> tuple[Ints, Ints]:
        starts = windows_of(plan).start_of(times)
        return starts, windows_of(plan).end_of(starts)

    def _bare(self, spec: Spec, aggregate: Aggregate | None = None, *, with_id: bool = False) -> RecordReader:
        bare = replace(aggregate, sums=(), others=(), where=()) if aggregate else Aggregate("", (), (), 1)
        ids = spec.event_id if with_id else ()
        spec = replace(spec, aggregates=(bare,), where=(), checks=(), event_id=ids, max_ahead_ms=FOREVER)
        return self._reader(spec)

    def _keys(self, name: str) -> RecordReader:
        if name not in self._keyed:
            self._keyed[name] = self._bare(self.spec, self.spec.by_name[name])
        return self._keyed[name]

    @cached_property
    def _clock(self) -> RecordReader:
        return self._bare(self.spec)

    @cached_property
    def _ids(self) -> RecordReader:
        return self._bare(self._pipeline.spec(), with_id=True)

    def times(self, batch: Batch) -> list[int]:
        """The event times that can be read."""
        counted = batch.judged(self._clock).counted
        times: list[int] = counted.times[counted.wanted[0]].tolist()
        return times

    def unreadable(self, batch: Batch, aggregate: str) -> int:
        """The number of records whose key or event time cannot be read."""
        return len(batch.judged(self._keys(aggregate)).rejected) if aggregate in self.plans else 0

    def ids(self, batch: Batch, judged: Judged | None = None) -> list[EventId | None]:
        """The event id of each record, if it can be read."""
        if not self._pipeline.source.id_fields:
            return [None] * len(batch.values)
        ids = _ids_of(judged or batch.judged(self.truth), self.spec)
        if rows := [row for row, event_id in enumerate(ids) if event_id is None]:
            for row, event_id in zip(rows, _ids_of(batch.only(rows).judged(self._ids), self._ids.spec), strict=True):
                ids[row] = event_id
        return ids

    def with_ids(self, batch: Batch, ids: Collection[EventId]) -> set[int]:
        """The numbers of the records with some event ids."""
        return {row for row, event_id in enumerate(self.ids(batch)) if event_id in ids}

    def asked(self, batch: Batch, question: Question) -> set[int]:
        """The numbers of the records with a key and a window of a question, whether they count or not."""
        if (plan := self.plans.get(question.aggregate)) is None:
            return set()
        judged = batch.judged(self.truth)
        rows = {*self._asked(judged, plan, plan.number, question)}
        if rest := np.flatnonzero(~judged.wanted[plan.number]).tolist():
            rows.update(
                rest[row] for row in self._asked(batch.only(rest).judged(self._keys(plan.name)), plan, 0, question)
            )
        return rows

    def verdicts(self, batch: Batch, aggregates: Collection[str] | None) -> list[Verdict]:
        """The verdict on each record, with the events of some aggregates, or of all."""
        judged = batch.judged(self.truth)
        accepted, ids = judged.accepted.tolist(), self.ids(batch, judged)
        verdicts = [Verdict([], [], judged.rejected.get(row), accepted[row], ids[row]) for row in range(len(ids))]
        for placed in self.placed(batch, aggregates):
            for row, event in placed.events():
                (verdicts[row].events if placed.counts else verdicts[row].near).append(event)
        return verdicts

    def placed(
        self, batch: Batch, aggregates: Collection[str] | None, *, with_near: bool = True
    ) -> Iterator[PlacedEvents]:
        """The events of some aggregates, or of all. Those that do not count come only ``with_near``."""
        for name, plan in self.plans.items():
            if aggregates is None or name in aggregates:
                yield self._placed(batch.judged(self.truth), plan, plan.number, with_values=True)
                if with_near and (near := self._near(batch, plan)) is not None:
                    yield near

    def events(self, batch: Batch, aggregates: Collection[str]) -> Iterator[tuple[int, Event]]:
        """The events that count in some aggregates, each with the number of its record."""
        for placed in self.placed(batch, aggregates, with_near=False):
            yield from placed.events()

    def _asked(self, judged: Judged, plan: AggregatePlan, number: int, question: Question) -> list[int]:
        counted = judged.counted
        rows = np.flatnonzero(counted.wanted[number])
        starts, _ = self._windows(plan, counted.times[rows])
        chosen: list[int] = rows[(question.begin <= starts) & (starts < question.end)].tolist()
        for key in plan.keys:
            if (allowed := question.allowed.get(key.name)) is not None:
                column = counted.columns[key]
                chosen = [row for row in chosen if column[row] in allowed]
        return chosen if judged.events is None else judged.of_events[chosen].tolist()

    def _near(self, batch: Batch, plan: AggregatePlan) -> PlacedEvents | None:
        """Where the records belong that do not count in an aggregate. None if all count."""
        rest = np.flatnonzero(~batch.judged(self.truth).wanted[plan.number])
        if not len(rest):
            return None
        placed = self._placed(batch.only(rest.tolist()).judged(self._keys(plan.name)), plan, 0, with_values=False)
        return placed._replace(records=rest[placed.records])

    def _placed(self, judged: Judged, plan: AggregatePlan, number: int, *, with_values: bool) -> PlacedEvents:
        """The events that count in an aggregate."""
        counted = judged.counted
        rows = np.flatnonzero(counted.wanted[number])
        times = counted.times[rows]
        starts, ends = self._windows(plan, times)
        records = rows if judged.events is None else judged.of_events[rows]
        keys = [*zip(*(counted.column(number, key) for key in plan.keys), strict=True)] or [()] * len(rows)
        values = {one.field.name: counted.column(number, one.field) for one in plan.measures} if with_values else {}
        return PlacedEvents(plan, with_values, records, keys, starts, ends, times, values)


def _ids_of(judged: Judged, spec: Spec) -> list[EventId | None]:
    if not spec.event_id:
        return [None] * len(judged.times)
    ids: list[EventId | None] = [*zip(*(_texts(judged.columns[part]) for part in spec.event_id), strict=True)]
    for row in np.flatnonzero(~judged.accepted).tolist():
        ids[row] = None
    return ids


def _texts(values: list[Any]) -> list[str]:
    if bool in {*map(type, values)}:
        return [str(value).lower() if isinstance(value, bool) else str(value) for value in values]
    return [*map(str, values)]
