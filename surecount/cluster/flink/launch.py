"""Submit a job with Flink's command line, and interpret its output."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import MappingProxyType
from urllib.parse import urlsplit

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink import s3
from surecount.cluster.flink.client import direct_to_workers
from surecount.cluster.flink.code import program
from surecount.cluster.flink.command_line import FlinkRun, write_entry
from surecount.cluster.flink.rest import Flink, innermost
from surecount.cluster.flink.run_ledger import Run, TakenError
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline

JOB_ID = "$internal.pipeline.job-id"
"""The Flink setting that fixes the id of a job."""

_SHOWN_LINES = 12

_WAITING = "waiting for the savepoint"  # printed by surecount/datastream/submission.py
# If a version of Flink ignored the path that follows, the job would fail on this one, and not start without state.
_NO_SAVEPOINT = "file:///the-savepoint-was-not-passed-to-flink"

# Flink's Duplicate(Application|Job)SubmissionException: a job with this id is being submitted, runs, or has ended.
_SUBMITTED = re.compile(r"(Application|Job) has already been submitted\.")
_LISTED_WITHIN_S = 10.0

# The command line got no answer from Flink, so the job may have been accepted.
_UNANSWERED = re.compile(r"TimeoutException|ConnectException|ConnectionClosedException|Connection re(fused|set)")

_MINI_CLUSTER = {
    # The client's settings may be those of a real cluster.
    **dict.fromkeys(
        ("rest.address", "rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"), "127.0.0.1"
    ),
    **dict.fromkeys(("rest.bind-port", "blob.server.port"), "0"),
    **dict.fromkeys(("security.ssl.enabled", "security.ssl.rest.enabled", "security.ssl.internal.enabled"), "false"),
    **dict.fromkeys(("high-availability.type", "metrics.reporters"), "none"),
    "python.executable": sys.executable,
    "heartbeat.timeout": "10 min",  # both ends are in one JVM
}


class RefusedError(SurecountError):
    """Flink has refused a run and will never start it."""


class UnsettledError(SurecountError):
    """It is unknown whether Flink has accepted the job."""


@dataclass(frozen=True)
class WaitingClient:
    """Flink's command line, which has built the job of the ``expected`` run and waits for its savepoint."""

    command_line: FlinkRun
    expected: Run

    def can_submit(self, run: Run) -> bool:
        """Whether it still waits, and has built the job that ``run`` describes."""
        built_from = ("job_id", "code_hash", "config_hash", "parallelism", "bounded", "recovery_number", "topic_ids")
        variables = ("limits", "zones", "placement", "accepted")
        is_same = all(getattr(run, name) == getattr(self.expected, name) for name in (*built_from, *variables))
        return is_same and run.snapshot is not None and not self.command_line.has_ended

    def submit(self, run: Run) -> tuple[int, str]:
        """Submit the job from the run's snapshot. Returns the command line's exit code and output."""
        return self.command_line.finish(json.dumps(pointer(run.snapshot or "")) + "\n")


@contextmanager
def build_ahead(
    pipeline: Pipeline,
    flink: Flink,
    environment: dict[str, str],
    job: Job,
    run: Run,
    folder: Path,
    earlier: Sequence[Run] = (),
    settings: Mapping[str, str] = MappingProxyType({}),
) -> Iterator[WaitingClient]:
    """Build the job of a run whose savepoint does not exist yet, with the code in ``folder``/code.

    The client exits without submitting when the block ends, or when this process is killed. Raises SurecountError if
    the job cannot be built.
    """
    unfinished = replace(run, snapshot=_NO_SAVEPOINT)
    variables = _with_login(environment, flink) | variables_of(run, earlier, folder)
    arguments = _arguments(pipeline, flink, variables, job, unfinished, folder, (), settings, moved=False)
    command_line = FlinkRun([*arguments, "--await-savepoint"], variables)
    try:
        if not command_line.prints(_WAITING):
            exit_code, output = command_line.finish()
            why = _error_lines(output) or f"Flink's command line ended with exit code {exit_code}"
            raise SurecountError(f"the new job cannot be built:\n{why}", exit_code=1)
        yield WaitingClient(command_line, run)
    finally:
        command_line.finish()


