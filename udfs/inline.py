"""Deduplication within the aggregate job: decode into columns by id, drop the copies, and combine what is left."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

import numpy as np
from pyflink.common import Row
from pyflink.datastream import RuntimeContext

from surecount.engine import combine, flows, id_outcomes, id_pieces, rejected
from surecount.engine.clean_rows import Arrived
from surecount.engine.columns import Columns
from surecount.engine.id_outcomes import DIFFERING, DUPLICATE, IdWatermark, Outcomes
from surecount.engine.record_batches import Batch
from surecount.engine.spec import MAIN_PATHWAY, Spec
from surecount.udfs.decode import Decode, ReadsReplays
from surecount.udfs.deduplicate import IdState
from surecount.udfs.rows import REJECTS
from surecount.udfs.worker import names_limit

DROPPED = -3
"""In place of a bucket: the bytes are entries for the list of dropped records."""

_NEWEST_BYTES = 8
_HEADERS = (*rejected.HEADERS, rejected.READ_AT)


class DecodeById(Decode):
    """Sends the used columns of accepted records, by bucket of the event id. A batch has a piece for every bucket."""

    header_names = _HEADERS
    pathway_of_found = MAIN_PATHWAY

    def open(self, context: RuntimeContext) -> None:
        self._cut = id_pieces.Cutter(self._spec)
        super().open(context)

    def _to_pieces(self, columns: Columns, arrived: Arrived) -> Iterable[tuple[int, bytes]]:
        return self._cut(columns, arrived)

    def _completed(self, pieces: dict[int, bytes], batch: Batch) -> dict[int, bytes]:
        progress = id_pieces.progress(batch, [topic for _, topic in self._decoder.read_topics])
        return dict.fromkeys(range(self._spec.buckets), b"") | pieces | {0: pieces.get(0, b"") + progress}


class DecodeReplayedById(ReadsReplays, DecodeById):
    """The same for the replay topic."""


class DeduplicateAndCombine(IdState):
    """Drops copies, and combines the other records into partials, by bucket of the key.

    A sender goes through all buckets in order. So a batch has ended with the highest bucket of this subtask, and is
    combined then. No watermark and no aligned checkpoint comes between its pieces.
    """

    def __init__(self, job: str, spec: Spec, remember_ms: int | None, pathways: dict[str, str]) -> None:
        """``pathways`` has the pathway of each topic that the job reads by name."""
        super().__init__(job, spec.horizon_ms, remember_ms)
        self._spec, self._pathways = spec, pathways

    def open(self, context: RuntimeContext) -> None:
        super().open(context)
        self._pathways = defaultdict(lambda: MAIN_PATHWAY, self._pathways)
        self._combine, self._watermark = combine.Combiner(self._spec), IdWatermark()
        self._outcomes: defaultdict[tuple[int, int], Outcomes] = defaultdict(Outcomes)
        self._highest = -1
        self._untouched = {*range(self._spec.buckets)}

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        bucket, piece = context.get_current_key(), bytes(value)
        if len(piece) == _NEWEST_BYTES:
            yield Row(bucket, piece)  # for the windows
            return
        if self._takes_markers(bucket, piece, self._watermark.ms):
            return
        if bucket in self._untouched:
            self._untouched.remove(bucket)
            yield Row(bucket, b"")  # the windows set their timers again
        subtasks, subtask, watermark = id_pieces.SENDER.unpack_from(piece)
        if subtasks:
            self._watermark.note(subtasks, subtask, watermark)
        for frame in id_pieces.frames(piece):
            yield from self._admit(bucket, frame, self._outcomes[subtasks, subtask], is_replayed=not subtasks)
        if bucket >= self._highest:
            self._highest = bucket
            if (outcomes := self._outcomes.pop((subtasks, subtask), None)) is not None:
                yield from self._emit(outcomes)

    def _admit(self, bucket: int, frame: id_pieces.Frame, outcomes: Outcomes, *, is_replayed: bool) -> Iterator[Row]:
        rows, watermark = frame.rows, self._watermark.ms
        if not len(rows):
            outcomes.add_progress(frame)
            return
        replayed = np.full(len(rows), is_replayed)
        admitted = self._log(bucket).admit(rows["id"], rows["time"].copy(), watermark, replayed, rows["digest"])
        outcomes.add(frame, admitted)
        if admitted.too_old.any():
            too_old = id_outcomes.whole_records(frame, np.flatnonzero(admitted.too_old), self._pathways)
            yield from (Row(REJECTS, block) for block in self._rejects(too_old, admitted, watermark, _HEADERS))

    def _emit(self, outcomes: Outcomes) -> Iterator[Row]:
        for columns in outcomes.kept():
            for name, wanted in columns.of_records().wanted.items():
                if unwanted := len(wanted) - int(np.count_nonzero(wanted)):
                    self._flows.count(flows.FILTERED + name, unwanted)
            yield from (Row(bucket, partials) for bucket, partials in self._combine(columns).items())
        entries = [*outcomes.entries()]
        for topic, _, outcome, offsets in entries:
            if outcome in (DUPLICATE, DIFFERING):
                self._count_of(self._pathways[topic], flows.DUPLICATES, len(offsets))
            if outcome == DIFFERING:
                self._count_of(self._pathways[topic], flows.DIFFERING, len(offsets))
        yield Row(DROPPED, id_outcomes.encode(self._watermark.ms, entries))
