"""The audit of ``surecount run`` without Kafka: it gets each batch of records with what the engine has made of it.

No window closes before the input ends. So there are no corrections, and of all records with one id the first counts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from surecount._util import clock
from surecount.audit.books.differences import Difference, Differences, Kind
from surecount.audit.books.report import Basis, Books, Flow, IngestBooks, Report
from surecount.audit.count.accounts import amount_of
from surecount.audit.count.output_columns import WindowReader
from surecount.audit.count.residual_table import ResidualTable, Total
from surecount.audit.count.verdicts import unproven_notes, window_differences
from surecount.audit.dedup.arrivals import take_out
from surecount.audit.dedup.events import ID, ids_of
from surecount.audit.dedup.listed import COPY
from surecount.audit.measures import Marks
from surecount.audit.measures.sums import exactly
from surecount.audit.outputs.given_up import given_up_notes
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.reasons import GIVEN_UP, RECORD_TOO_LARGE
from surecount.audit.records.rules import Envelope
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints
from surecount.audit.scratch.spill import Rows, Spill, rows_of
from surecount.audit.subtotals.count import rows_of_events
from surecount.audit.subtotals.subtotal import Rows as WindowRows
from surecount.history.deletions.retention import Reach
from surecount.model.spec import FOREVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_ARRIVAL = np.dtype([*ID.descr, ("number", "<i8"), ("is_dropped", "?")])
"""An accepted record: the digest of its id, its number in the input, and whether the engine took it for a copy."""
_EMPTY_ACCOUNTS = ("corrections", "open", "before_cut", "outputs_deleted")


class LocalAudit:
    """Takes all input, then all results, and reports. Close it at the end. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline, self._began = pipeline, clock.monotonic()
        self._truth = Truth(pipeline, spec=replace(pipeline.spec(), max_result_bytes=pipeline.sink.max_record))
        self._aggregates = [*map(_AggregateCount, self._truth.plans)]
        self._results = WindowReader(self._truth.plans)
        self._by_id = Spill("id")
        self._differences = Differences()
        self._given_up: list[tuple[str, str, str | None]] = []
        self._reasons: Counter[str] = Counter()
        self._records = self._counted = self._rejected = self._duplicates = self._more_events = 0

    def close(self) -> None:
        """Delete the temporary file of ids."""
        self._by_id.close()

    def take_input(
        self,
        values: Sequence[bytes],
        keys: Sequence[bytes | None],
        kafka_ms: int,
        rejected: Mapping[int, str],
        duplicates: Ints,
    ) -> None:
        """Count the next records. ``rejected`` has the engine's reasons by row, and ``duplicates`` its copies."""
        topic, envelopes = self._pipeline.first_topic, []
        if self._truth.reads_envelopes:
            envelopes = [Envelope(key, {}, topic, 0, len(key or b"")) for key in keys]
        judged = self._truth.judge_columns(values, [kafka_ms] * len(values), envelopes)
        self._compare_rejects(judged, rejected)
        self._reasons.update(judged.rejected.values())
        self._take_out_copies(judged, duplicates)
        for aggregate in self._aggregates:
            aggregate.expect(judged.counted)
        self._records += len(values)
        self._counted += int(judged.accepted.sum())
        self._rejected += len(rejected)
        self._duplicates += len(duplicates)
        self._more_events += judged.more_events

    def _compare_rejects(self, judged: Judged, rejected: Mapping[int, str]) -> None:
        """Report other reasons than the audit's. A record on which the engine has failed is taken out instead."""
        has_copy_limit = self._pipeline.has_ingest and self._pipeline.sink.max_record is not None
        for row in sorted({row for row, _ in judged.rejected.items() ^ rejected.items()}):
            expected, found = judged.rejected.get(row), rejected.get(row)
            name = _name(self._records + row)
            if found is None:
                self._differences.add(Difference("reject_missing", f"should be rejected as {expected}", name))
            elif found == RECORD_TOO_LARGE and has_copy_limit:
                take_out(judged, [row], found)
            elif found in GIVEN_UP - {RECORD_TOO_LARGE}:
                self._given_up.append((found, name, expected))
                take_out(judged, [row], found)
            else:
                detail = f"is rejected as {found}, but is {expected or 'valid'}"
                self._differences.add(Difference("reject_unexpected", detail, name))

    def _take_out_copies(self, judged: Judged, duplicates: Ints) -> None:
        """Believe the engine for now. :meth:`report` compares all records of each id."""
        numbers = self._records + np.arange(len(judged.times))
        is_dropped = np.zeros(len(numbers), bool)
        is_dropped[duplicates] = True
        has_id = judged.accepted & bool(self._truth.spec.event_id)
        self._report("duplicate_unexpected", numbers[is_dropped & ~has_id], "is dropped, but is no event with an id")
        if has_id.any():
            ids = ids_of(self._truth.spec.event_id, judged, numbers.astype(np.uint64))
            rows = rows_of(_ARRIVAL, len(ids), id=ids["id"], check=ids["check"], number=numbers, is_dropped=is_dropped)
            self._by_id.add("arrivals", rows.compress(has_id))
        take_out(judged, np.flatnonzero(is_dropped & has_id).tolist(), COPY)

    def take_results(self, keys: Sequence[bytes], values: Sequence[bytes]) -> None:
        """Add some results, by the keys and values of their records."""
        outputs = self._results.read(keys, values)
        for group in outputs.written:
            self._aggregates[group.aggregate].find(group.rows)
        for row, detail in outputs.malformed.items():
            self._differences.add(Difference("malformed", detail, f"the result {keys[row].decode()}"))
        for name in outputs.unknown:
            self._differences.add(Difference("malformed", "the pipeline has no such aggregate", aggregate=name))

    def report(self) -> Report:
        """Compare ids and windows, and make the books. Call it once."""
        for part in self._by_id.parts():
            if "arrivals" in part:
                self._check_copies(part["arrivals"])
        notes = given_up_notes(self._given_up)
        for aggregate in self._aggregates:
            notes += aggregate.judge(self._differences)
        return Report(
            pipeline=self._pipeline.name,
            books=tuple(map(self._books, self._aggregates)),
            differences=self._differences.named,
            difference_count=self._differences.count,
            rejected_by_reason=dict(sorted(self._reasons.items())),
            notes=tuple(notes),
            seconds=clock.monotonic() - self._began,
            ingest=self._ingest_books(),
            basis=Basis(stored=0, read=self._records),
        )

    def _check_copies(self, arrivals: Rows) -> None:
        """Check all records of some ids: the first of each id counts, and no other."""
        order = np.lexsort((arrivals["check"], arrivals["id"]))  # stable, so each id keeps its order of arrival
        ids, checks, numbers, is_dropped = (arrivals[name][order] for name in ("id", "check", "number", "is_dropped"))
        is_copy = np.append(False, (ids[1:] == ids[:-1]) & (checks[1:] == checks[:-1]))
        self._report("clean_missing", numbers[is_dropped & ~is_copy], "is dropped, but is the first of its event")
        self._report("clean_doubled", numbers[is_copy & ~is_dropped], "is kept, and so is another record of its event")

    def _report(self, kind: Kind, numbers: Ints, detail: str) -> None:
        self._differences.add_all(sorted(numbers.tolist()), lambda number: Difference(kind, detail, _name(number)))

    def _books(self, aggregate: _AggregateCount) -> Books:
        plan, nothing = aggregate.plan, Total(0, [0] * len(aggregate.accepted.sums))
        totals = {"accepted": aggregate.accepted, "results": aggregate.results}
        totals |= dict.fromkeys(_EMPTY_ACCOUNTS, nothing)
        books = Books(
            aggregate=plan.name,
            records_in=self._records,
            more_events=self._more_events,
            results=aggregate.results.count,
            corrections=0,
            filtered=aggregate.filtered,
            filters=bool(self._truth.spec.filters) if self._pipeline.has_ingest else plan.filters,
            rejected=self._rejected,
            duplicates=self._duplicates,
            open=0,
            open_windows=0,
            sums={account: amount_of(plan, total).sums for account, total in totals.items()},
        )
        if self._pipeline.has_ingest:  # rejects and duplicates are in the books of that job
            return replace(
                books, records_in=self._records - self._rejected - self._duplicates, rejected=0, duplicates=0
            )
        return books

    def _ingest_books(self) -> IngestBooks | None:
        pipeline = self._pipeline
        if not pipeline.deduplicates:
            return None
        filtered = self._records - self._counted - self._reasons.total() - self._duplicates
        flows = {pathway.name: Flow() for pathway in pipeline.pathways}
        flows[pipeline.pathways[0].name] = Flow(
            self._records, self._counted, self._rejected, self._duplicates, filtered=filtered
        )
        return IngestBooks(flows, pipeline.is_inline)


