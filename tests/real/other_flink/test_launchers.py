"""A job keeps its run ledger as a session job and on each target of `flink run`, and `prune` keeps its files."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
import requests

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.flink.job_jars import CONNECTOR, OURS, PYTHON, ZSTD
from surecount.cluster.flink.launchers import FLINK_RUN, SESSION_JOB, launcher_of
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka import topics
from surecount.cluster.local import job_settings, own_client
from surecount.cluster.local.flink import jars
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.stack import Stack
from surecount.model import config
from tests.support.commands import run_command
from tests.support.own_jobs import produce
from tests.support.pipelines import keep_forever, read_committed
from tests.support.stock_flink import stock_flink

pytestmark = pytest.mark.release

WAIT_S = 400
JANUARY_MS, DAY_MS = 1_767_225_600_000, 86_400_000
CUSTOMERS = 50
PROGRAM = str(PROJECT / "jobs" / "aggregate.py")
PIPELINE = """
name = "launched"
kafka.bootstrap_servers = "BROKER"
source = { topics = ["launched.in"], event_time = { field = "ts", unit = "ms" }, idle_after = "1 h" }
aggregate = [{ name = "usage", key = ["customer"], sum = ["amount"], window = "1 d" }]
checkpoint.interval = "1 s"
"""
SETTINGS = {
    **{key: value for key, value in job_settings.conf().items() if not key.startswith("metrics.")},
    "web.submit.enable": "true",
    "python.executable": sys.executable,
    "python.client.executable": sys.executable,
    "execution.checkpointing.data-inline-threshold": "0",  # so that even small state is in files
    "heartbeat.timeout": "60 s",  # other tests load the machine
}


def run_session_job(flink: Flink, file: Path) -> requests.Response:
    """Send the requests of the operator for a FlinkSessionJob without a jarURI."""
    jar = file.with_name("empty.jar")
    with zipfile.ZipFile(jar, "w") as archive:
        archive.writestr("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\n")
    uploaded = requests.post(f"{flink.url}/jars/upload", files={"jar": (jar.name, jar.read_bytes())}, timeout=WAIT_S)
    body = {
        "entryClass": "org.apache.flink.client.python.PythonDriver",
        "programArgsList": ["--python", PROGRAM, "--pipeline", str(file)],
        "jobId": uuid4().hex,
        "flinkConfiguration": {"execution.target": "kubernetes-session"},
    }
    return requests.post(f"{flink.url}/jars/{Path(uploaded.json()['filename']).name}/run", json=body, timeout=WAIT_S)


@contextmanager
def kubernetes(flink: Flink, folder: Path) -> Iterator[Path]:
    """A stand-in for Kubernetes' API, which knows the service of a cluster named meter. Yields its kubeconfig."""
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "meter-rest", "namespace": "default"},
        "spec": {"type": "LoadBalancer", "ports": [{"name": "rest", "port": urlsplit(flink.url).port}]},
        "status": {"loadBalancer": {"ingress": [{"ip": HOST}]}},
    }

    class Api(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.path.endswith("/services/meter-rest") else 404)
            self.end_headers()
            self.wfile.write(json.dumps(service).encode())

    with HTTPServer((HOST, 0), Api) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        settings = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": f"http://{HOST}:{server.server_port}"}}],
            "users": [{"name": "test", "user": {"token": "dummy"}}],
        }
        (folder / "kube.json").write_text(json.dumps(settings))
        try:
            yield folder / "kube.json"
        finally:
            server.shutdown()


def stop_with_native_savepoint(flink: Flink, job_id: str) -> str:
    asked = requests.post(f"{flink.url}/jobs/{job_id}/stop", json={"formatType": "NATIVE"}, timeout=WAIT_S).json()
    operation: dict[str, Any] = wait_until(
        lambda: flink.get(f"/jobs/{job_id}/savepoints/{asked['request-id']}").get("operation"), WAIT_S, "the savepoint"
    )
    wait_until(lambda: flink.state(job_id) == "FINISHED", WAIT_S, "the job to end")
    return str(operation["location"])


