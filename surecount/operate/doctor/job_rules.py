"""Rules about running jobs. ``status`` and ``doctor`` share them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from surecount._util.wording import plural
from surecount.cluster.flink.lost_channels import fix_of
from surecount.cluster.flink.run_ledger import Lost, Run, begun
from surecount.cluster.flink.subtasks import subtasks_of
from surecount.model.config import Job, format_duration
from surecount.operate.doctor.applications import has_other_cluster
from surecount.operate.doctor.facts import Facts, JobFacts, KafkaFacts, Unknown, UnknownFactError, require
from surecount.operate.doctor.findings import Finding, unchecked
from surecount.operate.doctor.formatting import rough_duration, timestamp

RECENT_MS = 600_000
"""A restart is an alarm for this long."""

LONG_IDLE_MS = 300_000

_STALLED_MS = 60_000
"""A network partition may only stall checkpoints. Nothing else fails then until their timeout, which is minutes."""


def check_job(job: JobFacts, now_ms: int) -> list[Finding]:
    """Check a running job: what it waits for, restarts, and checkpoints if it takes any."""
    checkpoints_ = [] if job.interval_ms is None else [check_checkpoints(job, now_ms)]
    return [*check_waits(job), check_restarts(job, now_ms), *checkpoints_]


def check_waits(job: JobFacts) -> list[Finding]:
    """A finding for each reason why decoding waits: the schema registry, or a user's function."""
    return [Finding("fail", f"{job.name} has waited {rough_duration(ms)}: {why}") for why, ms in job.waits.items()]


def check_restarts(job: JobFacts, now_ms: int) -> Finding:
    """A restart is an alarm for ten minutes, and until a checkpoint completes."""
    if not job.restarts and job.restarted_ms is None:
        return Finding("ok", f"{job.name} did not restart")
    fix = fix_of(job.cause)
    if job.restarted_ms is None:
        return Finding("warn", f"{job.name} restarted {plural(job.restarts, 'times')}{_because(job.cause)}", fix)
    age = now_ms - job.restarted_ms
    count = max(job.restarts, 1)  # Flink's numRestarts metric may not include this restart yet
    message = f"{job.name} restarted {plural(count, 'times')}, the last {rough_duration(age)} ago{_because(job.cause)}"
    if job.completed_ms is None or job.completed_ms < job.restarted_ms:
        return Finding("fail", f"{message}; it has completed no checkpoint since", fix)
    return Finding("fail" if age < RECENT_MS else "warn", message, fix)


def _because(cause: str) -> str:
    return f": {cause}" if cause else ""


def stalled_after_ms(interval_ms: int, timeout_ms: int, grace_ms: int = _STALLED_MS) -> int:
    """After how long without a checkpoint a job is stalled: three intervals and ``grace_ms``, or when one times out."""
    return min(3 * interval_ms + grace_ms, interval_ms + timeout_ms)


def check_checkpoints(job: JobFacts, now_ms: int) -> Finding:
    """The last checkpoint succeeded, not long ago."""
    if job.interval_ms is None or job.timeout_ms is None:
        return Finding("fail", f"{job.name} takes no checkpoints, so its output is never committed")
    if job.failed_in_a_row:
        return Finding(
            "fail",
            f"{job.name}: the last {plural(job.failed_in_a_row, 'checkpoints')} failed{_because(job.failed_why)}",
        )
    age = now_ms - max(job.completed_ms or 0, job.restarted_ms or 0, job.started_ms)
    when = (
        f"completed its last checkpoint {rough_duration(age)} ago"
        if job.completed_ms
        else "has completed no checkpoint yet"
    )
    message = f"{job.name} {when}; the interval is {format_duration(job.interval_ms)}"
    if age > stalled_after_ms(job.interval_ms, job.timeout_ms):
        return Finding("fail", message)
    if age > 3 * job.interval_ms + 10_000:
        return Finding("warn", message)
    failed = f"; {job.failed_lately} failed before it" if job.failed_lately else ""
    return Finding("ok", message + failed)


def check_lost_commits(name: str, lost: Iterable[Lost]) -> Finding:
    """The ledger has no commit that a release before 0.6.0 has lost, and that nobody has accepted."""
    if failures := [f"{_commits(one.commits)} in run {one.number}, seen {timestamp(one.at_ms)}" for one in lost]:
        return Finding("fail", f"{name}: commits failed: {'; '.join(failures)}")
    return Finding("ok", f"{name}: the run ledger has no lost commit")


def _commits(failed: Mapping[str, int]) -> str:
    return ", ".join(f"{number} of {sink}" for sink, number in failed.items() if number)


def running(facts: Facts) -> Iterator[Finding]:
    """Each job that was started and not stopped runs, once."""
    jobs, runs = require(facts.jobs), require(facts.runs)
    for job in facts.pipeline.jobs:
        found, last = jobs[job.short_name], _last_run(runs.get(job.short_name, ()))
        if found is not None and found.other_ids:
            ids = ", ".join((found.id, *found.other_ids))
            yield Finding(
                "fail",
                f"{job} runs {1 + len(found.other_ids)} times, as jobs {ids}: each writes everything",
                "cancel all but the newest run in `surecount snapshots PIPELINE` (Flink's UI, or `flink cancel ID`); "
                "`surecount audit` finds the duplicates",
            )
        elif found is not None and found.state == "RUNNING":
            yield Finding("ok", f"{job} runs as {found.id}")
        elif found is not None:
            yield Finding("warn", f"{job} is {found.state}{_because(found.cause)}", fix_of(found.cause))
        elif last is None:
            yield Finding("ok", f"{job} was never started")
        elif last.bounded:
            yield Finding("ok", f"{job} had a bounded run, {last.number}")
        elif last.stopped_with:
            yield Finding("ok", f"{job} was stopped with a savepoint")
        elif has_other_cluster(facts, job.short_name):
            yield Finding("unknown", f"{job} has a cluster of its own; name that with --flink to check it")
        else:
            yield Finding("fail", f"{job} does not run, but run {last.number} ({last.job_id}) was not stopped")


