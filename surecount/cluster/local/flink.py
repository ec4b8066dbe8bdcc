"""Flink in a local stack: configuration, commands, readiness.

Flink's own start scripts run three JVMs to read the configuration before each process, also at every restart. Here,
Flink's class ``BashJavaUtils`` derives the memory settings once for each ``up``. The resulting commands are those of
the scripts, but for ``Loopback.java`` and ``FatalErrors.java``.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import Literal
from urllib.parse import urlsplit

import requests

from surecount.cluster.flink.client import direct_to_workers
from surecount.cluster.flink.client_jvm import class_path
from surecount.cluster.flink.rest_session import LookSession
from surecount.cluster.flink.rest_tls import RestTls
from surecount.cluster.local import jvm, python_workers
from surecount.cluster.local.aot_cache import AotCache
from surecount.cluster.local.layout import FLINK_CONF, FLINK_JARS, FLINK_LIB, Layout, flink_home
from surecount.cluster.local.ports import HOST, answers
from surecount.cluster.local.prerequisites import check_path
from surecount.cluster.local.processes import environment_without_stack
from surecount.cluster.local.spec import JOBMANAGER, ProcessSpec
from surecount.errors import SurecountError

_RESULT = "BASH_JAVA_UTILS_EXEC_RESULT:"
_JVM_OPTIONS = "env.java.opts.all"
_TASKMANAGER_OPTIONS = "env.java.opts.taskmanager"
_REPORTER = "metrics.reporter.prom."
_ON_LOOPBACK = "surecount.Loopback"
"""Runs a main class. It keeps the servers on loopback that have no setting for their address."""
_CLIENT = Path(__file__).with_name("client")


@dataclass(frozen=True)
class Resources:
    """JVM options and Flink arguments, which Flink derives from its memory settings for one kind of process."""

    jvm: tuple[str, ...]
    dynamic: tuple[str, ...]


def stack_settings(layout: Layout, *, slots: int, host: str = HOST) -> dict[str, str]:
    """The settings of this stack that flink-conf/ leaves out: addresses, folders and the Python interpreter."""
    return {
        "jobmanager.rpc.address": host,
        "jobmanager.bind-host": host,
        "rest.address": host,
        "rest.bind-address": host,
        "taskmanager.host": host,
        "taskmanager.bind-host": host,
        "taskmanager.numberOfTaskSlots": str(slots),
        "execution.checkpointing.dir": layout.checkpoints.as_uri(),
        "execution.checkpointing.savepoint-dir": layout.savepoints.as_uri(),
        "python.executable": str(layout.python),
        "python.client.executable": sys.executable,
    }


def addresses(*, rest_port: int, rpc_port: int) -> dict[str, str]:
    """The ports of one JobManager. With several JobManagers, the RPC port has another key."""
    return {
        "rest.port": str(rest_port),
        "rest.bind-port": str(rest_port),
        "jobmanager.rpc.port": str(rpc_port),
        "high-availability.jobmanager.port": str(rpc_port),
    }


def ha_settings(layout: Layout, *, zookeeper_port: int) -> dict[str, str]:
    """The settings that join several JobManagers into one cluster. flink-conf/ has the timeouts."""
    return {
        "high-availability.type": "zookeeper",
        "high-availability.zookeeper.quorum": f"{HOST}:{zookeeper_port}",
        "high-availability.storageDir": layout.ha_storage.as_uri(),
        "high-availability.cluster-id": "/surecount",
        "zookeeper.sasl.disable": "true",  # the stack's ZooKeeper has no users
    }


def reporter_port(port: int) -> dict[str, str]:
    """The setting for the port at which a process serves its metrics to Prometheus."""
    return {f"{_REPORTER}port": str(port)}


def without_reporter(text: str) -> str:
    """Remove the reporter for Prometheus from ``text``, which has the format of flink-conf/config.yaml."""
    return "\n".join(line for line in text.splitlines() if not line.startswith(_REPORTER))


def merge_conf(text: str, settings: Mapping[str, str]) -> str:
    """Override settings in ``text``, which has the format of flink-conf/config.yaml."""
    kept = [line for line in text.splitlines() if line.partition(":")[0].strip() not in settings]
    added = [f"{key}: {value}" for key, value in settings.items()]
    return "\n".join([*kept, "", "# Settings of this stack, written by surecount.", *added, ""])


def parse_settings(texts: Iterable[str]) -> dict[str, str]:
    """Parse Flink settings, each as ``KEY=VALUE``. Raises SurecountError."""
    settings = {}
    for text in texts:
        key, equals, value = text.partition("=")
        if not re.fullmatch(r"[a-z][A-Za-z0-9-]*(\.[A-Za-z0-9-]+)+", key) or not equals or not _is_plain(value):
            raise SurecountError(
                f"--set {text!r} is not a Flink setting",
                "write it as KEY=VALUE, such as taskmanager.memory.process.size=2gb",
            )
        settings[key] = value
    return settings


def _is_plain(value: str) -> bool:
    return value == value.strip() != "" and value.isprintable()


def quickly_compiled() -> dict[str, str]:
    """The setting that limits TaskManagers to the JVM's quick compiler, like JobManagers and clients.

    For stacks that are too short-lived for the optimizing compiler to pay off. A TaskManager then uses 4/7 of the CPU
    time.
    """
    return {_JVM_OPTIONS: f"{_jvm_options()} {jvm.QUICK_COMPILER}"}


def frugal() -> dict[str, str]:
    """The settings for a small load in one JVM. The limits of its memory stay, so a backlog still fits."""
    return {
        # By default, garbage fills most of a heap before it is collected.
        _JVM_OPTIONS: f"{_jvm_options()} {' '.join(jvm.FRUGAL)}",
        # Flink fills all of this memory at its start. Without a network, a subtask needs less than 2 MB.
        "taskmanager.memory.network.min": "24 mb",
        "taskmanager.memory.network.max": "24 mb",
        # Both ends of a heartbeat live and pause together.
        "heartbeat.interval": "10 s",
        "heartbeat.timeout": "10 min",
    }


def aot_cache(java: Path) -> AotCache:
    """The one cache of JobManagers, TaskManagers and clients, which so share its pages."""
    return AotCache("flink", java, class_path(FLINK_LIB), _jvm_options().split())


def _jvm_options() -> str:
    return conf_value((FLINK_CONF / "config.yaml").read_text(encoding="utf-8"), _JVM_OPTIONS)


def conf_value(text: str, key: str) -> str:
    """The value of a flat ``key: value`` line. Raises SurecountError if it is missing."""
    for line in text.splitlines():
        name, colon, value = line.partition(":")
        if colon and name.strip() == key:
            return value.strip()
    raise SurecountError(f"{key} is missing in {FLINK_CONF / 'config.yaml'}")


def write_conf(layout: Layout, settings: Mapping[str, str], *, reporter: bool = True) -> None:
    """Write the stack's conf/ from flink-conf/ and ``settings``, and link the jars.

    Without ``reporter``, Flink's processes serve no metrics to Prometheus.
    """
    layout.conf.mkdir(parents=True, exist_ok=True)
    for source in FLINK_CONF.iterdir():
        text = source.read_text(encoding="utf-8")
        if source.name == "config.yaml":
            text = merge_conf(text if reporter else without_reporter(text), settings)
        (layout.conf / source.name).write_text(text, encoding="utf-8")
    link_own_jars(layout)


def link_own_jars(layout: Layout) -> None:
    """Link the jars into a stack's folder, unless all stacks share them: other processes may be starting from those."""
    if layout.lib != FLINK_LIB:
        link_jars(layout.lib)


