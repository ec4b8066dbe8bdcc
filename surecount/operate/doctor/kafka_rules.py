"""Rules about brokers and topics."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import wraps

from surecount._util.wording import plural
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.rights import principal, written_by
from surecount.cluster.kafka.settings import HEADROOM_BYTES, Cluster, Topic
from surecount.cluster.kafka.topic_rules import AHEAD_MS, APPLY, largest_batches, output_faults, output_names
from surecount.errors import SurecountError
from surecount.model.config import format_duration
from surecount.model.refusals import COMPACTED_SOURCE, kind_of_start
from surecount.operate.doctor import certificates
from surecount.operate.doctor.facts import Facts, Hidden, KafkaFacts, Unknown, UnknownFactError, require
from surecount.operate.doctor.findings import Finding, Rule, unchecked
from surecount.operate.doctor.formatting import first_few, rough_duration, topic_partitions

TRANSACTION_STATE = "__transaction_state"
CONSUMER_OFFSETS = "__consumer_offsets"
INTERNAL = (TRANSACTION_STATE, CONSUMER_OFFSETS)

ENOUGH_BROKERS = 3


ANY_AHEAD_MS = 86_400_000
"""A higher limit is as good as none. Before Kafka 4.0 the default was 292 million years."""

# The broker settings with the replication factor and min.insync.replicas of internal topics.
_INTERNAL_SETTINGS = {
    TRANSACTION_STATE: ("transaction.state.log.replication.factor", "transaction.state.log.min.isr"),
    CONSUMER_OFFSETS: ("offsets.topic.replication.factor", "min.insync.replicas"),
}


def per_cluster(rule: Callable[[Facts, str, KafkaFacts], Iterator[Finding]]) -> Rule[Facts]:
    """Apply a rule to each cluster. A fact that is unknown for one cluster does not affect the others."""

    @wraps(rule)
    def asked(facts: Facts) -> Iterator[Finding]:
        for cluster, kafka in facts.clusters.items():
            try:
                yield from rule(facts, cluster, require(kafka))
            except UnknownFactError as error:
                yield unchecked(error.fact, cluster)

    return asked


def transaction_max_timeout(facts: Facts) -> Iterator[Finding]:
    """The sinks' transactions last until the next checkpoint, and the brokers allow their timeout."""
    asked, interval = facts.pipeline.sink.transaction_timeout, facts.pipeline.checkpoint.interval
    wanted = f"sink.transaction_timeout is {format_duration(asked)}"
    if interval >= asked:
        yield Finding(
            "fail",
            f"{wanted}, and checkpoint.interval is {format_duration(interval)}: brokers abort transactions before "
            "their commit",
            "lower checkpoint.interval, or raise sink.transaction_timeout",
        )
    limits = {
        broker: int(settings["transaction.max.timeout.ms"])
        for broker, settings in require(require(facts.kafka).settings).items()
        if "transaction.max.timeout.ms" in settings
    }
    if not limits:
        yield unchecked(Hidden("the brokers do not report their transaction.max.timeout.ms"))
        return
    if low := {broker: limit for broker, limit in limits.items() if limit < asked}:
        allowed = ", ".join(f"broker {broker} allows {format_duration(limit)}" for broker, limit in low.items())
        yield Finding("fail", f"{wanted}, and {allowed}")
    else:
        yield Finding("ok", f"{wanted}, and the brokers allow {format_duration(min(limits.values()))}")


def request_size(facts: Facts) -> Iterator[Finding]:
    """The brokers accept the largest record that a sink writes."""
    limits = [
        int(settings["socket.request.max.bytes"])
        for settings in require(require(facts.kafka).settings).values()
        if "socket.request.max.bytes" in settings
    ]
    if not limits:
        yield unchecked(Hidden("the brokers do not report their socket.request.max.bytes"))
        return
    kafka, largest = require(facts.kafka), largest_batches(facts.pipeline)
    batches = [
        min(size, kafka.topics[name].max_message_bytes) if name in kafka.topics else size
        for name, size in largest.items()
    ]
    needed = min(max(batches), facts.pipeline.sink.max_record or max(batches)) + HEADROOM_BYTES
    allowed = f"the brokers accept requests of up to {min(limits)} bytes"
    enough = min(limits) >= needed
    yield Finding("ok" if enough else "warn", allowed if enough else f"{allowed}: one may need {needed}")


