"""The manual is the story of a bill. Its commands print what it shows, on the stack that its own `up` starts."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.local.ports import pick
from surecount.cluster.local.stack import Stack
from tests.support.pages import BLOCK, DOCS, Done, check, commands_of, environment_of, matches, run_typed

_CHAPTERS = re.findall(r'"(manual/.+\.md)" }', (PROJECT / "zensical.toml").read_text(encoding="utf-8"))
MANUAL = "".join((DOCS / chapter).read_text(encoding="utf-8") for chapter in _CHAPTERS)

_UP, _DOWN = "surecount up", "surecount down --purge"
_PORTS = "--kafka-port 0 --flink-port 0"
_SERVERS = {
    "surecount serve": "--listen 127.0.0.1:8080 --metrics 127.0.0.1:9464",
    "surecount spool": "--listen 127.0.0.1:9880",
}
"""Commands that run in a terminal of their own, with their default addresses."""
_QUESTION = re.compile(r"surecount (query|rejects list|doctor) |(echo .* \| )?curl (?!.*--data)")
"""Commands that change nothing, and that a reader repeats until the numbers have arrived."""
_ANSWER_S = 180


@dataclass(frozen=True)
class Shared:
    """The stack. It starts first, since the files need its port, and ends also after a failure."""

    stack: Stack
    up: Done
    expected_of_down: list[list[str]] = field(default_factory=list)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shared]:
    folder = tmp_path_factory.mktemp("tutorials")
    stack = Stack(folder / ".surecount")
    try:
        started = Shared(stack, run_typed(f"{_UP} {_PORTS}", folder, stack))
        assert started.up.returncode == 0, started.up.stdout
        yield started
    finally:
        down = run_typed(_DOWN, folder, stack)
    for expected in started.expected_of_down:
        check(down, expected)


class Reader:
    """Types commands in one folder, with free ports in place of the default ones."""

    def __init__(self, folder: Path, shared: Shared) -> None:
        self._folder, self._shared = folder, shared
        self._stack = Stack(folder / ".surecount")  # before its `up`, a reader has no stack
        self._terminals = {server: ExitStack() for server in _SERVERS}
        defaults = re.findall(r"127\S+", " ".join(_SERVERS.values()))
        self._addresses = {address: f"127.0.0.1:{pick(set())}" for address in defaults}
        self._addresses["localhost:9092"] = shared.stack.bootstrap_servers

    def with_ports(self, text: str) -> str:
        for default, address in self._addresses.items():
            text = text.replace(default, address)
        return text

    def type(self, command: str, expected: list[str]) -> None:
        if command == _UP:
            self._stack = self._shared.stack
            check(self._shared.up, expected)
        elif command == _DOWN:
            self._shared.expected_of_down.append(expected)
        elif server := next(filter(command.startswith, _SERVERS), None):
            self._serve(self._terminals[server], f"{command} {self.with_ports(_SERVERS[server])}", expected)
        elif _QUESTION.match(command):
            _wait_for(lambda: run_typed(command, self._folder, self._stack), expected)
        else:
            check(run_typed(command, self._folder, self._stack), expected)
        if command.startswith("surecount new "):  # a draft names the default port
            draft = self._folder / f"{command.split()[2]}.toml"
            draft.write_text(self.with_ports(draft.read_text(encoding="utf-8")), encoding="utf-8")

    def close(self) -> None:
        for terminal in self._terminals.values():
            terminal.close()

    def _serve(self, terminal: ExitStack, command: str, expected: list[str]) -> None:
        """Start a server in place of the one that runs in its terminal."""
        terminal.close()
        words = command.split()
        log = self._folder / f"{words[1]}.log"
        with log.open("w") as output:
            server = subprocess.Popen(
                words, cwd=self._folder, env=environment_of(self._stack), stdout=output, stderr=output
            )
        terminal.enter_context(server)
        terminal.callback(server.terminate)
        _wait_for(lambda: Done(command, server.poll() or 0, log.read_text(encoding="utf-8")), expected)


@pytest.mark.timeout(1800)
def test_the_manual_prints_what_it_shows(shared: Shared, tmp_path: Path) -> None:
    typed = []
    with closing(Reader(tmp_path, shared)) as reader:
        for language, title, text in BLOCK.findall(reader.with_ports(MANUAL)):
            if title:
                (tmp_path / title).parent.mkdir(parents=True, exist_ok=True)
                (tmp_path / title).write_text(text, encoding="utf-8")
            for command, expected in commands_of(text) if language == "console" else ():
                reader.type(command, expected)
                typed.append(command)
    assert _UP in typed and typed.index(_DOWN) == len(typed) - 1


def _wait_for(ask: Callable[[], Done], expected: list[str]) -> None:
    wait_until(lambda: matches(ask(), expected), _ANSWER_S, "\n".join(expected), poll_s=2, seen=ask)
