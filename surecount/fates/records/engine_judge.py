"""Judge records with the jobs' own code, for commands whose amounts the audit checks."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.rules import Envelope
from surecount.audit.records.user_code import retried
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.engine.decoding import decode
from surecount.engine.decoding.rejected import detail_of, reason_of
from surecount.engine.fields import failures
from surecount.engine.fields.arrow_columns import WIDE, to_list
from surecount.engine.fields.envelopes import Envelopes
from surecount.engine.fields.scanning import scan
from surecount.engine.windowing import window_bounds
from surecount.errors import Retry, SurecountError
from surecount.fates.records import prefilter
from surecount.fates.records.batches import Batch
from surecount.fates.records.events import Question
from surecount.fates.records.judging import Judge
from surecount.history.journal.entries import EventId
from surecount.model.spec import Spec

# Amendments may not import the audit's readers. They need the names of these types, and cannot call an alias.
type AnyJudge = Judge
type Plan = AggregatePlan
type BatchVerdicts = Judged


class EngineJudge(Judge):
    """A judge with the engine's decoder and windows. Of the audit it takes only types, and its wait for Retry.

    The engine takes several times as long for JSON as a plain parser, so a search first rules out records by that.
    """

    _sought: tuple[Collection[EventId], Mapping[str, Collection[Any]]] = (), {}

    def with_ids(self, batch: Batch, ids: Collection[EventId]) -> set[int]:
        spec = self._ids.spec
        if ids is not self._sought[0]:
            self._sought = ids, prefilter.values_of_ids(spec, ids)
        rows = prefilter.candidates(spec, spec.event_id, self._sought[1], batch.values, batch.envelopes)
        return {rows[row] for row in super().with_ids(batch.only(rows), ids)} if rows else set()

    def asked(self, batch: Batch, question: Question) -> set[int]:
        keys = plan.keys if (plan := self.plans.get(question.aggregate)) else ()
        rows = prefilter.candidates(self.spec, keys, question.allowed, batch.values, batch.envelopes)
        return {rows[row] for row in super().asked(batch.only(rows), question)} if rows else set()

    def details(self, batch: Batch) -> list[str]:
        """The detail that the reject of each record would have. It is empty for one that is not rejected."""
        assert isinstance(self.truth, EngineReader)
        _, rejected = self.truth.decoded(batch.values, batch.timestamps, batch.envelopes)
        return [rejected[row].detail if row in rejected else "" for row in range(len(batch.values))]

    def _reader(self, spec: Spec) -> EngineReader:
        return EngineReader(spec)

    def _windows(self, plan: AggregatePlan, times: decode.Int64s) -> tuple[decode.Int64s, decode.Int64s]:
        starts = window_bounds.starts(plan.window, times)
        return starts, window_bounds.ends(plan.window, starts)


class HastyJudge(EngineJudge):
    """It does not wait for a function or a registry that is down, since the page and the alerts ask it."""

    def _reader(self, spec: Spec) -> EngineReader:
        return EngineReader(spec, waits=False)


class EngineReader:
    """Gives the verdicts of the engine's decoder. Unless it ``waits``, the first Retry is an error."""

    def __init__(self, spec: Spec, *, waits: bool = True) -> None:
        self.spec, self._decoder, self._waits = spec, decode.Decoder(spec), waits
        self._fields = [*(field for one in spec.aggregates for field in (*one.key, *one.measured)), *spec.event_id]

    def judge_columns(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope] = ()
    ) -> Judged:
        """Raises NoAnswerError if a schema registry stays down, or a user's function keeps raising Retry."""
        parts, refused = self.decoded(values, timestamps_ms, envelopes)
        made = [(columns.rows + first, self._events(columns)) for first, columns in parts]
        if len(made) == 1 and np.array_equal(made[0][0], np.arange(len(values))):  # each record is one event
            return made[0][1]
        rejected = {row: reject.reason for row, reject in refused.items()}
        return Judged.of_transform(len(values), len(self.spec.aggregates), self._fields, made, rejected)

    def decoded(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope]
    ) -> tuple[list[tuple[int, decode.Columns]], dict[int, decode.Rejected]]:
        """Columns, each with the number of the record that is their row 0, and the rejects by their numbers."""
        made: list[tuple[int, decode.Columns]] = []
        rejected: dict[int, decode.Rejected] = {}
        parts = [slice(0, len(values))]
        for part in parts:
            try:
                columns, refused = self._decode(values[part], timestamps_ms[part], envelopes[part])
            except NoAnswerError:
                raise
            except Exception as error:  # noqa: BLE001  # as in the job, one record must not stop the others
                if part.stop - part.start > 1:
                    parts += (slice(row, row + 1) for row in range(len(values)))
                else:
                    rejected[part.start] = decode.Rejected(0, reason_of(error), detail_of(error))
            else:
                made.append((part.start, columns))
                rejected |= {reject.row + part.start: reject for reject in refused}
        return made, rejected

    def _decode(
        self, values: Sequence[bytes | None], timestamps_ms: Sequence[int], envelopes: Sequence[Envelope]
    ) -> tuple[decode.Columns, list[decode.Rejected]]:
        array = pa.array(values, pa.binary())
        has_headers = np.array([bool(one.headers) for one in envelopes] or [False] * len(values), bool)
        batch = decode.Batch(
            array,
            np.array(timestamps_ms, np.int64),
            tokens=scan(self.spec, array, has_headers),
            envelopes=_as_columns(envelopes) if envelopes else None,
        )
        return self._patiently(batch)

    def _patiently(self, batch: decode.Batch) -> tuple[decode.Columns, list[decode.Rejected]]:
        if self._waits:
            return retried(lambda: self._decoder(batch))
        try:
            return self._decoder(batch)
        except Retry as error:  # without the ids, a replay would count events twice
            cause = error.message if isinstance(error, SurecountError) else failures.printable(failures.text_of(error))
            raise NoAnswerError(f"event ids cannot be read now: {cause}") from error

    def _events(self, columns: decode.Columns) -> Judged:
        events = Judged(len(columns.rows), len(self.spec.aggregates), ())
        events.times = columns.time_ms
        for number, aggregate in enumerate(self.spec.aggregates):
            events.wanted[number] = columns.wanted.get(aggregate.name, True)
        for field in dict.fromkeys(self._fields):
            events.columns[field] = _exact_values(columns.fields[field.column])
        return events


def _exact_values(column: pa.Array) -> list[Any]:
    if column.type == WIDE:
        return [None if one is None else int(one) for one in column.to_pylist()]
    if column.null_count and pa.types.is_floating(column.type):  # numpy has no None among doubles
        return [*column.to_pylist()]
    return to_list(column)


def _as_columns(envelopes: Sequence[Envelope]) -> Envelopes:
    return Envelopes(
        pa.array([one.key for one in envelopes], pa.binary()),
        pa.array([[*one.headers.items()] for one in envelopes], pa.map_(pa.string(), pa.binary())),
        [one.topic for one in envelopes],
        np.arange(len(envelopes)),
        np.array([one.partition for one in envelopes], np.int64),
    )
