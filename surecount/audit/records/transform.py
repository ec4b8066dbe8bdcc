"""Judge the records of a pipeline with ``source.transform``, by docs/guides/transforms.md.

The audit calls the same function of the user as the job. It makes the function's table and reads its events by itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa

from surecount.audit.records import fast_json, reasons
from surecount.audit.records.event_times import is_kafka_time
from surecount.audit.records.judged import Judged
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.rules import MISSING, Envelope, Parts, Reader, Slot, find, first_present
from surecount.audit.records.schema_formats import DocumentPaths
from surecount.audit.records.transform_table import InputColumn, in_envelopes
from surecount.audit.records.user_code import call_user_code, load
from surecount.audit.records.values import MISTYPED
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.model.spec import RECORD_COLUMN, TIME_COLUMN

if TYPE_CHECKING:
    from surecount.model.spec import Transform

_DECIMAL_DIGITS = (38, 37, 24, 18, 12, 9)
_UNSTAMPED = -1
"""In place of Kafka's timestamp, so that the time that the function gets depends on the record alone."""


@dataclass(frozen=True)
class Records:
    """A batch of records.

    - ``at_path``, ``doubtful``: what the fast parser has found, and which records it is not sure of
    - ``document``: reads a record by the reference. Raises RejectedError.
    - ``rejected``: the reasons of rejected records; ``are_read``: whether the function is to get a record
    """

    at_path: Mapping[Parts, list[Any]]
    doubtful: Mask
    document: Callable[[int], Mapping[str, object]]
    timestamps_ms: Ints
    envelopes: Sequence[Envelope]
    rejected: dict[int, str]
    are_read: Mask


class _Made(NamedTuple):
    """Events: the number of each one's record, and the columns that the pipeline names."""

    records: Ints
    columns: dict[str, list[Any]]


