"""Compare the new generation with all that is remembered of the old one, and explain each difference.

Closed windows are compared one by one, over all keys. The open windows of an aggregate are compared as one, since only
the audit's books have their numbers in the new generation.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from typing import Any, NamedTuple

from surecount.audit.books.report import Books, Report
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.windowing import window_bounds
from surecount.fates.rejects.of_period import Outstanding
from surecount.history.evidence.rules import AGGREGATE, CODE, GenerationChanges
from surecount.history.journal.entries import Cut, Span
from surecount.history.outputs.totals import Total, read_sums
from surecount.history.periods import rows
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, NEVER, Aggregate
from surecount.operate.rebuild.causes import (
    NOTHING,
    RULES,
    Circumstances,
    KeyChanges,
    Pair,
    Remembered,
    causes_of,
    hull,
)
from surecount.operate.rebuild.memory import VIEW, Memory, read_outputs
from surecount.operate.rebuild.witness import TopicWitness

CLOSED, OPEN, ALL = "closed", "open", "all"
TOPICS = "topics"
"""Stands among the changed rules for other raw topics."""


@dataclass(frozen=True)
class Difference:
    """The ``closed`` or the ``open`` windows of an aggregate, or ``all`` if they have other bounds now.

    - ``before``, ``after``: their count and sums. ``before`` is None if nothing remembers them, and ``after`` if the
      aggregate is gone. Closed windows that nothing remembers are in neither, and are counted as ``unknown``.
    - ``compared``: the number of windows; the open ones are one. ``causes``: how many of them differ, by cause.
    - ``rules``: the parts of the rules that have changed. ``sources``: what remembers ``before``.
    """

    aggregate: str
    windows: str
    before: Mapping[str, Any] | None
    after: Mapping[str, Any] | None
    compared: int
    unknown: int
    causes: Mapping[str, int]
    rules: Sequence[str]
    sources: Sequence[str]


class Explained(NamedTuple):
    """The differences for people, all windows that were compared, and the cause for each that differs."""

    differences: list[Difference]
    pairs: list[Pair]
    causes: dict[Span, str]


class Comparison:
    """The new generation at a cut, beside the ``memory`` from before that cut. The methods raise SurecountError.

    ``changes`` compares the rules of both. ``history`` is that of the new generation.
    """

    def __init__(
        self, pipeline: Pipeline, cut: Cut, history: History, memory: Memory, changes: GenerationChanges
    ) -> None:
        self._pipeline, self._cut, self._memory, self._changes = pipeline, cut, memory, changes
        self._aggregates = pipeline.spec().by_name
        self.has_same_input = _has_same_input(history, memory)
        self._has_more_topics = len(_raw_topics(pipeline)) > len(_raw_topics(pipeline) & _raw_topics(memory.old)) > 0
        self.windows = read_outputs(pipeline, cut).windows
        """The outputs of the new generation. Of an open window, they have only its voids."""

    def risen(self) -> list[Span]:
        """The closed windows that have more records than is remembered."""
        return [
            window
            for window, total in self.windows.items()
            if window.end <= self._cut.closed_until
            if (before := self._memory.of(window)) is not None and total.count > before.total.count
        ]

    def explain(
        self,
        report: Report,
        keys: Mapping[Span, KeyChanges],
        too_old: Outstanding,
        witness: TopicWitness,
        known: Circumstances,
    ) -> Explained:
        """Compare each aggregate. The ``report`` is of an audit after the cut."""
        self._remember_open_windows(witness)
        remembered = _by_aggregate(self._memory.windows)
        counted = _by_aggregate(self.windows)
        explained = Explained([], [], {})
        for books in report.books:
            aggregate = self._aggregates[name := books.aggregate]
            rest = self._rest(aggregate, remembered[name])
            closed = sorted({window for window in (*remembered[name], *counted[name]) if window.begin < rest.begin})
            pairs = [*self._pairs(closed, keys)]
            after = self._counted_after(closed, books)
            last = self._pair_of_rest(rest, remembered[name], after, too_old)
            if not self.has_same_input:
                pairs = [self._with_younger(pair, pair.window, report, witness) for pair in pairs]
                last = [self._with_younger(pair, rest, report, witness) for pair in last]
            causes = causes_of([*pairs, *last], known, witness)
            explained.pairs.extend([*pairs, *last])
            explained.causes.update(causes)
            is_all = not all(_fits(aggregate, window) for window in remembered[name])
            if not is_all:
                whole = _sum(self.windows.get(window, NOTHING) for window in closed)
                explained.differences.append(self._difference(aggregate, CLOSED, pairs, causes, whole, len(closed)))
            explained.differences.append(self._difference(aggregate, ALL if is_all else OPEN, last, causes, after, 1))
        for name in sorted(remembered.keys() - self._aggregates.keys()):
            explained.differences.append(self._of_dropped(name, remembered[name]))
        return explained

    def _remember_open_windows(self, witness: TopicWitness) -> None:
        """The audit can apply other settings than the file has, but only the present code."""
        changed = {name: self._changed(Span(name, 0, MAX_EVENT_TIME_MS)) for name in self._aggregates}
        without_totals = [aggregate.name for aggregate in self._memory.old.aggregate if aggregate.running is None]
        names = [name for name in without_totals if changed.get(name) and CODE not in changed[name]]
        self._memory.offer_open(witness.open_windows(names))

    def _rest(self, aggregate: Aggregate, remembered: Iterable[Span]) -> Span:
        """The windows that are compared as one. If the old windows had other bounds, these are all."""
        begin = window_bounds.start(aggregate.window, max(0, self._cut.closed_until))
        for window in remembered:
            if not _fits(aggregate, window):
                return Span(aggregate.name, NEVER, MAX_EVENT_TIME_MS)
            if window.end == MAX_EVENT_TIME_MS:
                begin = min(begin, window.begin)
        return Span(aggregate.name, begin, MAX_EVENT_TIME_MS)

    def _pairs(self, closed: Iterable[Span], keys: Mapping[Span, KeyChanges]) -> Iterator[Pair]:
        for window in closed:
            if (before := self._memory.of(window)) is not None:
                pair = Pair(window, before, self.windows.get(window, NOTHING), keys.get(window, KeyChanges()))
                yield pair._replace(has_other_rules=pair.differs and bool(self._changed(window)))

    def _counted_after(self, closed: Iterable[Span], books: Books) -> Total:
        """All that the audit has counted, less the closed windows. It may have later records of these, too."""
        accounts = {"results": books.results, "corrections": books.corrections, "open": books.open}
        whole = _sum(Total(count, 0, read_sums({"sum": books.sums[name]})) for name, count in accounts.items())
        after = whole.minus(_sum(self.windows.get(window, NOTHING) for window in closed))
        return after if after.count else NOTHING

    def _pair_of_rest(self, rest: Span, remembered: Iterable[Span], after: Total, too_old: Outstanding) -> list[Pair]:
        """Its span is that of the windows that are remembered. There is no pair without any."""
        if not (windows := [window for window in remembered if window.begin >= rest.begin]):
            return []
        before = reduce(Remembered.plus, (self._memory.windows[window] for window in windows))
        lacking = too_old.too_old.get(rest.aggregate)
        pair = Pair(
            hull(windows),
            replace(before, is_exact=False),
            after,
            has_other_rules=bool(self._changed(rest)),
            too_old=too_old.reasons.total() if lacking and lacking.end > rest.begin else 0,
        )
        return [pair]

    def _with_younger(self, pair: Pair, windows: Span, report: Report, witness: TopicWitness) -> Pair:
        """A mirror that was behind lacks its last records. Those sent after the move would hide that from the view."""
        if pair.before.sources != {VIEW} or pair.has_other_rules or pair.lacking:
            return pair
        younger = witness.counted_since_view(windows, self._cut)
        if self._pipeline.has_ingest and report.ingest is not None:  # no list tells which it has dropped
            younger -= report.ingest.total.duplicates + report.rejected_by_reason.get(BEYOND_HORIZON, 0)
        if pair._replace(younger=younger).lacking:
            younger -= witness.counted_twice(windows) + witness.overtaking_copies(windows, self._cut)
        with_younger = pair._replace(younger=younger)
        return with_younger if with_younger.lacking else pair

    def _changed(self, windows: Span) -> tuple[str, ...]:
        return (*self._changes.of_windows(windows), *[TOPICS] * self._has_more_topics)

    def _difference(
        self,
        aggregate: Aggregate,
        kind: str,
        pairs: Sequence[Pair],
        causes: Mapping[Span, str],
        whole: Total,
        windows: int,
    ) -> Difference:
        """``whole`` is the total of all ``windows``, also of those that nothing remembers."""
        by_rules = [pair.window for pair in pairs if causes.get(pair.window) == RULES]
        return Difference(
            aggregate.name,
            kind,
            before=_numbers(_sum(pair.before.total for pair in pairs), aggregate) if pairs or not windows else None,
            after=_numbers(_sum(pair.after for pair in pairs) if pairs else whole, aggregate),
            compared=len(pairs),
            unknown=windows - len(pairs),
            causes=dict(Counter(causes[pair.window] for pair in pairs if pair.window in causes)),
            rules=self._changed(hull(by_rules)) if by_rules else (),
            sources=sorted({source for pair in pairs for source in pair.before.sources}),
        )

    def _of_dropped(self, name: str, windows: Sequence[Span]) -> Difference:
        before = reduce(Remembered.plus, (self._memory.windows[window] for window in windows))
        numbers = _numbers(before.total, self._memory.old.spec().by_name.get(name))
        return Difference(name, ALL, numbers, None, 1, 0, {RULES: 1}, (AGGREGATE,), sorted(before.sources))


def _fits(aggregate: Aggregate, window: Span) -> bool:
    """Whether an aggregate has a window, or a span of all windows from some start on."""
    ends = window_bounds.end(aggregate.window, window.begin), MAX_EVENT_TIME_MS
    return window.begin == window_bounds.start(aggregate.window, window.begin) and window.end in ends


def _by_aggregate(windows: Iterable[Span]) -> defaultdict[str, list[Span]]:
    by_aggregate: defaultdict[str, list[Span]] = defaultdict(list)
    for window in windows:
        by_aggregate[window.aggregate].append(window)
    return by_aggregate


def _sum(totals: Iterable[Total]) -> Total:
    return reduce(Total.joined, totals, NOTHING)


def _numbers(total: Total, aggregate: Aggregate | None) -> dict[str, Any]:
    """An empty total has the sums of its aggregate. One of the old generation may have others."""
    fields = {field.name: field for field in (aggregate.sums if aggregate else ())}
    sums = total.members()["sum"] if total.count else {}
    for name, field in fields.items():
        if not total.count or (name in sums and field.type == "float"):
            sums[name] = rows.spelled(total.sums.get(name, 0), field)
    return {"count": total.count, "sum": sums}


def _raw_topics(pipeline: Pipeline) -> set[str]:
    return {topic for pathway in pipeline.pathways for topic in pathway.topics}


def _has_same_input(history: History, memory: Memory) -> bool:
    """Whether the old generation is known to have read the very topics that the new one reads, and no copies."""
    present = {topic: topic_id for past in history.values() for topic, topic_id in past.topic_ids.items()}
    known = [past.topic_ids for past in memory.history.values()] + [entry.cut.topic_ids for entry in memory.journal.own]
    earlier = {topic: {ids[topic] for ids in known if topic in ids} for topic in _raw_topics(memory.old)}
    read = {topic: ids for topic, ids in earlier.items() if ids}
    return bool(read) and all(present.get(topic) and ids == {present[topic]} for topic, ids in read.items())
