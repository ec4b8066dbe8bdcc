"""Rules about the flow of records and event time. ``status`` and ``doctor`` share them.

A job may run without restarts, complete its checkpoints, and still be useless:

- Its watermark is in the future, so all records are late.
- Its watermark stands still, so no window closes.
- Most records are rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from surecount._util.wording import plural
from surecount.cluster.flink.run_ledger import Run, run_of
from surecount.engine.decoding import flows
from surecount.model.config import Job, Pipeline
from surecount.model.headers import DIFFERS_HEADER
from surecount.operate.doctor.facts import Broken, Facts, Flow, JobFacts, Unknown
from surecount.operate.doctor.findings import Finding, unchecked
from surecount.operate.doctor.formatting import first_few, rough_duration, timestamp

CLOCKS_MS = 60_000
"""How much the clocks of two machines may differ."""

STILL_MS = 30_000
"""How long windows may wait, beyond ``source.idle_after``, before that is a finding."""

_REPORTED_MS = 300_000
"""Workers that have records report long before their job is this old."""

BEHIND_S = 10.0
"""A job that needs longer than this to read its pending records is catching up."""

JUMP_SHARE = 0.05
JUMP_FACTOR = 5
"""A share has jumped if it is at least ``JUMP_SHARE``, and this many times the usual share."""
LEAST = 50
"""A share of fewer events means nothing."""
LEAST_USUAL = 1_000
"""The usual share is known only from this many records on."""
MOST_REJECTED = 0.5
"""A pipeline that rejects a larger share does not fit its topics, even if that is usual."""

NOT_CHECKED = "watermark and rejects were not checked"

_FUTURE_MEND = (
    "a TaskManager's clock was ahead, since no watermark passes it: set the clocks right (NTP), then stop and start "
    "the job, as snapshots hold no watermark. Ingest has forgotten older event ids, and rejects records as "
    "beyond_horizon until that time; `surecount recount` or `rejects replay --reason beyond_horizon` counts them. "
    "Records within source.remember are no rejects: they count as corrections"
)
_DIFFERING_MEND = (
    "check whether a producer gives one id to different events, or sends a correction under the id of its event; with "
    f"topics.duplicates, these records are kept, and have the header {DIFFERS_HEADER}; inline deduplication lists "
    "their offsets in topics.dropped"
)
_WAIT_MEND = "check the clocks of the partition's producers: old timestamps hold the watermark back"
_FAST_CLOCK_FIX = "set the clocks of the partition's producers right (NTP), or those of the TaskManagers"


@dataclass(frozen=True)
class RunningJob:
    """A running job. ``name`` is Flink's. A ``bounded`` one closes its windows at the end of its input."""

    name: str
    flow: Flow
    pipeline: Pipeline
    now_ms: int
    bounded: bool = False


JobRule = Callable[[RunningJob], Iterable[Finding]]


def check_watermark(job: RunningJob) -> Iterator[Finding]:
    """The watermark is not in the future, windows do not wait for it, and no producer's clock is fast."""
    flow, latest = job.flow, job.now_ms + job.pipeline.source.clock_slack + CLOCKS_MS
    if flow.watermark_ms is not None and flow.watermark_ms > latest:
        yield Finding(
            "fail",
            f"{job.name}: its watermark is {timestamp(flow.watermark_ms)}, "
            f"{rough_duration(flow.watermark_ms - job.now_ms)} in the future: all records until then are late, or "
            "beyond the horizon",
            _FUTURE_MEND,
        )
        return
    watermarks = {where: split.watermark_ms or 0 for where, split in flow.splits.items()}
    if ahead := {where: watermark for where, watermark in watermarks.items() if watermark > latest}:
        yield Finding(
            "fail",
            f"{job.name}: the watermark of {first_few(ahead)} is in the future, {timestamp(max(ahead.values()))}: "
            "once the other partitions are idle, all records until then are late, or beyond the horizon",
            _FUTURE_MEND,
        )
        return
    windows = _check_windows(job)
    leads_ms = {where: split.ahead_ms for where, split in flow.splits.items() if split.ahead_ms}
    if not leads_ms or _lagging_partitions(job):
        yield windows
    if leads_ms:
        furthest = max(leads_ms, key=leads_ms.__getitem__)
        others = f", and so are those of {first_few(sorted(leads_ms.keys() - {furthest}))}" if len(leads_ms) > 1 else ""
        yield Finding(
            "fail" if windows.state == "fail" else "warn",
            f"{job.name}: the times of {furthest} are {rough_duration(leads_ms[furthest])} ahead of the TaskManager's "
            f"clock{others}; their windows close when that clock gets there",
            _FAST_CLOCK_FIX,
        )


