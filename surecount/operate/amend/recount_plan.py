"""Plan a recount at a cut, and refuse one whose differences might be wrong."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from surecount._util.clock import now_ms
from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.patterns import resolved
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.evidence.left_alone import left_spans
from surecount.history.journal import advice
from surecount.history.journal.entries import Close, Cut, Span
from surecount.history.journal.log import Journal
from surecount.history.log import Offsets
from surecount.history.periods.bounds import shown, zone_of
from surecount.history.runs import Earlier, Runs, runs_of
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.config.describe import window_text
from surecount.model.config.generations import REBUILD
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend import open_limits
from surecount.operate.amend.recount_input import Input, find_input, first_offsets
from surecount.operate.amend.recount_range import Range, divide, kept_from
from surecount.operate.amend.totals import read_totals


@dataclass(frozen=True)
class Plan:
    """The windows that a recount counts and leaves open, and what it reads. ``input`` is None without windows.

    ``open`` are those of ``spans`` that have not closed yet.
    """

    spans: tuple[Span, ...]
    left_open: tuple[Span, ...]
    cut: Cut
    input: Input | None
    notes: tuple[str, ...]
    open: tuple[Span, ...] = ()

    @property
    def closed(self) -> list[Span]:
        """The other spans."""
        return [span for span in self.spans if span not in self.open]

    def offsets(self) -> dict[str, int]:
        """How many offsets it reads of each raw topic."""
        if self.input is None:
            return {}
        found = {topic: 0 for topic, _ in sorted(self.input.ends)}
        for stretch in self.input.stretches:
            for (topic, _), (begin, end) in stretch.items():
                found[topic] += end - begin
        return found

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        return {
            "windows": _spans(self.spans),
            "open": _spans(self.open),
            "left_open": _spans(self.left_open),
            "offsets": self.offsets(),
        }


def _spans(spans: Iterable[Span]) -> list[dict[str, str]]:
    return [{"aggregate": name, "from": to_rfc3339(begin), "to": to_rfc3339(end)} for name, begin, end in spans]


def plan(
    pipeline: Pipeline,
    ranges: Sequence[Range],
    cut: Cut,
    runs: Runs,
    journal: Journal,
    history: History,
    *,
    takes_open: bool = False,
) -> Plan:
    """Plan the recount of ``ranges``. Raises SurecountError with exit code 1 if it is refused.

    If it ``takes_open`` windows, those that it cannot count are left out, each with a note.
    """
    aggregates, earlier = pipeline.spec().by_name, runs.earlier_windows()
    newest, spans, left_open = now_ms() + pipeline.source.max_ahead, [], []
    for span in (one.span for one in ranges):
        closed, still_open = divide(span, aggregates[span.aggregate].window, cut.closed_until, newest, earlier)
        spans += closed
        left_open += still_open
    notes = [f"the bounds cut windows, which are taken whole: {advice.named(r.span)}" for r in ranges if r.is_widened]
    notes += [
        f"period {period.name} stays as it was closed; differences in it become its adjustments"
        for period in journal.periods.values()
        if _is_touched(period, spans)
    ]
    counted_open: list[Span] = []
    if takes_open and left_open:
        counted_open, left_open, causes = open_limits.choose(pipeline, left_open, cut, runs, journal, history)
        spans += counted_open
        notes += causes
    if not spans:
        return Plan((), tuple(left_open), cut, None, tuple(notes))
    refuse_gaps(pipeline, spans, runs.gaps(pipeline, cut.topic_ids))
    found = find_input(pipeline, cut, spans, runs, journal, history.get("aggregate", NO_PAST))
    if counted_open and found.may_skip_records:  # no output of an open window would show that a record is missing
        found = replace(found, begins=found.lows)
    refuse_gaps(pipeline, spans, found.gaps)
    check_outputs(pipeline, spans, cut, journal, history)
    _refuse_lost_bills(pipeline, spans, journal, history)
    _refuse_other_windows(pipeline, spans, cut, earlier)
    return Plan(tuple(spans), tuple(left_open), cut, found, tuple(notes), tuple(counted_open))


def obstacle(
    pipeline: Pipeline, cut: Cut, flink: Flink | None, journal: Journal, history: History, spans: Sequence[Span]
) -> str | None:
    """Why a recount of some windows would be refused or wrong, so that no hint names it."""
    if flink is None:
        return "the run ledger cannot be read"
    if left := left_spans(history, journal, spans):
        return f"`deploy --from` has left earlier records of {left[0].aggregate} with the rules of their time"
    known = pipeline.spec().by_name
    ranges = [Range.of(known[name], begin, end) for name, begin, end in spans]
    try:
        plan(resolved(pipeline), ranges, cut, runs_of(pipeline, flink), journal, history)
    except SurecountError as error:
        return error.message
    return None


def refuse_gaps(pipeline: Pipeline, spans: Sequence[Span], gaps: Iterable[Gap]) -> None:
    """Raise SurecountError if the input of a span may be incomplete."""
    gap = max(gaps, key=lambda one: one.until, default=None)
    if gap is None or not (hit := [span for span in spans if span.begin <= gap.until]):
        return
    aggregates, hints = pipeline.spec().by_name, [gap.hint] if gap.hint else []
    zone = zone_of(pipeline, hit[0].aggregate)
    if gap.until < MAX_EVENT_TIME_MS:
        first = max(window_bounds.end(aggregates[span.aggregate].window, gap.until) for span in hit)
        hints.append(_later(first, hit, spans, zone))
    raise SurecountError(
        f"the input of {advice.named(hit[0], zone)} may be incomplete: {gap.why}",
        "; or ".join(hints) or "`surecount void` can still take single events out",
        exit_code=1,
    )


def _later(first: int, hit: Sequence[Span], spans: Sequence[Span], zone: str) -> str:
    others = [f"--aggregate {span.aggregate}" for span in spans if span not in hit]
    return f"recount later windows, with --from {shown(first, zone)}" + (f"; or add {' '.join(others)}" * bool(others))


def check_outputs(pipeline: Pipeline, spans: Sequence[Span], cut: Cut, journal: Journal, history: History) -> None:
    """Raise SurecountError if Kafka may have deleted results or corrections of a span."""
    deleted, aggregates = deleted_outputs(pipeline, cut, journal, history), pipeline.spec().by_name
    kept = {span: kept_from(deleted, span, aggregates[span.aggregate].window) for span in spans}
    if hit := [span for span in spans if kept[span] > span.begin]:
        zone = zone_of(pipeline, hit[0].aggregate)
        later = _later(max(kept[span] for span in hit), hit, spans, zone)
        raise SurecountError(
            f"what was written for {advice.named(hit[0], zone)} may be incomplete, and a recount would add it again: "
            f"Kafka has deleted records of {', '.join(map(named, deleted.partitions))}",
            f"{later}; keep results and corrections as long as the input",
            exit_code=1,
        )


def _refuse_lost_bills(pipeline: Pipeline, spans: Sequence[Span], journal: Journal, history: History) -> None:
    """Refuse closed periods whose outputs Kafka has lost: billing has them, and a recount would add them again."""
    closes = [close for close in journal.periods.values() if _is_touched(close, spans)]
    if not closes or journal.generation != journal.current:  # what a rebuild recounts is in no list
        return
    first = min(closes, key=lambda close: close.number)
    if gaps := Witnesses(pipeline, history, journal, memories_of(pipeline)).lost_outputs(first.number):
        problem = f"a recount may add again what was billed for period {first.name}: {gaps[0].why}"
        raise SurecountError(problem, REBUILD, exit_code=1)


def _is_touched(close: Close, spans: Sequence[Span]) -> bool:
    return any(span.begin < close.end and close.begin < span.end for span in spans)


def _refuse_other_windows(pipeline: Pipeline, spans: Sequence[Span], cut: Cut, earlier: Sequence[Earlier]) -> None:
    """Refuse a time that has outputs of an earlier window: their records would count in two rows."""
    aggregates = pipeline.spec().by_name
    for span in spans:
        if not (old := [one for one in earlier if one.aggregate == span.aggregate]):
            continue
        window, before = aggregates[span.aggregate].window, max(one.window.longest_ms for one in old)
        cells = (one.cell for one in read_totals(pipeline, cut, [span._replace(begin=span.begin - before)]))
        last = max((cell.end for cell in cells if not window_bounds.is_window(window, *cell[1:3])), default=None)
        if last is not None and last > span.begin:
            until, first = (shown(ms, window.zone_name) for ms in (last, window_bounds.end(window, last - 1)))
            raise SurecountError(
                f"aggregate {span.aggregate!r} had other windows ({window_text(old[-1].window)}) until "
                f"{until}, and their records would count twice",
                f"recount later windows, with --from {first}; or add an aggregate with a new name, and recount that",
                exit_code=1,
            )


def check_unchanged(pipeline: Pipeline, cut: Cut, begins: Offsets) -> None:
    """Raise SurecountError if, since the plan, Kafka has deleted input that was to be read, or a topic is new."""
    ids = Admin(pipeline.kafka).ids(cut.topic_ids)
    changed = [f"{topic} was created again" for topic, was in cut.topic_ids.items() if ids.get(topic, was) != was]
    if not changed:
        lows = first_offsets(pipeline, begins)
        changed = [f"Kafka has deleted records of {named(at)}" for at, begin in begins.items() if lows[at] > begin]
    if changed:
        raise SurecountError(
            f"{changed[0]} during the recount; nothing was written",
            "run the command again: it names the windows that can still be recounted",
            exit_code=1,
        )
