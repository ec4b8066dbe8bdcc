"""Gather facts from Flink's REST API, and about the software installed on this machine."""

from __future__ import annotations

import platform
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from importlib import metadata
from pathlib import Path
from typing import Any

from surecount._util import clock
from surecount.cluster.flink import metrics
from surecount.cluster.flink.launchers import is_application
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Ledger, Lost, Run
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.local import job_settings
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.operate.doctor.ask_flows import flow
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Flow, Installed, JobFacts, Slots, Unknown, Versions
from surecount.operate.doctor.flink_rules import PACKAGES

WORKER_METRIC = "surecount_worker"
"""The metric group in which Python workers report their versions: see surecount/_workers/preparation.py."""

_BANNER = re.compile(r"Version: ([\w.-]+), Scala: ")
# Whole lines only: the part of a log that is read may end within one.
_CLASSPATH = re.compile(r"Classpath: (\S+)\s")
_JVM = re.compile(r" JVM: (.+)\n")
_JAVA = re.compile(r" - (\d+)(?:\.\d+)?/")
_CONNECTOR = re.compile(r"(?:flink-(?:sql-)?connector-kafka|flink-python|surecount-flink|zstd-jni)-[^/:]*\.jar")
_AGENT = re.compile(r"-javaagent:\S*surecount-flink-")
_LOGGER = re.compile(r"log4j-core-[^/:]*\.jar")
# A process logs its versions at its start. A log that was rolled no longer has them.
_LOG_HEAD_BYTES = 256 << 10
# Flink caches its answers, and a request takes time.
_ANSWER_AGE_MS = 15_000
_NO_CHECKPOINTS: dict[str, Any] = {"latest": {"completed": None, "failed": None}, "history": []}


def job_facts(flink: Flink, job: FlinkJob, topics: Collection[str] = (), stale: Unknown | None = None) -> JobFacts:
    """Gather facts about a running job that reads ``topics``. ``stale`` is the reason if its metrics are out of
    date."""
    details = flink.get(f"/jobs/{job.id}")
    shift_ms = _shift_ms(details["now"])
    config = flink.checkpoint_config(job.id)
    found = flink.checkpoints(job.id) if config else _NO_CHECKPOINTS
    restarted = details["timestamps"].get("RESTARTING") or None
    completed, failed = found["latest"]["completed"], found["latest"]["failed"]
    in_a_row = 0
    for checkpoint in found["history"]:  # the newest first
        if checkpoint["status"] == "COMPLETED":
            break
        in_a_row += checkpoint["status"] == "FAILED"
    workers: set[tuple[str, str]] = set()
    names = {vertex["id"]: flink.metric_names(job.id, vertex["id"]) for vertex in details["vertices"]}
    for vertex in details["vertices"]:
        workers |= _workers(names[vertex["id"]])
    restarts = metrics.restarts(flink, job.id)
    # A job that starts or restarts has no metrics, and its state tells why.
    flow_now: Flow | Unknown = or_unknown(lambda: flow(flink, job.id, topics, names)) if stale is None else stale
    return JobFacts(
        name=job.name,
        id=job.id,
        state=str(details["state"]),
        started_ms=job.started_ms + shift_ms,
        interval_ms=config["interval"] if config else None,
        timeout_ms=config["timeout"] if config else None,
        restarts=restarts,
        restarted_ms=restarted and restarted + shift_ms,
        cause=flink.cause(job.id) if restarts or restarted or details["state"] != "RUNNING" else "",
        completed_ms=completed["latest_ack_timestamp"] + shift_ms if completed else None,
        # Not Flink's counts, which include checkpoints that could not begin while tasks were starting.
        failed_lately=sum(checkpoint["status"] == "FAILED" for checkpoint in found["history"]),
        failed_in_a_row=in_a_row,
        failed_why=failed["failure_message"] or "" if in_a_row and failed else "",
        workers=frozenset(workers),
        waits=metrics.waits(flink, job.id, names),
        flow=Unknown(flow_now.why) if isinstance(flow_now, Unknown) and details["state"] != "RUNNING" else flow_now,
    )


def _shift_ms(jobmanager_ms: int) -> int:
    """What turns the JobManager's times into those of this machine, so that ages are right if their clocks differ."""
    difference_ms = clock.now_ms() - jobmanager_ms
    return difference_ms if abs(difference_ms) > _ANSWER_AGE_MS else 0


def _workers(names: Iterable[str]) -> set[tuple[str, str]]:
    """Packages and versions in metric names such as ``windows.surecount_worker.python.3_11_9.bundles``."""
    found = set()
    for name in names:
        if WORKER_METRIC in name and (match := re.search(rf"\.{WORKER_METRIC}\.(.+)\.\w+$", name)):
            parts = match[1].split(".")
            found |= set(zip(parts[::2], parts[1::2], strict=True))
    return found


def jobs(pipeline: Pipeline, flink: Flink) -> dict[str, JobFacts | None] | Unknown:
    """Gather facts about each of the pipeline's jobs. None for a job that does not run."""

    stale = or_unknown(lambda: metrics.refresh(flink))

    def look(job: Job) -> JobFacts | None:
        if not (found := flink.all_running(job.name)):
            return None
        first, *others = found
        return replace(job_facts(flink, first, job.inputs, stale), other_ids=tuple(other.id for other in others))

    return or_unknown(lambda: {job.short_name: look(job) for job in pipeline.jobs})


