"""Merge results and corrections, and compare them with the tables of a view.

The audit of the jobs holds results and corrections against the input. So both together hold a view against the input.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from itertools import islice
from tempfile import TemporaryFile
from typing import TYPE_CHECKING, Any

from surecount._util import clock
from surecount._util.garbage import rare_garbage_collection
from surecount.audit.books.differences import Difference, most_named
from surecount.audit.books.report import Report, ViewBooks
from surecount.audit.proofs.view.books import (
    Adjusted,
    Books,
    against_adjustments,
    against_topics,
    against_windows,
    reason_of,
    without,
)
from surecount.audit.proofs.view.digests import Numbers, RowKey
from surecount.audit.proofs.view.merged_rows import MergedRows
from surecount.audit.proofs.view.published import PublishedTables, compare_published
from surecount.audit.proofs.view.row_keys import ALL_KEYS, CORRECTIONS, ID, WINDOWS, rows_of
from surecount.audit.records.times import stored_time
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import Evidence, first_appended
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from confluent_kafka import Message

    from surecount.model.config import Pipeline


@dataclass(frozen=True)
class Missing:
    """Offsets that the view says it does not have. ``is_before_start`` if Kafka had deleted them when it began."""

    topic_partition: TopicPartition
    first_offset: int
    last_offset: int
    reason: str
    is_before_start: bool


@dataclass(frozen=True)
class Contents:
    """What a database has at one moment.

    - ``positions``: the next offset of each partition.
    - ``kept_since``: by aggregate, the time by which its deleted windows have ended.
    - ``rows``: all rows of all aggregates, to be read once.
    - ``books``: the rows of ``_books``; None if they are not to be compared. ``adjusted``: more of their columns.
    - ``unshown``: by aggregate, the records in ``_books`` less those in windows, because of adjustments.
    - ``rounded_until``: the offsets up to which a view of an earlier release has read the partitions.
    - ``published``: reads the tables again that a topic has to equal.
    """

    store: str
    database: str
    positions: Mapping[TopicPartition, int]
    missing: Sequence[Missing]
    kept_since: Mapping[str, str]
    rows: Iterable[tuple[RowKey, Numbers]]
    books: Books | None = None
    adjusted: Adjusted = field(default_factory=dict)
    unshown: Mapping[str, int] = field(default_factory=dict)
    rounded_until: Mapping[TopicPartition, int] = field(default_factory=dict)
    published: Callable[[], Iterable[PublishedTables]] = tuple

    def has_read_before(self, topic_partition: TopicPartition, offset: int) -> bool:
        """Whether the view has taken any offset of a partition before this one."""
        end = min(offset, self.positions.get(topic_partition, 0))
        gaps = (one for one in self.missing if one.topic_partition == topic_partition)
        return end > sum(max(0, min(end, one.last_offset + 1) - one.first_offset) for one in gaps)


@dataclass
class _Reading:
    """What one reading of a database and the topics has found, besides rows.

    - ``since``: the time after which both are complete. Of windows that start by then, Kafka may lack outputs.
    - ``starts``: the first offset that Kafka has of each partition.
    - ``booked``: the source records in the results and corrections that were read. ``adjusted``: in adjustments.
    - ``counts``: the source records in the database's windows, by aggregate.
    """

    contents: Contents
    since: str
    starts: Mapping[TopicPartition, int]
    booked: Counter[tuple[TopicPartition, str]] = field(default_factory=Counter)
    counts: Counter[str] = field(default_factory=Counter)
    adjusted: dict[tuple[TopicPartition, str], tuple[int, int]] = field(default_factory=dict)

    def book_adjustment(self, at: tuple[TopicPartition, str], entry: str, count: int) -> None:
        """Add the count of an adjustment of a journal entry."""
        adjusted, voided = self.adjusted.get(at, (0, 0))
        self.adjusted[at] = adjusted + count, voided - (count if entry.startswith("void-") else 0)


Open = Callable[[], AbstractContextManager[Contents]]
"""Opens a database. Each call sees its contents at that moment."""


class TableAudit:
    """Compares databases with the results and corrections of a pipeline. ``timeout_s`` limits each wait for records.

    With a ``scope``, it compares only its windows, and not the books.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        evidence: Evidence,
        *,
        timeout_s: float,
        on_progress: OnProgress | None = None,
        scope: Scope | None = None,
    ) -> None:
        self._scope = scope
        self._pipeline, self._evidence, self._log = pipeline, evidence, KafkaLog(pipeline.kafka, timeout_s=timeout_s)
        self._on_progress = on_progress

    def report(self, opened: Open) -> Report:
        """Compare a database with the records up to its own positions. Raises SurecountError."""
        began = clock.monotonic()
        with TemporaryFile() as file, rare_garbage_collection():
            rows = MergedRows(file, self._pipeline.spec().sets_kept_ms)
            reading = self._read(opened, rows)
            contents, differing = reading.contents, rows.differences()
            unlike = [_difference(contents.store, *one) for one in islice(differing, most_named())]
            more = sum(1 for _ in differing)
        others = [*(_missing(one) for one in contents.missing if not one.is_before_start), *self._check_books(reading)]
        published = compare_published(self._pipeline.kafka, contents.published)
        others += published.differences
        count = len(others) + len(unlike) + more
        books = ViewBooks(
            contents.store,
            contents.database,
            rows.compared,
            reading.since,
            count,
            rows.uncompared,
            published.uncompared.total(),
        )
        return Report(
            pipeline=self._pipeline.name, books=(), differences=(*unlike, *others[: most_named()]),
            difference_count=count, rejected_by_reason={}, notes=published.notes(), seconds=clock.monotonic() - began,
            views=(books,),
        )  # fmt: skip

    def _read(self, opened: Open, rows: MergedRows) -> _Reading:
        """Read a database, then the results and corrections that it should have."""
        starts, since = self._kept()
        corrections, scope = self._pipeline.topics.corrections, self._scope
        first, after = (stored_time(scope.begin), stored_time(scope.end)) if scope else ("", "~")

        def is_old(row_key: RowKey) -> bool:
            return str(row_key[-2]) <= since

        def is_wanted(row_key: RowKey) -> bool:
            is_kept = str(row_key[-1]) > contents.kept_since.get(str(row_key[1]), "")
            return is_kept and first <= str(row_key[-2]) < after

        if since:
            rows.old = is_old
        with opened() as contents:
            whole_since = max([since, *contents.kept_since.values()])
            reading = _Reading(contents, whole_since, starts, counts=Counter(contents.unshown))
            for row_key, numbers in contents.rows:
                if row_key[0] == ALL_KEYS:
                    reading.counts[str(row_key[1])] += int(numbers["count"] or 0)
                if not is_wanted(row_key):
                    continue
                is_deleted = row_key[0] == CORRECTIONS and is_old(row_key)
                if not (is_deleted and int(row_key[3] or 0) < starts.get((corrections, int(row_key[2] or 0)), 0)):
                    rows.add_found(row_key, numbers)
                else:
                    rows.add_deleted((WINDOWS, row_key[1], *row_key[4:]))
        for at, message in self._records(starts, contents):
            is_rounded = (offset := offset_of(message)) < contents.rounded_until.get(at, 0)
            for row_key, numbers in rows_of(at[1], offset, message.value(), is_rounded=is_rounded):
                if row_key[0] == ALL_KEYS:
                    reading.booked[at, str(row_key[1])] += int(numbers["count"] or 0)
                elif ID in numbers:
                    reading.book_adjustment((at, str(row_key[1])), str(numbers[ID]), int(numbers["count"] or 0))
                if is_wanted(row_key):
                    rows.add_expected(row_key, numbers)
        return reading

    def _check_books(self, reading: _Reading) -> list[Difference]:
        """Count the rejects, too, and compare the books with all three topics."""
        contents, rejects = reading.contents, self._pipeline.topics.rejects
        if contents.books is None or self._scope is not None:
            return []
        starts = {at: begin for at, (begin, _) in topics.offsets(self._pipeline.kafka, [rejects]).items()}
        expected = reading.booked.copy()
        for at, message in self._records(starts, contents):
            headers: Any = message.headers() or ()
            expected[at, reason_of(headers)] += 1
        starts |= reading.starts
        # The view may also have read topics that the pipeline had under other names.
        cut = {at for at, end in contents.positions.items() if contents.has_read_before(at, starts.get(at, end))}
        ordinary = without(contents.books, contents.adjusted), without(expected, reading.adjusted)
        differences = list(against_topics(contents.store, *ordinary, cut))
        differences += against_adjustments(contents.store, contents.adjusted, reading.adjusted, cut)
        is_renamed = not contents.positions.keys() <= starts.keys()
        if cut & reading.starts.keys() and not is_renamed:
            # The books also have the records of deleted windows.
            expiring = contents.kept_since.keys()
            booked = {at: n for at, n in contents.books.items() if at[0][0] != rejects and at[1] not in expiring}
            counts = Counter({name: n for name, n in reading.counts.items() if name not in expiring})
            differences += against_windows(contents.store, booked, counts)
        return differences

    def _kept(self) -> tuple[dict[TopicPartition, int], str]:
        """The first offset of each partition, and up to which start windows may have lost records to retention."""
        names = [self._pipeline.topics.results, self._pipeline.topics.corrections]
        ranges = topics.offsets(self._pipeline.kafka, names)
        cut = Cut({}, ranges, quiet=True, notes=(), at_ms=clock.now_ms())
        if self._scope is not None:
            cut = self._scope.narrowed(self._pipeline, cut, self._log, self._log)
        deleted_ms = max(first_appended(cut, self._log.reader).values(), default=NEVER)
        return {at: begin for at, (begin, _) in cut.outputs.items()}, stored_time(self._evidence.latest(deleted_ms))

    def _records(
        self, starts: Mapping[TopicPartition, int], contents: Contents
    ) -> Iterator[tuple[TopicPartition, Message]]:
        """The records from ``starts`` up to a view's positions. Those that it says it does not have are left out."""
        ranges = {at: (starts[at], max(starts[at], end)) for at, end in contents.positions.items() if at in starts}
        for runs in self._log.scan(ranges, self._on_progress or (lambda *_: None)):
            for run in runs:
                gaps = [one for one in contents.missing if one.topic_partition == run.topic_partition]
                for message in run.messages:
                    offset = offset_of(message)
                    if not any(one.first_offset <= offset <= one.last_offset for one in gaps):
                        yield run.topic_partition, message


