"""The aggregates of a pipeline, and the records that count in each."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import compress
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from surecount.audit.records.judged import Judged
from surecount.audit.records.values import type_of
from surecount.engine.spec import Window

if TYPE_CHECKING:
    from surecount.engine.spec import Field, Spec

Key = tuple[Any, ...]


@dataclass(frozen=True)
class AggregatePlan:
    """One aggregate. ``number`` is its position in the pipeline file; ``filters`` says whether a ``where`` applies."""

    name: str
    window_ms: int
    keys: tuple[Field, ...]
    sums: tuple[Field, ...]
    number: int = 0
    filters: bool = False
    calendar: Window | None = None

    @property
    def window(self) -> Window:
        """The description of its windows."""
        return self.calendar or Window(self.window_ms)

    @property
    def shape(self) -> list[Any]:
        """What results show of the aggregate: name, window, and the names and types of keys and sums."""
        fields = [[field.name, field.type, field.scale] for field in (*self.keys, *self.sums)]
        return [self.name, self.window.identity, len(self.keys), fields]

    def column(self, judged: Judged, field: Field) -> list[Any]:
        """The values of a field, for the records that count in the aggregate."""
        wanted, values = judged.wanted[self.number], judged.columns[field]
        return values if wanted.all() else list(compress(values, wanted.tolist()))

    def key_columns(self, judged: Judged) -> list[pa.Array]:
        """The key fields of the records that count in the aggregate."""
        return [pa.array(self.column(judged, field), type_of(field).arrow) for field in self.keys]


def plan(spec: Spec) -> tuple[AggregatePlan, ...]:
    """The aggregates of a pipeline, in the order of its file."""
    return tuple(
        AggregatePlan(one.name, one.window_ms, one.key, one.sums, number, bool(spec.filters), one.calendar)
        for number, one in enumerate(spec.aggregates)
    )
