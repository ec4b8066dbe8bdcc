"""Hold memories, the oldest first, against what Kafka has. One that remembers more is a gap. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.history.evidence.input.gaps import REBUILD_FIX, Gap
from surecount.history.evidence.input.memories import Memory, in_order, latest_event_ms, of_run, recovered_ms
from surecount.model.config import Pipeline
from surecount.model.config.topic_patterns import matches
from surecount.model.refusals import TOPIC_MADE_ANEW
from surecount.model.spec import MAX_EVENT_TIME_MS


class Unlisted(NamedTuple):
    """A topic that no longer counts. ``last`` has it as a source, and ``successor`` is the first memory without it."""

    topic: str
    last: Memory
    successor: Memory | None


def recreated(memories: Sequence[Memory], topic_ids: Mapping[str, str]) -> Iterator[Gap]:
    """The topics that had other ids. A gap ends, and is accepted, with the first memory of the present topic."""
    for topic, present in sorted(topic_ids.items()):
        knowing = [memory for memory in memories if topic in memory.topic_ids]
        of_another = [number for number, memory in enumerate(knowing) if memory.topic_ids[topic] != present]
        if not of_another:
            continue
        last, *later = knowing[of_another[-1] :]
        why = f"{topic} was deleted and created again, so the records that {last.witness} knew are gone"
        gap = Gap(MAX_EVENT_TIME_MS, why, kind="topic_made_anew", where=topic)
        if later:
            gap = replace(gap, until=latest_event_ms(later[0].at_ms, last.max_ahead_ms), is_accepted=True)
        yield gap


def shortened(
    memories: Sequence[Memory], topic_ids: Mapping[str, str], ends: Mapping[TopicPartition, int]
) -> Iterator[Gap]:
    """The partitions that end before an offset that is remembered."""
    newest: dict[TopicPartition, Memory] = {}
    for memory in memories:
        for partition, offset in memory.offsets_in(topic_ids).items():
            if offset > ends.get(partition, offset):
                newest[partition] = memory
    for partition, memory in sorted(newest.items()):
        why = (
            f"{named(partition)} has lost its end: {memory.witness} knows the records before offset "
            f"{memory.offsets[partition]:,}, but it ends at {ends[partition]:,}"
        )
        until = latest_event_ms(memory.at_ms, memory.max_ahead_ms)
        gap = Gap(until, why, REBUILD_FIX, "written_again", f"{named(partition)}@{ends[partition]}")
        yield as_accepted(gap, memories, memory.at_ms)


def as_accepted(gap: Gap, memories: Sequence[Memory], since_ms: int) -> Gap:
    """Mark a loss of read records as accepted, if a run has accepted one since a time. The gap lasts until that run."""
    for memory in memories:
        if memory.at_ms >= since_ms and TOPIC_MADE_ANEW in memory.accepted:
            until = max(gap.until, latest_event_ms(memory.at_ms, memory.max_ahead_ms))
            return replace(gap, until=until, is_accepted=True)
    return gap


def unlisted(memories: Sequence[Memory], is_listed: Callable[[str], bool]) -> list[Unlisted]:
    """The topics that have counted, and that are no sources now."""
    known: dict[str, Unlisted] = {}
    for memory in memories:
        if memory.sources is None:
            continue
        for topic, so_far in known.items():
            if so_far.successor is None and topic not in memory.sources:
                known[topic] = so_far._replace(successor=memory)
        for topic in memory.sources:
            known[topic] = Unlisted(topic, memory, None)
    return [known[topic] for topic in sorted(known) if not is_listed(topic)]


def of_lineages(
    pipeline: Pipeline, reading: Sequence[Run], aggregate: Sequence[Run], topic_ids: Mapping[str, str]
) -> Iterator[Gap]:
    """The topics of the runs that a recount cannot read: recreated ones, and those that ``pipeline`` does not list."""
    for runs in (reading, aggregate):
        yield from recreated(in_order(map(of_run, runs), recovered_ms(runs)), topic_ids)
    listed = {*pipeline.ingested_topics, *(topic for pathway in pipeline.pathways for topic in pathway.topics)}
    for topic, last, successor in unlisted([*map(of_run, reading)], listed.__contains__):
        until = latest_event_ms(successor.at_ms if successor else MAX_EVENT_TIME_MS, last.max_ahead_ms)
        if matches(pipeline.source.topic_pattern, topic):
            yield Gap(until, f"{last.witness} has read {topic}, which is deleted or hidden", "", "unlisted", topic)
        else:
            why = f"{last.witness} has read {topic}, which the pipeline file no longer lists"
            yield Gap(until, why, "list it again, and run `surecount deploy`", "unlisted", topic)
