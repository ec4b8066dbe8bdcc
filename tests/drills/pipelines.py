"""The pipelines of the drills: their files, and what runs beside them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

QUIET, PLANNED = "quiet", "planned"
"""Pipelines that must raise no alert. One has load, the other is stopped, started, rescaled and upgraded."""

Monitor = Literal["main", "audits", "quick", "lone"]
EVERY_S: Mapping[Monitor, int] = {"main": 15, "audits": 15, "quick": 5, "lone": 15}
"""The pause between collections of each `surecount monitor`. 15 s is the default."""

DECODER = "drilled.py"
DECODER_CODE = '''
"""Decode JSON. Files in a folder make these functions fail."""

import json
import os
import signal
import time
from pathlib import Path

FAULTS = Path({folder!r})


def crashing(value: bytes) -> dict:
    """Kill the worker while there is a file ``crash``, as a fault in a native library would."""
    if (FAULTS / "crash").exists():
        os.kill(os.getpid(), signal.SIGKILL)
    return json.loads(value)


def slow(value: bytes) -> dict:
    """Take 0.25 s for a record while there is a file ``slow``, as if a service answered slowly."""
    if (FAULTS / "slow").exists():
        time.sleep(0.25)
    return json.loads(value)
'''
"""A module beside the pipeline files."""


@dataclass(frozen=True)
class Setup:
    """A pipeline of the drills.

    - ``toml``: its file, without name and ``[kafka]``. ``{west}`` stands for the address of the other cluster.
    - ``rate``: events a second to each raw partition, from the first one on.
    - ``is_started``: whether its jobs run. Many alerts need none.
    - ``is_west``: whether its own Kafka cluster is the other one, of three brokers.
    - ``beside``: commands that run for it.
    """

    toml: str
    rate: int = 10
    monitor: Monitor = "main"
    is_started: bool = True
    is_west: bool = False
    beside: tuple[Literal["audit", "view"], ...] = ()
    padding: int = 0


_AGGREGATE = """
[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "10 s"
"""
ADDED = """
[[aggregate]]
name = "all"
key = ["key"]
window = "10 s"
"""
"""What the upgrade adds."""


def _toml(name: str, source: str = "", more: str = "") -> str:
    """A file with short times, so that drills do not take long."""
    topics = "" if "pathway" in more else f'topics = ["{name}.in"]'
    return f"""
[source]
{topics}
event_time = {{ field = "ts", unit = "ms" }}
out_of_orderness = "1 s"
idle_after = "10 s"
max_ahead = "1 s"
{source}
{more}
{_AGGREGATE}
[performance]
batch_time = "500 ms"
"""


_PATHWAYS = """
[[source.pathway]]
name = "east"
topics = ["ways.east"]

[[source.pathway]]
name = "west"
topics = ["ways.west"]
bootstrap_servers = "{west}"

[spool]
pathways = ["west"]
max_request = "256 KiB"
give_up_after = "5 s"
probe_every = "5 s"
"""

PIPELINES: Mapping[str, Setup] = {
    QUIET: Setup(
        f'[source]\ntopics = ["{QUIET}.in"]\nevent_time = {{ field = "ts", unit = "ms" }}\n{_AGGREGATE}',
        rate=0,  # `surecount generate` sends its load
        monitor="audits", beside=("audit",),
    ),
    PLANNED: Setup(_toml(PLANNED)),
    "clocks": Setup(_toml("clocks"), monitor="audits", beside=("audit",)),
    "storage": Setup(_toml("storage", more='[checkpoint]\ninterval = "2 min"')),
    "sinks": Setup(
        _toml("sinks", 'decode = "drilled:crashing"', '[checkpoint]\ninterval = "10 min"\ntimeout = "1 min"')
    ),
    "slow": Setup(_toml("slow", 'decode = "drilled:slow"'), rate=2, padding=100_000),
    "kept": Setup(_toml("kept")),
    "edge": Setup(_toml("edge"), monitor="audits", beside=("audit", "view")),
    "ahead": Setup(_toml("ahead")),
    "ways": Setup(_toml("ways", 'event_id = "id"\ndeduplicate = "ingest"', _PATHWAYS)),
    "far": Setup(_toml("far"), rate=0, is_started=False, is_west=True),
    "watched": Setup(
        _toml(
            "watched",
            more='[checkpoint]\ninterval = "1 s"\ntimeout = "10 s"\n[sink]\ntransaction_timeout = "2 min"',
        ),
        rate=0, monitor="quick", is_started=False,
    ),
    "amended": Setup(_toml("amended")),
    "journaled": Setup(_toml("journaled"), rate=0, is_started=False),
    "hanging": Setup(_toml("hanging"), rate=0, is_started=False),
    "lone": Setup(_toml("lone"), rate=0, monitor="lone", is_started=False),
}  # fmt: skip
"""The pipelines by name."""
