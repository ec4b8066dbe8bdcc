"""What `surecount upgrade` refuses."""

from __future__ import annotations

from pathlib import Path

from tests.support.terminal import refusal


def test_a_wrong_time_limit_is_named_before_a_cluster_is_asked(shop: Path) -> None:
    assert refusal("upgrade", shop, "--within", "120").startswith("--within: '120' is not a duration")
