"""Shipped code has its bytecode, whatever times its files get. The run ledger keeps only the sources."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import zipfile

from surecount.cluster.flink import code
from tests.support.projects import package

PROGRAM = """
from importlib.machinery import SourceFileLoader
compiled, real = [], SourceFileLoader.source_to_code
SourceFileLoader.source_to_code = lambda self, data, path: compiled.append(path) or real(self, data, path)
import surecount.errors, surecount._util.clock
print(*compiled)
"""


def test_a_worker_compiles_only_what_has_changed(tmp_path):
    package(tmp_path / "client", tmp_path / "shop.toml", None)
    worker = shutil.copytree(tmp_path / "client", tmp_path / "worker")
    for file in worker.rglob("*.py"):
        os.utime(file, (1e9, 1e9))
    changed = worker / "surecount/_util/clock.py"
    changed.write_text(changed.read_text() + "\n")
    done = subprocess.run([sys.executable, "-c", PROGRAM], cwd=worker, capture_output=True, text=True, check=True)
    assert [path for path in done.stdout.split() if "surecount" in path] == [str(changed)]
    assert not [name for name in zipfile.ZipFile(io.BytesIO(code.zip_code(worker))).namelist() if ".pyc" in name]
