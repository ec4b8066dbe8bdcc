"""Rules for starting a job from a snapshot, so that no record is lost or counted twice. Pure.

The codes are in :mod:`surecount.model.refusals`. The run ledger records those that ``--accept`` has overridden.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from surecount.cluster.flink import placement_rules
from surecount.cluster.flink.launchers import APPLICATION, IN_DEPLOYMENT, launcher_of
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Committable, Snapshot, lineage
from surecount.cluster.flink.transactions import Outcome
from surecount.cluster.kafka.markers import may_be_markers
from surecount.cluster.kafka.partition import TopicPartition
from surecount.model import misfits
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.config.rules_of_state import rules_of
from surecount.model.config.topic_patterns import matches
from surecount.model.misfits import NO_AGGREGATES, Aggregates
from surecount.model.refusals import (
    DRAINED,
    NAMESAKE,
    NOT_NEWEST,
    PARALLELISM,
    RECORDS_GONE,
    TOPIC_MADE_ANEW,
    TRANSACTIONS_GONE,
    UNCHECKED,
    Refusal,
)

EARLIEST = -2
"""The connector's marker for a partition without a record read, if the source began at the earliest offset."""

_UPGRADE_MS = 3_600_000
"""A run that has a checkpoint so long after its start, and two intervals more, is no failed upgrade."""


def refusals_of_restore(
    pipeline: Pipeline,
    job: Job,
    snapshot: Snapshot,
    newest: Snapshot | None,
    available: Mapping[TopicPartition, tuple[int, int]] | None,
    parallelism: int,
    runs: Sequence[Run] = (),
    ids: Mapping[str, str] | None = None,
    committed: Mapping[TopicPartition, int] | None = None,
    *,
    bounded: bool = False,
    outcomes: Mapping[Committable, Outcome] | None = None,
    retired: Mapping[str, str | None] | None = None,
) -> list[Refusal]:
    """All reasons why a job must not start from a snapshot.

    - ``newest``: the job's newest snapshot. A start from any other one is refused.
    - ``available``: the earliest and the next offset of each partition that the job reads; None if its cluster does not
      answer.
    - ``runs``: all runs of the job.
    - ``ids``: the current ids of the topics that the job reads, if known.
    - ``committed``: the offsets that the job's consumer group has committed.
    - ``outcomes``: what became of the snapshot's transactions; needed unless the job was stopped with it.
    - ``retired``: the source topics that the job no longer reads, each with its unread records, if it has any.
    """
    return [
        *_order(snapshot, newest),
        *_drained(snapshot, job),
        *(_unchecked(job) if available is None else _offsets(pipeline, snapshot, available, retired or {})),
        *_unread(retired or {}),
        *_recreated_topics(snapshot, ids or {}),
        *_parallelism(pipeline, snapshot.max_parallelism, parallelism),
        *_bounds(snapshot, bounded=bounded),
        *_transactions(snapshot, outcomes or {}),
        *_namesake(job.name, newest or snapshot, runs, committed or {}),
        *_misfits(pipeline, job, snapshot.run, runs, _before_upgrade(snapshot, runs)),
        *_placement(pipeline, job, snapshot.run),
    ]


def _order(snapshot: Snapshot, newest: Snapshot | None) -> Iterator[Refusal]:
    if newest is not None and snapshot.path != newest.path:
        yield Refusal(
            NOT_NEWEST,
            f"it is {_named(snapshot)}, but {_named(newest)} is newer",
            f"start from {newest.path}",
        )


def _drained(snapshot: Snapshot, job: Job) -> Iterator[Refusal]:
    if snapshot.drained and job.kind == "aggregate" and not snapshot.keeps_drain:
        yield Refusal(
            DRAINED,
            "a release up to 0.5.0 has taken it with --drain, and has not kept which windows that closed",
        )


def _named(snapshot: Snapshot) -> str:
    kind = "savepoint" if snapshot.savepoint else "checkpoint"
    return f"{kind} {snapshot.id} of run {snapshot.run.number}"


def _unchecked(job: Job) -> Iterator[Refusal]:
    kafka, names = job.reads
    yield Refusal(
        UNCHECKED,
        f"{kafka.bootstrap_servers} does not answer, so it is unknown whether {', '.join(names)} still holds the "
        "records to read next",
    )


def _unread(retired: Mapping[str, str | None]) -> Iterator[Refusal]:
    for topic, unread in retired.items():
        if unread is not None:
            yield Refusal(
                "sources",
                f"the pipeline no longer lists {topic}, but {unread}",
                "list it again; retire it when its producers have moved, and the job has read it to its end",
            )


