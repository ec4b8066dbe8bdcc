"""When a chaos run has passed."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.operate.chaos.seen import Verdict, Violation
from tests.support.chaos_runs import BOOKS, RUN

LOST = Verdict((Violation("lost", "x"), Violation("rejected", "y")), 2, 900, 10, 88)

UNEVEN = replace(BOOKS, difference_count=1)


@pytest.mark.parametrize(
    ("change", "passed"),
    [
        ({}, True),
        ({"books": None}, False),
        ({"books": UNEVEN}, False),
        ({"verdict": LOST}, False),
    ],
)
def test_no_loss_passes(change: dict[str, Any], passed: bool) -> None:
    assert replace(RUN, **change).passed == passed
