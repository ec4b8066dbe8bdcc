"""Tell from Kafka alone that results were aborted, and are not written again yet.

It is for those who cannot ask Flink. A checkpoint that has committed only some of its results makes a window look
closed, although rows are missing. It reads the last offsets of each partition, and misses what is before them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing

from confluent_kafka import Message

from surecount._util.waiting import WaitTimeoutError
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import SurecountError
from surecount.history.cuts.closed_until import Output, output_of
from surecount.history.log import KafkaLog
from surecount.history.partitions import Partitions
from surecount.model.config import Pipeline

_LAST_OFFSETS = 2_000
_SLOW_CHECKPOINT_S = 10.0

_Tails = Mapping[TopicPartition, Sequence[Message]]


class WaitingOutputError(SurecountError):
    """A job has output to write again. If it ``may_run``, it does that by itself."""

    def __init__(self, problem: str, *, may_run: bool) -> None:
        cure = "run `surecount start PIPELINE`, which writes it"
        if may_run:
            cure = f"the job writes it when it continues: see `surecount status`; if it has ended, {cure}"
        super().__init__(problem, f"{cure}; then try again", exit_code=1)


def aborted_results(pipeline: Pipeline) -> str:
    """The partitions whose last results are aborted, for people. Empty if there is none. Raises SurecountError."""
    partitions = [*map(named, _aborted_rows(pipeline))]
    return f"the last results in {', '.join(partitions)} are aborted" if partitions else ""


def first_waiting_end(pipeline: Pipeline) -> int | None:
    """The earliest end of a window with an aborted or uncommitted result, in ms since 1970. Raises SurecountError."""
    partitions = Partitions(pipeline.kafka, [pipeline.topics.results])
    stable, ends = partitions.stable(), partitions.ends()
    undecided = {at: (first, min(ends[at], first + _LAST_OFFSETS)) for at, first in stable.items() if first < ends[at]}
    rows = [row for records in _read(pipeline, undecided, "read_uncommitted").values() for row in _rows(records)]
    rows += [row for aborted in _aborted_rows(pipeline).values() for row in aborted]
    return min((row.end for row in rows), default=None)


def undecided_output(pipeline: Pipeline) -> str:
    """Say why a job may have results or corrections to commit or to write again. Empty if it has none.

    It waits as long as a job that runs takes to commit its open transactions. Raises SurecountError.
    """
    partitions = Partitions(pipeline.kafka, [pipeline.topics.results, pipeline.topics.corrections])
    patience_s = _SLOW_CHECKPOINT_S + 2 * pipeline.checkpoint.interval / 1000
    try:
        partitions.await_stable(partitions.ends(), patience_s, "the job's transactions")
    except WaitTimeoutError:
        return "a transaction in its outputs stays open"
    # The view itself waits for aborted results.
    ranges = _last_offsets(pipeline, pipeline.topics.corrections)
    committed = _read(pipeline, ranges, "read_committed")
    for partition, records in sorted(_read(pipeline, ranges, "read_uncommitted").items()):
        if any(_rows(_last_aborted(records, {*map(offset_of, committed[partition])}))):
            return f"the last corrections in {named(partition)} are aborted"
    return ""


def _aborted_rows(pipeline: Pipeline) -> dict[TopicPartition, set[Output]]:
    """The aborted results that are not written again yet, by partition."""
    ranges = _last_offsets(pipeline, pipeline.topics.results)
    committed = _read(pipeline, ranges, "read_committed")
    written = _read(pipeline, ranges, "read_uncommitted")
    # Only a later checkpoint can have written a result so long after another one.
    newest_ms = max((_written_ms(record) for records in committed.values() for record in records), default=0)
    outdated_ms = newest_ms - pipeline.sink.transaction_timeout
    waiting = {}
    for partition, records in written.items():
        aborted = _last_aborted(records, {*map(offset_of, committed[partition])})
        if rows := {*_rows([record for record in aborted if _written_ms(record) > outdated_ms])}:
            waiting[partition] = rows
    if not waiting:
        return {}
    # A job that reads its records again may find some of them late.
    corrections = _read(pipeline, _last_offsets(pipeline, pipeline.topics.corrections), "read_committed")
    corrected = {row for records in corrections.values() for row in _rows(records)}
    return {partition: rows - corrected for partition, rows in sorted(waiting.items()) if rows - corrected}


def _last_aborted(records: Sequence[Message], committed: set[int]) -> list[Message]:
    """The aborted records of a partition, unless a transaction has begun after their end, and has committed."""
    aborted: list[Message] = []
    has_ended, next_offset = False, 0
    for record in records:
        has_ended |= offset_of(record) > next_offset  # a marker has the offset between
        next_offset = offset_of(record) + 1
        if offset_of(record) not in committed:
            aborted.append(record)
            has_ended = False
        elif has_ended:
            aborted.clear()
    return aborted


def _rows(records: Sequence[Message]) -> Iterator[Output]:
    """The aggregate, the window and the key of each output."""
    return (output._replace(records=0) for output in map(output_of, records) if output is not None)


def _written_ms(record: Message) -> int:
    return record.timestamp()[1]


def _last_offsets(pipeline: Pipeline, topic: str) -> Ranges:
    partitions = Partitions(pipeline.kafka, [topic])
    begins = partitions.begins()
    return {at: (min(max(begins[at], end - _LAST_OFFSETS), end), end) for at, end in partitions.stable().items()}


def _read(pipeline: Pipeline, ranges: Ranges, isolation: str) -> _Tails:
    tails: defaultdict[TopicPartition, list[Message]] = defaultdict(list)
    with closing(KafkaLog(pipeline.kafka, settings={"isolation.level": isolation})) as log:
        for run in log.read(ranges):
            tails[run.topic_partition] += run.messages
    return tails
