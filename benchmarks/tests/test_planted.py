"""Each fault that a benchmark plants changes exactly one file of the shipped code."""

from __future__ import annotations

import io
import zipfile
from pathlib import Path

import pytest

from benchmarks.planted import PLANTED, Planted, code
from surecount._util.places import PROJECT
from surecount.cli import templates

pytestmark = pytest.mark.release


@pytest.mark.parametrize("planted", [planted for planted in PLANTED.values() if planted], ids=lambda p: p.what)
def test_a_planted_fault_changes_one_file(planted: Planted, tmp_path: Path) -> None:
    file, _ = templates.write(tmp_path, "planted")
    shipped = code(planted, file)
    assert shipped is not None
    archive = zipfile.ZipFile(io.BytesIO(shipped))
    changed = [name for name in archive.namelist() if archive.read(name) != (PROJECT / name).read_bytes()]
    assert changed == [planted.file]
    compile(archive.read(planted.file), planted.file, "exec")
