"""What runs beside jobs fails: views, spools, audits, backups and monitors."""

from __future__ import annotations

import json
import os
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from uuid import uuid4

import requests

from surecount._util.waiting import wait_until
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.kafka.spool_positions import positions
from surecount.feed.spool.account import Stored
from surecount.feed.spool.events import Entry, Event
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.log import Log
from tests.drills.faults.kafka import alter
from tests.drills.scene import BACKUPS, Scene, write_backup
from tests.drills.traffic import event

_MOST_BYTES = 1 << 30
_TOPIC_BYTES = 100_000
_WAIT_S = 60


@contextmanager
def database_locked(scene: Scene) -> Iterator[None]:
    """Another program locks the SQLite file of a view."""
    with closing(sqlite3.connect(scene.folder / "edge.db", timeout=_WAIT_S, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        yield


@contextmanager
def audit_ended(scene: Scene) -> Iterator[None]:
    """The continuous audit has ended."""
    scene.programs.end("audit-clocks")
    yield
    scene.follow("clocks")


@contextmanager
def spool_damaged(scene: Scene) -> Iterator[None]:
    """The disk changes a byte of events that a spool has not sent."""
    folder = Folder(scene.folder / "spool-damaged")
    log, written = Log(folder, max_bytes=_MOST_BYTES), threading.Event()
    now_ms = time.time_ns() // 1_000_000
    log.append(Entry([Event(event("damaged", now_ms, padding=1_000))], now_ms), lambda _: None)
    log.append(Entry([Event(event("whole", now_ms))], now_ms), lambda _: written.set())
    written.wait(_WAIT_S)
    log.close()
    with folder.segment(0).open("r+b") as segment:
        segment.seek(500)
        segment.write(b"!")
    scene.spool("edge", folder.path.name)
    yield
    scene.spool("edge", "spool-on-a-new-disk")


@contextmanager
def event_too_large(scene: Scene) -> Iterator[None]:
    """A spool accepts an event that is larger than the topic allows."""
    pipeline = scene.pipeline("edge")
    alter(pipeline.kafka, pipeline.source.topics[0], "max.message.bytes", _TOPIC_BYTES)
    scene.spool("edge", "spool-large")
    body = event("large", time.time_ns() // 1_000_000, padding=2 * _TOPIC_BYTES)
    url = f"http://{scene.addresses['spool-edge']}/events"
    requests.post(url, data=body, timeout=10).raise_for_status()
    yield
    scene.spool("edge", "spool-corrected")


@contextmanager
def spool_killed(scene: Scene) -> Iterator[None]:
    """A spool is killed after its first commit, and nobody starts it again."""
    scene.spool("edge", "spool-killed")
    spool = Stored.read(Folder(scene.folder / "spool-killed")).identity.id
    wait_until(lambda: spool in positions(scene.pipeline("edge")), _WAIT_S, "the spool's first commit")
    scene.programs.kill("spool-edge")
    yield
    scene.spool("edge", "spool-killed")


@contextmanager
def backup_old(scene: Scene) -> Iterator[None]:
    """The newest backup is 8 days old."""
    backups = scene.folder / BACKUPS
    write_backup(backups, "watched", age_days=8)
    yield
    write_backup(backups, "watched", age_days=0)


@contextmanager
def ledger_unreadable(scene: Scene) -> Iterator[None]:
    """The monitor cannot read the run ledger."""
    folder = scene.stack.savepoints_dir / LEDGER / "watched.aggregate"
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / f"000001-run-{uuid4().hex}.json"
    file.write_text(json.dumps({"version": "?"}), encoding="utf-8")
    yield
    file.unlink()


@contextmanager
def file_hangs(scene: Scene) -> Iterator[None]:
    """The monitor waits for a file forever, as on an unreachable network drive: a pipe has the file's name."""
    file = scene.file("hanging")
    text = file.read_text(encoding="utf-8")
    file.unlink()
    os.mkfifo(file)
    yield
    with file.open("w", encoding="utf-8") as pipe:
        pipe.write(text)
    file.unlink()
    file.write_text(text, encoding="utf-8")


@contextmanager
def monitor_killed(scene: Scene) -> Iterator[None]:
    """`surecount monitor` does not run."""
    scene.programs.end("monitor-lone")
    yield
    scene.watch("lone")
