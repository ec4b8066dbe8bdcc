"""Up to which time Kafka and the job may have forgotten an event. A replay cannot check such an event for copies."""

from __future__ import annotations

from contextlib import closing

from surecount._util import clock
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.deletions.event_time_limits import timestamps_ahead_ms
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence.input.trimmed import trimmed
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER, NEVER


def deleted_until_ms(pipeline: Pipeline, topic: str, kept: Ranges, history: History) -> int:
    """The Kafka timestamp up to which a topic that has ``kept`` some ranges may have lost records."""
    lows = {at: low for at, (low, _) in kept.items() if low}
    if not lows:
        return NEVER
    if topic == pipeline.topics.replay:  # it is sparse, so its first record tells little
        with closing(KafkaLog(pipeline.kafka)) as log:
            return deleted_from(pipeline, log, kept, Journal(), history).until
    configs = Admin(pipeline.kafka).configs({topic})
    ahead_ms = timestamps_ahead_ms([configs[topic]])
    partitions = trimmed(pipeline.kafka, lows, configs, seen=(), began_ms={}).values()
    if any(partition.first is None for partition in partitions):
        return FOREVER
    return max(partition.rebuilt_limit(0, ahead_ms) for partition in partitions)


def remembered_from_ms(pipeline: Pipeline, history: History) -> int:
    """The event time from which on the job has kept all ids, and so drops a copy by itself.

    A longer ``remember`` brings no id back. So each earlier configuration counts, as of the time when it was replaced.
    """
    now_ms = clock.now_ms()
    versions = history.get(pipeline.reading_job.short_name, NO_PAST).versions
    if not versions or not all(version.is_recorded for version in versions):
        return int(now_ms + pipeline.source.max_ahead - pipeline.source.horizon)
    ends_ms = [*(version.began_ms or now_ms for version in versions[1:]), now_ms]
    limits: list[int] = []
    for version, end_ms in zip(versions, ends_ms, strict=True):
        source = version.pipeline.source
        limits.append(end_ms + source.max_ahead - (source.remember or source.horizon))
    return max(limits)
