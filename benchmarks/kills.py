"""Kill a spool and rsyslog in the same way, and count which events are lost or doubled.

Both get the same events of the same clients. Those of rsyslog use RELP, the protocol in which it acknowledges messages.
"""

from __future__ import annotations

import random
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.relp import ToRsyslog
from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.local.ports import HOST, pick
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from tests.support.clients import Send, clients, wait_for
from tests.support.faults import frozen_broker
from tests.support.journals import judge
from tests.support.spool_processes import Spools

_CLIENTS = 8
_LIFE_S = (0.2, 2.0)
"""Time from the first acknowledged event until the kill."""
_FROZEN = 0.25
"""The part of the kills that come while the broker is frozen."""
_QUIET_S = 15.0
"""When no record has come for this time, the program has sent all that it had."""
_RSYSLOG = """
global(workDirectory="{folder}")
module(load="imrelp")
module(load="omkafka")
template(name="key" type="string" string="%app-name%")
template(name="value" type="string" string="%msg%")
input(type="imrelp" address="{host}" port="{port}" ruleset="kafka")
ruleset(name="kafka" queue.filename="events" queue.maxDiskSpace="10g" queue.saveOnShutdown="on" {queue}) {{
    action(type="omkafka" broker=["{servers}"] topic="{topic}" template="value" key="key" dynaKey="on"
        partitions.auto="on" confParam=["acks=all", "enable.idempotence=true"]
        action.resumeRetryCount="-1" action.resumeInterval="1"
        resubmitOnFailure="on" keepFailedMessages="on" failedMsgFile="{folder}/failed")
}}
"""
_QUEUES = {
    "rsyslog, disk-assisted queue": 'queue.type="LinkedList"',
    "rsyslog, synced disk queue": 'queue.type="Disk" queue.syncQueueFiles="on" queue.checkpointInterval="1"',
}

Program = tuple[Callable[[], AbstractContextManager[None]], Callable[[], Send]]
"""Runs a program until the end of a block, then kills it; and a function that makes connections to it."""


def run(kills: int, rate: int, seed: int) -> None:
    """Print a table of the programs."""
    if shutil.which("rsyslogd") is None:
        raise SurecountError("rsyslog is missing", "install Debian's rsyslog, rsyslog-kafka and rsyslog-relp")
    table = MarkdownTable(
        "program", "acknowledged", "events/s", "lost", "doubled", "out of order", title=f"{kills} × kill -9"
    )
    with TemporaryDirectory() as name:
        stack = Stack(Path(name, "stack"), is_owned=True)
        stack.up(flink=False, kafka_port=0)
        try:
            for number, program in enumerate(("surecount spool", *_QUEUES)):
                folder = Path(name, f"run-{number}")
                folder.mkdir()
                spools = Spools(stack, folder, f"run{number}")
                spools.create_topics()
                made = _rsyslog(spools, folder, _QUEUES[program]) if program in _QUEUES else _spool(spools)
                with err.status(program):
                    table.add_row(program, *_measure(made, spools, kills, rate, random.Random(seed)))
        finally:
            stack.down(purge=True)
    out.print(table)


def _measure(program: Program, spools: Spools, kills: int, rate: int, chance: random.Random) -> list[str]:
    running, client = program
    began = time.monotonic()
    with clients(client, _CLIENTS, rate=rate) as senders:
        for _ in range(kills):
            is_frozen, life_s = chance.random() < _FROZEN, chance.uniform(*_LIFE_S)
            with frozen_broker(spools.stack) if is_frozen else nullcontext(), running():
                wait_for(senders, 1)
                time.sleep(life_s)
        seconds = time.monotonic() - began
        with running():
            wait_for(senders, 1)
            for sender in senders:
                sender.end()
            _wait_until_quiet(spools)
    found = judge([sender.journal for sender in senders], spools.records())
    numbers = (found.acknowledged, round(found.acknowledged / seconds), found.lost, found.doubled, found.reordered)
    return [f"{number:,}" for number in numbers]


def _wait_until_quiet(spools: Spools) -> None:
    """Wait until the topic does not grow any more."""
    ends: Ranges = {}
    since = time.monotonic()
    while time.monotonic() < since + _QUIET_S:
        now = topics.offsets(spools.pipeline.kafka, spools.pipeline.pathways[0].topics)
        if now != ends:
            ends, since = now, time.monotonic()
        time.sleep(0.5)


def _spool(spools: Spools) -> Program:
    @contextmanager
    def running() -> Iterator[None]:
        spools.start()
        try:
            yield
        finally:
            spools.kill()

    return running, spools.client


def _rsyslog(spools: Spools, folder: Path, queue: str) -> Program:
    port, file = pick(set()), folder / "rsyslog.conf"
    text = _RSYSLOG.format(
        folder=folder, host=HOST, port=port, queue=queue, servers=spools.stack.bootstrap_servers,
        topic=spools.pipeline.pathways[0].topics[0],
    )  # fmt: skip
    file.write_text(text, encoding="utf-8")
    pid_file = folder / "pid"

    @contextmanager
    def running() -> Iterator[None]:
        pid_file.unlink(missing_ok=True)
        command: Sequence[str | Path] = ["rsyslogd", "-n", "-f", file, "-i", pid_file]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                yield
            finally:
                process.kill()

    return running, partial(ToRsyslog, port)