def link_shared_jars() -> None:
    """Make the folder of links that all stacks share, unless it exists or cannot be written."""
    if FLINK_LIB.exists():
        return
    # Another command may have been quicker, or the user's home has a path that Flink cannot use.
    with suppress(OSError, SurecountError):
        check_path(FLINK_LIB, "")
        FLINK_LIB.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(prefix=".draft-", dir=FLINK_LIB.parent) as folder:
            link_jars(Path(folder, "lib"))
            Path(folder, "lib").rename(FLINK_LIB)


def link_jars(lib: Path) -> None:
    """Fill a folder with links to all jars of Flink processes and clients."""
    lib.mkdir(parents=True, exist_ok=True)
    for old in lib.iterdir():
        old.unlink()
    for jar in jars():
        (lib / jar.name).symlink_to(jar)


def jars() -> list[Path]:
    """All jars on Flink's class path."""
    home = flink_home()
    return [*home.glob("lib/*.jar"), *home.glob("opt/flink-python-*.jar"), *FLINK_JARS.glob("*.jar")]


def client_env(layout: Layout, java: Path) -> dict[str, str]:
    """The environment for Flink's client, ``flink`` in its FLINK_BIN_DIR, against this stack."""
    scratch = layout.scratch("client")
    scratch.mkdir(parents=True, exist_ok=True)
    environ = environment_without_stack()
    python = Path(sys.executable)
    opened = _jvm_options().split()
    return {
        **environ,
        **_flink_variables(layout),
        "FLINK_BIN_DIR": str(_CLIENT),
        "JAVA_HOME": str(java.resolve().parents[1]),
        "PYFLINK_CLIENT_EXECUTABLE": str(python),
        # The scripts and the client call `python` by name.
        "PATH": os.pathsep.join([str(python.parent), environ.get("PATH", os.defpath)]),
        "JVM_ARGS": shlex.join(
            [*jvm.QUIET, *jvm.FRUGAL, *opened, *aot_cache(java).options(), f"-Djava.io.tmpdir={scratch}"]
        ),
        "TMPDIR": str(scratch),
    }


