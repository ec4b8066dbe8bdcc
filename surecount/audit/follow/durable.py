"""Write a file in the folder of ``--state``, so that a crash leaves either the old or the new one."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import IO

from surecount.errors import SurecountError


def replace_file(path: Path, write: Callable[[IO[bytes]], object]) -> int:
    """Returns the size of the new file. Raises SurecountError."""
    new = path.with_name(f"{path.name}.new")
    try:
        with new.open("wb") as file:
            write(file)
            file.flush()
            os.fsync(file.fileno())
            size = file.tell()
        new.replace(path)
        sync_folder(path.parent)
    except OSError as error:
        raise unusable(path, error) from error
    return size


def sync_folder(path: Path) -> None:
    """Make the names in a folder durable. Raises OSError."""
    folder = os.open(path, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def unusable(path: Path, error: OSError) -> SurecountError:
    """The error for a file that the system refuses."""
    return SurecountError(f"{path}: {error.strerror or error}", "choose a --state folder that you can write")
