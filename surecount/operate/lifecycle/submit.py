"""Check a job as far as possible before it runs, record it in the run ledger, and submit it to a Flink cluster."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from surecount._util.clock import now_ms
from surecount._util.temporary import Folder
from surecount._util.wording import plural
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
from surecount.cluster.flink.run_ledger import Ledger, Run, TakenError, begun, hash_of, newest
from surecount.cluster.flink.snapshots import Folders, Snapshot, lineage
from surecount.cluster.flink.steps import OnStep, Step, ignore_step
from surecount.cluster.flink.storage import uri_of
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.record_limits import limits_of
from surecount.cluster.local import job_settings
from surecount.errors import DeniedError, SurecountError
from surecount.history.defaults import continuing
from surecount.history.evidence.input import cut_start
from surecount.history.log import KafkaLog
from surecount.model import misfits
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.config.kept_rules import KeptRules, kept
from surecount.model.config.stored import config_of
from surecount.model.refusals import (
    UNREAD_RECORDS,
    accepts_unchecked,
    check_codes,
)
from surecount.model.spec import EVEN, HASHED
from surecount.operate.lifecycle.placing import runs_with_buckets
from surecount.operate.lifecycle.restore import LATEST, find, first_offsets, ids_of_topics, last_offsets
from surecount.operate.lifecycle.restore_rules import (
    EARLIEST,
    refused_beside_application,
    refused_successor,
    statement,
)
from surecount.operate.lifecycle.unfinished import Outcome, check_not_finished, check_same, outcome_of


def written_outputs(pipeline: Pipeline, job: Job) -> set[str]:
    """The output topics of a job that hold committed records. A job that died before a checkpoint has only others."""
    offsets = topics.offsets(pipeline.kafka, job.outputs)
    filled = [at for at, (low, high) in offsets.items() if high > low]
    if filled:
        with suppress(DeniedError), closing(KafkaLog(pipeline.kafka)) as log:
            filled = [at for at, records in log.sample(log.bounds(filled)).items() if records]
    return {topic for topic, _ in filled}


def check_outputs_empty(pipeline: Pipeline, job: Job) -> None:
    """Refuse a start from nothing if the output topics hold records of an earlier run, which would be written again."""
    if written := written_outputs(pipeline, job):
        raise SurecountError(
            f"{', '.join(sorted(written))}: records of an earlier run exist, and a new run would write them again",
            f"continue the earlier run with `surecount start`; if its state is lost, {REBUILD}",
            exit_code=1,
        )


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
    if not any(run.adopted for run in runs):
        check_begun_by_rebuild(pipeline, ledger)
    check_never_inline(pipeline, job, folders)
    start = Start(continuing(pipeline, runs), job, parallelism, bounded, snapshot, accepted, code)
    if unsubmitted := _unsubmitted_run(job, flink, folders, runs):
        start = _as_recorded(start, unsubmitted, ledger)
    origin = _origin(start, folders, runs, environment, is_recorded=unsubmitted is not None)
    with shipped_code(start.pipeline, pipeline_file, start.code) as shipped:
        jars = job_jars.choose(flink, environment, None if start.code is None else shipped)
        settings = job_settings.to_add(flink.settings(), environment)
        run = unsubmitted or next_run(start, origin, folders, ledger, runs, shipped, jars)
        if unsubmitted is None:
            run = replace(run, versions=run.versions | {CLUSTER: flink.url})
            cut_start.note(start.pipeline, run)
            record(run, ledger, runs, shipped, jars, lambda: on_step(Step.RECORDING.of(job.name)))
        if run.recovery_number:
            commit_offsets(start.job, origin)
        on_step(Step.SUBMITTING.of(job.name))
        try:
            jars.check()
            variables = jars.environment | statement(origin, start.accepted) | known_voids(ledger, shipped.parent)
            launch(
                start.pipeline, flink, variables, start.job, run, shipped.parent, settings=settings,
                moved=drops_state(start, origin), resets=offset_resets(start.job, run), waiting=waiting,
                earlier=lineage([other for other in runs if other.number <= origin.run.number]) if origin else (),
            )  # fmt: skip
        except RefusedError as refused:
            ledger.refused(run, refused.message)
            raise
    return run.job_id


@dataclass(frozen=True)
class Start:
    """What to start. The fields are the arguments of :func:`submit`."""

    pipeline: Pipeline
    job: Job
    parallelism: int
    bounded: bool
    snapshot: str | None
    accepted: Collection[str]
    code: bytes | None


def drops_state(start: Start, origin: Snapshot | None) -> bool:
    """Whether the snapshot has state that the job does not take: after a recovery, or of the sink of running totals."""
    if origin is None:
        return False
    had_running = start.job.kind == "aggregate" and origin.run.pipeline().has_running
    return origin.moved or (had_running and not start.pipeline.has_running)


def check_begun_by_rebuild(pipeline: Pipeline, ledger: Ledger) -> None:
    """Refuse to begin a later generation in another way. It would count void events."""
    if pipeline.generation > 1 and ledger.known_void_ids() is None:
        raise SurecountError(
            f"generation {pipeline.generation} of {pipeline.name} is not in the run ledger",
            "`surecount rebuild PIPELINE --reason TEXT` begins it; a new pipeline needs no `generation`",
            exit_code=1,
        )


def known_voids(ledger: Ledger, folder: Path) -> dict[str, str]:
    """The environment variable that names a file with the void ids of earlier generations."""
    file = folder / "void ids.json"
    file.write_text(json.dumps(ledger.known_void_ids() or []), encoding="utf-8")
    return {"SURECOUNT_VOID_IDS": str(file)}


def check_never_inline(pipeline: Pipeline, job: Job, folders: Folders) -> None:
    """Refuse an ingest job beside an aggregate job that deduplicates. It would write every reject again."""
    if job.kind != "ingest":
        return
    runs = Ledger(folders.savepoints, pipeline.aggregate_job.name).runs()
    if begun(runs) and runs[-1].pipeline().is_inline:
        refusal = misfits.of_mode(was_inline=True)
        raise SurecountError(f"{pipeline.name}: {refusal.message}", f"{refusal.hint}; or {REBUILD}", exit_code=1)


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
        snapshot=run.snapshot, accepted=run.accepted, code=job_jars.archive(ledger, run),
    )  # fmt: skip


def _origin(
    start: Start, folders: Folders, runs: Sequence[Run], environment: Mapping[str, str], *, is_recorded: bool
) -> Snapshot | None:
    """The snapshot to restore; None for a start from nothing. Refuses a start that would lose or repeat records."""
    if start.snapshot is not None:
        origin = find(
            start.pipeline, start.job, folders, runs, start.snapshot, environment, start.parallelism, start.accepted,
            bounded=start.bounded,
        )  # fmt: skip
        if refusal := refused_beside_application(start.job, folders.begun(runs), origin, start.accepted):
            raise SurecountError(str(refusal), exit_code=1)
        if origin is not None:
            return origin
    elif begun(runs) and not is_recorded:
        raise _has_earlier_runs(start.job, runs[-1])
    check_outputs_empty(start.pipeline, start.job)
    return None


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


def next_run(
    start: Start,
    origin: Snapshot | None,
    folders: Folders,
    ledger: Ledger,
    runs: Sequence[Run],
    shipped: Path,
    jars: JobJars,
) -> Run:
    """The run that follows ``runs``, with the code in the folder ``shipped``."""
    pipeline, job, last = start.pipeline, start.job, newest(runs)
    number = last.number + 1 if last else 1
    return Run(
        number=number,
        job_id=ledger.job_id(number),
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
        zones=_zones(pipeline, job, runs, is_rollback=start.code is not None),
        begins=first_offsets(job),
        ends=last_offsets(job) if start.bounded else (),
        recovery_number=origin.recovery_number if origin else last.recovery_number if last else 0,
        placement=_placement(start, origin, folders, shipped),
    )


def record(
    run: Run,
    ledger: Ledger,
    earlier: Sequence[Run],
    shipped: Path,
    jars: JobJars,
    on_recording: Callable[[], None] = lambda: None,
) -> None:
    """Add a run, its code and its jars to the ledger. Without it, the job's snapshots could not be restored."""
    ledger.keep_code(run.code_hash, zip_code(shipped))
    if run.pipeline().source.functions:
        ledger.keep_code_digests([*earlier, run])
    jars.keep(ledger)
    on_recording()
    ledger.add(run)


def _placement(start: Start, origin: Snapshot | None, folders: Folders, shipped: Path) -> str:
    """The placement of a new run. Raises SurecountError if that must be even, and the ``shipped`` code is too old."""
    pipeline = start.pipeline
    if origin is None:
        placement = placement_rules.for_run(pipeline, start.job, None, runs_with_buckets(pipeline, folders))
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


def commit_offsets(job: Job, origin: Snapshot | None) -> None:
    """Commit a snapshot's offsets to the job's group.

    After a recovery from a backup, sources start at the committed offsets, not at those in their state. In later runs
    this still holds for partitions without a record read since.
    """
    offsets = {partition: offset for partition, offset in origin.offsets.items() if offset >= 0} if origin else {}
    consumer_groups.commit(job.source, job.group_id, offsets)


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


def _has_earlier_runs(job: Job, last: Run) -> SurecountError:
    return SurecountError(
        f"the run ledger has {plural(last.number, 'runs')} of {job.name}: a start from nothing would count "
        "records again, and miss those that Kafka has deleted",
        f"continue the last run with `surecount start` (--from PATH selects a snapshot); to count again, {REBUILD}",
        exit_code=1,
    )
