"""The fast reader: parse a batch, and judge it by columns.

It accepts and filters records, and never rejects one. A record that might break a rule is left to ``rules``, alone. So
the cost of a record depends neither on its layout nor on its neighbours.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

import numpy as np

from surecount.audit.records.conditions import ConditionColumn
from surecount.audit.records.judged import Judged
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.rules import MISSING, Envelope, Parts, Reader, Slot
from surecount.audit.records.values import Column
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.model.spec import Condition, Field


class Parser(Protocol):
    """Takes columns from JSON texts, or from the documents of another format."""

    def read(self, values: Sequence[Any], /) -> tuple[dict[Parts, list[Any]], Mask]:
        """Returns a column for each path, and whether each record is doubtful."""


class Parsed(NamedTuple):
    """A parser that has its columns already."""

    at_path: dict[Parts, list[Any]]
    doubtful: Mask

    def read(self, _values: Sequence[Any], /) -> tuple[dict[Parts, list[Any]], Mask]:
        return self


def judge(
    reader: Reader,
    parser: Parser,
    values: Sequence[Any],
    timestamps_ms: Ints,
    envelopes: Sequence[Envelope],
    returned: Mapping[str, list[Any]] | None = None,
) -> tuple[Judged, list[int]]:
    """Judge records. Returns the verdicts, and the numbers of the records that have none yet.

    ``returned`` are the columns of a transform, by name. They hide the fields of the records.
    """
    spec, batch = reader.spec, _Batch(reader, parser, values, envelopes, returned or {})
    doubtful = batch.doubtful
    tested: dict[Field, ConditionColumn] = {}

    def meet(conditions: Sequence[Condition], tried: Mask) -> Mask:
        for condition in conditions:
            column = batch.column(reader.slots[condition.field])
            doubtful[tried & column.failed] = True
            if condition.field not in tested:
                tested[condition.field] = ConditionColumn(column.values)
            tried = tried & tested[condition.field].met(condition)
        return tried

    judged = Judged(len(values), len(spec.aggregates), reader.kept)
    passed = meet(spec.where, ~doubtful)
    judged.wanted[:] = [meet(aggregate.where, passed) for aggregate in spec.aggregates]
    counts = judged.accepted
    needed: dict[Field, Mask] = {}
    for wanted, needs in zip(judged.wanted, reader.needs_of_each, strict=True):
        for field, slot, is_required in needs:
            column = batch.column(slot)
            doubtful |= wanted & (column.empty if is_required else column.failed)
            needed[field] = wanted | needed.get(field, wanted)
    id_texts = [batch.column(reader.slots[field]).values for field in spec.id_texts]
    if id_texts and not any(map(all, id_texts)):
        doubtful |= counts & ~np.array([*map(any, zip(*id_texts, strict=True))], bool)
    doubtful |= counts & ~meet(spec.checks, counts)
    written_times = batch.column(reader.time_slot).values if reader.time_slot else []
    judged.times, is_valid = reader.event_times.read_all(written_times, timestamps_ms)
    doubtful |= counts & ~is_valid
    judged.wanted &= ~doubtful
    for field in reader.kept:
        judged.columns[field] = kept = [*batch.column(reader.slots[field]).values]
        for row in np.flatnonzero(counts & ~needed[field]).tolist():
            kept[row] = None
    return judged, np.flatnonzero(doubtful).tolist()


class _Batch:
    """Parsed records with their envelopes. Those that are ``doubtful`` may break a rule."""

    def __init__(
        self,
        reader: Reader,
        parser: Parser,
        values: Sequence[Any],
        envelopes: Sequence[Envelope],
        returned: Mapping[str, list[Any]],
    ) -> None:
        self._returned = returned
        self._at_path, self.doubtful = parser.read(values)
        if reader.envelope_places:
            self.doubtful |= np.array(list(map(reader.is_unreadable, envelopes)), bool)
        self._in_envelope = {place: self._parts_at(place, envelopes) for place in reader.envelope_places}
        self._columns: dict[int, Column] = {}

    def _parts_at(self, place: Any, envelopes: Sequence[Envelope]) -> list[Any]:
        parts: list[Any] = []
        for row, envelope in enumerate(envelopes):
            try:
                part = envelope.at(place)
            except RejectedError:
                part, self.doubtful[row] = None, True
            parts.append(None if part is MISSING else part)
        return parts

    def _in_records(self, slot: Slot) -> list[Any]:
        return self._in_envelope[slot.place] if slot.parts is None else self._at_path[slot.parts]

    def column(self, slot: Slot) -> Column:
        """Read a field of all records."""
        if id(slot) not in self._columns:
            if slot.parts is not None and slot.place.name in self._returned:
                values = self._returned[slot.place.name]
            else:
                values = slot.type.first_of([*map(self._in_records, (slot, *slot.aliases))])
            self._columns[id(slot)] = slot.type.read_all(values)
        return self._columns[id(slot)]
