"""Rules for a pipeline's topics: settings for new ones, and settings of existing ones that would lose data. Pure."""

from __future__ import annotations

import difflib
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from surecount._util.wording import plural
from surecount.cluster.kafka.settings import (
    AFTER,
    ANY_TIME_MS,
    BEFORE,
    BROKERS_DEFAULT,
    DIFFERENCE,
    HEADROOM_BYTES,
    KAFKA_MAX_MESSAGE_BYTES,
    LONGEST_TIME_MS,
    TIERS,
    TIME_LIMITS,
    Cluster,
    Topic,
)
from surecount.errors import SurecountError
from surecount.model.config import LARGEST_RECORD, Kafka, Pipeline
from surecount.model.config.sink import SMALLEST_LIMIT
from surecount.model.config.units import format_retention

SOURCE_MAX_MESSAGE_BYTES = 8 << 20
_SMALLEST_SEGMENT_BYTES = 1 << 20
_SENT_FILES_SEGMENT_MS = 4 * 3_600_000
_SENT_FILES_BYTES = 1 << 20
_FOREVER = "-1"
AHEAD_MS = 3_600_000
"""Kafka's default since 4.0 for how far a timestamp may be ahead of the broker's clock."""
_COMPACTED = {"message.timestamp.type": "LogAppendTime", "cleanup.policy": "compact", "segment.ms": "3600000"}
"""For running totals. Kafka does not compact the segment that it writes, so a new reader has to read all of that."""
APPLY = "surecount topics PIPELINE --apply"


def largest_batches(pipeline: Pipeline) -> dict[str, int]:
    """The largest batch in bytes that jobs could write to each output topic, if nothing restricted them."""
    # Kafka limits compressed batches. What a producer compressed well may be many times larger when a job writes it.
    largest = dict.fromkeys(output_names(pipeline), LARGEST_RECORD + HEADROOM_BYTES)
    if _keys_are_parts_of_values(pipeline):
        # A result holds its key twice, as record key and in the value.
        result = 2 * pipeline.source.max_value + HEADROOM_BYTES
        largest |= dict.fromkeys((pipeline.topics.results, pipeline.topics.corrections, *_running(pipeline)), result)
    return largest | dict.fromkeys(_dropped(pipeline), KAFKA_MAX_MESSAGE_BYTES)


def _keys_are_parts_of_values(pipeline: Pipeline) -> bool:
    """Whether no key of a result is much larger than ``source.max_value``."""
    for aggregate in pipeline.spec().aggregates:
        places = [one.place for one in aggregate.key if one.type == "string"]
        if len(set(places)) < len(places) or any(place.kind in ("key", "header") for place in places):
            return False
    # In Avro and Protobuf, a few bytes may stand for a long text, such as the symbol of an enum.
    return not pipeline.source.functions and pipeline.source.format not in ("avro", "protobuf")


def wanted_outputs(pipeline: Pipeline, cluster: Cluster, raw: Iterable[Topic]) -> list[Topic]:
    """The output topics with the settings to create them with, upstream first.

    Partitions and retention follow those of the ``raw`` topics, as far as they are known, and the pipeline's own.
    """
    raw = list(raw)
    partitions = max((topic.partitions for topic in raw), default=1)
    # Copies keep the timestamps of the raw records, so they need the same retention.
    kept = _kept_for(wanted_retention_ms(pipeline, cluster, raw))
    copy = {
        "message.timestamp.type": "CreateTime",
        AFTER: str(ANY_TIME_MS),
        BEFORE: str(ANY_TIME_MS),
        **kept,
        **_tiers(raw),
    }
    if cluster.default(f"log.{DIFFERENCE}", ANY_TIME_MS) < LONGEST_TIME_MS:
        copy[DIFFERENCE] = str(ANY_TIME_MS)
    # Jobs write records with their event time as timestamp. With CreateTime, retention would delete old ones on
    # arrival.
    stamped = {"message.timestamp.type": "LogAppendTime", **kept}
    # The replay topic is the only lasting evidence of what was replayed: committed offsets expire.
    replay = {**stamped, "retention.ms": _FOREVER}
    special = {**dict.fromkeys(_copies(pipeline), copy), **dict.fromkeys(_replay(pipeline), replay)}
    special |= dict.fromkeys(_running(pipeline), _COMPACTED)
    in_order = dict.fromkeys(_dropped(pipeline), 1)
    return [
        _topic(name, in_order.get(name, partitions), cluster, _capped(pipeline, largest), special.get(name, stamped))
        for name, largest in largest_batches(pipeline).items()
    ]


