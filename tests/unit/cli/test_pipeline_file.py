"""`surecount new` writes files that `surecount check` accepts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.terminal import invoke, refusal


def test_a_new_pipeline_passes_the_check_that_is_suggested(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    suggested = invoke("new", "orders", "--folder", "new").rpartition("next: surecount ")[2]
    assert json.loads(invoke(*suggested.split(), "--json"))["warnings"] == []
    assert "aggregate" in json.loads(Path("new/pipeline.schema.json").read_text())["properties"]


def test_a_name_that_is_a_path_writes_nothing(tmp_path: Path) -> None:
    assert "../orders" in refusal("new", "../orders", "--folder", tmp_path / "new")
    assert [*tmp_path.iterdir()] == []


def test_a_check_needs_a_file() -> None:
    assert "no pipeline file given" in refusal("check")
