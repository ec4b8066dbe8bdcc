"""Find the windows in which stored records would count, with the jobs' own code."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from surecount.engine.decoding.decode import Decoder
from surecount.engine.fields import failures
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.fates.rejects.event_ids import decoded, filtered
from surecount.fates.rejects.reading import Reject
from surecount.model.config import Pipeline
from surecount.model.spec import Spec


class Counted(NamedTuple):
    """An aggregate counts an event with this time in the window from ``start`` to ``end``. All are in ms."""

    aggregate: str
    time_ms: int
    start: int
    end: int


class EventWindows:
    """Validates records by a pipeline. Raises SurecountError if one of its functions cannot be imported."""

    def __init__(self, pipeline: Pipeline, spec: Spec | None = None) -> None:
        self._spec = spec or pipeline.spec()
        try:
            self._decoder = Decoder(self._spec)
        except Exception as error:  # importing a user's module may raise anything
            raise SurecountError(
                "it is not known which rejects are void or recounted, since a function of the pipeline cannot be "
                f"imported here ({failures.printable(failures.text_of(error))})",
                "run the command where the pipeline's functions can be imported",
            ) from error

    def of(self, records: Sequence[Reject], kafka_ms: Sequence[int]) -> list[list[Counted]]:
        """Return where each record counts; nothing for one that is rejected or filtered."""
        found: list[list[Counted]] = [[] for _ in records]
        for first, columns in decoded(self._decoder, records, kafka_ms) if records else ():
            for aggregate in self._spec.aggregates:
                wanted = columns.wanted.get(aggregate.name, slice(None))
                rows, times = columns.rows[wanted], columns.time_ms[wanted]
                starts = window_bounds.starts(aggregate.window, times)
                for row, time_ms, start in zip(rows.tolist(), times.tolist(), starts.tolist(), strict=True):
                    end = window_bounds.end(aggregate.window, start)
                    found[first + row].append(Counted(aggregate.name, time_ms, start, end))
        return found

    def filtered(self, records: Sequence[Reject], kafka_ms: Sequence[int]) -> set[int]:
        """Return the indexes of the records that no aggregate wants."""
        return filtered(self._decoder, records, kafka_ms) if records else set()
