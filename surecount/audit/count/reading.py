"""Read ranges of offsets into a count."""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import closing
from dataclasses import replace
from typing import NamedTuple

from surecount._util.garbage import rare_garbage_collection
from surecount.audit.count.running_count import RunningCount
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.rejects import Reject
from surecount.audit.proofs.inline.screened import Screened
from surecount.audit.subtotals.choice import Piece, size
from surecount.audit.subtotals.collector import Collector
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.days import Day, stretches_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import Subtotal, within
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.log import OnProgress, Reader

OpenReader = Callable[[Ranges], Reader]

_BATCH = 5_000
"""Records are judged in batches of this size at least. Their columns fit into a processor's cache."""
_AGGREGATES_PER_BATCH = 3
_LARGE_RECORDS = 130_000
_LARGE_BYTES = 16 << 20
"""Each aggregate costs a fixed time in each batch. So batches grow with the aggregates, until they are so large."""


class Stored(NamedTuple):
    """Subtotals to use and to add to. In the ``skipped`` partitions, earlier records do no harm.

    If the ids are ``screened``, the files of its days are read without them.
    """

    subtotals: Subtotals
    skipped: Collection[TopicPartition]
    screened: Screened | None = None


class _Progress(NamedTuple):
    """How far the input is, as a reader would tell it."""

    offsets_read: int = 0
    clock: int | None = None
    done: bool = False


def read(
    count: RunningCount,
    sources: Ranges,
    outputs: Ranges,
    open_reader: OpenReader,
    now_ms: int,
    on_batch: OnProgress,
    stored: Stored | None = None,
) -> None:
    """Read input and outputs side by side, so that few windows are open at once. Both were written before ``now_ms``.

    Raises SurecountError if Kafka does not answer, or records are deleted.
    """
    outputs = _not_empty(outputs)
    total = size(_not_empty(sources)) + size(outputs)
    if not total:
        return
    steps = _input(count, sources, open_reader, stored)
    inputs = _Progress()
    with rare_garbage_collection(), closing(steps), open_reader(outputs) as written:
        while not (inputs.done and written.done):
            if input_is_next(inputs, written, count.spread_ms):
                inputs = next(steps, inputs._replace(done=True))
                count.pass_time(None if inputs.done else inputs.clock)
            else:
                clocks = count.take_outputs(batch_for(written, count.aggregates), now_ms)
                for topic_partition, clock_ms in clocks.items():
                    written.advance(topic_partition, clock_ms)
            on_batch(inputs.offsets_read + written.offsets_read, total)
    for topic_partition, (_, end) in (*_not_empty(sources).items(), *outputs.items()):
        count.skip(topic_partition, end)  # the last offsets may be of transaction markers


def _input(
    count: RunningCount, sources: Ranges, open_reader: OpenReader, stored: Stored | None
) -> Generator[_Progress]:
    """Give the input to a count: from files where they have it, else from Kafka. What is counted is kept."""
    if stored is None:
        yield from _counted(count, sources, open_reader, 0)
        return
    before = 0
    for stretch in stretches_of(stored.subtotals.pieces(sources, stored.skipped)):
        if _take_merged(count, stretch, stored.subtotals):
            before += size(stretch.ranges)
            yield _Progress(before, _clock_of(stretch.files[-1]))
            continue
        for piece in stretch.pieces:
            yield from _taken(count, piece, stored, open_reader, before)
            before += size(piece.ranges)


def _take_merged(count: RunningCount, stretch: Day, store: Subtotals) -> bool:
    """Take the sum of some files, if it is stored and will do."""
    subtotal = None if count.needs_ids else store.merged(stretch)
    if subtotal is None or not count.can_take(subtotal):
        return False
    _take_stored(count, subtotal, stretch, store)
    return True


def _taken(
    count: RunningCount, piece: Piece, stored: Stored, open_reader: OpenReader, before: int
) -> Iterator[_Progress]:
    ranges, file = piece
    store = stored.subtotals
    subtotal = store.read(file, with_ids=count.needs_ids) if file else None
    if file is None or subtotal is None:
        count.collector = Collector(store, count.inputs, {at: begin for at, (begin, _) in ranges.items()})
        try:
            yield from _counted(count, ranges, open_reader, before)
            count.collector.flush({at: end for at, (_, end) in ranges.items()})
        finally:
            count.collector = None
    elif count.can_take(subtotal):
        if size(ranges) < size(file.ranges):
            subtotal = within(subtotal, ranges)
            if stored.screened is not None:
                subtotal = replace(subtotal, duplicates=subtotal.duplicates - stored.screened.copies_before[file.name])
        _take_stored(count, subtotal, Day(0, [piece]), store)
        del subtotal
        yield _Progress(before + size(ranges), _clock_of(file))
    else:
        yield from _counted(count, ranges, open_reader, before)