def rights(facts: Facts) -> Iterator[Finding]:
    """The user of ``kafka.security`` has the rights that jobs and operators need, and certificates that last."""
    for file, end_ms in certificates.ends(facts.pipeline):
        if (left_ms := end_ms - facts.now_ms) < certificates.WARNING_MS:
            when = f"expires in {rough_duration(left_ms)}" if left_ms > 0 else "has expired"
            fix = "renew it on all machines; jobs read it when they start, so then stop and start them"
            yield Finding("warn" if left_ms > 0 else "fail", f"{file} {when}", fix)
    found = require(facts.lacking)
    if found is None:
        yield Finding("ok", "clients do not log in (no kafka.security)")
        return
    for one in found:
        wanted, who = one.needed, principal(one.needed.kafka)
        right = replace(wanted.right, operations=one.operations)
        yield Finding(
            "fail" if wanted.role == "jobs" else "warn",
            f"{who} lacks {right} at {wanted.kafka.bootstrap_servers}: {wanted.why}",
            right.acl(wanted.kafka, who),
        )
    if not found:
        yield Finding(
            "ok", "the user of kafka.security has the rights of jobs and operators, as far as brokers report them"
        )


@per_cluster
def replication(facts: Facts, cluster: str, kafka: KafkaFacts) -> Iterator[Finding]:
    """If there are three brokers or more, each record is on three of them, and acknowledged by two."""
    ours = {*output_names(facts.pipeline), *INTERNAL}
    if (wanted := _cluster(kafka).replicas) < ENOUGH_BROKERS:
        few = [topic for topic in kafka.topics.values() if topic.replicas < wanted]
        for topic in few:
            has = f"{topic.name} has replication factor {topic.replicas}"
            yield Finding("warn", f"{cluster}: {has}, but the brokers' default is {wanted}")
        if not few:
            brokers = max(kafka.brokers, kafka.known_brokers)
            yield Finding("ok", f"{cluster} has {plural(brokers, 'brokers')}, too few for three replicas")
        return
    found = {name: (topic.replicas, topic.min_in_sync) for name, topic in kafka.topics.items()}
    found |= {
        name: copies
        for name in INTERNAL
        if name not in found
        if (copies := _future_replication(kafka, name)) is not None
    }
    right = True
    for name, (replicas, in_sync) in found.items():
        if replicas >= 3 and in_sync >= 2:
            continue
        right = False
        has = f"{cluster}: {name} has replication factor {replicas} and min.insync.replicas {in_sync}"
        lossy = min(replicas, in_sync) < 2
        meaning = (
            "an acknowledged record may be on one broker only" if lossy else "writing stops while one of them is down"
        )
        yield Finding("fail" if lossy and name in ours else "warn", f"{has}: {meaning}")
    if right:
        yield Finding("ok", f"{cluster}: {plural(len(found), 'topics are')} on three brokers, and acknowledged by two")


def _cluster(kafka: KafkaFacts) -> Cluster:
    defaults = {} if isinstance(kafka.settings, Unknown) else next(iter(kafka.settings.values()), {})
    return Cluster(kafka.brokers, frozenset(kafka.topics), kafka.topics, kafka.known_brokers, defaults)


def _future_replication(kafka: KafkaFacts, name: str) -> tuple[int, int] | None:
    """The replication factor and min.insync.replicas of a future internal topic. None if unknown."""
    if isinstance(kafka.settings, Unknown):
        return None
    keys = _INTERNAL_SETTINGS[name]
    defaults = [tuple(int(of[key]) for key in keys) for of in kafka.settings.values() if all(key in of for key in keys)]
    return min((copies[0], copies[1]) for copies in defaults) if defaults else None


