"""Apply the rules of docs/contracts/records.md to whole columns: find records certainly accepted or filtered.

It rejects nothing. All other records go to :mod:`surecount.engine.decoding.verdicts`, which names the reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields import alias_columns, checks, time_columns, times, typed_columns
from surecount.engine.fields.time_texts import ZONE_NAME
from surecount.engine.fields.tokens import TokenColumn
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import Condition, Field, Spec

Bools = npt.NDArray[np.bool_]
Int64s = npt.NDArray[np.int64]

ColumnSource = Callable[[Field], TokenColumn | TypedColumn]
"""Returns a field of each record of a batch: as tokens, or converted already."""

_MANY_CONDITIONS = 3


def with_aliases(source: ColumnSource, *, lenient: bool) -> ColumnSource:
    """Make a source read the aliases of fields, too."""
    return lambda field: alias_columns.merged(source, field, lenient=lenient)


@dataclass(frozen=True)
class Sorted:
    """The records of a batch, sorted. Each array has an entry for each record.

    ``wanted`` says for each aggregate, by name, which records meet its conditions. ``time_ms`` is -1 where the event
    time is not valid.
    """

    is_accepted: Bools
    is_filtered: Bools
    wanted: dict[str, Bools]
    time_ms: Int64s


class ColumnRules:
    """The rules of a spec for one batch. Each field is converted once."""

    def __init__(self, spec: Spec, source: ColumnSource, kafka_ms: Int64s) -> None:
        self._spec = spec
        self._source = source
        self._kafka_ms = kafka_ms
        self._columns: dict[Field, TypedColumn] = {}
        self._conditions = Counter(condition.field for condition in spec.filters)
        self._coded: dict[Field, tuple[pa.Array, npt.NDArray[np.intp]]] = {}
        self._is_decided = np.ones(len(kafka_ms), bool)

    def sort(self, rows: Bools) -> Sorted:
        """Sort the chosen rows."""
        spec = self._spec
        self._is_decided = rows.copy()
        in_source = self._meeting(spec.where, rows)
        wanted = {aggregate.name: self._meeting(aggregate.where, in_source) for aggregate in spec.aggregates}
        is_wanted = np.logical_or.reduce([*wanted.values()])
        for aggregate in spec.aggregates:
            for field in (*aggregate.key, *aggregate.measured):
                self._require(field, wanted[aggregate.name], may_be_absent=field.optional)
        for field in spec.event_id:
            self._require(field, is_wanted, may_be_absent=False)
        if spec.id_texts:
            lengths = [pc.binary_length(self.column(field).values).fill_null(0).to_numpy() for field in spec.id_texts]
            self._is_decided &= ~is_wanted | np.any(lengths, axis=0)
        is_checked = self._meeting(spec.checks, is_wanted)
        time_ms, has_time = self.times()
        is_accepted = self._is_decided & is_checked & has_time
        return Sorted(is_accepted, self._is_decided & ~is_wanted, wanted, np.where(has_time, time_ms, -1))

    def column(self, field: Field) -> TypedColumn:
        """Return a field's values."""
        field = replace(field, optional=False)
        if field not in self._columns:
            column = self._source(field)
            if isinstance(column, TokenColumn):
                column = typed_columns.convert(column, field, lenient=self._is_lenient(field))
            column = column if field.default is None else column.filled(field.default)
            is_narrow = field.type == "int" and field.column in self._spec.narrow
            self._columns[field] = column.narrowed() if is_narrow else column
        return self._columns[field]

    def _is_lenient(self, field: Field) -> bool:
        return self._spec.lenient or field.place.kind != "value"

    def _require(self, field: Field, rows: Bools, *, may_be_absent: bool) -> None:
        """Leave the rows undecided in which a field is not valid."""
        column = self.column(field)
        # Not `is_absent & may_be_absent`: numpy combines an array with a single boolean much more slowly.
        is_fine = column.is_valid | column.is_absent if may_be_absent else column.is_valid
        self._is_decided &= ~rows | is_fine

    def _meeting(self, conditions: Iterable[Condition], rows: Bools) -> Bools:
        """Return the rows that meet all conditions."""
        for condition in conditions:
            self._require(condition.field, rows, may_be_absent=True)
            rows = rows & self._passing(condition)
        return rows

    def _passing(self, condition: Condition) -> Bools:
        """A text with many conditions, such as an event's type, is compared once for each of its different values."""
        field, values = condition.field, self.column(condition.field).values
        if field.type != "string" or self._conditions[field] < _MANY_CONDITIONS:
            return checks.passing(condition, values)
        if field not in self._coded:
            coded = values.dictionary_encode(null_encoding="encode")
            self._coded[field] = coded.dictionary, coded.indices.to_numpy().astype(np.intp)
        different, indexes = self._coded[field]
        return checks.passing(condition, different).take(indexes)

    def times(self) -> tuple[Int64s, Bools]:
        """Return the event times in ms, and which are valid."""
        time, kafka_ms = self._spec.event_time, self._kafka_ms
        if time.field is None:
            return kafka_ms, times.are_times(kafka_ms)
        if time.is_text:
            column = self.column(time.field)
            texts = pc.replace_substring_regex(column.values, ZONE_NAME, r"\1\2") if time.zone_name else column.values
            time_ms, is_valid = time_columns.to_ms(texts, column.is_valid, time)
            return time_ms, is_valid & times.are_valid(None, time.unit, time_ms, kafka_ms, self._spec.max_ahead_ms)
        scale = 0
        if self._is_lenient(time.field) and isinstance(tokens := self._source(time.field), TokenColumn):
            scale = 3 if time.unit == "s" else 0
            column = typed_columns.rounded_down(tokens, scale).narrowed()
        else:
            column = self.column(time.field).narrowed()
        numbers = column.values.fill_null(0).to_numpy()
        time_ms, whole = (numbers, numbers // 1000) if scale else (times.all_to_ms(numbers, time.unit), numbers)
        time_ms = time_columns.from_local(time_ms, time)
        return time_ms, column.is_valid & times.are_valid(whole, time.unit, time_ms, kafka_ms, self._spec.max_ahead_ms)
