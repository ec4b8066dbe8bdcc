"""Run Python with the surecount of another checkout."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError


def python_of(checkout: Path) -> list[str]:
    """Return the start of a command that runs Python with a checkout's code. Raises SurecountError without its jars.

    A checkout without an environment of its own gets the libraries of this one.
    """
    root = checkout.resolve()
    if not any(root.glob("java/target/flink/surecount-flink-*.jar")):
        raise SurecountError(f"{root} has no jars", f"run `make setup` in {checkout}")
    own = root / ".venv/bin/python"
    if own.exists():
        return ["env", "-u", "PYTHONPATH", os.fspath(own), "-P"]
    return ["env", f"PYTHONPATH={root}", sys.executable, "-P"]


def pythons_of(released: Path | None) -> dict[str, list[str]]:
    """The Python of this checkout and, if it is given, of the ``released`` one, by the names that tables use."""
    return {"surecount": [sys.executable, "-P"]} | ({"released": python_of(released)} if released else {})


def command_of(python: list[str], stack: Stack, *arguments: object) -> None:
    """Run a command of surecount on a stack. Raises SurecountError."""
    command = [*python, "-m", "surecount.cli.main", *arguments, "--dir", stack.directory]
    # In this checkout, the child processes of another one would import our code.
    done = subprocess.run([*map(str, command)], cwd=stack.directory.parent, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SurecountError(f"`surecount {arguments[0]}` failed:\n{done.stdout}{done.stderr}", exit_code=1)
