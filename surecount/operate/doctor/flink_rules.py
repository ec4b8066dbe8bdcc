"""Rules about Flink's settings and installed versions. The settings include those that a job brings."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from surecount import __version__
from surecount.cluster.flink.job_jars import CONNECTOR, OURS, PYTHON, SURECOUNT_JAR, ZSTD, has
from surecount.cluster.flink.run_ledger import run_of
from surecount.cluster.local.job_settings import NO_RESTARTS, RESTART, RETAINED, conf
from surecount.operate.doctor.facts import FOLDERS, Facts, Installed, Unknown, Versions, require
from surecount.operate.doctor.findings import Finding, State, unchecked

_RETENTION = "execution.checkpointing.externalized-checkpoint-retention"
_TOLERABLE = "execution.checkpointing.tolerable-failed-checkpoints"
_MODE = "execution.checkpointing.mode"
_BACKEND = "state.backend.type"
_PYTHON = "python.execution-mode"

_OF_CLUSTER = {
    RETAINED: "Flink keeps one checkpoint, so none is left if that one is unreadable",
    "taskmanager.memory.task.off-heap.size": "all slots share 128 MB of direct memory, and one may need 100 MB",
    "taskmanager.jvm-exit-on-oom": "a TaskManager continues after an OutOfMemoryError",
    "heartbeat.interval": "a killed TaskManager is noticed after up to 20 s",
    "heartbeat.timeout": "a TaskManager that hangs stops results for 50 s",
    "web.timeout": "after a TaskManager's death, metrics may stay old for 10 min",
    "web.submit.enable": "a web page in an operator's browser can upload a jar",
    "web.access-control-allow-origin": "a web page in an operator's browser can read Flink's answers",
}
"""Settings of flink-conf/ that no job can bring, and what Flink's default means."""
_OF_HIGHLY_AVAILABLE = {
    "job-result-store.delete-on-commit": "Flink forgets an ended job, so a slow command could start it again",
}
_WORKER_PYTHON = "python.executable"
_METASPACE = "taskmanager.memory.jvm-metaspace.size"
_METASPACE_MB_A_SLOT = 64
"""A quarter of Flink's default. A job that brings its jars takes about half of that, and Flink itself needs some."""

TRANSACTIONS = "transaction.version"
SAFE_TRANSACTIONS = 2
"""From this level on, each transaction has its own producer epoch."""

JAVA = 17
"""The Java version for which surecount's jar is compiled."""
_WITHOUT_SECURITY_MANAGER = 24
"""From this Java version on, Flink's way to exit throws an exception (FLINK-36902)."""
# The connector's Kafka client needs zstd-jni, which the connector does not include. surecount-flink extends a class of
# flink-python, so both have to be in the same folder.
_NEEDED = (CONNECTOR, OURS, ZSTD, PYTHON)
# Flink loads the classes of org.apache.flink from lib/ first. Ours in Kafka's package need the job's own connector.
_HIDING = (CONNECTOR, "flink-connector-kafka-", OURS)
_LET_THEM_TRAVEL = (
    f"stop the jobs, remove {OURS}* and the Kafka connector from every lib folder, restart Flink, and "
    "`surecount start`: jobs then bring their jars; on a local stack, `surecount down` and `up` replace the jars"
)
_WITHOUT_ZSTD = "the first record that is compressed with zstd would restart the job forever"

# Packages whose versions change what the Python workers compute, or whether they start at all.
PACKAGES = ("python", "apache-flink", "pyarrow", "numpy")


def folders(facts: Facts) -> Iterator[Finding]:
    """Flink has a folder for checkpoints, and one for savepoints."""
    settings = require(facts.settings)
    for name in FOLDERS:
        value = settings.get(name)
        yield Finding("ok" if value else "fail", f"{name} is {value or 'not set'}")


def retention(facts: Facts) -> Iterator[Finding]:
    """Flink keeps the checkpoints of a job that has ended."""
    value = require(facts.settings).get(_RETENTION, "NO_EXTERNALIZED_CHECKPOINTS")
    states: dict[str, State] = {"RETAIN_ON_CANCELLATION": "ok", "DELETE_ON_CANCELLATION": "warn"}
    yield Finding(states.get(value, "fail"), f"{_RETENTION} is {value}")


def mode(facts: Facts) -> Iterator[Finding]:
    """Checkpoints are exactly once."""
    value = require(facts.settings).get(_MODE, "EXACTLY_ONCE")
    yield Finding("ok" if value == "EXACTLY_ONCE" else "fail", f"{_MODE} is {value}")


def tolerable(facts: Facts) -> Iterator[Finding]:
    """One failed checkpoint does not restart a healthy job."""
    value = require(facts.settings).get(_TOLERABLE, "0")
    yield Finding("warn" if value == "0" else "ok", f"{_TOLERABLE} is {value}")


def backend(facts: Facts) -> Iterator[Finding]:
    """State can be larger than memory."""
    value = require(facts.settings).get(_BACKEND, "hashmap")
    yield Finding("ok" if value in ("rocksdb", "forst") else "warn", f"{_BACKEND} is {value}")