def wanted_retention_ms(pipeline: Pipeline, cluster: Cluster, raw: Iterable[Topic] = ()) -> int:
    """How long a new topic keeps its records: for ``topics.retention``, and as long as the ``raw`` topics.

    Without that setting, it is the pipeline's memory, or the broker's default if that is longer.
    """
    own_ms: int | None = pipeline.topics.retention
    if own_ms is None:
        own_ms = max(pipeline.memory, _default_retention_ms(cluster), key=_kept_ms)
    return max([own_ms, *(topic.retention_ms for topic in raw)], key=_kept_ms)


def _tiers(raw: Sequence[Topic]) -> dict[str, str]:
    """A copy is as large as its raw topics. If one of them is in tiered storage, the brokers' disks may not hold it."""
    tiered = next((topic.config for topic in raw if topic.config.get(TIERS[0]) == "true"), {})
    return {name: tiered[name] for name in TIERS if name in tiered}


def _default_retention_ms(cluster: Cluster) -> int:
    minutes = cluster.default("log.retention.minutes", cluster.default("log.retention.hours", 168) * 60)
    return cluster.default("log.retention.ms", minutes * 60_000)


def _kept_for(retention_ms: int) -> dict[str, str]:
    """The settings for a retention. A broker's limit by size would delete records earlier."""
    return {"retention.ms": str(retention_ms), "retention.bytes": _FOREVER}


def _capped(pipeline: Pipeline, size: int) -> int:
    return min(size, pipeline.sink.max_record or size)


def output_names(pipeline: Pipeline) -> list[str]:
    """The topics that the jobs and ``surecount rejects replay`` write."""
    return [*_copies(pipeline), *_replay(pipeline), *pipeline.topics.all, *_dropped(pipeline), *_running(pipeline)]


def _dropped(pipeline: Pipeline) -> list[str]:
    return [pipeline.dropped_topic] if pipeline.is_inline else []


def _running(pipeline: Pipeline) -> list[str]:
    return [pipeline.running_topic] if pipeline.has_running else []


def _replay(pipeline: Pipeline) -> list[str]:
    return [pipeline.topics.replay] if pipeline.deduplicates else []


def _copies(pipeline: Pipeline) -> list[str]:
    """The topics that hold copies of raw records, with their timestamps."""
    return [*pipeline.copies, *([pipeline.topics.duplicates] if pipeline.topics.duplicates else [])]


def wanted_raw(pipeline: Pipeline, names: Iterable[str], partitions: int, cluster: Cluster) -> list[Topic]:
    """The raw topics with the settings to create them with."""
    config = {"message.timestamp.type": "CreateTime", **_kept_for(wanted_retention_ms(pipeline, cluster))}
    if pipeline.source.event_time == "kafka":
        # Retention goes by timestamps, and these are event times here, possibly old ones.
        config["retention.ms"] = _FOREVER
    return [_topic(name, partitions, cluster, _capped(pipeline, SOURCE_MAX_MESSAGE_BYTES), config) for name in names]


def wanted_sent_files(pipeline: Pipeline, cluster: Cluster) -> Topic:
    """The topic of the notes of ``surecount send``, with the settings to create it with."""
    # Compaction leaves out the newest segment, in which a long input has a note for each second.
    config = {"cleanup.policy": "compact", "segment.ms": str(_SENT_FILES_SEGMENT_MS)}
    return _topic(pipeline.sent_files_topic, 1, cluster, _capped(pipeline, _SENT_FILES_BYTES), config)


