"""Shells complete commands, options and their values."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.examples import full_suite_only

BIN = Path(sys.executable).parent

# Prints what Tab would offer after the words, each on a line.
_PRESS_TAB = """
source ~/.bashrc
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1))
function=$(complete -p surecount | sed 's/.*-F \\([^ ]*\\).*/\\1/')
"$function" surecount
printf '%s\\n' "${COMPREPLY[@]}"
"""

CASES = [
    ("re", {"rejects", "remove", "rescale", "recover", "recount", "rebuild"}),
    ("audit shop.toml --b", {"--bounded"}),
    ("rejects list shop.toml --reason mi", {"missing_field", "mistyped_field"}),
]


def run(folder: Path, *command: str, **more: str) -> str:
    """Run a command, with the folder as home and surecount on the path."""
    environment = {**os.environ, "HOME": str(folder), "PATH": f"{BIN}:{os.environ['PATH']}", **more}
    done = subprocess.run(command, env=environment, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A home in which `surecount --install-completion` has run, in bash."""
    folder = tmp_path_factory.mktemp("home")
    run(folder, "bash", "-c", "surecount --install-completion; exit $?")
    return folder


@full_suite_only
@pytest.mark.skipif(not shutil.which("bash"), reason="bash is not installed")
@pytest.mark.parametrize(("typed", "expected"), CASES, ids=[typed for typed, _ in CASES])
def test_bash_completes(home: Path, typed: str, expected: set[str]) -> None:
    assert {*run(home, "bash", "-c", _PRESS_TAB, "bash", "surecount", *typed.split(" ")).split()} == expected


@full_suite_only
def test_zsh_gets_commands_with_their_help(tmp_path: Path) -> None:
    """Run surecount as zsh's completion script does."""
    variables = {"_SURECOUNT_COMPLETE": "complete_zsh", "_TYPER_COMPLETE_ARGS": "surecount rej"}
    assert run(tmp_path, str(BIN / "surecount"), **variables).strip().startswith('_arguments \'*: :(("rejects":"List,')
