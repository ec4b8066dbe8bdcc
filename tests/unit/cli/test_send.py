"""What `surecount send` refuses."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.terminal import refusal


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("- --give-up-after never", "--give-up-after: 'never' is not a duration"),
        ("- --pathway west", "west"),
        ("- --topic other", "other"),
        ("missing.jsonl", "missing.jsonl"),
    ],
)
def test_a_wrong_option_is_named_before_a_cluster_is_asked(options: str, message: str, shop: Path) -> None:
    assert message in refusal("send", shop, *options.split())
