"""The programs with a JVM that commands start: Flink's command line, and Kafka's admin client."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from surecount.cluster.flink.transactions_admin import Question
from tests.simulation.errors import Unsupported
from tests.simulation.flink import graph
from tests.simulation.flink.sinks import outcome_of
from tests.simulation.flink.snapshots import PRODUCER_ID
from tests.simulation.kafka.transactions import TransactionCoordinator

if TYPE_CHECKING:
    from tests.simulation.flink.cluster import Cluster

JVM_START_S = 1.0
_JOB_ID = "-D$internal.pipeline.job-id="
_STATES = {"open": "Ongoing", "committed": "CompleteCommit", "aborted": "CompleteAbort"}


class Programs:
    """Replaces what commands do in a JVM."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def flink_run(self, arguments: Sequence[str], environment: Mapping[str, str]) -> _FlinkRun:
        return _FlinkRun(self._cluster, arguments, environment)

    def answer(self, _environment: Mapping[str, str], question: Question) -> dict[str, object]:
        self._cluster.world.sleep(JVM_START_S)
        return _transactions(self._cluster.world.kafka.transactions, question._asdict())

    def run(self, command: Sequence[str], env: Mapping[str, str], **_: object) -> subprocess.CompletedProcess:
        """Run a bounded job to its end. The cluster stands in for the mini-cluster, and does not list it."""
        if command[1:4] != ["run", "--target", "local"]:
            raise Unsupported(f"the program {command}")
        cluster, job_id = self._cluster, f"{self._cluster.world.chance.getrandbits(128):032x}"
        self.flink_run([f"{_JOB_ID}{job_id}", *command[2:]], env).finish()
        job = cluster.unlist(job_id)
        while not job.has_ended:
            cluster.world.sleep(JVM_START_S)
        return subprocess.CompletedProcess(command, int(job.state != "FINISHED"), job.state, "")


class _FlinkRun:
    """``flink run``, which has built its job, and submits it at :meth:`finish`."""

    def __init__(self, cluster: Cluster, command: Sequence[str], variables: Mapping[str, str]) -> None:
        def option(name: str) -> str:
            return command[command.index(name) + 1]

        self._cluster = cluster
        self.has_ended = False
        self._awaits_savepoint = "--await-savepoint" in command
        self._job_id = next(part for part in command if part.startswith(_JOB_ID)).removeprefix(_JOB_ID)
        self._origin = option("--fromSavepoint") if "--fromSavepoint" in command else None
        kind = Path(option("--python")).stem.removeprefix("surecount_")
        self._graph = graph.build(kind, command[command.index("--pipeline") :], variables)
        cluster.world.sleep(JVM_START_S)

    def prints(self, _line: str) -> bool:
        return True

    def finish(self, savepoint: str = "") -> tuple[int, str]:
        had_ended, self.has_ended = self.has_ended, True
        if had_ended or (self._awaits_savepoint and not savepoint):
            return 1, ""
        cluster, origin = self._cluster, json.loads(savepoint) if savepoint else self._origin
        cluster.world.call()
        if cluster.world.write(f"submit {self._graph.name}", lambda: cluster.submit(self._job_id, self._graph, origin)):
            return 0, f"Job has been submitted with JobID {self._job_id}\n"
        return 1, "DuplicateJobSubmissionException: Job has already been submitted.\n"


def _transactions(coordinator: TransactionCoordinator, question: Mapping[str, Any]) -> dict[str, object]:
    """The answer of ``surecount.cluster.flink.transactions_admin``."""
    described = (_described(coordinator, name) for name in sorted(coordinator.epochs))
    prefixes, ended = tuple(question["prefixes"]), question["ended"]
    wanted = [row for row in described if row["state"] not in ended or row["id"].startswith(prefixes)]
    written = (committable for committable, _ in question["written"])
    outcomes = [(one, outcome_of(coordinator.by_epoch[one[0], one[2]])) for one in written]
    return {"transactions": wanted, "features": {"transaction.version": 2}, "hidden": [], "outcomes": outcomes}


def _described(coordinator: TransactionCoordinator, name: str) -> dict[str, Any]:
    epoch, last = coordinator.epochs[name], coordinator.last.get(name)
    is_present = last is not None and epoch <= last.epoch + (last.state == "aborted")
    is_open = is_present and last.state == "open"
    return {
        "id": name,
        "state": _STATES[last.state] if is_present else "Empty",
        "producer_id": PRODUCER_ID,
        "epoch": epoch,
        "started_ms": last.began_ms if is_open else None,
        "timeout_ms": coordinator.timeouts_ms[name],
        "topic_partitions": sorted((log.topic, log.number) for log in last.unmarked) if is_open else [],
    }
