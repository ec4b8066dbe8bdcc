"""Measure ``serve --with-job`` for the small team: its memory, its cores, and the time until it counts."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from statistics import median

import psutil
import requests
from confluent_kafka import Producer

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


def run(rounds: int, seconds: float) -> None:
    """Print the medians of some rounds, each with a new pipeline that is live for ``seconds``."""
    with stage(flink=False) as on, err.status(f"{rounds} rounds"):
        measured = [_Team(on, f"team{number}").measure(seconds) for number in range(rounds)]
    rows = []
    for name in measured[0]:
        values = [figures[name] for figures in measured]
        digits = 2 if name == "cores" else 0
        rows.append((name, f"{median(values):,.{digits}f}", " ".join(f"{value:,.{digits}f}" for value in values)))
    out.print(markdown(("", "median", "all"), rows), soft_wrap=True)


class _Team:
    def __init__(self, on: Stage, name: str) -> None:
        self._name, self._servers = name, on.stack.bootstrap_servers
        self._folder: Path = on.folder / name
        self._folder.mkdir()
        self._file = self._folder / "meter.toml"
        self._file.write_text(_PIPELINE.format(name=name, servers=self._servers), encoding="utf-8")
        (self._folder / "prices.py").write_text(_PRICES, encoding="utf-8")
        self._port = ports.pick(set())
        self._sent = 0

    def measure(self, seconds: float) -> dict[str, float]:
        topics.ensure_source(config.load(self._file), 4)
        figures = {}
        with self._traffic():
            with self._served() as (served, figures["first start, s"]):
                with Usage(lambda: [served.pid]) as usage:
                    began = time.time()
                    time.sleep(seconds)
                figures["memory, MB"] = usage.peak_bytes / 1e6
                figures["cores"] = usage.cpu_between(began, time.time()) / seconds
                served.terminate()
                served.wait()
            with self._served() as (_, figures["after SIGTERM, s"]):
                pass
            with self._served() as (_, figures["after `kill -9` of all, s"]):
                pass
        return figures

    @contextmanager
    def _served(self) -> Iterator[tuple[subprocess.Popen[bytes], float]]:
        """Yield the process, and the seconds until its view had an event from after its start. Kill all at the end."""
        command = [sys.executable, "-m", "surecount.cli.main", "serve", self._file.name, "--with-job", "--data=data"]
        command += [f"--listen=127.0.0.1:{self._port}", "--metrics=127.0.0.1:0"]
        began, sent = time.monotonic(), self._sent
        with subprocess.Popen(command, cwd=self._folder, stdout=subprocess.DEVNULL) as served:
            main = psutil.Process(served.pid)
            try:
                wait_until(lambda: self._counted() > sent, _PATIENCE_S, "a new total", poll_s=0.5)
                yield served, time.monotonic() - began
            finally:
                with suppress(psutil.NoSuchProcess):
                    processes.kill([main, *main.children(recursive=True)])

    def _counted(self) -> int:
        with suppress(requests.RequestException, FileNotFoundError):
            token = (self._folder / f"{self._name}.token").read_text(encoding="utf-8").strip()
            url = f"http://127.0.0.1:{self._port}/v1/monthly?open=true&limit=1000"
            answer = requests.get(url, headers={"Authorization": f"Bearer {token}"}, timeout=10)
            answer.raise_for_status()
            return sum(row["count"] for row in answer.json()["rows"])
        return 0

    @contextmanager
    def _traffic(self) -> Iterator[None]:
        producer, random, ended = Producer({"bootstrap.servers": self._servers}), Random(1), threading.Event()

        def send() -> None:
            began = time.monotonic()
            while not ended.wait(began + self._sent / _RATE - time.monotonic()):
                event = {
                    "id": f"{random.getrandbits(128):032x}",
                    "time": time.time_ns() // 1_000_000,
                    "customer": f"c{random.randrange(_CUSTOMERS)}",
                    "tokens": random.randrange(5_000),
                }
                producer.produce(f"{self._name}.usage", json.dumps(event))
                producer.poll(0)
                self._sent += 1

        thread = threading.Thread(target=send)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
            producer.flush(10)
