"""Plan an upgrade: compare the running job with the pipeline file and the current code. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from surecount._util.code_digests import Code
from surecount.cluster.flink import placement_rules, zone_rules
from surecount.cluster.flink.job_jars import SHIPPED, hashes
from surecount.cluster.flink.launchers import CLUSTER
from surecount.cluster.flink.run_ledger import Run
from surecount.engine.windowing.aggregate_changes import added_measures
from surecount.history.defaults import continuing
from surecount.history.evidence.rules import WINDOW, Rules
from surecount.model.config import Job, Pipeline, format_duration
from surecount.model.config.describe import field_text, window_text
from surecount.model.config.setting_changes import changed_settings, conditions_text, value_text
from surecount.model.refusals import Refusal
from surecount.model.spec import MEASURE_KINDS, Aggregate, Field
from surecount.operate.lifecycle.restore_rules import refused_successor

_NAMED_FILES = 3
_UNCHANGED = "is unchanged"


@dataclass(frozen=True)
class Downtime:
    """The expected downtime of an upgrade, from the durations of the job's last checkpoint and last start, in
    seconds."""

    checkpoint_s: float
    start_s: float

    @property
    def total_s(self) -> float:
        """Both together."""
        return self.checkpoint_s + self.start_s


@dataclass(frozen=True)
class Plan:
    """The plan for one job.

    ``run`` is the running one, None for a new job. ``changes`` are lines for people, none if the job stays as it is.
    ``refusals`` are changes that the job's state does not allow. ``recount`` has the aggregates whose past lacks
    a change, until ``surecount recount`` fills it. ``failure`` is the cause, if the job keeps failing.
    """

    job: Job
    run: Run | None
    changes: tuple[str, ...]
    refusals: tuple[Refusal, ...] = ()
    downtime: Downtime | None = None
    recount: tuple[str, ...] = ()
    failure: str | None = None

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        return {
            "job": self.job.short_name,
            "run": self.run.number if self.run else None,
            "changes": list(self.changes),
            "refusals": [refusal.to_dict() for refusal in self.refusals],
            "downtime_s": round(self.downtime.total_s, 1) if self.downtime else None,
            "recount": list(self.recount),
            "failure": self.failure,
        }


def plan(
    pipeline: Pipeline,
    job: Job,
    run: Run | None,
    code_hash: str,
    versions: Mapping[str, str],
    parallelism: int | None = None,
    downtime: Downtime | None = None,
    runs: Sequence[Run] = (),
    now_ms: int | None = None,
    code: Code | None = None,
) -> Plan:
    """Plan the upgrade of a job from ``run``, one of its ``runs``. ``parallelism`` defaults to that of ``run``.

    With ``now_ms``, the plan also says from when new time zone rules apply. ``code`` is the user's present code;
    by default it is that of ``run``.
    """
    if run is None:
        return Plan(job, None, ("the job is new",))
    was, pipeline = run.pipeline(), continuing(pipeline, [run])
    code = run.code if code is None else code
    changes = (
        *_aggregates(was, pipeline),
        *(zone_rules.changes(pipeline, runs, now_ms) if now_ms and job.kind == "aggregate" else ()),
        *(_running(was, pipeline) if job.kind == "aggregate" else ()),
        *_settings(was, pipeline),
        *_placement(pipeline, job, run),
        *(_remembered(was, pipeline) if pipeline.deduplicates and job.kind == pipeline.reading_job.kind else ()),
        *_code(run, code_hash, versions),
        *(() if job.is_relay else _users_code(run.code, code)),
        *_parallelism(run, parallelism),
    )
    refusals = tuple(refused_successor(pipeline, job, run, runs, parallelism or run.parallelism))
    recount = () if job.is_relay else _to_recount(Rules.of(was, run.code.digest), Rules.of(pipeline, code.digest))
    return Plan(job, run, changes, refusals, downtime, tuple(recount))


def changes_of_file(pipeline: Pipeline, job: Job, run: Run, code: Code) -> Iterator[str]:
    """Those lines of :func:`plan` that name a change of the user's files."""
    was, pipeline = run.pipeline(), continuing(pipeline, [run])
    yield from (line for line in _aggregates(was, pipeline) if not line.endswith(_UNCHANGED))
    yield from _running(was, pipeline) if job.kind == "aggregate" else ()
    yield from _settings(was, pipeline)
    yield from () if job.is_relay else _users_code(run.code, code)


def recount_command(plans: Iterable[Plan], pipeline: Pipeline, file: str) -> str | None:
    """The command that applies these plans to the past, if a recount would change anything."""
    names = dict.fromkeys(name for one in plans for name in one.recount)
    only = "".join(f" --aggregate {name}" for name in names) if len(names) < len(pipeline.aggregate) else ""
    return f"surecount recount {file}{only} --from TIME --to TIME --reason TEXT" if names else None


def _to_recount(was: Rules, now: Rules) -> Iterator[str]:
    """Not those with other windows: a recount leaves the time of the earlier ones alone."""
    for name in now.parts:
        difference = now.since_upgrade(was, name)
        if difference.names and WINDOW not in difference.changed:
            yield name


