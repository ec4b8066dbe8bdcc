"""A small team's project: a pipeline file with prices, live traffic, and `surecount serve --with-job`."""

import json
import os
import signal
import subprocess
import threading
from collections import Counter
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from random import Random

import psutil
import requests
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.local import ports, processes
from tests.support.commands import COMMAND, run_command

PATIENCE_S = 420
PIPELINE = """
name = "NAME"

[kafka]
bootstrap_servers = "KAFKA"

[source]
topics = ["NAME.usage"]
event_time = { field = "time", unit = "rfc3339" }
event_id = "id"
transform = "prices:priced"
fields = [{ field = "tokens", type = "int" }]

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["cents"]
window = "1 month"
running = "1 s"
"""
PRICES = """
import pyarrow.compute as pc

PRICE = 2


def priced(records):
    return records.append_column("cents", pc.multiply_checked(records["tokens"], PRICE))
"""


class Traffic:
    """Events, of which some are sent twice. ``sent`` has each of them once, and ``amount`` names their tokens."""

    def __init__(self, servers, topic, rate=20):
        self.sent, self.amount = [], "tokens"
        self._producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True})
        self._topic, self._rate, self._random = topic, rate, Random(1)

    @contextmanager
    def flowing(self):
        ended, failures = threading.Event(), []

        def send():
            while not ended.wait(1 / self._rate):
                self._send(lambda error, _: error and failures.append(error))

        thread = threading.Thread(target=send)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
        assert self._producer.flush(60) == 0
        assert failures == []

    def _send(self, on_delivery):
        choose, tokens = self._random.choice, self._random.randint(1, 999)
        event = {"id": f"e{len(self.sent)}", "time": datetime.now(UTC).isoformat()}
        event |= {"customer": choose(["ada", "bob", "cy"]), "model": choose(["small", "large"])}
        self.sent.append(event | {"tokens": tokens})
        for _ in range(choose([1, 1, 1, 2])):
            value = json.dumps(event | {self.amount: tokens})
            self._producer.produce(self._topic, value, event["customer"], on_delivery=on_delivery)
        self._producer.poll(0)

    def totals(self, keys, price):
        totals = Counter()
        for event in self.sent:
            key = tuple(event[name] for name in keys)
            totals.update({(key, "count"): 1, (key, "cents"): event["tokens"] * price})
        return totals


class Project:
    """A folder with the team's files."""

    def __init__(self, folder, name, servers):
        self.folder, self.name = folder, name
        self.logs = folder
        self.file = folder / "meter.toml"
        self.file.write_text(PIPELINE.replace("NAME", name).replace("KAFKA", servers))
        (folder / "prices.py").write_text(PRICES)
        self.traffic = Traffic(servers, f"{name}.usage")

    def edit(self, old, new, file="meter.toml"):
        text = (self.folder / file).read_text()
        assert old in text
        (self.folder / file).write_text(text.replace(old, new))

    def command(self, command, *arguments, **options):
        return run_command(self.folder, *command.split(), self.file.name, *arguments, **options)

    @contextmanager
    def serving(self, *options, **variables):
        served = Served(self, options, variables)
        try:
            yield served
        finally:
            served.kill_all()
            print(served.log.read_text())


class Served:
    """A `surecount serve` with these options and environment variables. It can be started again."""

    def __init__(self, project, options, variables):
        self._project, self._options, self._variables = project, options, variables
        taken = set()
        self._port, self.metrics_port = ports.pick(taken), ports.pick(taken)
        named = [option.removeprefix("--dir=") for option in options if option.startswith("--dir=")]
        self.directory = project.folder / (named or [".surecount"])[0]
        self.log = project.logs / f"serve-{self._port}.log"
        self.start()

    def start(self):
        addresses = [f"--listen=127.0.0.1:{self._port}", f"--metrics=127.0.0.1:{self.metrics_port}"]
        with self.log.open("ab") as log:
            self._read_to = log.tell()
            self.process = subprocess.Popen(
                [*COMMAND, "serve", self._project.file.name, *addresses, *self._options],
                cwd=self._project.folder, stdout=log, stderr=log,
                env=os.environ | {"COLUMNS": "200"} | self._variables,
            )  # fmt: skip

    def wait_for(self, text):
        """Wait until the log has this text after the last one that was waited for."""

        def is_there():
            position = self.log.read_bytes().find(text.encode(), self._read_to)
            if position >= 0:
                self._read_to = position + len(text)
            return position >= 0

        wait_until(is_there, PATIENCE_S, repr(text), seen=lambda: self.log.read_text()[-3_000:])

    def totals(self, aggregate="monthly", keys=("customer",)):
        totals = Counter()
        with suppress(requests.RequestException, FileNotFoundError):
            token = (self._project.folder / f"{self._project.name}.token").read_text().strip()
            url = f"http://127.0.0.1:{self._port}/v1/{aggregate}?open=true"
            answer = requests.get(url, headers={"Authorization": f"Bearer {token}"}, timeout=20)
            answer.raise_for_status()
            for row in answer.json()["rows"]:
                key = tuple(row["key"].get(name) for name in keys)
                totals.update({(key, "count"): row["count"], (key, "cents"): int(row["sum"].get("cents") or 0)})
        return totals

    def wait_until_exact(self, aggregate="monthly", keys=("customer",), price=2):
        wanted = self._project.traffic.totals(keys, price)
        assert wanted
        wait_until(
            lambda: self.totals(aggregate, keys) == wanted, PATIENCE_S, f"{aggregate} to be {wanted}",
            poll_s=1, seen=lambda: self.totals(aggregate, keys),
        )  # fmt: skip

    def wait_until_counting(self):
        """Wait until the view has an event that is sent after this call."""
        sent = len(self._project.traffic.sent)

        def counted():
            return sum(number for (_, item), number in self.totals().items() if item == "count")

        wait_until(lambda: counted() > sent, PATIENCE_S, f"over {sent} events", poll_s=1, seen=counted)

    def all_processes(self):
        """Those of a killed `serve` are found by the stack's folder."""
        found = set()
        if self.process.poll() is None:
            main = psutil.Process(self.process.pid)
            found |= {main, *main.children(recursive=True)}
        if "--with-job" in self._options:
            found |= {one.process for one in processes.find(self.directory.resolve())}
        return found

    def with_argument(self, text):
        def has_it(process):
            with suppress(psutil.Error):
                return text in process.cmdline()

        return [*filter(has_it, self.all_processes())]

    def kill_all(self):
        everything = self.all_processes()
        for process in everything:  # so that none can react
            with suppress(psutil.NoSuchProcess):
                process.send_signal(signal.SIGSTOP)
        processes.kill(everything | self.all_processes())
        self.process.wait()

    def terminate(self):
        everything = self.all_processes()
        self.process.terminate()
        assert self.process.wait(120) == 128 + signal.SIGTERM
        assert [process for process in everything if processes.is_alive(process)] == []
