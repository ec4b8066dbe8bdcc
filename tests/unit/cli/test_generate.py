"""What `surecount generate` refuses."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.terminal import refusal


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--disorder 3", "--disorder: '3' is not a duration"),
        ("--skew far", "--skew: 'far' is not a duration"),
        ("--start today", "--start"),
        ("--late 2", "--late"),
    ],
)
def test_a_wrong_option_is_named_before_a_cluster_is_asked(options: str, message: str, shop: Path) -> None:
    assert message in refusal("generate", shop, "--events", 10, *options.split())
