"""What stored subtotals tell the proof of voids: where void records are, and what the other records leave."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cached_property

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.dedup.markers import digests_of
from surecount.audit.measures.base import mask
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.sheets import add_tally
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.proofs.adjustments.window_count import by_window
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.subtotals.days import Day
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.subtotal import Rows, Subtotal
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.dropped import KEPT
from surecount.history.journal.entries import Entry, Void, offsets


class StoredVoids:
    """``touched`` has the voids of each window that has a min, max, latest or distinct."""

    def __init__(self, context: Context, touched: Mapping[Window, Sequence[Void]]) -> None:
        self._context = context
        self._touched = touched
        self._by_aggregate: defaultdict[tuple[str, tuple[str, ...]], list[Window]] = defaultdict(list)
        for window in touched:
            self._by_aggregate[window[:2]].append(window)

    def positions(self, file: File) -> list[tuple[str, int, int]] | None:
        """Where a file may have void records that the job has counted. None if only its records can tell."""
        context = self._context
        assert context.subtotals is not None
        origins = context.journal.void_origins
        stating = {*context.pipeline.copies, context.pipeline.topics.replay}  # these name their origins in headers
        if origins and any(begin < end and topic in stating for (topic, _), (begin, end) in file.ranges.items()):
            return None
        found = []
        for _, topic, partition, offset in origins:
            begin, end = file.ranges.get((topic, partition), (0, 0))
            found += [(topic, partition, offset)] if begin <= offset < end else []
        if not self._ids:
            return found
        try:
            _, rows = context.subtotals.with_ids(file, self._ids)
        except SurecountError:
            return None
        return found + [(*at, offset) for at, offset in rows.only(rows.rows["fate"] == KEPT).places()]

    def count_rest(self, file: File) -> bool:
        """Add a file without void records to the sheets. Returns False, and adds nothing, if it has to be read."""
        store = self._context.subtotals
        assert store is not None
        return self._count_rest(file.ranges, lambda: store.read(file, with_ids=False))

    def count_merged_rest(self, stretch: Day) -> bool:
        """The same for several files, if their sum is stored."""
        store = self._context.subtotals
        assert store is not None
        return self._count_rest(stretch.ranges, lambda: store.merged(stretch))

    def _count_rest(self, ranges: Ranges, read: Callable[[], Subtotal | None]) -> bool:
        context = self._context
        assert context.subtotals is not None
        if not self._touched:
            return True
        subtotal = None if context.has_failed_in(ranges) else read()
        if subtotal is None:
            return False
        found = []
        for plan in context.subtotals.rules.plans(subtotal.version):
            for window, tally in self._touched_tallies(plan, subtotal.windows[plan.number]):
                recount = context.recount_of(window[0], window[2])
                is_recounted = recount is not None and self._is_before(ranges, recount)
                are_before = [self._is_before(ranges, void) for void in self._touched[window]]
                if is_recounted is None or None in are_before:
                    return False
                for void, is_before in zip(self._touched[window], are_before, strict=True):
                    if is_before and not is_recounted:
                        found.append((window, void.number, deepcopy(tally)))
        for window, number, tally in found:
            add_tally(context.sheets, window, ("rest", number), tally)
        return True

    @cached_property
    def _ids(self) -> IdSet:
        id_fields = {version.pipeline.source.id_fields for version in self._context.versions_of("aggregate")}
        return IdSet(digests_of(self._context.journal.void_ids, id_fields))

    def _is_before(self, ranges: Ranges, entry: Entry) -> bool | None:
        """Whether all records counted at the cut of an entry, or none. None if the cut divides them."""
        if entry.id in self._context.foreign:
            return True
        cut = offsets(entry.cut.inputs)
        bounds = [(begin, cut.get(at, 0), end) for at, (begin, end) in ranges.items() if begin < end]
        if all(end <= at for _, at, end in bounds):
            return True
        return False if all(at <= begin for begin, at, _ in bounds) else None

    def _touched_tallies(self, plan: AggregatePlan, rows: Rows) -> Iterator[tuple[Window, Tally]]:
        windows = self._by_aggregate.get((plan.name, tuple(field.path for field in plan.keys)), ())
        rows = rows.only(np.isin(rows.starts, [window[2] for window in windows]))
        if len(rows.starts) and rows.keys:
            firsts = {window[4][0] for window in windows}
            wanted = [one for one in pc.unique(rows.keys[0]).to_pylist() if _plain(one) in firsts]
            rows = rows.only(mask(pc.is_in(rows.keys[0], pa.array(wanted, rows.keys[0].type))))
        return (pair for pair in by_window(rows, plan) if pair[0] in self._touched)


def _plain(part: object) -> object:
    return part.decode() if isinstance(part, bytes) else part
