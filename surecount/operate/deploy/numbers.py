"""Find the numbers that do not follow the pipeline file yet: the windows to restate, and those to leave."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from surecount._util import clock
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.engine.windowing import window_bounds
from surecount.fates.rejects.reset_clocks import before_first_ms
from surecount.history.cuts.closed_until import closed_before
from surecount.history.evidence.left_alone import left_until_ms
from surecount.history.evidence.rules import OtherRules, other_rules
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.log import Offsets
from surecount.history.partitions import Partitions
from surecount.history.runs import Runs
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS, MAX_EVENT_TIME_MS, NEVER, Aggregate, Window
from surecount.operate.amend.recount_input import input_gaps

REJECTS = "rejects"
"""Stands for the parts of the rules of a restatement that takes rejects in."""


class Restatement(NamedTuple):
    """Windows to recount, and the ``parts`` of the rules by which they were counted differently."""

    span: Span
    parts: tuple[str, ...]


@dataclass(frozen=True)
class Numbers:
    """Compares what was counted with a pipeline and the digest of its ``code``, before or after the jobs follow it.

    ``since_ms`` is the ``--from`` of the deploy, if it has one. The methods raise SurecountError.
    """

    pipeline: Pipeline
    code: str
    history: History
    journal: Journal
    since_ms: int | None

    def restatements(self, *, with_rejects: bool = False) -> list[Restatement]:
        """For each aggregate, the windows that other rules have counted: from ``since_ms``, or the unbilled ones.

        ``with_rejects`` asks for all of these windows, since only a recount can take some rejects in.
        """
        restatements = []
        end_ms = clock.now_ms() + self.pipeline.source.max_ahead + 1
        for aggregate in self.pipeline.spec().aggregates if self._due or with_rejects else ():
            first_ms = self._first_ms(aggregate)
            due = [other for other in self._due if other.span.aggregate == aggregate.name]
            bounds = [(max(other.span.begin, first_ms), min(other.span.end, end_ms), other) for other in due]
            bounds = [(begin, end, other) for begin, end, other in bounds if begin < end]
            parts = tuple(dict.fromkeys(name for _, _, other in bounds for name in other.difference.names))
            if with_rejects and first_ms < end_ms:
                restatements.append(Restatement(_whole_windows(aggregate, first_ms, end_ms), (*parts, REJECTS)))
            elif bounds:
                span = _whole_windows(aggregate, min(begin for begin, _, _ in bounds), max(end for _, end, _ in bounds))
                restatements.append(Restatement(span, parts))
        return restatements

    def left_by_from(self) -> list[Span]:
        """The unbilled windows that other rules have counted, and that a ``--from`` leaves, now or earlier."""
        spans, undecided = [], [other for other in self._others if not other.is_left]
        for aggregate in self.pipeline.spec().aggregates if undecided else ():
            begin = self._unbilled_ms(aggregate)
            end = self._first_ms(aggregate)
            if end < MAX_EVENT_TIME_MS:
                end = window_bounds.start(aggregate.window, end)
            if any(_overlaps(other.span, Span(aggregate.name, begin, end)) for other in undecided):
                spans.append(Span(aggregate.name, begin, end))
        return spans

    @property
    def has_undecided(self) -> bool:
        """Whether other rules have counted some windows, and no deploy has ended since."""
        return any(other.may_be_left and not other.is_left for other in self._others)

    @cached_property
    def _others(self) -> list[OtherRules]:
        spans = [Span(name, NEVER, MAX_EVENT_TIME_MS) for name in self.pipeline.spec().by_name]
        return [*other_rules(self.pipeline, self.history, self.journal, spans, code=self.code)]

    @cached_property
    def _due(self) -> list[OtherRules]:
        """What an earlier deploy has left is due again only if somebody asks for it."""
        return [other for other in self._others if self.since_ms is not None or not other.is_left]

    def _first_ms(self, aggregate: Aggregate) -> int:
        if self.since_ms is not None:
            return self.since_ms
        # A window that has records from before an earlier --from is left whole, or they would get today's rules.
        return max(self._unbilled_ms(aggregate), left_until_ms(self.history, aggregate))

    @cached_property
    def before_all_ms(self) -> int:
        """If no window had closed at the change, a time before all believable event times. Otherwise 0."""
        return 0 if self._closed_ms else before_first_ms(self.pipeline)

    @cached_property
    def _closed_ms(self) -> int:
        """As of the change, and not of today: a deploy that is repeated next month must restate the same time."""
        at_ms = max((other.until_ms or clock.now_ms() for other in self._due), default=clock.now_ms())
        return min(closed_before(self.pipeline, at_ms), at_ms)

    @cached_property
    def _oldest_open_ms(self) -> int:
        """The start of the oldest window that may have been open at the change, in any aggregate."""
        closed_ms = self._closed_ms or self.before_all_ms
        starts = [window_bounds.start(aggregate.window, closed_ms) for aggregate in self.pipeline.spec().aggregates]
        return max(0, min(starts))

    def _unbilled_ms(self, aggregate: Aggregate) -> int:
        """The time from which an aggregate's windows are in no closed period."""
        closes = self.journal.periods.values()
        if own_ends := [close.end for close in closes if aggregate.name in close.aggregates]:
            # A period has all windows that start in it, also one that reaches beyond its end.
            return window_bounds.end(aggregate.window, max(own_ends) - 1)
        if closes:  # a period of other aggregates may end within a window that they have not billed
            return min(max(close.end for close in closes), self._oldest_open_ms)
        # The first bill may be that of last month. But many pipelines never bill, so a short retention is no refusal.
        months = Window(31 * DAY_MS, months=1, zone=aggregate.window.zone)
        this_month = window_bounds.start(months, self._oldest_open_ms)
        for first_ms in (window_bounds.start(months, max(0, this_month - 1)), this_month):
            if window_bounds.start(aggregate.window, max(0, first_ms)) > self._lacks_until_ms:
                return max(0, first_ms)
        return self._oldest_open_ms

    @cached_property
    def _lacks_until_ms(self) -> int:
        """The latest event time of a raw record that Kafka may have deleted."""
        pipeline, past = resolved(self.pipeline), self.history["aggregate"]
        runs = Runs(self.history.get(pipeline.reading_job.short_name, past).runs, past.runs)
        lows: Offsets = Partitions(
            pipeline.kafka, topics.existing(pipeline.kafka, [*pipeline.ingested_topics])
        ).begins()
        gaps, _ = input_gaps(pipeline, lows, runs, self.journal, past)
        return max((gap.until for gap in gaps), default=-1)


def _overlaps(span: Span, other: Span) -> bool:
    return span.aggregate == other.aggregate and max(span.begin, other.begin) < min(span.end, other.end)


def _whole_windows(aggregate: Aggregate, begin: int, end: int) -> Span:
    window = aggregate.window
    return Span(aggregate.name, window_bounds.start(window, begin), window_bounds.end(window, end - 1))
