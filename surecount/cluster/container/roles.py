"""Prepare the roles of the container image: their files, environment and command.

A role writes into one folder, SURECOUNT_ROLE_DIR: configuration, links to jars, logs, temporary files, and the data of
a broker or of ZooKeeper. Flink's settings come from flink-conf/, the role's own addresses, and FLINK_PROPERTIES (lines
of ``key: value``). The later ones override the earlier ones.
"""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from surecount._util.wording import plural
from surecount.cluster.local import flink, jvm, kafka, zookeeper
from surecount.cluster.local.kafka import Node
from surecount.cluster.local.layout import Layout, flink_home
from surecount.cluster.local.prerequisites import find_java
from surecount.errors import SurecountError

USAGE = """\
surecount ARGUMENT…      run the command line
broker NUMBER            run a broker of SURECOUNT_BROKERS, in the cluster SURECOUNT_CLUSTER_ID
zookeeper HOST:PORT      run ZooKeeper
jobmanager HOST          run a JobManager, which others reach as HOST
taskmanager HOST         run a TaskManager, which others reach as HOST
health ROLE ARGUMENT…    check whether a server is in service: see `health --help`
anything else            run a command with Flink's bin/ in PATH, and FLINK_HOME, FLINK_CONF_DIR, … set
--watch=CHECK ROLE …     also kill the role if it stays out of service; CHECK has the arguments of `health`"""

# Flink's default for kubernetes.flink.conf.dir, where it mounts its configuration.
_KUBERNETES_CONF = "/opt/flink/conf"
_HOST_SETTINGS = {
    "jobmanager": ("jobmanager.rpc.address", "jobmanager.bind-host", "rest.address", "rest.bind-address"),
    # With a fixed id, the JobManager recognises a restarted TaskManager at once.
    "taskmanager": ("taskmanager.host", "taskmanager.bind-host", "taskmanager.resource-id"),
}


@dataclass(frozen=True)
class Command:
    """A role's command, with its complete environment."""

    argv: tuple[str, ...]
    env: dict[str, str]


def prepare(words: Sequence[str], environ: Mapping[str, str]) -> Command:
    """Prepare a role. ``words`` are its name and arguments. Raises SurecountError."""
    if not words:
        raise SurecountError("no role is named", USAGE)
    command = _prepare(words, environ)
    # config.yaml has the settings now. Flink's client and PyFlink log their environment, so passwords must not stay
    # there.
    return replace(command, env={name: value for name, value in command.env.items() if name != "FLINK_PROPERTIES"})


def _prepare(words: Sequence[str], environ: Mapping[str, str]) -> Command:
    role, *arguments = words
    layout = _layout(environ)
    if server := _SERVERS.get(role):
        if len(arguments) != 1:
            raise SurecountError(f"{role} takes one argument, not {arguments}", USAGE)
        # A restarted container still has the killed process's temporary files.
        shutil.rmtree(layout.scratch(role), ignore_errors=True)
        layout.scratch(role).mkdir(parents=True)
        return server(layout, environ, arguments[0])
    if role == "surecount":
        return _surecount(layout, environ, arguments)
    return _other(layout, environ, words)


def parse_properties(text: str) -> dict[str, str]:
    """Parse Flink settings from lines of ``key: value``. Skips blank lines and comments. Raises SurecountError."""
    settings = {}
    for line in text.splitlines():
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        key, _, value = (part.strip() for part in line.partition(":"))
        if not key or not value:
            raise SurecountError(f"FLINK_PROPERTIES: {line!r} is not a setting", "write it as key: value")
        settings[key] = value
    return settings


def parse_nodes(text: str) -> list[Node]:
    """Parse brokers, each ``host:port:controller-port[:outside-port]``, separated by blanks. Raises SurecountError."""
    nodes = []
    for number, word in enumerate(text.split(), start=1):
        host, *ports = word.split(":")
        if len(ports) not in (2, 3) or not all(port.isdecimal() for port in ports):
            raise SurecountError(
                f"SURECOUNT_BROKERS: {word!r} is not a broker", "write it as host:port:controller-port[:outside-port]"
            )
        port, controller, *outside = map(int, ports)
        nodes.append(Node(number, port, controller, host, *outside))
    return nodes


def _layout(environ: Mapping[str, str]) -> Layout:
    folder = environ.get("SURECOUNT_ROLE_DIR")
    if not folder:
        raise SurecountError("SURECOUNT_ROLE_DIR is not set", "name the folder that the role may write to")
    layout = Layout(Path(folder).resolve())
    layout.logs.mkdir(parents=True, exist_ok=True)
    return layout


