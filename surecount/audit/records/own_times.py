"""The time to which a record belongs although it counts nowhere: its event time, or else its Kafka timestamp."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.records.event_times import MAX_EVENT_TIME_MS
from surecount.audit.records.rules import Envelope
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints
from surecount.model.spec import Aggregate

if TYPE_CHECKING:
    from collections.abc import Callable

    from confluent_kafka import Message

    from surecount.model.config import Pipeline
    from surecount.model.spec import Spec


class OwnTimes:
    """Reads event times as ``spec`` says, whatever other rule a record breaks. Times are in ms since 1970."""

    def __init__(self, pipeline: Pipeline, spec: Spec, envelope_of: Callable[[Message], Envelope]) -> None:
        self._pipeline = pipeline
        self._spec = spec
        self._envelope_of = envelope_of

    def of(self, messages: Sequence[Message], timestamps: Sequence[int]) -> Ints:
        """The times of some records with these Kafka timestamps."""
        stamped = np.array([min(max(timestamp, 0), MAX_EVENT_TIME_MS) for timestamp in timestamps], np.int64)
        if not messages or self._spec.event_time.field is None:
            return stamped
        envelopes = [*map(self._envelope_of, messages)] if self._truth.needs_envelopes(messages) else []
        judged = self._truth.judge_columns([message.value() for message in messages], timestamps, envelopes)
        return np.where(judged.wanted[0], judged.times, stamped)

    def completed(self, times: Ints, rows: Ints, messages: Sequence[Message], timestamps: Sequence[int]) -> Ints:
        """A copy of the ``times`` of some records, in which those of some ``rows`` are read now."""
        listed = rows.tolist()
        completed = times.copy()
        completed[rows] = self.of([messages[row] for row in listed], [timestamps[row] for row in listed])
        return completed

    @cached_property
    def _truth(self) -> Truth:
        return time_reader(self._pipeline, self._spec)


def time_reader(pipeline: Pipeline, spec: Spec) -> Truth:
    """A reader with one aggregate, which accepts each record whose event time ``spec`` can read."""
    only_time = replace(
        spec,
        aggregates=(Aggregate("all", (), (), 1),),
        checks=(),
        where=(),
        event_id=(),
        max_value_bytes=sys.maxsize,
        max_result_bytes=None,
        max_ahead_ms=MAX_EVENT_TIME_MS,
    )
    return Truth(pipeline, spec=only_time)
