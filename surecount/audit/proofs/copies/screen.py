"""Answer a question about copies from subtotals, and read only the records that these leave in doubt.

The records of an id are harmless if one is kept, and all have its content and its windows. That is nearly always so.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.dedup.arrivals import offsets_of
from surecount.audit.dedup.events import CLEAN, DUPLICATES
from surecount.audit.outputs.offsets.matching import U64, among, are_repeated
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, PathwayPartitions
from surecount.audit.proofs.copies.check import CopyCheck
from surecount.audit.proofs.inline.kept_events import WITH_CONTENT
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.scratch.spill import Rows, Spill, joined_rows, rows_of
from surecount.audit.subtotals.id_screen import NO_CONTENT
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.versions import ConfigVersion, ConfigVersions

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_SUSPECT = np.dtype([*WITH_CONTENT.descr, ("block", "<u8")])
_BLOCK_BITS = np.uint64(16)
"""The suspects among so many offsets are read together."""
_NEAR = 4_000
"""To read so many offsets costs as much as to begin elsewhere."""


class CopyScreen:
    """Feeds a ``check``. Its methods raise SurecountError."""

    def __init__(
        self,
        question: CopyQuestion,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        journal: Journal,
        numbers: PathwayPartitions,
    ) -> None:
        self._question = question
        self._pipeline = pipeline
        self._versions = versions
        self._by_block = Spill("block")
        self._by_id = Spill("id")
        self.check = CopyCheck(question, pipeline, versions, journal, self._by_id, numbers)

    def close(self) -> None:
        """Delete the temporary files."""
        self._by_block.close()
        self._by_id.close()

    def take_harmless(self, copies: Mapping[int, int]) -> None:
        """Count copies that are known to be harmless, by their event times."""
        times = np.array([*copies], np.int64)
        is_asked = np.zeros(len(times), bool)
        for starts in self._starts(times):
            is_asked |= (self._question.begin <= starts) & (starts < self._question.end)
        self.check.dropped += int(np.array([*copies.values()], np.int64)[is_asked].sum())

    def screen(self, rows: Rows, void: U64, deleted: Rows) -> None:
        """Take all accepted records of some ids, and kept ones that Kafka has ``deleted``. Void ids are left out."""
        deleted = deleted.compress(self._are_same_events(deleted, rows))
        rows = joined_rows([rows, deleted]) if len(deleted) else rows
        rows = rows.compress(are_repeated(np.ascontiguousarray(rows["id"])) & ~np.isin(rows["id"], void))
        if not len(rows):
            return
        rows = rows.take(np.lexsort((rows["check"], rows["id"])))
        is_first = np.append(True, (rows["id"][1:] != rows["id"][:-1]) | (rows["check"][1:] != rows["check"][:-1]))
        firsts = np.flatnonzero(is_first)
        groups = np.cumsum(is_first) - 1
        is_kept = rows["found"] == CLEAN
        is_alike = (rows["content"] == rows["content"][firsts][groups]) & (rows["content"] != NO_CONTENT)
        is_alike &= is_kept | (rows["found"] == DUPLICATES)
        is_asked = np.zeros(len(rows), bool)
        for starts in self._starts(rows["time"]):
            is_alike &= starts == starts[firsts][groups]
            is_asked |= (self._question.begin <= starts) & (starts < self._question.end)
        has_one_kept = np.add.reduceat(is_kept.astype(np.int64), firsts) == 1
        is_harmless: Mask = (np.logical_and.reduceat(is_alike, firsts) & has_one_kept)[groups]
        self.check.dropped += int((is_harmless & is_asked & ~is_kept).sum())
        suspects = rows[~is_harmless]
        columns = {name: suspects[name] for name in WITH_CONTENT.names or ()}
        blocks = suspects["origin"] >> _BLOCK_BITS
        suspects = rows_of(_SUSPECT, len(suspects), block=blocks, **columns)
        is_deleted = np.isin(suspects["origin"], deleted["origin"])
        self._by_block.add("suspects", suspects.compress(~is_deleted))
        self._by_block.add("deleted", suspects.compress(is_deleted))

    def _are_same_events(self, deleted: Rows, rows: Rows) -> Mask:
        """A deleted record cannot be compared. A kept one repeats it if it has its content, or its id is remembered."""
        kept = rows.compress(rows["found"] == CLEAN)
        if not (len(deleted) and len(kept)):
            return np.zeros(len(deleted), bool)
        kept = kept[np.lexsort((kept["time"], kept["id"]))]
        first = kept.take(np.searchsorted(kept["id"], deleted["id"]), mode="clip")
        source = self._pipeline.source
        is_remembered = np.abs(first["time"] - deleted["time"]) <= max(source.horizon, source.remember or 0)
        is_alike = (first["content"] == deleted["content"]) & (deleted["content"] != NO_CONTENT)
        return np.array((first["id"] == deleted["id"]) & (is_remembered | is_alike))

    def compare_suspects(self, numbers: PathwayPartitions, void: U64, timeout_s: float) -> None:
        """Read the records that are in doubt, and compare them. ``numbers`` has their partitions."""
        with closing(KafkaLog(self._pipeline.kafka, timeout_s=timeout_s)) as log:
            for part in self._by_block.parts():
                if (suspects := part.get("suspects")) is not None:
                    self._read(suspects[np.argsort(suspects["origin"])], numbers, log)
                if (deleted := part.get("deleted")) is not None:
                    self.check.take_deleted(deleted, numbers)
        for part in self._by_id.parts():
            self.check.compare(part, part.get("events"), void)

    def _starts(self, times: Ints) -> Iterator[Ints]:
        for windows in dict.fromkeys(map(windows_of, self.check.plans)):
            yield windows.start_of(np.ascontiguousarray(times))

    def _read(self, suspects: Rows, numbers: PathwayPartitions, log: KafkaLog) -> None:
        indexes = suspects["origin"] >> np.uint64(OFFSET_BITS)
        for index in np.unique(indexes).tolist():
            own = suspects[indexes == index]
            first = index << OFFSET_BITS
            offsets = (own["origin"] - np.uint64(first)).astype(np.int64)
            for run in read_offsets(log, numbers.partition(first), offsets):
                for version, part in ConfigVersions(self._versions).split(run):
                    rows = own[offsets.searchsorted(offsets_of(part))]
                    self.check.take_known(version, [part], rows)
                    self._by_id.add("events", rows)


def read_offsets(log: KafkaLog, partition: TopicPartition, offsets: Ints) -> Iterator[Run]:
    """The records at some ascending offsets."""
    for near in np.split(offsets, np.flatnonzero(np.diff(offsets) > _NEAR) + 1):
        for run in log.read({partition: (int(near[0]), int(near[-1]) + 1)}):
            rows = np.flatnonzero(among(offsets_of(run), near)).tolist()  # type: ignore[arg-type]
            if rows:
                yield Run(partition, [run.messages[row] for row in rows])
