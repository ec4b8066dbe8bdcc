"""Add up results and corrections, and compare the sums with the tables of a view.

The audit of the jobs holds results and corrections against the input. So both together hold a view against the input.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from surecount.audit.books.differences import NAMED, Difference
from surecount.audit.books.report import Report, ViewBooks
from surecount.audit.offsets.consistent_cut import Cut
from surecount.audit.offsets.read_ranges import Progress, first_appended
from surecount.audit.offsets.retention import Evidence
from surecount.audit.records.times import FOREVER, NEVER
from surecount.audit.view.digests import Digests, Numbers, RowKey, Totals
from surecount.audit.view.row_keys import rows_of, stored_time
from surecount.garbage import rare_garbage_collection
from surecount.kafka import topics
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import Ranges, TopicReader, offset_of

if TYPE_CHECKING:
    from surecount.config import Pipeline

_MAX_PARTS = 64
"""How many parts the second reading looks at. Each has a 4,096th of all rows."""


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
    - ``kept_since``: windows that ended by this time are deleted.
    - ``rows``: all rows of all aggregates, to be read once.
    """

    store: str
    database: str
    positions: Mapping[TopicPartition, int]
    missing: Sequence[Missing]
    kept_since: str
    rows: Iterable[tuple[RowKey, Numbers]]


Open = Callable[[], AbstractContextManager[Contents]]
"""Opens a database. Each call sees its contents at that moment."""
Take = Callable[[RowKey, Numbers], None]


class TableAudit:
    """Compares databases with the results and corrections of a pipeline. ``timeout_s`` limits each wait for records."""

    def __init__(
        self, pipeline: Pipeline, evidence: Evidence, *, timeout_s: float, on_progress: Progress | None = None
    ) -> None:
        self._pipeline, self._evidence, self._timeout_s = pipeline, evidence, timeout_s
        self._on_progress = on_progress

    def report(self, opened: Open) -> Report:
        """Compare a database with the records up to its own positions. Raises SurecountError."""
        began = time.monotonic()
        expected, found = Digests(), Digests()
        contents, since = self._read(opened, found.add, expected.add)
        uneven = expected.uneven(found)
        listed = self._look_at(opened, frozenset(uneven[:_MAX_PARTS])) if uneven else []
        missing = [_missing(one) for one in contents.missing if not one.is_before_start]
        count = len(missing) + max(len(listed), bool(uneven)) + len(uneven[_MAX_PARTS:])
        books = ViewBooks(contents.store, contents.database, found.added, since, count)
        return Report(
            pipeline=self._pipeline.name, books=(), differences=(*listed[:NAMED], *missing[:NAMED]),
            difference_count=count, rejected_by_reason={}, notes=(), seconds=time.monotonic() - began, views=(books,),
        )  # fmt: skip

    def _look_at(self, opened: Open, parts: frozenset[int]) -> list[Difference]:
        """Compare the rows of some parts one by one."""
        expected, found = Totals(parts), Totals(parts)
        contents, _ = self._read(opened, found.add, expected.add)
        return [_difference(contents.store, *one) for one in expected.differences(found)]

    def _read(self, opened: Open, take_row: Take, take_record: Take) -> tuple[Contents, str]:
        """Read a database, then the records that it should have.

        Returns its contents, and the time after which both are complete: only windows that end later are taken.
        """
        starts, since = self._kept()
        with rare_garbage_collection():
            with opened() as contents:
                since = max(since, contents.kept_since)
                for row_key, numbers in contents.rows:
                    if row_key[-1] > since:  # type: ignore[operator]
                        take_row(row_key, numbers)
            ranges = {at: (starts[at], max(starts[at], end)) for at, end in contents.positions.items() if at in starts}
            for row_key, numbers in self._records(ranges, contents.missing):
                if row_key[-1] > since:  # type: ignore[operator]
                    take_record(row_key, numbers)
        return contents, since

    def _kept(self) -> tuple[dict[TopicPartition, int], str]:
        """The first offset of each partition, and up to which end windows may have lost records to retention."""
        names = [self._pipeline.topics.results, self._pipeline.topics.corrections]
        ranges = topics.offsets(self._pipeline.kafka, names)
        cut = Cut({}, ranges, quiet=True, notes=(), at_ms=time.time_ns() // 1_000_000)
        deleted_ms = max(first_appended(cut, self._open).values(), default=NEVER)
        return {at: begin for at, (begin, _) in ranges.items()}, stored_time(self._evidence.latest(deleted_ms))

    def _records(self, ranges: Ranges, missing: Sequence[Missing]) -> Iterator[tuple[RowKey, Numbers]]:
        """What records add to each row. Those that the view says it does not have are left out."""
        total = sum(end - begin for begin, end in ranges.values())
        with self._open(ranges) as reader:
            while not reader.done:
                for run in reader.poll():
                    gaps = [one for one in missing if one.topic_partition == run.topic_partition]
                    for message in run.messages:
                        offset = offset_of(message)
                        if not any(one.first_offset <= offset <= one.last_offset for one in gaps):
                            yield from rows_of(run.topic_partition[1], offset, message.value())
                if self._on_progress is not None:
                    self._on_progress(reader.offsets_read, total)

    def _open(self, ranges: Ranges) -> TopicReader:
        return TopicReader(self._pipeline.kafka, ranges, spread_ms=FOREVER, timeout_s=self._timeout_s)


def _difference(store: str, row_key: RowKey, expected: Numbers, found: Numbers) -> Difference:
    """A difference between a table and the topics."""
    table, aggregate, *fields, start, end = row_key

    def shown(numbers: Numbers) -> str:
        return ", ".join(f"{name} {number}" for name, number in sorted(numbers.items())) or "nothing"

    detail = f"the {store} store has {shown(found)} in its {table} up to {end}, but Kafka has {shown(expected)}"
    key = {str(name): value for name, value in zip(fields[::2], fields[1::2], strict=False)} if fields else None
    return Difference("view_differs", detail, aggregate=str(aggregate), start=str(start), key=key)


def _missing(one: Missing) -> Difference:
    (topic, partition), first, last = one.topic_partition, one.first_offset, one.last_offset
    span = f"offset {first} is" if last == first else f"offsets {first} to {last} are"
    return Difference("view_missing", f"{span} not in the view: {one.reason}", f"{topic}-{partition}@{first}")