def _broker(layout: Layout, environ: Mapping[str, str], number: str) -> Command:
    nodes = parse_nodes(environ.get("SURECOUNT_BROKERS", ""))
    node = next((node for node in nodes if str(node.number) == number), None)
    cluster_id = environ.get("SURECOUNT_CLUSTER_ID")
    if node is None or not cluster_id:
        raise SurecountError(
            f"broker {number}: SURECOUNT_BROKERS has {plural(len(nodes), 'brokers')}, "
            f"SURECOUNT_CLUSTER_ID is {cluster_id}",
            "set both, to the same values for all brokers",
        )
    java = find_java()
    layout.scratch(node.name).mkdir(parents=True, exist_ok=True)
    kafka.write_config(layout, node, nodes)
    kafka.format_storage(java, layout, node, cluster_id)
    process = kafka.process(java, layout, node, brokers=len(nodes), console=True)
    return Command(process.argv, {**environ, **process.env})


def _zookeeper(layout: Layout, environ: Mapping[str, str], address: str) -> Command:
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal():
        raise SurecountError(f"zookeeper: {address!r} is not an address", "write it as HOST:PORT")
    _write_conf(layout, environ, {})
    conf = layout.conf / "zoo.cfg"
    conf.write_text(zookeeper.server_config(int(port), layout.root / "zookeeper", host), encoding="utf-8")
    options = [
        *jvm.QUIET,
        f"-Djava.io.tmpdir={layout.scratch('zookeeper')}",
        f"-Dlog.file={layout.log('zookeeper')}",
        f"-Dlog4j.configurationFile=file:{layout.conf}/log4j-console.properties",
    ]
    java = str(find_java())
    return Command((java, "-Xmx256m", *options, "-cp", f"{layout.lib}/*", zookeeper.MAIN, str(conf)), dict(environ))


def _flink_server(role: str, layout: Layout, environ: Mapping[str, str], host: str) -> Command:
    _write_conf(layout, environ, dict.fromkeys(_HOST_SETTINGS[role], host))
    return Command((_bin(f"{role}.sh"), "start-foreground"), _server_environment(layout, environ, role))


def _surecount(layout: Layout, environ: Mapping[str, str], arguments: Sequence[str]) -> Command:
    _write_conf(layout, environ, {})
    env = {**environ, **flink.client_env(layout, find_java())}
    # -P: a folder `udfs` beside the caller's pipeline file must not hide the project's own.
    return Command((sys.executable, "-P", "-m", "surecount.cli.main", *arguments), env)


def _other(layout: Layout, environ: Mapping[str, str], words: Sequence[str]) -> Command:
    """Run any other command. On Kubernetes that is a script of Flink's, with a mounted configuration."""
    layout.scratch("other").mkdir(parents=True, exist_ok=True)
    flink.link_own_jars(layout)
    conf = environ.get("FLINK_CONF_DIR", _KUBERNETES_CONF)
    return Command(tuple(words), {**_server_environment(layout, environ, "other"), "FLINK_CONF_DIR": conf})


def _write_conf(layout: Layout, environ: Mapping[str, str], settings: Mapping[str, str]) -> None:
    python = dict.fromkeys(("python.executable", "python.client.executable"), sys.executable)
    properties = parse_properties(environ.get("FLINK_PROPERTIES", ""))
    flink.write_conf(layout, {**python, **settings, **properties})


def _server_environment(layout: Layout, environ: Mapping[str, str], role: str) -> dict[str, str]:
    scratch = layout.scratch(role)
    client = flink.client_env(layout, find_java())
    options = [*jvm.QUIET, *flink.aot_cache(find_java()).options(), *jvm.fatal_error_options(layout.lib)]
    return {
        **environ,
        **client,
        "FLINK_BIN_DIR": _bin(""),  # where Flink's scripts look for one another
        "PATH": os.pathsep.join([_bin(""), client["PATH"]]),
        "JVM_ARGS": shlex.join([*options, f"-Djava.io.tmpdir={scratch}"]),
        "TMPDIR": str(scratch),
        "FLINK_PID_DIR": str(scratch),
    }


def _bin(script: str) -> str:
    return str(flink_home() / "bin" / script)


_SERVERS: dict[str, Callable[[Layout, Mapping[str, str], str], Command]] = {
    "broker": _broker,
    "zookeeper": _zookeeper,
    "jobmanager": partial(_flink_server, "jobmanager"),
    "taskmanager": partial(_flink_server, "taskmanager"),
}
