"""How much of a test runs: least in `make test`, more in CI, and all in the release suite."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable, Sequence

import pytest

from tests.support.environment import FEW_EXAMPLES

IS_FAST = bool(os.environ.get(FEW_EXAMPLES))
HAS_SEED = "SURECOUNT_SEED" in os.environ

full_suite_only = pytest.mark.skipif(IS_FAST, reason="takes seconds or starts a server; `.ci/run` runs it")
"""Skips a test in `make test`."""


def examples(number: int) -> int:
    """Return a twentieth of ``number`` in `make test`, all of it in a run with a seed, and otherwise a fifth."""
    if IS_FAST:
        return max(1, number // 20)
    return number if HAS_SEED else max(1, number // 5)


def few_cases[Test](number: int) -> Callable[[Test], Test]:
    """Let `make test` run only so many cases of a parametrized test. CI runs all."""
    return _limit("few_cases", number)


def cases_in_ci[Test](number: int) -> Callable[[Test], Test]:
    """Let CI run only so many cases of a parametrized test. The others get the marker ``release``."""
    return _limit("cases_in_ci", number)


def _limit[Test](name: str, number: int) -> Callable[[Test], Test]:
    def limited(test: Test) -> Test:
        setattr(test, name, number)
        return test

    return limited


def beyond(limit: Callable[..., object], items: Sequence[pytest.Function]) -> set[pytest.Function]:
    """The cases that :func:`few_cases` or :func:`cases_in_ci` leaves out. Those that stay are evenly spread."""
    cases_of = defaultdict(list)
    for item in items:
        if hasattr(item.function, limit.__name__):
            cases_of[item.function].append(item)
    left_out = set()
    for function, cases in cases_of.items():
        number = getattr(function, limit.__name__)
        left_out |= {*cases} - {cases[at * len(cases) // number] for at in range(number)}
    return left_out
