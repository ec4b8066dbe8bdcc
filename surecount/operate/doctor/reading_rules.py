"""Rules about offsets and transactions: unread records that Kafka deletes, and transactions that block readers."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import permutations

from surecount._util.wording import plural
from surecount.cluster.flink.transactions import Transaction
from surecount.cluster.kafka.markers import may_be_markers
from surecount.cluster.kafka.partition import TopicPartition
from surecount.model.config import Job, Pipeline
from surecount.operate.doctor.facts import NOT_ASKED, Facts, KafkaFacts, Offsets, Unknown, UnknownFactError, require
from surecount.operate.doctor.findings import Finding, unchecked
from surecount.operate.doctor.formatting import first_few, rough_duration
from surecount.operate.doctor.kafka_rules import INTERNAL, per_cluster


def patience_ms(pipeline: Pipeline) -> int:
    """How long a transaction may be open before that is a finding. A healthy job's ends at a checkpoint."""
    interval: int = pipeline.checkpoint.interval
    return 2 * interval + 10_000


def unread_records(facts: Facts) -> Iterator[Finding]:
    """Kafka keeps records until a job has read them."""
    for job in facts.pipeline.jobs:
        try:
            offsets = require(require(facts.cluster_of(job)).offsets)
            committed = require(facts.committed.get(job.short_name, NOT_ASKED))
        except UnknownFactError as error:
            yield unchecked(error.fact, str(job))
        else:
            yield from unread(facts.pipeline, job.short_name, offsets, committed)


def unread(
    pipeline: Pipeline, reader: str, offsets: Mapping[TopicPartition, Offsets], committed: Mapping[TopicPartition, int]
) -> Iterator[Finding]:
    """Kafka keeps records until a reader, a job or a view, has read them."""
    if not committed:
        yield Finding("ok", f"{reader} has committed no offsets yet")
        return
    wrong, lag = False, 0
    for topic_partition, offset in committed.items():
        if topic_partition not in offsets:
            continue
        topic, partition = topic_partition
        held = offsets[topic_partition]
        lag += max(0, held.high - max(offset, held.low))
        own = topic in pipeline.written
        if offset < held.low and not may_be_markers(held.low - offset, held.high - held.low, in_transactions=own):
            wrong = True
            yield Finding(
                "fail",
                f"{reader}: {topic} partition {partition}: offsets {offset} to {held.low - 1} were deleted before they "
                "were read",
            )
        elif held.expiring is not None and offset < min(held.expiring, held.high):
            wrong = True
            expiring = min(held.expiring, held.high) - offset
            yield Finding(
                "warn",
                f"{reader}: {topic} partition {partition}: "
                f"{plural(expiring, 'unread records have')} less than a fifth of their "
                "retention left",
            )
    if not wrong:
        yield Finding("ok", f"{reader} has {plural(lag, 'records')} to read, none of which expires soon")


@per_cluster
def last_stable_offset(facts: Facts, cluster: str, kafka: KafkaFacts) -> Iterator[Finding]:
    """No transaction blocks readers of committed records for long."""
    offsets = require(kafka.offsets)
    held = {
        topic_partition: found.high - found.stable
        for topic_partition, found in offsets.items()
        if found.high > found.stable
    }
    if not held:
        yield Finding("ok", f"{cluster}: {plural(len(offsets), 'partitions')} can be read to their end")
    for topic in dict.fromkeys(topic for topic, _ in held):
        of_topic = {topic_partition: lag for topic_partition, lag in held.items() if topic_partition[0] == topic}
        waits = (
            f"{topic}: {plural(sum(of_topic.values()), 'records')} in {plural(len(of_topic), 'partitions')} wait for"
        )
        if isinstance(kafka.transactions, Unknown):
            yield Finding("warn", f"{waits} transactions that could not be listed: {kafka.transactions.why}")
            continue
        holders = [
            found
            for found in kafka.transactions
            if found.open and not of_topic.keys().isdisjoint(found.topic_partitions)
        ]
        if not holders:
            yield Finding("ok", f"{waits} a transaction that has ended since")
            continue
        oldest = max(holders, key=lambda found: found.age_ms(facts.now_ms))
        late = oldest.age_ms(facts.now_ms) > patience_ms(facts.pipeline)
        more = f", and {len(holders) - 1} more" if len(holders) > 1 else ""
        yield Finding("warn" if late else "ok", f"{waits} {_describe(oldest, facts.now_ms)}{more}")


