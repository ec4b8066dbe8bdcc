"""Deduplication within the aggregate job: decode into columns by id, drop the copies, and combine what is left."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

import numpy as np
from pyflink.common import Row
from pyflink.datastream import RuntimeContext

from surecount._workers.preparation import names_limit
from surecount.engine.decoding import flows, rejected
from surecount.engine.decoding.arrivals import Arrived
from surecount.engine.decoding.columns import Columns
from surecount.engine.dedup import id_outcomes, id_pieces
from surecount.engine.dedup.id_outcomes import DIFFERING, DUPLICATE, Outcomes
from surecount.engine.fields.record_batches import Batch
from surecount.engine.windowing import combine
from surecount.model.spec import MAIN_PATHWAY, Spec
from surecount.udfs.decode import Decode, ReadsReplays
from surecount.udfs.deduplicate import IdState
from surecount.udfs.rows import MORE, REJECTS

DROPPED = -3
"""In place of a bucket: the bytes are entries for the list of dropped records."""

_NEWEST_BYTES = 8
_HEADERS = (*rejected.HEADERS, rejected.READ_AT)


class DecodeById(Decode):
    """Sends the used columns of accepted records, by bucket of the event id. Bucket 0 gets what was read."""

    header_names = _HEADERS
    pathway_of_found = MAIN_PATHWAY

    def open(self, context: RuntimeContext) -> None:
        self._cut = id_pieces.Cutter(self._spec)
        super().open(context)

    def _to_pieces(self, columns: Columns, arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        return self._cut(columns, arrived)

    def _completed(self, pieces: dict[int, bytes], batch: Batch) -> dict[int, bytes]:
        progress = id_pieces.progress(batch, [topic for _, topic in self._decoder.read_topics])
        return pieces | {0: pieces.get(0, b"") + progress} if progress else pieces


class DecodeReplayedById(ReadsReplays, DecodeById):
    """The same for the replay topic."""


class DeduplicateAndCombine(IdState):
    """Drops copies, and combines the other records into partials, by bucket of the key.

    It gets the flushes of ``PieceGatherer.java``. The records of all senders are admitted once for each bucket, and
    combined once at the end of the flush. No watermark and no checkpoint comes between its elements.
    """

    def __init__(self, job: str, spec: Spec, remember_ms: int | None, pathways: dict[str, str]) -> None:
        """``pathways`` has the pathway of each topic that the job reads by name."""
        super().__init__(job, spec.horizon_ms, remember_ms)
        self._spec, self._pathways = spec, pathways

    def open(self, context: RuntimeContext) -> None:
        super().open(context)
        self._pathways = defaultdict(lambda: MAIN_PATHWAY, self._pathways)
        self._combine = combine.Combiner(self._spec)
        self._outcomes = Outcomes()

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        (watermark,) = id_pieces.WATERMARK.unpack_from(value)
        pieces = bytes(memoryview(value)[id_pieces.WATERMARK.size :])
        yield from self._take(context.get_current_key() % self._spec.buckets, pieces, watermark)
        if context.timestamp() != MORE:
            outcomes = self._outcomes
            self._outcomes = Outcomes()
            yield from self._combined(outcomes)
            yield from self._listed(outcomes, watermark)

    def _take(self, bucket: int, pieces: bytes, watermark: int) -> Iterator[Row]:
        if len(pieces) == _NEWEST_BYTES:
            yield Row(bucket, pieces)  # for the windows
            return
        if self._takes_markers(bucket, pieces, watermark):
            return
        filled = []
        for frame in id_pieces.frames(pieces):
            if len(frame.rows):
                filled.append(frame)
            else:
                self._outcomes.add_progress(frame)
        if filled:
            yield from self._admit(bucket, filled, watermark)

    def _admit(self, bucket: int, frames: list[id_pieces.Frame], watermark: int) -> Iterator[Row]:
        rows = id_pieces.rows_of(frames)
        replayed = id_pieces.have_any_age(frames)
        admitted = self._log(bucket).admit(rows["id"], rows["time"].copy(), watermark, replayed, rows["digest"])
        for frame, chosen in self._outcomes.add(frames, admitted):
            too_old = id_outcomes.whole_records(frame, chosen, self._pathways)
            yield from (Row(REJECTS, block) for block in self._rejects(too_old, admitted, watermark, _HEADERS))

    def _combined(self, outcomes: Outcomes) -> Iterator[Row]:
        for columns in outcomes.kept():
            for name, wanted in columns.of_records().wanted.items():
                if unwanted := len(wanted) - int(np.count_nonzero(wanted)):
                    self._flows.count(flows.FILTERED + name, unwanted)
            yield from (Row(bucket, partials) for bucket, partials in self._combine(columns).items())

    def _listed(self, outcomes: Outcomes, watermark: int) -> Iterator[Row]:
        entries = [*outcomes.entries()]
        counts = Counter[tuple[str, str]]()
        for topic, _, outcome, offsets in entries:
            if outcome in (DUPLICATE, DIFFERING):
                counts[self._pathways[topic], flows.DUPLICATES] += len(offsets)
            if outcome == DIFFERING:
                counts[self._pathways[topic], flows.DIFFERING] += len(offsets)
        for (pathway, kind), number in counts.items():
            self._count_of(pathway, kind, number)
        if entries or outcomes:
            yield Row(DROPPED, id_outcomes.encode(watermark, entries))
