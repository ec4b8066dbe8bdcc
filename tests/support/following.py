"""`surecount audit --follow` as a process."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.support.commands import COMMAND
from tests.support.pipelines import Running


@contextmanager
def following(
    run: Running, folder: Path, *more: str, command: Sequence[str] = COMMAND
) -> Iterator[subprocess.Popen[bytes]]:
    """Run the audit as a process, and kill it at the end. Its output is appended to a file."""
    arguments = [
        "audit",
        str(run.file),
        "--dir",
        str(run.stack.directory),
        "--follow",
        "--state",
        str(folder),
        "--json",
    ]
    with (
        (folder / "out").open("ab") as out,
        subprocess.Popen([*command, *arguments, *more], stdout=out, stderr=out) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def printed(folder: Path) -> list[dict[str, Any]]:
    """Return the JSON lines that the audit has printed."""
    lines = (folder / "out").read_text().splitlines()
    return [json.loads(line) for line in lines if line.startswith("{") and line.endswith("}")]