def wanted_published(pipeline: Pipeline, name: str, partitions: int, cluster: Cluster) -> Topic:
    """A topic of ``aggregate.publish``, with the settings to create it with. A row is about as large as a result."""
    largest = largest_batches(pipeline)[pipeline.topics.results]
    return _topic(name, partitions, cluster, _capped(pipeline, largest), _COMPACTED)


def _topic(name: str, partitions: int, cluster: Cluster, max_bytes: int, own: Mapping[str, str]) -> Topic:
    config = {
        **own,
        "max.message.bytes": str(max_bytes),
        # Several records have the same key, and compaction would keep only the last of them.
        "cleanup.policy": own.get("cleanup.policy", "delete"),
        "unclean.leader.election.enable": "false",
    }
    if cluster.replicas != BROKERS_DEFAULT:
        config["min.insync.replicas"] = str(_in_sync(cluster.replicas, cluster))
    return Topic(name, partitions, cluster.replicas, config)


def _in_sync(replicas: int, cluster: Cluster) -> int:
    """The ``min.insync.replicas`` for a topic. Of three replicas or more, two acknowledge, and one may be down."""
    default = cluster.default("min.insync.replicas", 1)
    return max(2, min(default, replicas - 1)) if replicas >= 3 else min(default, replicas)


@dataclass(frozen=True)
class Fault:
    """A setting of an existing topic that would lose or refuse records.

    ``alter`` is the hint for people. The ``setting`` of the ``topic`` should have the ``value``. A fault that does not
    ``block`` is a risk, with which jobs start.
    """

    message: str
    alter: str
    topic: str = ""
    setting: str = ""
    value: str = ""
    blocks: bool = True


def _fault(topic: Topic, setting: str, value: object, why: str, *, blocks: bool = True) -> Fault:
    has = topic.config.get(setting, "the default")
    alter = f"`{APPLY}` sets {setting}={value} on {topic.name}"
    return Fault(f"topic {topic.name!r} has {setting}={has}{why}", alter, topic.name, setting, str(value), blocks)


def check_outputs(pipeline: Pipeline, cluster: Cluster, raw: Iterable[Topic]) -> None:
    """Raise SurecountError with all faults of the existing output topics that block a start."""
    if faults := [fault for fault in output_faults(pipeline, cluster, raw) if fault.blocks]:
        changes = "; ".join(f"{fault.setting}={fault.value} on {fault.topic}" for fault in faults)
        raise SurecountError(
            "\n".join(fault.message for fault in faults),
            f"`{APPLY}` sets, at {pipeline.kafka.bootstrap_servers}: {changes}",
        )


def output_faults(pipeline: Pipeline, cluster: Cluster, raw: Iterable[Topic]) -> list[Fault]:
    """The faults of the existing output topics. Their retention is held against the ``raw`` topics that are known."""
    raw = list(raw)
    # The clock of another cluster may be ahead, and its topics may be unknown.
    is_known = raw and not any(map(pipeline.is_relayed, pipeline.pathways))
    ahead_ms = max(topic.ahead_ms for topic in raw) if is_known else ANY_TIME_MS
    return [
        fault
        for wanted in wanted_outputs(pipeline, cluster, raw)
        if (topic := cluster.topics.get(wanted.name)) is not None
        for fault in (
            *_keeping_faults(topic, wanted, pipeline),
            *_size_faults(topic, wanted, pipeline),
            *_replica_faults(topic, cluster),
            *(_time_faults(topic, ahead_ms) if wanted.timestamp_type == "CreateTime" else ()),
            *_retention_faults(topic, wanted, pipeline, raw),
        )
    ]


def risks(topic: Topic) -> Iterator[Fault]:
    """What the doctor finds in any topic, and a setting corrects."""
    if topic.replicas >= 3 and topic.min_in_sync < 2:
        yield _fault(topic, "min.insync.replicas", 2, ": an acknowledged record may be on one broker", blocks=False)


def published_faults(topic: Topic, cluster: Cluster) -> Iterator[Fault]:
    """The faults of a topic of ``aggregate.publish``."""
    if topic.config.get("cleanup.policy", "compact") != "compact":
        yield _fault(topic, "cleanup.policy", "compact", ": retention would delete the totals of earlier windows")
    yield from _replica_faults(topic, cluster)
    yield from risks(topic)


