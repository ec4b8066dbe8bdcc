"""Measure ``serve --with-job`` for the small team: its memory, its cores, and the time until it counts."""

from __future__ import annotations

import json
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random
from statistics import median

import psutil
import requests
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from benchmarks.peers.kafka_streams.peer import small_team_command
from benchmarks.peers.ours.checkout import pythons_of
from benchmarks.sampling import Usage
from benchmarks.stage import Stage, stage
from benchmarks.tables import markdown
from surecount._util.waiting import wait_until
from surecount.cli.console import err, out
from surecount.cluster.kafka import topics
from surecount.cluster.local import ports, processes
from surecount.model import config

_RATE, _CUSTOMERS = 50, 500
_PATIENCE_S = 300
_PIPELINE = """
name = "{name}"
kafka = {{ bootstrap_servers = "{servers}" }}
aggregate = [
    {{ name = "minutely", key = ["customer"], sum = ["cents"], window = "1 min" }},
    {{ name = "monthly", key = ["customer"], sum = ["cents"], window = "1 month", running = "5 s" }},
]

[source]
topics = ["{name}.usage"]
event_time = {{ field = "time", unit = "ms" }}
event_id = "id"
transform = "prices:priced"
fields = [{{ field = "tokens", type = "int" }}]
"""
_PRICES = """
import pyarrow.compute as pc

def priced(records):
    return records.append_column("cents", pc.multiply_checked(records["tokens"], 2))
"""


def run(rounds: int, seconds: float, released: Path | None) -> None:
    """Print the medians of some rounds, each with a new pipeline that is live for ``seconds``. Programs alternate."""
    programs: dict[str, Callable[[SmallTeam], _Program]] = {
        name: partial(_Served, python) for name, python in pythons_of(released).items()
    }
    programs["kafka-streams"] = _Streams
    measured: dict[str, list[dict[str, float]]] = {name: [] for name in programs}
    with stage(flink=False) as on:
        for number, name in enumerate([*programs] * rounds):
            team = SmallTeam(on, f"team{number}")
            with err.status(f"{name}, round {number // len(programs) + 1}"), closing(programs[name](team)) as program:
                measured[name].append(_measure(team, program, seconds))
            err.print(f"{name}: {', '.join(f'{head} {value:.2f}' for head, value in measured[name][-1].items())}")
    heads = [*measured["surecount"][0]]
    rows = [(name, *(_cell(head, runs) for head in heads)) for name, runs in measured.items()]
    out.print(markdown(("program", *heads), rows), soft_wrap=True)


def _cell(head: str, runs: list[dict[str, float]]) -> str:
    values, digits = [figures[head] for figures in runs], 2 if head == "cores" else 0
    return f"**{median(values):,.{digits}f}** ({' '.join(f'{value:,.{digits}f}' for value in values)})"


def _measure(team: SmallTeam, program: _Program, seconds: float) -> dict[str, float]:
    figures = {}
    with team.traffic():
        with _counting(team, program) as (process, figures["first result, s"]):
            with Usage(lambda: [process.pid]) as usage:
                began = time.time()
                time.sleep(seconds)
            figures["memory, MB"] = usage.peak_bytes / 1e6
            figures["cores"] = usage.cpu_between(began, time.time()) / seconds
        with _counting(team, program) as (_, figures["after `kill -9` of all, s"]):
            pass
    return figures


@contextmanager
def _counting(team: SmallTeam, program: _Program) -> Iterator[tuple[subprocess.Popen[bytes], float]]:
    """Yield the process, and the seconds until it has counted an event from after its start. Kill all at the end."""
    began, sent = time.monotonic(), team.sent
    with subprocess.Popen(program.command, cwd=team.file.parent, stdout=subprocess.DEVNULL) as process:
        main = psutil.Process(process.pid)
        try:
            wait_until(lambda: program.counted() > sent, _PATIENCE_S, "a new total", poll_s=0.25)
            yield process, time.monotonic() - began
        finally:
            with suppress(psutil.NoSuchProcess):
                processes.kill([main, *main.children(recursive=True)])


class _Served:
    def __init__(self, python: list[str], team: SmallTeam) -> None:
        self._port, self._token = ports.pick(set()), team.file.with_name(f"{team.name}.token")
        self.command = [*python, "-m", "surecount.cli.main", "serve", team.file.name, "--with-job", "--data=data"]
        self.command += [f"--listen=127.0.0.1:{self._port}", "--metrics=127.0.0.1:0"]

    def counted(self) -> int:
        with suppress(requests.RequestException, FileNotFoundError):
            token = self._token.read_text(encoding="utf-8").strip()
            url = f"http://127.0.0.1:{self._port}/v1/monthly?open=true&limit=1000"
            answer = requests.get(url, headers={"Authorization": f"Bearer {token}"}, timeout=10)
            answer.raise_for_status()
            return sum(row["count"] for row in answer.json()["rows"])
        return 0

    def close(self) -> None:
        pass


class _Streams:
    """The same meter in Kafka Streams. It has no audit and no API, so its totals are read from a topic."""

    def __init__(self, team: SmallTeam) -> None:
        self.command = small_team_command(team.name, team.servers, team.file.parent)
        outputs = [NewTopic(f"{team.name}.{name}", 1) for name in ("minutely", "monthly")]
        admin = AdminClient({"bootstrap.servers": team.servers})
        for created in admin.create_topics(outputs).values():
            created.result(10)
        self._consumer = Consumer({"bootstrap.servers": team.servers, "group.id": "bench"})
        self._consumer.assign([TopicPartition(f"{team.name}.monthly", 0, 0)])
        self._counts: dict[bytes | None, int] = {}

    def counted(self) -> int:
        for record in self._consumer.consume(100_000, 0):
            if record.error() is None:
                self._counts[record.key()] = json.loads(record.value() or b"")["count"]
        return sum(self._counts.values())

    def close(self) -> None:
        self._consumer.close()


type _Program = _Served | _Streams


class SmallTeam:
    """A new pipeline ``file`` with its topic. ``sent`` counts the events of :meth:`traffic`."""

    def __init__(self, on: Stage, name: str) -> None:
        self.name, self.servers, self.sent = name, on.stack.bootstrap_servers, 0
        self.file: Path = on.folder / name / "meter.toml"
        self.file.parent.mkdir()
        self.file.write_text(_PIPELINE.format(name=name, servers=self.servers), encoding="utf-8")
        self.file.with_name("prices.py").write_text(_PRICES, encoding="utf-8")
        topics.ensure_source(config.load(self.file), 4)

    @contextmanager
    def traffic(self) -> Iterator[None]:
        """Send events during the block."""
        producer, random, ended = Producer({"bootstrap.servers": self.servers}), Random(1), threading.Event()

        def send() -> None:
            began = time.monotonic()
            while not ended.wait(began + self.sent / _RATE - time.monotonic()):
                event = {
                    "id": f"{random.getrandbits(128):032x}",
                    "time": time.time_ns() // 1_000_000,
                    "customer": f"c{random.randrange(_CUSTOMERS)}",
                    "tokens": random.randrange(5_000),
                }
                producer.produce(f"{self.name}.usage", json.dumps(event))
                producer.poll(0)
                self.sent += 1

        thread = threading.Thread(target=send)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
            producer.flush(10)