@per_cluster
def in_sync(_facts: Facts, cluster: str, kafka: KafkaFacts) -> Iterator[Finding]:
    """Each partition has a leader, and all of its replicas are in sync."""
    leaderless = {topic_partition for topic_partition, state in kafka.partitions.items() if not state.has_leader}
    too_few = {
        topic_partition for topic_partition in _behind(kafka) if _refuses_writes(kafka, topic_partition)
    } - leaderless
    if leaderless:
        yield Finding(
            "fail", f"{cluster}: no leader for {topic_partitions(leaderless)}: it can be neither read nor written"
        )
    if too_few:
        yield Finding("fail", f"{cluster}: too few replicas are in sync to write to {topic_partitions(too_few)}")
    if behind := _behind(kafka) - leaderless - too_few:
        yield Finding("warn", f"{cluster}: replicas are not in sync for {topic_partitions(behind)}")
    if not leaderless and not _behind(kafka):
        yield Finding(
            "ok",
            f"{cluster}: {plural(len(kafka.partitions), 'partitions have')} a leader, and all replicas in sync",
        )


def _behind(kafka: KafkaFacts) -> set[TopicPartition]:
    return {topic_partition for topic_partition, state in kafka.partitions.items() if state.in_sync < state.replicas}


def _refuses_writes(kafka: KafkaFacts, topic_partition: TopicPartition) -> bool:
    topic = kafka.topics.get(topic_partition[0])
    return topic is not None and kafka.partitions[topic_partition].in_sync < topic.min_in_sync


def outputs(facts: Facts) -> Iterator[Finding]:
    """Timestamps, clean-up, size limits and retention of output topics lose no records."""
    kafka = require(facts.kafka)
    raw = []
    for pathway, cluster in facts.raw_clusters():
        if isinstance(cluster, Unknown):
            yield unchecked(cluster, f"how long copies from pathway {pathway.name} must be kept is unknown")
        else:
            raw += [cluster.topics[name] for name in pathway.topics if name in cluster.topics]
    faults = output_faults(facts.pipeline, _cluster(kafka), raw)
    findings = [Finding("fail" if fault.blocks else "warn", fault.message, fault.alter) for fault in faults]
    yield from [*findings, *_lowered_limits(facts, kafka)] or [Finding("ok", _outputs_seen(facts, kafka))]


def _lowered_limits(facts: Facts, kafka: KafkaFacts) -> Iterator[Finding]:
    """Topics that take less than when their running job started. The job does not notice."""
    if isinstance(facts.runs, Unknown) or isinstance(facts.jobs, Unknown):
        return
    for job, running in facts.running_jobs():
        for run in (run for run in facts.runs.get(job.short_name, ()) if run.job_id == running.id):
            for name, writes in _written_bytes(run).items():
                topic = kafka.topics.get(name)
                if topic and name in written_by(facts.pipeline, job) and topic.max_message_bytes < writes:
                    yield Finding(
                        "fail",
                        f"topic {name!r} has max.message.bytes={topic.max_message_bytes}, but {job.name} writes up to "
                        f"{writes} bytes: a record that does not fit stops it",
                        "a job takes the limits at its start: `surecount stop` it, or cancel it if it keeps "
                        "restarting, then `surecount start`",
                    )


def _written_bytes(run: Run) -> dict[str, int]:
    """The size of the batches for which a run relies on each output topic."""
    try:
        pipeline = run.pipeline()
    except SurecountError:  # of a later version
        return run.limits
    # Runs of version 0.1 have no limits, and their result topics are made for keys from values.
    results = dict.fromkeys((pipeline.topics.results, pipeline.topics.corrections), 2 * pipeline.source.max_value)
    sizes = largest_batches(pipeline) | results | run.limits
    return {name: min(size, pipeline.sink.max_record or size) for name, size in sizes.items()}


