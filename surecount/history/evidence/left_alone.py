"""The windows that ``deploy --from`` has left with their earlier rules, as after a new price. Pure.

Counting them again would apply today's rules to them, so no command does that by itself, and none advises it.
"""

from __future__ import annotations

from collections.abc import Sequence

from surecount.engine.windowing import window_bounds
from surecount.history.evidence.rules import other_rules
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.versions import NO_PAST, History
from surecount.model.spec import FOREVER, Aggregate


def left_until_ms(history: History, aggregate: Aggregate) -> int:
    """The end of an aggregate's last window that the newest ``--from`` has left. 0 if it has left none."""
    past = history.get("aggregate", NO_PAST)
    if (choice := past.restated_from) is None:
        return 0
    earlier = [version for version in past.versions if (version.began_ms or 0) <= choice.at_ms]
    if earlier and aggregate.name not in earlier[-1].pipeline.spec().by_name:  # it was added later
        return 0
    if choice.since_ms <= choice.at_ms:  # that deploy has restated the window of this time
        return max(0, window_bounds.start(aggregate.window, choice.since_ms))
    return window_bounds.end(aggregate.window, choice.at_ms)


def left_spans(history: History, journal: Journal, spans: Sequence[Span]) -> list[Span]:
    """The parts of some spans that a ``--from`` has left, and that nobody has recounted since."""
    past = history.get("aggregate", NO_PAST)
    if (choice := past.restated_from) is None:
        return []
    pipeline = past.versions[-1].pipeline
    aggregates = pipeline.spec().by_name
    ends = {name: left_until_ms(history, aggregate) for name, aggregate in aggregates.items()}
    clipped = [span._replace(end=min(span.end, ends.get(span.aggregate, 0))) for span in spans]
    others = other_rules(pipeline, history, journal, [span for span in clipped if span.begin < span.end])
    # If only a measure was missing, a recount changes no other number.
    return [other.span for other in others if not other.is_partial and (other.until_ms or FOREVER) <= choice.at_ms]
