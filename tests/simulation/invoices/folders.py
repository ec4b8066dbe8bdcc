"""Keep files in memory, and write them again."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple


class Kept(NamedTuple):
    """A file, or without ``content`` a folder."""

    content: bytes | None
    modified_ns: int


Files = dict[Path, Kept]


def read_files(paths: Iterable[Path]) -> Files:
    """These files and folders, and all below them. A folder comes before its content."""
    files: Files = {}
    for path in filter(Path.exists, paths):
        is_folder = path.is_dir()
        files[path] = Kept(None if is_folder else path.read_bytes(), path.stat().st_mtime_ns)
        if is_folder:
            files |= read_files(path.iterdir())
    return files


def write_files(files: Files) -> None:
    for path, (content, modified_ns) in files.items():
        if content is None:
            path.mkdir(parents=True, exist_ok=True)
        else:
            path.write_bytes(content)
            os.utime(path, ns=(modified_ns, modified_ns))
