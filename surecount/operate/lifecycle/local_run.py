"""Count the records of files in this process, and let the audit count them again.

A file may be in any order. So the watermark stands still until the input ends: no record is late or too old, and
every id is remembered. Memory grows with ids, keys and distinct values, and not with the records.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import batched
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount._util import clock
from surecount.answers.view.totals import measures_of
from surecount.audit.books.report import Report
from surecount.audit.count.local import LocalAudit
from surecount.engine.decoding.decode import Batch
from surecount.engine.decoding.patience import WaitedTooLongError, patiently
from surecount.engine.fields.envelopes import Envelopes
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.errors import SurecountError
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import moment
from surecount.operate.lifecycle import rejected
from surecount.operate.lifecycle.local_job import END, LocalJob

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

Results = dict[str, list[dict[str, Any]]]
"""The rows of each aggregate, as ``query --json`` has them."""

_BATCH_RECORDS = 20_000
_BATCH_BYTES = 8 << 20
_PATIENCE_S = 20.0
"""How long decoding waits for a registry, or for a function that raises Retry."""


class LocalRun:
    """Takes all records, and then finishes. Close it at the end. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._topic = pipeline.first_topic
        self._job, self._audit = LocalJob(pipeline), LocalAudit(pipeline)
        self._rejects: list[tuple[str, str]] = []
        """The reason and the detail of the first ones."""
        self.records = 0

    def close(self) -> None:
        """Delete the audit's temporary file."""
        self._audit.close()

    def take(self, values: Sequence[bytes], keys: Sequence[bytes | None]) -> None:
        """Count a batch of records, as if they were sent now to the pipeline's first topic."""
        job, now_ms = self._job, clock.now_ms()
        batch = Batch(pa.array(values, pa.binary()), np.full(len(values), now_ms), envelopes=self._envelopes(keys))
        try:
            columns, rejects = patiently(lambda: job.decode(batch), None, limit_s=_PATIENCE_S)
        except WaitedTooLongError as error:
            raise SurecountError(f"records cannot be decoded: {error}", "run it again when that is back") from error

        duplicates = np.zeros(0, np.int64)
        if job.spec.event_id and len(columns.rows):
            rows, ids, time_ms = job.arrivals(columns)
            duplicates = rows[job.admit(ids, time_ms, NO_WATERMARK).duplicate]
            columns = columns.only(~np.isin(columns.rows, duplicates))
        job.windows.count(columns, NO_WATERMARK)

        self._audit.take_input(values, keys, now_ms, {reject.row: reject.reason for reject in rejects}, duplicates)
        self._rejects += [(one.reason, one.detail) for one in rejects[: rejected.EXPLAINED - len(self._rejects)]]
        self.records += len(values)

    def _envelopes(self, keys: Sequence[bytes | None]) -> Envelopes:
        zeros = np.zeros(len(keys), np.int64)
        no_headers = pa.MapArray.from_arrays(
            np.zeros(len(keys) + 1, np.int32), pa.array([], pa.string()), pa.array([], pa.binary())
        )
        return Envelopes(pa.array(keys, pa.binary()), no_headers, [self._topic], zeros, zeros)

    def finish(self) -> tuple[Results, Report, rejected.Rejected]:
        """Close all windows. Return their rows in the order of time and key, the audit's report, and the rejects."""
        results: Results = {name: [] for name in self._job.spec.by_name}
        for outputs in batched(self._job.windows.close(END), _BATCH_RECORDS, strict=False):
            keys, values = ([text.encode() for text in texts] for texts in zip(*outputs, strict=True))
            self._audit.take_results(keys, values)
            for result in map(parse, values):
                results[result["aggregate"]].append(self._row(result))
        for rows in results.values():
            rows.sort(key=_place)
        report = self._audit.report()
        return results, report, rejected.explained(self._rejects, sum(report.rejected_by_reason.values()), self.records)

    def _row(self, result: dict[str, Any]) -> dict[str, Any]:
        total = Total.of(result)
        row = {"key": result["key"], "start": moment(result["start"]), "end": moment(result["end"])}
        return row | {"count": total.count, "late": 0} | measures_of(self._job.spec.by_name[result["aggregate"]], total)


def _place(row: dict[str, Any]) -> tuple[Any, ...]:
    """Sort as the view does: by start, and then by key, with null first."""
    return row["start"], *((value is not None, value) for value in row["key"].values())


def batches(values: Iterator[bytes]) -> Iterator[list[bytes]]:
    """Group values into batches that are worth counting, and small in memory."""
    batch, size = list[bytes](), 0
    for value in values:
        batch.append(value)
        size += len(value)
        if size >= _BATCH_BYTES or len(batch) >= _BATCH_RECORDS:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


def no_records() -> SurecountError:
    """Return the error for an input without any record."""
    return SurecountError("the input has no records", "check that the export that wrote it has succeeded")