def python_mode(facts: Facts) -> Iterator[Finding]:
    """Python runs in separate processes."""
    value = require(facts.settings).get(_PYTHON, "process")
    yield Finding("ok" if value == "process" else "warn", f"{_PYTHON} is {value}")


def restart_strategy(facts: Facts) -> Iterator[Finding]:
    """The settings here ask for no other restarts than those that jobs bring."""
    ours = conf()[RESTART]
    value = require(facts.settings).get(RESTART, ours)
    if value == ours:
        yield Finding("ok", f"{RESTART} is {value}")
    else:
        state: State = "fail" if value.lower() in NO_RESTARTS else "warn"
        yield Finding(state, f"{RESTART} is {value}, but surecount's jobs restart with {ours}, and never give up")


def cluster_settings(facts: Facts) -> Iterator[Finding]:
    """The cluster has the settings that no job can bring. Any value that its operator has chosen counts."""
    settings = require(facts.settings)
    is_highly_available = settings.get("high-availability.type", "none").lower() != "none"
    for key, default in (_OF_CLUSTER | (_OF_HIGHLY_AVAILABLE if is_highly_available else {})).items():
        if key in settings:
            yield Finding("ok", f"{key} is {settings[key]}")
        else:
            yield Finding("warn", f"{key} is not set: {default}", f"in the cluster's config.yaml: {key}: {conf()[key]}")
    yield Finding("ok", f"workers run {settings.get(_WORKER_PYTHON, 'the `python` in the PATH of their TaskManager')}")
    metaspace_mb = _METASPACE_MB_A_SLOT * int(settings.get("taskmanager.numberOfTaskSlots", "1"))
    if not has(_jobmanager(facts).connectors, OURS) and _METASPACE not in settings and metaspace_mb > 256:
        yield Finding(
            "warn",
            f"{_METASPACE} is not set: each job loads its own classes, and 256 MB may not hold a job in every slot",
            f"in the cluster's config.yaml: {_METASPACE}: {metaspace_mb} mb",
        )


def flink_versions(facts: Facts) -> Iterator[Finding]:
    """The client, the JobManager and the TaskManagers have the same version. Another patch release only warns."""
    versions = require(facts.versions)
    releases = {_release(found.flink) for found in _servers(versions).values() if isinstance(found, Installed)}
    worst: State = "warn" if releases == {_release(versions.client.flink)} else "fail"
    yield from _agree(versions, "Flink", lambda found: found.flink, worst)


def _release(version: str) -> tuple[str, ...]:
    return tuple(version.split(".")[:2])


def connector_versions(facts: Facts) -> Iterator[Finding]:
    """The client has the jar that this code needs. If the cluster has surecount's jar, all have the same jars."""
    versions = require(facts.versions)
    if SURECOUNT_JAR not in versions.client.connectors:
        ours = next((jar for jar in versions.client.connectors if jar.startswith(OURS)), "no such jar")
        seen = f"this code needs {SURECOUNT_JAR}, but the lib folder here has {ours}"
        yield Finding("fail", seen, "unset FLINK_HOME, or install surecount again")
    if has(_jobmanager(facts).connectors, OURS):
        for found in _agree(versions, "the connector", lambda found: ", ".join(found.connectors) or "missing"):
            yield replace(found, mend=_LET_THEM_TRAVEL) if found.state == "fail" else found
    else:
        own = (jar for jar in versions.client.connectors if not jar.startswith(PYTHON))
        yield Finding("ok", f"jobs bring {', '.join(own)}")


def _jobmanager(facts: Facts) -> Installed:
    """The JobManager's installation, which decides the jars that travel (:mod:`surecount.cluster.flink.job_jars`)."""
    return require(require(facts.versions).jobmanager)


def java_versions(facts: Facts) -> Iterator[Finding]:
    """The JVMs can load surecount's jar."""
    versions = require(facts.versions)
    for name, found in _servers(versions).items():
        if isinstance(found, Unknown):
            yield unchecked(found, f"Java of {name}")
        elif found.java is None:
            yield Finding("unknown", f"Java of {name}: its version is not reported")
        else:
            yield Finding("ok" if found.java >= JAVA else "fail", f"{name} runs on Java {found.java}")


def fatal_errors(facts: Facts) -> Iterator[Finding]:
    """Flink's processes exit after a fatal error."""
    for name, found in _servers(require(facts.versions)).items():
        if isinstance(found, Unknown):
            yield unchecked(found, f"Java of {name}")
        elif found.java is None:
            yield Finding("unknown", f"Java of {name}: its version is not reported")
        elif found.java < _WITHOUT_SECURITY_MANAGER or found.has_agent:
            yield Finding("ok", f"{name} exits after a fatal error")
        else:
            yield Finding("warn", f"{name} runs on Java {found.java}, where Flink does not exit after a fatal error")


