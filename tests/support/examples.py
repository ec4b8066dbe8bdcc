"""Shorten `make test`: fewer examples in property tests, and no tests that take seconds or start servers."""

from __future__ import annotations

import os

import pytest

from tests.support.environment import FEW_EXAMPLES

IS_FAST = bool(os.environ.get(FEW_EXAMPLES))

full_suite_only = pytest.mark.skipif(IS_FAST, reason="takes seconds or starts a server; `make test-all` runs it")
"""Skips a test in `make test`."""


def examples(number: int) -> int:
    """Return ``number``, or a twentieth of it in `make test`."""
    return max(1, number // 20) if IS_FAST else number
