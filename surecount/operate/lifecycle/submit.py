"""Record a job in the run ledger, and submit it to a Flink cluster, unless the plan of its start refuses that."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from surecount._util.clock import now_ms
from surecount._util.temporary import Folder
from surecount.cluster.flink import job_jars, placement_rules, zone_rules
from surecount.cluster.flink.client import versions
from surecount.cluster.flink.code import (
    can_place_evenly,
    check_decode,
    hash_of_code,
    package_for,
    unzip_code,
    users_code_in,
    zip_code,
)
from surecount.cluster.flink.job_jars import JobJars
from surecount.cluster.flink.launch import RefusedError, WaitingClient, build_ahead, launch
from surecount.cluster.flink.launchers import APPLICATION, CLUSTER, launcher_of
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.flink.run_ledger import Ledger, Run, TakenError, hash_of, newest
from surecount.cluster.flink.snapshots import Folders, lineage
from surecount.cluster.flink.steps import OnStep, Step, ignore_step
from surecount.cluster.flink.storage import uri_of
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.record_limits import limits_of
from surecount.cluster.local import job_settings
from surecount.errors import SurecountError
from surecount.history.defaults import continuing
from surecount.history.evidence.input import cut_start
from surecount.model.config import Job, Pipeline
from surecount.model.config.kept_rules import KeptRules, kept
from surecount.model.config.stored import config_of
from surecount.model.refusals import UNREAD_RECORDS, accepts_unchecked, check_codes
from surecount.model.spec import EVEN, HASHED
from surecount.operate.lifecycle.placing import runs_with_buckets
from surecount.operate.lifecycle.restore import LATEST, first_offsets, ids_of_topics, last_offsets
from surecount.operate.lifecycle.restore_rules import EARLIEST, refused_successor, statement
from surecount.operate.lifecycle.start_plan import Start, StartPlan, plan_start
from surecount.operate.lifecycle.unfinished import Outcome, check_not_finished, check_same, outcome_of


def submit(
    pipeline: Pipeline,
    pipeline_file: Path,
    flink: Flink,
    environment: dict[str, str],
    *,
    job: Job | None = None,
    parallelism: int = 1,
    bounded: bool = False,
    snapshot: str | None = None,
    accepted: Collection[str] = (),
    code: bytes | None = None,
    waiting: WaitingClient | None = None,
    on_step: OnStep = ignore_step,
) -> str:
    """Submit one job of a pipeline and return its id. Programs use ``Control.submit``, which adds the start policy.

    - ``environment``: the environment of Flink's command line, which names its conf and lib folders.
    - ``job``: one of ``pipeline.jobs``; by default the aggregate job.
    - ``snapshot``: path of a savepoint or checkpoint to start from, or ``LATEST`` for the newest one, if there is any.
    - ``accepted``: codes of refusals to override.
    - ``code``: the :func:`~surecount.cluster.flink.job_jars.archive` of an earlier run, in place of the present code
      and jars.
    - ``waiting``: the client that :func:`build_successor` has started.

    If the newest run in the ledger was recorded but never reached Flink, that run is submitted, as it was recorded.

    Raises SurecountError with the refusals or Flink's cause, TakenError if another command was faster, and
    UnsettledError if it is unknown whether Flink has accepted the job.
    """
    job = job or pipeline.aggregate_job
    check_codes("start", accepted)
    if code is None:
        check_decode(pipeline_file, pipeline)
    on_step(Step.CHECKING.of(job.name))
    folders = Folders.of(flink)
    ledger = Ledger(folders.savepoints, job.name)
    runs = ledger.runs()
    start = Start(continuing(pipeline, runs), job, parallelism, bounded, snapshot, accepted, code)
    if unsubmitted := _unsubmitted_run(job, flink, folders, runs):
        start = _as_recorded(start, unsubmitted, ledger)
    plan = plan_start(start, folders, runs, environment)
    plan.check()
    with shipped_code(start.pipeline, pipeline_file, start.code) as shipped:
        jars = job_jars.choose(flink, environment, None if start.code is None else shipped)
        settings = job_settings.to_add(flink.settings(), environment)
        run = unsubmitted or next_run(plan, shipped, jars)
        if unsubmitted is None:
            run = replace(run, versions=run.versions | {CLUSTER: flink.url})
            record(plan, run, shipped, jars, lambda: on_step(Step.RECORDING.of(job.name)))
        commit_offsets(plan, run)
        on_step(Step.SUBMITTING.of(job.name))
        try:
            jars.check()
            variables = jars.environment | statement(plan.origin, start.accepted) | known_voids(ledger, shipped.parent)
            launch(
                start.pipeline, flink, variables, start.job, run, shipped.parent, settings=settings,
                moved=plan.drops_state, resets=offset_resets(start.job, run), waiting=waiting, earlier=plan.earlier,
            )  # fmt: skip
        except RefusedError as refused:
            ledger.refused(run, refused.message)
            raise
    return run.job_id


def known_voids(ledger: Ledger, folder: Path) -> dict[str, str]:
    """The environment variable that names a file with the void ids of earlier generations."""
    file = folder / "void ids.json"
    file.write_text(json.dumps(ledger.known_void_ids() or []), encoding="utf-8")
    return {"SURECOUNT_VOID_IDS": str(file)}


def _unsubmitted_run(job: Job, flink: Flink, folders: Folders, runs: Sequence[Run]) -> Run | None:
    """The newest run, if it was recorded but never reached Flink. Refuses a job that runs or has finished."""
    last = newest(runs)
    has_snapshots = last is not None and bool(folders.paths([last]))
    # Ask Flink after reading the ledger, and only once. A job that starts later has the run number or job id that this
    # run would get, so the ledger or Flink refuses one of the two.
    listed = flink.jobs()
    if running := next((other for other in listed if other.name == job.name and other.state in RUNNING_STATES), None):
        raise TakenError(
            f"{job.name} runs already, as job {running.id}",
            "stop it first; `surecount start` starts only jobs that do not run",
        )
    if last is None or launcher_of(last) == APPLICATION:  # its launcher submits it, or nobody does
        return None
    state = next((other.state for other in listed if other.id == last.job_id), None)
    outcome = outcome_of(last, has_snapshots=has_snapshots, state=state)
    check_not_finished(last, job.name, outcome)
    return last if outcome is Outcome.NOT_SUBMITTED else None


def _as_recorded(wanted: Start, run: Run, ledger: Ledger) -> Start:
    """The start of an unsubmitted run, with its recorded pipeline and code. Refuses a start with other settings."""
    name = wanted.job.name
    if wanted.code is not None:
        raise SurecountError(
            f"run {run.number} of {name} is recorded, but may not have reached Flink yet",
            "`surecount start` submits it",
            exit_code=1,
        )
    snapshot = wanted.snapshot if wanted.snapshot in (None, LATEST) else uri_of(wanted.snapshot)
    check_same(run, name, snapshot, wanted.parallelism, bounded=wanted.bounded)
    pipeline = run.pipeline(wanted.pipeline)
    return replace(
        wanted, pipeline=pipeline, job=pipeline.job(wanted.job.short_name),
        snapshot=run.snapshot, accepted=run.accepted, code=job_jars.archive(ledger, run), is_recorded=True,
    )  # fmt: skip


@contextmanager
def shipped_code(pipeline: Pipeline, pipeline_file: Path, archived: bytes | None) -> Iterator[Path]:
    """A temporary folder named ``code``, with the ``archived`` code or else the present one."""
    with Folder("submit") as folder:
        shipped = folder / "code"
        if archived is None:
            package_for(shipped, pipeline_file, pipeline)
        else:
            unzip_code(archived, shipped)
        yield shipped


def next_run(plan: StartPlan, shipped: Path, jars: JobJars) -> Run:
    """The run of a plan, with the code in the folder ``shipped``."""
    start, origin = plan.start, plan.origin
    pipeline, job, last = start.pipeline, start.job, newest(plan.runs)
    number = last.number + 1 if last else 1
    return Run(
        number=number,
        job_id=plan.ledger.job_id(number),
        started_ms=now_ms(),
        snapshot=origin.path if origin else None,
        offsets=tuple((*partition, offset) for partition, offset in origin.offsets.items()) if origin else (),
        parallelism=start.parallelism,
        bounded=start.bounded,
        config=config_of(pipeline),
        config_hash=hash_of(config_of(pipeline)),
        code_hash=hash_of_code(shipped),
        code=users_code_in(shipped),
        versions=versions(jars.environment) | jars.versions(),
        transactional_id_prefix=job.transactional_id_prefix(),
        accepted=tuple(start.accepted),
        topic_ids=ids_of_topics(job) or (origin.run.topic_ids if origin else {}),
        output_ids=topics.ids_of(pipeline.kafka, [one for one in job.outputs if one != pipeline.topics.running]),
        limits=limits_of(pipeline, job),
        zones=_zones(pipeline, job, plan.runs, is_rollback=start.code is not None),
        begins=first_offsets(job),
        ends=last_offsets(job) if start.bounded else (),
        recovery_number=origin.recovery_number if origin else last.recovery_number if last else 0,
        placement=_placement(plan, shipped),
    )


def record(
    plan: StartPlan, run: Run, shipped: Path, jars: JobJars, on_recording: Callable[[], None] = lambda: None
) -> None:
    """Add a run, its code and its jars to the ledger. Without it, the job's snapshots could not be restored."""
    ledger = plan.ledger
    cut_start.note(plan.start.pipeline, run)
    ledger.keep_code(run.code_hash, zip_code(shipped))
    if run.pipeline().source.functions:
        ledger.keep_code_digests([*plan.runs, run])
    jars.keep(ledger)
    on_recording()
    ledger.add(run)


