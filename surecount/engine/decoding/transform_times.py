"""Make the column ``_time`` of a transform's table: the event time of each record, or null if it has no valid one.

A time in a field is not compared with Kafka's timestamp here. That differs in a replay, and the events must not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace

import numpy as np
import pyarrow as pa

from surecount.engine.decoding import verdicts
from surecount.engine.decoding.column_rules import Bools, ColumnRules, Int64s
from surecount.engine.decoding.formats import Part
from surecount.engine.decoding.verdicts import Record
from surecount.engine.fields import times
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import INTEGER, NULL, STRING, UNREAD
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import Field, Spec

_TYPE = pa.timestamp("ms", "UTC")
_NO_TIME = -1


def column(
    spec: Spec, rows: Int64s, kafka_ms: Int64s, parts: Iterable[Part], record_at: Callable[[int], Record]
) -> pa.Array:
    """Return the times of some ``rows`` of a batch. ``kafka_ms`` has an entry for each record of the batch."""
    field = spec.event_time.field
    if field is None:
        return pa.array(kafka_ms[rows], _TYPE, mask=~times.are_times(kafka_ms[rows]))
    time_ms, is_open = np.full(len(kafka_ms), _NO_TIME), np.ones(len(kafka_ms), bool)
    for part in parts:
        part_ms, is_valid = ColumnRules(spec, part.columns, np.full(len(part.rows), _NO_TIME)).times()
        is_valid = is_valid & part.are_read
        time_ms[part.rows[is_valid]] = part_ms[is_valid]
        is_decided = is_valid if is_valid.all() else is_valid | (part.are_read & _lack_time(part, field, spec))
        is_open[part.rows[is_decided]] = False
    for row in rows[is_open[rows]].tolist():
        with suppress(RejectedError):
            own_ms = verdicts.filtered(replace(record_at(row), kafka_ms=_NO_TIME), spec).time_ms
            time_ms[row] = _NO_TIME if own_ms is None else own_ms
    return pa.array(time_ms[rows], _TYPE, mask=time_ms[rows] < 0)


def _lack_time(part: Part, field: Field, spec: Spec) -> Bools:
    """Return which records certainly have no time, as all do if the function makes it. These need no second look."""
    written = part.columns(field)
    if isinstance(written, TypedColumn):
        return written.is_absent
    if spec.lenient or field.place.kind != "value":
        return written.kinds <= NULL
    is_mistyped: Bools = ~np.isin(written.kinds, (STRING if spec.event_time.is_text else INTEGER, UNREAD))
    return is_mistyped
