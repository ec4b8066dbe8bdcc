"""Ask for the evidence that one set of rules has counted a period, and word what is missing."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest

from surecount._util.code_digests import are_different
from surecount.engine.windowing import window_bounds
from surecount.history import run_code
from surecount.history.evidence.cures import Obstacle, recount_fix
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.exact import code_of
from surecount.history.evidence.rules import (
    EVENT_TIME,
    SCHEMA,
    WINDOW,
    OtherRules,
    Rules,
    code_of_jobs,
    countings,
    had_other_event_time,
    latest_event_ms,
    other_rules,
)
from surecount.history.journal.entries import Close, Span
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period, shown
from surecount.history.versions import NO_PAST, History
from surecount.model import loaded_code
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import LEFT_OPEN, MIXED_RULES, NO_LEDGER, PARTIAL
from surecount.model.spec import Spec

_DEPLOY = "run `surecount deploy PIPELINE` first"
_SAME_CODE = f"put the jobs' code beside the pipeline file, or {_DEPLOY}"


class PeriodRules:
    """The rules that have counted a period.

    Other settings are a doubt at once. Other code is one unless a count by the present code shows that it changes no
    number. Neither is a doubt where a deploy has left them, as for a price that holds from a day on.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        history: History,
        journal: Journal,
        period: Period,
        obstacle: Obstacle,
    ) -> None:
        self._pipeline = pipeline
        self._history = history
        self._journal = journal
        self._period = period
        self._obstacle = obstacle
        self._code_of_jobs = code_of_jobs(history)
        others = [*other_rules(pipeline, history, journal, period.spans)]
        self._others = [other for other in others if not other.is_left]
        self.left = {other.span.aggregate for other in others} - {other.span.aggregate for other in self._others}
        """The aggregates that have had other rules, all of which a deploy has left."""

    def explains_mark(self, aggregate: str, mark: str) -> bool:
        """Whether a mark of an aggregate's rows is no doubt, since the ledger or the journal tells its cause."""
        if aggregate in self.left:  # a deploy has added it, or one of its measures, from some time on
            return code_of(mark) == PARTIAL
        # What the job has written, and the adjustments of its open windows, are whole only together.
        is_restated = any(
            span.aggregate == aggregate and self._period.overlaps(span) for _, span in self._journal.counted_open()
        )
        return mark == PARTIAL and is_restated and all(other.span.aggregate != aggregate for other in self._others)

    @property
    def evidence(self) -> str:
        """What the statement says if there is no doubt."""
        if self.left:
            return f"a deploy has left earlier records of {', '.join(sorted(self.left))} with the rules of their time"
        return "one set of rules has counted the period"

    @property
    def parts(self) -> dict[str, dict[str, str]]:
        """The digests for the period's entry. They are only of the aggregates that the present rules have counted."""
        code = self._code_here if self._code_of_jobs is None else self._code_of_jobs
        parts = Rules.of(self._pipeline, code).parts
        return {
            aggregate.name: {**parts[aggregate.name]}
            for aggregate in self._period.aggregates
            if aggregate.name not in self.left
        }

    @property
    def has_changed_code(self) -> bool:
        """Whether an upgrade has changed the user's code, and nothing else, in some of the period's windows."""
        return any(other.is_code_only for other in self._others)

    @property
    def _code_here(self) -> str:
        return loaded_code.code_of(self._pipeline.source).digest

    @property
    def _has_other_code_here(self) -> bool:
        return are_different(self._code_here, self._code_of_jobs or "")

    def of_ledger(self) -> Iterator[Doubt]:
        """Without a run in the ledger, the present rules are only assumed."""
        if not any(version.is_recorded for version in self._history.get("aggregate", NO_PAST).versions):
            problem = "no run ledger tells whether the whole period was counted by the present rules"
            fix = f"if the job has one, name its cluster with --flink; or, if Kafka has all raw records, {REBUILD}"
            yield Doubt(NO_LEDGER, problem, fix)

    def of_recounts(self) -> Iterator[Doubt]:
        """The windows that a recount has left out."""
        period = self._period
        left = [(recount, period.clipped(span)) for recount, span in self._journal.left_open() if period.overlaps(span)]
        if left:
            recount, span = left[0]
            problem = f"{recount.id} has left out the windows of {span.aggregate} from {shown(span.begin, period.zone)}"
            fix = recount_fix([span for _, span in left], self._obstacle, period.zone)
            yield Doubt(LEFT_OPEN, f"{problem}, which were open then", fix)

    def before_audit(self) -> Iterator[Doubt]:
        """The doubts that no audit can clear."""
        certain = [other for other in self._others if not other.is_code_only]
        if lacking := [other for other in certain if other.is_partial]:
            yield self._doubt(PARTIAL, lacking, "or one of its measures did not exist")
        if mixed := [other for other in certain if not other.is_partial]:
            doubt = self._doubt(MIXED_RULES, mixed, f"was counted by other rules ({', '.join(_parts(mixed))})")
            if SCHEMA in _parts(mixed):
                doubt = doubt._replace(fix=f"{doubt.fix}, but only if the present schema reads the earlier records")
            if WINDOW in _parts(mixed) and REBUILD not in doubt.fix:  # a recount waits for the earlier windows, too
                doubt = doubt._replace(fix=f"{doubt.fix}; if that leaves windows out, {REBUILD}")
            yield doubt
        # The job counts each record once, whatever its time. Only a recount can move one.
        may_have_moved = any(recount.moves is None or recount.moves.shifted for recount in self._journal.recounts)
        if may_have_moved and had_other_event_time(self._pipeline, self._history, self._period.begin):
            yield from self._of_closed_periods()

    def _of_closed_periods(self) -> Iterator[Doubt]:
        """An event that has moved between this period and a closed one would be in no bill, or in two.

        All closed periods need the recount, since that of one moves events to or from the period before it.
        """
        names = {aggregate.name for aggregate in self._period.aggregates}
        closes = self._journal.periods.values()
        closed = [Span(name, close.begin, close.end) for close in closes for name in names & close.aggregates.keys()]
        others = self._by_other_event_time(closed)
        if others:
            what = "had another event time, so events may have moved to or from a closed period"
            yield self._doubt(MIXED_RULES, others, what)

    def _by_other_event_time(self, spans: Sequence[Span]) -> list[OtherRules]:
        others = other_rules(self._pipeline, self._history, self._journal, spans)
        return [other for other in others if EVENT_TIME in other.difference.changed]

    def after_audit(self, differs: Callable[[History], bool], *, has_all_records: bool) -> Iterator[Doubt]:
        """The doubts about code that are left after an audit without a difference in the period.

        That audit has counted each record by the code of its run. ``differs`` audits the period by another history.
        """
        changed = [other for other in self._others if other.is_code_only]
        if self._has_other_code_here:
            if changed or not has_all_records or differs(self._with_present_code()):
                yield Doubt(MIXED_RULES, "the jobs run other code than the pipeline file has beside it", _SAME_CODE)
        elif changed and not has_all_records:
            what = "was counted by other code, and Kafka no longer has all records to compare"
            yield self._doubt(MIXED_RULES, changed, what)
        elif changed and differs(self._with_present_code()):
            yield self._doubt(MIXED_RULES, changed, "was counted by other code")

    def _with_present_code(self) -> History:
        """The history as if the period had been read by the loaded code, wherever that fits the source's settings."""
        present = Rules.of(self._pipeline)
        history = {}
        for job, past in self._history.items():
            versions = []
            for version, later in zip_longest(past.versions, past.versions[1:]):
                until_ms = later.began_ms if later else None
                is_in_reach = self._period.begin <= latest_event_ms(version.pipeline, until_ms)
                if is_in_reach and not present.source_unlike(Rules.of(version.pipeline)):
                    versions.append(replace(version, archive=None))
                else:
                    versions.append(version)
            history[job] = replace(past, versions=versions)
        return history

    def earlier_code(self, closed: Close) -> list[Spec]:
        """The rules with other code than the present one that have counted a closed period, with their functions."""
        spans = [Span(name, closed.begin, closed.end) for name in closed.aggregates]
        by_code = {version.code: version for past in self._history.values() for version in past.versions}
        specs = []
        for counting in countings(self._pipeline, self._history, self._journal, spans):
            version = by_code.get(counting.rules.code)
            if version and version.code != self._code_here and not counting.is_behind_ingest:
                spec = run_code.with_code_of(version, counting.rules.spec)
                if spec not in specs:
                    specs.append(spec)
        return specs

    def of_moved_events(self, moved_in: Callable[[str], Collection[str]]) -> Iterator[Doubt]:
        """Functions and the rules of a zone decide event times, too. So a recount may have taken in billed events.

        ``moved_in`` names the aggregates in which the present rules move events to or from a closed period. It reads
        the records of that period.
        """
        period, source = self._period, self._pipeline.source
        if not (source.functions or self._pipeline.spec().event_time.zone):
            return
        names = {aggregate.name for aggregate in period.aggregates}
        closes = self._journal.periods.values()
        earlier = [close for close in closes if close.end <= period.begin and names & close.aggregates.keys()]
        if (last := max(earlier, key=lambda close: close.end, default=None)) is None:
            return
        recounts = (one for one in self._journal.recounts if one.number > last.number and one.adjustments.records)
        if not any(period.overlaps(span) for recount in recounts for span in recount.spans):
            return
        if moved := sorted(names.intersection(moved_in(last.name))):
            problem = f"the present code gives the closed period {last.name} other events, which may be billed twice"
            spans = [Span(name, last.begin, last.end) for name in moved]
            yield Doubt(MIXED_RULES, problem, recount_fix(spans, self._obstacle, self._period.zone))

    def _doubt(self, code: str, others: Sequence[OtherRules], what: str) -> Doubt:
        if any(other.until_ms is None for other in others):
            return Doubt(code, self._problem(others, what), _DEPLOY)
        spans = [self._whole_windows(other.span) for other in others]
        return Doubt(code, self._problem(others, what), recount_fix(spans, self._obstacle, self._period.zone))

    def _problem(self, others: Sequence[OtherRules], what: str) -> str:
        names = ", ".join(sorted({other.span.aggregate for other in others}))
        if any(other.until_ms is None for other in others):
            return f"in the newest run, {names} {what}"
        until_ms = max(other.until_ms or 0 for other in others)
        return f"until the upgrade at {shown(until_ms // 1000 * 1000, self._period.zone)}, {names} {what}"

    def _whole_windows(self, span: Span) -> Span:
        window = self._pipeline.spec().by_name[span.aggregate].window
        return span._replace(end=window_bounds.end(window, span.end - 1))


def _parts(others: Sequence[OtherRules]) -> list[str]:
    return [*dict.fromkeys(part for other in others for part in other.difference.changed)]
