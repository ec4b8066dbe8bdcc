"""A temporary stack with pipelines on it, for programs that run without pytest's fixtures."""

from __future__ import annotations

import shutil
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from surecount.cli.stack import start
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from surecount.model import config
from surecount.model.config import Pipeline

PARTITIONS = 2


@dataclass(frozen=True)
class Workspace:
    """A running stack and a folder for pipeline files."""

    stack: Stack
    folder: Path

    @property
    def flink(self) -> Flink:
        return Flink(self.stack.flink_url)

    def pipeline(self, name: str, toml: str) -> tuple[Pipeline, Path]:
        """Create a pipeline on this stack, with its topics. ``toml`` has neither name nor ``[kafka]``."""
        file = self.folder / f"{name}.toml"
        servers = self.stack.bootstrap_servers
        file.write_text(f'name = "{name}"\n[kafka]\nbootstrap_servers = "{servers}"\n{toml}', encoding="utf-8")
        loaded = config.load(file)
        topics.ensure_source(loaded, PARTITIONS)
        topics.ensure_outputs(loaded)
        return loaded, file


@contextmanager
def workspace(slots: int, settings: Mapping[str, str], **options: Any) -> Iterator[Workspace]:
    """Start a broker, a JobManager and a TaskManager on free ports, and remove them at the end.

    ``settings`` are Flink settings, ``options`` those of ``surecount up``.
    """
    folder = Path(tempfile.mkdtemp(prefix="surecount-"))
    stack = Stack(folder / "stack", is_owned=True)
    try:
        start(stack, slots=slots, kafka_port=0, flink_port=0, flink_settings=settings, **options)
        yield Workspace(stack, folder)
    finally:
        stack.down(purge=True)
        shutil.rmtree(folder)


@contextmanager
def kafka_only(folder: Path, brokers: int = 1) -> Iterator[Stack]:
    """Start another Kafka cluster, and remove it at the end."""
    other = Stack(folder, is_owned=True)
    other.up(flink=False, kafka_port=0, brokers=brokers)
    try:
        yield other
    finally:
        other.down(purge=True)


@contextmanager
def feeding(pipeline: Pipeline, options: Options, stop: threading.Event | None = None) -> Iterator[threading.Thread]:
    """Generate events in a thread until all are sent or ``stop`` is set. Errors are raised at the end."""
    failures: list[BaseException] = []
    stop = stop or threading.Event()

    def feed() -> None:
        try:
            generate(pipeline, options, stop=stop)
        except BaseException as error:  # noqa: BLE001  # a thread's error is the caller's to raise
            failures.append(error)

    feeder = threading.Thread(target=feed, daemon=True)
    feeder.start()
    try:
        yield feeder
    except BaseException:
        stop.set()
        raise
    finally:
        feeder.join()
    if failures:
        raise failures[0]
