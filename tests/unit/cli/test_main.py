"""The table of commands, what they import, and exit codes of interrupted ones."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from surecount.cli import main as cli
from tests.support.examples import full_suite_only

HEAVY = {"confluent_kafka", "numpy", "pyarrow", "requests"}
"""Libraries whose import takes longer than a short command."""

LIGHT = {
    "config": "import surecount.model.config",
    "main": "import surecount.cli.main",
    **{
        option: f"import surecount.cli.main; sys.argv = ['surecount', '{option}']; surecount.cli.main.main()"
        for option in ("--version", "--help")
    },
}


@pytest.fixture(autouse=True)
def _restore_signal_handlers() -> Iterator[None]:
    before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
@pytest.mark.parametrize("swallowed", [False, True])
def test_an_interrupted_command_exits_with_the_code_of_its_signal(
    monkeypatch: pytest.MonkeyPatch, number: signal.Signals, code: int, *, swallowed: bool
) -> None:
    def command(**_: object) -> None:
        try:
            os.kill(os.getpid(), number)
            signal.sigtimedwait([], 5)
        except KeyboardInterrupt:
            if swallowed:
                raise TypeError("expected configuration property name as type unicode string") from None
            raise

    monkeypatch.setattr(cli, "app", command)
    with pytest.raises(SystemExit) as ended:
        cli.main()
    assert ended.value.code == code


def test_a_full_disk_is_an_error_without_a_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    def command(**_: object) -> None:
        Path("/dev/full").write_text("a row")

    monkeypatch.setattr(cli, "app", command)
    with pytest.raises(SystemExit) as ended:
        cli.main()
    assert ended.value.code == 2


def test_an_error_without_an_interrupt_keeps_its_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    def command(**_: object) -> None:
        raise TypeError("a bug")

    monkeypatch.setattr(cli, "app", command)
    with pytest.raises(TypeError, match="a bug"):
        cli.main()


@pytest.mark.parametrize("name", cli.COMMANDS)
def test_the_table_has_the_first_line_of_a_commands_help(name: str) -> None:
    assert cli.load(name).help.partition("\n")[0] == cli.COMMANDS[name][1]


@full_suite_only
@pytest.mark.parametrize("program", LIGHT.values(), ids=LIGHT)
def test_the_command_line_starts_without_heavy_imports(program: str) -> None:
    at_exit = f"import atexit, sys; atexit.register(lambda: print({HEAVY} & sys.modules.keys(), file=sys.stderr))"
    done = subprocess.run([sys.executable, "-c", f"{at_exit}; {program}"], capture_output=True, text=True, check=True)
    assert done.stderr == "set()\n"


@full_suite_only
def test_commands_that_read_no_records_start_without_the_decoder() -> None:
    program = "import sys, surecount.cli.life, surecount.cli.status; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert "surecount.engine.decoding.decode" not in done.stdout.split()
