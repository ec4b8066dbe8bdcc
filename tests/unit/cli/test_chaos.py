"""What `surecount chaos` refuses."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.terminal import refusal


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--minutes inf", "not a time"),
        ("--faults flood", "flood"),
        ("--faults kill-spool", "no spool without --spool"),
        ("--faults kill-ingest", "has no ingest job"),
    ],
)
def test_a_wrong_option_is_named_before_a_stack_is_started(options: str, message: str, shop: Path) -> None:
    assert message in refusal("chaos", shop, *options.split())
