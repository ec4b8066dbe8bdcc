"""Which Flink cluster a command uses."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cli.clusters import find_cluster, flink_url
from surecount.errors import SurecountError
from surecount.local.spec import StackSpec, save_stack


def test_the_option_comes_before_the_local_stack(tmp_path: Path) -> None:
    save_stack(tmp_path / "stack.json", StackSpec("id", 1, (1,), (2,)))
    assert flink_url(tmp_path, None) == "http://127.0.0.1:2"
    assert flink_url(tmp_path, "http://far:8081") == "http://far:8081"


def test_another_cluster_does_not_get_the_client_of_the_local_stack(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    save_stack(tmp_path / "stack.json", StackSpec("id", 1, (1,), (2,)))
    monkeypatch.delenv("FLINK_HOME", raising=False)
    with pytest.raises(SurecountError, match="FLINK_HOME"):
        find_cluster(tmp_path, "http://far:8081")