def deployed(facts: Facts) -> Iterator[Finding]:
    """The pipeline file is what the jobs run."""
    file = require(facts.file)
    if file.run is None:
        yield Finding("ok", "no job was started yet")
        return
    version = f"the version of run {file.run.number}, from {timestamp(file.run.started_ms)}"
    if file.changes:
        yield Finding("fail", f"{file.name} is not deployed, and {version}, counts: {'; '.join(file.changes)}")
    else:
        yield Finding("ok", f"{file.name} is {version}")


def _last_run(runs: tuple[Run, ...]) -> Run | None:
    return next(reversed(begun(runs)), None)


def restarts(facts: Facts) -> Iterator[Finding]:
    """Check the restarts of running jobs."""
    yield from [check_restarts(job, facts.now_ms) for _, job in facts.running_jobs()] or _NONE_RUNS


def checkpoints(facts: Facts) -> Iterator[Finding]:
    """Check the checkpoints of running jobs."""
    yield from [check_checkpoints(job, facts.now_ms) for _, job in facts.running_jobs()] or _NONE_RUNS


def failed_commits(facts: Facts) -> Iterator[Finding]:
    """Check each job's ledger for commits that earlier releases have lost."""
    lost = require(facts.lost)
    for job in facts.pipeline.jobs:
        yield check_lost_commits(job.name, lost.get(job.short_name, ()))


_NONE_RUNS = [Finding("ok", "no job runs")]


def slots(facts: Facts) -> Iterator[Finding]:
    """There are enough free slots for the jobs that do not run."""
    found = require(facts.slots)
    needed = sum(found.needed.values())
    message = f"{plural(found.free, 'slots are')} free, {needed} needed" + (
        f" by {', '.join(found.needed)}" if found.needed else ", as no job is to be started"
    )
    yield Finding("warn" if needed > found.free else "ok", message)


def parallelism(facts: Facts) -> Iterator[Finding]:
    """A job has no more subtasks than its partitions and its buckets can keep busy."""
    runs = require(facts.runs)
    started = {job: runs[job.short_name][-1] for job in facts.pipeline.jobs if runs.get(job.short_name)}
    yield from _per_job(started, lambda job: _parallelism(facts, job, started[job]))
    if not started:
        yield Finding("ok", "no job was started yet")


def _parallelism(facts: Facts, job: Job, last: Run) -> Finding:
    partitions = len(_inputs(facts, job))
    if job.is_relay:
        message = f"{job} has parallelism {last.parallelism}, and reads {plural(partitions, 'partitions')}"
        return Finding("warn" if last.parallelism > partitions else "ok", message)
    subtasks = subtasks_of(last.pipeline(), last.placement, last.parallelism, partitions)
    if subtasks.is_too_many:
        return Finding("warn", subtasks.describe(str(job)), f"`surecount rescale`: {subtasks.fix}", subtasks)
    return Finding("ok", subtasks.describe(str(job)), subtasks=subtasks)


def idle_partitions(facts: Facts) -> Iterator[Finding]:
    """Windows do not wait long for empty partitions."""
    # A relay has no windows, and no watermark.
    jobs = [job for job in facts.pipeline.jobs if not job.is_relay]
    yield from _per_job(jobs, lambda job: _idle_partitions(facts, job))


def _idle_partitions(facts: Facts, job: Job) -> Finding:
    wait = facts.pipeline.source.idle_after
    offsets = require(require(facts.cluster_of(job)).offsets)
    inputs = _inputs(facts, job)
    empty = [
        topic_partition
        for topic_partition in inputs
        if topic_partition in offsets and offsets[topic_partition].high == offsets[topic_partition].low
    ]
    message = f"{job}: {plural(len(empty), 'partitions are', of=len(inputs))} empty"
    waits = f"; windows wait up to {format_duration(wait)} for each of them (source.idle_after)"
    return Finding("warn" if empty and wait > LONG_IDLE_MS else "ok", message + (waits if empty else ""))


def _per_job(jobs: Iterable[Job], rule: Callable[[Job], Finding]) -> Iterator[Finding]:
    """Apply a rule to each job. A fact that is unknown for one job does not affect the others."""
    for job in jobs:
        try:
            yield rule(job)
        except UnknownFactError as error:
            yield unchecked(error.fact, str(job))


def _inputs(facts: Facts, job: Job) -> list[tuple[str, int]]:
    """The partitions that a job reads, without the replay topic, for which nothing waits."""
    kafka: KafkaFacts = require(facts.cluster_of(job))
    names = [name for name in job.inputs if name != facts.pipeline.topics.replay]
    found = [topic_partition for topic_partition in kafka.partitions if topic_partition[0] in names]
    if not found:
        raise UnknownFactError(Unknown(f"{', '.join(names)} does not exist"))
    return found
