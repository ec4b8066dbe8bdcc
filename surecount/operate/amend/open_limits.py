"""Choose the open windows that a recount can count. For the others, it cannot tell what the job holds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from surecount.engine.windowing import window_bounds
from surecount.history import run_code
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.evidence.input.trimmed import raw_ends
from surecount.history.evidence.rules import latest_event_ms
from surecount.history.journal import advice
from surecount.history.journal.entries import Cut, Span
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import zone_of
from surecount.history.runs import Runs
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend.recount_input import first_offsets, input_gaps
from surecount.operate.amend.recount_range import kept_from, split_open


class Limit(NamedTuple):
    """Windows that start before ``first_ms`` cannot be counted, and ``why``."""

    first_ms: int
    why: str


def choose(
    pipeline: Pipeline, spans: Sequence[Span], cut: Cut, runs: Runs, journal: Journal, history: History
) -> tuple[list[Span], list[Span], list[str]]:
    """Divide open spans into those to count and those to leave. Also returns why. Raises SurecountError."""
    shared = [*_of_input(pipeline, cut, runs, journal, history), *_of_rules(history)]
    deleted = deleted_outputs(pipeline, cut, journal, history)
    known_closed = max((entry.cut.closed_until for entry in journal.own), default=0)
    counted: list[Span] = []
    left: list[Span] = []
    notes: list[str] = []
    for span in spans:
        window = pipeline.spec().by_name[span.aggregate].window
        limits = [*shared, Limit(kept_from(deleted, span, window), "Kafka may have deleted their adjustments")]
        # An entry may have replaced the outputs of such a window, so the job's count says nothing about it.
        closed_end = window_bounds.start(window, min(max(known_closed, 0), MAX_EVENT_TIME_MS))
        limits.append(Limit(closed_end, "they have closed, but the job does not show that yet"))
        earlier = [one for one in runs.earlier_windows() if one.aggregate == span.aggregate]
        limits += [Limit(window_bounds.end(one.window, one.until), "it has had other windows") for one in earlier]
        limit = max(limits)
        too_early, others = split_open(span, window, limit.first_ms)
        counted += others
        left += too_early
        zone = zone_of(pipeline, span.aggregate)
        notes += [f"{advice.named(part, zone)} is open, and is left out: {limit.why}" for part in too_early]
    return counted, left, notes


def _of_input(pipeline: Pipeline, cut: Cut, runs: Runs, journal: Journal, history: History) -> Iterator[Limit]:
    lows = first_offsets(pipeline, raw_ends(pipeline, cut))
    gaps, _ = input_gaps(pipeline, lows, runs, journal, history.get("aggregate", NO_PAST))
    for gap in (*runs.gaps(pipeline, cut.topic_ids), *gaps):
        yield Limit(gap.until + 1, gap.why)


def _of_rules(history: History) -> Iterator[Limit]:
    """The rules of each run must be known, and its code must run here."""
    versions = history.get("aggregate", NO_PAST).versions
    for version, later in zip(versions, [*versions[1:], None], strict=False):
        first_ms = latest_event_ms(version.pipeline, later.began_ms if later else None) + 1
        if not version.is_recorded:
            yield Limit(first_ms, "a job without a run ledger has counted them")
        elif any(run_code.notes_on([version])):
            yield Limit(first_ms, "the code that has counted them cannot be imported from the run ledger")
