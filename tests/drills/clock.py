"""A TaskManager whose clock is ahead."""

from __future__ import annotations

import subprocess
from pathlib import Path

from surecount._util.waiting import wait_until
from surecount.cluster.local.flink import registered_taskmanagers
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.processes import find, kill, stack_environment
from surecount.cluster.local.spec import load_stack, role_of
from surecount.cluster.local.stack import Stack
from tests.support.shifted_stack import shifted

AHEAD_S = 600
NAME = "taskmanager-ahead"
PIPELINE = "ahead"
"""The pipeline whose job runs there."""
_READY_S = 120.0


def start_taskmanager(stack: Stack) -> None:
    """Start a TaskManager with one slot, whose clock is ahead. It ends with the stack."""
    spec = load_stack(Layout(stack.directory).stack_file)
    assert spec is not None
    usual = next(process for process in spec.processes if role_of(process.name) == "taskmanager")
    renamed = [part.replace(usual.name, NAME) for part in (*usual.argv, usual.scratch, usual.output)]
    *command, scratch, output = renamed
    Path(scratch).mkdir(parents=True)
    environment = {**stack_environment(stack.directory, NAME), **usual.env, "TMPDIR": scratch, **shifted(AHEAD_S)}
    with Path(output).open("ab") as log:
        subprocess.Popen(
            [*command, "-D", "taskmanager.numberOfTaskSlots=1"],
            env=environment, cwd=stack.directory, stdout=log, stderr=log, start_new_session=True,
        )  # fmt: skip
    wait_until(lambda: NAME in (registered_taskmanagers(stack.flink_url) or ()), _READY_S, "the TaskManager")


def end_taskmanager(stack: Stack) -> None:
    """Kill the TaskManager."""
    kill(found.process for found in find(stack.directory) if found.name == NAME)
