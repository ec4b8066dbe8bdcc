"""The stage of the drills: clusters, pipelines with their jobs and traffic, and commands in the background."""

from __future__ import annotations

import subprocess
import sys
import threading
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

import requests
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]
from pydantic import TypeAdapter

from surecount import __version__
from surecount._util.waiting import wait_until
from surecount.cli.console import err
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.flink import quickly_compiled
from surecount.cluster.local.ports import HOST, answers, pick
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.options import Options
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.backup import CONTENTS, Backup
from surecount.operate.lifecycle.life import Life
from tests.drills import clock
from tests.drills.pipelines import DECODER, DECODER_CODE, EVERY_S, PIPELINES, QUIET, Monitor
from tests.drills.traffic import Stream, Traffic
from tests.support.shifted_stack import library
from tests.support.workspace import PARTITIONS, Workspace, feeding, kafka_only, workspace

BACKUPS = "backups"
"""The folder with backups."""

_RATE = 500
_DAY_MS = 86_400_000
_SETTINGS = {
    **quickly_compiled(),
    # All jobs run on one TaskManager, and a new one gets the next job.
    "taskmanager.load-balance.mode": "slots",
    "taskmanager.memory.process.size": "6 gb",
    "taskmanager.memory.network.max": "512 mb",
}
# Otherwise Kafka would delete expired records at a time that the drill of RetentionNear does not know.
_KAFKA_SETTINGS = {"log.retention.check.interval.ms": "3600000"}
_STARTED_AT_ONCE = 2
_CHECKPOINT_S = 120.0
_START_S = 60.0
_END_S = 15.0
_LONG_MS = 60_000


@dataclass
class Programs:
    """Commands of surecount in the background, by name. Their output is in ``folder``."""

    folder: Path
    directory: Path
    _running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self, name: str, *arguments: object) -> None:
        """Start a command. An earlier one of that name is ended."""
        self.end(name)
        command = [sys.executable, "-m", "surecount.cli.main", *map(str, arguments)]
        with (self.folder / f"{name}.log").open("ab") as log:
            self._running[name] = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)

    def end(self, name: str) -> None:
        """End a command as planned, if it runs."""
        if (running := self._running.pop(name, None)) is not None:
            running.terminate()
            try:
                running.wait(_END_S)
            except subprocess.TimeoutExpired:
                running.kill()

    def kill(self, name: str) -> None:
        """Kill a command."""
        running = self._running.pop(name)
        running.kill()
        running.wait()

    def close(self) -> None:
        """End all commands."""
        for name in list(self._running):
            self.end(name)


@dataclass(frozen=True)
class Scene:
    """What faults act on.

    ``west`` is the other Kafka cluster, if a pipeline needs it. ``addresses`` are those at which monitors and spools
    serve their metrics.
    """

    on: Workspace
    west: Stack | None
    pipelines: dict[str, tuple[Pipeline, Path]]
    traffic: Traffic
    programs: Programs
    addresses: dict[str, str]

    @property
    def stack(self) -> Stack:
        """The stack with Flink and Prometheus."""
        return self.on.stack

    @property
    def folder(self) -> Path:
        """The folder with pipeline files, in which the programs run."""
        return self.on.folder

    @cached_property
    def environment(self) -> dict[str, str]:
        """The environment of Flink's client."""
        return self.stack.flink_env()

    @property
    def flink(self) -> Flink:
        """A client of Flink, for one thread."""
        return self.on.flink

    def pipeline(self, name: str) -> Pipeline:
        """A pipeline of the drills."""
        return self.pipelines[name][0]

    def file(self, name: str) -> Path:
        """The file of a pipeline."""
        return self.pipelines[name][1]

    def life(self, name: str) -> Life:
        """The operations on a pipeline's jobs."""
        return Life(*self.pipelines[name], self.flink, self.environment)

    def job(self, name: str) -> str:
        """The id of a pipeline's aggregate job."""
        job = self.pipeline(name).aggregate_job
        return self.life(name).running([job])[job].id

    def checkpoint(self, name: str) -> None:
        """Let the aggregate job complete a checkpoint."""
        flink, job = self.flink, self.job(name)
        before = flink.checkpoints(job)["counts"]["completed"]
        url = f"{flink.url}/jobs/{job}/checkpoints"
        requests.post(url, json={"checkpointType": "FULL"}, timeout=10).raise_for_status()
        done = lambda: flink.checkpoints(job)["counts"]["completed"] > before  # noqa: E731
        wait_until(done, _CHECKPOINT_S, f"a checkpoint of {name}")

    def watch(self, monitor: Monitor) -> None:
        """Start a `surecount monitor` for its pipelines, if there are any."""
        if files := [self.file(name) for name in self.pipelines if PIPELINES[name].monitor == monitor]:
            options = {"audits": ("--audit", "audits"), "quick": ("--backups", BACKUPS)}.get(monitor, ())
            every = f"{EVERY_S[monitor]} s"
            command = ("monitor", *files, "--listen", self.addresses[monitor], "--every", every, *options)
            self.programs.start(f"monitor-{monitor}", *command, "--dir", self.programs.directory)

    def follow(self, name: str) -> None:
        """Start the continuous audit of a pipeline."""
        command = ("audit", self.file(name), "--follow", "--state", "audits", "--dir", self.programs.directory)
        self.programs.start(f"audit-{name}", *command)

    def spool(self, name: str, folder: str, *options: str) -> None:
        """Start a spool of a pipeline at its address, and wait until it accepts events."""
        address = self.addresses[f"spool-{name}"]
        command = ("spool", "run", self.file(name), "--dir", folder, "--listen", address, "--drain", "1 s", *options)
        self.programs.start(f"spool-{name}", *command)
        port = int(address.rpartition(":")[2])
        wait_until(lambda: answers(port), _START_S, f"the spool of {name}")


