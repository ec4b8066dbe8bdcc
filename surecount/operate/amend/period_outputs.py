"""Make the rows of a period from the outputs in Kafka.

1. Corrections are read first, so that their cells are known.
2. A result of any other cell is its row. These are taken window by window, without parsing or sorting them.
3. The rest is sorted by cell, and merged.

Two results of one cell would be two rows. The audit of the period reports them, so no statement has them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from itertools import compress

from confluent_kafka import Message

from surecount._util.sorting import Sorted
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import Cut
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.outputs.parsing import parse
from surecount.history.periods.bounds import Period
from surecount.history.periods.plain_rows import PlainBlock, PlainRows
from surecount.history.periods.rows import Row
from surecount.model.config import Pipeline
from surecount.operate.amend.totals import (
    OutputRow,
    Written,
    by_spelled_window,
    grouped,
    in_spans,
    output_ranges,
    output_rows,
)

_RESULTS_AT_ONCE = 20_000


def read_rows(
    pipeline: Pipeline, period: Period, cut: Cut, on_progress: OnProgress, timeout_s: float
) -> Iterator[Row | PlainBlock]:
    """The rows up to a cut, in no order. Raises SurecountError."""
    if not period.spans:
        return
    ranges = output_ranges(pipeline, cut, period.spans)
    corrections = {at: ends for at, ends in ranges.items() if at[0] == pipeline.topics.corrections}
    results = {at: ends for at, ends in ranges.items() if at not in corrections}
    log = KafkaLog(pipeline.kafka, timeout_s=timeout_s)

    def batches(part: Ranges, before: int) -> Iterator[list[Message]]:
        batch: list[Message] = []
        for runs in log.scan(part, lambda read, _: on_progress(before + read, _size(ranges))):
            for run in runs:
                batch += run.messages
            if len(batch) >= _RESULTS_AT_ONCE:
                yield batch
                batch = []
        yield batch

    with Sorted[OutputRow]() as to_merge:
        outputs = PeriodOutputs(period, to_merge.extend)
        for messages in batches(corrections, 0):
            outputs.add_corrections(messages)
        for messages in batches(results, _size(corrections)):
            yield from outputs.plain_blocks(messages)
        yield from merged_rows(grouped(pipeline, to_merge))


class PeriodOutputs:
    """Takes all corrections of a period, and then its results. ``to_merge`` gets those that make no plain row."""

    def __init__(self, period: Period, to_merge: Callable[[Iterable[OutputRow]], object]) -> None:
        self._to_merge = to_merge
        self._is_wanted = in_spans(period.spans)
        self._plain = {aggregate.name: PlainRows(aggregate) for aggregate in period.aggregates}
        self._corrected: defaultdict[tuple[str, int, int], set[int]] = defaultdict(set)
        """By window, the hashes of the keys. Two keys with one hash are both merged, which does no harm."""

    def add_corrections(self, messages: Iterable[Message]) -> None:
        """Add corrections and adjustments."""
        rows = [row for row in output_rows(messages, is_correction=True) if self._is_wanted(row[0], row[1])]
        for row in rows:
            self._corrected[row[:3]].add(hash(row[3]))
        self._to_merge(rows)

    def plain_blocks(self, results: Iterable[Message]) -> Iterator[PlainBlock]:
        """The plain rows of some results."""
        for messages in by_spelled_window(results):
            aggregate, start, end, *_ = next(output_rows(messages, is_correction=False))
            if not self._is_wanted(aggregate, start):
                continue
            plain = self._plain[aggregate]
            if corrected := self._corrected.get((aggregate, start, end)):
                rows = output_rows(messages, is_correction=False)
                messages = self._only(messages, [hash(row[3]) not in corrected for row in rows])
            block = plain.block(start, end, _values(messages))
            if block is None:
                are_plain = [*map(plain.is_plain, _values(messages))]
                block = plain.block(start, end, _values(self._only(messages, are_plain)))
            if block is not None:
                yield block

    def _only(self, results: list[Message], are_kept: list[bool]) -> list[Message]:
        """Leave the other results to the merge."""
        others = (message for message, is_kept in zip(results, are_kept, strict=True) if not is_kept)
        self._to_merge(row for row in output_rows(others, is_correction=False) if self._is_wanted(row[0], row[1]))
        return [*compress(results, are_kept)]


def merged_rows(cells: Iterable[Written]) -> Iterator[Row]:
    """Merge the outputs of each cell, unless its window is open."""
    spelled = lru_cache(maxsize=4096)(to_rfc3339)
    for written in cells:
        aggregate, start, end, key = written.cell
        if not (merged := written.merged()).is_open:
            identity = {"aggregate": aggregate, "key": parse(key), "start": spelled(start), "end": spelled(end)}
            yield {**identity, "late": merged.late, **merged.total.members()}


def _values(messages: Iterable[Message]) -> list[bytes]:
    return [value or b"" for value in map(Message.value, messages)]


def _size(ranges: Ranges) -> int:
    return sum(end - begin for begin, end in ranges.values())
