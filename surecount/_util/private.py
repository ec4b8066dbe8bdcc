"""Make surecount's own files and folders for their owner only, whatever the umask is.

The umask would be shorter to set, but it belongs to the program that uses ``Client``. It also still decides about the
files that a user asks for by name, such as an export. What exists keeps its mode: its owner may have chosen that.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

FILE_MODE = 0o600
FOLDER_MODE = 0o700


def opener(path: str | os.PathLike[str], flags: int) -> int:
    """The ``opener`` for :func:`open`, for a file that may be new."""
    return os.open(path, flags, FILE_MODE)


def make_file(path: Path) -> None:
    """Make an empty file for another library to fill, unless it exists. Raises OSError."""
    # An existing file is not opened: to close it would release SQLite's locks of this process.
    with suppress(FileExistsError):
        os.close(opener(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def make_folder(path: Path) -> None:
    """Make a folder, unless it exists. Missing parents get the usual mode, since others may share them.

    Raises OSError.
    """
    path.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
