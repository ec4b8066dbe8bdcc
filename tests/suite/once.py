"""Let one run of CI skip the tests that `make test` has passed in it, unless they have more examples now."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

PASSED_FILE = "SURECOUNT_PASSED_TESTS"
"""The environment variable that names a file for their ids. It is empty when a run begins."""
_HAS_EXAMPLES = re.compile(r"\bexamples\(|hypothesis|IS_FAST")


@dataclass(frozen=True)
class Passed:
    """A plugin that notes the tests that pass."""

    file: Path

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call" and report.passed:
            with self.file.open("a", encoding="utf-8") as passed:
                print(report.nodeid, file=passed)

    def others(self, items: Sequence[pytest.Item]) -> list[pytest.Item]:
        """The tests that have not run as they would now."""
        passed = {*self.file.read_text(encoding="utf-8").splitlines()}
        return [item for item in items if item.nodeid not in passed or _has_examples(item.path)]


@cache
def _has_examples(file: Path) -> bool:
    return _HAS_EXAMPLES.search(file.read_text(encoding="utf-8")) is not None