def await_checkpoints(flink: Flink, job_id: str, count: int) -> None:
    def completed() -> int:
        assert flink.failures(job_id, 1) == []
        return int(flink.checkpoints(job_id)["counts"]["completed"])

    wait_until(lambda: flink.state(job_id) == "RUNNING", WAIT_S, "the job to run", seen=lambda: flink.cause(job_id))
    wanted = completed() + count
    wait_until(lambda: completed() >= wanted, WAIT_S, "checkpoints", seen=lambda: flink.cause(job_id))


def test_each_launcher_keeps_the_ledger_and_prune_keeps_a_claimed_checkpoint(broker: Stack, tmp_path: Path) -> None:
    file = tmp_path / "launched.toml"
    file.write_text(PIPELINE.replace("BROKER", broker.bootstrap_servers))
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    keep_forever(pipeline)

    def send(day: int) -> None:
        events = ({"ts": JANUARY_MS + day * DAY_MS, "customer": f"c{at}", "amount": 1} for at in range(CUSTOMERS))
        produce(broker, "launched.in", map(json.dumps, events))

    def counted() -> int:
        return sum(json.loads(result.value())["count"] for result in read_committed(pipeline, pipeline.topics.results))

    lib = [jar for jar in jars() if jar.name.startswith((CONNECTOR, OURS, PYTHON, ZSTD))]
    with stock_flink(tmp_path / "cluster", settings=SETTINGS, lib=lib) as cluster:
        flink = Flink(cluster.url)
        ledger = Ledger(Folders.of(flink).savepoints, "launched.aggregate")
        environment = own_client.environment(flink.url)

        def flink_run(*options: str, **variables: str) -> str:
            command = [f"{environment['FLINK_BIN_DIR']}/flink", "run", *options, "-py", PROGRAM, "--pipeline", file]
            done = subprocess.run(
                command, env=environment | variables, capture_output=True, text=True, timeout=WAIT_S, check=False
            )
            return done.stdout + done.stderr

        # A mini-cluster without folders could keep no ledger.
        assert "cannot keep its run ledger" in flink_run("--target", "local")

        # A session job records its run, and sees the jobs of its cluster.
        send(0)
        send(2)
        first = run_session_job(flink, file).json()["jobid"]
        assert "launched.aggregate runs already" in run_session_job(flink, file).text
        wait_until(lambda: counted() == CUSTOMERS, WAIT_S, "the first day", seen=lambda: flink.cause(first))
        savepoint = stop_with_native_savepoint(flink, first)

        # Flink's client finds its cluster through Kubernetes. The job must not claim the savepoint.
        with kubernetes(flink, tmp_path) as kubeconfig:
            target = "--target", "kubernetes-session", "-Dkubernetes.cluster-id=meter"
            said = flink_run(
                "-d", *target, f"-Dkubernetes.config.file={kubeconfig}",
                "--fromSavepoint", savepoint, "--claimMode", "CLAIM", KUBECONFIG=str(kubeconfig),
            )  # fmt: skip
        assert [launcher_of(run) for run in ledger.runs()] == [SESSION_JOB, FLINK_RUN], said
        second = ledger.runs()[-1].job_id
        await_checkpoints(flink, second, 2)
        flink.cancel(second)
        wait_until(lambda: flink.state(second) == "CANCELED", WAIT_S, "the job to end")

        # So its checkpoint can be restored. The next job claims that, and continues to use its files.
        checkpoint = Folders.of(flink).newest_checkpoint(second).uri
        said = flink_run("-d", "-m", urlsplit(flink.url).netloc, "--fromSavepoint", checkpoint, "--claimMode", "CLAIM")
        assert ledger.runs()[-1].snapshot == checkpoint, said
        third = ledger.runs()[-1].job_id
        await_checkpoints(flink, third, 4)

        pruned = run_command(tmp_path, "snapshots", "prune", file.name, "--flink", flink.url, "--keep", "1", "--json")
        removed, _ = json.JSONDecoder().raw_decode(pruned)  # stderr follows the JSON
        assert [(row["run"], row["what"]) for row in removed] == [(1, "checkpoints"), (1, "savepoint")]
        cluster.kill_taskmanager()
        cluster.start_taskmanager()
        send(4)
        wait_until(lambda: counted() == 2 * CUSTOMERS, WAIT_S, "the open day", seen=lambda: flink.cause(third))
