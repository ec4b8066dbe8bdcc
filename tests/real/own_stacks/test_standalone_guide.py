"""The guide's commands for an application without Kubernetes work as they are written, with a user's function."""

import json
import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local import ports
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.applications import WAIT_S
from tests.support.marked import marked_environment, processes_of
from tests.support.own_jobs import produce
from tests.support.pipelines import keep_forever, read_committed

pytestmark = pytest.mark.release

GUIDE = (PROJECT / "docs/guides/applications.md").read_text(encoding="utf-8").replace("CLONE", str(PROJECT))
SECTION = GUIDE.partition("## Application mode without Kubernetes")[2].partition("\n## ")[0]
(EXPORT,) = re.findall(r"^\$ (export .*)", GUIDE, re.MULTILINE)
*CONFIGURE, START, TASKMANAGER, RESTORE = re.findall(r"^    (\S.*)", SECTION, re.MULTILINE)
AUDIT, LIST, STOP = re.findall(r"`((?:surecount audit|flink) [^`]*)`", SECTION)

PIPELINE = """
name = "standalone"
kafka.bootstrap_servers = "BROKER"
source = { topics = ["standalone.in"], decode = "prices:priced", event_time = { field = "ts" }, idle_after = "1 h" }
aggregate = [{ name = "usage", key = ["customer"], sum = ["cents"], window = "1 d" }]
checkpoint.interval = "2 s"
"""
PRICES = """
import json

def priced(value):
    event = json.loads(value)
    return event | {"cents": 7 * event["tokens"]}
"""
JANUARY_MS, DAY_MS = 1_767_225_600_000, 86_400_000


class Terminals:
    """Runs commands in a folder, with the guide's variables. Only ports and Flink's scratch folders are the test's."""

    def __init__(self, folder):
        self._folder, self._started = folder, []
        taken = set()
        self._rest_port, self._rpc_port = ports.pick(taken), ports.pick(taken)
        self.flink = Flink(f"http://localhost:{self._rest_port}")
        (folder / "scratch").mkdir()
        self._environment = marked_environment() | {
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "FLINK_CONF_DIR": str(folder / "conf"),
            "FLINK_LOG_DIR": str(folder / "scratch"),
            "FLINK_PID_DIR": str(folder / "scratch"),
            "JVM_ARGS": f"-Djava.io.tmpdir={folder / 'scratch'} -XX:TieredStopAtLevel=1",
        }

    def use_free_ports(self):
        with (self._folder / "conf" / "config.yaml").open("a") as settings:
            settings.write(f"rest.port: {self._rest_port}\njobmanager.rpc.port: {self._rpc_port}\n")

    def run(self, command):
        done = subprocess.run(**self._shell(command), capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start(self, command):
        with (self._folder / "terminals.log").open("ab") as log:
            self._started.append(subprocess.Popen(**self._shell(command), stdout=log, stderr=log))
        return self._started[-1]

    def await_checkpoint(self):
        def has_checkpoint():
            with suppress(SurecountError):  # the JobManager is starting
                for job in self.flink.jobs():
                    assert "ModuleNotFoundError" not in (self.flink.cause(job.id) or "")
                    return self.flink.checkpoints(job.id)["latest"]["completed"]
            return None

        wait_until(has_checkpoint, WAIT_S, "a checkpoint", 0.5, seen=self._log)

    def close(self):
        for process in processes_of(self._environment):
            with suppress(psutil.NoSuchProcess):
                process.kill()
        for process in self._started:
            process.wait(WAIT_S)

    def _log(self):
        return (self._folder / "terminals.log").read_text(errors="replace")[-5000:]

    def _shell(self, command):
        script = f"{EXPORT}\n{command.replace('localhost:8081', f'localhost:{self._rest_port}')}"
        return {"args": ["bash", "-ec", script], "cwd": self._folder, "env": self._environment}


@pytest.fixture
def terminals(tmp_path):
    opened = Terminals(tmp_path)
    yield opened
    opened.close()


def test_an_application_is_started_stopped_and_restored(broker, terminals, tmp_path):
    (tmp_path / "meter.toml").write_text(PIPELINE.replace("BROKER", broker.bootstrap_servers))
    (tmp_path / "prices.py").write_text(PRICES)
    pipeline = config.load(tmp_path / "meter.toml")
    topics.ensure_source(pipeline, 1)
    keep_forever(pipeline)

    def send(day, tokens):
        produce(
            broker,
            "standalone.in",
            [json.dumps({"ts": JANUARY_MS + day * DAY_MS, "customer": "ada", "tokens": tokens})],
        )

    def cents():
        return [
            json.loads(result.value())["sum"]["cents"] for result in read_committed(pipeline, pipeline.topics.results)
        ]

    for command in CONFIGURE:
        terminals.run(command)
    terminals.use_free_ports()
    send(0, 1)
    send(2, 10)
    jobmanager = terminals.start(START)
    terminals.start(f"cd scratch; {TASKMANAGER}")  # as on another machine, its workers do not find prices.py
    terminals.await_checkpoint()
    assert wait_until(cents, WAIT_S, "the first day's result") == [7]

    (job_id,) = re.findall(r"\b[0-9a-f]{32}\b", terminals.run(LIST))
    (savepoint,) = re.findall(r"Path: (\S+)", terminals.run(STOP.replace("JOB_ID", job_id)))
    jobmanager.wait(WAIT_S)

    send(2, 100)
    send(4, 1)
    terminals.start(RESTORE.replace("PATH", savepoint))
    terminals.await_checkpoint()
    wait_until(lambda: len(cents()) > 1, WAIT_S, "the result of the restored window")
    assert cents() == [7, 770]
    assert "books balance: 4 records in" in terminals.run(AUDIT)