def runs(pipeline: Pipeline, flink: Flink) -> dict[str, tuple[Run, ...]] | Unknown:
    """Read each job's runs from the ledger."""

    def look() -> dict[str, tuple[Run, ...]]:
        folder = Folders.of(flink).savepoints
        return {job.short_name: tuple(Ledger(folder, job.name).runs()) for job in pipeline.jobs}

    return or_unknown(look)


def lost_commits(pipeline: Pipeline, flink: Flink) -> dict[str, tuple[Lost, ...]] | Unknown:
    """Read from each job's ledger the commits that earlier releases have lost."""

    def look() -> dict[str, tuple[Lost, ...]]:
        folder = Folders.of(flink).savepoints
        return {job.short_name: tuple(Ledger(folder, job.name).lost()) for job in pipeline.jobs}

    return or_unknown(look)


def slots(
    flink: Flink,
    wanted: Iterable[Job],
    known: Mapping[str, tuple[Run, ...]],
    parallelism: int | None,
) -> Slots | Unknown:
    """Count the free slots, and those that the ``wanted`` jobs need if they do not run.

    A job needs ``parallelism`` slots, by default as many as in its last run.
    """

    def look() -> Slots:
        needed = {
            job.short_name: parallelism or (earlier[-1].parallelism if (earlier := known.get(job.short_name)) else 1)
            for job in wanted
            if flink.running(job.name) is None and not is_application(flink.settings())
        }
        return Slots(flink.free_slots(), needed)

    return or_unknown(look)


def settings(flink: Flink, environment: Mapping[str, str]) -> Mapping[str, str] | Unknown:
    """Read the cluster's settings, with those that a job brings. ``environment`` is that of Flink's client."""
    return or_unknown(lambda: job_settings.in_effect(flink.settings(), environment))


def versions(flink: Flink, environment: Mapping[str, str]) -> Versions:
    """Find the versions here, at the JobManager and at the TaskManagers. ``environment`` is that of Flink's client."""
    packages = {name: metadata.version(name) for name in PACKAGES if name != "python"}
    return Versions(
        client=_client(Path(environment["FLINK_LIB_DIR"])),
        packages={"python": platform.python_version(), **packages},
        jobmanager=or_unknown(lambda: _jobmanager(flink)),
        taskmanagers=_taskmanagers(flink),
    )


def _client(lib: Path) -> Installed:
    jars = [path.name for path in lib.glob("*.jar")]
    dist = next((name for name in jars if name.startswith("flink-dist")), "")
    return _installed(_version_of(dist), jars)


def _version_of(dist: str) -> str:
    return dist.removeprefix("flink-dist-").removesuffix(".jar") or metadata.version("apache-flink")


def _jobmanager(flink: Flink) -> Installed:
    environment = flink.get("/jobmanager/environment")
    jvm = environment.get("jvm", {})
    options = " ".join(jvm.get("options", ()))
    return _installed(flink.get("/config")["flink-version"], environment["classpath"], jvm.get("version", ""), options)


def _java_of(jvm: str) -> int | None:
    """The Java version in Flink's name of a JVM, such as ``OpenJDK 64-Bit Server VM - Debian - 17/17.0.15+6``."""
    found = _JAVA.search(jvm)
    return int(found[1]) if found else None


def _taskmanagers(flink: Flink) -> dict[str, Installed | Unknown]:
    ids = or_unknown(lambda: [str(row["id"]) for row in flink.get("/taskmanagers")["taskmanagers"]])
    if isinstance(ids, Unknown):
        return {"the TaskManagers": ids}
    return {f"TaskManager {name}": _taskmanager(flink, name) for name in ids}


def _taskmanager(flink: Flink, name: str) -> Installed | Unknown:
    """Read the versions from the TaskManager's log, since the REST API does not have them."""
    try:
        return _from_log(flink.text(f"/taskmanagers/{name}/log", _LOG_HEAD_BYTES))
    except SurecountError as error:
        return Unknown(error.message)  # no alarm: logs are rolled, and a container may write no file


def _from_log(log: str) -> Installed:
    """Read the versions of a process from its log, which has those of each start."""
    version, classpath = (pattern.findall(log) for pattern in (_BANNER, _CLASSPATH))
    if not version or not classpath:
        raise SurecountError("its log was rolled, and no longer has the versions")
    jvms = _JVM.findall(log)
    options = log.rpartition(f"Classpath: {classpath[-1]}")[0].rpartition("JVM Options:")[2]
    return _installed(version[-1], classpath[-1].split(":"), jvms[-1] if jvms else "", options)


def _installed(version: str, classpath: Iterable[str], jvm: str = "", options: str = "") -> Installed:
    jars = list(classpath)
    connectors, loggers = (
        tuple(sorted({match[0] for entry in jars if (match := kind.search(entry))})) for kind in (_CONNECTOR, _LOGGER)
    )
    return Installed(version, connectors, _java_of(jvm), loggers, has_agent=_AGENT.search(options) is not None)
