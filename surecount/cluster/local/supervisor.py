"""The daemon that restarts a stack's processes, as systemd or Kubernetes would.

``python -m surecount.cluster.local.supervisor DIR [PID]`` starts the processes in DIR/stack.json, restarts those that
exit, and writes their state to DIR/state.json. It stops them all at SIGTERM, when DIR is removed, and when
process PID ends.
"""

from __future__ import annotations

import logging
import logging.handlers
import os
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

import psutil

from surecount._util import clock
from surecount.cluster.local import processes
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import (
    SUPERVISOR,
    Observed,
    ObservedProcess,
    ProcessSpec,
    StackSpec,
    load_stack,
    save_observed,
)
from surecount.errors import SurecountError

POLL_S = 0.1
FIRST_DELAY_S = 0.25
MAX_DELAY_S = 10.0
# After running this long a process is healthy, and its restart delay begins again.
HEALTHY_AFTER_S = 60.0
# The output of a process, including user code in Python workers, takes at most twice this size.
MAX_OUTPUT_BYTES = 16 * 1024 * 1024

log = logging.getLogger("supervisor")


def restart_delay_s(deaths: int) -> float:
    """Seconds to wait before a restart, after ``deaths`` (>= 1) exits in a row."""
    return min(MAX_DELAY_S, FIRST_DELAY_S * 2.0 ** min(deaths - 1, 16))


@dataclass
class Child:
    """A process and its history. ``since`` is a Unix time, all other times are of the monotonic clock."""

    spec: ProcessSpec
    process: subprocess.Popen[bytes] | None = None
    helper: subprocess.Popen[bytes] | None = None
    started: float = 0.0
    start_at: float = 0.0
    deaths: int = 0
    restarts: int = 0
    since: float = 0.0
    exit_code: int | None = None

    def observed(self) -> ObservedProcess:
        pid = self.process.pid if self.process else None
        return ObservedProcess(pid, self.restarts, self.since, self.exit_code)


