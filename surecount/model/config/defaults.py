"""Compare the defaults of ``[source]`` with the values that the run before had. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from surecount.model.config.pipeline import Pipeline
from surecount.model.config.units import format_duration
from surecount.model.spec import UNDECIDED

_SHOWN = ("horizon", "remember", "max_ahead")


def keeping_ids(pipeline: Pipeline, was: Pipeline) -> Pipeline:
    """The pipeline as it continues a run that ``was``. Only a ``source.remember`` in the file shortens that of the run.

    So no ids are forgotten because the aggregate with the longest window is removed.
    """
    source, had_ms = pipeline.source, was.source.remember
    if source.remember is None or source.is_stated("remember") or had_ms is None or had_ms <= source.remember:
        return pipeline
    return pipeline.model_copy(update={"source": source.with_defaults(remember=had_ms)})


def changed_defaults(was: Pipeline, now: Pipeline) -> Iterator[str]:
    """Name the values that differ from those of a run, although the file does not state them."""
    for name in _SHOWN:
        before, after = getattr(was.source, name), getattr(now.source, name)
        if before != after and not now.source.is_stated(name):
            yield f"source.{name}: {_text(before)} → {_text(after)}"
    time = now.source.event_time
    if time != "kafka" and not time.is_stated("zone") and _zone_of_dates(was) != _zone_of_dates(now):
        yield f"the zone of dates in source.event_time: {_zone_of_dates(was)} → {_zone_of_dates(now)}"


def _zone_of_dates(pipeline: Pipeline) -> str:
    time = pipeline.spec().event_time
    if time.date_zone == UNDECIDED:
        return "not set"
    return time.zone or time.date_zone or "UTC"


def _text(ms: int | None) -> str:
    return "not set" if ms is None else format_duration(ms)