class Transformer:
    """Makes and judges the events of records."""

    def __init__(self, transform: Transform, reader: Reader, *, dotted: bool = False) -> None:
        spec = reader.spec
        self._function, self._reader = load(transform.function, "source.transform"), reader
        self._columns = [InputColumn(one, lenient=spec.lenient, dotted=dotted) for one in transform.inputs]
        fields = (*spec.fields, *spec.optional, *(condition.field for condition in spec.filters))
        self._names = {RECORD_COLUMN, *(field.place.name for field in fields if field.place.kind == "value")}
        self.members = {name for column in self._columns for name in column.names()}
        """The names of the members that the function gets, also inside arrays."""

    def judge(self, records: Records) -> Judged:
        """Judge records, and their events."""
        spec, rejected = self._reader.spec, records.rejected
        made = [*self._events(self._table(records), rejected)]
        events = [(one.records, self._judge(one, records)) for one in made]
        judged = Judged.of_transform(len(records.doubtful), len(spec.aggregates), self._reader.kept, events, rejected)
        counted, ids = judged.counted, dict[int, tuple[Any, ...]]()
        if spec.event_id:
            rows = np.flatnonzero(counted.accepted).tolist()
            found = [tuple(counted.columns[field][row] for field in spec.event_id) for row in rows]
            entries = zip(rows, judged.of_events[rows].tolist(), found, strict=True)
            several = [row for row, number, one in entries if ids.setdefault(number, one) != one]
            judged.reject(several, reasons.TRANSFORM_FAILED)
        return judged

    def _table(self, records: Records) -> pa.Table:
        columns, doubtful = [], records.doubtful.copy()
        for column in self._columns:
            if column.parts is None:
                values, are_doubtful = in_envelopes(column, records.envelopes)
            else:
                values, are_doubtful = column.of_all(records.at_path)
            columns.append(values)
            doubtful |= are_doubtful
        for number in np.flatnonzero(doubtful & records.are_read).tolist():
            try:
                document = records.document(number)
                self._reader.find_all(document)
                for values, column in zip(columns, self._columns, strict=True):
                    values[number] = column.of(document, records.envelopes[number])
            except RejectedError as rejected:
                records.rejected[number] = rejected.reason
        numbers = [number for number in np.flatnonzero(records.are_read).tolist() if number not in records.rejected]
        arrays = {
            column.field.name: pa.array([values[number] for number in numbers], column.arrow)
            for values, column in zip(columns, self._columns, strict=True)
        }
        if self._reader.spec.has_time_column:
            arrays[TIME_COLUMN] = pa.array(self._times(records, numbers), pa.timestamp("ms", "UTC"))
        return pa.table({**arrays, RECORD_COLUMN: pa.array(numbers, pa.int64())})

    def _times(self, records: Records, numbers: Sequence[int]) -> list[int | None]:
        """The event times that some records have by themselves; None for one that is missing or invalid."""
        slot, event_times = self._reader.time_slot, self._reader.event_times
        if slot is None:
            stamps = records.timestamps_ms[numbers].tolist()
            return [stamp if is_kafka_time(stamp) else None for stamp in stamps]
        if slot.parts is None:
            return [self._time(slot, records, number) for number in numbers]
        written = slot.type.read_all(
            slot.type.first_of([records.at_path[one.parts or ()] for one in (slot, *slot.aliases)])
        )
        column, is_valid = event_times.read_all(written.values, np.full(len(written.values), _UNSTAMPED))
        needs_reference = (records.doubtful | ~(is_valid | written.empty)).tolist()
        times = pa.array(column, mask=~is_valid).to_pylist()
        return [self._time(slot, records, number) if needs_reference[number] else times[number] for number in numbers]

    def _time(self, slot: Slot, records: Records, number: int) -> int | None:
        """As :meth:`_times`, for one record."""

        def at(name: Slot) -> object:
            if name.parts is None:
                return records.envelopes[number].at(name.place)
            return find(records.document(number), name.parts)

        with suppress(RejectedError):
            value = first_present(at(slot), map(at, slot.aliases), slot.type)
            if value is not MISSING and value is not MISTYPED and not slot.type.is_null(value):
                return self._reader.event_times.read(slot.type.read(value), _UNSTAMPED)
        return None

    def _events(self, table: pa.Table, rejected: dict[int, str]) -> Iterator[_Made]:
        """Call the function. A table on which it fails is halved, until it fails on a record alone."""
        if not table.num_rows:
            return
        try:
            yield call_user_code(lambda: self._call(table), reason=reasons.TRANSFORM_FAILED)
        except RejectedError as error:
            if table.num_rows == 1:
                rejected[table[RECORD_COLUMN][0].as_py()] = error.reason
                return
        else:
            return
        yield from self._events(table[: table.num_rows // 2], rejected)
        yield from self._events(table[table.num_rows // 2 :], rejected)

    def _returned(self, records: pa.Table) -> object:
        """Call the function, and again with fewer digits for as long as its arithmetic has no type in Arrow."""
        table = records
        for digits in _DECIMAL_DIGITS if any(column.has_decimals for column in self._columns) else ():
            try:
                return self._function(table)
            except pa.ArrowInvalid as error:
                if "precision out of range" not in str(error):
                    raise
            types = {column.name: column.type for column in records.schema}
            types |= {one.field.name: one.with_digits(digits) for one in self._columns}
            table = records.take([*range(records.num_rows)]).cast(pa.schema(types))
        return self._function(table)

    def _call(self, records: pa.Table) -> _Made:
        given, table = records[RECORD_COLUMN].to_numpy().tolist(), self._returned(records)
        if not isinstance(table, pa.Table | pa.RecordBatch):
            raise TypeError
        columns: dict[str, list[Any]] = {}
        for name, column in zip(table.column_names, table.columns, strict=True):
            self._take(name, column, columns)
        numbers = columns.pop(RECORD_COLUMN, given * table.num_rows if len(given) == 1 else [])
        if len(numbers) != table.num_rows or not ({*map(type, numbers)} <= {int} and {*numbers} <= {*given}):
            raise ValueError
        return _Made(np.array(numbers, np.int64), columns)

    def _take(self, name: str, column: Any, columns: dict[str, list[Any]]) -> None:
        """Add a column, and the members of a struct under dotted names, if the pipeline names them."""
        if name in self._names:
            is_plain = column.type == pa.string() or (column.type == pa.int64() and not column.null_count)
            column.validate(full=True)
            columns[name] = column.to_numpy(zero_copy_only=False).tolist() if is_plain else column.to_pylist()
        if pa.types.is_struct(column.type):
            for member, values in zip(column.type, column.flatten(), strict=True):
                self._take(f"{name}.{member.name}", values, columns)

    def _judge(self, made: _Made, records: Records) -> Judged:
        numbers, returned = made.records.tolist(), {}
        for name, column in made.columns.items():
            # To the fast reader, bytes are the text of a number.
            values: list[Any] = [MISTYPED if type(value) is bytes else value for value in column]
            returned[name] = DocumentPaths([()]).read(values)[0][()]
        at_path = {parts: [*map(records.at_path[parts].__getitem__, numbers)] for parts in self._reader.paths}
        timestamps_ms, envelopes = records.timestamps_ms[made.records], [records.envelopes[one] for one in numbers]
        parsed = fast_json.Parsed(at_path, records.doubtful[made.records])
        judged, rest = fast_json.judge(self._reader, parsed, numbers, timestamps_ms, envelopes, returned)
        document = lru_cache(maxsize=16)(records.document)
        for row in sorted(rest, key=numbers.__getitem__):
            event = {name: values[row] for name, values in made.columns.items()}
            try:
                judged.put(
                    row, self._reader.read(document(numbers[row]), int(timestamps_ms[row]), envelopes[row], event)
                )
            except RejectedError as error:
                records.rejected[numbers[row]] = min(error.reason, records.rejected.get(numbers[row], error.reason))
        return judged
