"""Find the time that a reject belongs to: its event time, or else its Kafka timestamp."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from surecount.engine.fields import failures, reasons
from surecount.errors import SurecountError
from surecount.fates.records.batches import Batch
from surecount.fates.records.engine_judge import EngineReader
from surecount.fates.rejects.columns import RejectColumns
from surecount.fates.rejects.event_ids import batch_of_columns, stated_ms
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate

_TIME = re.compile(r"event time ([0-9]{1,18}),")
_NOT_DECODED = (reasons.BEYOND_HORIZON, reasons.OUT_OF_MEMORY)
"""The first states its time. A record that has exhausted a worker would exhaust this process, too."""


class RejectTimes(NamedTuple):
    """The ``times`` of each reject's events, in ms. Unreadable ones, and those far ahead, are not ``believable``."""

    times: list[list[int]]
    believable: list[bool]


class EventTimes:
    """Reads the event times of rejects, whatever other rule they break. Raises SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._spec = pipeline.spec()

    def of(self, rejects: RejectColumns) -> RejectTimes:
        """Return the times of each reject, and whether they can be believed."""
        kinds = zip(rejects.texts("reason"), rejects.recounts, strict=True)
        rows = [row for row, (reason, recount) in enumerate(kinds) if reason not in _NOT_DECODED and not recount]
        times: list[list[int]] = [[] for _ in range(len(rejects))]
        for row, read in zip(rows, self.read(batch_of_columns(rejects.only(rows), self._spec)), strict=True):
            times[row] = read
        believable, ahead_ms = [], self._spec.max_ahead_ms
        columns = rejects.texts("reason"), rejects.kafka_ms, rejects.written_ms
        for row, (read, reason, kafka_ms, written_ms) in enumerate(zip(times, *columns, strict=True)):
            has_timestamp = reason != reasons.KAFKA_TIMESTAMP
            if read:
                believable.append(max(read) <= (kafka_ms if has_timestamp and kafka_ms >= 0 else written_ms) + ahead_ms)
                continue
            states_time = reason == reasons.BEYOND_HORIZON or rejects.recounts[row] is not None
            believable.append(states_time or (has_timestamp and self._spec.event_time.path is None))
            times[row] = [stated_time(rejects.reject(row)) if states_time else min(max(0, kafka_ms), MAX_EVENT_TIME_MS)]
        return RejectTimes(times, believable)

    def read(self, batch: Batch) -> list[list[int]]:
        """Return the event times that each record has. A record with several events has several."""
        times: list[list[int]] = [[] for _ in batch.values]
        rows = [*range(len(times))]
        for decoder in self._decoders if rows else ():
            left = batch.only(rows)
            for first, columns in decoder.decoded(left.values, left.timestamps, left.envelopes)[0] if rows else ():
                for row, time in zip(columns.rows.tolist(), columns.time_ms.tolist(), strict=True):
                    times[rows[first + row]].append(time)
            rows = [row for row in rows if not times[row]]
        return times

    @cached_property
    def _decoders(self) -> list[EngineReader]:
        bare = replace(
            self._spec, aggregates=(Aggregate("all", (), (), 1),), checks=(), where=(), event_id=(),
            max_value_bytes=sys.maxsize, max_ahead_ms=MAX_EVENT_TIME_MS,
        )  # fmt: skip
        # A record on which the transform fails may still show its time.
        specs = [bare, replace(bare, transform=None)] if bare.transform else [bare]
        try:
            return [EngineReader(spec, waits=False) for spec in specs]
        except Exception as error:  # importing a user's module may raise anything
            raise SurecountError(
                "the event times of the rejects are not known, since a function of the pipeline cannot be imported "
                f"here ({failures.printable(failures.text_of(error))})",
                "run the command where the pipeline's functions can be imported",
            ) from error


def stated_time(reject: Reject) -> int:
    """Return the event time that a reject for age or of a recount states, or the Kafka timestamp of any other."""
    if reject.recount is not None:
        return min(reject.number("time") or 0, MAX_EVENT_TIME_MS)
    stated = _TIME.match(reject.header("detail")) if reject.reason == reasons.BEYOND_HORIZON else None
    return min(max(0, int(stated[1]) if stated else stated_ms(reject)), MAX_EVENT_TIME_MS)
