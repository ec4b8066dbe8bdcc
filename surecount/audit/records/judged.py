"""The verdicts on a batch of input records, by columns."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from surecount.audit.records.rules import FILTERED, Row
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.spec import Field

Verdict = Row | str
"""An accepted or a filtered record, or the reason code of a rejected one."""


class Judged:
    """The verdicts on ``size`` records. At first, all are filtered.

    - ``wanted``: a row for each aggregate, with whether each record counts in it
    - ``times``, ``columns``: event times in ms, and exact values by field. They only hold for records that count.
    - ``rejected``: the reasons of rejected records, by their numbers
    - ``events``: with a transform, the verdicts on the events of all other records; ``of_events`` has the record of
      each. A record without events has a filtered one. A record itself has the newest time of its events.
    """

    def __init__(self, size: int, aggregates: int, fields: Sequence[Field]) -> None:
        self.wanted: Mask = np.zeros((aggregates, size), bool)
        self.times: Ints = np.full(size, NEVER, np.int64)
        self.columns: dict[Field, list[Any]] = {field: [None] * size for field in fields}
        self.rejected: dict[int, str] = {}
        self.events: Judged | None = None
        self.of_events: Ints = np.empty(0, np.int64)

    @property
    def accepted(self) -> Mask:
        """Whether each record counts in some aggregate."""
        return np.asarray(self.wanted.any(axis=0))

    @classmethod
    def of_transform(
        cls,
        size: int,
        aggregates: int,
        fields: Sequence[Field],
        made: Sequence[tuple[Ints, Judged]],
        rejected: dict[int, str],
    ) -> Judged:
        """The verdicts on records, given some that are ``rejected``, and events with the numbers of their records."""
        dropped = np.setdiff1d(np.arange(size), np.concatenate([np.empty(0, np.int64), *(one for one, _ in made)]))
        made = [*made, (dropped, cls(len(dropped), aggregates, fields))]
        numbers, events = np.concatenate([one for one, _ in made]), cls(0, aggregates, fields)
        events.wanted = np.concatenate([one.wanted for _, one in made], axis=1)
        events.times = np.where(events.accepted, np.concatenate([one.times for _, one in made]), NEVER)
        events.columns = {field: [value for _, one in made for value in one.columns[field]] for field in fields}
        order = np.lexsort((events.times, numbers))
        records = events._taken(order[np.searchsorted(numbers[order], np.arange(size), "right") - 1])
        for of_records, of_events in zip(records.wanted, events.wanted, strict=True):
            of_records[numbers[of_events]] = True
        order = order[~np.isin(numbers[order], [*rejected])]
        records.wanted[:, [*rejected]] = False
        records.rejected, records.events, records.of_events = rejected, events._taken(order), numbers[order]
        return records

    def _taken(self, rows: Ints) -> Judged:
        taken, listed = Judged(0, 0, ()), rows.tolist()
        taken.wanted, taken.times = self.wanted[:, rows], self.times[rows]
        taken.columns = {field: [*map(column.__getitem__, listed)] for field, column in self.columns.items()}
        return taken

    @property
    def counted(self) -> Judged:
        """The verdicts on what aggregates count: the events, or without a transform the records."""
        return self if self.events is None else self.events

    @property
    def more_events(self) -> int:
        """The number of events beyond the first of each record."""
        return 0 if self.events is None else len(self.of_events) - len(self.times) + len(self.rejected)

    def leave_out(self, records: Mask) -> None:
        """Count these records in no aggregate."""
        self.wanted[:, records] = False
        if self.events is not None:
            self.events.wanted[:, records[self.of_events]] = False

    def reject(self, counted: Sequence[int], reason: str) -> None:
        """Reject the records of some entries of :attr:`counted`."""
        numbers = [*counted] if self.events is None else self.of_events[[*counted]].tolist()
        self.wanted[:, numbers] = False
        self.rejected |= dict.fromkeys(numbers, reason)
        if numbers and self.events is not None:
            kept = np.flatnonzero(~np.isin(self.of_events, numbers))
            self.of_events, self.events = self.of_events[kept], self.events._taken(kept)

    def put(self, number: int, verdict: Verdict) -> None:
        """Set the verdict on a record that is filtered so far."""
        if isinstance(verdict, str):
            self.rejected[number] = verdict
        elif verdict is not FILTERED:
            self.times[number], self.wanted[:, number] = verdict.time, verdict.wanted
            for column, value in zip(self.columns.values(), verdict.values, strict=True):
                column[number] = value

    def column(self, aggregate: int, field: Field) -> list[Any]:
        """The values of a field, for the records that count in an aggregate."""
        rows, values = np.flatnonzero(self.wanted[aggregate]), self.columns[field]
        return values if len(rows) == len(values) else [*map(values.__getitem__, rows.tolist())]

    def filtered(self, aggregate: int) -> int:
        """The number of records that are filtered for an aggregate."""
        return len(self.times) - len(self.rejected) - int(np.count_nonzero(self.wanted[aggregate]))
