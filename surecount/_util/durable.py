"""Write files so that a crash or a power cut leaves either the old content or the new one."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from surecount._util import private


@contextmanager
def replacing(
    path: Path,
    *,
    draft: Path | None = None,
    rename: Callable[[Path, Path], object] = Path.replace,
) -> Iterator[BinaryIO]:
    """Yield a private draft to write. Then sync it, rename it to ``path``, and sync the folder. Raises OSError.

    The draft is ``path`` with the ending ``.new``. If several processes write one path, each must name its own.
    """
    draft = draft or path.with_name(f"{path.name}.new")
    try:
        with open(draft, "wb", opener=private.opener) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        rename(draft, path)
    finally:
        draft.unlink(missing_ok=True)
    sync(path.parent)


def sync(path: Path) -> None:
    """Wait until the disk has a file's content, or the names in a folder. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