def _aggregates(was: Pipeline, now: Pipeline) -> Iterator[str]:
    before, after = was.spec().by_name, now.spec().by_name
    if before == after:
        return
    for name in {**before, **after}:
        if name not in after:
            yield f"aggregate {name!r} is removed: its open windows are written, marked as partial"
        elif name not in before:
            yield f"aggregate {name!r} is added, and counts records after the savepoint"
        elif before[name] == after[name]:
            yield f"aggregate {name!r} {_UNCHANGED}"
        else:
            old, new = (conditions_text(one.where) for side in (was, now) for one in side.aggregate if one.name == name)
            if before[name].where != after[name].where:
                where = f"{new} reads a field in another way" if old == new else f"{old} → {new}"
                yield f"aggregate {name!r}: where {where}; open windows keep what they have counted"
            yield from (f"aggregate {name!r}: {change}" for change in _aggregate(before[name], after[name]))


def _aggregate(was: Aggregate, now: Aggregate) -> Iterator[str]:
    if was.window != now.window:
        windows = f"{window_text(was.window)} → {window_text(now.window)}"
        yield f"window {windows}; open windows keep their bounds"
    if was.key != now.key:
        yield f"key {_listed(was.key)} → {_listed(now.key)}"
    added = added_measures(was, now)
    for kind in MEASURE_KINDS:
        had = [measure.field for measure in was.measures if measure.kind == kind]
        if had != [measure.field for measure in now.measures if measure.kind == kind and measure not in added]:
            yield f"{kind} {_listed(had)} → {_listed(one.field for one in now.measures if one.kind == kind)}"
    needed = {field.name for field in (*was.key, *was.measured) if field.is_required}
    for measure in added:
        is_demanding = measure.field.is_required and measure.field.name not in needed
        yield (
            f"{measure.kind} of {field_text(measure.field)} is added: it is null in closed windows, and marked as "
            f"partial in open ones{'; records without the field are rejected' if is_demanding else ''}"
        )


def _running(was: Pipeline, now: Pipeline) -> Iterator[str]:
    before = {aggregate.name: aggregate.running for aggregate in was.aggregate}
    for aggregate in now.aggregate:
        old, new = (value_text(ms and format_duration(ms)) for ms in (before.get(aggregate.name), aggregate.running))
        if old != new:
            yield f"aggregate {aggregate.name!r}: running {old} → {new}"


def _listed(fields: Iterable[Field]) -> str:
    return ", ".join(map(field_text, fields)) or "none"


def _settings(was: Pipeline, now: Pipeline) -> Iterator[str]:
    yield from changed_settings(was, now).values()
    old_zone, new_zone = (side.spec().event_time.date_zone for side in (was, now))
    if old_zone != new_zone and new_zone:
        yield f"an event time that is a date is read in {new_zone} from now on"


def _placement(pipeline: Pipeline, job: Job, run: Run) -> Iterator[str]:
    """To state the placement that a job has, or to leave it out, is no change."""
    if placement_rules.conflict(pipeline, job, run):
        yield f"state.placement: {run.placement} → {pipeline.state.placement}"


def _remembered(was: Pipeline, now: Pipeline) -> Iterator[str]:
    """What a change of ``source.remember`` means for old records."""
    if was.source.remember == now.source.remember:
        return
    before, after = (one.source.remember or one.source.horizon for one in (was, now))
    if after > before:
        yield (
            f"event ids are kept for {format_duration(after)} from now on; forgotten ones do not come back, so records "
            f"that are over {format_duration(before)} old today are still rejected"
        )
    elif after < before:
        yield (
            f"event ids that are over {format_duration(after)} old are forgotten for good, and records of that age are "
            "rejected"
        )
    if now.source.remember is not None and now.source.horizon < was.source.horizon:
        yield f"a copy is a duplicate only within {format_duration(now.source.horizon)} of its event's time"


def _code(run: Run, code_hash: str, versions: Mapping[str, str]) -> Iterator[str]:
    if run.code_hash != code_hash:
        yield f"code: {run.code_hash} → {code_hash}"
    for name in sorted({*run.versions, *versions} - {"jars", SHIPPED, CLUSTER}):
        if run.versions.get(name) != versions.get(name):
            yield f"{name}: {value_text(run.versions.get(name))} → {value_text(versions.get(name))}"
    before, after = (set(found.get("jars", "").split()) for found in (run.versions, versions))
    yield from (f"jar {name} is removed" for name in sorted(before - after))
    yield from (f"jar {name} is added" for name in sorted(after - before))
    had, has = hashes(run.versions), hashes(versions)
    yield from (f"jar {name}: {had[name]} → {has[name]}" for name in has if had.get(name, has[name]) != has[name])


def _users_code(was: Code, now: Code) -> Iterator[str]:
    if was.files and (names := now.files_unlike(was)):
        shown = ", ".join(names[:_NAMED_FILES]) + (", …" if len(names) > _NAMED_FILES else "")
        yield f"your code has changed ({shown}): if that changes past numbers, `close` needs a recount"


def _parallelism(run: Run, parallelism: int | None) -> Iterator[str]:
    if parallelism is not None and parallelism != run.parallelism:
        yield f"parallelism: {run.parallelism} → {parallelism}"
