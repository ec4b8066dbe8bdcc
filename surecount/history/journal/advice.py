"""What the entries of a journal have left undone, and the commands that finish it. Pure."""

from __future__ import annotations

from surecount.engine.windowing import window_bounds
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal, without
from surecount.history.periods.bounds import shown
from surecount.model.config import Pipeline

SETTLE = "surecount void PIPELINE --settle"


def named(span: Span, zone: str = "UTC") -> str:
    """Name some windows for people."""
    return f"{span.aggregate} from {shown(span.begin, zone)} to {shown(span.end, zone)}"


def recount_command(span: Span, zone: str = "UTC") -> str:
    """The command that recounts some windows."""
    times = f"--from {shown(span.begin, zone)} --to {shown(span.end, zone)}"
    return f"surecount recount PIPELINE {times} --aggregate {span.aggregate} --reason TEXT"


def unsettled(journal: Journal, pipeline: Pipeline, watermark_ms: int) -> list[Span]:
    """The closed windows in which a min, max, latest or distinct may still have void events."""
    return _closed([span for _, span in journal.unsettled()], pipeline, watermark_ms)


def left_open(journal: Journal, pipeline: Pipeline, watermark_ms: int) -> list[Span]:
    """The windows that were too young for a recount, and have closed since."""
    return _closed([span for _, span in journal.left_open()], pipeline, watermark_ms)


def windows_in(span: Span, pipeline: Pipeline) -> int:
    """The number of windows in a span."""
    window = pipeline.spec().by_name[span.aggregate].window
    if not window.is_fixed:
        return sum(1 for _ in window_bounds.between(window, span.begin, span.end))
    first, last = (window_bounds.start(window, at - 1) for at in (span.begin, span.end))
    return (last - first) // window.length_ms


def adjusted(journal: Journal, pipeline: Pipeline, last: int) -> list[Span]:
    """For each aggregate, a span with the windows that the entries up to ``last`` may have adjusted.

    Windows that a later recount has counted are left out.
    """
    windows = {name: aggregate.window for name, aggregate in pipeline.spec().by_name.items()}
    spans = [span for one in journal.recounts if one.number <= last and one.adjustments.records for span in one.spans]
    for void in (void for void in journal.voids if void.number <= last):
        spans += void.settled
        for name in void.counts.keys() & windows.keys():
            starts = {window_bounds.start(windows[name], taken.event_time) for taken in void.taken}
            spans += [Span(name, start, window_bounds.end(windows[name], start)) for start in starts]
    for done in (span for recount in journal.recounts if recount.number > last for span in recount.spans):
        spans = [rest for span in spans for rest in without(span, done)]
    by_name = {name: [span for span in spans if span.aggregate == name] for name in windows}
    return [Span(name, min(of).begin, max(span.end for span in of)) for name, of in by_name.items() if of]


def _closed(spans: list[Span], pipeline: Pipeline, watermark_ms: int) -> list[Span]:
    """The closed parts of the spans of present aggregates, in order. Those that touch each other are joined."""
    aggregates, joined = pipeline.spec().by_name, list[Span]()
    for name, begin, end in sorted(span for span in spans if span.aggregate in aggregates):
        closed_end = min(end, window_bounds.start(aggregates[name].window, max(0, watermark_ms)))
        if joined and joined[-1].aggregate == name and begin <= joined[-1].end:
            joined[-1] = joined[-1]._replace(end=max(closed_end, joined[-1].end))
        elif begin < closed_end:
            joined.append(Span(name, begin, closed_end))
    return joined
