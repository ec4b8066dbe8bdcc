"""Find the raw records that cannot be read a second time, by a recount or by a rebuild. Raises SurecountError."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from surecount._util import clock
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.rights import raw_topics
from surecount.history.deletions.event_time_limits import max_ahead_of_append_ms, timestamps_ahead_ms
from surecount.history.deletions.retention import first_timestamps
from surecount.history.evidence.input import compaction, cut_start, remembered, trimmed
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.memories import Memory, in_order, latest_event_ms, of_entry, of_run
from surecount.history.evidence.input.witnesses import Witnesses, ends_of, first_of_each
from surecount.history.log import Offsets
from surecount.history.versions import Moment
from surecount.model.config import Pipeline


class RecountGaps(NamedTuple):
    """A recount is refused up to the ``likely`` limits, and may lower no number up to the ``certain`` ones."""

    likely: tuple[Gap, ...]
    certain: tuple[Gap, ...]


def of_recount(witnesses: Witnesses, lows: Offsets) -> RecountGaps:
    """What a recount cannot read, if its raw partitions begin at the ``lows``."""
    pipeline, max_ahead_ms = witnesses.pipeline, witnesses.max_ahead_ms
    if pipeline.is_inline:  # a raw topic has the original of each replayed record
        lows = {at: low for at, low in lows.items() if at[0] != pipeline.topics.replay}
    likely = [*witnesses.compacted(pipeline), *witnesses.written_again()]
    certain = []
    if any(lows.values()):
        ahead = max_ahead_of_append_ms(pipeline, ())
        if ahead is not None:
            ahead += max_ahead_ms - pipeline.source.max_ahead
        configs = Admin(pipeline.kafka).configs({topic for topic, _ in lows})
        seen = _moments(witnesses.memories, witnesses.topic_ids)
        began_ms = dict.fromkeys(lows, witnesses.runs[0].started_ms if witnesses.runs else 0)
        for at, partition in trimmed.trimmed(pipeline.kafka, lows, configs, seen, began_ms).items():
            likely_ms, certain_ms = partition.limits(max_ahead_ms, pipeline.source.out_of_orderness, ahead)
            likely.append(trimmed.gap_of(at, lows[at], likely_ms))
            certain.append(trimmed.gap_of(at, lows[at], certain_ms))
    return RecountGaps(tuple(likely), tuple(certain))


def of_rebuild(old: Witnesses, new: Pipeline, earlier: Sequence[Run], begun: Sequence[Run]) -> list[Gap]:
    """What the generation ``new`` cannot count.

    ``earlier`` are the runs of all earlier generations. ``begun`` are the first runs of the new one, if it has any.
    """
    past = _past(old, new, earlier)
    # The clean topic and the copies of relays are made again. A lost replay has its original in a raw topic.
    listed = {topic for pathway in new.pathways for topic in pathway.topics}
    lost_ends = [gap for gap in (*old.written_again(), *old.behind_group()) if gap.topic in listed]
    gaps = [
        *_deleted(new, past, earlier, begun, max(old.max_ahead_ms, new.source.max_ahead)),
        *cut_start.gaps_of_copies(new),
        *old.compacted(new),
        *_compacted_elsewhere(new),
        *first_of_each([*lost_ends, *old.lacking_in_copies(listed)]),
        *_unlisted(new, past),
    ]
    # The copy of a deleted event counts, and may be a little later than the event.
    margin_ms = new.source.out_of_orderness + (new.source.horizon if new.source.id_fields else 0)
    latest_ms = latest_event_ms(clock.now_ms(), old.max_ahead_ms)
    gaps = [replace(gap, until=min(gap.until, latest_ms) + margin_ms) for gap in gaps]
    return [*gaps, *_lacked_before(old, new)]


def before_first_records(pipeline: Pipeline) -> int:
    """The likely limit of the event times that a mirror lacks if it began late. Its offsets do not show that."""
    firsts = [-1]
    for kafka, names in raw_topics(pipeline):
        if names:
            firsts += first_timestamps(kafka, topics.offsets(kafka, names)).values()
    margin_ms: int = pipeline.source.max_ahead + pipeline.source.out_of_orderness
    return min(max(firsts), clock.now_ms()) + margin_ms


def _past(old: Witnesses, new: Pipeline, earlier: Sequence[Run]) -> list[Memory]:
    """The memories of all earlier generations."""
    with_runs = {run.pipeline().generation for run in earlier}
    of_entries = [
        of_entry(entry, new, knows_sources=entry.generation not in with_runs)
        for entry in old.journal.with_cuts
        if entry.generation < new.generation
    ]
    return in_order([*map(of_run, earlier), *of_entries])


def _deleted(
    new: Pipeline, past: Sequence[Memory], earlier: Sequence[Run], begun: Sequence[Run], max_ahead_ms: int
) -> Iterator[Gap]:
    """What Kafka has deleted after the new generation had begun is no gap: its start has checked that."""
    begins = _begins(begun)
    first_begins = _begins(sorted(earlier, key=lambda run: -run.started_ms))
    began_ms = past[0].at_ms if past else 0
    for kafka, names in raw_topics(new):
        lows = {at: begins.get(at, low) for at, (low, _) in topics.offsets(kafka, names).items()} if names else {}
        if not any(lows.values()):
            continue
        configs = Admin(kafka).configs(names)
        seen = _moments(past, topics.ids_of(kafka, names)) if kafka == new.kafka else []
        # What was deleted before the pipeline began is older than the pipeline.
        since_ms = {at: began_ms for at, low in lows.items() if low > first_begins.get(at, 0)}
        for at, partition in sorted(trimmed.trimmed(kafka, lows, configs, seen, since_ms).items()):
            ahead = timestamps_ahead_ms([configs[at[0]]])
            ahead_of_append = None if ahead is None else ahead + max_ahead_ms
            yield trimmed.gap_of(at, lows[at], partition.rebuilt_limit(max_ahead_ms, ahead_of_append))


def _compacted_elsewhere(new: Pipeline) -> Iterator[Gap]:
    for pathway in filter(new.is_relayed, new.pathways):
        yield from map(compaction.gap_of, compaction.compacted(new.kafka_of(pathway), pathway.topics))


def _unlisted(new: Pipeline, past: Sequence[Memory]) -> Iterator[Gap]:
    """The topics that earlier generations have counted, and that the file does not list."""
    listed = {topic for pathway in new.pathways for topic in pathway.topics}
    relayed = re.compile(rf"{re.escape(new.name)}\.(g[0-9]+\.)?pathway\..+")
    unlisted = remembered.unlisted(past, lambda topic: topic in listed or relayed.fullmatch(topic) is not None)
    if not unlisted:
        return
    existing = topics.existing(new.kafka, [left.topic for left in unlisted])
    ends = ends_of(new.kafka, existing)
    seen = _moments(past, topics.ids_of(new.kafka, existing))
    counted = {topic for memory in past for topic in memory.sources or ()}
    has_new_names = not listed & counted  # a mirror may rename all topics
    for topic, last, successor in unlisted:
        if topic not in existing and has_new_names:
            continue
        retired_ms = successor.at_ms if successor else clock.now_ms()
        if own_ends := {at: end for at, end in ends.items() if at[0] == topic}:
            retired_ms = min([retired_ms, *(moment.at_ms for moment in seen if _has_read(moment, own_ends))])
        why = f"{topic} was counted before, but is no source now"
        yield Gap(latest_event_ms(retired_ms, last.max_ahead_ms), why, kind="unlisted", where=topic)


def _lacked_before(old: Witnesses, new: Pipeline) -> Iterator[Gap]:
    """What the last rebuild lacked is still missing, unless the raw topics are others now."""
    switch = old.journal.of_generation(old.pipeline.generation).switch
    if switch is None or switch.lacks_until is None:
        return
    direct = [topic for pathway in new.pathways if not new.is_relayed(pathway) for topic in pathway.topics]
    topic_ids = topics.ids_of(new.kafka, direct) if direct else {}
    if topic_ids and topic_ids.items() <= switch.cut.topic_ids.items():
        yield Gap(switch.lacks_until, f"{switch.id} lacked records of the same raw topics")


def _has_read(moment: Moment, ends: Offsets) -> bool:
    return all(moment.offsets.get(at, -1) >= end for at, end in ends.items())


def _begins(runs: Sequence[Run]) -> dict[TopicPartition, int]:
    """Where the partitions began at the start of the runs. The last run decides."""
    return {(topic, partition): low for run in runs for topic, partition, low in run.begins}


def _moments(past: Sequence[Memory], topic_ids: Mapping[str, str]) -> list[Moment]:
    return [Moment(memory.at_ms, memory.offsets_in(topic_ids)) for memory in past]
