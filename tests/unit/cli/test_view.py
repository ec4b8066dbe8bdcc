"""What `surecount view` refuses."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.examples import full_suite_only
from tests.support.terminal import refusal


@full_suite_only
@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--listen 8080", "not an address"),
        ("--rebuild --accept all", "--accept all: no such code"),
    ],
)
def test_a_wrong_option_is_named_before_a_database_is_filled(options: str, message: str, shop: Path) -> None:
    assert message in refusal("view", shop, *options.split())
