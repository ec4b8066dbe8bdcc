"""A stand-in for Flink's Kubernetes operator. It runs deploy/kubernetes/application.yaml as processes on loopback.

ZooKeeper takes the place of Kubernetes for high availability.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

import psutil
import requests
import yaml

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local import jvm, ports
from surecount.cluster.local.layout import FLINK_CONF
from surecount.errors import SurecountError
from surecount.operate.lifecycle.launcher_rules import LAST_STATE
from tests.released.checkout import PRESENT, Checkout

WAIT_S = 400
_OF_KUBERNETES = ("kubernetes.", "metrics.", "taskmanager.rpc.port", "taskmanager.data.port")
_HOSTS = (
    *("jobmanager.rpc.address", "jobmanager.bind-host", "rest.address", "rest.bind-address"),
    *("taskmanager.host", "taskmanager.bind-host"),
)


class Operator:
    """Deploys the job of a pipeline file. A context manager, which ends all its processes."""

    def __init__(self, folder: Path, file: Path) -> None:
        self._folder, self._file = folder, file
        self.use_image(PRESENT)
        self._processes: dict[str, subprocess.Popen] = {}
        taken: set[int] = set()
        self._rest_port = ports.pick(taken)
        self._zookeeper = f"{ports.HOST}:{ports.pick(taken)}"
        self.flink = Flink(f"http://{ports.HOST}:{self._rest_port}")
        self.job_id = self._ha_data = ""

    def __enter__(self) -> Operator:
        (self._folder / "conf").mkdir(parents=True)
        shutil.copy(FLINK_CONF / "log4j-console.properties", self._folder / "conf")
        self._run("zookeeper", "zookeeper", self._zookeeper)
        return self

    def __exit__(self, *_: object) -> None:
        self._kill(*self._processes)

    def use_image(self, version: Checkout) -> None:
        """From the next deployment on, run the code, the manifest, the Python and the Java of this version."""
        self._version, checkout = version, version.root
        self._spec = yaml.safe_load((checkout / "deploy/kubernetes/application.yaml").read_text())["spec"]
        self._image = checkout
        if not (checkout / ".venv").exists():  # the entrypoint looks for it there
            self._image = self._folder / checkout.name
            self._image.mkdir()
            (self._image / ".venv").symlink_to(version.venv)
            for entry in checkout.iterdir():
                (self._image / entry.name).symlink_to(entry)

    def deploy(self, savepoint: str | None = None, *, parallelism: int = 1) -> None:
        """Replace the cluster by one with a new job id, and without data of high availability."""
        self.job_id, self._ha_data = uuid4().hex, uuid4().hex
        self._start(savepoint, parallelism)

    def upgrade_last_state(self, *, parallelism: int) -> None:
        """Replace the cluster, but keep the job id and the checkpoints in the data of high availability."""
        self._start(LAST_STATE, parallelism)

    def suspend(self) -> str:
        """Stop the job with a savepoint, and return its path."""
        savepoint = self.flink.savepoint(self.job_id, WAIT_S, stop=True)
        self._await(lambda: self.flink.state(self.job_id) == "FINISHED", "the job to end")
        return savepoint

    def kill_jobmanager(self) -> None:
        """Kill it, and start it again as Kubernetes would."""
        self._kill("jobmanager")
        self._run_jobmanager()

    def rescale_in_place(self, parallelism: int) -> None:
        """As the autoscaler does. The job's main() does not run."""
        bounds = {"parallelism": {"lowerBound": 1, "upperBound": parallelism}}
        wanted = {vertex["id"]: bounds for vertex in self.flink.vertices(self.job_id)}
        url = f"{self.flink.url}/jobs/{self.job_id}/resource-requirements"
        requests.put(url, json=wanted, timeout=WAIT_S).raise_for_status()

    def await_checkpoint(self, parallelism: int) -> None:
        """Wait until the job has this parallelism, and has then completed a checkpoint."""

        def has_parallelism() -> bool:
            assert self.flink.state(self.job_id) != "FAILED", self.flink.cause(self.job_id)
            tasks = {(vertex["parallelism"], vertex["status"]) for vertex in self.flink.vertices(self.job_id)}
            return tasks == {(parallelism, "RUNNING")}

        def completed() -> int:
            return (self.flink.checkpoints(self.job_id)["latest"]["completed"] or {"id": 0})["id"]

        self._await(has_parallelism, f"the job to run with parallelism {parallelism}")
        (before,) = self._await(lambda: [completed()], "the job's checkpoints")
        self._await(lambda: completed() > before, "a checkpoint")

    def await_refusal(self) -> str:
        """Wait until the job has failed, and return the cause that the operator would show."""

        def has_failed() -> bool:
            state = self.flink.state(self.job_id)
            assert state != "RUNNING"
            return state == "FAILED"

        self._await(has_failed, "the job to fail")
        return self.flink.cause(self.job_id)

    def _await(self, condition, what):
        def ask():
            with suppress(SurecountError):  # a JobManager is starting
                return condition()

        return wait_until(ask, WAIT_S, what, 0.5, seen=self._log)

    def _log(self) -> str:
        return (self._folder / "jobmanager.log").read_text(errors="replace")[-5000:]

    def _start(self, savepoint: str | None, parallelism: int) -> None:
        self._kill(*self._processes.keys() - {"zookeeper"})
        theirs = self._spec["flinkConfiguration"]
        settings = {key: self._local(value) for key, value in theirs.items() if not key.startswith(_OF_KUBERNETES)}
        settings["env.java.opts.all"] += f" {jvm.QUICK_COMPILER}"
        deployment = uuid4().hex
        settings |= dict.fromkeys(_HOSTS, ports.HOST) | {
            "rest.port": self._rest_port,
            "jobmanager.memory.process.size": self._spec["jobManager"]["resource"]["memory"],
            "taskmanager.memory.process.size": self._spec["taskManager"]["resource"]["memory"],
            "jobmanager.scheduler": "adaptive",
            "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling": "0 s",
            "heartbeat.timeout": "60 s",  # other tests load the machine
            "high-availability.type": "zookeeper",
            "high-availability.zookeeper.quorum": self._zookeeper,
            "high-availability.zookeeper.client.session-timeout": "15 s",
            "high-availability.cluster-id": self._ha_data,
            "zookeeper.sasl.disable": "true",
            # The operator deletes the stored job at each deployment, and sets the following.
            "high-availability.zookeeper.path.execution-plans": f"/{deployment}",
            "$internal.pipeline.job-id": self.job_id,
            "parallelism.default": parallelism,
            "execution.shutdown-on-application-finish": "false",
            "execution.submit-failed-job-on-application-error": "true",
            "job-result-store.storage-path": f"file://{self._folder}/job-results/{deployment}",
            "application-result-store.storage-path": f"file://{self._folder}/application-results/{deployment}",
        }
        if savepoint:
            settings["execution.savepoint.path"] = savepoint  # the operator uses the key of Flink 1.x
        (self._folder / "conf" / "config.yaml").write_text(yaml.safe_dump(settings, width=10_000))
        self._run_jobmanager()
        self._run("taskmanager", "taskmanager.sh", "start-foreground")

    def _run_jobmanager(self) -> None:
        job = self._spec["job"]
        program = ("--job-classname", job["entryClass"], *map(self._local, job["args"]))
        self._run("jobmanager", "standalone-job.sh", "start-foreground", *program)

    def _local(self, text: str) -> str:
        """Replace the paths of the image, and the name of the example's job."""
        text = text.replace("shop.aggregate", f"{self._file.stem}.aggregate")
        text = text.replace("/pipelines/shop.toml", str(self._file)).replace("///state", f"//{self._folder}/state")
        text = text.replace("/opt/surecount/.venv/bin/python", str(self._version.python))
        return text.replace("/opt/surecount", str(self._image))

    def _run(self, name: str, *words: str) -> None:
        folders = {"SURECOUNT_ROLE_DIR": str(self._folder / name), "FLINK_CONF_DIR": str(self._folder / "conf")}
        with (self._folder / f"{name}.log").open("ab") as log:
            # Workers import from the working directory first. In another one, they would run another version's code.
            command = [self._image / "deploy" / "entrypoint.sh", *words]
            self._processes[name] = subprocess.Popen(
                command, cwd=self._image, env=os.environ | self._version.tools | folders, stdout=log, stderr=log
            )

    def _kill(self, *names: str) -> None:
        for process in [self._processes.pop(name) for name in names]:
            # The entrypoint kills what is left of its server's process group.
            for child in psutil.Process(process.pid).children(recursive=True):
                with suppress(psutil.NoSuchProcess):
                    child.kill()
            with suppress(subprocess.TimeoutExpired):
                process.wait(timeout=30)
            process.kill()
            process.wait()