def _offsets(
    pipeline: Pipeline,
    snapshot: Snapshot,
    available: Mapping[TopicPartition, tuple[int, int]],
    retired: Collection[str],
) -> Iterator[Refusal]:
    own = pipeline.written
    # A partition that the run does not list began at offset 0.
    begins = {(topic, partition): low for topic, partition, low in snapshot.run.begins}
    read_now = {topic for topic, _ in available}
    for (topic, partition), offset in snapshot.offsets.items():
        if topic in retired:
            continue
        if topic not in read_now and matches(pipeline.source.topic_pattern, topic):
            yield Refusal(
                "sources",
                f"it would continue to read {topic} (partition {partition} from offset {offset}), but that topic was "
                "deleted, or this user may not describe it",
                "grant the right, or create the topic again with as many partitions",
            )
            continue
        if topic not in read_now:
            yield Refusal(
                "sources",
                f"it would continue to read {topic} (partition {partition} from offset {offset}), but the pipeline no "
                "longer lists that topic",
                f"add the topic to the sources again; or {REBUILD}",
            )
            continue
        if (topic, partition) not in available:
            yield Refusal(
                TOPIC_MADE_ANEW,
                f"{topic} partition {partition} no longer exists, and offset {offset} is to be read next",
                "add the missing partitions to the topic",
            )
            continue
        low, high = available[topic, partition]
        if offset == EARLIEST and begins:
            offset = begins.get((topic, partition), 0)
        # Other offsets below 0 are markers too, for partitions without a known position.
        if 0 <= offset < low and not may_be_markers(low - offset, high - low, in_transactions=topic in own):
            yield Refusal(
                RECORDS_GONE,
                f"{topic} partition {partition}: offsets {offset} to {low - 1} are deleted, {low - offset:,} that the "
                "job has not read",
            )
        if offset > high:
            yield Refusal(
                TOPIC_MADE_ANEW,
                f"{topic} partition {partition}: offset {offset} is to be read next, but the partition ends at {high}: "
                "the topic was deleted and created again, or lost records",
            )


def _recreated_topics(snapshot: Snapshot, ids: Mapping[str, str]) -> Iterator[Refusal]:
    """Detect topics that were deleted and created again by their ids: their offsets alone may look plausible."""
    for topic in sorted(topic for topic, was in snapshot.run.topic_ids.items() if ids.get(topic, was) != was):
        skipped = [
            f"{offset} of partition {p}" for (t, p), offset in snapshot.offsets.items() if t == topic and offset > 0
        ]
        if not skipped:
            continue
        yield Refusal(
            TOPIC_MADE_ANEW,
            f"{topic} was deleted and created again, and its records before offset {', '.join(skipped)} would be "
            "skipped",
            f"{REBUILD}; if the topic lacks the history, use `surecount recover`",
        )


def _transactions(snapshot: Snapshot, outcomes: Mapping[Committable, Outcome]) -> Iterator[Refusal]:
    """Refuse transactions that the job can neither commit nor write again, unless they are known to be committed."""
    lost = [committable[0] for committable, outcome in outcomes.items() if outcome == "LOST"]
    unknown = [committable[0] for committable, outcome in outcomes.items() if outcome == "UNKNOWN"]
    advice = "In future, keep the output topics for longer than any outage"
    if lost:
        yield Refusal(
            TRANSACTIONS_GONE,
            "it has to write aborted transactions again, but Kafka has deleted their records: "
            + _first(lost, "aborted"),
            f"`surecount audit` names the missing results, and `surecount recount` restores their numbers. {advice}",
        )
    if unknown and not _has_committed_all(snapshot.run):
        yield Refusal(
            TRANSACTIONS_GONE,
            "it has to commit transactions that Kafka may have aborted: "
            + _first(unknown, "no longer known to the brokers, and not found in its topic"),
            f"`surecount recount` of the windows that closed last makes their numbers right in both cases. {advice}",
        )


def _first(transactional_ids: Sequence[str], state: str) -> str:
    first, *others = transactional_ids
    return f"{first}: {state}, and {len(others)} more" if others else f"{first}: {state}"


def _has_committed_all(run: Run) -> bool:
    """A job that stops with a savepoint commits the transactions of all its snapshots before it ends."""
    return run.stopped_with is not None


def statement(snapshot: Snapshot | None, accepted: Collection[str]) -> dict[str, str]:
    """The environment variable that tells a job's sinks what the ledger knows or the user accepts (Settlement.java).

    It is empty if there is nothing to tell, so that a value in the user's own environment has no effect.
    """
    stated = ""
    if snapshot is not None and TRANSACTIONS_GONE in accepted:
        stated = f"{snapshot.id}:lost"
    elif snapshot is not None and _has_committed_all(snapshot.run):
        stated = f"{snapshot.id}:committed"
    return {"SURECOUNT_TRANSACTIONS": stated}


