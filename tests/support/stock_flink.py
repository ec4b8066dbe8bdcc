"""A Flink session cluster that was not prepared for surecount.

It is the distribution in the apache-flink wheel, started by its own scripts, with its own ``conf`` and ``lib``. Only
addresses, folders and the number of slots are set. Workers run the ``python`` in PATH, which is that of the tests.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from types import MappingProxyType

from surecount._util.waiting import wait_until
from surecount.cluster.flink.client import read_settings
from surecount.cluster.local import ports
from surecount.cluster.local.flink import registered_taskmanagers
from surecount.cluster.local.ports import HOST
from tests.released.checkout import PRESENT, Checkout

JOBMANAGER, TASKMANAGER = "jobmanager", "taskmanager"
_START_S = 180


class StockFlink:
    """A JobManager and one TaskManager. ``checkpoints`` and ``savepoints`` are URIs, ``logs`` is a folder."""

    def __init__(self, home: Path, folder: Path, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        scheme = "https" if settings.get("security.ssl.rest.enabled") == "true" else "http"
        self.url = f"{scheme}://{HOST}:{settings['rest.port']}"
        self.checkpoints = settings["execution.checkpointing.dir"]
        self.savepoints = settings["execution.checkpointing.savepoint-dir"]
        self.logs = folder / "log"
        self._home, self._folder, self._environment = home, folder, environment
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._taskmanagers = 0

    def pid(self, role: str) -> int:
        """The process id of the JVM of ``jobmanager`` or ``taskmanager``."""
        return self._processes[role].pid

    def output(self, role: str) -> str:
        """All that the processes of a role have logged."""
        return (self.logs / f"{role}.out").read_text(encoding="utf-8", errors="replace")

    def kill_taskmanager(self) -> None:
        """Kill the TaskManager and its Python workers with SIGKILL."""
        self._kill(TASKMANAGER)

    def start_taskmanager(self) -> None:
        """Start a TaskManager, and wait until it has registered."""
        self._taskmanagers += 1
        name = f"taskmanager-{self._taskmanagers}"
        self._start(TASKMANAGER, "-D", f"taskmanager.resource-id={name}")
        wait_until(lambda: name in (self._registered() or ()), _START_S, "the TaskManager to register")

    def _registered(self) -> set[str] | None:
        for role, process in self._processes.items():
            assert process.poll() is None, f"the {role} has ended:\n{self.output(role)[-3000:]}"
        return registered_taskmanagers(self.url, timeout_s=10)

    def _start(self, role: str, *arguments: str) -> None:
        with (self.logs / f"{role}.out").open("ab") as output:
            self._processes[role] = subprocess.Popen(
                [self._home / "bin" / f"{role}.sh", "start-foreground", *arguments],
                env=self._environment, cwd=self._folder, start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
            )  # fmt: skip

    def _kill(self, role: str) -> None:
        if process := self._processes.pop(role, None):
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@contextmanager
def stock_flink(
    folder: Path,
    *,
    settings: Mapping[str, str] = MappingProxyType({}),
    environment: Mapping[str, str] = MappingProxyType({}),
    plugins: Sequence[Path] = (),
    lib: Sequence[Path] = (),
    slots: int = 4,
    version: Checkout = PRESENT,
) -> Iterator[StockFlink]:
    """Run a cluster with its files in ``folder``, on free ports of the loopback interface.

    ``settings`` and ``environment`` are added for both processes. Each jar of ``plugins`` gets its own folder in
    ``plugins``, and those of ``lib`` are added to the distribution's. Flink, Python and Java are those of ``version``.
    """
    (home,) = version.venv.glob("lib/python*/site-packages/pyflink")
    for name in ("log", "tmp", "lib", "plugins"):
        (folder / name).mkdir(parents=True)
    for jar in (*home.glob("lib/*.jar"), *lib):
        (folder / "lib" / jar.name).symlink_to(jar.resolve())
    for jar in plugins:
        (folder / "plugins" / jar.stem).mkdir()
        (folder / "plugins" / jar.stem / jar.name).symlink_to(jar.resolve())
    shutil.copytree(home / "conf", folder / "conf")
    merged = {**read_settings(home / "conf" / "config.yaml"), **_own_settings(folder, slots), **settings}
    lines = (f"{key}: {json.dumps(value)}\n" for key, value in merged.items())
    (folder / "conf" / "config.yaml").write_text("".join(lines), encoding="utf-8")
    cluster = StockFlink(home, folder, merged, {**_environment(folder), **version.tools, **environment})
    try:
        cluster._start(JOBMANAGER)
        cluster.start_taskmanager()
        yield cluster
    finally:
        cluster._kill(TASKMANAGER)
        cluster._kill(JOBMANAGER)
        shutil.rmtree(folder / "tmp", ignore_errors=True)


def _own_settings(folder: Path, slots: int) -> dict[str, str]:
    taken: set[int] = set()
    hosts = ("jobmanager.rpc.address", "jobmanager.bind-host", "rest.address", "rest.bind-address")
    return {
        **dict.fromkeys((*hosts, "taskmanager.host", "taskmanager.bind-host"), HOST),
        "rest.port": str(ports.pick(taken)),
        "jobmanager.rpc.port": str(ports.pick(taken)),
        "taskmanager.numberOfTaskSlots": str(slots),
        "execution.checkpointing.dir": (folder / "checkpoints").as_uri(),
        "execution.checkpointing.savepoint-dir": (folder / "savepoints").as_uri(),
    }


def _environment(folder: Path) -> dict[str, str]:
    # Without PYTHONPATH, workers have the code that their job brings.
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("FLINK_", "PYTHONPATH"))}
    return {
        **inherited,
        **{f"FLINK_{name.upper()}_DIR": str(folder / name) for name in ("conf", "lib", "log", "plugins")},
        "FLINK_PID_DIR": str(folder / "tmp"),
        "TMPDIR": str(folder / "tmp"),
        "JVM_ARGS": f"-XX:-UsePerfData -Djava.io.tmpdir={folder / 'tmp'}",
    }
