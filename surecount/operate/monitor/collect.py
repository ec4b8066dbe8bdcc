"""Turn facts about a pipeline into samples of the catalog's metrics. Pure.

The pipeline file bounds all labels:

- ``cluster``: ``flink``, ``kafka`` for the pipeline's own cluster, or ``pathway.NAME`` for that of a relayed pathway.
- ``job``: a job's name in the pipeline, such as ``aggregate``.
- ``topic``: a topic of the pipeline, or an internal one of Kafka.
- ``aggregate``: the name of an aggregate.
- ``store``: ``primary`` or ``alternate``.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from surecount.audit.count.state import Status
from surecount.cluster.flink.run_ledger import Run, begun
from surecount.engine.decoding import flows
from surecount.fates.rejects.tally import Tally
from surecount.model.config import Job
from surecount.operate.doctor.applications import has_other_cluster
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.facts import Away, Facts, Flow, JobFacts, KafkaFacts, Unknown
from surecount.operate.doctor.findings import Row, State, examine
from surecount.operate.doctor.reading_rules import open_on_topics
from surecount.operate.monitor import catalog, journal
from surecount.operate.monitor.catalog import Metric
from surecount.operate.monitor.retention import unread

Samples = Mapping[Metric, Mapping[tuple[str, ...], float]]
"""The values of each metric, by the values of its labels."""

_Found = Iterator[tuple[Metric, tuple[str, ...], float]]
"""Samples without the label ``pipeline``."""

STATES: Mapping[State, int] = {"ok": 0, "warn": 1, "fail": 2, "unknown": 3, "broken": 3}
_OLDER_S = 15.0
"""Flink's metrics may be this much older than Kafka's offsets."""
KINDS = (flows.RECORDS, "rejected", flows.DUPLICATES, flows.DIFFERING, "late")
"""The label ``kind`` of recent records."""


@dataclass(frozen=True)
class Collected:
    """What is known about a pipeline after a collection. Times are in ms since 1970.

    - ``facts``: the present facts, which need not have the costly ones.
    - ``costly``: the last facts that have them; None if they are out of date.
    - ``headrooms``: for how many ms Kafka keeps a topic's oldest record that a job has not read, by job and topic.
    - ``snapshots``: when the newest snapshot of each job was taken.
    - ``backup_ms``: when the newest backup was taken, 0 without a backup; None if nobody looks for backups.
    - ``audit``: how far the continuous audit is; None if nobody looks for it.
    - ``seconds``: how long the collection took.
    - ``rejects``: the open rejects; None if they are unknown.
    """

    facts: Facts
    costly: Facts | None = None
    headrooms: Mapping[tuple[str, str], int] = field(default_factory=dict)
    snapshots: Mapping[str, int] = field(default_factory=dict)
    backup_ms: int | None = None
    audit: Status | None = None
    seconds: float = 0
    rejects: Tally | None = None

    @cached_property
    def rows(self) -> list[Row]:
        """The checks for which there are facts."""
        rows = examine((check for check in CHECKS if not check.costly), self.facts)
        if self.costly is not None:
            rows += examine((check for check in CHECKS if check.costly), self.costly)
        return rows


def collect(found: Collected) -> Samples:
    """Return all samples of a pipeline. A fact that is unknown has no sample, and its checks are unknown."""
    samples: dict[Metric, dict[tuple[str, ...], float]] = {}
    for part in (_collection, _audit, _checks, _jobs, _runs, _topics, _transactions, _views, _journal, _rejects):
        for metric, labels, value in part(found):
            samples.setdefault(metric, {})[found.facts.pipeline.name, *labels] = float(value)
    return samples


def away(facts: Facts) -> dict[str, str]:
    """The clusters that did not answer, by their label, and why."""
    return {name: found.why for name, found in _clusters(facts).items() if isinstance(found, Away)}


def newest_snapshots(facts: Facts) -> dict[str, int]:
    """When the newest known snapshot of each job was taken, in ms since 1970.

    That is its last checkpoint, or the savepoint with which it was stopped.
    """
    runs = {} if isinstance(facts.runs, Unknown) else facts.runs
    jobs = {} if isinstance(facts.jobs, Unknown) else facts.jobs
    found = {}
    for job in facts.pipeline.jobs:
        running = jobs.get(job.short_name)
        times = [run.stopped_ms for run in runs.get(job.short_name, ()) if run.stopped_with]
        if known := [at_ms for at_ms in (*times, running and running.completed_ms) if at_ms]:
            found[job.short_name] = max(known)
    return found


def _clusters(facts: Facts) -> dict[str, object]:
    return {"flink": facts.settings, **_kafka(facts)}


def _kafka(facts: Facts) -> dict[str, KafkaFacts | Unknown]:
    return {"kafka": facts.kafka, **{f"pathway.{name}": found for name, found in facts.remote.items()}}


def _collection(found: Collected) -> _Found:
    yield catalog.COLLECTED, (), found.facts.now_ms / 1000
    yield catalog.COLLECTION_SECONDS, (), found.seconds
    for name, fact in _clusters(found.facts).items():
        yield catalog.CLUSTER_UP, (name,), not isinstance(fact, Away)
    if found.backup_ms is not None:
        yield catalog.BACKUP_TIME, (), found.backup_ms / 1000


def _audit(found: Collected) -> _Found:
    if (audit := found.audit) is not None:
        yield catalog.AUDIT_WINDOWS, (), audit.windows
        yield catalog.AUDIT_DIFFERENCES, (), audit.differences
        yield catalog.AUDIT_FILTERED, (), audit.filtered
        yield catalog.AUDIT_BEHIND, (), audit.behind
        yield catalog.AUDIT_VERDICT, (), audit.verdict_ms / 1000


def _journal(found: Collected) -> _Found:
    return journal.samples(found.facts)


def _rejects(found: Collected) -> _Found:
    if found.rejects is not None:
        yield catalog.OPEN_REJECTS, (), found.rejects.total


def _checks(found: Collected) -> _Found:
    by_id = {row.check.id: row for row in found.rows}
    for check in CHECKS:
        row = by_id.get(check.id)
        yield catalog.CHECK_STATE, (check.id,), STATES[_state(row)]
        yield catalog.CHECK_BROKEN, (check.id,), row is not None and row.is_broken


def _state(row: Row | None) -> State:
    """The state of a check for alerts. A broken finding has its own metric, and must not hide a warning."""
    if row is None:
        return "unknown"
    return "warn" if row.state == "broken" and any(one.state == "warn" for one in row.findings) else row.state


def broken(facts: Facts) -> dict[str, str]:
    """The checks that an error keeps from looking, each with the reason."""
    return broken_among(examine(CHECKS, facts))


def broken_among(rows: Iterable[Row]) -> dict[str, str]:
    """The same, of checks that have run."""
    return {row.check.id: one.seen for row in rows for one in row.findings if one.state == "broken"}


def _jobs(found: Collected) -> _Found:
    """Samples from Flink, and from Kafka for the records that wait for a stopped job."""
    facts = found.facts
    if isinstance(facts.jobs, Unknown):
        return
    for job in facts.pipeline.jobs:
        running = facts.jobs.get(job.short_name)
        yield catalog.JOB_RUNNING, (job.short_name,), running is not None and running.state == "RUNNING"
        if running is not None:
            yield from _running(facts, job, running)
        elif (waiting := unread(facts, job)) is not None:
            yield catalog.PENDING, (job.short_name,), sum(map(len, waiting.values()))


def _running(facts: Facts, job: Job, running: JobFacts) -> _Found:
    name = job.short_name
    yield catalog.JOB_RESTARTS, (name,), running.restarts
    if running.interval_ms is not None:
        yield catalog.FAILED_CHECKPOINTS, (name,), running.failed_in_a_row
    if running.completed_ms is not None:
        yield catalog.CHECKPOINT_TIME, (name,), running.completed_ms / 1000
    if isinstance(running.flow, Flow):
        yield catalog.PENDING, (name,), _pending(facts, job, running.flow)
        yield from _flow(name, running.flow)


def _pending(facts: Facts, job: Job, flow: Flow) -> float:
    """The records that wait for a running job.

    Flink's number is out of date if the source waits for a slow function: then its consumer does not ask Kafka.
    """
    waiting = unread(facts, job, flow.positions) or {}
    return max(flow.pending, sum(map(len, waiting.values())) - flow.rate * _OLDER_S)


def _flow(name: str, flow: Flow) -> _Found:
    if flow.watermark_ms is not None:
        yield catalog.WATERMARK, (name,), flow.watermark_ms / 1000
    if flow.recent:  # workers report after their first records, and relays have none
        numbers: Counter[str] = Counter()
        for kind, number in flow.recent.items():
            numbers[_kind(kind)] += number
        for kind in KINDS:
            yield catalog.RECENT, (name, kind), numbers[kind]


def _kind(kind: str) -> str:
    """The kind of an event without the reason of a reject, or the aggregate of a late record."""
    return next((prefix.rstrip("_") for prefix in (flows.REJECTED, flows.LATE) if kind.startswith(prefix)), kind)


def _runs(found: Collected) -> _Found:
    """Samples from the run ledger."""
    facts = found.facts
    if isinstance(facts.runs, Unknown):
        return
    for name, runs in facts.runs.items():
        yield catalog.JOB_EXPECTED, (name,), _is_expected(runs) and not has_other_cluster(facts, name)
        if name in found.snapshots:
            yield catalog.SNAPSHOT_TIME, (name,), found.snapshots[name] / 1000


def _is_expected(runs: tuple[Run, ...]) -> bool:
    """Whether a job should run: its last run was not stopped, and does not end by itself."""
    last = next(reversed(begun(runs)), None)
    return last is not None and not last.bounded and not last.stopped_with


def _topics(found: Collected) -> _Found:
    for cluster, kafka in _kafka(found.facts).items():
        if isinstance(kafka, Unknown):
            continue
        for topic in kafka.topics:
            states = [state for (name, _), state in kafka.partitions.items() if name == topic]
            yield catalog.UNDER_REPLICATED, (cluster, topic), sum(state.in_sync < state.replicas for state in states)
            yield catalog.WITHOUT_LEADER, (cluster, topic), sum(not state.has_leader for state in states)
        offsets = {} if isinstance(kafka.offsets, Unknown) else kafka.offsets
        behind: Counter[str] = Counter()
        for (topic, _), of_partition in offsets.items():
            behind[topic] += of_partition.high - of_partition.stable
        for topic, number in behind.items():
            yield catalog.READERS_BEHIND, (cluster, topic), number
    for (job, topic), headroom_ms in found.headrooms.items():
        yield catalog.RETENTION_HEADROOM, (job, topic), headroom_ms / 1000


def _transactions(found: Collected) -> _Found:
    if (facts := found.costly) is None:
        return
    for cluster, kafka in _kafka(facts).items():
        if not isinstance(kafka, Unknown) and not isinstance(kafka.transactions, Unknown):
            listed = open_on_topics(facts.pipeline, kafka.topics, kafka.transactions)
            ages = [transaction.age_ms(facts.now_ms) for transaction, _ in listed]
            yield catalog.OLDEST_TRANSACTION, (cluster,), max(ages, default=0) / 1000


def _views(found: Collected) -> _Found:
    """Samples from the reports of a view. One that was stopped as planned has none."""
    facts = found.facts
    if isinstance(facts.views, Unknown):
        return
    offsets = (
        {} if isinstance(facts.kafka, Unknown) or isinstance(facts.kafka.offsets, Unknown) else facts.kafka.offsets
    )
    for store, report in facts.views.items():
        if report.state == "stopped":
            continue
        yield catalog.VIEW_UP, (store,), report.state == "running"
        if report.complete_ms is not None:
            yield catalog.VIEW_COMPLETE, (store,), report.complete_ms / 1000
        if offsets:
            ends = {at: offsets[at].stable for at in report.offsets if at in offsets}
            yield catalog.VIEW_PENDING, (store,), sum(max(0, end - report.offsets[at]) for at, end in ends.items())
