"""Look for usage in the gaps between a period that is being closed and the statements of the journal."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace

from surecount._util.wording import plural
from surecount.history.evidence import unbilled
from surecount.history.evidence.closing import neighbours_of
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.unbilled import Gap, Usage
from surecount.history.evidence.whole import PeriodRejects
from surecount.history.journal.log import Journal
from surecount.history.periods import later
from surecount.history.periods.bounds import Period, RefusedError
from surecount.history.periods.statement import Draft
from surecount.model.config import Pipeline
from surecount.operate.amend.close_candidate import view_gap
from surecount.operate.amend.period_rows import FromView


@dataclass(frozen=True)
class GapSearch:
    """Reads a gap as if it were a period, with the ``rows_of`` and the ``rejects_of`` that ``close`` uses."""

    pipeline: Pipeline
    journal: Journal
    rows_of: Callable[[Period], AbstractContextManager[tuple[Draft, FromView | None]]]
    rejects_of: Callable[[Period], PeriodRejects]

    def doubts(self, period: Period) -> Iterator[Doubt]:
        """A doubt for each gap that has usage, or may have. Without a gap, nothing is read. Raises SurecountError."""
        neighbours = neighbours_of(period, self.journal, self.pipeline.spec().by_name)
        by_default = [aggregate.name for aggregate in self.pipeline.aggregate if aggregate.close]
        for gap, names in unbilled.gaps_of(neighbours).items():
            aggregates = tuple(aggregate for aggregate in period.aggregates if aggregate.name in names)
            windows = replace(period, begin=gap.windows.begin, end=gap.windows.end, aggregates=aggregates)
            if usage := self._usage(gap, names, windows):
                yield unbilled.of_usage(usage, neighbours, by_default)

    def _has_changed(self, windows: Period) -> bool:
        """Whether a gap may have got rows since the last close. No list of adjustments would show it."""
        names = {aggregate.name for aggregate in windows.aggregates}
        last = [close for close in self.journal.periods.values() if names <= close.totals.keys()][-1:]
        if not last or last[0].generation != self.journal.generation:
            return True
        # Its windows were closed then, so only corrections can have changed them.
        return any(later.outputs(self.pipeline, later.since(self.pipeline, last[0]).kept, windows.spans))

    def _usage(self, gap: Gap, names: Sequence[str], windows: Period) -> Usage | None:
        counted, why = self._rows(windows) if gap.is_new or self._has_changed(windows) else ([], None)
        if counted:
            return Usage(gap, names, f"has usage: {', '.join(counted)}")
        if rejects := self.rejects_of(windows).open.total():
            return Usage(gap, names, f"has {plural(rejects, 'open rejects')}")
        if why:
            return Usage(gap, names, f"may have usage: Kafka may have deleted its outputs, and {why}", is_certain=False)
        return None

    def _rows(self, windows: Period) -> tuple[list[str], str | None]:
        """Describe the rows of a gap, and say why the view cannot stand in for outputs that Kafka has deleted."""
        try:
            with self.rows_of(windows) as (draft, view):
                offsets = view_gap(view)
                return _counted(draft), offsets and f"the view lacks {offsets}"
        except RefusedError:
            return [], "the view does not have them"


def _counted(draft: Draft) -> list[str]:
    """Describe the rows of each aggregate that has some."""
    counted = [f"{plural(totals.count, 'records')} in {name}" for name, totals in draft.totals.items() if totals.rows]
    counted += [f"{plural(rows, 'rows')} of an earlier {name}" for name, rows in draft.left_out.items()]
    return counted
