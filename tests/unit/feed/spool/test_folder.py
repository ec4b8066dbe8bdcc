"""Files of a spool's folder."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from surecount.errors import SurecountError
from surecount.feed.spool import folder as module
from surecount.feed.spool.folder import Folder, read_json, write_json


def test_a_file_is_replaced_in_one_step(tmp_path: Path) -> None:
    file = tmp_path / "position.json"
    assert read_json(file) is None
    write_json(file, {"a": 1})
    (tmp_path / "position.json.new").write_bytes(b"{half")
    assert read_json(file) == {"a": 1}
    write_json(file, {"a": 2})
    assert read_json(file) == {"a": 2}


def test_events_are_for_this_user_only(tmp_path: Path) -> None:
    Folder(tmp_path / "spool").create()
    for folder in ("spool", "spool/segments"):
        assert stat.S_IMODE((tmp_path / folder).stat().st_mode) == 0o700


def test_the_disk_has_the_names_of_new_folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[Path] = []
    monkeypatch.setattr(module, "sync", synced.append)
    for _ in range(2):
        Folder(tmp_path / "new" / "spool").create()
    assert synced == [tmp_path / "new", tmp_path]


def test_a_folder_that_cannot_be_made_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(SurecountError, match="file/spool: Not a directory"):
        Folder(tmp_path / "file" / "spool").create()


def test_digests_are_deleted_when_newer_ones_suffice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "KEPT", 5)
    folder = Folder(tmp_path)
    folder.create()
    folder.segment(0).touch()
    for first in range(8):
        folder.save_keys(first, b"k" * 16 * (first % 4))
    assert folder.keys_files() == [0, 6, 7], "0 has a segment, 4 is empty, and the others are old"