@contextmanager
def scene(names: Collection[str]) -> Iterator[Scene]:
    """Start the clusters, the pipelines ``names``, and what belongs to them. Remove all at the end."""
    setups = {name: setup for name, setup in PIPELINES.items() if name in names}
    if clock.PIPELINE in setups:
        library()
    needs_west = any(setup.is_west or "{west}" in setup.toml for setup in setups.values())
    with ExitStack() as running:
        on = running.enter_context(
            workspace(
                slots=_slots(setups), settings=_SETTINGS, monitoring=True, monitoring_port=0,
                kafka_settings=_KAFKA_SETTINGS,
            )
        )  # fmt: skip
        west = running.enter_context(kafka_only(on.folder / "west", brokers=3)) if needs_west else None
        (on.folder / DECODER).write_text(DECODER_CODE.format(folder=str(on.folder)), encoding="utf-8")
        pipelines = {name: _create(on, west, name) for name in setups}
        programs = Programs(on.folder, on.stack.directory)
        running.callback(programs.close)
        taken: set[int] = set()
        users = [*EVERY_S, *(f"spool-{name}" for name in setups)]
        addresses = {user: f"{HOST}:{pick(taken)}" for user in users}
        traffic = Traffic(_streams(pipelines))
        found = Scene(on, west, pipelines, traffic, programs, addresses)
        _start_jobs(found)
        running.enter_context(traffic)
        if QUIET in pipelines:
            running.enter_context(_load(found.pipeline(QUIET)))
        for name, setup in setups.items():
            if "audit" in setup.beside:
                found.follow(name)
            if "view" in setup.beside:
                programs.start(f"view-{name}", "view", found.file(name), "--dir", on.stack.directory)
            write_backup(on.folder / BACKUPS, name, age_days=0)
        for monitor in EVERY_S:
            found.watch(monitor)
        yield found


def _slots(names: Collection[str]) -> int:
    """Enough for all jobs, for two more of one of them, and for a recount."""
    return 3 + sum(3 if name == "ways" else PIPELINES[name].is_started for name in names)


def _create(on: Workspace, west: Stack | None, name: str) -> tuple[Pipeline, Path]:
    setup = PIPELINES[name]
    if west is None:
        return on.pipeline(name, setup.toml)
    if not setup.is_west:
        return on.pipeline(name, setup.toml.replace("{west}", west.bootstrap_servers))
    # The raw topic has a single replica, so it has no leader if that broker is away.
    topic, admin = f"{name}.in", AdminClient({"bootstrap.servers": west.bootstrap_servers})
    admin.create_topics([NewTopic(topic, num_partitions=1, replication_factor=1)])[topic].result(timeout=30)
    return replace(on, stack=west).pipeline(name, setup.toml)


def _streams(pipelines: dict[str, tuple[Pipeline, Path]]) -> list[Stream]:
    return [
        Stream(pipeline.kafka_of(pathway), topic, partition, setup.rate, padding=setup.padding)
        for name, (pipeline, _) in pipelines.items()
        if (setup := PIPELINES[name]).rate
        for pathway in pipeline.pathways
        for topic in pathway.topics
        for partition in range(PARTITIONS)
    ]


def _start_jobs(found: Scene) -> None:
    def start(name: str) -> None:
        began = time.monotonic()
        found.life(name).start(found.pipeline(name).jobs)
        if found.pipeline(name).checkpoint.interval > _LONG_MS:
            found.checkpoint(name)
        err.print(f"{name} runs after {time.monotonic() - began:.0f} s", highlight=False)

    names = [name for name in found.pipelines if PIPELINES[name].is_started and name != clock.PIPELINE]
    with err.status("starting the jobs"):
        with ThreadPoolExecutor(_STARTED_AT_ONCE) as pool:
            list(pool.map(start, names))
        if clock.PIPELINE in found.pipelines:
            # Flink chooses the TaskManager with the most free slots, so this job has to be the next one.
            clock.start_taskmanager(found.stack)
            start(clock.PIPELINE)


@contextmanager
def _load(pipeline: Pipeline) -> Iterator[None]:
    """Generate events at a steady rate until the end of the block."""
    stop = threading.Event()
    options = Options(
        events=_RATE * 36_000, keys=100, rate=_RATE, partitions=PARTITIONS,
        late=0.001, bad=0.001, disorder_ms=500,
    )  # fmt: skip
    with feeding(pipeline, options, stop):
        try:
            yield
        finally:
            stop.set()


def write_backup(backups: Path, pipeline: str, age_days: int) -> None:
    """Write what the monitor reads of a backup."""
    folder = backups / pipeline
    folder.mkdir(parents=True, exist_ok=True)
    at_ms = time.time_ns() // 1_000_000 - age_days * _DAY_MS
    content = Backup(pipeline, (f"{pipeline}.toml",), at_ms, __version__, topics=(), jobs={})
    (folder / CONTENTS).write_bytes(TypeAdapter(Backup).dump_json(content))
