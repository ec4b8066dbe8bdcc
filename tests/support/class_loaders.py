"""Count what a running JVM of Flink keeps of its jobs after a garbage collection."""

from __future__ import annotations

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

import psutil

from surecount.cluster.local.prerequisites import find_java

CLEAR_SOFT_REFERENCES = "-XX:SoftRefLRUPolicyMSPerMB=0"
"""Java's caches hold classes softly. Without this option, it clears them only before it would run out of memory."""


@dataclass(frozen=True)
class Kept:
    """The class loaders of jobs, the used metaspace in MB, all threads, and Kafka's admin clients."""

    loaders: int
    metaspace_mb: float
    threads: int
    admin_clients: int


def kept_by(pid: int) -> Kept:
    """Collect garbage twice, because objects with cleaners need that, and count."""
    commands = "GC.run\nGC.run\nVM.classloader_stats\nVM.metaspace basic\nThread.print\n"
    jcmd = find_java().resolve().with_name("jcmd")
    printed = subprocess.run(
        [jcmd, str(pid), "-f", "/dev/stdin"], input=commands, capture_output=True, text=True, check=True, timeout=300
    ).stdout
    metaspace = re.search(r"Metaspace\s+used (\d+)K", printed)
    assert metaspace, printed
    loaders = printed.count("org.apache.flink.util.ChildFirstClassLoader")
    admin_clients = printed.count('"kafka-admin-client-thread')
    return Kept(loaders, round(int(metaspace[1]) / 1024, 1), psutil.Process(pid).num_threads(), admin_clients)


def remove_socket(pid: int) -> None:
    """Remove the socket for ``jcmd``, which a killed JVM leaves behind."""
    Path(f"/tmp/.java_pid{pid}").unlink(missing_ok=True)
