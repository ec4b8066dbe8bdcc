"""What `surecount monitor` writes and refuses without a cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cli.monitor import _seconds
from surecount.errors import SurecountError
from tests.support.terminal import refusal


def test_two_files_of_one_pipeline_are_refused_since_their_metrics_would_be_the_same(shop: Path) -> None:
    Path("copy.toml").write_text(shop.read_text())
    assert "both describe pipeline 'shop'" in refusal("monitor", shop, "copy.toml", "--write", "rules")
    assert not Path("rules").exists()


@pytest.mark.parametrize(("every", "message"), [("15", "not a duration"), ("999 ms", "too short")])
def test_a_wrong_interval_is_named(every: str, message: str) -> None:
    with pytest.raises(SurecountError, match=f"--every.*{message}"):
        _seconds(every)