def source_risks(pipeline: Pipeline, topic: Topic) -> Iterator[Fault]:
    """What the doctor finds in a raw topic, and a setting corrects."""
    yield from risks(topic)
    if "compact" in topic.config.get("cleanup.policy", ""):
        yield _fault(topic, "cleanup.policy", "delete", ": compaction deletes records unread", blocks=False)
    yield from short_of_retention(pipeline, topic)
    is_event_time = pipeline.source.event_time == "kafka"
    if is_event_time and topic.timestamp_type != "CreateTime":
        yield _fault(topic, "message.timestamp.type", "CreateTime", ": it replaces event times", blocks=False)
    if topic.ahead_ms > AHEAD_MS:
        yield _fault(topic, AFTER, AHEAD_MS, ": records from the future keep windows open", blocks=False)


_WHY_TIMESTAMPS = {
    "LogAppendTime": "jobs write records with their event time, so retention would delete old ones on arrival",
    "CreateTime": "the broker would replace the records' timestamps",
}


def _keeping_faults(topic: Topic, wanted: Topic, pipeline: Pipeline) -> Iterator[Fault]:
    if topic.timestamp_type != wanted.timestamp_type:
        why = _WHY_TIMESTAMPS[wanted.timestamp_type]
        yield _fault(topic, "message.timestamp.type", wanted.timestamp_type, f": {why}")
    if topic.name in _running(pipeline):
        if topic.config.get("cleanup.policy", "compact") != "compact":
            yield _fault(topic, "cleanup.policy", "compact", ": retention would delete the totals of quiet keys")
    elif "compact" in topic.config.get("cleanup.policy", ""):
        why = ": compaction keeps only the last record of a key, and removes aborted ones that a job must write again"
        yield _fault(topic, "cleanup.policy", "delete", why)


def _size_faults(topic: Topic, wanted: Topic, pipeline: Pipeline) -> Iterator[Fault]:
    limit = topic.max_message_bytes
    if pipeline.sink.max_record is not None and limit < wanted.max_message_bytes:
        limit = wanted.max_message_bytes
        why = f", but sink.max_record asks for {limit}: lower or remove that setting if the broker allows no more"
        yield _fault(topic, "max.message.bytes", limit, why)
    elif limit < min(SMALLEST_LIMIT, wanted.max_message_bytes):
        limit = KAFKA_MAX_MESSAGE_BYTES
        yield _fault(topic, "max.message.bytes", limit, f": jobs need at least {SMALLEST_LIMIT} bytes")
    # A producer splits a batch that is above max.message.bytes, but not one that is only above segment.bytes.
    if topic.segment_bytes < (needed := min(limit, largest_batches(pipeline)[topic.name])):
        why = f": records may need up to {needed} bytes, and one that does not fit stops the job"
        yield _fault(topic, "segment.bytes", max(needed, _SMALLEST_SEGMENT_BYTES), why)


def _replica_faults(topic: Topic, cluster: Cluster) -> Iterator[Fault]:
    if topic.min_in_sync > topic.replicas:
        why = f" but {plural(topic.replicas, 'replicas')}: brokers refuse every write"
        yield _fault(topic, "min.insync.replicas", _in_sync(topic.replicas, cluster), why)
    if topic.config.get("unclean.leader.election.enable") == "true":
        why = ": a replica that is behind may become leader, and acknowledged records are lost"
        yield _fault(topic, "unclean.leader.election.enable", "false", why)


def _time_faults(topic: Topic, raw_ahead_ms: int) -> Iterator[Fault]:
    """Faults of a topic with copies. The raw topics accept timestamps up to ``raw_ahead_ms`` in the future."""
    limits = {name: int(topic.config.get(name, ANY_TIME_MS)) for name in TIME_LIMITS}
    if max(limits[AFTER], limits[BEFORE]) < ANY_TIME_MS:
        del limits[DIFFERENCE]  # both replace it
    for name, limit in limits.items():
        if limit >= LONGEST_TIME_MS:
            continue
        why = ": copies keep their records' timestamps, and one that the broker refuses stops the job"
        if name == AFTER and limit >= raw_ahead_ms:
            yield _fault(topic, name, ANY_TIME_MS, f"{why}, if a raw topic has ever had a higher limit", blocks=False)
        else:
            yield _fault(topic, name, ANY_TIME_MS, why)


