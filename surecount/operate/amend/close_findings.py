"""Put what an audit has found into plain values and words, for the verdict and the statement of a period."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import starmap

from surecount._util.wording import plural
from surecount.answers.view.spans import local_time
from surecount.audit.books.copy_books import RETRY_MS, Cases, CopyBooks
from surecount.audit.books.report import Report
from surecount.engine.fields.times import to_rfc3339
from surecount.history.evidence.closing import Copies
from surecount.history.evidence.once import Interval, Search
from surecount.history.periods.bounds import Period, zone_of
from surecount.model.config import Pipeline


def summary_of(report: Report, pipeline: Pipeline) -> str:
    """The audit's verdict with its first differences, each window in the zone of its aggregate."""
    differences = []
    for difference in report.differences:
        start = difference.start
        with suppress(ValueError):  # it has no window, or a foreign record names none
            start = local_time(start, zone_of(pipeline, difference.aggregate))
        differences.append(replace(difference, start=start))
    return replace(report, differences=tuple(differences)).summary()


def lacking_aggregates(period: Period, report: Report) -> list[str]:
    """Those whose outputs lack records that the audit has counted. It excuses them after a deletion."""
    names = {aggregate.name for aggregate in period.aggregates}
    own = [books for books in report.books if books.aggregate in names]
    return [books.aggregate for books in own if books.outputs_deleted_windows and books.outputs_deleted]


def misses_rejects(report: Report) -> bool:
    """Whether a raw record may have had a reject that Kafka has deleted."""
    if report.ingest is not None and report.ingest.total.outputs_deleted:
        return True
    return any(books.outputs_deleted for books in report.books)


def with_other_counts(report: Report) -> set[str]:
    """The aggregates in which the audit counts other records than the outputs have. Other sums do not matter."""
    names = set()
    for difference in report.differences:
        expected, found = (amount.count if amount else 0 for amount in (difference.expected, difference.found))
        if expected != found:
            names.add(difference.aggregate)
    return names


def described_copies(copies: CopyBooks) -> Copies:
    """The ids that count twice, and the dropped copies that would have given other numbers."""
    counted_twice, differing = "", []
    for problem, cases in _copy_problems(copies):
        told = f"{problem}: {'; '.join(cases.examples)}"
        if cases is copies.counted_twice:
            counted_twice = told
        else:
            differing.append(told)
    search = Search(RETRY_MS, [*starmap(Interval, copies.lost)], [*starmap(Interval, copies.unsearched)])
    return Copies(
        counted_twice,
        differing,
        copies.recount_from,
        copies.has_deleted,
        bool(copies.to_void),
        copies.beyond_void,
        search,
    )


def notes_of_copies(copies: CopyBooks) -> list[str]:
    """The numbers in words, for the statement."""
    notes = [problem for problem, _ in _copy_problems(copies)]
    if not copies.is_complete:
        notes.append("not all copies were compared with the records that count, as Kafka may have deleted some")
    if copies.seen_from is not None:
        notes.append(f"the first records of retries were sought back to about {to_rfc3339(copies.seen_from)}")
    return notes


def _copy_problems(copies: CopyBooks) -> Iterator[tuple[str, Cases]]:
    for cases, what in (
        (copies.counted_twice, "ids count twice in the period"),
        (copies.other_values, "dropped copies differ in a key or an amount from the record that counts"),
        (copies.other_window, "dropped copies differ in their window from the record that counts"),
    ):
        if cases.count:
            yield plural(cases.count, what), cases