def _flink_variables(layout: Layout) -> dict[str, str]:
    home = flink_home()
    return {
        "FLINK_HOME": str(home),
        "FLINK_BIN_DIR": str(home / "bin"),
        "FLINK_OPT_DIR": str(home / "opt"),
        "FLINK_PLUGINS_DIR": str(home / "plugins"),
        "FLINK_LIB_DIR": str(layout.lib),
        "FLINK_CONF_DIR": str(layout.conf),
        "FLINK_LOG_DIR": str(layout.logs),
        "FLINK_IDENT_STRING": "surecount",  # in the name of the client's log
        **direct_to_workers(os.environ),
    }


def derive_resources(java: Path, layout: Layout, kind: Literal["JM", "TM"]) -> Resources:
    """Ask Flink for the JVM and memory options that result from the configuration in ``layout.conf``."""
    # The class path begins like a JobManager's, so the cache fits.
    classpath = f"{_classpath(layout)}:{flink_home()}/bin/bash-java-utils.jar"
    command = [
        *(str(java), *jvm.QUIET, jvm.QUICK_COMPILER, *aot_cache(java).options(), *_jvm_options().split()),
        *("-cp", classpath),
        "org.apache.flink.runtime.util.bash.BashJavaUtils",
        *(f"GET_{kind}_RESOURCE_PARAMS", "--configDir", str(layout.conf)),
    ]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    results = parse_results(done.stdout)
    if done.returncode != 0 or len(results) != 2:
        raise SurecountError(
            f"Flink does not accept the configuration in {layout.conf}:\n{done.stdout}{done.stderr}",
            f"mend {FLINK_CONF / 'config.yaml'}",
        )
    return Resources(jvm=tuple(results[0].split()), dynamic=tuple(results[1].split()))


def parse_results(printed: str) -> list[str]:
    """The result lines among what BashJavaUtils prints."""
    return [line.removeprefix(_RESULT) for line in printed.splitlines() if line.startswith(_RESULT)]


def jobmanager(
    java: Path, layout: Layout, name: str, resources: Resources, settings: Mapping[str, str] = MappingProxyType({})
) -> ProcessSpec:
    """The process of a JobManager. Its ``settings`` override the shared configuration."""
    main = "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint"
    arguments = ["--configDir", str(layout.conf), *resources.dynamic, *_dynamic(settings)]
    return _process(java, layout, name, resources, main, arguments, jvm.QUICK_COMPILER)


