"""Start a temporary stack for a measurement, with pipelines on it."""

from __future__ import annotations

import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any

from confluent_kafka.admin import AdminClient

from benchmarks import cases
from surecount.cluster.flink.bounded import wait_until_running
from surecount.cluster.local import processes
from surecount.cluster.local.spec import Role, role_of
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.operate.lifecycle.submit import submit
from tests.support.workspace import Workspace, workspace

PARTITIONS = cases.PARTITIONS


@dataclass(frozen=True)
class Stage(Workspace):
    """A workspace in which jobs are started and timed."""

    def start(
        self, pipeline: Pipeline, file: Path, job: Job | None = None, *, bounded: bool = False, parallelism: int = 1
    ) -> str:
        """Submit a job, by default the aggregate job, and return its id. Waits until an unbounded job runs."""
        job_id = submit(
            pipeline, file, self.flink, self.stack.flink_env(), job=job, bounded=bounded, parallelism=parallelism
        )
        if not bounded:
            wait_until_running(self.flink, job_id)
        return job_id

    def processes(self, *roles: Role, with_helpers: bool = True) -> list[int]:
        """Return the pids of the stack's processes with these roles, and of their helpers.

        Python workers are children of a TaskManager's fork server, not of the TaskManager.
        """
        found = [one for one in processes.find(self.stack.directory) if role_of(one.name) in roles]
        return [one.pid for one in found if one.main or with_helpers]

    def run(self, program: Path, arguments: list[str]) -> str:
        """Submit another PyFlink program, and return the job id.

        It gets the same client as surecount's jobs. Raises SurecountError with Flink's message.
        """
        environment = self.stack.flink_env()
        command = [
            str(Path(environment["FLINK_BIN_DIR"]) / "flink"), "run", "--detached",
            "--jobmanager", self.flink.url.removeprefix("http://"),
            "--python", str(program), *arguments,
        ]  # fmt: skip
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        found = re.search(r"JobID ([0-9a-f]{32})", done.stdout + done.stderr)
        if found is None:
            raise SurecountError(f"Flink refused {program}:\n{(done.stdout + done.stderr)[-2000:]}", exit_code=1)
        return found[1]

    def began(self, job: str) -> float:
        """Return when the JobManager received a job, in seconds since 1970."""
        return float(self.flink.get(f"/jobs/{job}")["timestamps"]["INITIALIZING"]) / 1000

    def elapsed(self, job: str, limit: int, each: Callable[[], None] = lambda: None) -> float:
        """Wait until a job has finished, and return Flink's figure for its duration in seconds. ``each`` is called
        regularly.

        A job that takes longer than ``limit`` seconds is cancelled. Raises SurecountError for that and for a failed
        job.
        """
        deadline = time.monotonic() + limit
        while time.monotonic() < deadline:
            state = self.flink.get(f"/jobs/{job}")
            if state["state"] == "FINISHED":
                return float(state["duration"]) / 1000
            if state["state"] in ("FAILED", "CANCELED", "RESTARTING"):
                raise SurecountError(f"the job is {state['state']}: {self.flink.cause(job)}", exit_code=1)
            each()
            time.sleep(0.3)
        self.flink.cancel(job)
        raise SurecountError(f"not finished after {limit} s", exit_code=1)

    def delete(self, names: Iterable[str]) -> None:
        """Delete topics, to free disk space for the next run."""
        admin = AdminClient({"bootstrap.servers": self.stack.bootstrap_servers})
        for deleted in admin.delete_topics(list(names)).values():
            deleted.result(timeout=10)


@contextmanager
def stage(slots: int = 2, settings: Mapping[str, str] = MappingProxyType({}), **options: Any) -> Iterator[Stage]:
    """Start a broker, a JobManager and a TaskManager on free ports, and remove them at the end.

    ``settings`` are Flink settings, ``options`` those of ``surecount up``.
    """
    with workspace(slots, settings, **options) as started:
        yield Stage(started.stack, started.folder)


@contextmanager
def borrowed(directory: Path) -> Iterator[Stage]:
    """Use the running stack in ``directory``, and leave it running."""
    with tempfile.TemporaryDirectory(prefix="surecount-bench-") as folder:
        yield Stage(Stack(directory), Path(folder))
