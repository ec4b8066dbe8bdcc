"""Run Flink SQL."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from importlib import metadata
from pathlib import Path
from types import MappingProxyType

import psutil

from benchmarks.peers.flink_sql import formats
from benchmarks.peers.on_flink import FlinkPeer, FlinkRun, running
from benchmarks.peers.peer import DEFAULTS, EVERYTHING, SURECOUNTS, About, Peer
from benchmarks.peers.work import Work
from surecount.datastream.connectors import FETCHES, GATHERED_FETCHES
from surecount.errors import SurecountError

_STOP_S = 10
_LOG_CHARS = 3_000


@dataclass(frozen=True)
class FlinkSql(FlinkPeer):
    """Flink SQL on the Flink of a stage, with its state in ``backend``: ``rocksdb`` like surecount, or ``hashmap``.

    One client submits all its jobs, since to load the planner takes many seconds.
    """

    backend: str = "rocksdb"
    has_filters: bool = True
    """Whether RocksDB has Bloom filters for a meter's ids. By default, Flink gives it none."""
    consumer: str = DEFAULTS
    """Whose settings its Kafka consumers have."""
    _clients: list[psutil.Popen] = field(default_factory=list)

    @property
    def about(self) -> About:
        """The program's description."""
        return About("Flink SQL", metadata.version("apache-flink"), "exactly-once", supports=EVERYTHING)

    def variants(self) -> dict[str, Peer]:
        """Return it with Kafka's default consumer settings, and with surecount's. They share the client."""
        return {settings: replace(self, consumer=settings) for settings in (DEFAULTS, SURECOUNTS)}

    def cluster(self) -> list[int]:
        """Return the pids of JobManagers and TaskManagers. It does not need the servers that fork Python workers."""
        return self.host.processes("jobmanager", "taskmanager", with_helpers=False)

    def consumer_properties(self, task: str) -> dict[str, str]:
        """Return the properties by which the consumers of a task differ from Kafka's defaults."""
        if self.consumer == DEFAULTS:
            return {}
        return FETCHES if task == "meter" else FETCHES | GATHERED_FETCHES

    def start(self, work: Work) -> FlinkRun:
        """Start a run. Raises SurecountError if Flink refuses it."""
        return running(self.stage, self.submit(work, "aggregate"))

    def submit(self, work: Work, task: str, more: Mapping[str, object] = MappingProxyType({})) -> str:
        """Submit the job of a task, ``aggregate``, ``meter`` or ``live``, and return its id.

        ``more`` has what the task needs besides the work. Raises SurecountError with the end of the client's log.
        """
        log = self.stage.folder / f"flink-sql-{self.backend}-{self.has_filters}.log"
        if not self._clients:
            command = [sys.executable, "-P", str(Path(__file__).with_name("program.py")), self.stage.flink.url]
            with log.open("wb") as errors:
                self._clients.append(
                    psutil.Popen(
                        command, env=self.stage.stack.flink_env(), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                        stderr=errors, text=True,
                    )
                )  # fmt: skip
        (client,), jars = self._clients, [jar.resolve().as_uri() for jar in formats.jars(work.shape)]
        own = {"task": task, "backend": self.backend, "jars": jars, "consumer": self.consumer_properties(task)}
        print(json.dumps({**asdict(work), **more, **own}, default=str), file=client.stdin, flush=True)
        for line in client.stdout:
            if line.startswith("job "):
                return str(line.split()[1])
        self.close()
        said = log.read_text(encoding="utf-8", errors="replace")
        causes = [line for line in said.splitlines() if line.startswith((": ", "Caused by: "))]
        raise SurecountError("\n".join(["Flink refused the SQL job", *causes, said[-_LOG_CHARS:]]), exit_code=1)

    def close(self) -> None:
        """End the client and its JVM."""
        while self._clients:
            client = self._clients.pop()
            tree: list[psutil.Process] = [client]
            with suppress(psutil.NoSuchProcess):
                tree += client.children(recursive=True)
            for process in tree:
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            client.communicate()
            psutil.wait_procs(tree, timeout=_STOP_S)
