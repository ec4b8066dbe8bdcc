"""Find the time that a reject belongs to: its event time, or else its Kafka timestamp."""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from surecount.engine.fields import failures, reasons
from surecount.errors import SurecountError
from surecount.fates.records.engine_judge import EngineReader
from surecount.fates.rejects.event_ids import decoded, stated_ms
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate

_TIME = re.compile(r"event time ([0-9]{1,18}),")
_NOT_DECODED = (reasons.BEYOND_HORIZON, reasons.OUT_OF_MEMORY)
"""The first states its time. A record that has exhausted a worker would exhaust this process, too."""


class RejectTime(NamedTuple):
    """The ``times`` of a reject's events, in ms. Unreadable ones, and those far ahead, are not ``believable``."""

    times: list[int]
    believable: bool = True


class EventTimes:
    """Reads the event times of rejects, whatever other rule they break. Raises SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._spec = pipeline.spec()

    def judged(self, rejects: Sequence[Reject]) -> list[RejectTime]:
        """Return the times of each reject, and whether they can be believed."""
        times: list[list[int]] = [[] for _ in rejects]
        rows = [row for row, reject in enumerate(rejects) if reject.reason not in _NOT_DECODED and not reject.recount]
        for decoder in self._decoders if rows else ():
            records = [rejects[row] for row in rows]
            for first, columns in decoded(decoder, records, [*map(stated_ms, records)]) if records else ():
                for row, time in zip(columns.rows.tolist(), columns.time_ms.tolist(), strict=True):
                    times[rows[first + row]].append(time)
            rows = [row for row in rows if not times[row]]
        return [
            RejectTime(own or [stated_time(reject)], self._is_believable(reject, own))
            for reject, own in zip(rejects, times, strict=True)
        ]

    def _is_believable(self, reject: Reject, read: list[int]) -> bool:
        spec, came_ms = self._spec, stated_ms(reject)
        if reject.reason == reasons.KAFKA_TIMESTAMP or came_ms < 0:
            came_ms = reject.written_ms
        if read:
            return max(read) <= came_ms + spec.max_ahead_ms
        is_by_kafka = spec.event_time.path is None and reject.reason != reasons.KAFKA_TIMESTAMP
        return is_by_kafka or reject.reason == reasons.BEYOND_HORIZON or reject.recount is not None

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