def _placement(plan: StartPlan, shipped: Path) -> str:
    """The placement of a new run. Raises SurecountError if that must be even, and the ``shipped`` code is too old."""
    start, origin, pipeline = plan.start, plan.origin, plan.start.pipeline
    if origin is None:
        placement = placement_rules.for_run(pipeline, start.job, None, runs_with_buckets(pipeline, plan.folders))
    else:
        placement = placement_rules.for_run(pipeline, start.job, origin.run)
    if placement != EVEN or can_place_evenly(shipped):
        return placement
    if origin is None and pipeline.state.placement is None:
        return HASHED
    raise SurecountError(
        f'{start.job.name} has the placement "even", which the code of surecount 0.3.0 and earlier does not know',
        "start it with the present code: `surecount start`",
        exit_code=1,
    )


def _zones(pipeline: Pipeline, job: Job, runs: Sequence[Run], *, is_rollback: bool = False) -> KeptRules:
    return {} if job.is_relay else kept(zone_rules.for_run(pipeline, runs, None if is_rollback else now_ms()))


def commit_offsets(plan: StartPlan, run: Run) -> None:
    """After a recovery from a backup, commit the snapshot's offsets to the job's group.

    Sources then start at the committed offsets, not at those in their state. In later runs this still holds for
    partitions without a record read since.
    """
    if run.recovery_number:
        offsets = {at: offset for at, offset in plan.origin.offsets.items() if offset >= 0} if plan.origin else {}
        consumer_groups.commit(plan.start.job.source, plan.start.job.group_id, offsets)


