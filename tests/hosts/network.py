"""The hosts inside a sandbox: their links, names, clocks and file systems."""

from __future__ import annotations

import ctypes
import os
import socket
import struct
import subprocess
import sys
from pathlib import Path

from surecount._util.places import PROJECT
from surecount.cluster.local import fork_server
from surecount.cluster.local.layout import BROKER_LOGGING, FLINK_CONF, FLINK_JARS

BROKERS = ("kafka-1", "kafka-2", "kafka-3")
JOBMANAGERS = ("jobmanager-1", "jobmanager-2")
TASKMANAGERS = ("taskmanager-1", "taskmanager-2")
ZOOKEEPER, S3, DATABASE, CLIENT = "zookeeper", "objects", "database", "client"
SERVERS = (*BROKERS, *JOBMANAGERS, *TASKMANAGERS, ZOOKEEPER, S3, DATABASE)
ADDRESSES = {host: f"198.18.0.{number}" for number, host in enumerate((*SERVERS, CLIENT), start=1)}
"""From the range that is reserved for tests of networks."""

CONTROL = Path("/run/surecount-hosts")
"""Exists only inside a sandbox. The product does not know it."""
LOGS = CONTROL / "logs"

_INSTALLED = (
    *map(Path, (sys.base_prefix, sys.prefix, fork_server.__file__)),
    *(FLINK_JARS.parent, FLINK_CONF, BROKER_LOGGING, PROJECT / ".cache"),
)
"""What a server has of the checkout, read-only. The code of jobs is not among it."""
_NEW_MOUNTS, _NEW_NAME, _NETWORK = 0x20000, 0x4000000, 0x40000000


def run(*command: object, stdin: str = "") -> str:
    """Run a command that changes links, rules or mounts."""
    if not CONTROL.exists():
        raise RuntimeError(f"{command[0]} may run only inside a sandbox")
    done = subprocess.run([*map(str, command)], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout


def build() -> None:
    """Connect all hosts to a bridge, which has its own namespace."""
    run("ip", "-batch", "-", stdin="".join(f"netns add {name}\n" for name in ("switch", *ADDRESSES)))
    _ip("switch", "link add name switch up type bridge")
    for host, address in ADDRESSES.items():
        _ip("switch", f"link add name {host} up master switch type veth peer name eth0 netns {host}")
        _ip(host, f"address add {address}/24 dev eth0", "link set eth0 up", "link set lo up")
        (LOGS / host).mkdir(exist_ok=True)
        clock_file(host).write_bytes(struct.pack("l", 0))
    names = {"localhost": "127.0.0.1", **ADDRESSES}
    (CONTROL / "names").write_text("".join(f"{address} {name}\n" for name, address in names.items()))
    run("mount", "--bind", CONTROL / "names", "/etc/hosts")


def _ip(namespace: str, *commands: str) -> None:
    run("ip", "-n", namespace, "-batch", "-", stdin="\n".join(commands) + "\n")


def clock_file(host: str) -> Path:
    """The seconds by which a host's clock is ahead, for ``shifted_clock.c``."""
    return CONTROL / f"{host}.clock"


def home(host: str) -> Path:
    return Path("/tmp", host)


def enter(host: str) -> None:
    """Move this process to a host, with an empty /tmp in memory. Only the client sees the checkout."""
    libc = ctypes.CDLL(None, use_errno=True)
    with clock_file(host).open(), Path("/run/netns", host).open() as namespace:  # the first is only in a sandbox
        if libc.setns(namespace.fileno(), _NETWORK) or libc.unshare(_NEW_MOUNTS | _NEW_NAME):
            raise OSError(ctypes.get_errno(), f"cannot enter {host}")
    socket.sethostname(host)
    # These may be below the folders that are hidden next.
    paths = (PROJECT, *_INSTALLED) if host == CLIENT else _INSTALLED
    kept = {path: os.open(path, os.O_PATH) for path in paths if path.exists()}
    for folder in ("/tmp", "/var/tmp", "/dev/shm", PROJECT):
        run("mount", "--mkdir", "-t", "tmpfs", host, folder)
    for path, descriptor in kept.items():
        source = Path(f"/proc/{os.getpid()}/fd/{descriptor}")
        (path if source.is_dir() else path.parent).mkdir(parents=True, exist_ok=True)
        if not path.exists():
            path.touch()
        run("mount", "--no-canonicalize", "--bind", "--read-only", source, path)
        os.close(descriptor)
    run("mount", "--mkdir", "--bind", LOGS / host, home(host) / "logs")
    run("umount", LOGS)
    os.chdir(home(host))
