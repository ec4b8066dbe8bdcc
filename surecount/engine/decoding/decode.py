"""Decode a batch of records into Arrow columns.

The pipeline's format (:mod:`surecount.engine.decoding.formats`) gives a column of tokens for each used field. These are
converted and checked as a whole (:mod:`surecount.engine.decoding.column_rules`). Only records that this does not
certainly accept or filter are read one by one, by the reference (:mod:`surecount.engine.decoding.verdicts`), which
names the reason.

With ``source.transform``, these rules apply to the events that :mod:`.transform` makes of records.

A record that its envelope excludes (:mod:`.exclusion`) is never rejected, and no function of the user gets it. Its
value is only asked for its event time, which moves the watermark.

So neither the result for a record nor its cost depends on its layout or on the other records of the batch.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine.decoding import cloudevents, exclusion, formats, sizes, transform, verdicts
from surecount.engine.decoding.column_rules import ColumnRules, ColumnSource, with_aliases
from surecount.engine.decoding.columns import Columns, concat
from surecount.engine.decoding.verdicts import Record, Verdict
from surecount.engine.fields import arrow_columns, reasons
from surecount.engine.fields.arrow_columns import to_mask
from surecount.engine.fields.envelopes import Contents, Envelopes
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import TokenColumn, Tokens
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.headers import PREFIX, WITHHELD_HEADER
from surecount.model.spec import Field, Place, Spec

__all__ = ["Batch", "Bools", "Columns", "Decoder", "Int64s", "Rejected"]

Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]


@dataclass(frozen=True)
class Rejected:
    """A record that cannot be used.

    ``row`` is its row in the batch, ``reason`` a code of :mod:`surecount.engine.fields.reasons`.
    """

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
    """Decodes batches for a spec. The user's functions are imported once."""

    def __init__(self, spec: Spec) -> None:
        self._spec = spec
        self._format = formats.of(spec)
        self._transform = transform.Function(spec.transform, spec) if spec.transform else None

    def __call__(self, batch: Batch) -> tuple[Columns, list[Rejected]]:
        """Return the columns of accepted and filtered records, and the rejected records."""
        return _Decoding(self._spec, self._format, batch).run(self._transform)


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
            if spec.format.reads_keys and Place("key") in places:
                envelopes = envelopes.with_decoded_keys()
            self._envelope = {place: envelopes.at(place) for place in places}
            if any(map(_may_be_withheld, places)):
                self._is_withheld = ~envelopes.at(Place("header", (WITHHELD_HEADER,))).is_missing
        self._is_tombstone = _tombstones(spec, batch)
        self._pieces: list[Columns] = []
        self._events: transform.Events | None = None

    def run(self, function: transform.Function | None) -> tuple[Columns, list[Rejected]]:
        batch = self._batch
        is_left = np.ones(len(batch.values), bool)
        rows = ~self._is_tombstone & (self._sizes <= self._spec.max_value_bytes) & ~self._is_withheld
        may_exclude = bool(self._spec.envelope_filters)
        if may_exclude and self._spec.decode and self._is_excluded.any():
            self._drop(self._without_values, np.arange(len(rows)), self._is_excluded, is_left)
            rows = rows & ~self._is_excluded
        parts: Iterable[formats.Part] = map(self._with_aliases, self._format.parts(batch, rows))
        if function is not None:
            if may_exclude and self._is_excluded.any():
                parts = [self._drop_excluded(part, is_left) for part in parts]
                rows = rows & ~self._is_excluded
            self._events = transform.Events(function, self._spec, self, [*parts], rows, batch.kafka_ms)
            for part in self._events.dropped():
                self._drop(*part, is_left)
            parts = self._events.parts()
        for part in parts:
            self._by_columns(*part, is_left)
        rejected = self._one_by_one(np.flatnonzero(is_left).tolist())
        columns = concat(self._pieces, has_events=function is not None)
        for reason, find in (
            (reasons.TRANSFORM_FAILED, self._several_ids),
            (reasons.RECORD_TOO_LARGE, self._too_large),
        ):
            if details := find(columns):
                rejected += [Rejected(row, reason, detail) for row, detail in details.items()]
                columns = columns.without([*details])
        if may_exclude and batch.values.null_count:
            tombstones = np.flatnonzero(self._is_tombstone & self._is_excluded)
            columns = replace(columns, excluded_tombstones=tombstones.tolist())
        return columns, rejected

    @cached_property
    def _is_excluded(self) -> Bools:
        """Which records their envelope excludes. Without a function of the user, only bad records make it necessary."""
        kafka_ms = self._batch.kafka_ms
        rules = ColumnRules(self._spec, self.source(self._without_values, np.arange(len(kafka_ms))), kafka_ms)
        # A header that the JVM has withheld only seems to be missing.
        return exclusion.are_excluded(self._spec, rules, lambda row: self.record({}, row)) & ~self._is_withheld

    def _without_values(self, _field: Field) -> TokenColumn:
        """Return a field of values that are not read: it is missing in all records."""
        count = len(self._batch.values)
        return Contents(pa.nulls(count, pa.binary()), np.ones(count, bool)).tokens()

    def _drop_excluded(self, part: formats.Part, is_left: Bools) -> formats.Part:
        """Filter the excluded records of a part, and return the part without them."""
        are_dropped = part.are_read & self._is_excluded[part.rows]
        if are_dropped.any():
            self._drop(part.columns, part.rows, are_dropped, is_left)
        return part._replace(are_read=part.are_read & ~are_dropped)

    def _with_aliases(self, part: formats.Part) -> formats.Part:
        """Aliases name fields of the record. So they are read first, and a transform's columns hide them."""
        return part._replace(columns=with_aliases(part.columns, lenient=self._spec.lenient))

    def _several_ids(self, columns: Columns) -> dict[int, str]:
        """Return a detail for each record whose events have different event ids, by row."""
        detail = "its events have different event ids, but ingest removes duplicates of whole records"
        return dict.fromkeys(columns.with_several([field.column for field in self._spec.event_id]), detail)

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

    def source(self, of_values: ColumnSource, rows: Int64s) -> ColumnSource:
        """Add the fields of the envelope. ``rows`` are the rows in the batch of the columns' entries."""

        def at_place(field: Field) -> TokenColumn | TypedColumn:
            whole = self._envelope[field.place]
            return Contents(whole.contents.take(pa.array(rows)), whole.is_missing[rows]).tokens()

        of_envelopes = with_aliases(at_place, lenient=True)
        return lambda field: of_values(field) if field.place.kind == "value" else of_envelopes(field)

    def _drop(self, source: ColumnSource, rows: Int64s, is_chosen: Bools, is_left: Bools) -> None:
        """Filter records that are excluded, or of which the transform has made no event."""
        time_ms, has_time = ColumnRules(self._spec, self.source(source, rows), self._batch.kafka_ms[rows]).times()
        time_ms = np.where(has_time, time_ms, -1)[is_chosen]
        self._pieces.append(replace(self._columns_of([]), filtered_rows=rows[is_chosen], filtered_ms=time_ms))
        is_left[rows[is_chosen]] = False

    def _by_columns(self, of_values: ColumnSource, rows: Int64s, is_chosen: Bools, is_left: Bools) -> None:
        """Accept and filter what is certain. ``rows`` are the rows in the batch of the columns' entries."""
        rules = ColumnRules(self._spec, self.source(of_values, rows), self._batch.kafka_ms[rows])
        outcome = rules.sort(is_chosen)
        is_left[rows] = is_open = ~(outcome.is_accepted | outcome.is_filtered)
        if self._events is not None and is_open.any():  # the events of a record are decided together
            is_left[rows[is_open]] = True
            is_open = is_left[rows]
            outcome = replace(
                outcome, is_accepted=outcome.is_accepted & ~is_open, is_filtered=outcome.is_filtered & ~is_open
            )
        fields = {name: rules.column(field).values for name, field in self._kept.items()}
        accepted: slice | Bools = slice(None)
        if not outcome.is_accepted.all():
            accepted, mask = outcome.is_accepted, pa.array(outcome.is_accepted)
            fields = {name: column.filter(mask) for name, column in fields.items()}
        wanted = {aggregate.name: outcome.wanted[aggregate.name][accepted] for aggregate in self._filtering}
        filtered = rows[outcome.is_filtered], outcome.time_ms[outcome.is_filtered]
        self._pieces.append(Columns(rows[accepted], outcome.time_ms[accepted], fields, wanted, *filtered))

    def _one_by_one(self, rows: list[int]) -> list[Rejected]:
        rejected: list[Rejected] = []
        found: list[tuple[int, Verdict]] = []
        for row in rows:
            try:
                found += [(row, verdict) for verdict in self._verdicts(row)]
            except RejectedError as error:
                rejected.append(Rejected(row, error.reason, error.detail))
        if found or not self._pieces:
            self._pieces.append(self._columns_of(found))
        return rejected

    def _verdicts(self, row: int) -> list[Verdict]:
        batch, spec = self._batch, self._spec
        value, size = batch.values[row].as_py() or b"", int(self._sizes[row])
        if spec.envelope_filters and self._is_excluded[row]:
            return [self._verdict_on_excluded(row, value, size)]
        if self._is_tombstone[row]:
            if spec.where:
                return [verdicts.filtered(self.record({}, row), spec)]
            raise RejectedError(reasons.TOMBSTONE, "no value")
        if size > spec.max_value_bytes:
            detail = f"{size} bytes; the limit is {spec.max_value_bytes}, which source.max_value sets"
            raise RejectedError(reasons.VALUE_TOO_LARGE, detail)
        if self._is_withheld[row]:
            raise RejectedError(reasons.RECORD_TOO_LARGE, "its key and headers are too large to be read")
        if self._events is not None:
            return self._events.verdicts(row)
        return [self._format.verdict(batch, row, value, lambda document: self.record(document, row))]

    def _verdict_on_excluded(self, row: int, value: bytes, size: int) -> Verdict:
        """Filter a record. A heartbeat still moves the watermark if it has a valid event time."""
        spec, time_field = self._spec, self._spec.event_time.field
        may_have_time = time_field is not None and time_field.place.kind == "value"
        document: Mapping[str, Any] = {}
        if may_have_time and not self._is_tombstone[row] and size <= spec.max_value_bytes:
            with suppress(RejectedError):
                document = self._format.document(self._batch, row, value)
        return verdicts.filtered(self.record(document, row), spec)

    @cached_property
    def _values(self) -> list[bytes | None]:
        return arrow_columns.to_list(self._batch.values)

    def document(self, row: int) -> Mapping[str, Any]:
        return self._format.document(self._batch, row, self._values[row] or b"")

    def record(self, document: Mapping[str, Any], row: int) -> Record:
        envelope = {place: at.contents[row].as_py() for place, at in self._envelope.items() if not at.is_missing[row]}
        return Record(document, int(self._batch.kafka_ms[row]), envelope)

    def _columns_of(self, found: Sequence[tuple[int, Verdict]]) -> Columns:
        accepted = [verdict for _, verdict in found if verdict.aggregates]
        filtered = [(row, verdict.time_ms) for row, verdict in found if not verdict.aggregates]
        values = [
            {field.column: value for field, value in one.values.items() if field.type != "any"} for one in accepted
        ]
        return Columns(
            np.array([row for row, verdict in found if verdict.aggregates], np.int64),
            np.array([verdict.time_ms for verdict in accepted], np.int64),
            {
                name: arrow_columns.from_list([one.get(name) for one in values], field)
                for name, field in self._kept.items()
            },
            {
                aggregate.name: np.array([aggregate in verdict.aggregates for verdict in accepted], bool)
                for aggregate in self._filtering
            },
            np.array([row for row, _ in filtered], np.int64),
            np.array([-1 if time_ms is None else time_ms for _, time_ms in filtered], np.int64),
        )


def _tombstones(spec: Spec, batch: Batch) -> Bools:
    """Return which records have no value, except for CloudEvents that are whole in their headers."""
    are_tombstones = to_mask(batch.values.is_null()).copy()
    if spec.cloudevents is not None and batch.envelopes is not None and batch.values.null_count:
        are_tombstones &= ~cloudevents.may_lack_value(batch.envelopes)
    return are_tombstones


def _may_be_withheld(place: Place) -> bool:
    """Whether the JVM keeps a place from Python if key and headers are very large. It sends surecount's own headers."""
    return place.kind == "key" or (place.kind == "header" and not place.name.startswith(PREFIX))
