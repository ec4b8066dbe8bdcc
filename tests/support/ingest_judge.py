"""Feed the audit's judges of the ingest job from lists. The audit itself passes them the rows of a spill."""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Iterable, Sequence
from copy import copy
from typing import Any

import numpy as np
import numpy.typing as npt

from surecount.audit.books.differences import Differences
from surecount.audit.books.report import IngestBooks
from surecount.audit.dedup.events import CLEAN, DUPLICATES, REJECTS, EventJudge, PathwayAccounts
from surecount.audit.dedup.ingest import OUTPUTS, RAW, OriginJudge, RawVerdicts
from surecount.audit.outputs.offsets.beginnings import NOTHING_DELETED, Deleted
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.records.judged import Verdict
from surecount.audit.records.reasons import BEYOND_HORIZON
from surecount.audit.records.rules import FILTERED
from surecount.audit.scratch.spill import Rows, rows_of


class Columns:
    """Columns of numbers that grow together, each with a type code of ``array``. The first one is the sort key."""

    def __init__(self, **codes: str) -> None:
        self._columns: dict[str, array[int]] = {name: array(code) for name, code in codes.items()}

    def extend(self, **values: Iterable[int]) -> None:
        """Append the same number of values to every column."""
        for name, column in self._columns.items():
            column.extend(values[name])

    def sorted(self) -> dict[str, npt.NDArray[Any]]:
        """Return all columns as numpy arrays, sorted by the first one. Empties this object to save memory."""
        order = None
        arrays = {}
        for name in list(self._columns):
            column = self._columns.pop(name)
            values = np.frombuffer(column, column.typecode) if column else np.empty(0, column.typecode)
            if order is None:
                order = np.argsort(values, kind="stable")
            arrays[name] = values[order]
        return arrays


class RawRecords(RawVerdicts):
    """The raw records, in any order."""

    def __init__(self, pathway_partitions: PathwayPartitions) -> None:
        super().__init__(pathway_partitions)
        self.by_pathway: Counter[str] = Counter()
        self.columns = Columns(origin="Q", content="Q", id="Q", check="I", time="q", verdict="B")

    def add(
        self,
        origins: Sequence[int],
        contents: Iterable[int],
        ids: Iterable[int],
        verdicts: Sequence[Verdict],
        timestamps: Sequence[int],
    ) -> None:
        """Add records with their Kafka timestamps. The event id of a rejected record is ignored."""
        self.by_pathway += self.pathway_partitions.by_pathway(np.array(origins, np.uint64))
        rejected = {row: verdict for row, verdict in enumerate(verdicts) if isinstance(verdict, str)}
        accepted = [not isinstance(verdict, str) and verdict is not FILTERED for verdict in verdicts]
        self.columns.extend(
            origin=origins,
            content=contents,
            id=ids,
            check=[0] * len(verdicts),
            time=[int(verdicts[row][0]) if accepted[row] else ms for row, ms in enumerate(timestamps)],
            verdict=self.verdicts(np.array(accepted, bool), rejected).tolist(),
        )


class IngestJudge:
    """Compares what ingest wrote with the raw records. Takes over the columns of ``raw``."""

    def __init__(
        self,
        raw: RawRecords,
        differences: Differences,
        *,
        horizon_ms: int,
        has_duplicates_topic: bool,
        deleted: Deleted = NOTHING_DELETED,
    ) -> None:
        self.beyond_horizon = 0
        """Records that ingest rejected as ``beyond_horizon``."""
        self.given_up: list[tuple[str, str, str | None]] = []
        """Reason, origin and the audit's verdict for each record that ingest failed on."""
        self.counted_again = 0
        """Clean records whose event was already in clean, and which came beyond the horizon or were replayed."""
        accounts, columns = PathwayAccounts(raw.pathway_partitions), raw.columns.sorted()
        verdicts = copy(raw)  # the caller's counts stay as they are
        verdicts.by_reason, verdicts.given_up = Counter(), self.given_up
        self._events = EventJudge(accounts, differences, horizon_ms, has_duplicates_topic, deleted)
        self._origins = OriginJudge(verdicts, rows_of(RAW, len(columns["origin"]), **columns), self._events)

    def find_clean(
        self, origins: Sequence[int], contents: Sequence[int], watermarks: Sequence[int], replayed: Sequence[bool]
    ) -> None:
        """Add records of the clean topic: origins, content digests, and what their headers say."""
        self._origins.find(CLEAN, _outputs(origins, contents, watermark=watermarks, replayed=replayed))

    def find_rejects(self, origins: Sequence[int], contents: Sequence[int], reasons: Sequence[str]) -> None:
        """Add rejects of ingest."""
        self._origins.find(REJECTS, _outputs(origins, contents, reason=np.arange(len(reasons))), reasons)
        self.beyond_horizon += reasons.count(BEYOND_HORIZON)

    def find_duplicates(self, origins: Sequence[int], contents: Sequence[int]) -> None:
        """Add records of the duplicates topic."""
        self._origins.find(DUPLICATES, _outputs(origins, contents))

    def close(self, pathways: Iterable[str]) -> IngestBooks:
        """Judge missing outputs and all events. Completes the differences, and returns the books."""
        self._events.judge(self._origins.close())
        self.counted_again = self._events.counted_again
        return self._events.accounts.books(pathways)


def _outputs(origins: Sequence[int], contents: Sequence[int], **columns: Any) -> Rows:
    origin, content = np.array(origins, np.uint64), np.array(contents, np.uint64)
    return rows_of(OUTPUTS, len(origins), origin=origin, content=content, **columns)
