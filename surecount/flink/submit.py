"""Check a job as far as possible before it runs, record it in the run ledger, and submit it to a Flink cluster."""

from __future__ import annotations

import os
import platform
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from importlib import metadata
from pathlib import Path

from surecount import __version__
from surecount.config import Job, Pipeline
from surecount.errors import SurecountError
from surecount.flink.code import check_decode, hash_of_code, package, unzip_code, zip_code
from surecount.flink.launch import RefusedError, WaitingClient, build_ahead, launch
from surecount.flink.rest import RUNNING_STATES, Flink
from surecount.flink.restore import LATEST, check_accepted, find, first_offsets, ids_of_topics
from surecount.flink.restore_rules import EARLIEST, refused_successor
from surecount.flink.run_ledger import Ledger, Run, TakenError, begun, config_of, hash_of, newest, now_ms
from surecount.flink.snapshots import Folders
from surecount.flink.steps import OnStep, Step, ignore_step
from surecount.flink.storage import uri_of
from surecount.flink.unfinished import Outcome, check_not_finished, check_same, outcome_of
from surecount.kafka import consumer_groups, topics


def check_outputs_empty(pipeline: Pipeline, job: Job) -> None:
    """Refuse a start from nothing if the output topics hold records of an earlier run, which would be written again."""
    found = topics.offsets(pipeline.kafka, job.outputs)
    if written := {topic for (topic, _), (low, high) in found.items() if high > low}:
        raise SurecountError(
            f"{', '.join(sorted(written))}: records of an earlier run exist, and a new run would write them again",
            "continue the earlier run with `surecount start` (--from PATH selects a snapshot), or give the pipeline "
            "new output topics",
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
    """Submit one job of a pipeline and return its id.

    - ``environment``: the environment of Flink's command line, which names its conf and lib folders.
    - ``job``: one of ``pipeline.jobs``; by default the aggregate job.
    - ``snapshot``: path of a savepoint or checkpoint to start from, or ``LATEST`` for the newest one, if there is any.
    - ``accepted``: codes of refusals to override.
    - ``code``: archived code of an earlier run, to use instead of the present code.
    - ``waiting``: the client that :func:`build_successor` has started.

    If the newest run in the ledger was recorded but never reached Flink, that run is submitted, as it was recorded.

    Raises SurecountError with the refusals or Flink's cause, TakenError if another command was faster, and
    UnsettledError if it is unknown whether Flink has accepted the job.
    """
    job = job or pipeline.aggregate_job
    check_accepted(accepted)
    if code is None:
        check_decode(pipeline_file, pipeline)
    on_step(Step.CHECKING.of(job.name))
    folders = Folders.of(flink)
    ledger = Ledger(folders.savepoints, job.name)
    runs = ledger.runs()
    last, unfinished = newest(runs), False
    has_snapshots = last is not None and bool(folders.paths([last]))
    # Ask Flink after reading the ledger, and only once. A job that starts later has the run number or job id that this
    # run would get, so the ledger or Flink refuses one of the two.
    jobs = flink.jobs()
    if running := next((one for one in jobs if one.name == job.name and one.state in RUNNING_STATES), None):
        raise TakenError(
            f"{job.name} runs already, as job {running.id}",
            "stop it first; `surecount start` starts only jobs that do not run",
        )
    if last is not None:
        state = next((one.state for one in jobs if one.id == last.job_id), None)
        outcome = outcome_of(last, has_snapshots=has_snapshots, state=state)
        check_not_finished(last, job.name, outcome)
        if unfinished := outcome is Outcome.NOT_SUBMITTED:
            if code is not None:
                raise SurecountError(
                    f"run {last.number} of {job.name} is recorded, but may not have reached Flink yet",
                    "`surecount start` submits it",
                    exit_code=1,
                )
            wanted = snapshot if snapshot in (None, LATEST) else uri_of(snapshot)
            check_same(last, job.name, wanted, parallelism, bounded=bounded)
            pipeline, code = last.pipeline(pipeline), ledger.code(last.code_hash)
            job = pipeline.job(job.short_name)  # with the topics that the run was recorded with
            snapshot, accepted = last.snapshot, last.accepted
    origin = None
    if snapshot is not None:
        origin = find(pipeline, job, folders, runs, snapshot, environment, parallelism, accepted, bounded=bounded)
    if origin is None:
        if begun(runs) and snapshot is None and not unfinished:
            raise _has_earlier_runs(job, runs[-1])
        check_outputs_empty(pipeline, job)
    with tempfile.TemporaryDirectory(prefix="surecount-submit-") as folder:
        shipped = Path(folder) / "code"
        if code is None:
            package(shipped, pipeline_file, pipeline.source.decode)
        else:
            unzip_code(code, shipped)
        if last is not None and unfinished:
            run = last
        else:
            number = last.number + 1 if last else 1
            run = Run(
                number=number,
                job_id=ledger.job_id(number),
                started_ms=now_ms(),
                snapshot=origin.path if origin else None,
                offsets=tuple((*partition, offset) for partition, offset in origin.offsets.items()) if origin else (),
                parallelism=parallelism,
                bounded=bounded,
                config=config_of(pipeline),
                config_hash=hash_of(config_of(pipeline)),
                code_hash=hash_of_code(shipped),
                versions=versions(environment),
                transactional_id_prefix=job.transactional_id_prefix(),
                accepted=tuple(accepted),
                topic_ids=ids_of_topics(job) or (origin.run.topic_ids if origin else {}),
                output_ids=topics.ids_of(pipeline.kafka, job.outputs),
                begins=first_offsets(job),
                recovery_number=origin.recovery_number if origin else last.recovery_number if last else 0,
            )
            ledger.keep_code(run.code_hash, zip_code(shipped))
            on_step(Step.RECORDING.of(job.name))
            # Before the submission: without a record of its run, a job's snapshots could not be restored.
            ledger.add(run)
        if run.recovery_number:
            # After a recovery from a backup, sources start at the committed offsets, not at those in their state. In
            # later runs this still holds for partitions without a record read since.
            offsets = (
                {partition: offset for partition, offset in origin.offsets.items() if offset >= 0} if origin else {}
            )
            consumer_groups.commit(job.source, job.group_id, offsets)
        on_step(Step.SUBMITTING.of(job.name))
        try:
            launch(
                pipeline, flink, environment, job, run, Path(folder),
                moved=origin is not None and origin.moved, resets=offset_resets(job, run), waiting=waiting,
            )  # fmt: skip
        except RefusedError as refused:
            ledger.refused(run, refused.message)
            raise
    return run.job_id


@contextmanager
def build_successor(
    pipeline: Pipeline, pipeline_file: Path, flink: Flink, environment: dict[str, str], job: Job, parallelism: int
) -> Iterator[WaitingClient]:
    """Build the job that is to follow the newest run, while that still runs. Nothing is recorded or submitted.

    Raises SurecountError if the run's state does not fit the pipeline, or if the job cannot be built.
    """
    ledger = Ledger(Folders.of(flink).savepoints, job.name)
    runs = ledger.runs()
    last = runs[-1]
    if refusals := [*refused_successor(pipeline, job, last, runs, parallelism)]:
        raise SurecountError("\n".join(map(str, refusals)), exit_code=1)
    check_decode(pipeline_file, pipeline)
    with tempfile.TemporaryDirectory(prefix="surecount-submit-") as folder:
        shipped = Path(folder) / "code"
        package(shipped, pipeline_file, pipeline.source.decode)
        expected = replace(
            last, job_id=ledger.job_id(last.number + 1), parallelism=parallelism, bounded=False,
            config_hash=hash_of(config_of(pipeline)), code_hash=hash_of_code(shipped),
        )  # fmt: skip
        with build_ahead(pipeline, flink, environment, job, expected, Path(folder)) as client:
            yield client


def offset_resets(job: Job, run: Run) -> list[str]:
    """Replacements for next offsets that no longer exist, as TOPIC:PARTITION:OFFSET:NEW_OFFSET.

    Without them the source would fail. The checks have shown that only transaction markers are missing, or the user has
    accepted the loss.
    """
    if not run.offsets or run.recovery_number:
        return []
    try:
        available = topics.offsets(*job.reads)
    except SurecountError:
        if "unchecked" in run.accepted:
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
        f"the run ledger has {last.number} run(s) of {job.name}: a start from nothing would count "
        "records again, and miss those that Kafka has deleted",
        "continue the last run with `surecount start` (--from PATH selects a snapshot), or give the pipeline another "
        "name",
        exit_code=1,
    )


