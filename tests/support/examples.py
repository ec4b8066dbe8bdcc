"""Shorten `make test-fast`: fewer examples in property tests, and no tests that take seconds or start servers."""

from __future__ import annotations

import os

import pytest

IS_FAST = bool(os.environ.get("SURECOUNT_FAST_TESTS"))

full_suite_only = pytest.mark.skipif(IS_FAST, reason="takes seconds or starts a server; `make test` runs it")
"""Skips a test in `make test-fast`."""


def examples(number: int) -> int:
    """Return ``number``, or a twentieth of it in `make test-fast`."""
    return max(1, number // 20) if IS_FAST else number