def _check_windows(job: RunningJob) -> Finding:
    flow = job.flow
    where = f"its watermark is {timestamp(flow.watermark_ms)}" if flow.watermark_ms else "it has no watermark yet"
    if flow.newest_ms is None or job.bounded or not _waits_too_long(job):
        return Finding("ok", f"{job.name}: {where}")
    lagging = _lagging_partitions(job)
    message = (
        f"{job.name}: {where}, but windows up to {timestamp(flow.newest_ms)} have had records for "
        f"{rough_duration(job.now_ms - (flow.since_ms or job.now_ms))}, and cannot close before it gets there"
        + (f"; it waits for {first_few(lagging)}" if lagging else "")
    )
    # If all pathways are relayed, windows wait for the slowest one by design.
    by_design = all(map(job.pipeline.is_relayed, job.pipeline.pathways))
    return Finding("warn" if by_design and not _is_stuck(job) else "fail", message, _WAIT_MEND)


def _waits_too_long(job: RunningJob) -> bool:
    """Whether windows have waited for too long, other than while the job catches up."""
    flow = job.flow
    newest_ms = min(flow.newest_ms or 0, job.now_ms)  # the windows of a fast clock wait for their time
    ahead = float("inf") if flow.watermark_ms is None else newest_ms - flow.watermark_ms
    if ahead <= job.pipeline.watermark_patience or not _long_ago(job, flow.since_ms):
        return False
    return _is_stuck(job) or flow.pending <= flow.rate * BEHIND_S


def _is_stuck(job: RunningJob) -> bool:
    """Whether the watermark has stood still for too long."""
    return _long_ago(job, job.flow.moved_ms)


def _long_ago(job: RunningJob, at_ms: int | None) -> bool:
    return at_ms is not None and job.now_ms - at_ms > job.pipeline.source.idle_after + STILL_MS


def _lagging_partitions(job: RunningJob) -> list[str]:
    """The partitions that hold the watermark back."""
    watermarks = {where: split.watermark_ms or 0 for where, split in job.flow.splits.items() if not split.idle}
    furthest = max(watermarks.values(), default=0)
    return sorted(
        where for where, watermark in watermarks.items() if furthest - watermark > job.pipeline.watermark_patience
    )


def check_shares(job: RunningJob) -> Iterator[Finding]:
    """The shares of rejected, duplicate and late records are as usual, and duplicates equal their first records."""
    recent = job.flow.recent
    faults = [*_jumps(job), *_mostly_rejected(job), *_differing(job)]
    yield from faults
    if not faults:
        span, records = rough_duration(flows.SPANS_S["recent"] * 1000), recent.get(flows.RECORDS, 0)
        others = sum(number for kind, number in recent.items() if _is_fault(kind))
        yield Finding(
            "ok", f"{job.name}: {plural(records, 'records')} in the last {span}, {others:,} rejected, duplicate or late"
        )


def _is_fault(kind: str) -> bool:
    """Whether a kind of event is a reject, a duplicate or a late record. A filter may take any share."""
    return kind not in (flows.RECORDS, flows.DIFFERING) and not kind.startswith(flows.FILTERED)


def _differing(job: RunningJob) -> Iterator[Finding]:
    if number := sum(counts.get(flows.DIFFERING, 0) for counts in (job.flow.recent, job.flow.before)):
        yield Finding(
            "warn",
            f"{job.name}: {number:,} of the duplicates of the last {rough_duration(flows.SPANS_S['long'] * 1000)} had "
            "another value than the first record of their event; only the first counts",
            _DIFFERING_MEND,
        )