def versions(environment: dict[str, str]) -> dict[str, str]:
    """The versions of the software that a job uses, by name. ``jars`` lists file names."""
    jars = sorted(path.name for path in Path(environment["FLINK_LIB_DIR"]).glob("*.jar"))
    return {
        "surecount": __version__,
        "python": platform.python_version(),
        **{name: metadata.version(name) for name in ("apache-flink", "apache-beam", "pyarrow", "numpy")},
        "jars": " ".join(jars),
    }


def client_environment() -> dict[str, str]:
    """The environment for the command line of the Flink installation in FLINK_HOME."""
    home = os.environ.get("FLINK_HOME")
    if home is None:
        raise SurecountError(
            "--flink needs a local Flink installation to submit with, and FLINK_HOME is not set",
            "set FLINK_HOME to the folder that contains bin/flink; FLINK_CONF_DIR and FLINK_LIB_DIR if they are "
            "elsewhere",
        )
    environment = {"FLINK_LIB_DIR": str(Path(home) / "lib"), **os.environ, "FLINK_BIN_DIR": str(Path(home) / "bin")}
    lib = environment["FLINK_LIB_DIR"]
    # Otherwise the client would ship flink-python with the job. Then the job's class loader has it, and the cluster's
    # jars, of which ours is one, cannot see it.
    if not [*Path(lib).glob("flink-python-*.jar")]:
        raise SurecountError(
            f"{lib}, the client's lib folder, has no flink-python jar",
            "copy it from Flink's opt folder into this folder and into the lib folders of the cluster",
        )
    return environment


def check_client_tls(url: str, environment: Mapping[str, str]) -> None:
    """Raise SurecountError if ``url`` needs TLS and the configuration of Flink's command line does not set it up.

    The command line takes its keys from there only, and would connect without TLS.
    """
    folder = Path(environment.get("FLINK_CONF_DIR") or Path(environment["FLINK_BIN_DIR"]).with_name("conf"))
    file = folder / "config.yaml"
    if url.startswith("https:") and not (file.is_file() and "ssl" in file.read_text(encoding="utf-8")):
        raise SurecountError(
            f"--flink {url}: {file} has no TLS settings, and Flink's command line reads its keys from there",
            "set security.ssl.rest.enabled: true and the keystore in that file (docs/deploy.md), let only you read it, "
            "and set FLINK_CONF_DIR to its folder",
        )
