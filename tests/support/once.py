"""A plugin with which CI does not repeat a test that `make test` has run in the same way."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.examples import IS_FAST


class Once:
    """In `make test`, it notes the tests that pass in ``folder``. Any later run leaves those out."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / "passed"
        self._file.touch()

    def pytest_collection_modifyitems(self, items: list[pytest.Function]) -> None:
        if not IS_FAST:
            passed = {*self._file.read_text(encoding="utf-8").splitlines()}
            items[:] = [item for item in items if item.nodeid not in passed or _has_examples(item)]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if IS_FAST and report.when == "call" and report.passed:
            with self._file.open("a", encoding="utf-8") as file:
                file.write(f"{report.nodeid}\n")


def _has_examples(item: pytest.Function) -> bool:
    """Such a test has had fewer examples than it gets now."""
    return hasattr(item.module, "examples") or hasattr(item.function, "hypothesis")
