"""Decode a batch of records into Arrow columns.

The pipeline's format (:mod:`surecount.engine.formats`) gives a column of tokens for each used field. These are
converted and checked as a whole (:mod:`surecount.engine.column_rules`). Only records that this does not certainly
accept or filter are read one by one, by the reference (:mod:`surecount.engine.verdicts`), which names the reason.

So neither the result for a record nor its cost depends on its layout or on the other records of the batch.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine import arrow_columns, formats, reasons, sizes, verdicts
from surecount.engine.arrow_columns import WIDE, decimal128_words, to_mask
from surecount.engine.column_rules import ColumnRules, ColumnSource
from surecount.engine.envelopes import Contents, Envelopes
from surecount.engine.headers import PREFIX, WITHHELD_HEADER
from surecount.engine.reasons import RejectedError
from surecount.engine.spec import Field, Place, Spec
from surecount.engine.tokens import TokenColumn, Tokens
from surecount.engine.typed_columns import TypedColumn
from surecount.engine.verdicts import Record, Verdict

__all__ = ["WIDE", "Batch", "Bools", "Columns", "Decoder", "Int64s", "Rejected", "decimal128_words"]

Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]


def _no_rows() -> Int64s:
    return np.empty(0, np.int64)


@dataclass(frozen=True)
class Columns:
    """Accepted records, and filtered ones.

    - ``rows``: the rows of the accepted records in the batch; ``time_ms``: their event times.
    - ``fields``: an array for each key, measured field and id, by :attr:`Field.column`: string, bool, float64, int64 or
      :data:`WIDE`. A value is null if it is absent, and may be if no aggregate that wants the record needs it.
    - ``wanted``: for each aggregate with a ``where``, by name, which of these records meet it.
    - ``filtered_rows``: the records that no aggregate wants; ``filtered_ms``: their event times, -1 if not valid.
    """

    rows: Int64s
    time_ms: Int64s
    fields: dict[str, pa.Array]
    wanted: dict[str, Bools] = dataclasses.field(default_factory=dict)
    filtered_rows: Int64s = dataclasses.field(default_factory=_no_rows)
    filtered_ms: Int64s = dataclasses.field(default_factory=_no_rows)

    def timed(self) -> tuple[Int64s, Int64s]:
        """Return the rows and event times of all records that advance the watermark."""
        if not len(self.filtered_rows):
            return self.rows, self.time_ms
        has_time = self.filtered_ms >= 0
        return np.append(self.rows, self.filtered_rows[has_time]), np.append(self.time_ms, self.filtered_ms[has_time])

    def only(self, is_kept: Bools) -> Columns:
        """Keep the accepted records for which the mask is true, and all filtered ones."""
        mask = pa.array(is_kept)
        return dataclasses.replace(
            self,
            rows=self.rows[is_kept],
            time_ms=self.time_ms[is_kept],
            fields={name: column.filter(mask) for name, column in self.fields.items()},
            wanted={name: wanted[is_kept] for name, wanted in self.wanted.items()},
        )


@dataclass(frozen=True)
class Rejected:
    """A record that cannot be used. ``row`` is its row in the batch, ``reason`` a code of
    :mod:`surecount.engine.reasons`."""

    row: int
    reason: str
    detail: str


@dataclass(frozen=True)
class Batch:
    """Values from Kafka as a binary array, null for a tombstone, and Kafka's timestamps.

    ``sizes`` are the lengths of the values in Kafka, if some stay in the JVM. Without ``tokens``, JSON values are read
    one by one.
    """

    values: pa.Array
    kafka_ms: Int64s
    sizes: Int64s | None = None
    tokens: Tokens | None = None
    envelopes: Envelopes | None = None


class Decoder:
    """Decodes batches for a spec. The user's decode function is imported once."""

    def __init__(self, spec: Spec) -> None:
        self._spec = spec
        self._format = formats.of(spec)

    def __call__(self, batch: Batch) -> tuple[Columns, list[Rejected]]:
        """Return the columns of accepted and filtered records, and the rejected records."""
        return _Decoding(self._spec, self._format, batch).run()


