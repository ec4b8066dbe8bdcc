"""A pipeline file for commands that must not reach any cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

_SHOP = """
name = "shop"
[kafka]
bootstrap_servers = "127.0.0.1:1"
[source]
topics = ["in"]
event_time = { field = "ts" }
[[aggregate]]
name = "a"
key = ["k"]
window = "1 min"
"""


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file ``shop.toml`` in a new working directory, which has no stack."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SURECOUNT_DIR", raising=False)
    file = Path("shop.toml")
    file.write_text(_SHOP)
    return file
