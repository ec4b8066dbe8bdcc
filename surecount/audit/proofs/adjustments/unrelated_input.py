"""Find the input that the proof of a recount need not read.

The recount has chosen its input by the heads of subtotals, and the proof must not repeat a fault of that choice. So it
shares no code with it, and believes no summary of times. It asks the tables of each file: the rows of its windows,
which the audit holds against the job's outputs, or the row of each record, which it holds against the dropped list.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.dedup.events import ids_of
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.choice import Piece, size
from surecount.audit.subtotals.count import messages_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import ACCEPTED
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import Subtotal
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history import run_code

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


class UnrelatedInput:
    """For a recount of ``aggregates`` in the event ``times`` from one to before another. ``truth`` has its rules."""

    def __init__(
        self,
        store: Subtotals,
        log: Log,
        pipeline: Pipeline,
        truth: Truth,
        aggregates: Collection[str],
        times: tuple[int, int],
    ) -> None:
        self._store = store
        self._log = log
        self._pipeline = pipeline
        self._truth = truth
        self._aggregates = aggregates
        self._begin, self._end = times

    def within(self, ranges: Ranges) -> list[Ranges]:
        """The stretches without an event in these times, and without a copy of one. They are in order.

        Raises SurecountError if Kafka does not answer.
        """
        if self._pipeline.has_ingest:  # subtotals have the clean topic
            return []
        # 1. Sort the files out by their event times.
        unrelated: list[tuple[Ranges, File]] = []
        unknown: list[Piece] = []
        event_ids = [np.zeros(0, np.uint64)]
        for piece in self._store.around(ranges):
            self._log.on_batch()
            subtotal = self._content(piece.file)
            if piece.file is None or subtotal is None:
                unknown.append(piece)
            elif self._has_event(subtotal):
                event_ids += self._stored_ids(subtotal)
            else:
                unrelated.append((piece.ranges, piece.file))
        # 2. A copy with another event time may be the one that counts.
        if unrelated and self._pipeline.source.id_fields:
            if sum(size(piece.ranges) for piece in unknown) > sum(size(own) for own, _ in unrelated):
                return []  # to learn the ids, it would read more than it saves
            for piece in unknown:
                event_ids += self._read_ids(piece.ranges)
            sought = IdSet(np.concatenate(event_ids))
            unrelated = [(own, file) for own, file in unrelated if self._lacks(file, sought)]
        # 3. The replay topic also has markers, so it is always read.
        replay = self._pipeline.topics.replay
        return [{at: ends for at, ends in own.items() if at[0] != replay} for own, _ in unrelated]

    def _content(self, file: File | None) -> Subtotal | None:
        """The content of a file, if it has the time and the id of each record that the recount accepts."""
        if file is None:
            return None
        spec = self._truth.spec
        theirs = run_code.spec_of(self._store.rules.versions[self._store.version_of(file)])
        if file.uncounted and (spec.may_wait or not self._is_counted_alike(self._store.version_of(file))):
            return None
        choices = {name: getattr(spec, name) for name in ("aggregates", "checks", "where", "horizon_ms")}
        if replace(theirs, **choices, max_result_bytes=spec.max_result_bytes) != spec:
            return None
        return self._store.read(file, with_ids=True)

    def _is_counted_alike(self, number: int) -> bool:
        version, topics = self._store.rules.versions[number], self._pipeline.topics
        limit = version.limit_of(topics.results, topics.corrections)
        return replace(run_code.spec_of(version), max_result_bytes=limit) == self._truth.spec

    def _has_event(self, subtotal: Subtotal) -> bool:
        if subtotal.ids is not None:
            return any(map(len, self._stored_ids(subtotal)))
        # By other rules, an event of the recount may be in any aggregate.
        takes_all = not self._is_counted_alike(subtotal.version)
        for plan, rows in zip(self._store.rules.plans(subtotal.version), subtotal.windows, strict=True):
            if takes_all or plan.name in self._aggregates:
                starts = np.unique(rows.starts)
                if ((starts < self._end) & (self._begin < windows_of(plan).end_of(starts))).any():
                    return True
        return False

    def _stored_ids(self, subtotal: Subtotal) -> Iterator[U64]:
        if subtotal.ids is not None:
            rows = subtotal.ids.rows
            yield rows["id"][(rows["verdict"] == ACCEPTED) & self._are_within(rows["time"])]

    def _read_ids(self, ranges: Ranges) -> Iterator[U64]:
        arrivals = Arrivals(self._pipeline)
        for runs in self._log.read(ranges):
            if records := arrivals.records(runs):
                _, judged = arrivals.judge(self._truth, records, messages_of(records))
                no_origins = np.zeros(len(judged.times), np.uint64)
                ids = ids_of(self._pipeline.source.id_fields, judged, no_origins)["id"]
                yield ids[judged.accepted & self._are_within(judged.times)]

    def _are_within(self, times: Ints) -> Mask:
        are_within: Mask = (self._begin <= times) & (times < self._end)
        return are_within

    def _lacks(self, file: File, ids: IdSet) -> bool:
        self._log.on_batch()
        try:
            _, found = self._store.with_ids(file, ids)
        except SurecountError:
            return False
        return not len(found.rows)