class Supervisor:
    """Runs the processes of one stack until :meth:`stop` is called."""

    def __init__(self, layout: Layout, stack: StackSpec, owner: psutil.Process | None = None) -> None:
        self._layout = layout
        self._owner = owner
        self._children = [Child(spec) for spec in stack.processes]
        self._stopping = threading.Event()

    def stop(self) -> None:
        """Ask :meth:`run` to stop all and return; safe in a signal handler."""
        self._stopping.set()

    def run(self) -> None:
        """Keep the processes running until :meth:`stop`, then stop them in order.

        They stop after an internal error, too, since nothing would restart them any more.
        """
        try:
            self._watch()
        finally:
            log.info("stopping")
            log.info("stopped %s", ", ".join(processes.stop(self._layout.root)))

    def _watch(self) -> None:
        is_outdated = False
        while not self._stopping.is_set():
            if not self._layout.stack_file.exists():
                log.warning("%s is gone: stopping", self._layout.stack_file)
                return
            if self._owner is not None and not processes.is_alive(self._owner):
                log.warning("process %d is gone: stopping", self._owner.pid)
                return
            changed = [self._check(child) for child in self._children]
            is_outdated |= any(changed)
            if is_outdated:
                with suppress(OSError):  # the processes have to outlast a full disk
                    self._write_state()
                    is_outdated = False
            self._stopping.wait(POLL_S)

    def _check(self, child: Child) -> bool:
        """Start a process, or handle its exit. Returns whether something changed."""
        if child.process is None:
            if clock.monotonic() < child.start_at:
                return False
            self._start(child)
            return True
        if child.helper is not None:
            child.helper.poll()  # so that it does not stay a zombie
        if child.process.poll() is None:
            roll(Path(child.spec.output))
            return False
        self._clean_up(child, child.process.pid, child.process.returncode)
        return True

    def _start(self, child: Child) -> None:
        spec = child.spec
        has_helper = child.helper is not None and child.helper.poll() is None
        environ = {**processes.stack_environment(self._layout.root, spec.name), **spec.env}
        child.started, child.since = clock.monotonic(), clock.now_s()
        try:
            _empty(Path(spec.scratch), keeps_sockets=has_helper)
            with Path(spec.output).open("ab") as output:
                child.process = subprocess.Popen(
                    spec.argv,
                    env=environ,
                    cwd=self._layout.root,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                )
                if spec.helper and not has_helper:
                    # It outlives restarts, with its socket. If it dies, the process continues without it.
                    child.helper = subprocess.Popen(
                        spec.helper,
                        env=environ,
                        cwd=self._layout.root,
                        stdin=subprocess.DEVNULL,
                        stdout=output,
                        stderr=subprocess.STDOUT,
                    )
        except OSError:
            log.exception("%s cannot be started", spec.name)
            self._plan_restart(child)
            return
        log.info("%s started, pid %d", spec.name, child.process.pid)

    def _clean_up(self, child: Child, pid: int, exit_code: int) -> None:
        log.warning("%s (pid %d) died with exit code %d", child.spec.name, pid, exit_code)
        # Python workers outlive a killed TaskManager, and hold memory and ports. Kill its process group, then the
        # processes that have left the group, by their environment.
        try:
            os.killpg(pid, signal.SIGKILL)
        except ProcessLookupError:
            log.debug("nothing is left in the process group %d", pid)
        left = [p for p in processes.find(self._layout.root) if p.name == child.spec.name]
        processes.kill(p.process for p in left if child.helper is None or p.pid != child.helper.pid)
        child.process = None
        child.exit_code = exit_code
        self._plan_restart(child)

    def _plan_restart(self, child: Child) -> None:
        now = clock.monotonic()
        child.deaths = 1 if now - child.started > HEALTHY_AFTER_S else child.deaths + 1
        delay_s = restart_delay_s(child.deaths)
        child.start_at, child.since = now + delay_s, clock.now_s()
        child.restarts += 1
        log.info("%s will be restarted in %g s", child.spec.name, delay_s)

    def _write_state(self) -> None:
        seen = {child.spec.name: child.observed() for child in self._children}
        save_observed(self._layout.state_file, Observed(os.getpid(), seen))


def _empty(scratch: Path, *, keeps_sockets: bool) -> None:
    scratch.mkdir(parents=True, exist_ok=True)
    for path in scratch.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        elif not (keeps_sockets and path.is_socket()):
            path.unlink()


def roll(output: Path) -> None:
    """Move a large output file aside. The process continues to append to the emptied file."""
    if output.exists() and output.stat().st_size > MAX_OUTPUT_BYTES:
        with suppress(OSError):  # on a full disk, the room is worth more than old output
            shutil.copyfile(output, output.with_name(output.name + ".1"))
        os.truncate(output, 0)


def main() -> None:
    """Run the supervisor. Its arguments are the stack's folder and, for a stack with an owner, the owner's pid."""
    folder, *owner = sys.argv[1:]
    layout = Layout(Path(folder).resolve())
    logging.basicConfig(
        level=logging.INFO,
        format="%(asctime)s %(levelname)-7s %(message)s",
        handlers=[logging.handlers.RotatingFileHandler(layout.log(SUPERVISOR), maxBytes=1_000_000, backupCount=1)],
    )
    stack = load_stack(layout.stack_file)
    if stack is None:
        raise SurecountError(f"{layout.stack_file} is missing", "start a stack with `surecount up`")
    try:
        supervisor = Supervisor(layout, stack, psutil.Process(int(owner[0])) if owner else None)
    except psutil.NoSuchProcess as error:
        raise SurecountError(f"process {error.pid}, the owner of the stack, is gone") from error

    def on_signal(_number: int, _frame: FrameType | None) -> None:
        supervisor.stop()

    signal.signal(signal.SIGTERM, on_signal)
    signal.signal(signal.SIGINT, on_signal)
    try:
        supervisor.run()
    except Exception:
        log.exception("the supervisor failed, and the stack is stopped")
        raise


if __name__ == "__main__":
    main()