def _mostly_rejected(job: RunningJob) -> Iterator[Finding]:
    records = job.flow.recent.get(flows.RECORDS, 0)
    rejected = {
        kind.removeprefix(flows.REJECTED): number
        for kind, number in job.flow.recent.items()
        if kind.startswith(flows.REJECTED)
    }
    if (all_ := sum(rejected.values())) >= max(LEAST, MOST_REJECTED * records):
        most = max(rejected, key=rejected.__getitem__)
        yield Finding(
            "fail",
            f"{job.name}: {all_:,} of the last {plural(records, 'records were')} rejected, most of them as {most}",
        )


def _jumps(job: RunningJob) -> Iterator[Finding]:
    recent, before = job.flow.recent, job.flow.before
    records, usual = recent.get(flows.RECORDS, 0), before.get(flows.RECORDS, 0)
    for kind, number in sorted(recent.items()):
        # With several pathways duplicates are expected, up to all records of a pathway that catches up.
        if not _is_fault(kind) or (kind == flows.DUPLICATES and len(job.pipeline.pathways) > 1):
            continue
        if has_jumped(number, records, before.get(kind, 0), usual):
            yield Finding(
                "fail",
                f"{job.name}: {number:,} of the last {plural(records, 'records')} {_describe(kind)}, that is "
                f"{number / records:.1%}, up from {before.get(kind, 0) / usual:.1%}",
            )


def has_jumped(number: int, records: int, before: int, usual: int) -> bool:
    """Whether ``number / records`` is far above ``before / usual``."""
    if number < LEAST or usual < LEAST_USUAL or not records:
        return False
    share = number / records
    return share >= JUMP_SHARE and share >= JUMP_FACTOR * before / usual


def _describe(kind: str) -> str:
    if kind.startswith(flows.REJECTED):
        return f"were rejected as {kind.removeprefix(flows.REJECTED)}"
    if kind.startswith(flows.LATE):
        return f"came too late for their windows of {kind.removeprefix(flows.LATE)}"
    return "were duplicates"


def check_job(facts: JobFacts, pipeline: Pipeline, job: Job, run: Run, now_ms: int) -> list[Finding]:
    """Check the flow of a running job for ``status``."""
    return [*_check_job(lambda one: [*check_watermark(one), *check_shares(one)], facts, pipeline, job, run, now_ms)]


def _check_job(
    rule: JobRule, facts: JobFacts, pipeline: Pipeline, job: Job, run: Run | None, now_ms: int
) -> Iterator[Finding]:
    if job.is_relay:
        return  # a relay has neither windows nor Python
    if isinstance(facts.flow, Unknown):
        yield unchecked(facts.flow, f"{facts.name}: {NOT_CHECKED}")
    elif not facts.flow.recent:
        yield unchecked(_why_no_report(facts, facts.flow, now_ms), facts.name)
    else:
        yield from rule(RunningJob(facts.name, facts.flow, pipeline, now_ms, run is not None and run.bounded))


def _why_no_report(job: JobFacts, flow: Flow, now_ms: int) -> Unknown:
    """Why a job has no metrics of its workers."""
    running_ms = now_ms - max(job.started_ms, job.restarted_ms or 0)
    if flow.positions and flow.rate > 0 and running_ms > _REPORTED_MS:
        return Broken("it reads records, but Flink has no metrics of its workers")
    return Unknown("its workers have not reported yet; they do after their first records")


def watermarks(facts: Facts) -> Iterator[Finding]:
    """Check the watermarks of running jobs."""
    yield from _check_running(check_watermark, facts)


def shares(facts: Facts) -> Iterator[Finding]:
    """Check the shares of rejected, duplicate and late records of running jobs."""
    yield from _check_running(check_shares, facts)


def _check_running(rule: JobRule, facts: Facts) -> Iterator[Finding]:
    runs = {} if isinstance(facts.runs, Unknown) else facts.runs
    found: list[Finding] = []
    for job, running in facts.running_jobs():
        run = run_of(runs.get(job.short_name, ()), running.id)
        found += _check_job(rule, running, facts.pipeline, job, run, facts.now_ms)
    yield from found or [Finding("ok", "no job with windows or event ids runs")]
