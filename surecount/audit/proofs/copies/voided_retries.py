"""Prove the voids of retries that Kafka has deleted, from the records in the audit's notes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.books.report import Report
from surecount.audit.dedup.arrivals import offsets_of
from surecount.audit.dedup.listed import Listed
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.proof import prove
from surecount.audit.proofs.copies.retry_notes import RetryNotes, runs_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.dropped import KEPT, Fates
from surecount.history.scope import Scope
from surecount.history.versions import NO_PAST, Past

if TYPE_CHECKING:
    from surecount.model.config import Pipeline


def with_voided_retries(
    report: Report, pipeline: Pipeline, history: Mapping[str, Past], scope: Scope | None, timeout_s: float
) -> Report:
    """The report without its doubts about voids that the noted records prove. Raises SurecountError."""
    books, store = report.journal, history.get("aggregate", NO_PAST).store
    if books is None or store is None or not (books.voids and books.unproven and pipeline.source.id_fields):
        return report
    # 1. Find the noted records that the voids in doubt have taken out.
    journal = Log(pipeline, timeout_s).journal()
    voids = [void for void in journal.voids if void.id in books.unproven_entries and void.origins]
    if not (taken := {one.origin: one.event_time for void in voids for one in void.taken}):
        return report
    noted = RetryNotes(pipeline, store).retries(min(taken.values()), max(taken.values()) + 1)
    if not (runs := runs_of(retry for retry in noted if retry.origin in taken)):
        return report
    # 2. Prove the journal again, as if Kafka still had them. That can only clear these voids: other entries have never
    # read these records, and may seem wrong with them.
    versions = {job: past.versions for job, past in history.items() if past.versions}
    proof = prove(pipeline, _LogWithRecords(pipeline, timeout_s, runs), versions, has_adjustments=True, scope=scope)
    if proof.books is None:
        return report
    proven = {void.id for void in voids} - {*proof.books.unproven_entries} - proof.found.wrong
    unproven = tuple(doubt for doubt in books.unproven if doubt.entry not in proven)
    return replace(report, journal=replace(books, unproven=unproven))


class _LogWithRecords(Log):
    """Puts those of some counted records before a range that are older than its first offset."""

    def __init__(self, pipeline: Pipeline, timeout_s: float, runs: Sequence[Run]) -> None:
        super().__init__(pipeline, timeout_s)
        self._runs = runs

    def listed(self) -> Listed:
        return _ListWithRecords(self._pipeline, self._timeout_s, self._runs)

    def read(self, ranges: Ranges) -> Iterator[list[Run]]:
        for at, records in self._runs:
            if at in ranges and (older := [record for record in records if offset_of(record) < ranges[at][0]]):
                yield [Run(at, older)]
        yield from super().read(ranges)


class _ListWithRecords(Listed):
    """Knows that the job has kept some records, although Kafka may have deleted that part of its list."""

    def __init__(self, pipeline: Pipeline, timeout_s: float, runs: Sequence[Run]) -> None:
        super().__init__(pipeline, timeout_s)
        self._kept = {run.topic_partition: offsets_of(run) for run in runs}

    def fates(self, runs: Sequence[Run]) -> Fates:
        fates = super().fates(runs)
        is_noted = [np.isin(offsets_of(run), self._kept.get(run.topic_partition, ())) for run in runs]
        fates.codes[np.concatenate(is_noted)] = KEPT
        return fates