def _take_stored(count: RunningCount, subtotal: Subtotal, stretch: Day, store: Subtotals) -> None:
    count.take_subtotal(subtotal)
    count.stored += sum(file.records for file in stretch.files if not store.is_written(file))
    for at, (_, end) in _not_empty(stretch.ranges).items():
        count.skip(at, end)


def _counted(count: RunningCount, ranges: Ranges, open_reader: OpenReader, before: int) -> Iterator[_Progress]:
    with open_reader(_not_empty(ranges)) as reader:
        while not reader.done:
            for topic_partition, clock_ms in count.take_input(batch_for(reader, count.aggregates)).items():
                reader.advance(topic_partition, clock_ms)
            yield _Progress(before + reader.offsets_read, None if reader.done else reader.clock)


def subtotals_of(
    ranges: Ranges, store: Subtotals | None, inputs: Inputs, open_reader: OpenReader
) -> Iterator[Subtotal]:
    """The subtotals of some ranges. What is not stored yet is counted, and kept."""
    for own, file in store.pieces(ranges) if store else [(ranges, None)]:
        if store and file and (subtotal := store.read(file, with_ids=True)):
            yield subtotal
            continue
        collector = store and Collector(store, inputs, {at: begin for at, (begin, _) in own.items()})
        for runs in batches(own, open_reader, inputs.aggregates):
            for counted in inputs.counted(runs):
                if collector:
                    collector.add(counted)
                yield counted.subtotal
        if collector:
            collector.flush({at: end for at, (_, end) in own.items()})


def batches(ranges: Ranges, open_reader: OpenReader, aggregates: int = 1) -> Iterator[list[Run]]:
    """The records of some ranges, in batches that are worth judging."""
    if ranges := _not_empty(ranges):
        with open_reader(ranges) as reader:
            while not reader.done:
                yield batch_for(reader, aggregates)


def _clock_of(file: File) -> int | None:
    """The end of a file's longest stretch of times. Shorter ones are of late or early events."""
    return max(reversed(file.times), key=lambda times: times[1] - times[0])[1] if file.times else None


def _not_empty(ranges: Ranges) -> Ranges:
    return {at: ends for at, ends in ranges.items() if ends[0] < ends[1]}


def batch_for(reader: Reader, aggregates: int) -> list[Run]:
    """Read a batch that is worth judging for so many aggregates."""
    return _batch(reader, min(_BATCH * (1 + aggregates // _AGGREGATES_PER_BATCH), _LARGE_RECORDS))


def read_given_up(given_up: Mapping[RecordId, Reject], open_reader: OpenReader, *counts: RunningCount) -> None:
    """Read the records that the job has failed on once more, and move them to the account of rejects.

    Their rejects cannot replace them: these lack a large value, and behind ingest the record's origin.
    """
    ranges: dict[TopicPartition, tuple[int, int]] = {}
    for topic, partition, offset in sorted(given_up):
        ranges[topic, partition] = ranges.get((topic, partition), (offset,))[0], offset + 1
    for runs in batches(ranges, open_reader):
        for count in counts:
            count.take_given_up(runs, given_up)


def _batch(reader: Reader, records: int) -> list[Run]:
    """Read a batch of records. It is empty if none are there yet."""
    runs: list[Run] = []
    count = n_bytes = 0
    while count < (records if n_bytes < _LARGE_BYTES else _BATCH) and not reader.done and (more := reader.poll()):
        runs += more
        count += sum(len(run.messages) for run in more)
        n_bytes += sum(run.size for run in more) if records > _BATCH else 0
    return runs


def input_is_next(sources: Reader | _Progress, outputs: Reader, spread_ms: int) -> bool:
    """Whether to read input next. It is read ahead of the outputs by the event time in which results follow."""
    if sources.done or outputs.done:
        return not sources.done
    ahead, behind = sources.clock, outputs.clock
    if ahead is None or behind is None:
        return ahead is None
    return ahead <= behind + spread_ms
