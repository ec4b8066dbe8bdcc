"""The window log of one bucket: append partials as they arrive, and merge them when their window closes.

State of a bucket, in a :class:`~surecount.engine.state.store.Store`:

- The *window manifest* (:mod:`.window_manifest`).
- *Segments*: one encoded partial each (:mod:`surecount.engine.windowing.partials`), named
  ``aggregate|start|end|number``.
- For each ``distinct`` measure, the sets of open windows (:mod:`.distinct_sets`) and those of closed
  ones within the horizon (:mod:`.kept_sets`).

Appending writes one segment and reads none. When more was appended than the last merge left, the segments are merged
into one. So state stays proportional to the distinct keys of open windows.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.numbers import Int64s
from surecount.engine.state.store import Store
from surecount.engine.windowing import measures, partials, value_hashes, window_bounds
from surecount.engine.windowing.aggregate_changes import NO_CHANGES, AggregateChanges, added_measures
from surecount.engine.windowing.distinct_values import Values
from surecount.model.spec import Aggregate, Field, Measure, Spec
from tests.support.old_code.combine import Piece
from tests.support.old_code.distinct_sets import DistinctSet, Node
from tests.support.old_code.kept_sets import KeptSets
from tests.support.old_code.partials import merge as merge_partials
from tests.support.old_code.window_manifest import VERSION, Manifest, OpenWindow

MANIFEST_VERSION = VERSION
NO_WATERMARK = -(1 << 63)

_COMPACT_BYTES = 256 * 1024
_COMPACT_SEGMENTS = 64
_NOT_TOLD = (-1, NO_WATERMARK)
"""In place of the number of earlier runs, and the newest event time that an aggregate or a measure has missed."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Merged:
    """Counts and measures of a window: its result or, if ``late_by_ms`` is set, a correction.

    - ``is_incomplete``: whether its aggregate counted for only a part of the window.
    - ``partial_measures``: the measures that an upgrade added after the window had begun.
    - ``is_beyond_horizon``: whether the window's sets are gone. Then the column of a ``distinct`` measure counts values
      of which nobody knows if they are new.
    """

    aggregate: Aggregate
    start: int
    end: int
    partial: pa.RecordBatch
    late_by_ms: int | None = None
    is_incomplete: bool = False
    partial_measures: tuple[Measure, ...] = ()
    is_beyond_horizon: bool = False

    @property
    def records(self) -> int:
        """The number of records counted."""
        return int(pc.sum(self.partial.column("count")).as_py() or 0)


@dataclass(frozen=True)
class Appended:
    """The outcome of an append.

    ``timers`` are to be registered for new windows and sets. ``late`` are corrections. ``newest`` is the latest start
    of a window that received records.
    """

    timers: list[int]
    late: list[Merged]
    newest: int