def _describe(found: Transaction, now_ms: int) -> str:
    return (
        f"{found.id} (open for {rough_duration(found.age_ms(now_ms))} of {rough_duration(found.timeout_ms)}, producer "
        f"{found.producer_id}, epoch {found.epoch})"
    )


@per_cluster
def open_transactions(facts: Facts, cluster: str, kafka: KafkaFacts) -> Iterator[Finding]:
    """The pipeline's transactions, and others' on its topics, end in time. Findings are by prefix."""
    groups: dict[tuple[str, Job | None], list[Transaction]] = {}
    for found, job in open_on_topics(facts.pipeline, kafka.topics, require(kafka.transactions)):
        groups.setdefault((prefix_of(found.id), job), []).append(found)
    if not groups:
        yield Finding("ok", f"{cluster}: no transaction is open on the pipeline's topics")
    for (prefix, job), members in groups.items():
        yield _group(facts, prefix, job, members)


def open_on_topics(
    pipeline: Pipeline, topics: Collection[str], transactions: Iterable[Transaction]
) -> Iterator[tuple[Transaction, Job | None]]:
    """The open transactions of a pipeline's jobs, each with its job, and with None those of others on its topics."""
    # Any program that commits offsets in its transactions writes to an internal topic.
    own = set(topics) - set(INTERNAL)
    for found in transactions:
        job = _job_of(pipeline, found.id)
        if found.open and (job is not None or any(topic in own for topic, _ in found.topic_partitions)):
            yield found, job


def _group(facts: Facts, prefix: str, job: Job | None, members: list[Transaction]) -> Finding:
    now, oldest = facts.now_ms, max(members, key=lambda found: found.age_ms(facts.now_ms))
    topics = first_few(sorted({topic for found in members for topic, _ in found.topic_partitions}))
    message = f"{prefix}: {len(members)} open on {topics}, the oldest is {_describe(oldest, now)}"
    age, left = oldest.age_ms(now), oldest.timeout_ms - oldest.age_ms(now)
    if job is None:
        mend = "its producer has to commit or abort it; if it is gone, the broker aborts it in " + rough_duration(left)
        return Finding("warn", message, mend) if age > patience_ms(facts.pipeline) else Finding("ok", message)
    if not isinstance(facts.jobs, Unknown) and facts.jobs[job.short_name] is None:
        return Finding("warn", f"{message}, and job {job} does not run; the broker aborts it in {rough_duration(left)}")
    return Finding("warn" if age > patience_ms(facts.pipeline) else "ok", message)


def _job_of(pipeline: Pipeline, transactional_id: str) -> Job | None:
    """The job that writes under a transactional id. None if it is not the pipeline's."""
    return next((job for job in pipeline.jobs if transactional_id.startswith(job.transactional_id_prefix())), None)


def prefix_of(transactional_id: str) -> str:
    """A transactional id without the numbers at its end."""
    return re.sub(r"([-_.]\d+)+$", "", transactional_id)


def transactional_ids(facts: Facts) -> Iterator[Finding]:
    """No sink's prefix begins with another one's."""
    yield from prefixes_apart(job.transactional_id_prefix(kind) for job in facts.pipeline.jobs for kind in job.sinks)


def prefixes_apart(prefixes: Iterable[str]) -> Iterator[Finding]:
    """No prefix begins with another."""
    names = list(prefixes)
    within = [(a, b) for a, b in permutations(names, 2) if b.startswith(a)]
    for a, b in within:
        yield Finding("fail", f"{b} begins with {a}, so the sink of {a} would abort transactions of {b}")
    if not within:
        yield Finding("ok", f"none of the {plural(len(names), 'prefixes')} begins with another")
