"""A file is replaced in one step, and only by content that the disk has."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from surecount._util.durable import replacing


def test_the_draft_is_synced_before_the_rename_and_the_folder_after(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, seen = tmp_path / "state", []
    path.write_bytes(b"old")
    monkeypatch.setattr(
        os, "fsync", lambda _: seen.append({file.name: file.read_bytes() for file in tmp_path.iterdir()})
    )
    with replacing(path) as file:
        file.write(b"new")
    assert seen == [{"state": b"old", "state.new": b"new"}, {"state": b"new"}]


def test_a_failed_write_leaves_only_the_old_file(tmp_path: Path) -> None:
    path = tmp_path / "state"
    path.write_bytes(b"old")
    with pytest.raises(TypeError), replacing(path) as file:
        file.writelines([b"half", None])  # type: ignore[list-item]
    assert {file.name: file.read_bytes() for file in tmp_path.iterdir()} == {"state": b"old"}
