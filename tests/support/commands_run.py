"""Note the commands that tests run with success, in the simulation or in a story.

`.ci/run` ends with this module as a program. It exits with 1 if a command has not run.
"""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.support import job_starts, tally

_FILE = "commands"
_PROGRAMS = ("surecount", "surecount.cli.main")
_WITHOUT_EFFECT = {"--help", "-h", "--dry-run"}
_SERVICES = ("serve", "spool")
"""They end only by a signal."""


def note(arguments: Sequence[str], exit_code: int | None) -> None:
    """Keep the first two words after ``surecount``, if this is a run of CI and the command has done its work."""
    folder = tally.folder()
    if folder is None or not arguments or _WITHOUT_EFFECT & {*arguments}:
        return
    has_served = arguments[0] in _SERVICES and exit_code == 128 + signal.SIGTERM
    if exit_code == 0 or has_served:
        with (folder / _FILE).open("a", encoding="utf-8") as file:
            file.write(" ".join(arguments[:2]) + "\n")


@contextmanager
def noting_processes() -> Iterator[None]:
    """Note each command that the block runs as a process."""
    start, started = subprocess.Popen.__init__, []

    def start_and_keep(process: subprocess.Popen[Any], *arguments: Any, **options: Any) -> None:
        start(process, *arguments, **options)
        if _arguments_of(process):
            started.append(process)

    with patch.object(subprocess.Popen, "__init__", start_and_keep):
        yield
    for process in started:
        note(_arguments_of(process), process.returncode)


def _arguments_of(process: subprocess.Popen[Any]) -> list[str]:
    """The words after ``surecount``. There are none if the process is another program."""
    words = str(process.args).split() if isinstance(process.args, str | Path) else [*map(str, process.args)]
    for at, word in enumerate(words):
        is_program = at == 0 or words[at - 1] == "-m"
        if is_program and Path(word).name in _PROGRAMS:
            return words[at + 1 :]
    return []


def noted(folder: Path) -> set[str]:
    """The lines that :func:`note` has written."""
    return {*(folder / _FILE).read_text(encoding="utf-8").splitlines()}


def not_run(lines: Collection[str]) -> list[str]:
    """The commands, also those of groups such as ``spool drain``, that are in none of the noted lines."""
    from surecount.cli import main  # to load all commands takes seconds

    missing = []
    for name in main.COMMANDS:
        following = {line.partition(" ")[2] for line in lines if line.partition(" ")[0] == name}
        members = [*getattr(main.load(name), "commands", ())]
        if not members and not following:
            missing.append(name)
        if members and following - {*members}:
            following.add(members[0])  # a group without a member's name runs its first one
        missing += [f"{name} {member}" for member in members if member not in following]
    return missing


def main() -> None:
    folder = tally.folder()
    assert folder, f"{tally.VARIABLE} names no folder"
    if missing := not_run(noted(folder)):
        sys.exit(f"no test has run these commands with success, in the simulation or in a story: {', '.join(missing)}")
    starts = job_starts.count(folder)
    if not starts:
        sys.exit("tests/support/job_starts.py no longer sees the starts of jobs")
    print(f"each command has run, and the tests have started {starts} jobs; the limit is {job_starts.BUDGET}")


if __name__ == "__main__":
    main()