def taskmanager(
    java: Path, layout: Layout, name: str, resources: Resources, settings: Mapping[str, str] = MappingProxyType({})
) -> ProcessSpec:
    """The process of a TaskManager. Its ``settings`` override the shared configuration."""
    main = "org.apache.flink.runtime.taskexecutor.TaskManagerRunner"
    # With a fixed id, the JobManager recognises a restarted TaskManager at once, without waiting for a heartbeat
    # timeout.
    own = _dynamic({"taskmanager.resource-id": name, **settings})
    arguments = ["--configDir", str(layout.conf), *resources.dynamic, *own]
    process = _process(java, layout, name, resources, main, arguments, *_options(layout, _TASKMANAGER_OPTIONS))
    return replace(process, helper=python_workers.server_command())


def one_jvm(java: Path, layout: Layout, resources: Resources) -> ProcessSpec:
    """The process of a JobManager that is its own TaskManager, with the ``resources`` of a TaskManager."""
    arguments = ["--configDir", str(layout.conf), *resources.dynamic]
    options = _options(layout, _TASKMANAGER_OPTIONS)
    process = _process(java, layout, JOBMANAGER, resources, "surecount.OneJvm", arguments, *options)
    return replace(process, helper=python_workers.server_command())


def _dynamic(settings: Mapping[str, str]) -> list[str]:
    return [part for key, value in settings.items() for part in ("-D", f"{key}={value}")]


def _options(layout: Layout, key: str) -> list[str]:
    return conf_value((layout.conf / "config.yaml").read_text(encoding="utf-8"), key).split()


def _process(
    java: Path, layout: Layout, name: str, resources: Resources, main: str, arguments: Sequence[str], *options: str
) -> ProcessSpec:
    scratch = layout.scratch(name)
    logging = f"file:{layout.conf}/log4j-console.properties"
    argv = [
        str(java),
        *resources.jvm,
        "-XX:+IgnoreUnrecognizedVMOptions",
        *jvm.QUIET,
        *aot_cache(java).options(),
        *jvm.fatal_error_options(layout.lib),
        *options,
        *_options(layout, _JVM_OPTIONS),
        f"-Djava.io.tmpdir={scratch}",
        f"-XX:ErrorFile={layout.logs}/{name}-crash.log",
        f"-Dlog.file={layout.log(name)}",
        "-Dconsole.log.level=OFF",
        f"-Dlog4j.configuration={logging}",
        f"-Dlog4j.configurationFile={logging}",
        *("-classpath", _classpath(layout), _ON_LOOPBACK, main),
        *arguments,
        *("-D", f"io.tmp.dirs={scratch}"),
    ]
    return layout.process(name, argv, **_flink_variables(layout))


def _classpath(layout: Layout) -> str:
    return ":".join(map(str, class_path(layout.lib)))


def registered_taskmanagers(url: str, timeout_s: float = 2.0) -> set[str] | None:
    """The resource ids of the TaskManagers in service.

    None if the JobManager does not answer, or is a standby that cannot reach the leader. The JobManager lists a killed
    TaskManager until its heartbeat times out, under the id of its successor. So a TaskManager counts only if a server
    listens at its address.
    """
    with LookSession() as session:
        session.trust_env = False  # no proxy for local addresses
        try:
            answer = session.get(f"{url}/taskmanagers", timeout=timeout_s, **RestTls.from_environment().of_requests())
            answer.raise_for_status()  # the REST server is up, with 503, before the JobManager is
            listed = answer.json()["taskmanagers"]
        except requests.RequestException:
            return None
    return {str(taskmanager["id"]) for taskmanager in listed if _serves(taskmanager["path"])}


def _serves(path: str) -> bool:
    if path.startswith("pekko://"):  # it is in the JobManager's own JVM
        return True
    host, port = rpc_address(path)
    return answers(port, host)


def rpc_address(path: str) -> tuple[str, int]:
    """Host and port of an RPC address such as ``pekko.tcp://flink@127.0.0.1:43357/user/rpc/taskmanager_0``."""
    address = urlsplit(path)
    if address.hostname is None or address.port is None:
        raise ValueError(f"no host or port in the RPC address {path!r}")
    return address.hostname, address.port
