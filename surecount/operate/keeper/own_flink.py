"""The Flink of ``serve --with-job``: a local stack without Kafka, which ends with this process."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.client import client_settings
from surecount.cluster.local import flink, job_settings, ports, processes
from surecount.cluster.local.patience import LOOK_EVERY_S, Patience
from surecount.cluster.local.spec import JOBMANAGER, SUPERVISOR
from surecount.cluster.local.stack import Stack, StackRunsError
from surecount.cluster.local.storage import Storage
from surecount.errors import SurecountError

_ENDING_S = 30.0
"""The stack of a killed command stops within this time."""
_OWN = ("python.executable", "python.client.executable")


class OwnFlink:
    """The stack in a folder. Its address stays the same for as long as this object lives."""

    def __init__(self, directory: Path, storage: Storage) -> None:
        self._stack = Stack(directory, is_owned=True)
        self._storage = storage
        self._port = 0
        self._patience, self._next_look_s = Patience(), 0.0
        if self._stack.has_kafka:
            raise SurecountError(
                f"{self._stack.directory} is the folder of `surecount up`, and --with-job runs a Flink of its own",
                "choose another folder with --dir or SURECOUNT_DIR, for all commands of this pipeline",
            )

    @property
    def url(self) -> str:
        """The root of Flink's REST API."""
        return self._stack.flink_url

    def up(self) -> None:
        """Start Flink, and wait until it is in service. Raises SurecountError."""
        with suppress(WaitTimeoutError):
            wait_until(lambda: SUPERVISOR not in self._stack.processes(), _ENDING_S, "the last stack to end")
        self._port = self._port or ports.pick(set())
        settings = flink.frugal() | _users_settings()
        try:
            self._stack.up(kafka=False, storage=self._storage, flink_port=self._port, flink_settings=settings)
        except StackRunsError as error:
            raise SurecountError(error.message, "give each `surecount serve --with-job` its own --dir") from error

    def down(self) -> None:
        """Stop Flink. Jobs that run keep their checkpoints."""
        self._stack.down()

    def pids(self) -> tuple[int | None, int | None]:
        """The pids of the supervisor and of the JobManager; None for one that does not run."""
        found = self._stack.processes()
        return found.get(SUPERVISOR), found.get(JOBMANAGER)

    def is_in_service(self) -> bool:
        """Whether the JobManager answers, and has its TaskManager."""
        if not flink.registered_taskmanagers(self.url):
            return False
        self._patience.note_service()  # also before an attempt, during which nobody looks
        return True

    def kill_if_stuck(self) -> bool:
        """Kill Flink if it has been out of service for minutes, so that the supervisor restarts it."""
        if (now_s := clock.monotonic()) < self._next_look_s:
            return False
        self._next_look_s = now_s + LOOK_EVERY_S
        if not self._patience.has_run_out(is_in_service=self.is_in_service()):
            return False
        self._patience = Patience()
        running = processes.find(self._stack.directory)
        processes.kill(server.process for server in running if server.main and server.name != SUPERVISOR)
        return True


def _users_settings() -> dict[str, str]:
    """What FLINK_CONF_DIR changes. In surecount's image, that is all of flink-conf/ with FLINK_PROPERTIES."""
    usual = job_settings.conf()
    settings = client_settings(os.environ)
    changed = {key: value for key, value in settings.items() if value != usual.get(key) and key not in _OWN}
    return {key: value if isinstance(value, str) else json.dumps(value) for key, value in changed.items()}