def short_of_retention(pipeline: Pipeline, topic: Topic, wanted_ms: int | None = None) -> Iterator[Fault]:
    """The settings by which a topic deletes records before ``topics.retention``. It should keep them ``wanted_ms``."""
    if (stated := pipeline.topics.retention) is None:
        return
    why = f', but topics.retention is "{format_retention(stated)}": old numbers cannot be explained or recounted'
    if _kept_ms(topic.retention_ms) < _kept_ms(stated):
        yield _fault(topic, "retention.ms", wanted_ms or stated, why, blocks=False)
    if topic.config.get("retention.bytes", _FOREVER) != _FOREVER:
        yield _fault(topic, "retention.bytes", _FOREVER, why, blocks=False)


def _short_of_window(pipeline: Pipeline, topic: Topic, wanted_ms: int) -> Iterator[Fault]:
    """Without ``topics.retention``, an existing output is raised only if a window outlives its records."""
    longest_ms = max(aggregate.windows.length_ms for aggregate in pipeline.aggregate)
    if pipeline.topics.retention is None and _kept_ms(topic.retention_ms) < longest_ms:
        why = ", less than the longest window: its first records are deleted before that window ends"
        yield _fault(topic, "retention.ms", wanted_ms, why, blocks=False)


def _retention_faults(topic: Topic, wanted: Topic, pipeline: Pipeline, raw: Sequence[Topic]) -> Iterator[Fault]:
    """No fault shortens a topic."""
    if topic.name in _running(pipeline):
        return
    wanted_ms = wanted.retention_ms
    is_short = any(_kept_ms(topic.retention_ms) < _kept_ms(source.retention_ms) for source in raw)
    if topic.name == pipeline.topics.replay:
        if raw and topic.retention_ms >= 0:
            why = f", but needs {_FOREVER}: `rejects replay` and `audit` read there what was replayed"
            yield _fault(topic, "retention.ms", _FOREVER, why)
    elif not is_short:
        yield from short_of_retention(pipeline, topic, wanted_ms)
        yield from _short_of_window(pipeline, topic, wanted_ms)
    elif wanted.timestamp_type == "CreateTime":
        why = (
            f", but the topic it is copied from has {max((one.retention_ms for one in raw), key=_kept_ms)}: copies "
            "keep their records' timestamps, so retention would delete old ones on arrival"
        )
        yield _fault(topic, "retention.ms", wanted_ms, why)
    else:
        why = (
            ", less than a source topic: a job that is down must be back within that time, and windows whose outputs "
            "are deleted cannot be explained or recounted"
        )
        yield _fault(topic, "retention.ms", wanted_ms, why, blocks=False)


def _kept_ms(retention_ms: int) -> float:
    return math.inf if retention_ms < 0 else retention_ms


def check_names(kafka: Kafka, wanted: Iterable[str], names: frozenset[str]) -> None:
    """Raise SurecountError if topics in ``wanted`` are not in ``names``, and suggest similar names."""
    visible = sorted(name for name in names if not name.startswith("__"))
    missing = [name for name in wanted if name not in names]
    if not missing:
        return
    lines = []
    for name in missing:
        near = ", ".join(difflib.get_close_matches(name, visible, n=3))
        lines.append(f"source topic {name!r} does not exist" + (f"; similar: {near}" if near else ""))
    there = ", ".join(visible[:10]) + (", …" if len(visible) > 10 else "") if visible else "none"
    raise SurecountError(
        "\n".join(lines),
        f"topics at {kafka.bootstrap_servers} (kafka.bootstrap_servers): {there}; "
        f"correct source.topics, create them with `{APPLY}`, or let `surecount generate` create and fill them",
    )
