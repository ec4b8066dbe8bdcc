"""The steps of a pipeline's jobs in this process, with one bucket, and state in memory.

``surecount run`` and :func:`surecount.testing.run` call them, and decide where the watermark is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from surecount.engine.decoding.columns import Columns, Int64s
from surecount.engine.decoding.decode import Batch, Decoder, Rejected
from surecount.engine.dedup.id_log import Admitted, Ids, PagedIdLog
from surecount.engine.dedup.ids import of_fields, of_origins
from surecount.engine.fields.scanning import scan
from surecount.engine.windowing import result_blocks
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.engine.windowing.combine import Combiner
from surecount.model.spec import Spec

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

END = (1 << 63) - 1
"""Flink's final watermark, which closes all windows."""

Output = tuple[str, str]
"""The key and the value of a result or a correction."""


class LocalJob:
    """Decodes, deduplicates and counts batches of records. ``spec`` has the pipeline's limits of sizes."""

    def __init__(self, pipeline: Pipeline) -> None:
        limit, source = pipeline.sink.max_record, pipeline.source
        copy_limit = limit if pipeline.has_ingest else None
        self.spec = replace(pipeline.spec(), max_result_bytes=limit, max_copy_bytes=copy_limit)
        self._decode = Decoder(self.spec)
        self._ids = PagedIdLog(_MemoryStore(), source.horizon, source.remember)
        self.windows = LocalWindows(self.spec)

    def decode(self, batch: Batch) -> tuple[Columns, list[Rejected]]:
        """Return the columns of accepted and filtered records, and the rejected records in their order."""
        columns, rejected = self._decode(scanned(self.spec, batch))
        return columns, sorted(rejected, key=lambda reject: reject.row)

    def arrivals(self, columns: Columns) -> tuple[Int64s, Ids, Int64s]:
        """Return the row, the id and the event time of each accepted record, in the order of rows.

        Without ``source.event_id``, the row in the batch stands for the id.
        """
        records = columns.of_records()
        order = np.argsort(records.rows)
        if not len(order):
            ids = np.zeros((0, 2), np.uint64)
        elif self.spec.event_id:
            ids = of_fields([records.fields[field.column] for field in self.spec.event_id])
        else:
            ids = of_origins(("", "", 0, row) for row in records.rows.tolist())
        return records.rows[order], ids[order], records.time_ms[order]

    def admit(self, ids: Ids, time_ms: Int64s, watermark: int) -> Admitted:
        """Tell which of some records are duplicates or too old, and remember the ids of the others."""
        return self._ids.admit(ids, time_ms, watermark, np.zeros(len(ids), bool))


class LocalWindows:
    """The windows of all aggregates of a spec."""

    def __init__(self, spec: Spec) -> None:
        self._combine = Combiner(replace(spec, buckets=1))
        self._windows = BucketWindows(spec, _MemoryStore())

    def count(self, columns: Columns, watermark: int) -> list[Output]:
        """Add records to their windows, and return the corrections. Call :meth:`close` for the watermark first."""
        return [*_outputs(self._windows.append(self._combine(columns).get(0, b""), watermark).emitted)]

    def close(self, watermark: int) -> Iterator[Output]:
        """Yield the results of the windows that a watermark has passed."""
        return _outputs(self._windows.close_all(watermark))


def scanned(spec: Spec, batch: Batch) -> Batch:
    """Add the tokens that the JVM would send with a batch."""
    has_headers = np.zeros(len(batch.values), bool)
    if batch.envelopes is not None:
        has_headers = np.diff(batch.envelopes.headers.offsets.to_numpy()) > 0
    return replace(batch, tokens=scan(spec, batch.values, has_headers))


def _outputs(emitted: Iterable[result_blocks.Emitted]) -> Iterator[Output]:
    for rows in emitted:
        for block in result_blocks.blocks(rows):
            yield from result_blocks.records(block)


class _MemoryStore:
    """A :class:`surecount.engine.state.store.Store` in memory."""

    def __init__(self) -> None:
        self._manifest: bytes | None = None
        self._segments: dict[str, bytes] = {}

    def read_manifest(self) -> bytes | None:
        return self._manifest

    def write_manifest(self, data: bytes) -> None:
        self._manifest = data

    def read_segment(self, name: str) -> bytes:
        return self._segments[name]

    def write_segment(self, name: str, data: bytes) -> None:
        self._segments[name] = data

    def remove_segment(self, name: str) -> None:
        del self._segments[name]
