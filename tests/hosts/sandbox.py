"""The namespaces around all hosts, as a test sees them from outside.

Their first process reads from a pipe of the test. When the pipe closes, for whatever reason, the kernel kills all other
processes, and with them go all links, rules, mounts and data. No link leads out.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from tests.hosts.network import CLIENT, CONTROL, LOGS

_UNSHARE = ("unshare", "--net", "--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc")
_FIRST = f'mount -t tmpfs run /run && mkdir -p {LOGS} && mount --bind "$0" {LOGS} && echo ready && read'
_PROBE = """
mount -t tmpfs run /run
ip netns add probe
ip -n probe link add name switch type bridge
ip -n probe link add name one type veth peer name other
ip netns exec probe nft 'table ip probe { set ports { typeof tcp sport; flags dynamic; }
    chain rules { @ih,0,8 0 add @ports { tcp sport } counter reject with tcp reset; }; }'
"""


def fail_unless_possible() -> None:
    if missing := [name for name in ("unshare", "nsenter", "ip", "nft", "cc") if not shutil.which(name)]:
        pytest.fail(f"needs Linux with {', '.join(missing)} (Debian: apt install iproute2 nftables gcc)")
    probe = subprocess.run([*_UNSHARE, "sh", "-ec", _PROBE], capture_output=True, text=True, check=False)
    if probe.returncode:
        pytest.fail(f"needs the right to make network namespaces with nftables, as root has: {probe.stderr.strip()}")


@dataclass(frozen=True)
class Sandbox:
    """``pid`` is that of its first process."""

    pid: int

    def call(self, function: Callable[..., object], *arguments: object, host: str = CLIENT) -> None:
        """Call a function in a new process on a host or, with an empty name, beside the hosts. Arguments are JSON."""
        assert Path(f"/proc/{self.pid}/root{CONTROL}").exists(), "the sandbox has ended"
        enter = ("nsenter", f"--target={self.pid}", "--net", "--mount", "--ipc", "--pid", "--wd")
        called = (host, function.__module__, function.__name__, json.dumps(arguments))
        variables = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("AWS_", "FLINK_", "SURECOUNT_", "TMPDIR")) and not name.lower().endswith("_proxy")
        }
        done = subprocess.run([*enter, sys.executable, "-um", "tests.hosts", *called], env=variables, check=False)
        failure = Path(f"/proc/{self.pid}/root{CONTROL}/failure")
        assert done.returncode == 0, failure.read_text() if failure.exists() else done


@contextmanager
def sandbox(logs: Path) -> Iterator[Sandbox]:
    """Make empty namespaces. Each host will write to its own folder in ``logs``."""
    fail_unless_possible()
    command = [*_UNSHARE, "bash", "-c", _FIRST, str(logs)]
    with subprocess.Popen(command, cwd=PROJECT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == b"ready\n"
        (first,) = psutil.Process(process.pid).children()
        yield Sandbox(first.pid)
