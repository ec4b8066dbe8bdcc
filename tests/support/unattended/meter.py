"""The reference meter with a spool and `serve`, and a client that sends it 1,000 events a second."""

from __future__ import annotations

import random
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from itertools import accumulate
from pathlib import Path
from uuid import uuid4

import requests

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.local import ports
from surecount.cluster.local.stack import Stack
from surecount.model import config
from surecount.model.config import Kafka
from tests.support import oauth, reference_meter
from tests.support.commands import COMMAND, run_for
from tests.support.pipelines import Running

RATE = 1_000
_COPIES = RATE // 20
_CUSTOMERS = [f"customer-{number:06}" for number in range(10_000)]
_WEIGHTS = [*accumulate(1 / rank for rank in range(1, len(_CUSTOMERS) + 1))]


class Meter:
    """``events`` is the number that the spool has accepted, without copies."""

    def __init__(self, stack: Stack, kafka: Kafka, folder: Path) -> None:
        self.page_token, file = folder / "page-token", folder / "meter.toml"
        view = f'[view]\nstore = "sqlite:///meter.db"\ntoken_file = "{self.page_token}"\n'
        file.write_text(f'name = "meter"\n{oauth.toml(kafka)}{view}{reference_meter.toml("meter.in")}')
        self.run = Running(config.load(file), file, stack)
        self.events = 0
        self._folder, self._random = folder, random.Random(1)
        self._services: dict[str, subprocess.Popen] = {}
        self._ports: dict[str, int] = {}
        for name in ("spool", "page", "metrics"):
            self._ports[name] = ports.pick({*self._ports.values()})

    @contextmanager
    def running(self) -> Iterator[None]:
        run, at = self.run, {name: f"{ports.HOST}:{port}" for name, port in self._ports.items()}
        as_admin = run.pipeline.model_copy(update={"kafka": run.stack.kafka_as_admin})
        topics.ensure_source(as_admin, reference_meter.PARTITIONS)
        if run.pipeline.kafka.security.uses_sasl:  # a certificate has all rights
            run_for(run, "acls", "--grant")
        run_for(run, "submit")
        with ExitStack() as services:
            services.enter_context(
                self._service("spool", "run", run.file.name, "--listen", at["spool"], "--dir", "spool")
            )
            listen = "--listen", at["page"], "--metrics", at["metrics"], "--dir", str(run.stack.directory)
            services.enter_context(self._service("serve", run.file.name, *listen))
            wait_until(lambda: all(map(ports.answers, self._ports.values())), 180, "the services", seen=self.logs)
            yield

    @contextmanager
    def _service(self, name: str, *arguments: str) -> Iterator[None]:
        with (self._folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen([*COMMAND, name, *arguments], cwd=self._folder, stdout=log, stderr=log)
        self._services[name] = process
        try:
            yield
        finally:
            process.terminate()
            process.wait(60)

    def logs(self) -> str:
        return "".join((self._folder / f"{name}.log").read_text() for name in self._services)

    def pids(self) -> dict[str, int]:
        """The processes of the stack, its Python workers, and the services."""
        stack = self.run.stack
        workers = sorted(worker.pid for worker in stack.workers("taskmanager-1"))
        parts = re.findall(r"^(\w+): started as process (\d+)", self.logs(), re.MULTILINE)
        return {
            **stack.processes(),
            **{f"worker-{number}": pid for number, pid in enumerate(workers, 1)},
            **{name: process.pid for name, process in self._services.items()},
            **{name: int(pid) for name, pid in parts},
        }

    def send_for(self, seconds: int) -> None:
        began = time.monotonic()
        for second in range(1, seconds + 1):
            lines = [*map(self._event, self._random.choices(_CUSTOMERS, cum_weights=_WEIGHTS, k=RATE))]
            body, kind = "\n".join(lines + lines[:_COPIES]), {"Content-Type": "application/x-ndjson"}
            requests.post(self._url("spool", "events"), body, headers=kind, timeout=120).raise_for_status()
            self.events += RATE
            time.sleep(max(0, began + second - time.monotonic()))

    def _event(self, customer: str) -> str:
        kind = self._random.choice([*reference_meter.TYPES.values()])
        now = datetime.now(UTC).isoformat("T", "milliseconds")
        return (
            f'{{"specversion":"1.0","id":"{uuid4()}","source":"api","type":"{kind}","subject":"{customer}",'
            f'"time":"{now}","data":{{"user":"u{self._random.randrange(100)}","tokens":{self._random.randrange(4000)}}}}}'
        )

    def get(self, service: str, path: str) -> requests.Response:
        token = {"Authorization": f"Bearer {self.page_token.read_text().strip()}"}
        return requests.get(self._url(service, path), headers=token, timeout=120)

    def _url(self, service: str, path: str) -> str:
        return f"http://{ports.HOST}:{self._ports[service]}/{path}"