def jars(facts: Facts) -> Iterator[Finding]:
    """Every Flink process has the jars that jobs do not bring, and none that would hide theirs."""
    leading = _jobmanager(facts).connectors
    is_prepared = has(leading, OURS)
    needed = _NEEDED if is_prepared else (PYTHON,) if has(leading, PYTHON) else ()
    for name, found in _servers(require(facts.versions)).items():
        if isinstance(found, Unknown):
            yield unchecked(found, f"the jars of {name}")
        elif missing := [kind for kind in needed if not has(found.connectors, kind)]:
            why = f": {_WITHOUT_ZSTD}" if ZSTD in missing else ""
            seen = f"{name} has no jar {' and no '.join(f'{kind}*' for kind in missing)}{why}"
            yield Finding("fail", seen, _LET_THEM_TRAVEL if is_prepared else "")
        elif not is_prepared and (hiding := [jar for jar in found.connectors if jar.startswith(_HIDING)]):
            yield Finding(
                "fail",
                f"{name} has {', '.join(hiding)}, which Flink would load in place of the job's own",
                "remove it from every lib folder and restart Flink; other jobs then have to bring their connector",
            )
        else:
            yield Finding("ok", f"{name} has {', '.join(found.connectors) or 'none of the jars that jobs bring'}")


def _servers(versions: Versions) -> dict[str, Installed | Unknown]:
    return {"the JobManager": versions.jobmanager, **versions.taskmanagers}


def logging_versions(facts: Facts) -> Iterator[Finding]:
    """All have the same log4j."""
    yield from _agree(require(facts.versions), "log4j", lambda found: ", ".join(found.loggers) or "missing", "warn")


def _agree(versions: Versions, what: str, of: Callable[[Installed], str], worst: State = "fail") -> Iterator[Finding]:
    ours = of(versions.client)
    same = []
    for name, found in _servers(versions).items():
        if isinstance(found, Unknown):
            yield unchecked(found, f"{what} of {name}")
        elif of(found) != ours:
            yield Finding(worst, f"{what} of {name} is {of(found)}, but here it is {ours}")
        else:
            same.append(name)
    if same:
        yield Finding("ok", f"{what} is {ours} here and at {', '.join(same)}")


def worker_versions(facts: Facts) -> Iterator[Finding]:
    """Python workers have the same versions as the client, whose code they run."""
    ours = dict(require(facts.versions).packages)
    jobs = facts.running_jobs()
    if not jobs:
        yield Finding("ok", "no job runs")
    for job, running in jobs:
        if job.is_relay:
            continue  # a relay has no Python
        if not running.workers:
            yield Finding(
                "unknown", f"{running.name}: its workers have not reported yet; they do after their first records"
            )
            continue
        others = {name: version for name, version in sorted(running.workers) if version != plain(ours.get(name, ""))}
        if others:
            theirs = ", ".join(
                f"{name} {version} ({plain(ours.get(name, ''))} here)" for name, version in others.items()
            )
            yield Finding("fail", f"{running.name}: its workers have {theirs}")
        else:
            yield Finding(
                "ok", f"{running.name}: its workers have {', '.join(f'{n} {ours[n]}' for n in PACKAGES)}, as here"
            )


def plain(version: str) -> str:
    """A version as in metric names, with underscores instead of dots."""
    return version.replace(".", "_")


def run_versions(facts: Facts) -> Iterator[Finding]:
    """A running job was submitted by this version of surecount."""
    jobs, runs = facts.running_jobs(), require(facts.runs)
    for job, running in jobs:
        run = run_of(runs.get(job.short_name, ()), running.id)
        if run is None:
            yield Finding("warn", f"{running.name} runs, but the ledger does not know job {running.id}")
        elif (was := run.versions.get("surecount")) != __version__:
            yield Finding("warn", f"{running.name} was submitted by surecount {was}, but this is {__version__}")
        else:
            yield Finding("ok", f"{running.name} was submitted by surecount {__version__}")
    if not jobs:
        yield Finding("ok", "no job runs")


def broker_versions(facts: Facts) -> Iterator[Finding]:
    """The cluster's feature levels are recent enough. Brokers do not report their software's version."""
    for cluster, kafka in facts.clusters.items():
        features = kafka if isinstance(kafka, Unknown) else kafka.features
        if isinstance(features, Unknown):
            yield unchecked(features, cluster)
            continue
        levels = ", ".join(f"{name} {level}" for name, level in sorted(features.items()))
        yield Finding("ok", f"{cluster} has the feature levels {levels or 'of none'}")
        if (level := features.get(TRANSACTIONS, 0)) < SAFE_TRANSACTIONS:
            yield Finding(
                "warn",
                f"{cluster} has {TRANSACTIONS} {level}: below {SAFE_TRANSACTIONS}, a producer's delayed request may "
                "reach its next transaction, which may then be lost, split or left open (KIP-890; Jepsen, KAFKA-17754)",
                f"with brokers of Kafka 4.0 or later: kafka-features.sh --bootstrap-server {require(kafka).address} "
                f"upgrade --feature {TRANSACTIONS}={SAFE_TRANSACTIONS}",
            )
