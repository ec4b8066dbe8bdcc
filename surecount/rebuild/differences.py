"""How the new generation differs from the statements of closed periods, and from the old generation."""

from __future__ import annotations

import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, replace
from hashlib import sha256
from itertools import groupby, islice
from typing import IO, Any

from surecount.amend.period_outputs import read_rows
from surecount.config import Pipeline
from surecount.engine.spec import MAX_EVENT_TIME_MS, Aggregate
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.runs import Gap
from surecount.journal.entries import Close, Cut, Restated, Span, offsets
from surecount.journal.log import Journal
from surecount.journal.parts import read_statement, write_statement
from surecount.kafka import topics
from surecount.kafka.reader import Ranges
from surecount.periods import later, restated, rows
from surecount.periods.bounds import Period
from surecount.periods.rows import Totals
from surecount.periods.shapes import shape_of
from surecount.periods.statement import Draft

ByWindow = dict[tuple[str, int, int], Totals]
"""The count and the sums of all keys, by aggregate, start and end."""


@dataclass(frozen=True)
class FromOld:
    """An aggregate in the ``windows`` that both generations have closed: how many differ, and the totals of each."""

    aggregate: str
    windows: int
    differing: int
    old: Mapping[str, Any]
    new: Mapping[str, Any]


class Restating:
    """The differences from the statements at a cut, in temporary files. Close it at the end."""

    def __init__(self, pipeline: Pipeline, journal: Journal, cut: Cut, lacks_until: int | None) -> None:
        self._pipeline, self._cut = pipeline, cut
        self._closes = [*journal.periods.values()]
        self._after_ms = -1 if lacks_until is None else lacks_until
        self._files: dict[str, IO[bytes]] = {}
        self.periods: list[Restated] = []

    def close(self) -> None:
        """Delete the files."""
        for file in self._files.values():
            file.close()

    def compare(self, on_progress: OnProgress, timeout_s: float) -> None:
        """Read the outputs once, and each statement. Raises SurecountError."""
        aggregates = {one.name: one for close in self._closes for one in comparable(self._pipeline, close)}
        with closing(Draft(aggregates.values())) as draft:
            if aggregates:
                begin, end = min(close.begin for close in self._closes), max(close.end for close in self._closes)
                whole = Period("", begin, end, "UTC", tuple(aggregates.values()))
                draft.add(read_rows(self._pipeline, whole, self._cut, on_progress, timeout_s))
            self.periods = [self._of_period(close, draft) for close in self._closes]

    def stored(self) -> tuple[Restated, ...]:
        """Write the rows to the topic of periods. Only the switch makes them valid. Raises SurecountError."""
        return tuple(self._stored(one) if one.digest else one for one in self.periods)

    def _of_period(self, close: Close, draft: Draft) -> Restated:
        totals = {aggregate.name: Totals(aggregate) for aggregate in comparable(self._pipeline, close)}
        begin = max(close.begin, self._after_ms + 1)
        stated = (
            line
            for line in islice(read_statement(self._pipeline, close), 1, None)
            if _aggregate_of(line) in totals and rows.bounds_of(rows.split(line)[1])[0] >= begin
        )
        rebuilt = (line for name in sorted(totals) for line in draft.sorted_lines(name, begin, close.end))
        file = self._files[close.name] = tempfile.TemporaryFile()  # noqa: SIM115
        digest = sha256()
        for row in restated.differences(stated, rebuilt):
            totals[row["aggregate"]].add(row | {"late": 0})
            digest.update(line := rows.dumps(row) + b"\n")
            file.write(line)
        summary = {name: {"rows": one.rows, **_numbers(one)} for name, one in totals.items()}
        return Restated(name=close.name, totals=summary, digest=digest.hexdigest() if file.tell() else "")

    def _stored(self, period: Restated) -> Restated:
        file = self._files[period.name]
        file.seek(0)
        return replace(period, parts=write_statement(self._pipeline, file, period.digest))


def comparable(pipeline: Pipeline, close: Close) -> list[Aggregate]:
    """The aggregates that have the key, the windows and the measures of a period."""
    return [one for one in pipeline.spec().aggregates if _covers(one, close.aggregates.get(one.name))]


def _covers(aggregate: Aggregate, stated: Mapping[str, Any] | None) -> bool:
    shape = shape_of(aggregate)
    return (
        stated is not None
        and {**stated["window"], "text": ""} == {**shape["window"], "text": ""}
        and _types(stated["key"]) == _types(shape["key"])
        and {*_types(stated["measures"])} <= {*_types(shape["measures"])}
    )


