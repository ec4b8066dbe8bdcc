"""Make events of records with the user's transform (docs/guides/transforms.md).

An event has the columns that the function returns, and otherwise the fields of its record. A record is accepted with
all of its events, or rejected with all of them.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Protocol

import numpy as np
import pyarrow as pa

from surecount.engine.decoding import decimal_room, transform_inputs, transform_times, user_tables, verdicts
from surecount.engine.decoding.column_rules import Bools, ColumnSource
from surecount.engine.decoding.formats import Part
from surecount.engine.decoding.own_decode import rejecting, resolve
from surecount.engine.decoding.verdicts import Record, Verdict
from surecount.engine.fields import reasons
from surecount.engine.fields.numbers import Int64s
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import TokenColumn
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import RECORD_COLUMN, TIME_COLUMN, Field, Spec, Transform

_PARTS = 8
"""A table on which the function raises is divided into this many."""

_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class _Made:
    """Events. ``rows`` are the rows of their records in the batch; ``columns`` are those that the pipeline uses."""

    rows: Int64s
    columns: dict[str, pa.Array]

    @cached_property
    def _order(self) -> tuple[Int64s, Int64s]:
        order = np.argsort(self.rows, kind="stable")
        return order, self.rows[order]

    def of(self, row: int) -> Iterator[dict[str, Any]]:
        """Return the events of one record."""
        order, rows = self._order
        for entry in order[slice(*np.searchsorted(rows, [row, row + 1]))].tolist():
            yield {name: column[entry].as_py() for name, column in self.columns.items()}


class Function:
    """The user's function. Raises ImportError or AttributeError if it is not there."""

    def __init__(self, transform: Transform, spec: Spec) -> None:
        self.transform = transform
        self._function = resolve(transform.function)
        fields = replace(spec, transform=None).used
        self._used = {field.place.name for field in fields if field.place.kind == "value"}
        self._has_warned = False

    def __call__(self, records: pa.Table, failed: dict[int, RejectedError]) -> Iterator[_Made]:
        """Return the events of records, and add to ``failed`` each record on which the function fails alone."""
        rows = records.column(RECORD_COLUMN).to_numpy()
        try:
            with rejecting(reasons.TRANSFORM_FAILED):
                made = self._events(decimal_room.call(self._function, records), rows)
        except RejectedError as error:
            if len(rows) == 1:
                failed[int(rows[0])] = RejectedError(error.reason, error.detail)  # without the function's frames
                return
            made, size = None, -(-len(rows) // _PARTS)
        else:
            size = 1
        if made is not None:
            yield made
            return
        for first in range(0, len(rows), size):
            yield from self(records.slice(first, size), failed)

    def _events(self, table: object, rows: Int64s) -> _Made | None:
        """Read what the function has returned. Returns None if the records of its rows are not known."""
        if not isinstance(table, pa.Table | pa.RecordBatch):
            raise TypeError(f"the transform returned a {type(table).__name__}, not an Arrow table")
        columns = user_tables.by_dotted_name(table, {*self._used, RECORD_COLUMN})
        numbers = columns.pop(RECORD_COLUMN, None)
        if numbers is None:
            if len(rows) == 1 or not table.num_rows:
                return _Made(np.repeat(rows[:1], table.num_rows), columns)
            if not self._has_warned:
                _LOG.warning("source.transform drops the column %s, so it gets one record at a time", RECORD_COLUMN)
            self._has_warned = True
            return None
        if pa.types.is_integer(numbers.type) and not numbers.null_count:
            of_events = numbers.cast(pa.int64()).to_numpy()
            if np.isin(of_events, rows).all():
                return _Made(of_events, columns)
        elif not table.num_rows:
            return _Made(rows[:0], columns)
        raise ValueError(f"the column {RECORD_COLUMN} has a value that the transform did not get")


class Records(Protocol):
    """The records of a batch, by their rows."""

    def document(self, row: int) -> Mapping[str, Any]:
        """Read a value; raises RejectedError."""

    def record(self, document: Mapping[str, Any], row: int) -> Record:
        """Add a record's envelope to its document."""

    def source(self, of_values: ColumnSource, rows: Int64s) -> ColumnSource:
        """Add the envelopes of records to their columns."""


class Events:
    """The events of the wanted records of one batch. ``parts`` are their columns, as far as the format has them."""

    def __init__(
        self, function: Function, spec: Spec, batch: Records, parts: Sequence[Part], is_wanted: Bools, kafka_ms: Int64s
    ) -> None:
        self._spec, self._batch, self._parts = spec, batch, parts
        self._failed: dict[int, RejectedError] = {}
        records = self._records(function.transform, is_wanted)
        if spec.has_time_column:
            records = self._with_times(records, kafka_ms)
        self._made = _joined([*function(records, self._failed)]) if records.num_rows else []
        self._is_dropped = np.zeros(len(is_wanted), bool)
        self._is_dropped[records.column(RECORD_COLUMN).to_numpy()] = True
        self._is_dropped[[*self._failed]] = False
        for made in self._made:
            self._is_dropped[made.rows] = False

    def _records(self, transform: Transform, is_wanted: Bools) -> pa.Table:
        inputs, is_left = transform.inputs, is_wanted.copy()
        if transform.reads_arrays:
            documents = self._read(is_wanted, self._batch.document)
            rows, contents = np.array([*documents], np.int64), [*documents.values()]
            source = self._batch.source(transform_inputs.source_of(contents, self._spec), rows)
            tables = [transform_inputs.of_columns(inputs, self._spec, Part(source, rows, rows >= 0), contents)]
        else:
            tables = [transform_inputs.of_columns(inputs, self._spec, part) for part in self._with_envelopes()]
        for table in tables:
            is_left[table.column(RECORD_COLUMN).to_numpy()] = False
        is_left[[*self._failed]] = False
        singles = self._read(is_left, lambda row: transform_inputs.read(inputs, self._record(row), self._spec))
        if singles or not tables:
            tables.append(transform_inputs.of_values(inputs, singles))
        return pa.concat_tables(tables).combine_chunks()

    def _with_envelopes(self) -> list[Part]:
        return [part._replace(columns=self._batch.source(part.columns, part.rows)) for part in self._parts]

    def _with_times(self, records: pa.Table, kafka_ms: Int64s) -> pa.Table:
        """Add the event times before the last column, which names the records."""
        rows = records.column(RECORD_COLUMN).to_numpy()
        times = transform_times.column(self._spec, rows, kafka_ms, self._with_envelopes(), self._record)
        return records.add_column(records.num_columns - 1, TIME_COLUMN, times)

    def _read(self, rows: Bools, read: Callable[[int], Mapping[str, Any]]) -> dict[int, Mapping[str, Any]]:
        """Read records one by one, and note those that are rejected."""
        documents = {}
        for row in np.flatnonzero(rows).tolist():
            try:
                documents[row] = read(row)
            except RejectedError as error:
                self._failed[row] = RejectedError(error.reason, error.detail)
        return documents

    def _record(self, row: int) -> Record:
        return self._batch.record(self._batch.document(row), row)

    def parts(self) -> Iterator[Part]:
        """Return events by columns. A part has all events of its records; ``rows`` names the record of each."""
        for part in self._parts:
            entry_of = np.full(len(self._is_dropped), -1)
            entry_of[part.rows[part.are_read]] = np.flatnonzero(part.are_read)
            for made in self._made:
                chosen = np.flatnonzero(entry_of[made.rows] >= 0)
                if len(chosen):
                    rows = made.rows[chosen]
                    yield Part(_overlaid(made, chosen, part.columns, entry_of[rows]), rows, np.ones(len(rows), bool))

    def dropped(self) -> Iterator[Part]:
        """Return the records without events, by columns."""
        for part in self._parts:
            if (are_dropped := part.are_read & self._is_dropped[part.rows]).any():
                yield Part(part.columns, part.rows, are_dropped)

    def verdicts(self, row: int) -> list[Verdict]:
        """Return the verdicts on the events of one record; raises RejectedError."""
        if row in self._failed:
            raise self._failed[row]
        record = self._record(row)
        with rejecting(reasons.TRANSFORM_FAILED):  # Python has no value for some of Arrow's
            events = [event for made in self._made for event in made.of(row)]
        found, errors = [], []
        for event in events:
            try:
                found.append(verdicts.verdict(replace(record, columns=event), self._spec))
            except RejectedError as error:
                errors.append((error.reason, error.detail))
        if errors:
            # The order of events may depend on the batch, as after a join. The reason must not.
            raise RejectedError(*min(errors))
        return found or [verdicts.filtered(record, self._spec)]


def _joined(tables: Sequence[_Made]) -> list[_Made]:
    """Concatenate the events that have the same columns."""
    alike: dict[tuple[Any, ...], list[_Made]] = {}
    for made in tables:
        alike.setdefault(tuple((name, column.type) for name, column in made.columns.items()), []).append(made)
    return [
        _Made(
            np.concatenate([made.rows for made in several]),
            {name: pa.concat_arrays([made.columns[name] for made in several]) for name in several[0].columns},
        )
        for several in alike.values()
    ]


def _overlaid(made: _Made, chosen: Int64s, of_records: ColumnSource, entries: Int64s) -> ColumnSource:
    """Return the fields of the ``chosen`` events. Their records are at ``entries`` of ``of_records``."""

    def column(field: Field) -> TokenColumn | TypedColumn:
        if (own := made.columns.get(field.place.name)) is not None:
            return user_tables.read(own if len(chosen) == len(own) else own.take(pa.array(chosen)), field)
        whole, at = of_records(field), pa.array(entries)
        if isinstance(whole, TokenColumn):
            return TokenColumn(whole.kinds[entries], whole.texts.take(at))
        return TypedColumn(whole.values.take(at), whole.is_valid[entries], whole.is_absent[entries])

    return column
