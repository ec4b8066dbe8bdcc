"""Keep Flink and a pipeline's jobs running, and stop the jobs with a savepoint at the end."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from surecount._util import clock
from surecount.cluster.flink.relocation import relocate
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, FlinkJob
from surecount.cluster.flink.run_ledger import LEDGER, Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.local import parts
from surecount.cluster.local.storage import Storage
from surecount.errors import SurecountError
from surecount.model.config.generations import default_job, job_name
from surecount.operate.keeper.lease import SILENCE_S, Lease
from surecount.operate.keeper.own_flink import OwnFlink
from surecount.operate.keeper.schedule import Schedule

LEASES = "surecount-serve"
_LOOK_S = 1.0
_STOP_S = 20.0
_RESUME_S = 30.0
_INTERRUPT_S = 2.0
"""An attempt can be killed anywhere, so it gets no time for a rollback."""


@dataclass(frozen=True)
class Commands:
    """The commands for an ``attempt`` and to ``stop`` the jobs, with their environment."""

    attempt: Sequence[str]
    stop: Sequence[str]
    environment: Mapping[str, str]


class Keeper:
    """Keeps the jobs of the pipeline ``name``. ``tell`` gets lines for the log, from any thread."""

    def __init__(
        self, name: str, directory: Path, storage: Storage, commands: Commands, tell: Callable[[str], None]
    ) -> None:
        self._name, self._storage, self._commands, self._tell = name, storage, commands, tell
        self._flink = OwnFlink(directory, storage)
        self._lease = Lease(storage.folder.folder(LEASES).folder(name))
        self._schedule = Schedule()
        self._has_tried_stop = False
        self._resuming_until_s = 0.0

    @contextmanager
    def flink(self) -> Iterator[None]:
        """Wait for the lease, and run Flink during the block. Raises SurecountError."""
        self._lease.take(self._tell_of_holder)
        with self._lease.renewed():
            self._follow_the_folder()
            self._start_flink()
            self._resuming_until_s = clock.monotonic() + _RESUME_S
            try:
                job = default_job(self._name, 1, "aggregate")
                if not Ledger(Folders.of(Flink(self._flink.url)).savepoints, job).known():
                    self._look(threading.Event())  # the other parts need the topics of the first deploy
                yield
            finally:
                try:
                    self._stop_jobs()
                finally:
                    self._flink.down()

    @property
    def is_resuming(self) -> bool:
        """Whether the first attempt to run the jobs has not ended yet, and has not taken long either."""
        return clock.monotonic() < self._resuming_until_s

    def keep(self, stopping: threading.Event) -> None:
        """Restart what ends, until ``stopping``. Raises SurecountError if Flink cannot start, or the lease is lost."""
        while not stopping.is_set():
            self._look(stopping)
            clock.wait(stopping, _LOOK_S)
        self._stop_jobs()  # while the other parts end: one after the other, they could outlast a grace period of 30 s

    def _look(self, stopping: threading.Event) -> None:
        self._check_lease()
        supervisor, jobmanager = self._flink.pids()
        if supervisor is None:
            self._tell("Flink's supervisor has ended")
            self._start_flink()
        elif self._flink.kill_if_stuck():
            self._tell("Flink stays out of service, so it is restarted")
        elif jobmanager is not None and self._is_due(jobmanager):
            self._attempt(stopping, (supervisor, jobmanager))

    def _is_due(self, jobmanager: int) -> bool:
        jobs = self._jobs()
        if jobs is None or not self._schedule.is_due(clock.monotonic(), jobmanager, jobs):
            return False
        return self._flink.is_in_service()

    def _attempt(self, stopping: threading.Event, pids: tuple[int, int]) -> None:
        def has_to_stop() -> bool:
            return stopping.is_set() or self._lease.is_lost or self._flink.pids() != pids

        code = parts.run(self._commands.attempt, self._commands.environment, self._tell, has_to_stop, _INTERRUPT_S)
        self._resuming_until_s = 0.0
        pause_s = self._schedule.attempted(clock.monotonic(), code, self._jobs() or ())
        if pause_s is not None and not has_to_stop():
            self._tell(f"{parts.outcome_of(code)}; it tries again in {pause_s:g} s")

    def _follow_the_folder(self) -> None:
        """Other pipelines in the folder are left alone: their processes may see it under another path."""
        folders = self._storage.snapshots()
        for ledger in folders.savepoints.folder(LEDGER).folders():
            job = job_name(ledger.name)
            if job is not None and job.pipeline == self._name and relocate(folders, ledger.name):
                self._tell(f"the snapshots of {ledger.name} have moved to {self._storage.folder.uri}")

    def _start_flink(self) -> None:
        began_s = clock.monotonic()
        self._tell("starting Flink")
        self._flink.up()
        self._tell(f"Flink is at {self._flink.url}, after {clock.monotonic() - began_s:.0f} s")

    def _stop_jobs(self) -> None:
        """Without a savepoint nothing is lost, but the last output stays uncommitted until the next start."""
        if self._has_tried_stop:
            return
        self._has_tried_stop = True
        if self._lease.is_lost or not any(job.state in RUNNING_STATES for job in self._jobs() or ()):
            return
        until_s = clock.monotonic() + _STOP_S
        commands = self._commands
        parts.run(commands.stop, commands.environment, self._tell, lambda: clock.monotonic() > until_s, _INTERRUPT_S)

    def _check_lease(self) -> None:
        if self._lease.is_lost:
            self._flink.down()
            raise SurecountError(
                f"another `surecount serve --with-job` has taken over {self._name} in {self._storage.folder.uri}",
                f"this one was paused, or could not write there, for {SILENCE_S:g} s",
                exit_code=1,
            )

    def _jobs(self) -> list[FlinkJob] | None:
        """The pipeline's jobs of all generations. None if Flink does not answer."""
        with suppress(SurecountError):
            named = ((job, job_name(job.name)) for job in Flink(self._flink.url).jobs())
            return [job for job, name in named if name is not None and name.pipeline == self._name]
        return None

    def _tell_of_holder(self, holder: str) -> None:
        self._tell(
            f"{holder} has {self._name} in {self._storage.folder.uri}; "
            f"waiting until it ends, or is silent for {SILENCE_S:g} s"
        )
