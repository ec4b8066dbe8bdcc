"""ZooKeeper in a local stack with ``--ha``: one server on the loopback interface.

It stores which JobManager leads, and where the jobs and checkpoints are. One server is enough here, since the
supervisor restarts it. In production, use three.
"""

from __future__ import annotations

import re
import socket
from pathlib import Path

from surecount.cluster.local.kafka import java_command
from surecount.cluster.local.layout import BROKER_JARS, Layout, flink_home
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.spec import ZOOKEEPER, ProcessSpec

# ZooKeeper's own main class. Flink's wrapper (FlinkZooKeeperQuorumPeer) never removes old transaction logs.
MAIN = "org.apache.flink.shaded.zookeeper3.org.apache.zookeeper.server.quorum.QuorumPeerMain"
# The leading JobManager writes this node below its cluster id. It vanishes with the JobManager's session.
_LEADERS_NODE = re.compile(r"/leader/dispatcher/connection_info$")


def server_config(port: int, data: Path, host: str = HOST) -> str:
    """The configuration of a server that listens on ``host``."""
    settings: dict[str, object] = {
        "dataDir": data,
        "clientPort": port,
        "clientPortAddress": host,
        # In ms. A session may last 2 to 20 ticks, and ends up to one tick late.
        "tickTime": 1000,
        "autopurge.snapRetainCount": 3,
        "autopurge.purgeInterval": 1,
        "admin.enableServer": "false",
        # Commands that readiness checks and `surecount status` use.
        "4lw.commands.whitelist": "srvr,dump,cons",
    }
    return "".join(f"{key}={value}\n" for key, value in settings.items())


def write_config(layout: Layout, port: int, host: str = HOST) -> None:
    """Write the server's configuration. Its data is not changed."""
    layout.zookeeper.mkdir(parents=True, exist_ok=True)
    _config(layout).write_text(server_config(port, layout.zookeeper / "data", host), encoding="utf-8")


def process(java: Path, layout: Layout) -> ProcessSpec:
    """The process of the server."""
    # Flink's jar contains ZooKeeper, and the broker's jars its logging. Few jars and the serial collector make it start
    # quickly, while jobs wait for it.
    logging = [jar for pattern in ("slf4j-api-*.jar", "log4j-*.jar") for jar in sorted(BROKER_JARS.glob(pattern))]
    jars = [*logging, *flink_home().glob("lib/flink-dist-*.jar")]
    options = ["-XX:+UseSerialGC", "-XX:+ExitOnOutOfMemoryError", "-Dconsole.log.level=OFF"]
    argv = [*java_command(java, layout, ZOOKEEPER, heap="128m", jars=jars), *options, MAIN]
    return layout.process(ZOOKEEPER, [*argv, str(_config(layout))])


def _config(layout: Layout) -> Path:
    return layout.zookeeper / "zoo.cfg"


def in_service(port: int, timeout_s: float = 2.0) -> bool:
    """Whether the server at ``port`` serves clients."""
    return "\nMode: " in ask(port, "srvr", timeout_s)


def leaders_port(port: int, timeout_s: float = 2.0) -> int | None:
    """The port from which the leading JobManager is connected to the server. None if none leads."""
    session = leaders_session(ask(port, "dump", timeout_s))
    return None if session is None else session_ports(ask(port, "cons", timeout_s)).get(session)


def leaders_session(dump: str) -> int | None:
    """The session that holds the leader's node, from the answer to ``dump``."""
    session = None
    for line in dump.splitlines():
        if found := re.fullmatch(r"0x([0-9a-f]+):", line.strip()):
            session = int(found[1], 16)
        elif session is not None and _LEADERS_NODE.search(line.strip()):
            return session
    return None


def session_ports(cons: str) -> dict[int, int]:
    """The client's port of each connected session, from the answer to ``cons``."""
    found = re.findall(r"^\s*/[^\s\[]*:(\d+)\[.*\bsid=0x([0-9a-f]+)", cons, re.MULTILINE)
    return {int(session, 16): int(port) for port, session in found}


def ask(port: int, command: str, timeout_s: float, host: str = HOST) -> str:
    """The server's answer to a four-letter command. Empty if there is none."""
    try:
        with socket.create_connection((host, port), timeout=timeout_s) as connection:
            connection.sendall(command.encode())
            with connection.makefile("r", encoding="utf-8", errors="replace") as answer:
                return answer.read()
    except OSError:
        return ""