def _parallelism(pipeline: Pipeline, was: int, parallelism: int) -> Iterator[Refusal]:
    """Refuse what does not fit keyed state whose max parallelism is ``was``; 0 stands for no keyed state."""
    if was and was != pipeline.state.max_parallelism:
        yield Refusal(
            "max_parallelism",
            f"its state has max parallelism {was}, but state.max_parallelism is {pipeline.state.max_parallelism}",
            f"set state.max_parallelism = {was}; to change it, {REBUILD}",
        )
    if parallelism > pipeline.state.max_parallelism:
        yield Refusal(
            PARALLELISM,
            f"parallelism {parallelism} exceeds state.max_parallelism = {pipeline.state.max_parallelism}",
        )


def _bounds(snapshot: Snapshot, *, bounded: bool) -> Iterator[Refusal]:
    """Refuse a change between bounded and unbounded: a snapshot stores the offset at which each partition ends."""
    if snapshot.run.bounded and not bounded:
        yield Refusal(
            "bounded",
            "it is from a bounded run, and the job would end where the topics ended then",
            f"start with --bounded; or {REBUILD}",
        )
    if bounded and not snapshot.run.bounded:
        yield Refusal("bounded", "it is from an unbounded run, so the job would never end", "start without --bounded")


def _namesake(
    name: str, newest: Snapshot, runs: Sequence[Run], committed: Mapping[TopicPartition, int]
) -> Iterator[Refusal]:
    """Refuse if the job's consumer group is ahead of the newest snapshot: then another job has committed offsets.

    A source commits its offsets only after a checkpoint is complete. The rule is skipped after a start from an older
    snapshot and after a recovery from a backup, because earlier runs may have committed higher offsets there.
    """
    if not runs or NOT_NEWEST in runs[-1].accepted or newest.moved or newest.recovery_number:
        return
    ahead = [
        f"{topic} partition {partition}: {offset}, but {newest.offsets[topic, partition]} in {newest.path}"
        for (topic, partition), offset in sorted(committed.items())
        if 0 <= newest.offsets.get((topic, partition), -1) < offset
    ]
    if ahead:
        yield Refusal(
            NAMESAKE,
            f"the consumer group of {name} is ahead of all runs in this ledger ({', '.join(ahead)}): a job of that "
            "name runs or ran on another Flink cluster, or newer snapshots were removed",
            f"stop the other job, if there is one; then restore the snapshots, or {REBUILD}",
        )


def refused_beside_application(job: Job, runs: Sequence[Run], snapshot: Snapshot | None) -> Iterator[Refusal]:
    """Refuse a command's start after the run of an application, unless that has ended with ``snapshot``.

    It has another cluster, so nothing else shows that it no longer runs.
    """
    if not runs or launcher_of(runs[-1]) != APPLICATION:
        return
    if snapshot is not None and snapshot.is_final and snapshot.run.number == runs[-1].number:
        return
    yield Refusal(
        NAMESAKE,
        f"run {runs[-1].number} of {job.name} is an application that may still run: no savepoint has stopped it",
        f"{IN_DEPLOYMENT['stop']}, with upgradeMode: savepoint; then run the command again",
    )


def refused_successor(
    pipeline: Pipeline, job: Job, run: Run, runs: Sequence[Run], parallelism: int
) -> Iterator[Refusal]:
    """Refuse what will not fit the state of ``run``, as far as that is known before it is stopped."""
    was = run.pipeline()
    yield from _misfits(pipeline, job, run, runs)
    yield from _placement(pipeline, job, run)
    yield from _parallelism(pipeline, 0 if job.is_relay else was.state.max_parallelism, parallelism)


def _before_upgrade(snapshot: Snapshot, runs: Sequence[Run]) -> Aggregates:
    """The aggregates to which a failed upgrade goes back: those of the run before, if this one has ended early."""
    run = snapshot.run
    early_ms = _UPGRADE_MS + 2 * run.pipeline().checkpoint.interval
    if run.stopped_with is not None or run.snapshot is None or snapshot.at_ms > run.started_ms + early_ms:
        return {}
    earlier = lineage([other for other in runs if other.number <= run.number])[:-1]
    return earlier[-1].pipeline().spec().by_name if earlier else {}


def _misfits(
    pipeline: Pipeline, job: Job, run: Run, runs: Sequence[Run], before_upgrade: Aggregates = NO_AGGREGATES
) -> Iterator[Refusal]:
    """Refuse what does not fit the state of ``run``. The job would do the same, but only after its start."""
    was, now = rules_of(run.pipeline(), job), rules_of(pipeline, job)
    earlier = lineage([other for other in runs if other.number <= run.number]) if job.kind == "aggregate" else []
    named = [(f"run {other.number}", rules_of(other.pipeline(), job)) for other in earlier]
    for misfit in (*misfits.of_changes(was, now, before_upgrade), *misfits.of_names(was, now, named)):
        yield Refusal(misfit.code, misfit.message, f"{misfit.hint}; or {REBUILD}")


def _placement(pipeline: Pipeline, job: Job, run: Run) -> Iterator[Refusal]:
    if conflict := placement_rules.conflict(pipeline, job, run):
        yield Refusal("placement", *conflict)
