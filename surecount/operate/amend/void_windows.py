"""Work out the adjustments of a void at a cut: for the windows of its events, or for windows that are unsettled."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, groupby

from surecount._util.wording import plural
from surecount.answers.explain.trail import Trail
from surecount.errors import SurecountError
from surecount.fates.records.event_totals import EventColumns
from surecount.fates.records.events import Event
from surecount.fates.table.database import unpacked
from surecount.fates.table.queries import Traced, event_columns
from surecount.history.deletions.outputs import deleted_outputs
from surecount.history.journal.entries import Cut, Origin, Recount, Span, Void
from surecount.history.journal.log import Journal
from surecount.history.outputs.measures import KINDS
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import Total
from surecount.history.periods.bounds import zone_of
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.operate.amend import void_measures
from surecount.operate.amend.totals import Cell, read_totals
from surecount.operate.amend.void_measures import Change

_NEAR_MS = 3_600_000
"""Windows that are no further apart are traced in one pass."""
_STAYING = """
SELECT start_ms, end_ms, key, plan, time_ms, amounts FROM listed ANTI JOIN leaving USING (origin)
WHERE counts(account) ORDER BY start_ms, end_ms, key, plan
"""


def span_of(cell: Cell) -> Span:
    """The window of a cell."""
    return Span(cell.aggregate, cell.start, cell.end)


def replaced(pipeline: Pipeline, journal: Journal) -> list[Span]:
    """The windows with ``distinct`` whose totals an entry may have replaced while the job had their sets.

    A late record makes such a window unsettled: the job knows only its own set. Windows are left out if ``close`` has
    settled them after the job had dropped their sets.
    """
    found, spec = [], pipeline.spec()
    for aggregate in spec.aggregates:
        if not all(KINDS[measure.kind].is_mergeable for measure in aggregate.measures):
            for entry in journal.own:
                if isinstance(entry, Recount | Void) and aggregate.name in entry.counts:
                    until = entry.cut.closed_until
                    since = until - spec.sets_kept_ms(aggregate.name) - aggregate.window.longest_ms
                    near = Span(aggregate.name, since, until)
                    spans = entry.spans if isinstance(entry, Recount) else (near,)
                    found += [near for span in spans if span.aggregate == near.aggregate and span.end > near.begin]
    found = [*dict.fromkeys(found)]
    if (settled := journal.before_last_close) is None:
        return [span for span in found if span.end >= 0]
    return [span for span in found if span.end + spec.sets_kept_ms(span.aggregate) >= settled.cut.closed_until]


def marked_by_recounts(journal: Journal) -> list[Span]:
    """The windows that a recount has adjusted while they were open.

    Another recount settles them, unless the rules have changed again. Here each record keeps the rules that it has.
    """
    return [
        span
        for recount, span in journal.counted_open()
        if any(map(partial(span.has, span.aggregate), recount.open_starts))
    ]


@dataclass(frozen=True)
class Windows:
    """The windows of a pipeline at a cut. ``trail`` has the same cut and journal."""

    pipeline: Pipeline
    history: History | None
    journal: Journal
    cut: Cut
    trail: Trail
    on_progress: Callable[[int, int], object]

    def is_closed(self, end: int) -> bool:
        """Whether a window that ends then is certainly closed."""
        return end <= self.cut.closed_until

    def without(self, records: Sequence[Traced]) -> dict[Cell, Change]:
        """Take out records. Raises SurecountError if a window has counted fewer records than these."""
        void: dict[Cell, list[Event]] = defaultdict(list)
        for event in (event for record in records for event in record.counted):
            void[_cell(event)].append(event)
        closed = [cell for cell in void if self.is_closed(cell.end)]
        spans, keys = [*{*map(span_of, closed)}], {cell.key for cell in closed}
        outputs = read_totals(self.pipeline, self.cut, spans, keys=keys, on_progress=self.on_progress)
        totals = {one.cell: one.merged().total for one in outputs if one.cell in void}
        is_whole = self._whole() if closed else None
        written = {}
        for cell in closed:
            if is_whole and is_whole(cell.start, cell.end):
                written[cell] = totals.get(cell) or Total(0, 0, {})
                if written[cell].count < len(void[cell]):
                    what = (
                        f"{cell.named(zone_of(self.pipeline, cell.aggregate))} has a count of {written[cell].count:,}, "
                        f"but {plural(len(void[cell]), 'events')} to void"
                    )
                    raise SurecountError(what, "nothing was changed; `surecount audit` tells why", exit_code=1)
        traced = [cell for cell, events in void.items() if void_measures.needs_others(events, written.get(cell))]
        changes = {
            cell: void_measures.change(void[cell], others, written.get(cell))
            for cell, others in self._events(traced, [record.origin for record in records])
        }
        for cell in void.keys() - changes.keys():
            changes[cell] = void_measures.change(void[cell], None, written.get(cell))
        return dict(sorted(changes.items()))

    def settled(self) -> tuple[dict[Cell, Change], list[Span]]:
        """Put right the unsettled keys of closed windows. Also returns the journal's windows that are settled then."""
        due = [*dict.fromkeys(span for _, span in self.journal.unsettled() if self.is_closed(span.end))]
        spans = [*due, *replaced(self.pipeline, self.journal), *marked_by_recounts(self.journal)]
        written = {
            one.cell: total
            for one in read_totals(self.pipeline, self.cut, spans, on_progress=self.on_progress)
            if self.is_closed(one.cell.end)
            and any(output.is_correction for output in one.outputs)
            and (total := one.merged().total).unsettled
        }
        is_whole = self._whole()
        written = {cell: total for cell, total in written.items() if is_whole(cell.start, cell.end)}
        changes = {cell: void_measures.change((), events, written[cell]) for cell, events in self._events(written)}
        stuck = [cell for cell, change in changes.items() if change.unsettled]
        done = [
            span
            for span in due
            if is_whole(span.begin, span.end) and not any(span.has(cell.aggregate, cell.start) for cell in stuck)
        ]
        return {cell: changes[cell] for cell in written if not changes[cell].unsettled}, done

    def _whole(self) -> Callable[[int, int], bool]:
        """Make a function that tells whether Kafka has all outputs of a window. Call it after they are read."""
        return deleted_outputs(self.pipeline, self.cut, self.journal, self.history).is_whole

    def _events(
        self, cells: Iterable[Cell], void: Collection[Origin] = ()
    ) -> Iterator[tuple[Cell, Iterable[EventColumns]]]:
        """Each cell with the events that count in it, but for those of some origins. Read them before the next cell."""
        for near in _groups(sorted(cells)):
            keys, left = {tuple(parse(cell.key).values()) for cell in near}, {*near}
            with self.trail.of_windows(near[0].aggregate, near[0].start, near[-1].start + 1, keys).table as table:
                table.database.run("CREATE TABLE leaving (origin BIGINT)")
                table.database.append("leaving", ((table.places.of_origin(origin),) for origin in void))
                for (start, end, key), runs in groupby(table.database.runs(_STAYING, 4), lambda run: run[0][:3]):
                    parts = (event_columns(table.plans[head[3]], rows) for head, rows in runs)
                    first = next(parts)
                    cell = _cell(Event(first.plan.name, first.plan, unpacked(key), start, end, first.times[0], {}))
                    if cell in left:
                        left.remove(cell)
                        yield cell, chain([first], parts)
            yield from ((cell, ()) for cell in left)


def _groups(cells: Iterable[Cell]) -> Iterator[list[Cell]]:
    """Group sorted cells by aggregate, and by nearness in time."""
    for _, of_aggregate in groupby(cells, lambda cell: cell.aggregate):
        near: list[Cell] = []
        for cell in of_aggregate:
            if near and cell.start > near[-1].end + _NEAR_MS:
                yield near
                near = []
            near.append(cell)
        yield near


def _cell(event: Event) -> Cell:
    key = {field.name: value for field, value in zip(event.plan.keys, event.key, strict=True)}
    return Cell.of(event.aggregate, event.start, event.end, key)
