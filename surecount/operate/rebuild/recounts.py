"""Recount where the new job cannot reach what the old generation had. These are ordinary entries of the journal.

Deduplication forgets an id after the horizon. So the job may reject an event as too old, or count a copy again.
The job also forgets the distinct values of closed windows, so records in any order may leave only a lower bound.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from surecount._util import clock
from surecount.cluster.flink.outages import OutageError
from surecount.cluster.kafka.fetch_wait import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.fates.rejects.of_period import Outstanding, outstanding
from surecount.history.journal import advice
from surecount.history.journal.entries import Cut, Recount, Span
from surecount.history.journal.log import Journal
from surecount.history.journal.writing import InterruptedWriteError, OvertakenError
from surecount.history.outputs.measures import LOWER_BOUND, UNSETTLED
from surecount.history.periods.bounds import Period
from surecount.history.periods.plain_rows import PlainBlock
from surecount.history.periods.rows import ms_of
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend import recount
from surecount.operate.amend.moves import consent
from surecount.operate.amend.period_outputs import read_rows
from surecount.operate.rebuild import cuts
from surecount.operate.rebuild.causes import hull
from surecount.operate.rebuild.jobs import Jobs

_PASSING = (InterruptedWriteError, NoAnswerError, NoBrokerError, OutageError, OvertakenError)
"""These are no refusals. The same rebuild can continue later, so it must not switch without the recount."""


@dataclass(frozen=True)
class Recounts:
    """Recounts of the new generation. Windows that start until ``lacks_until`` are left out.

    The methods raise SurecountError, but not for a recount that is refused.
    """

    jobs: Jobs
    lacks_until: int | None
    timeout_s: float
    on_note: Callable[[str], object]

    def too_old(self, journal: Journal) -> Outstanding:
        """The events that were too old for deduplication, and that no recount has taken in."""
        pipeline = self.jobs.pipeline
        if not pipeline.deduplicates:
            return Outstanding()
        aggregates = pipeline.spec().aggregates
        return outstanding(
            pipeline, journal, aggregates, self._begin, MAX_EVENT_TIME_MS, only_too_old=True, searches=False
        )

    def take_in_old_events(self, journal: Journal) -> None:
        """Recount the windows with events that were too old. An earlier recount may have had them."""
        if not (spans := [*self.too_old(journal).too_old.values()]):
            return
        # A recount takes only closed windows.
        cuts.after_time(self.jobs, max(map(self._last_past_end, spans)), spans, self.timeout_s)
        left_open, _ = self._recount(spans, "events that came too late for a rebuild")
        for span in left_open:
            self.on_note(
                f"{advice.named(span)} is still open, and lacks events that were too old; "
                f"once it is closed, run `{advice.recount_command(span)}`"
            )

    def make_distinct_counts_exact(self, journal: Journal) -> None:
        """Recount the closed windows in which a distinct count is a lower bound, or unsettled."""
        pipeline = self.jobs.pipeline
        aggregates = tuple(aggregate for aggregate in pipeline.spec().aggregates if aggregate.with_sets)
        if not aggregates:
            return
        cut = cuts.after_periods(self.jobs, journal, self.timeout_s)
        closed = Period("", self._begin, cut.closed_until, "UTC", aggregates)
        inexact: defaultdict[str, set[Span]] = defaultdict(set)
        for row in read_rows(pipeline, closed, cut, self.jobs.observer.progress, self.timeout_s):
            # A plain block has only results without marks.
            if not isinstance(row, PlainBlock) and (LOWER_BOUND in row or UNSETTLED in row):
                inexact[row["aggregate"]].add(Span(row["aggregate"], ms_of(row["start"]), ms_of(row["end"])))
        spans = (self._closed_part(hull([*windows]), cut) for windows in inexact.values())
        self._recount([span for span in spans if span.begin < span.end], "distinct values that came late for a rebuild")

    def may_have_copies(self, journal: Journal, cut: Cut, risen: Iterable[Span]) -> list[Span]:
        """For each aggregate, the closed windows in which this generation may count a copy that the old one did not.

        These are the windows that an earlier recount has changed, and those that have ``risen``.
        """
        pipeline = self.jobs.pipeline
        if not pipeline.source.id_fields:
            return []
        suspects: defaultdict[str, list[Span]] = defaultdict(list)
        for window in risen:
            suspects[window.aggregate].append(window)
        for entry in journal.entries:
            if isinstance(entry, Recount) and entry.generation < pipeline.generation and entry.adjustments.records:
                for span in entry.spans:  # its aggregate may have another name or other windows now
                    for name in pipeline.spec().by_name:
                        suspects[name].append(span._replace(aggregate=name))
        spans = (self._closed_part(hull(windows), cut) for windows in suspects.values())
        return [span for span in spans if span.begin < span.end]

    def take_out_copies(self, spans: Sequence[Span], firsts_ms: int, cut: Cut) -> list[Span]:
        """Count each id once. Returns the windows that could not be recounted.

        A recount knows a copy only by its first record, and these have times from ``firsts_ms`` on.
        """
        spans = [self._closed_part(span._replace(begin=min(span.begin, firsts_ms)), cut) for span in spans]
        return self._recount(spans, "copies that a rebuild has counted again")[1]

    @property
    def _begin(self) -> int:
        return 0 if self.lacks_until is None else self.lacks_until + 1

    def _closed_part(self, span: Span, cut: Cut) -> Span:
        window = self.jobs.pipeline.spec().by_name[span.aggregate].window
        begin = window_bounds.start(window, span.begin)
        if begin < self._begin:
            begin = window_bounds.end(window, self._begin - 1)
        return Span(span.aggregate, begin, min(span.end, window_bounds.start(window, max(0, cut.closed_until))))

    def _last_past_end(self, span: Span) -> int:
        """The end of the last window of a span that is over by the clock."""
        pipeline = self.jobs.pipeline
        window = pipeline.spec().by_name[span.aggregate].window
        open_from = window_bounds.start(window, clock.now_ms() - pipeline.source.out_of_orderness)
        return min(span.end, open_from)

    def _recount(self, spans: Sequence[Span], reason: str) -> tuple[list[Span], list[Span]]:
        """Returns the windows that were still open, and those whose recount was refused."""
        jobs, aggregates = self.jobs, self.jobs.pipeline.spec().by_name
        by_range: defaultdict[tuple[int, int], list[str]] = defaultdict(list)
        for name, begin, end in spans:
            by_range[begin, window_bounds.end(aggregates[name].window, end - 1)].append(name)
        left_open: list[Span] = []
        refused: list[Span] = []
        for (begin, end), names in by_range.items():
            jobs.observer.step(f"recounting {reason}")
            options = recount.Options(
                to_rfc3339(begin),
                to_rfc3339(end),
                reason,
                names,
                timeout_s=self.timeout_s,
                is_rebuilding=True,
                accept=consent.CODES,  # the rebuild has asked for the same moves
            )
            try:
                observer = recount.Observer(jobs.observer.note)
                done = recount.recount(jobs.pipeline, jobs.file, jobs.flink, jobs.environment, options, observer)
            except _PASSING:
                raise
            except SurecountError as error:
                self.on_note(f"{', '.join(names)}: {reason} are not recounted: {error.message}")
                refused += [Span(name, begin, end) for name in names]
            else:
                left_open += done.plan.left_open
        return left_open, refused
