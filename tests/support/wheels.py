"""Tiny packages for tests of ``source.requirements``."""

from __future__ import annotations

import zipfile
from collections.abc import Sequence
from pathlib import Path


def install(site: Path, name: str, version: str, code: str = "", needs: Sequence[str] = ()) -> Path:
    """Write a package of one module into the folder ``site``, as pip would. Returns its wheel, beside that folder."""
    info = f"{name}-{version}.dist-info"
    headers = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}"]
    headers += [f"Requires-Dist: {need}" for need in needs]
    files = {
        f"{name}.py": code,
        f"{info}/METADATA": "\n".join(headers) + "\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/RECORD": "",
    }
    site.mkdir(exist_ok=True)
    wheel = site.parent / f"{name}-{version}-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, text in files.items():
            archive.writestr(path, text)
        archive.extractall(site)
    return wheel