class _AggregateCount:
    """What the input expects in the windows of one aggregate, and what the results have."""

    def __init__(self, plan: AggregatePlan) -> None:
        self.plan = plan
        self._table = ResidualTable(plan, forget="never")
        self.accepted = self.results = Total(0, [0] * len(self._table.measures))
        self.filtered = 0

    def expect(self, events: Judged) -> None:
        rows, measures = rows_of_events(events, self.plan, self._table.windows), self._table.measures
        placed = [measure.placed(own, rows.counts) for measure, own in zip(measures, rows.measures, strict=True)]
        self._table.expect(rows._replace(measures=placed))
        self.accepted = self.accepted.plus(Total.of(measures, rows.counts, placed))
        self.filtered += events.filtered(self.plan.number)

    def find(self, rows: WindowRows) -> None:
        """Add results. Nothing excuses them here: they are taken as whole, and their sums of doubles as exact."""
        every, none = np.ones(len(rows.starts), bool), np.zeros(len(rows.starts), bool)
        marks = Marks(rows.counts, none, none, every, none)
        pairs = zip(self._table.measures, rows.measures, strict=True)
        rows = rows._replace(measures=[measure.marked(exactly(own, every), marks) for measure, own in pairs])
        self._table.find(rows)
        self.results = self.results.plus(Total.of(self._table.measures, rows.counts, rows.measures))

    def judge(self, differences: Differences) -> list[str]:
        """Add the windows that differ to ``differences``, and return notes on what is not proven."""
        verdict = self._table.judge(FOREVER, Reach(), is_next=True, is_final=True)
        for difference in window_differences(self.plan, verdict, is_whole=True):
            differences.add(difference)
        differences.count += len(verdict.uneven) - len(verdict.named)
        return unproven_notes(self.plan, verdict)


def _name(number: int) -> str:
    return f"record {number + 1:,}"
