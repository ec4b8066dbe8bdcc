"""The accounts of a range for the records that are in no window: rejected, filtered and duplicate ones."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import replace

from confluent_kafka import Message

from surecount.audit.books.report import Books, Flow, IngestBooks
from surecount.audit.dedup.listed import COPY, FORGOTTEN
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.records.own_times import OwnTimes
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals import timeline
from surecount.audit.subtotals.timeline import Timeline
from surecount.history.scope import Scope

_REJECTS_AT_ONCE = 5_000
_FLOWS = {timeline.KEPT: "clean", timeline.FILTERED: "filtered", COPY: "duplicates", FORGOTTEN: "outputs_deleted"}


class RangeAccounts:
    """Books each record in the window of its time, if ``scope`` has that window. ``times`` reads those of rejects."""

    def __init__(self, plans: Plans, scope: Scope, times: OwnTimes) -> None:
        self._plans = plans
        self._scope = scope
        self._times = times
        self.reasons: Counter[str] = Counter()
        """The rejected records of the input."""
        self._by_aggregate: defaultdict[int, Counter[str]] = defaultdict(Counter)
        self._by_pathway: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self._unread: defaultdict[tuple[int, str], list[tuple[Message, int]]] = defaultdict(list)
        """Records of the rejects topic whose times are not read yet, by version and account."""

    def take(self, version: int, records: Timeline, sign: int = 1) -> None:
        """Add some input records. A ``sign`` of -1 takes them back."""
        times = timeline.times_in(records)
        for (pathway, account), number in timeline.numbers_in(records, self._scope.has(times)).items():
            if account.startswith(timeline.REJECTED):
                self.reasons[account.removeprefix(timeline.REJECTED)] += sign * number
                self._by_pathway[pathway]["rejected"] += sign * number
            elif account in _FLOWS:
                self._by_pathway[pathway][_FLOWS[account]] += sign * number
        for index, plan in self._plans.by_version[version]:
            names = {timeline.filtered_in(plan.number): "filtered", timeline.MORE_EVENTS: "more", COPY: "duplicates"}
            is_in_range = self._scope.has(windows_of(self._plans.all[index]).start_of(times))
            for (_, account), number in timeline.numbers_in(records, is_in_range).items():
                if account.startswith(timeline.REJECTED):
                    self._by_aggregate[index]["expected"] += sign * number
                elif account in names:
                    self._by_aggregate[index][names[account]] += sign * number

    def find_reject(self, message: Message, version: int, timestamp_ms: int, *, is_before_cut: bool) -> None:
        """Add a record of the rejects topic. Version and Kafka timestamp are those of the rejected record."""
        kind = version, "before_cut" if is_before_cut else "found"
        self._unread[kind].append((message, timestamp_ms))
        if len(self._unread[kind]) >= _REJECTS_AT_ONCE:
            self._read_rejects(*kind)

    def _read_rejects(self, version: int, account: str) -> None:
        messages, timestamps = zip(*self._unread.pop((version, account)), strict=True)
        times = self._times.of(messages, timestamps)
        for index, _ in self._plans.by_version[version]:
            starts = windows_of(self._plans.all[index]).start_of(times)
            self._by_aggregate[index][account] += int(self._scope.has(starts).sum())

    def books(self, index: int, of_windows: Books, *, deleted_rejects: int, are_rejects_even: bool) -> Books:
        """Complete books that have only the records in windows.

        Of all rejects that the input requires, Kafka may have deleted some. The others may be even with those found.
        """
        for version, account in [*self._unread]:
            self._read_rejects(version, account)
        numbers = self._by_aggregate[index]
        deleted = max(0, min(numbers["expected"] - numbers["found"], deleted_rejects))
        # A reject may lack the value, and so the event time, of its record. The input tells that better.
        found = numbers["expected"] - deleted if are_rejects_even else numbers["found"]
        uncounted = numbers["filtered"] + numbers["expected"] + numbers["duplicates"]
        return replace(
            of_windows,
            records_in=of_windows.records_in + uncounted - numbers["more"],
            more_events=numbers["more"],
            filtered=numbers["filtered"],
            rejected=found + numbers["before_cut"],
            duplicates=numbers["duplicates"],
            before_cut=of_windows.before_cut + numbers["before_cut"],
            outputs_deleted=of_windows.outputs_deleted + deleted,
        )

    def flows(self, of_all: IngestBooks) -> IngestBooks:
        """The books of inline deduplication, for the pathways of those of all records."""
        flows = {}
        for pathway in of_all.pathways:
            numbers = self._by_pathway[pathway]
            flows[pathway] = Flow(raw_in=numbers.total(), **numbers)
        return replace(of_all, pathways=flows)