def _difference(store: str, row_key: RowKey, expected: Numbers, found: Numbers) -> Difference:
    """A difference between a table and the topics."""
    table, aggregate, *fields, start, end = row_key

    def shown(numbers: Mapping[str, Any], others: Mapping[str, Any]) -> str:
        if "count" in others and not numbers:
            return "nothing"
        texts = {name: repr(one)[:100] if isinstance(one, str) else one for name, one in numbers.items()}
        lacking = [f"no {name}" for name in sorted(others.keys() - numbers.keys())]
        return ", ".join([*(f"{name} {text}" for name, text in sorted(texts.items())), *lacking])

    in_store = f"{shown(found, expected)} in its {table} up to {end}"
    detail = f"the {store} store has {in_store}, but Kafka has {shown(expected, found)}"
    key = {str(name): value for name, value in zip(fields[::2], fields[1::2], strict=False)} if fields else None
    return Difference("view_differs", detail, aggregate=str(aggregate), start=str(start), key=key)


def _missing(one: Missing) -> Difference:
    (topic, partition), first, last = one.topic_partition, one.first_offset, one.last_offset
    span = f"offset {first} is" if last == first else f"offsets {first} to {last} are"
    return Difference("view_missing", f"{span} not in the view: {one.reason}", f"{topic}-{partition}@{first}")
