"""Remove duplicate events by id, within ``source.horizon`` and ``source.remember``, and all records with a void id."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Self

import numpy as np
from pyflink.common import Row
from pyflink.datastream import RuntimeContext

from surecount._workers.preparation import names_limit
from surecount.engine.decoding import flows, rejected
from surecount.engine.decoding.accepted import Records
from surecount.engine.dedup import copies, void_markers
from surecount.engine.dedup.id_log import Admitted, Bools, PagedIdLog
from surecount.engine.dedup.ids import digests_of
from surecount.engine.fields import reasons
from surecount.udfs.bucket_state import BucketState
from surecount.udfs.metrics import Flows
from surecount.udfs.rows import CLEAN, DUPLICATE, TOO_OLD


class IdState(BucketState):
    """Keeps the id logs of this subtask's buckets in keyed state. ``job`` is written to rejects."""

    def __init__(self, job: str, horizon_ms: int, remember_ms: int | None) -> None:
        self._job = job
        self._horizon_ms, self._remember_ms = horizon_ms, remember_ms
        self._known_voids = void_markers.KnownVoids()

    def knowing(self, void_ids: Sequence[Sequence[str]], buckets: int) -> Self:
        """Drop these ids from the first record on. Their markers would come at any time, or are deleted."""
        self._known_voids = void_markers.KnownVoids.of(void_ids, buckets)
        return self

    def open(self, context: RuntimeContext) -> None:
        super().open(context)
        self._logs: dict[int, PagedIdLog] = {}
        self._metrics = context.get_metrics_group()
        self._flows = Flows(self._metrics)
        self._counters: dict[tuple[str, str], Any] = {}

    def _log(self, bucket: int) -> PagedIdLog:
        """Return the log of the current bucket."""
        self.enter(bucket)
        if bucket not in self._logs:
            self._logs[bucket] = PagedIdLog(self, self._horizon_ms, self._remember_ms)
            if (void := self._known_voids.of_key(bucket)) is not None:
                self._logs[bucket].void(void)
        return self._logs[bucket]

    def _takes_markers(self, bucket: int, piece: bytes, watermark: int) -> bool:
        """Apply a piece with the markers of voids or recounts. Returns False for any other."""
        if (void := void_markers.ids_in(piece)) is not None:
            self._log(bucket).void(void)
        elif (counted := void_markers.timed_in(piece)) is not None:
            # As if replayed: an event that is too old itself may have a copy that is not.
            self._log(bucket).admit(*counted, watermark, np.ones(len(counted[0]), bool))
        else:
            return False
        return True

    def _rejects(self, too_old: Records, admitted: Admitted, watermark: int, names: Sequence[str]) -> Iterator[bytes]:
        """Return blocks of rejects with the headers of these names."""
        self._flows.count(flows.REJECTED + reasons.BEYOND_HORIZON, len(too_old.batch))
        # After a restore, or when ids are now kept for longer, the limit is not the watermark's.
        kept_ms = self._remember_ms or self._horizon_ms
        forgotten = admitted.oldest if admitted.oldest > watermark - kept_ms else None
        for part in too_old.cut():
            yield rejected.block([rejected.too_old(part, watermark, forgotten)], self._job, names)

    def _count_of(self, pathway: str, kind: str, number: int) -> None:
        """Count records in the flows, and by pathway."""
        if self._metrics is None:
            return  # python.metric.enabled is false
        self._flows.count(kind, number)
        if (pathway, kind) not in self._counters:
            self._counters[pathway, kind] = self._metrics.add_group("pathway", pathway).counter(kind)
        self._counters[pathway, kind].inc(number)


class Deduplicate(IdState):
    """The ingest job's step. Only the first record of an event passes."""

    def __init__(self, job: str, horizon_ms: int, *, list_duplicates: bool, remember_ms: int | None = None) -> None:
        """``job`` is written to rejects. With ``list_duplicates``, duplicates are written to their own topic."""
        super().__init__(job, horizon_ms, remember_ms)
        self._list_duplicates = list_duplicates

    @names_limit
    def process_element(self, value: bytes, context: Any) -> Iterator[Row]:
        bucket, watermark = context.get_current_key(), context.timer_service().current_watermark()
        yield from self.check_rules(bucket)
        if not self.is_refused and not self._takes_markers(bucket, piece := bytes(value), watermark):
            log = self._log(bucket)
            for arrived in Records.joined(Records.decode(piece)):
                yield from self._admit(log, arrived, watermark)

    def _admit(self, log: PagedIdLog, arrived: Records, watermark: int) -> Iterator[Row]:
        times, replayed = arrived.column("time"), arrived.column("replayed")
        digests = digests_of(arrived.batch.column("value"))
        admitted = log.admit(arrived.ids(), times, watermark, replayed, digests)
        clean = arrived.filter(~(admitted.duplicate | admitted.too_old))
        yield from (Row(CLEAN, block) for block in copies.blocks(clean, watermark))
        if admitted.too_old.any():
            too_old = arrived.filter(admitted.too_old)
            yield from (Row(TOO_OLD, block) for block in self._rejects(too_old, admitted, watermark, rejected.HEADERS))
        if admitted.duplicate.any():
            self._count(flows.DUPLICATES, arrived, admitted.duplicate)
            if admitted.differs.any():
                self._count(flows.DIFFERING, arrived, admitted.differs)
            if self._list_duplicates:
                for differs in (False, True):
                    duplicates = arrived.filter(admitted.duplicate & (admitted.differs == differs))
                    yield from (Row(DUPLICATE, b) for b in copies.blocks(duplicates, watermark, differs=differs))

    def _count(self, kind: str, arrived: Records, chosen: Bools) -> None:
        topics, counts = np.unique(arrived.column("topic")[chosen], return_counts=True)
        for topic, number in zip(topics.tolist(), counts.tolist(), strict=True):
            self._count_of(arrived.read_topics[topic][0], kind, number)