class WindowLog:
    """The window log of one bucket. All its state is in the store."""

    def __init__(self, spec: Spec, store: Store, changes: AggregateChanges = NO_CHANGES) -> None:
        self._spec = spec
        self._store = store
        self._changes = changes
        self._aggregates = {aggregate.name: aggregate for aggregate in (*changes.removed, *spec.aggregates)}
        self._columns = {name: _columns(aggregate) for name, aggregate in self._aggregates.items()}
        self._version = max(map(partials.version_for, self._aggregates.values()), default=1)

    def has_started(self) -> bool:
        """Return whether :meth:`start` was called for the changes of this run, maybe before a restart."""
        manifest = self._read_manifest()
        told = (missed.get(name, _NOT_TOLD)[0] for missed, name in self._starting(manifest))
        return all(earlier_runs == self._changes.earlier_runs for earlier_runs in told)

    def start(self, newest_ms: int) -> None:
        """Note that started aggregates and added measures have missed records with event times up to ``newest_ms``."""
        manifest = self._read_manifest()
        for missed, name in self._starting(manifest):
            missed[name] = [self._changes.earlier_runs, max(missed.get(name, _NOT_TOLD)[1], newest_ms)]
        self._write_manifest(manifest)

    def append(self, pieces: Iterator[Piece], watermark: int) -> Appended:
        """Append each partial to its window, or return it as a correction if the window is closed."""
        manifest = self._read_manifest()
        timers: list[int] = []
        late: list[Merged] = []
        newest = NO_WATERMARK
        for piece in pieces:
            newest = max(newest, piece.start)
            aggregate = self._spec.by_name[piece.aggregate]
            end = window_bounds.end(aggregate.window, piece.start)
            closed_through = max(manifest.closed.get(aggregate.name, NO_WATERMARK), watermark + 1)
            key = (aggregate.name, piece.start, end)
            window = manifest.windows.get(key)
            is_late = end <= closed_through
            if piece.values and window is None:
                timers.append(self._kept(manifest).timer_for(end))
            # A window's timer may be due, and not have fired yet. A correction would then count values as new that its
            # result has, too.
            if is_late and not (piece.values and window):
                late.append(self._correct(piece, OpenWindow(*key), closed_through - end, manifest))
                continue
            if window is None:
                window = manifest.windows[key] = OpenWindow(*key)
                timers.append(end - 1)
            self._write(window, piece.partial)
            if window.appended > max(window.base, _COMPACT_BYTES) or window.next - window.first >= _COMPACT_SEGMENTS:
                self._rewrite(window, self._merge(window, aggregate), aggregate)
            if piece.values:
                for values_of, values in zip(self._sets(window).values(), piece.values, strict=True):
                    values_of.append(values)
        self._write_manifest(manifest)
        return Appended(timers, late, newest)

    def open_timers(self) -> list[int]:
        """Return the timers of all open windows, and those at which sets are forgotten."""
        manifest = self._read_manifest()
        kept, windows = self._kept(manifest), manifest.windows.values()
        with_sets = {name for name, aggregate in self._aggregates.items() if measures.distinct_of(aggregate)}
        forgetting = [kept.timer_for(window.end) for window in windows if window.roots or window.aggregate in with_sets]
        return sorted({*(window.end - 1 for window in windows), *forgetting, *kept.timers()})

    def close(self, time: int) -> list[Merged]:
        """Close each window whose last millisecond is ``time`` or earlier, and return its result. Forget old sets.

        A window of an unknown aggregate stays in state, since its partials cannot be read.
        """
        manifest = self._read_manifest()
        ended = [window for window in manifest.windows.values() if window.end - 1 <= time]
        closed: list[Merged] = []
        for window in sorted(ended, key=lambda w: (w.end, w.aggregate)):
            aggregate = self._aggregates.get(window.aggregate)
            if aggregate is None:
                _log.warning("removed aggregate %s has an open window: `surecount start` writes it", window.aggregate)
                continue
            closed.append(self._result(window, aggregate, manifest))
            del manifest.windows[window.aggregate, window.start, window.end]
            manifest.closed[window.aggregate] = max(window.end, manifest.closed.get(window.aggregate, NO_WATERMARK))
        self._kept(manifest).forget(time)
        self._write_manifest(manifest)
        return closed

    def _result(self, window: OpenWindow, aggregate: Aggregate, manifest: Manifest) -> Merged:
        partial = self._merge(window, aggregate)
        if sets := self._sets(window):
            keys = value_hashes.of_keys(partials.keys(partial, aggregate), partial.num_rows)
            partial = _with_counts(partial, {column: values_of.count(keys) for column, values_of in sets.items()})
        if window.roots:
            self._kept(manifest).keep(window.name, window.end, window.roots)
        marks = self._is_incomplete(window, manifest), self._partial_measures(window, manifest)
        return Merged(aggregate, window.start, window.end, partial, None, *marks)

    def _correct(self, piece: Piece, window: OpenWindow, late_by_ms: int, manifest: Manifest) -> Merged:
        aggregate, horizon_ms = self._aggregates[piece.aggregate], self._spec.horizon_ms
        partial, added = partials.decode(piece.partial, aggregate), self._partial_measures(window, manifest)
        late = Merged(aggregate, window.start, window.end, partial, late_by_ms, partial_measures=added)
        if not piece.values:
            return late
        # Flink's watermark starts again after a restore. The window must not open then, and count these values again.
        manifest.closed[window.aggregate] = max(window.end, manifest.closed.get(window.aggregate, NO_WATERMARK))
        if late_by_ms > horizon_ms or window.end <= manifest.kept.forgotten:
            manifest.kept.forgotten = max(manifest.kept.forgotten, window.end)
            return replace(late, late_by_ms=max(late_by_ms, horizon_ms + 1), is_beyond_horizon=True)
        kept = self._kept(manifest)
        window.roots = kept.roots(window.name, window.end)
        sets = zip(self._sets(window).items(), piece.values, strict=True)
        counts = {column: values_of.insert(Values.decode(values)) for (column, values_of), values in sets}
        kept.keep(window.name, window.end, window.roots)
        return replace(late, partial=_with_counts(partial, counts))

    def _sets(self, window: OpenWindow) -> dict[str, DistinctSet]:
        """Return the sets of a window, by the column of their measure."""
        names = {one.column: one.field.name for one in measures.distinct_of(self._aggregates[window.aggregate])}
        return {
            column: DistinctSet(self._store, window.name, name, window.roots.setdefault(name, Node()))
            for column, name in names.items()
        }

    def _kept(self, manifest: Manifest) -> KeptSets:
        return KeptSets(self._store, manifest.kept, self._spec.horizon_ms)

    def _starting(self, manifest: Manifest) -> Iterator[tuple[dict[str, list[int]], str]]:
        """Return where the manifest notes what each started aggregate and each added measure has missed."""
        yield from ((manifest.started, name) for name in self._changes.started)
        yield from ((manifest.added.setdefault(name, {}), _name(measure)) for name, measure in self._changes.added)

    def _is_incomplete(self, window: OpenWindow, manifest: Manifest) -> bool:
        """Return whether the window was open when its aggregate was removed, added, or got another window."""
        aggregate = self._spec.by_name.get(window.aggregate)
        if aggregate is None or not window_bounds.is_window(aggregate.window, window.start, window.end):
            return True
        return window.start <= manifest.started.get(window.aggregate, _NOT_TOLD)[1]

    def _partial_measures(self, window: OpenWindow, manifest: Manifest) -> tuple[Measure, ...]:
        if not (missed := manifest.added.get(window.aggregate)):
            return ()
        of_aggregate = self._aggregates[window.aggregate].measures
        return tuple(measure for measure in of_aggregate if window.start <= missed.get(_name(measure), _NOT_TOLD)[1])

    def _read_manifest(self) -> Manifest:
        """Return the manifest. If an aggregate has other measures by now, convert its open windows first."""
        if (data := self._store.read_manifest()) is None:
            return Manifest(measures=dict(self._columns))
        manifest = Manifest.decode(data)
        if manifest.measures != self._columns:
            # A manifest that does not name them is from a release in which the measures could not change.
            had = self._columns | {one.name: _columns(one) for one in self._changes.first} | manifest.measures
            for name, columns in self._columns.items():
                if had[name] != columns:
                    self._convert(manifest, _with_columns(self._aggregates[name], had[name]))
            if had | self._columns != manifest.measures:
                manifest.measures = had | self._columns
                self._write_manifest(manifest)
        return manifest

    def _write_manifest(self, manifest: Manifest) -> None:
        manifest.version = VERSION if manifest.added else max(manifest.version, self._version)
        self._store.write_manifest(manifest.encode())

    def _convert(self, manifest: Manifest, was: Aggregate) -> None:
        now = self._aggregates[was.name]
        windows = [window for window in manifest.windows.values() if window.aggregate == was.name]
        for window in windows:
            self._rewrite(window, partials.converted(self._merge(window, was), was, now), now)
        # The newest event time of the savepoint is told later, and is not after the clock. A record's time may be.
        begun_ms = max([manifest.closed.get(was.name, NO_WATERMARK + 1) - 1, *(window.start for window in windows)])
        missed = manifest.added.setdefault(was.name, {})
        for measure in added_measures(was, now):
            missed[_name(measure)] = [_NOT_TOLD[0], begun_ms]

    def _write(self, window: OpenWindow, data: bytes) -> None:
        self._store.write_segment(window.segment(window.next), data)
        window.next += 1
        window.appended += len(data)

    def _merge(self, window: OpenWindow, aggregate: Aggregate) -> pa.RecordBatch:
        """Merge the segments of a window into one partial, and remove them."""
        merged = [partials.decode(self._store.read_segment(name), aggregate) for name in window.segments()]
        for name in window.segments():
            self._store.remove_segment(name)
        window.first = window.next
        return merge_partials(merged, aggregate)

    def _rewrite(self, window: OpenWindow, merged: pa.RecordBatch, aggregate: Aggregate) -> None:
        data = partials.encode(merged, aggregate)
        self._write(window, data)
        window.base, window.appended = len(data), 0


def _name(measure: Measure) -> str:
    return f"{measure.kind} {measure.field.name}"


def _columns(aggregate: Aggregate) -> list[list[Any]]:
    """Return an aggregate's measures as the manifest lists them."""
    return [[measure.kind, measure.field.name, measure.field.type] for measure in aggregate.measures]


def _with_columns(aggregate: Aggregate, columns: list[list[Any]]) -> Aggregate:
    """Return an aggregate that reads the segments for which the manifest lists these measures."""
    return replace(aggregate, sums=(), others=tuple(Measure(kind, Field(name, type_)) for kind, name, type_ in columns))


def _with_counts(partial: pa.RecordBatch, counts: Mapping[str, Int64s]) -> pa.RecordBatch:
    columns = dict(zip(partial.schema.names, partial.columns, strict=True))
    return pa.record_batch(columns | {name: pa.array(numbers, pa.int64()) for name, numbers in counts.items()})
