"""Find the numbers that do not follow the pipeline file yet: rejects to replay, and windows to restate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from surecount._util import clock
from surecount.cluster.flink.run_ledger import Ledger
from surecount.engine.windowing import window_bounds
from surecount.feed.rejects.duplicates import parts
from surecount.feed.rejects.event_ids import replayed_ms
from surecount.feed.rejects.event_windows import EventWindows
from surecount.feed.rejects.open_items import OpenItems, Selection
from surecount.feed.rejects.reading import REASONS
from surecount.feed.rejects.targets import ONLY_WHEN_NAMED
from surecount.history.cuts.closed_until import closed_before
from surecount.history.evidence.rules import OtherRules, other_rules
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS, NEVER, Aggregate


class Restatement(NamedTuple):
    """Windows to recount, and the ``parts`` of the rules by which they were counted differently."""

    span: Span
    parts: tuple[str, ...]


@dataclass(frozen=True)
class Numbers:
    """Compares what was counted with a pipeline and the digest of its ``code``, before or after the jobs follow it.

    ``ledger`` is that of the aggregate job. The methods raise SurecountError.
    """

    pipeline: Pipeline
    code: str
    history: History
    journal: Journal
    ledger: Ledger

    def restatements(self, since_ms: int | None) -> list[Restatement]:
        """For each aggregate, the windows that other rules have counted: from ``since_ms``, or the unbilled ones."""
        others = self._other_rules()
        if not others:
            return []
        now_ms = clock.now_ms()
        # As of the change, and not of today: a deploy that is repeated next month must restate the same time.
        oldest_open_ms = self._oldest_open_ms(max(other.until_ms or now_ms for other in others))
        chosen = self.ledger.restated_from() if since_ms is None else None
        restatements = []
        for aggregate in self.pipeline.spec().aggregates:
            first_ms = self._unbilled_ms(aggregate, oldest_open_ms) if since_ms is None else since_ms
            due = []
            for other in others:
                begin = max(other.span.begin, first_ms)
                if chosen is not None and other.until_ms is not None and other.until_ms <= chosen.at_ms:
                    begin = max(begin, chosen.since_ms)
                end = min(other.span.end, now_ms + self.pipeline.source.max_ahead + 1)
                if other.span.aggregate == aggregate.name and begin < end:
                    due.append(other._replace(span=Span(aggregate.name, begin, end)))
            if due:
                restatements.append(_whole_windows(aggregate, due))
        return restatements

    def accepted_rejects(self, *, is_changing: bool) -> Counter[str]:
        """Count the open rejects of earlier rules that the pipeline accepts, by reason.

        ``is_changing`` says that the jobs do not have the pipeline's rules yet.
        """
        changes_ms = [version.began_ms or 0 for past in self.history.values() for version in past.versions[1:]]
        if not (self.history and (is_changing or changes_ms)):
            return Counter()
        # What the present rules have rejected, they would reject again at each deploy.
        until_ms = MAX_EVENT_TIME_MS if is_changing else max(changes_ms)
        selection = Selection(reasons=REASONS - ONLY_WHEN_NAMED.keys())
        items = OpenItems(self.pipeline, self.journal, self.history).of(selection)
        earlier = (item.reject for item in items if item.is_open and item.reject.written_ms <= until_ms)
        validator = EventWindows(self.pipeline)
        accepted = Counter[str]()
        for rejects in parts(earlier):
            windows = validator.of(rejects, [replayed_ms(reject) for reject in rejects])
            accepted.update(reject.reason for reject, counted in zip(rejects, windows, strict=True) if counted)
        return accepted

    def _other_rules(self) -> list[OtherRules]:
        spans = [Span(name, NEVER, MAX_EVENT_TIME_MS) for name in self.pipeline.spec().by_name]
        return [*other_rules(self.pipeline, self.history, self.journal, spans, code=self.code)]

    def _oldest_open_ms(self, at_ms: int) -> int:
        """The start of the oldest window that may have been open at a time, in any aggregate."""
        closed_ms = min(closed_before(self.pipeline, at_ms), at_ms)
        starts = [window_bounds.start(aggregate.window, closed_ms) for aggregate in self.pipeline.spec().aggregates]
        return max(0, min(starts))

    def _unbilled_ms(self, aggregate: Aggregate, oldest_open_ms: int) -> int:
        """The time from which an aggregate's windows are in no closed period."""
        closes = self.journal.periods.values()
        if own_ends := [close.end for close in closes if aggregate.name in close.aggregates]:
            # A period has all windows that start in it, also one that reaches beyond its end.
            return window_bounds.end(aggregate.window, max(own_ends) - 1)
        # A period of other aggregates may end within a window that they have not billed.
        return min(max((close.end for close in closes), default=oldest_open_ms), oldest_open_ms)


def _whole_windows(aggregate: Aggregate, due: Sequence[OtherRules]) -> Restatement:
    begin = window_bounds.start(aggregate.window, min(other.span.begin for other in due))
    end = window_bounds.end(aggregate.window, max(other.span.end for other in due) - 1)
    names = dict.fromkeys(name for other in due for name in other.difference.names)
    return Restatement(Span(aggregate.name, begin, end), tuple(names))
