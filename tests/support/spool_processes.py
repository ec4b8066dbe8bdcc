"""A pipeline, and the processes of its spool in one folder. They can be ended at any step."""

from __future__ import annotations

import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import Message

from surecount._util.http_server import listen_unix
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import TopicReader
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.spool.account import Account, Stored
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.run import Options, Spool
from surecount.model import config
from tests.support.clients import ToSpool
from tests.support.journals import Record

TIMEOUT_S = 90.0
PIPELINE = """
name = "NAME"
[kafka]
bootstrap_servers = "SERVERS"
[spool]
give_up_after = "5 s"
probe_every = "500 ms"
[source]
topics = ["NAME.raw", "NAME.other"]
event_time = "kafka"
MORE
[[aggregate]]
name = "a"
key = ["k"]
window = "1 min"
"""
_DRAIN_S = 600.0
_SLOW_DISK_S = 0.05

Act = Callable[[], object]
"""A function of a module, or a partial one: it is called in another process."""

_FORKS = multiprocessing.get_context("forkserver")
# A new interpreter would take a second to import all.
_FORKS.set_forkserver_preload([__name__])


class At(NamedTuple):
    """Do something when a spool comes to a step for the nth time."""

    step: str
    nth: int
    act: Act


def kill() -> None:
    """Kill this process."""
    os.kill(os.getpid(), signal.SIGKILL)


def kill_later(seconds: float) -> None:
    """Kill this process while it goes on."""
    threading.Timer(seconds, kill).start()


def kill_slowly() -> None:
    """Kill this process after a while in which the disk is busy."""
    time.sleep(_SLOW_DISK_S)  # this is the slow disk
    kill()


def freeze() -> None:
    """Freeze this process."""
    os.kill(os.getpid(), signal.SIGSTOP)


class Spools:
    """A pipeline, and the processes of its spool in one folder."""

    def __init__(self, stack: Stack, folder: Path, name: str, more: str = "", template: str = PIPELINE) -> None:
        self.folder, self.file, self.stack = folder / "spool", folder / "pipeline.toml", stack
        text = template.replace("NAME", name).replace("SERVERS", stack.bootstrap_servers).replace("MORE", more)
        self.file.write_text(text)
        self.pipeline = config.load(self.file)
        self.socket, self._log = folder / "socket", folder / "spool.log"
        self._started: list[BaseProcess] = []

    def create_topics(self) -> None:
        topics.ensure_source(self.pipeline, 3)

    def client(self) -> ToSpool:
        """A connection to the spool."""
        return ToSpool(self.socket)

    @contextmanager
    def running(self, *options: str) -> Iterator[subprocess.Popen[str]]:
        """Run the command until the end of the block, and wait until it accepts events."""
        command = [sys.executable, "-m", "surecount.cli.main", "spool", str(self.file), "--dir", str(self.folder)]
        with subprocess.Popen(
            [*command, "--socket", str(self.socket), *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, env={**os.environ, "COLUMNS": "400"},
        ) as process:  # fmt: skip
            assert process.stdout is not None
            try:
                while not (line := process.stdout.readline()).startswith("accepting events at"):
                    assert line, "the spool has ended"
                yield process
            finally:
                process.kill()
                print(process.stdout.read())

    def start(self, *plants: Act, at: At | None = None, accepts: bool = True) -> BaseProcess:
        """Start a process within milliseconds. ``plants`` are called in it first.

        If it does not accept events, it ends when all are sent.
        """
        arguments = (self.file, self.folder, self.socket if accepts else None, self._log, plants, at)
        process = _FORKS.Process(target=_run, args=arguments, daemon=True)
        process.start()
        self._started.append(process)
        return process

    def drain(self, *plants: Act) -> None:
        """Send all events that are left."""
        process = self.start(*plants, accepts=False)
        process.join(_DRAIN_S + TIMEOUT_S)
        assert process.exitcode == 0, self.log

    def kill(self) -> None:
        """Kill all processes that were started."""
        for process in self._started:
            process.kill()
            process.join()

    @property
    def log(self) -> str:
        """The problems that processes have reported."""
        return self._log.read_text(encoding="utf-8") if self._log.exists() else ""

    def account(self) -> Account:
        return Stored.read(Folder(self.folder)).account()

    def wait_until_sent(self) -> Account:
        """Wait until all events are sent, as the folder says."""

        def is_sent() -> Account | None:
            found = self.account()
            return found if not found.waiting else None

        found = wait_until(is_sent, TIMEOUT_S, "all events to be sent", seen=self.account)
        assert found is not None
        return found

    def read(self, topic: int = 0) -> Iterator[Message]:
        """Yield all committed records of a topic, in the order of each partition."""
        kafka, name = self.pipeline.kafka, self.pipeline.pathways[0].topics[topic]

        def find_ends() -> Ranges | None:
            with suppress(SurecountError):  # after an outage, it has no leaders yet
                return topics.offsets(kafka, [name])
            return None

        ends = wait_until(find_ends, TIMEOUT_S, f"the leaders of {name}")
        assert ends is not None
        with TopicReader(kafka, ends, spread_ms=0, timeout_s=TIMEOUT_S) as reader:
            while not reader.done:
                for run in reader.poll():
                    yield from run.messages

    def records(self) -> Iterator[Record]:
        """Yield the keys and values of all committed records."""
        return ((message.key(), message.value() or b"") for message in self.read())


def _run(file: Path, folder: Path, socket: Path | None, log: Path, plants: tuple[Act, ...], at: At | None) -> None:
    """Run a spool in this process."""
    for plant in plants:
        plant()
    came = Counter[str]()

    def on_step(step: str) -> None:
        came[step] += 1
        if at is not None and (at.step, at.nth) == (step, came[step]):
            at.act()

    def tell(problem: str) -> None:
        with suppress(OSError), log.open("a", encoding="utf-8") as lines:  # the disk may be full
            lines.write(f"{problem}\n")

    listeners = [] if socket is None else [listen_unix(socket)]
    with Spool(config.load(file), Options(folder, listeners, drain_s=_DRAIN_S), tell, on_step) as spool:
        if listeners:
            spool.wait()
