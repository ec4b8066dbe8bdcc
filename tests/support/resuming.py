"""A plugin of pytest. ``--resume=FILE`` notes the tests that pass, and leaves out those of an earlier run.

Tests of one module may build on each other, so a module is left out only if all its chosen tests have passed.
"""

from __future__ import annotations

from pathlib import Path

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--resume", type=Path, metavar="FILE", help="leave out what has passed in a run with this file")


def pytest_configure(config: pytest.Config) -> None:
    if file := config.getoption("--resume"):
        config.pluginmanager.register(Resuming(file))


class Resuming:
    """It writes each note at once, so a killed run loses only the module that it was in."""

    def __init__(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
        self._file = file
        self._called: set[str] = set()
        self._left_out = 0

    @pytest.hookimpl(trylast=True)  # after the markers have chosen
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        passed = {*self._file.read_text(encoding="utf-8").splitlines()}
        unfinished = {item.path for item in items if item.nodeid not in passed}
        left_out = [item for item in items if item.path not in unfinished]
        items[:] = [item for item in items if item.path in unfinished]
        self._left_out = len(left_out)
        config.hook.pytest_deselected(items=left_out)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call" and report.passed:
            self._called.add(report.nodeid)
        # Fixtures check things, too, so a test has passed only after its teardown.
        if report.when == "teardown" and report.passed and report.nodeid in self._called:
            with self._file.open("a", encoding="utf-8") as file:
                file.write(f"{report.nodeid}\n")

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._left_out and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._left_out:
            terminalreporter.line(f"{self._left_out} tests have passed before; delete {self._file} to repeat them")