def _outputs_seen(facts: Facts, kafka: KafkaFacts) -> str:
    names, largest = output_names(facts.pipeline), largest_batches(facts.pipeline)
    there, missing = [n for n in names if n in kafka.topics], [n for n in names if n not in kafka.topics]
    limits = [limit for name in there if (limit := kafka.topics[name].max_message_bytes) < largest[name]]
    seen = (
        [f"{first_few(there)} keep all records" + (f" of up to {min(limits)} bytes" if limits else "")] if there else []
    )
    if missing:
        seen.append(f"{first_few(missing)} do not exist yet; `surecount deploy` creates them")
    return "; ".join(seen)


def raw_topics(facts: Facts) -> Iterator[Finding]:
    """Raw topics exist, and keep their records until they are read."""
    for pathway, kafka in facts.raw_clusters():
        if isinstance(kafka, Unknown):
            yield unchecked(kafka, f"pathway {pathway.name}")
            continue
        if not pathway.topics:
            yield Finding("fail", f"no topic at {kafka.address} matches {facts.pipeline.source.topic_pattern}")
        for name in pathway.topics:
            if (topic := kafka.topics.get(name)) is None:
                relayed = facts.pipeline.is_relayed(pathway)
                yield Finding("warn" if relayed else "fail", f"{name} at {kafka.address} does not exist")
                continue
            yield from _raw(facts, topic)


def _raw(facts: Facts, topic: Topic) -> Iterator[Finding]:
    policy = topic.config.get("cleanup.policy", "delete")
    if "compact" in policy:
        accepted = facts.accepts(COMPACTED_SOURCE)
        yield Finding(
            "warn" if accepted else "fail",
            f"{topic.name} has cleanup.policy={policy}: it may delete older records of a key before "
            f"they are read or audited{', which was accepted' if accepted else ''}",
            f"`{APPLY} --alter-sources` sets cleanup.policy=delete on {topic.name}, so that retention deletes its old "
            f"records; or accept it with --accept {COMPACTED_SOURCE} at the next start: "
            f"{kind_of_start(COMPACTED_SOURCE).if_accepted}",
        )
    arrival = facts.pipeline.source.event_time == "kafka" and topic.timestamp_type == "LogAppendTime"
    if arrival:
        yield Finding(
            "warn",
            f"{topic.name} has message.timestamp.type=LogAppendTime, and source.event_time is Kafka's: a record counts "
            "when it arrived, not when it was sent",
        )
    if "compact" not in policy and not arrival:
        kept = "forever" if topic.retention_ms < 0 else f"for {rough_duration(topic.retention_ms)}"
        yield Finding("ok", f"{topic.name} is kept {kept}, with {topic.timestamp_type}")


def timestamp_limit(facts: Facts) -> Iterator[Finding]:
    """Raw topics refuse timestamps far in the future, whose windows would stay open until then."""
    for pathway, kafka in facts.raw_clusters():
        if isinstance(kafka, Unknown):
            yield unchecked(kafka, f"pathway {pathway.name}")
            continue
        yield from (_limit(kafka.topics[name]) for name in pathway.topics if name in kafka.topics)


def _limit(topic: Topic) -> Finding:
    if topic.timestamp_type != "CreateTime":
        return Finding("ok", f"{topic.name} has {topic.timestamp_type}, so producers' clocks do not matter")
    limits = [int(topic.config[name]) for name in _LIMITS if name in topic.config]
    limit = min(limits, default=_NO_LIMIT)
    if limit > ANY_AHEAD_MS:
        ahead = (
            "from any time in the future"
            if limit == _NO_LIMIT
            else f"up to {rough_duration(limit)} ahead of the broker's clock"
        )
        return Finding("warn", f"{topic.name} accepts timestamps {ahead} ({_LIMITS[0]}={limit})")
    message = f"{topic.name} accepts timestamps up to {rough_duration(limit)} ahead of the broker's clock"
    return Finding("warn" if limit > AHEAD_MS else "ok", message)


# Brokers before Kafka 3.6 have the second one.
_LIMITS = ("message.timestamp.after.max.ms", "message.timestamp.difference.max.ms")
_NO_LIMIT = (1 << 63) - 1
