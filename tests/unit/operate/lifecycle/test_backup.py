"""A backup cannot write files outside its folders, and copies of it are complete."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.operate.lifecycle.backup import load
from tests.support.backups import CONTENT, made
from tests.support.examples import full_suite_only


@pytest.mark.parametrize(
    "name", ["../evil.txt", "udfs/../../evil.txt", "/tmp/evil.txt", "..", "", "a\\..\\evil.txt", "evil\0.txt"]
)
def test_a_file_outside_the_folder_is_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(SurecountError, match="outside the backup's folder"):
        load(made(tmp_path, files=["shop.toml", name]))


@pytest.mark.parametrize("name", ["../elsewhere", "/tmp", "savepoint-aaaaaa-../x", "", "."])
def test_a_savepoint_outside_the_folder_is_refused(tmp_path: Path, name: str) -> None:
    job = {**CONTENT["jobs"]["aggregate"], "savepoint": name}
    with pytest.raises(SurecountError, match="outside the backup's folder"):
        load(made(tmp_path, jobs={"aggregate": job}))


def test_copies_of_a_backup_are_complete_and_only_their_owner_can_read_them(tmp_path: Path) -> None:
    folder = made(tmp_path)
    folder.folder("savepoint-1").write("_metadata", b"12")
    (tmp_path / "backup" / "savepoint-1" / "_metadata").chmod(0o644)
    folder.copy(Folder(f"file://{tmp_path}/copy"), private=True)
    copied = [path for path in (tmp_path / "copy").rglob("*") if path.is_file()]
    assert sorted(str(path.relative_to(tmp_path / "copy")) for path in copied) == [
        "backup.json", "pipeline/shop.toml", "pipeline/udfs/shop.py", "savepoint-1/_metadata",
    ]  # fmt: skip
    assert {path.stat().st_mode & 0o777 for path in copied} == {0o600}
    assert {path.stat().st_mode & 0o777 for path in (tmp_path / "backup").glob("*.json")} == {0o600}
    folder.copy(Folder(f"file://{tmp_path}/copy"), private=True)  # a second copy is no error


@full_suite_only
def test_a_copy_that_fails_leaves_no_incomplete_file(tmp_path: Path) -> None:
    """A limit on the size of files stands in for a full disk. Half of the file fits."""
    folder = made(tmp_path)
    folder.write("state", b"x" * 100_000)
    program = (
        "import resource, signal, sys; from surecount.cluster.flink.storage import Folder\n"
        "signal.signal(signal.SIGXFSZ, signal.SIG_IGN)\n"
        "resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, 50_000))\n"
        f"Folder('file://{tmp_path}/backup').copy(Folder('file://{tmp_path}/copy'))"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert "cannot be reached" in done.stderr
    left = {path.name for path in (tmp_path / "copy").rglob("*") if path.is_file()}
    assert left <= {"backup.json", "shop.toml", "shop.py"}
