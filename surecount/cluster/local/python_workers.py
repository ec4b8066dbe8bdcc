"""The Python workers of a stack's TaskManagers: how they start, and how to find them."""

from __future__ import annotations

import sys
from pathlib import Path

import psutil

from surecount._util.places import PROJECT
from surecount._util.private_parts import listed
from surecount.cluster.local import fork_server
from surecount.cluster.local.layout import Layout

_SERVER = str(Path(fork_server.__file__).resolve())
_MODULE, _MAIN = (part.owner for part in listed("python", "stack"))
# What the workers of Flink import, and the slowest libraries of surecount's own functions.
_PRELOADED = (_MAIN, "pyarrow.compute", "pyarrow.json", "orjson")
# A job's PYTHONPATH has the part of surecount that workers need, which would hide this module.
_COMMAND = """#!/bin/sh
if [ "$1 $2 $3" = "-m pip install" ]; then
    PYTHONPATH="{project}${{PYTHONPATH:+:$PYTHONPATH}}" exec "{python}" -Pm surecount.cluster.local.installed_first "$@"
fi
exec "{python}" -IS "{server}" "$@"
"""


def write_command(layout: Layout) -> None:
    """Write the command for ``python.executable``: Python, but from the fork server if that answers.

    It runs pip only for packages that this Python lacks.
    """
    layout.python.write_text(_COMMAND.format(project=PROJECT, python=sys.executable, server=_SERVER), encoding="utf-8")
    layout.python.chmod(0o755)


def server_command() -> tuple[str, ...]:
    """The command of a TaskManager's fork server. Empty where forks of a process with threads are not safe."""
    if sys.platform != "linux":
        return ()
    return (sys.executable, "-EP", _SERVER, fork_server.SERVE, *_PRELOADED)


def is_worker(process: psutil.Process) -> bool:
    """Whether a process is a Python worker. Raises psutil.NoSuchProcess."""
    command = process.cmdline()
    return process.name() == fork_server.WORKER or (_MODULE in command and _SERVER not in command)