def launch(
    pipeline: Pipeline,
    flink: Flink,
    environment: dict[str, str],
    job: Job,
    run: Run,
    folder: Path,
    *,
    moved: bool,
    resets: Collection[str] = (),
    waiting: WaitingClient | None = None,
    earlier: Sequence[Run] = (),
    settings: Mapping[str, str] = MappingProxyType({}),
) -> None:
    """Submit a run with the code in ``folder``/code. Flink accepts each job id only once, whoever submits it.

    ``moved`` allows state of the snapshot to be left out, as after a recovery from a backup. ``resets`` replace offsets
    of the snapshot that no longer exist, each as TOPIC:PARTITION:OFFSET:NEW_OFFSET. A ``waiting`` client is used if it
    has built this very job. ``earlier`` are the runs that the snapshot descends from, the oldest first. ``settings``
    are Flink settings for the job, besides those of the client.

    Raises TakenError if another command has submitted the run, RefusedError with Flink's cause, and UnsettledError if
    the outcome is unknown.
    """
    if waiting and waiting.can_submit(run) and not moved and not resets:
        exit_code, output = waiting.submit(run)
    else:
        if waiting:
            waiting.command_line.finish()  # without a savepoint it submits nothing, and makes room for the next
        variables = _with_login(environment, flink) | variables_of(run, earlier, folder)
        arguments = _arguments(pipeline, flink, variables, job, run, folder, resets, settings, moved=moved)
        exit_code, output = FlinkRun(arguments, variables).finish()
    if exit_code == 0 and f"JobID {run.job_id}" in output:
        return
    if _SUBMITTED.search(output):
        raise _submitted(flink, run, job.name)
    if flink.remembered(run.job_id):
        return  # the command line was killed after Flink had accepted the job
    killed = exit_code < 0 or exit_code > 128
    if killed or _UNANSWERED.search(output):
        ended = f"was killed ({exit_code})" if killed else "got no answer"
        raise UnsettledError(
            f"Flink's command line {ended}: it is unknown whether Flink has accepted run {run.number} of {job.name}"
            + ("" if killed else f"\n{_error_lines(output)}"),
            "run the same command again: it continues with that run in both cases",
            exit_code=1,
        )
    raise RefusedError(f"Flink refused the job:\n{_error_lines(output)}", exit_code=1)


def run_locally(pipeline: Pipeline, environment: dict[str, str], job: Job, run: Run, folder: Path) -> None:
    """Run a bounded job without snapshots to its end, on a mini-cluster inside Flink's command line.

    Its code is in ``folder``/code. Raises SurecountError with Flink's cause.
    """
    settings = _MINI_CLUSTER | {"taskmanager.numberOfTaskSlots": str(run.parallelism)}
    # Workers are processes, as on a cluster. By default, they would be threads of the program that has built the job.
    variables = environment | variables_of(run, (), folder) | {"_python_worker_execution_mode": "process"}
    variables |= direct_to_workers(environment)
    command = [
        str(Path(environment["FLINK_BIN_DIR"]) / "flink"), "run", "--target", "local",
        *(f"-D{key}={value}" for key, value in settings.items()),
        *_program(pipeline, job, run, folder, (), variables),
    ]  # fmt: skip
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        cause = innermost(done.stdout) if "Caused by: " in done.stdout else _error_lines(done.stdout + done.stderr)
        raise SurecountError(cause or f"Flink's command line ended with exit code {done.returncode}", exit_code=1)


def rest_address(url: str) -> str:
    """The address for Flink's ``--jobmanager``: HOST:PORT and a proxy's path, with ``https://`` for TLS.

    Without that prefix, Flink's command line does not use TLS, whatever its configuration says.
    """
    parts = urlsplit(url)
    secure = parts.scheme == "https"
    host = f"[{parts.hostname}]" if ":" in (parts.hostname or "") else parts.hostname
    return f"{'https://' if secure else ''}{host}:{parts.port or (443 if secure else 80)}{parts.path.rstrip('/')}"


def settings_for(pipeline: Pipeline) -> str:
    """The pipeline as JSON for the shipped code, without settings that have their default value.

    The code may be that of an earlier run, which refuses settings that it does not know. It also has other
    defaults for ``horizon`` and ``max_ahead``, so these are always stated.
    """
    settings = pipeline.model_dump(mode="json", exclude_defaults=True)
    settings["source"] |= pipeline.source.model_dump(mode="json", include={"horizon", "max_ahead"})
    return json.dumps(settings)


def pointer(snapshot: str) -> str:
    """What names a snapshot for Flink. On S3 it is the file: on some stores, Presto's plugin takes a folder for one."""
    return f"{snapshot}/_metadata" if s3.is_s3(snapshot) else snapshot


