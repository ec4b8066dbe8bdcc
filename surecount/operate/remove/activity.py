"""Refuse a removal while something runs that it cannot stop, and that would write again what is deleted.

A killed process cannot say that it has ended. So only a sign of life refuses, and silence does not.
"""

from __future__ import annotations

import fcntl
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from surecount._util import clock
from surecount.answers.view import reports
from surecount.cluster.flink.launchers import APPLICATION, SESSION_JOB, is_application, launcher_of
from surecount.cluster.flink.rest import RUNNING_STATES
from surecount.cluster.flink.run_ledger import run_of
from surecount.cluster.flink.snapshots import uid_prefix_of
from surecount.cluster.flink.transactions import Transaction
from surecount.cluster.kafka import spool_positions
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.operate.keeper.lease import SILENCE_S, Lease
from surecount.operate.remove import in_folders
from surecount.operate.remove.traces import Traces

_LOOK_S = 2.0
_MARGIN_S = 5.0
_BY_LAUNCHER = "delete its FlinkDeployment or FlinkSessionJob"

ByJob = Mapping[str, Sequence[Transaction]]


class Watched(NamedTuple):
    """Something that may run. If it does, its ``sign`` changes ``within_s``. The sign is None if it has ended."""

    what: str
    cure: str
    sign: Callable[[], object]
    within_s: float


def refuse_launched_jobs(traces: Traces) -> None:
    """Raise SurecountError if a job runs on this cluster that its launcher would start again, or that does more."""
    for job in (job for job in traces.jobs if job.state in RUNNING_STATES):
        run = run_of(traces.all_runs, job.id)
        if is_application(traces.flink.settings()):
            cure = f"{_BY_LAUNCHER}; then give --flink a session cluster with the same folders for snapshots"
            raise _still_runs(f"the application {job.name}", cure)
        if run is not None and launcher_of(run) in (APPLICATION, SESSION_JOB):
            raise _still_runs(f"the session job {job.name}", _BY_LAUNCHER)
        if run is not None and uid_prefix_of(run):
            raise _still_runs(f"{job.name} is your own job, which may do more than count, and it", "stop it first")


def refuse_audits(files: Iterable[Path]) -> None:
    """Raise SurecountError if a continuous audit holds the lock among its files."""
    for path in (path for path in files if path.suffix == ".lock"):
        try:
            with path.open("rb") as lock:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            raise _still_runs(f"the audit in {path.parent}", "end `surecount serve` or `audit --follow`") from None
        except OSError as error:
            raise SurecountError(f"{path}: {error.strerror}", "run the command as the audit's user") from error


def services(traces: Traces, *, with_spools: bool) -> list[Watched]:
    """The views and ``serve --with-job``. A spool only writes raw topics, so it matters only if its position goes."""
    pipeline = traces.pipeline
    current = pipeline.with_generation(traces.journal.current) if traces.journal else pipeline
    watched = [
        Watched("`surecount serve --with-job`", "end it first", Lease(folder).sign, SILENCE_S)
        for folder in in_folders.leases(traces)
    ]
    cure = "end `surecount serve` or `surecount view`"
    watched.append(Watched("a view", cure, partial(_sign_of_views, current), 2 * reports.EVERY_S + _MARGIN_S))
    if with_spools:
        within_s = 2 * spool_positions.HEARTBEAT_MS / 1000 + _MARGIN_S
        watched.append(Watched("a spool", "end `surecount spool`", partial(_sign_of_spools, pipeline), within_s))
    return watched


def jobs_elsewhere(traces: Traces, known: ByJob, ask_again: Callable[[], ByJob]) -> list[Watched]:
    """The jobs that may run on another cluster, and that Kafka has ``known`` transactional ids of."""
    here = {job.id for job in traces.jobs}
    running = {job.name for job in traces.jobs if job.state in RUNNING_STATES}
    last_runs = {name: runs[-1] for name, runs in traces.runs.items() if runs}
    ended = {name for name, run in last_runs.items() if run.stopped_with or run.has_finished or run.job_id in here}
    names = sorted(known.keys() - running - ended)
    if not names:
        return []
    job_ids = [last_runs[name].job_id for name in names if name in last_runs]

    def sign() -> object:
        """Each checkpoint has a new folder, and a job with output takes a new epoch of an id."""
        present = ask_again()
        epochs = [(found.id, found.epoch) for name in names for found in present.get(name, ())]
        return epochs, [*map(traces.folders.newest_checkpoint, job_ids)]

    interval_s = max(version.checkpoint.interval for version in traces.versions) / 1000
    what = f"on another Flink cluster than {traces.flink.url}, {' or '.join(names)}"
    cure = f"name that cluster with --flink or --dir; if it is an application, {_BY_LAUNCHER}"
    return [Watched(what, cure, sign, 2 * interval_s + _MARGIN_S)]


def refuse_living(watched: Sequence[Watched], on_step: Callable[[str], None]) -> None:
    """Raise SurecountError if one shows a sign of life. It waits only for those that are not known to have ended."""
    in_doubt = [(suspect, first) for suspect in watched if (first := suspect.sign()) is not None]
    began_s = clock.monotonic()
    while in_doubt:
        on_step(f"watching whether {in_doubt[0][0].what} still runs")
        clock.sleep(_LOOK_S)
        waited_s = clock.monotonic() - began_s
        for suspect, first in in_doubt:
            if suspect.sign() not in (first, None):
                raise _still_runs(suspect.what, suspect.cure)
        in_doubt = [(suspect, first) for suspect, first in in_doubt if waited_s < suspect.within_s]


def _sign_of_views(pipeline: Pipeline) -> list[int] | None:
    since_ms = clock.now_ms() - 2 * reports.SILENT_MS  # leaves room for another machine's clock
    reported = reports.read(pipeline).values()
    return [report.at_ms for report in reported if report.state != "stopped" and report.at_ms > since_ms] or None


def _sign_of_spools(pipeline: Pipeline) -> list[int] | None:
    try:
        positions = spool_positions.positions(pipeline).values()
    except NoBrokerError:  # the cluster of a pathway may be gone for good
        return None
    now_ms = clock.now_ms()
    return [spool.at_ms for spool in positions if spool.state == "running" and not spool.is_silent(now_ms)] or None


def _still_runs(what: str, cure: str) -> SurecountError:
    return SurecountError(f"{what} still runs; nothing was changed", f"{cure}; then run the command again", exit_code=1)
