"""The windows of one bucket: append partials as they arrive, and merge them when their windows close.

All state is in a :class:`~surecount.engine.state.store.Store`: a small manifest
(:mod:`surecount.engine.windowing.window_state`), and for each family of aggregates a tree with the rows of its open
windows, ordered by their ends. Appending writes one segment and reads none. Closing takes all windows that are due from
the front of the tree, and merges them at once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

import numpy as np

from surecount.engine.state.page_tree import NEVER, SMALL_BYTES, Position, Words
from surecount.engine.state.store import Store
from surecount.engine.windowing import combine, families, window_bounds
from surecount.engine.windowing.aggregate_changes import NO_CHANGES, AggregateChanges, measure_name
from surecount.engine.windowing.combine import Combined
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.result_blocks import Emitted, Marks
from surecount.engine.windowing.set_pages import SetPage
from surecount.engine.windowing.window_migration import WindowMigration, is_current, read_manifest
from surecount.engine.windowing.window_pages import WindowFormat, WindowPage
from surecount.engine.windowing.window_state import NO_WATERMARK, FamilyTrees, WindowState
from surecount.model.spec import Spec

_STEP_ROWS = 20_000
"""A step of closing ends with the leaf that brings it to so many results."""
_SETS = 8
"""So many bytes of sets are counted in the time in which one of rows is written as results."""
_FORGETTINGS = 32
"""How often old sets are dropped within the time for which they are kept."""
_JOINED_BYTES = SMALL_BYTES // 2
"""Smaller pages of several senders become one segment. A larger one is worth its own, and is not decoded."""
_NOT_TOLD = (-1, NO_WATERMARK)
"""In place of the number of earlier runs, and the newest event time that an aggregate or a measure has missed."""


@dataclass
class Step:
    """The outcome of an append, or of a step of closing.

    - ``emitted``: results and corrections.
    - ``timer``: the watermark at which :meth:`BucketWindows.close` has work, or None. It may be due already.
    - ``newest``: the latest start of a window that received records.
    """

    emitted: list[Emitted] = field(default_factory=list)
    timer: int | None = None
    newest: int = NO_WATERMARK


class BucketWindows:
    """The windows of a bucket. All its state is in ``store``, which may stand for another bucket in each."""

    def __init__(self, spec: Spec, store: Store, changes: AggregateChanges = NO_CHANGES) -> None:
        self._spec, self._store, self._changes = spec, store, changes
        self._counting = families.of(spec.aggregates)
        self._families = {family.signature: family for family in (*self._counting, *families.of(changes.removed))}
        self._measures = {one.name: families.listed_measures(one) for one in (*changes.removed, *spec.aggregates)}
        with_sets = [family for family in self._families.values() if family.with_sets]
        self._longest_kept_ms = max(map(self._kept_ms, with_sets), default=0)
        # Decoded manifests, until they are read again.
        self._written: dict[bytes, WindowState] = {}

    def migrate(self) -> None:
        """Bring the state of earlier runs up to date. Call it once after each start, before all else."""
        if (data := self._store.read_manifest()) is not None:
            state = read_manifest(data)
            if not is_current(state, self._families.keys(), self._measures):
                WindowMigration(self._store, state, self._families.values(), self._changes.first).run()
                self._write(state)

    def has_started(self) -> bool:
        """Return whether :meth:`start` was called for the changes of this run, maybe before a restart."""
        told = (missed.get(name, _NOT_TOLD)[0] for missed, name in self._starting(self._read()))
        return all(earlier_runs == self._changes.earlier_runs for earlier_runs in told)

    def start(self, newest_ms: int) -> None:
        """Note that started aggregates and added measures have missed records with event times up to ``newest_ms``."""
        state = self._read()
        for missed, name in self._starting(state):
            missed[name] = [self._changes.earlier_runs, max(missed.get(name, _NOT_TOLD)[1], newest_ms)]
        self._write(state)

    def keep_closed(self, watermark: int) -> None:
        """Note the watermark of a snapshot. The windows that it has passed stay closed, with or without rows here."""
        state = self._read()
        state.closed = _closed_through(state, watermark)
        self._write(state)

    def close_early(self, newest_ms: int) -> None:
        """Note that the input ends with this event time. Its windows close in all buckets, and stay closed."""
        if newest_ms >= 0:
            self.keep_closed(max(window_bounds.end(family.window, newest_ms) for family in self._counting) - 1)

    def append(self, data: bytes, watermark: int) -> Step:
        """Add what a :class:`.Combiner` has made. Rows of closed windows are corrections."""
        state, step = self._read(), Step()
        until = _closed_through(state, watermark)
        # A restore may have lost the timer. A correction would then count values as new that the result has, too.
        step.emitted += self._results(state, until)
        small: dict[int, list[Combined]] = {}
        for combined in combine.read(data):
            trees = state.trees_of(self._counting[combined.family], self._store)
            step.newest = max(step.newest, combined.newest)
            # Late pages stay apart, since a correction needs each key once.
            if combined.first_end <= until:
                step.emitted.append(self._correct(state, trees, combined, until))
            elif len(combined.rows) + sum(map(len, combined.values)) < _JOINED_BYTES:
                small.setdefault(combined.family, []).append(combined)
            else:
                _append(trees, [combined])
        for family, pages in small.items():
            _append(state.trees_of(self._counting[family], self._store), pages)
        return self._finish(state, step)

    def close(self, watermark: int) -> Step:
        """Take one step, of bounded size, to close the windows whose last millisecond is ``watermark`` or earlier."""
        state, step, rows = self._read(), Step(), 0
        for emitted in self._results(state, _closed_through(state, watermark)):
            step.emitted.append(emitted)
            if (rows := rows + len(emitted.rows)) >= _STEP_ROWS:
                return self._finish(state, step)
        for trees in self._trees(state):
            for sets in trees.sets:
                if self._forget_at(trees.family, sets.first) <= watermark:
                    self._note_forgotten(state, trees.family, sets.drop(watermark - self._kept_ms(trees.family)))
        return self._finish(state, step)

    def close_all(self, watermark: int) -> Iterator[Emitted]:
        """Take all steps of :meth:`close`."""
        while True:
            step = self.close(watermark)
            yield from step.emitted
            if step.timer is None or step.timer > watermark:
                return

    def limit(self, size: int) -> int | None:
        """Return a watermark that closes about ``size`` bytes of rows, or None if all have less or end together.

        It closes at least one window, however large.
        """
        state, ends = self._read(), []
        for trees in (every := self._trees(state)):
            share = size // len(every)
            end = min([trees.rows.time_after(share), *(s.time_after(_SETS * share, state.closed) for s in trees.sets)])
            if end < trees.rows.last:
                ends.append(max(end, trees.rows.first))
        return min(ends) - 1 if ends else None

    def open_ends(self, family: Family) -> tuple[int, int]:
        """Return the earliest and the latest end of a family's open windows. Without any, the first is greater."""
        rows = self._trees_of(self._read(), family).rows
        return rows.first, rows.last

    def merge_small(self, family: Family) -> None:
        """Prepare a family's trees for being read again and again."""
        before = self._store.read_manifest()
        trees = self._trees_of(state := self._read(), family)
        trees.rows.merge_small()
        for sets in trees.sets:
            sets.merge_small()
        if (data := state.encode()) != before:  # a write is a request to the JVM
            self._store.write_manifest(data)
        self._written[data] = state

    def open_rows(
        self, family: Family, first: Position, last: Position, near: Words | None
    ) -> tuple[WindowPage | None, Position | None]:
        """Return the first of :meth:`.leaves`. It has all rows of its keys."""
        return next(self._trees_of(self._read(), family).rows.leaves(first, last, near), (None, None))

    def totals(self, family: Family) -> tuple[Callable[[WindowPage], Emitted], str | None]:
        """Return a function from all open rows of some keys to the results that they would get now.

        If it comes with a name, it reads no state. It may then be called later, with the rows of all buckets that have
        given the same name.
        """
        state = self._read()
        name = None if family.with_sets else repr((family.signature, state.started, state.added))
        return partial(self._totals, state, self._trees_of(state, family)), name

    def _trees_of(self, state: WindowState, family: Family) -> FamilyTrees:
        return state.trees_of(self._families[family.signature], self._store)

    def _read(self) -> WindowState:
        data = self._store.read_manifest()
        if data is None:
            return WindowState(measures=dict(self._measures))
        return self._written.pop(data, None) or read_manifest(data)

    def _write(self, state: WindowState) -> None:
        self._store.write_manifest(data := state.encode())
        self._written[data] = state

    def _finish(self, state: WindowState, step: Step) -> Step:
        times = [NEVER]
        for trees in self._trees(state):
            times.append(trees.rows.first - (trees.rows.size > 0))
            times += [self._forget_at(trees.family, sets.first) for sets in trees.sets]
        step.timer = None if min(times) == NEVER else min(times)
        self._write(state)
        return step

    def _trees(self, state: WindowState) -> list[FamilyTrees]:
        return [state.trees_of(self._families[name], self._store) for name in state.trees if name in self._families]

    def _kept_ms(self, family: Family) -> int:
        return family.window.sets_kept_ms(self._spec.horizon_ms)

    def _forget_at(self, family: Family, end: int) -> int:
        """Return a watermark at which a correction of a window with this end is too late for its sets."""
        kept_ms = self._kept_ms(family)
        return end + kept_ms + -end % max(1, kept_ms // _FORGETTINGS)

    def _note_forgotten(self, state: WindowState, family: Family, end: int) -> None:
        """Note that a family's windows up to this end lack values."""
        if self._kept_ms(family) == self._longest_kept_ms:  # so they are too old for all other families, too
            state.forgotten = max(state.forgotten, end)
            return
        for member in family.members:
            state.forgotten_by[member.name] = max(state.forgotten_by.get(member.name, end), end)

    def _results(self, state: WindowState, until: int) -> Iterator[Emitted]:
        for trees in self._trees(state):
            while (page := trees.rows.pop(until)) is not None:
                state.closed = max(state.closed, int(page.times.max()))
                yield self._totals(state, trees, page)

    def _totals(self, state: WindowState, trees: FamilyTrees, page: WindowPage) -> Emitted:
        page = WindowFormat(trees.family).merged(page).in_order()
        if trees.sets:
            both = zip(trees.family.with_sets, trees.sets, strict=True)
            page = page.with_columns({measure.column: sets.count(page) for measure, sets in both})
        return Emitted(page, self._marks(state, page, is_result=True))

    def _correct(self, state: WindowState, trees: FamilyTrees, combined: Combined, until: int) -> Emitted:
        """Return the late rows as corrections, and append the others."""
        page = WindowFormat(trees.family).decode(combined.rows)
        is_late = page.times <= until
        if not is_late.all():
            trees.rows.add(page.take(np.flatnonzero(~is_late)))
        forgotten, kept_ms = NO_WATERMARK, self._kept_ms(trees.family)
        if trees.sets:
            # Flink's watermark starts again after a restore. The windows must not open then, and count values again.
            state.closed = max(state.closed, int(page.times[is_late].max()))
            forgotten = min(until, max(state.forgotten_in(trees.family), until - kept_ms - 1))
            is_known = page.times > forgotten
            self._note_forgotten(state, trees.family, int(page.times[~is_known].max(initial=NO_WATERMARK)))
            counts = {}
            for measure, sets, data in zip(trees.family.with_sets, trees.sets, combined.values, strict=True):
                values = SetPage.decode(data)
                sets.add(values.take(np.flatnonzero(values.times > until)))
                new = sets.insert(values, (forgotten < values.times) & (values.times <= until))
                counts[measure.column] = np.where(is_known, new, page.partial.column(measure.column).to_numpy())
            page = page.with_columns(counts)
        page = page.in_order(np.flatnonzero(is_late))
        late_by_ms = until - page.times[page.runs]
        is_beyond = page.times[page.runs] <= forgotten
        late_by_ms[is_beyond] = np.maximum(late_by_ms[is_beyond], kept_ms + 1)
        return Emitted(page, self._marks(state, page, is_result=False), late_by_ms, forgotten)

    def _starting(self, state: WindowState) -> Iterator[tuple[dict[str, list[int]], str]]:
        """Return where the manifest notes what each started aggregate and each added measure has missed."""
        yield from ((state.started, name) for name in self._changes.started)
        yield from ((state.added.setdefault(name, {}), measure_name(measure)) for name, measure in self._changes.added)

    def _marks(self, state: WindowState, page: WindowPage, *, is_result: bool) -> dict[int, Marks]:
        """Return the marks of a page's runs that have any.

        A result is incomplete if its window was open when its aggregate was removed, added, or got another window.
        So is the correction of a window from before its aggregate.
        """
        family, starts, ends = page.family, page.starts[page.runs], page.times[page.runs]
        is_foreign = np.full(len(starts), is_result and family not in self._counting)
        if is_result:
            is_foreign |= window_bounds.starts(family.window, starts) != starts
            is_foreign |= window_bounds.ends(family.window, starts) != ends
        told = [*state.started.values(), *(one for missed in state.added.values() for one in missed.values())]
        marks = {}
        for run in np.flatnonzero(is_foreign | (starts <= max([ms for _, ms in told], default=NO_WATERMARK))).tolist():
            aggregate, start = family.members[page.members[page.runs[run]]], starts[run]
            missed = state.added.get(aggregate.name, {})
            marks[run] = Marks(
                is_foreign[run] or start <= state.started.get(aggregate.name, _NOT_TOLD)[1],
                tuple(one for one in aggregate.measures if start <= missed.get(measure_name(one), _NOT_TOLD)[1]),
            )
        return marks


def _append(trees: FamilyTrees, pages: list[Combined]) -> None:
    """Append pages of open windows, as one segment of each tree."""
    if len(pages) == 1:
        trees.rows.append(pages[0].rows, pages[0].first_end, pages[0].last_end)
        for sets, values in zip(trees.sets, pages[0].values, strict=True):
            sets.add_encoded(values)
        return
    rows = WindowFormat(trees.family)
    trees.rows.add(rows.joined([rows.decode(page.rows) for page in pages]))
    for at, sets in enumerate(trees.sets):
        sets.add(SetPage.joined([SetPage.decode(page.values[at]) for page in pages]))


def _closed_through(state: WindowState, watermark: int) -> int:
    """Return the latest end that a closed window can have."""
    return min(max(state.closed, watermark + 1), NEVER - 1)