def _types(fields: Iterable[Mapping[str, Any]]) -> list[tuple[object, ...]]:
    return [(field.get("kind"), field["name"], field["type"], field["scale"]) for field in fields]


def _aggregate_of(line: bytes) -> str:
    return line.split(b'"', 4)[3].decode()


def by_window(pipeline: Pipeline, ranges: Ranges) -> ByWindow:
    """Add up results, corrections and adjustments. Raises SurecountError."""
    aggregates = pipeline.spec().by_name
    totals: ByWindow = {}
    for _, output in later.outputs(pipeline, ranges, [Span(name, 0, MAX_EVENT_TIME_MS) for name in aggregates]):
        window = output["aggregate"], rows.ms_of(output["start"]), rows.ms_of(output["end"])
        if window not in totals:
            totals[window] = Totals(aggregates[window[0]])
        totals[window].add(output | {"late": 0})
    return totals


def outputs_at(pipeline: Pipeline, cut: Cut) -> Ranges:
    """The results and corrections before a cut."""
    ends = offsets(cut.outputs)
    return {at: (low, ends[at]) for at, low in KafkaLog(pipeline.kafka).begins(ends).items()}


def from_old(old: Pipeline, new: ByWindow, closed_until: int) -> list[FromOld]:
    """Compare counts and sums with the old generation, as far as Kafka has its outputs. Raises SurecountError."""
    names = [old.topics.results, old.topics.corrections]
    if len(topics.existing(old.kafka, names)) < len(names):
        return []
    kept = KafkaLog(old.kafka).bounds(topics.offsets(old.kafka, names))
    before = by_window(old, kept)
    # Only a result shows that the old job has closed a window. A void may have adjusted an open one.
    until = min(closed_until, max((end for (*_, end), one in before.items() if one.count > 0), default=0))
    since = min((start for _, start, _ in before), default=0) + 1 if any(low for low, _ in kept.values()) else 0
    shared = {name for name, *_ in before} & {name for name, *_ in new}
    windows = sorted(one for one in {*before, *new} if one[0] in shared and since <= one[1] and one[2] <= until)
    return [_compared(name, [*own], before, new) for name, own in groupby(windows, lambda window: window[0])]


def _compared(name: str, windows: list[tuple[str, int, int]], old: ByWindow, new: ByWindow) -> FromOld:
    def numbers(totals: ByWindow, window: tuple[str, int, int]) -> tuple[int, dict[str, Any]]:
        one = totals.get(window)
        return (one.count, {field: value for field, value in one.sums.items() if value}) if one else (0, {})

    def whole(totals: ByWindow) -> dict[str, Any]:
        aggregate = next(one.aggregate for window, one in totals.items() if window[0] == name)
        return _numbers(Totals.of_all(aggregate, (totals[window] for window in windows if window in totals)))

    differing = sum(numbers(old, window) != numbers(new, window) for window in windows)
    return FromOld(name, len(windows), differing, whole(old), whole(new))


def _numbers(totals: Totals) -> dict[str, Any]:
    return {"count": totals.count, "sum": totals.to_dict()["sum"]}


def missing_beginning(pipeline: Pipeline, journal: Journal, cut: Cut, new: ByWindow) -> Iterator[Gap]:
    """Find a copy of the raw topics that begins later than a statement. It starts at offset 0, and so looks whole."""
    firsts: defaultdict[str, int] = defaultdict(lambda: cut.closed_until)
    for name, start, _ in new:
        firsts[name] = min(start, firsts[name])
    raw = cut.read.keys() - {pipeline.topics.replay}
    for close in journal.periods.values():
        if any(cut.topic_ids.get(topic, "") == close.cut.topic_ids.get(topic) for topic in raw):
            continue
        names = {one.name for one in comparable(pipeline, close) if close.begin < firsts[one.name]}
        earlier: defaultdict[str, int] = defaultdict(int)
        for line in islice(read_statement(pipeline, close), 1, None) if names else ():
            if (name := _aggregate_of(line)) in names and rows.bounds_of(rows.split(line)[1])[0] < firsts[name]:
                earlier[name] += rows.loads(line)["count"]
        taken = [one for void in journal.earlier_voids if void.number > close.number for one in void.taken]
        for name, count in earlier.items():
            if count > sum(one.event_time < firsts[name] for one in taken):
                yield Gap(firsts[name], f"period {close.name} has records of {name} from before the raw topics begin")
