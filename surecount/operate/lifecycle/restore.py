"""Choose the snapshot that a job starts from, and check that no record would be lost or counted twice."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Folders, Snapshot, latest, lineage, maker, read, with_translated_offsets
from surecount.cluster.flink.storage import uri_of
from surecount.cluster.flink.transactions import AdminAnswer, ask
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import topics_of
from surecount.history.retired import unread_records
from surecount.model.config import Job, Pipeline
from surecount.model.config.retired import retired
from surecount.model.refusals import SNAPSHOT_GONE, Refusal
from surecount.operate.lifecycle.restore_rules import EARLIEST, refusals_of_restore

LATEST = "latest"


def find(
    pipeline: Pipeline,
    job: Job,
    folders: Folders,
    runs: Sequence[Run],
    wanted: str,
    environment: Mapping[str, str],
    parallelism: int,
    *,
    bounded: bool = False,
    like_failover: bool = False,
) -> tuple[Snapshot | None, list[Refusal]]:
    """Find the snapshot at the path ``wanted``, or the newest one for ``LATEST``, and check it against the pipeline.

    Returns it with the refusals of :mod:`surecount.operate.lifecycle.restore_rules`. It is None if it is gone, which is
    a refusal, and for ``LATEST`` if no run has completed a checkpoint.

    With ``like_failover``, a checkpoint stays the newest snapshot if only savepoints of the running job followed it, as
    in Flink's own recovery. Nothing is committed at such a savepoint.
    """
    runs = folders.begun(runs)
    path = None if wanted == LATEST else uri_of(wanted)
    if path is None and not runs:
        return None, []

    def paths() -> dict[str, Run]:
        named = {} if path is None else {path: maker(path, runs)}
        return {**_candidates(folders, runs), **named}

    snapshots = read(paths, environment)
    if like_failover and any(not one.savepoint and one.run.number == runs[-1].number for one in snapshots):
        snapshots = [one for one in snapshots if not one.savepoint or one.is_final or one.path == path]
    newest = latest(runs, snapshots)
    if newest is None and runs and runs[-1].snapshot:
        return None, _gone(runs[-1].snapshot, f"run {runs[-1].number} started from it and completed no checkpoint")
    if path is None:
        chosen = newest
    elif (chosen := next((snapshot for snapshot in snapshots if snapshot.path == path), None)) is None:
        return None, _gone(path, "it was removed, or never completed")
    if chosen is None:
        return None, []
    available = _available_offsets(job)
    chosen = with_translated_offsets(chosen, runs)
    if chosen.moved and available is not None:
        # Partitions that the job had not read when the backup was made start at their earliest offset.
        earliest = {topic_partition: low for topic_partition, (low, _) in available.items()}
        chosen = replace(chosen, offsets={**earliest, **chosen.offsets})
    elif job.pattern is not None and available is not None:
        # The job reads a new topic from offset 0. If that is deleted already, the user has to accept the loss.
        trimmed = {topic_partition: EARLIEST for topic_partition, (low, _) in available.items() if low > 0}
        chosen = replace(chosen, offsets={**trimmed, **chosen.offsets})
    known = AdminAnswer((), {})
    if chosen.committables and chosen.run.stopped_with != chosen.path:
        written = topics_of(chosen.committables, pipeline, job)
        known = ask(pipeline.kafka, environment, written=written)
    ids = None if chosen.moved else ids_of_topics(job)
    committed = None if available is None else consumer_groups.committed(job.source, job.group_id, available)
    return chosen, refusals_of_restore(
        pipeline, job, chosen, newest, available, parallelism, runs, ids, committed,
        bounded=bounded, outcomes=known.outcomes, retired=_retired(pipeline, job, chosen, runs),
    )  # fmt: skip


def newest_snapshot(folders: Folders, runs: Sequence[Run], environment: Mapping[str, str]) -> Snapshot | None:
    """The snapshot that :func:`find` takes for ``LATEST``, without any check. None if there is none."""
    begun = folders.begun(runs)
    if not _candidates(folders, begun):  # spares a JVM
        return None
    return latest(begun, read(lambda: _candidates(folders, begun), environment))


def _retired(pipeline: Pipeline, job: Job, snapshot: Snapshot, runs: Sequence[Run]) -> dict[str, str | None]:
    """The topics that the job is to leave alone. One that it has read until now has the reason why it must not."""
    if job.is_relay:
        return {}
    earlier = [run.pipeline() for run in lineage([run for run in runs if run.number <= snapshot.run.number])]
    reasons: dict[str, str | None] = dict.fromkeys(retired(earlier, pipeline))
    for topic in retired(earlier[-1:], pipeline):
        read_to = {at: offset for at, offset in snapshot.offsets.items() if at[0] == topic}
        if topics.existing(pipeline.kafka, [topic]):
            reasons[topic] = next(unread_records(pipeline.kafka, read_to), None)
    return reasons


def _gone(path: str, why: str) -> list[Refusal]:
    return [Refusal(SNAPSHOT_GONE, f"there is no snapshot at {path}: {why}")]


def ids_of_topics(job: Job) -> dict[str, str] | None:
    """The topic ids of the topics that a job reads; None if the job is a relay and its cluster does not answer."""
    return _unless_away(job, lambda: Admin(job.source).ids(patterns.reads(job)[1]))


def first_offsets(job: Job) -> tuple[tuple[str, int, int], ...]:
    """The earliest offset of each partition that a job reads, as topic, partition, offset.

    Empty if the job is a relay and its cluster does not answer.
    """
    available = _available_offsets(job) or {}
    return tuple((*topic_partition, low) for topic_partition, (low, _) in sorted(available.items()))


def last_offsets(job: Job) -> tuple[tuple[str, int, int], ...]:
    """The offset after the last record of each partition, in the form of :func:`first_offsets`."""
    available = _available_offsets(job) or {}
    return tuple((*topic_partition, high) for topic_partition, (_, high) in sorted(available.items()))


def _available_offsets(job: Job) -> dict[TopicPartition, tuple[int, int]] | None:
    """Earliest and next offset of each partition that a job reads; None if a relay's cluster does not answer."""
    return _unless_away(job, lambda: topics.offsets(*patterns.reads(job)))


def _unless_away[T](job: Job, ask: Callable[[], T]) -> T | None:
    try:
        return ask()
    except SurecountError:
        if not job.is_relay:
            raise
        return None


def _candidates(folders: Folders, runs: Sequence[Run]) -> dict[str, Run]:
    """The snapshots of the last run, or if it made none, the one that it started from."""
    paths = folders.paths(runs[-1:])
    if not paths and runs and (began := runs[-1].snapshot):
        paths[began] = maker(began, runs)
    return paths
