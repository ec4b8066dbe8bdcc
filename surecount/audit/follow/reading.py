"""Read ranges of offsets into a recount."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from surecount.audit.follow.running_recount import RunningRecount
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.rejects import Reject
from surecount.garbage import rare_garbage_collection
from surecount.history.log import OnProgress, Reader
from surecount.kafka.alignment import Run
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import Ranges

OpenReader = Callable[[Ranges], Reader]

_BATCH = 5_000
"""Records are judged in batches of this size at least. Their columns fit into a processor's cache."""
_AGGREGATES_PER_BATCH = 8
_LARGE_BYTES = 16 << 20
"""Each aggregate costs a fixed time in each batch. So batches grow with the aggregates, until they are so large."""


def read(
    recount: RunningRecount,
    sources: Ranges,
    outputs: Ranges,
    open_reader: OpenReader,
    now_ms: int,
    on_batch: OnProgress,
) -> None:
    """Read input and outputs side by side, so that few windows are open at once. Both were written before ``now_ms``.

    Raises SurecountError if Kafka does not answer, or records are deleted.
    """
    sources, outputs = (
        {one: ends for one, ends in ranges.items() if ends[0] < ends[1]} for ranges in (sources, outputs)
    )
    if not (sources or outputs):
        return
    total = sum(end - begin for begin, end in (*sources.values(), *outputs.values()))
    records = _BATCH * (1 + recount.aggregates // _AGGREGATES_PER_BATCH)
    with rare_garbage_collection(), open_reader(sources) as inputs, open_reader(outputs) as written:
        while not (inputs.done and written.done):
            if input_is_next(inputs, written, recount.spread_ms):
                reader, clocks = inputs, recount.take_input(_batch(inputs, records))
            else:
                reader, clocks = written, recount.take_outputs(_batch(written, records), now_ms)
            for topic_partition, clock_ms in clocks.items():
                reader.advance(topic_partition, clock_ms)
            if reader is inputs and not inputs.done:
                recount.pass_time(inputs.clock)
            on_batch(inputs.offsets_read + written.offsets_read, total)
    for topic_partition, (_, end) in (*sources.items(), *outputs.items()):
        recount.skip(topic_partition, end)  # the last offsets may be of transaction markers


def read_given_up(given_up: Mapping[RecordId, Reject], open_reader: OpenReader, *recounts: RunningRecount) -> None:
    """Read the records that the job has failed on once more, and move them to the account of rejects.

    Their rejects cannot replace them: these lack a large value, and behind ingest the record's origin.
    """
    ranges: dict[TopicPartition, tuple[int, int]] = {}
    for topic, partition, offset in sorted(given_up):
        ranges[topic, partition] = ranges.get((topic, partition), (offset,))[0], offset + 1
    if not ranges:
        return
    with open_reader(ranges) as reader:
        while not reader.done:
            runs = _batch(reader, _BATCH)
            for recount in recounts:
                recount.take_given_up(runs, given_up)


def _batch(reader: Reader, records: int) -> list[Run]:
    """Read a batch of records. It is empty if none are there yet."""
    runs: list[Run] = []
    count = size = 0
    while count < (records if size < _LARGE_BYTES else _BATCH) and not reader.done and (more := reader.poll()):
        runs += more
        count += sum(len(run.messages) for run in more)
        size += sum(run.size for run in more) if records > _BATCH else 0
    return runs


def input_is_next(sources: Reader, outputs: Reader, spread_ms: int) -> bool:
    """Whether to read input next. It is read ahead of the outputs by the event time in which results follow."""
    if sources.done or outputs.done:
        return not sources.done
    ahead, behind = sources.clock, outputs.clock
    if ahead is None or behind is None:
        return ahead is None
    return ahead <= behind + spread_ms
