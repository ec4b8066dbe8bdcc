"""What the rejects topic tells a recount: which records the jobs have rejected, and which were sent again."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from hashlib import blake2b

from confluent_kafka import Message

from surecount._util.clock import now_ms
from surecount.cluster.kafka import consumer_groups
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.engine.fields import times
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject, committed_ranges, read, read_messages
from surecount.fates.rejects.replay_evidence import Evidence
from surecount.history.journal.entries import Origin
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.model.config import Pipeline
from surecount.model.headers import REPLAYED_HEADER
from surecount.model.spec import MAIN_PATHWAY

_Copy = tuple[int, int]
"""The offset and the Kafka timestamp of a record that was sent again."""


def rejects_in(pipeline: Pipeline, scope: Scope | None, on_progress: OnProgress) -> Iterator[Reject]:
    """The rejects that can be of the records in ``scope``. Nothing is read before the first is asked for."""
    yield from read(pipeline.kafka, _within(pipeline, committed_ranges(pipeline), scope), on_progress)


def rejects_of_jobs(pipeline: Pipeline, scope: Scope | None, on_progress: OnProgress) -> Iterator[Reject]:
    """The same without those of recounts, whose records a job may have counted."""
    return (reject for reject in rejects_in(pipeline, scope, on_progress) if reject.recount is None)


def replayed_originals(
    pipeline: Pipeline, raw: Ranges, on_progress: OnProgress, scope: Scope | None = None
) -> tuple[Origin, ...]:
    """Without deduplication, the rejected records that ``rejects replay`` has sent to their raw topic again.

    Any producer can set the header of such a copy. So it also has to have the key and the value of its original.
    """
    if pipeline.deduplicates:
        return ()
    ranges = committed_ranges(pipeline)
    may_be_replayed, rejects = _replays(pipeline, ranges), {}
    for reject in read(pipeline.kafka, _within(pipeline, ranges, scope), on_progress):
        if (position := _position(reject, raw)) and may_be_replayed(reject):
            rejects[reject.position.encode()] = position, _digest(reject.key, reject.value)
    gone = {partition: low for (_, partition), (low, _) in ranges.items() if low}
    firsts = {at: begin for at, (begin, _) in raw.items()} if gone else {}
    for (topic, partition, offset), _ in rejects.values():
        firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
    found, orphans = set[tuple[str, int, int]](), dict[TopicPartition, dict[bytes, list[_Copy]]]()
    for at, message in _records(pipeline, {at: (first, raw[at][1]) for at, first in firsts.items()}, on_progress):
        if (headers := message.headers()) and (name := dict(headers).get(REPLAYED_HEADER)):
            name, digest = name if isinstance(name, bytes) else name.encode(), _digest(message.key(), message.value())
            if name in rejects:
                position, its = rejects[name]
                if its == digest and position[:2] == at and position[2] < offset_of(message):
                    found.add(position)
            elif _is_deleted(name, gone):
                orphans.setdefault(at, {}).setdefault(digest, []).append((offset_of(message), message.timestamp()[1]))
    found |= _originals(pipeline, raw, orphans, found, on_progress)
    return tuple(Origin(MAIN_PATHWAY, *position) for position in sorted(found))


def _within(pipeline: Pipeline, rejects: Ranges, scope: Scope | None) -> Ranges:
    return rejects if scope is None else scope.ranges(pipeline, KafkaLog(pipeline.kafka), rejects)


def _originals(
    pipeline: Pipeline,
    raw: Ranges,
    copies: Mapping[TopicPartition, dict[bytes, list[_Copy]]],
    known: set[tuple[str, int, int]],
    on_progress: OnProgress,
) -> set[tuple[str, int, int]]:
    """For each copy whose reject is deleted, an earlier record that is equal. An invalid timestamp is not copied."""
    found = set()
    ranges = {at: (raw[at][0], max(some[-1][0] for some in of.values())) for at, of in copies.items()}
    for at, message in _records(pipeline, ranges, on_progress):
        offset, ms = offset_of(message), message.timestamp()[1]
        waiting = copies[at].get(_digest(message.key(), message.value()), [])
        fitting = (copy for copy in waiting if copy[0] > offset and (copy[1] == ms or not times.is_time(ms)))
        if (*at, offset) not in known and (copy := next(fitting, None)):
            waiting.remove(copy)
            found.add((*at, offset))
    return found


def _replays(pipeline: Pipeline, ranges: Ranges) -> Callable[[Reject], bool]:
    """A test for whether a reject may have been replayed. It saves reading the raw topics where none was."""
    evidence, committed = Evidence(pipeline, now_ms(), "skip"), dict[str, dict[TopicPartition, int]]()
    is_refused = False

    def may_be_replayed(reject: Reject) -> bool:
        nonlocal is_refused
        if is_refused:
            return True
        try:
            if reject.reason not in committed:
                group = pipeline.group_id(f"replay.{reject.reason}")
                committed[reject.reason] = consumer_groups.committed(pipeline.kafka, group, ranges)
            end = committed[reject.reason].get((pipeline.topics.rejects, reject.partition))
            return evidence.was_replayed(reject, reject.header("topic")) if end is None else reject.offset < end
        except SurecountError:  # this user may not ask; the raw topics have the answer
            is_refused = True
            return True

    return may_be_replayed


def _records(pipeline: Pipeline, ranges: Ranges, on_progress: OnProgress) -> Iterator[tuple[TopicPartition, Message]]:
    for messages in read_messages(pipeline.kafka, ranges, on_progress):
        at = str(messages[0].topic()), partition_of(messages[0])
        for message in messages:
            yield at, message


def _position(reject: Reject, raw: Ranges) -> tuple[str, int, int] | None:
    """Where the rejected record is, if it is in these ranges."""
    topic, partition, offset = reject.header("topic"), reject.number("partition"), reject.number("offset")
    if partition is None or offset is None or offset not in range(*raw.get((topic, partition), (0, 0))):
        return None
    return topic, partition, offset


def _is_deleted(position: bytes, lows: Mapping[int, int]) -> bool:
    partition, _, offset = position.partition(b"@")
    is_position = partition.isdigit() and offset.isdigit() and len(position) < 40
    return is_position and int(offset) < lows.get(int(partition), 0)


def _digest(key: bytes | None, value: bytes | None) -> bytes:
    return blake2b(b"%d %b%b" % (len(key or b""), key or b"", value or b""), digest_size=16).digest()
