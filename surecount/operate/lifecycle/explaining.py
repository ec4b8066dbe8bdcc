"""Ask for the records behind a number as the command does: with texts of keys and times, and the run ledger."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from surecount.answers.explain.answer import explain, plan_of
from surecount.answers.view.spans import local_time
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.windows import windows_of
from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.history.outputs.values import format_ms
from surecount.history.periods.bounds import checked_zone, parse_time
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.lifecycle.clusters import cluster_if_any, current_pipeline, flink_url, with_zones
from surecount.operate.lifecycle.unchecked import NO_LEDGER


@dataclass(frozen=True)
class Request:
    """The options of ``surecount explain``. ``key`` has texts like ``customer=ada``."""

    aggregate: str | None
    key: Sequence[str]
    since: str
    until: str
    zone: str | None = None
    limit: int | None = None
    read_all: bool = False
    streams: bool = False


def explained(
    pipeline: Pipeline,
    request: Request,
    directory: Path,
    flink: str | None,
    *,
    on_progress: Callable[[int, int], object] | None = None,
) -> dict[str, Any]:
    """The JSON object of ``surecount explain``. Raises SurecountError."""
    # A wrong question needs no Kafka.
    question = _question(with_zones(pipeline, directory, flink), request, directory, flink)
    notes: list[str] = []
    if (present := current_pipeline(pipeline, directory, flink, notes.append)) is not pipeline:
        question = _question(present, request, directory, flink)
    answer = explain(
        present, question.aggregate, key=question.key, begin=question.begin, end=question.end, history=question.past,
        limit=request.limit, streams=request.streams, everything=request.read_all, on_progress=on_progress,
    )  # fmt: skip
    if question.notes and cluster_if_any(directory, flink) is not None:
        answer["unchecked"] = [NO_LEDGER]
    return answer | {"zone": question.zone, "notes": [*notes, *question.notes, *answer["notes"]]}


class _Question(NamedTuple):
    aggregate: str
    key: dict[str, str | None]
    begin: int
    end: int
    zone: str
    past: History
    notes: list[str]


def _question(pipeline: Pipeline, request: Request, directory: Path, flink: str | None) -> _Question:
    past: History = {}
    notes: list[str] = []
    try:
        past = history(pipeline, Flink(flink_url(directory, flink)))
    except SurecountError as error:
        notes.append(f"the run ledger cannot be read, so changes by upgrades are ignored: {error.message}")
    asked = plan_of(pipeline, request.aggregate, past)
    zone = checked_zone(request.zone or asked.window.zone_name)
    begin = parse_time("from", request.since, zone, pipeline.spec().aggregates)
    end = parse_time("to", request.until, zone, pipeline.spec().aggregates)
    _check_range(asked, begin, end, zone)
    if begin >= end:
        raise SurecountError("the range is empty", "choose a `from` before `to`")
    return _Question(asked.name, _key(asked, request.key), begin, end, zone, past, notes)


def _check_range(asked: AggregatePlan, begin: int, end: int, zone: str) -> None:
    """Refuse a range inside one window: no records would look as if there were none."""
    if not 0 <= begin < end <= MAX_EVENT_TIME_MS:
        return
    windows = windows_of(asked)
    start = windows.start_of(begin)
    if start < begin and end <= windows.end_of(start):
        first, after = (local_time(format_ms(ms), zone) for ms in (start, windows.end_of(start)))
        raise SurecountError(f"no window of {asked.name} starts in this range", f"ask from {first} to {after}")


def _key(asked: AggregatePlan, texts: Sequence[str]) -> dict[str, str | None]:
    names, key = [field.name for field in asked.keys], dict[str, str | None]()
    for text in texts:
        name = next((name for name in names if text.replace('": ', '":') == f'{{"{name}":null}}'), None)
        value = None
        if name is None:  # a name may have an equals sign, too
            name = max((name for name in names if text.startswith(f"{name}=")), key=len, default=None)
            value = text.removeprefix(f"{name}=")
        if name is None:
            raise SurecountError(
                f"key {text!r}: not FIELD=VALUE with a key field of {asked.name}",
                f"the key fields are {', '.join(names)}" if names else "it has no key, so ask without one",
            )
        if key.setdefault(name, value) != value:
            raise SurecountError(f"key {name}: two values", "ask for one, or leave the field out")
    return key