class _Decoding:
    """The decoding of one batch."""

    def __init__(self, spec: Spec, reader: formats.Format, batch: Batch) -> None:
        self._spec, self._format, self._batch = spec, reader, batch
        kept = [*(field for one in spec.aggregates for field in (*one.key, *one.measured)), *spec.event_id]
        self._kept = {field.column: field for field in kept}
        self._filtering = [aggregate for aggregate in spec.aggregates if aggregate.where]
        self._sizes = np.diff(arrow_columns.offsets(batch.values)) if batch.sizes is None else batch.sizes
        self._envelope: dict[Place, Contents] = {}
        self._is_withheld = np.zeros(len(batch.values), bool)
        if places := {field.place for field in spec.used if field.place.kind != "value"}:
            envelopes = batch.envelopes or Envelopes.empty(len(batch.values))
            self._envelope = {place: envelopes.at(place) for place in places}
            if any(map(_may_be_withheld, places)):
                self._is_withheld = ~envelopes.at(Place("header", (WITHHELD_HEADER,))).is_missing
        self._pieces: list[Columns] = []

    def run(self) -> tuple[Columns, list[Rejected]]:
        batch = self._batch
        is_left = np.ones(len(batch.values), bool)
        rows = to_mask(batch.values.is_valid()) & (self._sizes <= self._spec.max_value_bytes) & ~self._is_withheld
        for part in self._format.parts(batch, rows):
            self._by_columns(*part, is_left)
        rejected = self._one_by_one(np.flatnonzero(is_left).tolist())
        columns = _concat(self._pieces)
        if details := self._too_large(columns):
            rejected += [Rejected(row, reasons.RECORD_TOO_LARGE, detail) for row, detail in details.items()]
            columns = columns.only(~np.isin(columns.rows, [*details]))
        return columns, rejected

    def _too_large(self, columns: Columns) -> dict[int, str]:
        """Return a detail for each accepted record whose output would not fit into its topic, by row."""
        spec, details = self._spec, dict[int, str]()
        if spec.max_result_bytes is not None:
            for aggregate in spec.aggregates:
                wanted = columns.wanted.get(aggregate.name)
                for entry, detail in sizes.large_keys(aggregate, columns.fields, spec.max_result_bytes):
                    if wanted is None or wanted[entry]:
                        details.setdefault(int(columns.rows[entry]), detail)
        if spec.max_copy_bytes is not None:
            envelopes = self._batch.envelopes or Envelopes.empty(len(self._sizes))
            large = sizes.large_copies(self._sizes, envelopes.keys, envelopes.headers, spec.max_copy_bytes)
            details |= {row: detail for row, detail in large.items() if row in columns.rows}
        return details

    def _by_columns(self, of_values: ColumnSource, rows: Int64s, is_chosen: Bools, is_left: Bools) -> None:
        """Accept and filter what is certain. ``rows`` are the rows in the batch of the columns' entries."""

        def source(field: Field) -> TokenColumn | TypedColumn:
            if field.place.kind == "value":
                return of_values(field)
            whole = self._envelope[field.place]
            return Contents(whole.contents.take(pa.array(rows)), whole.is_missing[rows]).tokens()

        rules = ColumnRules(self._spec, source, self._batch.kafka_ms[rows])
        outcome = rules.sort(is_chosen)
        fields = {name: rules.column(field).values for name, field in self._kept.items()}
        accepted: slice | Bools = slice(None)
        if not outcome.is_accepted.all():
            accepted, mask = outcome.is_accepted, pa.array(outcome.is_accepted)
            fields = {name: column.filter(mask) for name, column in fields.items()}
        wanted = {aggregate.name: outcome.wanted[aggregate.name][accepted] for aggregate in self._filtering}
        filtered = rows[outcome.is_filtered], outcome.time_ms[outcome.is_filtered]
        self._pieces.append(Columns(rows[accepted], outcome.time_ms[accepted], fields, wanted, *filtered))
        is_left[rows] = ~(outcome.is_accepted | outcome.is_filtered)

    def _one_by_one(self, rows: list[int]) -> list[Rejected]:
        rejected: list[Rejected] = []
        accepted: dict[int, Verdict] = {}
        filtered: dict[int, int] = {}
        for row in rows:
            try:
                verdict = self._verdict(row)
            except RejectedError as error:
                rejected.append(Rejected(row, error.reason, error.detail))
                continue
            if verdict.aggregates:
                accepted[row] = verdict
            else:
                filtered[row] = -1 if verdict.time_ms is None else verdict.time_ms
        if accepted or filtered or not self._pieces:
            self._pieces.append(self._columns_of(accepted, filtered))
        return rejected

    def _verdict(self, row: int) -> Verdict:
        batch, spec = self._batch, self._spec
        value, size = batch.values[row].as_py(), int(self._sizes[row])
        if value is None:
            if spec.where:
                return verdicts.filtered(self._record({}, row), spec)
            raise RejectedError(reasons.TOMBSTONE, "no value")
        if size > spec.max_value_bytes:
            detail = f"{size} bytes; the limit is {spec.max_value_bytes}, which source.max_value sets"
            raise RejectedError(reasons.VALUE_TOO_LARGE, detail)
        if self._is_withheld[row]:
            raise RejectedError(reasons.RECORD_TOO_LARGE, "its key and headers are too large to be read")
        return self._format.verdict(batch, row, value, lambda document: self._record(document, row))

    def _record(self, document: Mapping[str, Any], row: int) -> Record:
        envelope = {place: at.contents[row].as_py() for place, at in self._envelope.items() if not at.is_missing[row]}
        return Record(document, int(self._batch.kafka_ms[row]), envelope)

    def _columns_of(self, accepted: Mapping[int, Verdict], filtered: Mapping[int, int]) -> Columns:
        values = [
            {field.column: value for field, value in one.values.items() if field.type != "any"}
            for one in accepted.values()
        ]
        return Columns(
            np.array([*accepted], np.int64),
            np.array([verdict.time_ms for verdict in accepted.values()], np.int64),
            {
                name: arrow_columns.from_list([one.get(name) for one in values], field)
                for name, field in self._kept.items()
            },
            {
                aggregate.name: np.array([aggregate in verdict.aggregates for verdict in accepted.values()], bool)
                for aggregate in self._filtering
            },
            np.array([*filtered], np.int64),
            np.array([*filtered.values()], np.int64),
        )


def _may_be_withheld(place: Place) -> bool:
    """Whether the JVM keeps a place from Python if key and headers are very large. It sends surecount's own headers."""
    return place.kind == "key" or (place.kind == "header" and not place.name.startswith(PREFIX))


def _concat(pieces: list[Columns]) -> Columns:
    if len(pieces) == 1:
        return pieces[0]
    fields: dict[str, pa.Array] = {}
    for name in pieces[0].fields:
        arrays = [piece.fields[name] for piece in pieces]
        if any(array.type == WIDE for array in arrays):
            arrays = [array.cast(WIDE) for array in arrays]
        fields[name] = pa.concat_arrays(arrays)
    return Columns(
        np.concatenate([piece.rows for piece in pieces]),
        np.concatenate([piece.time_ms for piece in pieces]),
        fields,
        {name: np.concatenate([piece.wanted[name] for piece in pieces]) for name in pieces[0].wanted},
        np.concatenate([piece.filtered_rows for piece in pieces]),
        np.concatenate([piece.filtered_ms for piece in pieces]),
    )
