"""A local stack: Kafka and, by default, Flink as processes in one folder.

With ``ha`` there is ZooKeeper, too, and with ``monitoring`` Prometheus and Alertmanager.

A supervisor (:mod:`surecount.cluster.local.supervisor`) runs the processes. :class:`Stack` writes what should run,
starts the supervisor, waits until all processes are in service, and stops them.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from types import MappingProxyType

from surecount._util import clock, private
from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.local import cache_maker, processes, python_workers
from surecount.cluster.local.flink import client_env
from surecount.cluster.local.layout import DEFAULT_DIRECTORY as DEFAULT_DIRECTORY
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.prepare import Request, prepare
from surecount.cluster.local.prerequisites import (
    check_disk,
    check_path,
    check_prerequisites,
    find_java,
    find_monitoring,
)
from surecount.cluster.local.processes import StackProcess
from surecount.cluster.local.secure import ADMIN, USER, as_user, client_file
from surecount.cluster.local.secure import check as check_secure
from surecount.cluster.local.spec import SUPERVISOR, StackSpec, load_observed, load_stack, role_of
from surecount.cluster.local.status import (
    StackStatus,
    bootstrap_servers,
    flink_url,
    monitoring_urls,
    read_status,
    ready_names,
)
from surecount.cluster.local.storage import Storage
from surecount.errors import SurecountError
from surecount.model.config import Kafka

READY_TIMEOUT_S = 120.0
_CAUSE_WITHIN = 1_000
_LOG_LINES_SHOWN = 15


class StackRunsError(SurecountError):
    """``up`` found a running stack, and changed nothing."""


class Stack:
    """The stack in one folder, running or not.

    All state is in files and in the process table, so several objects and commands can use the same folder.
    """

    def __init__(self, directory: Path = DEFAULT_DIRECTORY, *, is_owned: bool = False) -> None:
        """If it ``is_owned``, the stack stops when the process that called :meth:`up` ends, even if that was killed."""
        self._is_owned = is_owned
        self._layout = Layout(directory.resolve())
        self._supervisor: subprocess.Popen[bytes] | None = None

    @property
    def directory(self) -> Path:
        return self._layout.root

    @property
    def checkpoints_dir(self) -> Path:
        return self._layout.checkpoints

    @property
    def savepoints_dir(self) -> Path:
        return self._layout.savepoints

    @property
    def logs_dir(self) -> Path:
        return self._layout.logs

    @property
    def bootstrap_servers(self) -> str:
        """Kafka's address: ``host:port`` of every broker, separated by commas."""
        return bootstrap_servers(self._with_kafka())

    @property
    def has_kafka(self) -> bool:
        """False if there is no stack, or if it is only the Flink of ``serve --with-job``."""
        stack = load_stack(self._layout.stack_file)
        return stack is not None and bool(stack.kafka_ports)

    @property
    def client_file(self) -> Path:
        """The connection settings for pipeline files, if the stack is secured."""
        return client_file(self._layout)

    @property
    def kafka(self) -> Kafka:
        """The connection for pipelines. With ``secure``, its user may do only what ACLs allow."""
        return as_user(self._layout, self._with_kafka(), USER)

    @property
    def kafka_as_admin(self) -> Kafka:
        """The connection of the user who may do anything."""
        return as_user(self._layout, self._with_kafka(), ADMIN)

    @property
    def flink_url(self) -> str:
        """The root of Flink's REST API, without a trailing slash. With ``ha`` one for each JobManager, separated by
        commas."""
        url = flink_url(self._stack())
        if url is None:
            raise SurecountError(
                f"the stack in {self.directory} has no Flink: it was started with --no-flink",
                "choose the stack that has it with --dir, or another cluster with --flink",
            )
        return url

    @property
    def monitoring(self) -> dict[str, str]:
        """The addresses of Prometheus and Alertmanager by name. Empty without --monitoring."""
        return monitoring_urls(self._stack())

    @property
    def rules_dir(self) -> Path:
        """The folder of Prometheus' rules. It reads every ``*.yml`` in it at its start, and at SIGHUP."""
        return self._layout.rules

    def flink_env(self) -> dict[str, str]:
        """The complete environment for Flink's client against this stack."""
        _ = self.flink_url  # an error where there is none
        return client_env(self._layout, find_java())

    def status(self) -> StackStatus:
        """Check what runs, and whether all is well. Takes 0.1–4 s."""
        return read_status(self._layout)

    def processes(self) -> dict[str, int]:
        """The pids of the live main processes by name, including the supervisor."""
        return {p.name: p.pid for p in processes.find(self.directory) if p.main}

    def taskmanagers(self) -> dict[str, int]:
        """The pids of the live TaskManagers by name."""
        return {name: pid for name, pid in self.processes().items() if role_of(name) == "taskmanager"}

    def children(self, name: str) -> tuple[StackProcess, ...]:
        """The live children of the process ``name``, such as a TaskManager's Python workers and their shells.

        They are found even if the process itself is gone.
        """
        return tuple(p for p in processes.find(self.directory) if p.name == name and not p.main)

    def workers(self, name: str) -> tuple[StackProcess, ...]:
        """The live Python workers of the TaskManager ``name``."""
        return tuple(child for child in self.children(name) if python_workers.is_worker(child.process))

    def up(
        self,
        *,
        brokers: int = 1,
        taskmanagers: int = 1,
        slots: int = 4,
        kafka_port: int = 9092,
        flink_port: int = 8081,
        kafka: bool = True,
        flink: bool = True,
        storage: Storage | None = None,
        ha: bool = False,
        secure: bool = False,
        monitoring: bool = False,
        monitoring_port: int = 9090,
        flink_settings: Mapping[str, str] = MappingProxyType({}),
        kafka_settings: Mapping[str, str] = MappingProxyType({}),
        on_ready: Callable[[str, float], None] = lambda _name, _seconds: None,
    ) -> None:
        """Start the stack, and return once every process is in service.

        - ``kafka_port`` and ``flink_port`` are those of the first broker and JobManager; the others follow. 0 takes any
          free port.
        - Without ``flink`` there is Kafka only, and ``taskmanagers`` and ``slots`` are ignored.
        - Without ``kafka`` there is Flink only, in one JVM. ``storage`` takes its snapshots, not the stack's folder.
        - ``ha`` starts two JobManagers, one of them a standby, and ZooKeeper. Jobs that run at :meth:`down` continue at
          the next ``up`` with ``ha``. An ``up`` without it forgets them.
        - ``secure`` makes clients use TLS, log in, and need ACLs (:mod:`surecount.cluster.local.secure`).
        - ``monitoring`` starts Prometheus and Alertmanager (:mod:`surecount.cluster.local.monitoring`).
          ``monitoring_port`` is that of Prometheus. Alertmanager gets the next one, or any free port for 0.
        - ``flink_settings`` override flink-conf/, except for addresses and folders. ``kafka_settings`` override the
          brokers' settings.
        - ``on_ready`` gets the name of each process, and the seconds since the call.

        Data of an earlier ``up`` in the folder is used again. Raises StackRunsError if a supervisor runs here. Raises
        SurecountError for problems that the user can mend; then, as after Ctrl-C, nothing runs.
        """
        started = clock.monotonic()
        _check_counts(brokers, taskmanagers, slots)
        if ha and not flink:
            raise SurecountError("--ha needs Flink, but --no-flink is given", "leave one of them out")
        jobmanagers = (2 if ha else 1) if flink else 0
        wanted = Request(
            brokers if kafka else 0, jobmanagers, taskmanagers, slots, kafka_port, flink_port, flink_settings,
            kafka_settings, secure, monitoring_port if monitoring else None, storage, is_one_jvm=not kafka,
        )  # fmt: skip
        java = check_prerequisites()
        if monitoring:
            find_monitoring()
        if secure:
            check_secure(self.directory)
        self._check_directory()
        try:
            private.make_folder(self.directory)
            # Kafka and Flink write records, snapshots and logs by the umask, so an existing folder is closed, too.
            if self.directory.stat().st_uid == os.geteuid():
                self.directory.chmod(private.FOLDER_MODE)
        except OSError as error:
            raise SurecountError(f"{self.directory}: {error.strerror}", "choose another --dir") from error
        with self._lock():
            if SUPERVISOR in self.processes():
                raise StackRunsError(
                    f"a stack already runs in {self.directory}",
                    "see `surecount status`; stop it with `surecount down`, or choose another --dir",
                )
            processes.stop(self.directory)  # left by an earlier supervisor that was killed
            self._remove_working_state()
            check_disk(self.directory, has_kafka=kafka)
            try:
                stack = prepare(java, self._layout, wanted)
                self._start_supervisor()
                self._await_ready(stack, started, on_ready)
            except BaseException:  # Ctrl-C too: a failed up leaves nothing running
                self._stop()
                raise
        cache_maker.start(java, has_kafka=kafka, has_flink=flink)

    def down(self, *, purge: bool = False) -> list[str]:
        """Stop the stack. Returns the names of the stopped processes, in order.

        It may have no supervisor, or be stopped already. ``purge`` removes the folder.
        """
        if not self.directory.exists():
            return self._stop()  # processes may have outlived a removed folder
        if not self._is_own():
            if purge:
                raise SurecountError(
                    f"{self.directory} is not the folder of a stack, and was not removed",
                    "give the folder of a stack with --dir",
                )
            return self._stop()
        with self._lock():
            stopped = self._stop()
            if purge:
                shutil.rmtree(self.directory)
        return stopped

    def _stack(self) -> StackSpec:
        stack = load_stack(self._layout.stack_file)
        if stack is None:
            raise SurecountError(f"there is no stack in {self.directory}", "start one with `surecount up`")
        return stack

    def _with_kafka(self) -> StackSpec:
        stack = self._stack()
        if not stack.kafka_ports:
            raise SurecountError(
                f"{self.directory} has only the Flink of `surecount serve --with-job`, and no Kafka",
                "choose the stack that has it with --dir",
            )
        return stack

    def _is_own(self) -> bool:
        """Whether surecount may fill and remove the folder."""
        root = self.directory
        if root.is_file():
            return False
        if not root.exists() or root.name == DEFAULT_DIRECTORY.name or self._layout.stack_file.exists():
            return True
        return all(entry == self._layout.lock_file for entry in root.iterdir())

    def _check_directory(self) -> None:
        for path in (self.directory, PROJECT, Path(sys.executable)):
            check_path(path, "choose another folder (--dir for the stack)")
        if not self._is_own():
            raise SurecountError(
                f"{self.directory} is neither empty nor the folder of a stack",
                "choose a new folder with --dir",
            )

    @contextmanager
    def _lock(self) -> Iterator[None]:
        with self._layout.lock_file.open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise SurecountError(
                    f"another command is starting or stopping the stack in {self.directory}",
                    "wait for it to end",
                ) from error
            yield

    def _remove_working_state(self) -> None:
        """Remove what killed TaskManagers have left. No start uses it, and it may be what fills the disk."""
        pattern = self._layout.scratch("*manager*")
        for scratch in pattern.parent.glob(pattern.name):
            shutil.rmtree(scratch, ignore_errors=True)

    def _start_supervisor(self) -> None:
        owner = [str(os.getpid())] if self._is_owned else []
        with self._layout.output(SUPERVISOR).open("wb") as output:
            self._supervisor = subprocess.Popen(
                [sys.executable, "-m", "surecount.cluster.local.supervisor", str(self.directory), *owner],
                cwd=PROJECT,
                env=processes.stack_environment(self.directory, SUPERVISOR),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )

    def _await_ready(self, stack: StackSpec, started: float, on_ready: Callable[[str, float], None]) -> None:
        waiting = {process.name for process in stack.processes}

        def all_ready() -> bool:
            self._check_nothing_died()
            for name in sorted(waiting & ready_names(self._layout, stack, timeout_s=1.0)):
                waiting.discard(name)
                on_ready(name, clock.monotonic() - started)
            return not waiting

        wait_until(
            all_ready,
            READY_TIMEOUT_S,
            "the stack to be in service",
            seen=lambda: f"{', '.join(sorted(waiting))} not in service; logs are in {self.logs_dir}",
        )

    def _check_nothing_died(self) -> None:
        if self._supervisor is not None and self._supervisor.poll() is not None:
            raise self._died(SUPERVISOR, self._supervisor.returncode)
        observed = load_observed(self._layout.state_file)
        for name, process in (observed.processes if observed else {}).items():
            if process.restarts:
                raise self._died(name, process.exit_code)

    def _died(self, name: str, exit_code: int | None) -> SurecountError:
        files = [file for file in (self._layout.log(name), self._layout.output(name)) if file.exists()]
        lines = [line for file in files for line in _last_lines(file)]
        shown = "\n".join(f"    {line}" for line in lines)
        return SurecountError(
            f"{name} died while it started (exit code {exit_code}); its last lines:\n{shown}",
            f"all of its log: {files[0]}" if files else "",
        )

    def _stop(self) -> list[str]:
        found = processes.find(self.directory)
        processes.stop_supervisor(found)
        processes.stop(self.directory)
        self._supervisor = None
        return sorted({p.name for p in found}, key=_stop_position)


def _stop_position(name: str) -> tuple[int, str]:
    order = [SUPERVISOR, *processes.STOP_ORDER]
    return order.index(role_of(name)), name


def _check_counts(brokers: int, taskmanagers: int, slots: int) -> None:
    if brokers not in (1, 3):
        raise SurecountError(f"--brokers is {brokers}", "give 1 or 3: of two brokers, both are needed for a majority")
    if not 0 <= taskmanagers <= 16:
        raise SurecountError(f"--taskmanagers is {taskmanagers}", "give 0 to 16")
    if not 1 <= slots <= 64:
        raise SurecountError(f"--slots is {slots}", "give 1 to 64")


def _last_lines(file: Path) -> list[str]:
    if not file.exists():
        return []
    lines = file.read_text(encoding="utf-8", errors="replace").splitlines()
    earlier, last = lines[:-_LOG_LINES_SHOWN], lines[-_LOG_LINES_SHOWN:]
    # A broker logs hundreds of lines while it shuts down.
    causes = [line for line in earlier[-_CAUSE_WITHIN:] if line.startswith("Caused by: ")]
    return [causes[-1], "…", *last] if causes else last
