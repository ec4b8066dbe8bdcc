"""The accounts that a count fills if it reads whole topics, and the books that they make."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
from confluent_kafka import Message

from surecount._util.wording import plural
from surecount.audit.books.differences import Amount, Difference, Differences
from surecount.audit.books.report import Books, Span
from surecount.audit.count.output_columns import Outputs
from surecount.audit.count.range_accounts import RangeAccounts
from surecount.audit.count.residual_table import Account, Total, Verdict
from surecount.audit.measures import measures_of
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.outputs.put_right import PutRight, replacing
from surecount.audit.outputs.rejects import Reject, RejectDigests
from surecount.audit.outputs.result_order import ResultOrder
from surecount.audit.records import times
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.subtotal import Rows, Subtotal
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.deletions.retention import ReadTimeFinder, appended_at, trimmed
from surecount.history.scope import Scope


class Accounts:
    """Makes the books of all aggregates, which are known by their indexes in ``plans``.

    ``sources`` are the ranges of input offsets. Records up to ``rejects_deleted`` (ms since 1970) may have lost their
    rejects. A ``sign`` of -1 takes back records that the job has failed on. With a ``scope``, only its windows are
    booked, and the first records of the ``skipped`` partitions are not read. With ``of_range``, the same holds for
    the records that are in no window.
    """

    def __init__(
        self,
        plans: Plans,
        sources: Mapping[TopicPartition, tuple[int, int]],
        rejects_deleted: int,
        put_right: Sequence[PutRight] = (),
        scope: Scope | None = None,
        skipped: frozenset[TopicPartition] = frozenset(),
        of_range: RangeAccounts | None = None,
    ) -> None:
        self.of_range = of_range
        self._put_right, self._scope, self._skipped = put_right, scope, skipped
        self.replaced: Counter[str] = Counter()
        """The number of faults in outputs that each recount has replaced."""
        self._plans, self._rejects_deleted = plans, rejects_deleted
        self._measures = list(map(measures_of, plans.all))
        self.begin = {topic_partition: begin for topic_partition, (begin, _) in sources.items()}
        self.read_time_finder = ReadTimeFinder(trimmed(sources) - skipped)
        self.records: Counter[str] = Counter()
        """The number of records read, by topic."""
        self._totals = [
            dict.fromkeys(("accepted", "results", "corrections"), Total(0, [0] * len(measures)))
            for measures in self._measures
        ]
        self._filtered: Counter[int] = Counter()
        self._more_events: Counter[int] = Counter()
        self.rejects = RejectDigests()
        self.reasons: Counter[str] = Counter()
        # Rejects by account and version of the configuration. An aggregate's books add up the versions that have it.
        # "missing" are expected less found rejects of records whose rejects may be deleted.
        self._rejects: dict[str, Counter[int]] = {
            account: Counter() for account in ("expected", "found", "before_cut", "missing")
        }
        self.duplicates: Counter[int] = Counter()
        """The records that inline deduplication has dropped as copies, by version."""
        self.forgotten = 0
        """The number of records that its list no longer has. They are booked as if they were deleted."""
        self._orders: dict[TopicPartition, ResultOrder] = {}
        self.differences = Differences()

    def take(self, subtotal: Subtotal) -> None:
        """Add the records of a subtotal that are in no window: its rejects, and what deduplication has dropped."""
        self.records.update(subtotal.records)
        self.duplicates[subtotal.version] += subtotal.duplicates
        self.forgotten += subtotal.forgotten
        for reject, timestamp_ms in subtotal.rejects:
            self.expect_reject(reject, subtotal.version, timestamp_ms)
        if self.of_range is not None:
            self.of_range.take(subtotal.version, subtotal.timeline)

    def accept(self, index: int, rows: Rows, filtered: int, more_events: int, sign: int) -> None:
        """Add what counts in an aggregate, how much it filters, and how many events a transform has added."""
        self._more_events[index] += sign * more_events
        self._book(index, "accepted", rows, sign)
        self._filtered[index] += sign * filtered

    def _book(self, index: int, account: str, rows: Rows, sign: int = 1) -> None:
        totals, rows = self._totals[index], rows.only(self._scope.has(rows.starts)) if self._scope else rows
        totals[account] = totals[account].plus(Total.of(self._measures[index], rows.counts, rows.measures), sign)

    def sample(self, runs: Sequence[Run], judged: Judged, version: int, sign: int) -> None:
        """Note the windows of a partition's first records."""
        finder, end = self.read_time_finder, 0
        for topic_partition, messages in runs:
            rows, end = slice(end, end + len(messages)), end + len(messages)
            if sign > 0 and not finder.needs_more(topic_partition):
                continue
            if judged.events is not None:
                rows = slice(*np.searchsorted(judged.of_events, [rows.start, rows.stop]))
            wanted, event_times = judged.counted.wanted[:, rows], judged.counted.times[rows]
            windows: set[tuple[int, int]] = set()
            for own, plan in self._plans.by_version[version]:
                starts = windows_of(plan).start_of(event_times[wanted[plan.number]])
                for index, chosen in self._plans.homes(own, plan, starts):
                    windows.update((index, start) for start in (starts if chosen is None else starts[chosen]).tolist())
            if sign > 0:
                finder.add_records(topic_partition, int(wanted.any(axis=0).sum()), windows)
            else:
                finder.remove_windows(topic_partition, windows)

    def expect_reject(self, reject: Reject, version: int, timestamp_ms: int) -> None:
        """Add a rejected input record, with its Kafka timestamp."""
        self.reasons[reject.reason] += 1
        self._rejects["expected"][version] += 1
        if timestamp_ms <= self._rejects_deleted:
            self._rejects["missing"][version] += 1
        else:
            self.rejects.expect(reject)

    def give_up(self, reject: Reject, version: int, verdict: str | None) -> None:
        """Count a record by the reason of its reject, instead of the audit's ``verdict``; None if it is valid."""
        self.reasons[reject.reason] += 1
        if verdict is None:
            self._rejects["expected"][version] += 1
        else:
            self.reasons -= Counter([verdict])

    def find_reject(
        self, message: Message, reject: Reject, version: int, timestamp_ms: int, *, is_forgotten: bool = False
    ) -> None:
        """Add a record of the rejects topic. Version and Kafka timestamp are those of the rejected record."""
        is_before = reject.offset < self.begin.get(reject[:2], 0)
        if is_before and reject[:2] in self._skipped:
            return
        self._rejects["found"][version] += 1
        if self.of_range is not None:
            self.of_range.find_reject(message, version, timestamp_ms, is_before_cut=is_before or is_forgotten)
        if is_before or is_forgotten:
            self._rejects["before_cut"][version] += 1
        elif timestamp_ms <= self._rejects_deleted:
            self._rejects["missing"][version] -= 1
        else:
            self.rejects.find(reject)

    def find(self, runs: Sequence[Run], outputs: Outputs, *, are_results: bool) -> None:
        """Add results or corrections."""
        for written in outputs.written:
            self._book(written.aggregate, "results" if are_results else "corrections", written.rows)
        end = 0
        for topic_partition, messages in runs:
            rows, end = slice(end, end + len(messages)), end + len(messages)
            aggregates, starts = outputs.aggregates[rows], outputs.starts[rows]
            if self.read_time_finder.topic_partitions:
                for row in np.flatnonzero(aggregates >= 0).tolist():
                    window = int(aggregates[row]), int(starts[row])
                    self.read_time_finder.add_output(window, appended_at(messages[row]))
            if are_results:
                if topic_partition not in self._orders:
                    self._orders[topic_partition] = ResultOrder(topic_partition, self.differences, self.is_replaced)
                self._orders[topic_partition].add(messages, aggregates, starts)

    def is_replaced(self, topic_partition: TopicPartition, offset: int, aggregate: str, start: int) -> bool:
        """Whether a recount has replaced a wrong output. If so, it is counted in ``replaced``."""
        if entry := replacing(self._put_right, topic_partition, offset, aggregate, start):
            self.replaced[entry] += 1
        return entry is not None

    def books(self, verdicts: Sequence[Verdict]) -> tuple[Books, ...]:
        """Make the books of each aggregate, and complete the differences."""
        while self._orders:
            self._orders.pop(next(iter(self._orders))).check()
        books = tuple(map(self._books, range(len(verdicts)), verdicts))
        deleted = sum(self.begin.values()) + self.forgotten
        for one in books:
            # Nothing limits the events that a transform has made of a deleted record.
            if one.before_cut > deleted and not (deleted and self._plans.has_transform):
                detail = (
                    f"outputs have {plural(one.before_cut, 'records')} more than the remaining input, "
                    f"but only {deleted:,} are deleted"
                )
                self.differences.add(Difference("doubled", detail, aggregate=one.aggregate))
        if (more := -self._rejects["missing"].total()) > 0:
            detail = f"the rejects topic has {plural(more, 'records')} more than the input explains"
            self.differences.add(Difference("reject_unexpected", detail))
        return books

    def _books(self, index: int, verdict: Verdict) -> Books:
        plan, versions = self._plans.all[index], self._plans.versions_of(index)
        rejects = {account: sum(counts[version] for version in versions) for account, counts in self._rejects.items()}
        duplicates = sum(self.duplicates[version] for version in versions)
        totals = self._totals[index] | {
            "open": verdict.open.total,
            "before_cut": verdict.before_cut.total,
            "outputs_deleted": verdict.outputs_deleted.total,
        }
        of_windows = Books(
            aggregate=f"{plan.name} by {windows_of(plan)}" if self._plans.has_namesake(index) else plan.name,
            filters=any(self._plans.by_version[version][0][1].filters for version in versions),
            records_in=totals["accepted"].count,
            results=totals["results"].count,
            corrections=totals["corrections"].count,
            rejected=0,
            duplicates=0,
            open=totals["open"].count,
            open_windows=verdict.open.windows,
            before_cut=totals["before_cut"].count,
            outputs_deleted=totals["outputs_deleted"].count,
            before_cut_windows=_span(verdict.before_cut),
            outputs_deleted_windows=_span(verdict.outputs_deleted),
            sums={account: amount_of(plan, total).sums for account, total in totals.items()},
        )
        if self.of_range is not None:
            are_even = rejects["found"] - rejects["before_cut"] == rejects["expected"] - rejects["missing"]
            return self.of_range.books(index, of_windows, deleted_rejects=rejects["missing"], are_rejects_even=are_even)
        uncounted = self._filtered[index] + rejects["expected"] + duplicates
        return replace(
            of_windows,
            records_in=of_windows.records_in + uncounted - self._more_events[index],
            more_events=self._more_events[index],
            filtered=self._filtered[index],
            rejected=rejects["found"],
            duplicates=duplicates,
            before_cut=of_windows.before_cut + rejects["before_cut"],
            outputs_deleted=of_windows.outputs_deleted + rejects["missing"],
        )


def _span(account: Account) -> Span | None:
    return Span(account.windows, times.format_rfc3339(account.latest)) if account.windows else None


def amount_of(plan: AggregatePlan, total: Total) -> Amount:
    """A total as outputs would have it."""
    pairs = zip(measures_of(plan), total.sums, strict=True)
    return Amount(total.count, {one.field.name: one.shown(value) for one, value in pairs if one.is_in_books})


def name_window(plan: AggregatePlan, start: int, key: Key) -> dict[str, Any]:
    """The fields of a difference that name a window."""
    named = {field.path: value for field, value in zip(plan.keys, key, strict=True)}
    return {"aggregate": plan.name, "key": named, "start": times.format_rfc3339(start)}
