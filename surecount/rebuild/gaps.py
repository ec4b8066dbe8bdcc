"""Find the raw records that a rebuild cannot count. Times are in ms since 1970."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from surecount import clock
from surecount.config import Kafka, Pipeline
from surecount.engine.spec import MAX_EVENT_TIME_MS, MIN_KAFKA_MS
from surecount.flink.run_ledger import Run
from surecount.history.deletions.retention import first_timestamps
from surecount.history.runs import Gap
from surecount.journal.log import Journal
from surecount.kafka import topics
from surecount.kafka.admin import Admin
from surecount.kafka.partition import TopicPartition, named
from surecount.kafka.rights import raw_topics


def raw_gaps(pipeline: Pipeline, journal: Journal, earlier: Sequence[Run], own: Sequence[Run]) -> list[Gap]:
    """Each gap, with the latest event time that it may concern. Raises SurecountError.

    ``earlier`` are the runs of the old generation, and ``own`` the first runs of the new one, if it has begun.
    """
    begins = {(topic, partition): low for run in own for topic, partition, low in run.begins}
    gaps = [gap for kafka, names in raw_topics(pipeline) for gap in _deleted(kafka, names, begins)]
    gaps += _unlisted(pipeline, journal, earlier)
    source = pipeline.source
    # The copy of a deleted event counts, and may be a little later than the event.
    margin_ms = source.max_ahead + source.out_of_orderness + (source.horizon if source.id_fields else 0)
    return [replace(gap, until=gap.until + margin_ms) for gap in gaps]


def _deleted(kafka: Kafka, names: Sequence[str], begins: dict[TopicPartition, int]) -> Iterator[Gap]:
    """What Kafka has deleted after the job had read it is no gap."""
    if not names:
        return
    for topic, config in sorted(Admin(kafka).configs(names).items()):
        if "compact" in config.get("cleanup.policy", ""):
            yield Gap(clock.now_ms(), f"{topic} is compacted, so any of its records may be deleted")
    trimmed = {at: both for at, both in topics.offsets(kafka, names).items() if begins.get(at, both[0])}
    firsts = first_timestamps(kafka, trimmed) if trimmed else {}
    for at, (low, _) in sorted(trimmed.items()):
        is_valid = MIN_KAFKA_MS <= firsts.get(at, -1) <= MAX_EVENT_TIME_MS
        why = f"Kafka has deleted the records of {named(at)} before offset {begins.get(at, low):,}"
        yield Gap(firsts[at] if is_valid else clock.now_ms(), why)


def _unlisted(pipeline: Pipeline, journal: Journal, earlier: Sequence[Run]) -> Iterator[Gap]:
    """The topics that earlier generations have counted, and that the file does not list."""
    listed = {topic for pathway in pipeline.pathways for topic in pathway.topics}
    last_read = {topic: entry.at for entry in journal.entries for topic in entry.cut.read}
    copies = re.compile(rf"{re.escape(pipeline.name)}\.(g[0-9]+\.)?pathway\..+")
    counted = {topic for topic in last_read if topic != pipeline.topics.replay and not copies.fullmatch(topic)}
    retired_ms: dict[str, int] = {}
    for run, later in zip(earlier, [*earlier[1:], None], strict=False):
        for pathway in run.pipeline().pathways:
            retired_ms |= dict.fromkeys(pathway.topics, later.started_ms if later else clock.now_ms())
    counted |= retired_ms.keys()
    existing = topics.existing(pipeline.kafka, sorted(counted - listed)) if counted - listed else []
    has_new_names = bool(counted) and not listed & counted  # a mirror may rename all topics
    for topic in sorted(counted - listed):
        if topic in existing or not has_new_names:
            yield Gap(retired_ms.get(topic, clock.now_ms()), f"{topic} was counted before, but is no source now")
