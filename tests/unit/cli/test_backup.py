"""What `surecount recover` does before it needs a cluster."""

from __future__ import annotations

from pathlib import Path

from tests.support.backups import made
from tests.support.terminal import refusal


def test_a_relative_folder_that_is_no_backup_is_named(shop: Path) -> None:
    Path("empty").mkdir()
    assert refusal("recover", "empty", shop).startswith(f"file://{Path.cwd()}/empty: no backup.json")


def test_a_missing_pipeline_file_is_written_from_the_backup(shop: Path) -> None:
    made(Path.cwd())
    Path("backup/pipeline/shop.toml").write_text(shop.read_text())
    assert "there is no stack" in refusal("recover", "backup", "restored.toml")
    assert Path("restored.toml").read_text() == shop.read_text()