@contextmanager
def build_successor(
    pipeline: Pipeline, pipeline_file: Path, flink: Flink, environment: dict[str, str], job: Job, parallelism: int
) -> Iterator[WaitingClient]:
    """Build the job that is to follow the newest run, while that still runs. Nothing is recorded or submitted.

    Raises SurecountError if the run's state does not fit the pipeline, or if the job cannot be built.
    """
    ledger = Ledger(Folders.of(flink).savepoints, job.name)
    runs = ledger.runs()
    pipeline, last = continuing(pipeline, runs), runs[-1]
    if refusals := [*refused_successor(pipeline, job, last, runs, parallelism)]:
        raise SurecountError("\n".join(map(str, refusals)), exit_code=1)
    check_decode(pipeline_file, pipeline)
    with shipped_code(pipeline, pipeline_file, None) as shipped:
        expected = replace(
            last, job_id=ledger.job_id(last.number + 1), parallelism=parallelism, bounded=False,
            config_hash=hash_of(config_of(pipeline)), code_hash=hash_of_code(shipped), limits=limits_of(pipeline, job),
            zones=_zones(pipeline, job, runs), accepted=(), code=users_code_in(shipped),
        )  # fmt: skip
        variables = job_jars.choose(flink, environment).environment | known_voids(ledger, shipped.parent)
        with build_ahead(
            pipeline, flink, variables, job, expected, shipped.parent,
            lineage(runs), job_settings.to_add(flink.settings(), environment),
        ) as client:  # fmt: skip
            yield client


def offset_resets(job: Job, run: Run) -> list[str]:
    """Replacements for next offsets that no longer exist, as TOPIC:PARTITION:OFFSET:NEW_OFFSET.

    Without them the source would fail. The checks have shown that only transaction markers are missing, or the user has
    accepted the loss.
    """
    if not run.offsets:
        return []
    try:
        available = topics.offsets(*patterns.reads(job))
    except SurecountError:
        if accepts_unchecked(UNREAD_RECORDS, run.accepted):
            return []
        raise
    return resets(run.offsets, available)


def resets(offsets: Iterable[tuple[str, int, int]], available: Mapping[tuple[str, int], tuple[int, int]]) -> list[str]:
    """Reset each offset outside of the ``available`` range, earliest to next offset, to the earliest one.

    Returns them as TOPIC:PARTITION:OFFSET:NEW_OFFSET.
    """
    found = []
    for topic, partition, offset in offsets:
        low, high = available.get((topic, partition), (0, offset))
        if (offset == EARLIEST and low > 0) or 0 <= offset < low or offset > high:
            found.append(f"{topic}:{partition}:{offset}:{low}")
    return found


def confirm(job: Job, flink: Flink, job_id: str, on_step: OnStep = ignore_step) -> None:
    """Check that a job which was just started is the newest run in the ledger and the only running job of its name.

    Otherwise cancel it and raise TakenError.
    """
    on_step(Step.CONFIRMING.of(job.name))
    runs = Ledger(Folders.of(flink).savepoints, job.name).runs()
    top = [run.job_id for run in runs if run.number == runs[-1].number]
    others = [other.id for other in flink.all_running(job.name) if other.id != job_id]
    if top == [job_id] and not others:
        return
    why = f"job {', '.join(others)} runs as well" if others else f"the ledger's newest run is job {' and '.join(top)}"
    end = "has ended"
    if flink.state(job_id) in RUNNING_STATES:
        flink.cancel(job_id)
        end = "was cancelled"
    raise TakenError(
        f"another command has started {job.name}: {why}; the job of this command, {job_id}, {end}",
        "`surecount jobs` lists all jobs; cancel those that are not the newest run, and `surecount start` the newest "
        "if it does not run",
    )