def _submitted(flink: Flink, run: Run, name: str) -> SurecountError:
    try:
        state = wait_until(lambda: flink.remembered(run.job_id), _LISTED_WITHIN_S, "Flink to list the job")
    except WaitTimeoutError:  # Flink lists ended jobs for an hour, and refuses their ids for longer
        return RefusedError(
            f"run {run.number} of {name} has ended in Flink, and job {run.job_id} is no longer listed",
            "run the command again: it starts the next run",
            exit_code=1,
        )
    return TakenError(f"another command has submitted run {run.number} of {name}: job {run.job_id} is {state}")


def _with_login(environment: dict[str, str], flink: Flink) -> dict[str, str]:
    """Add the header with which Flink's command line passes a proxy that asks for a password."""
    if flink.authorization is None:
        return environment
    name = "FLINK_REST_CLIENT_HEADERS"
    return environment | {name: f"Authorization:{flink.authorization}\n{environment.get(name, '')}"}


def variables_of(run: Run, earlier: Sequence[Run], folder: Path) -> dict[str, str]:
    """The environment variables that tell a job about its run. They name files, which are written into ``folder``."""
    # Environment variables, because the code of an earlier run would refuse an unknown argument.
    file = folder / "earlier runs.json"
    file.write_text(f"[{','.join(settings_for(before.pipeline()) for before in earlier)}]", encoding="utf-8")
    zones = folder / "zone rules.json"
    zones.write_text(json.dumps(run.zones), encoding="utf-8")
    has_functions = bool(earlier and earlier[-1].pipeline().source.functions)
    has_other_code = has_functions and earlier[-1].code.digest != run.code.digest
    return {
        "SURECOUNT_OTHER_CODE": json.dumps(has_other_code),
        "SURECOUNT_ZONES": str(zones),
        "SURECOUNT_PLACEMENT": run.placement,
        "SURECOUNT_TOPIC_IDS": json.dumps(run.topic_ids),
        "SURECOUNT_EARLIER": str(file),
        "SURECOUNT_ACCEPTED": json.dumps(run.accepted),
        "SURECOUNT_LIMITS": json.dumps(run.limits),
    }


def arguments_of(pipeline: Pipeline, run: Run, folder: Path, resets: Collection[str]) -> list[str]:
    """The arguments that tell a job about its run. They name a file, which is written into ``folder``."""
    # A copy of the pipeline that was checked: the user's file may change meanwhile.
    file = folder / f"{pipeline.name}.json"
    file.write_text(settings_for(pipeline), encoding="utf-8")
    return [
        "--pipeline", str(file),
        "--parallelism", str(run.parallelism),
        *(["--bounded"] if run.bounded else []),
        *(["--generation", str(run.recovery_number)] if run.recovery_number else []),
        *(part for reset in resets for part in ("--moved", reset)),
    ]  # fmt: skip


def _arguments(
    pipeline: Pipeline,
    flink: Flink,
    environment: dict[str, str],
    job: Job,
    run: Run,
    folder: Path,
    resets: Collection[str],
    settings: Mapping[str, str],
    *,
    moved: bool,
) -> list[str]:
    return [
        "run", "--detached",
        "--jobmanager", rest_address(flink.url),
        f"-D{JOB_ID}={run.job_id}",
        *(f"-D{key}={value}" for key, value in settings.items()),
        *(["--fromSavepoint", pointer(run.snapshot)] if run.snapshot else []),
        *(["--allowNonRestoredState"] if moved else []),
        *_program(pipeline, job, run, folder, resets, environment),
    ]  # fmt: skip


def _program(
    pipeline: Pipeline, job: Job, run: Run, folder: Path, resets: Collection[str], environment: Mapping[str, str]
) -> list[str]:
    """The end of Flink's command line: the program of a job, its code in ``folder``/code, and its arguments."""
    code = folder / "code"
    # Flink runs the program as a module, and would prefer a user's module of the same name, such as aggregate.
    entry = folder / f"surecount_{job.kind}.py"
    write_entry(entry, program(code, job.kind), environment)
    requirements = None if job.is_relay else pipeline.source.requirements
    return [
        "--python", str(entry),
        "--pyFiles", str(code),
        *(["--pyRequirements", str(code / requirements)] if requirements else []),
        *arguments_of(pipeline, run, folder, resets),
        "--name", job.name,
        *(["--pathway", job.pathway.name] if job.pathway else []),
    ]  # fmt: skip


def _error_lines(output: str) -> str:
    """The last lines of the output without stack frames and log warnings: Python's error and Java's causes."""
    lines = [line.rstrip() for line in output.splitlines() if line.strip()]
    relevant = [
        line for line in lines
        if not re.match(r"\s+at |\s+\.\.\. \d+ more|WARNING|SLF4J", line)
    ]  # fmt: skip
    return "\n".join(relevant[-_SHOWN_LINES:])
