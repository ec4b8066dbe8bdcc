"""Keep the lines that a file is converted to, so that checking and sending it take one conversion."""

from __future__ import annotations

import io
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import BinaryIO

from surecount.feed.send.lines import batches_of

_BLOCK = 256 << 10
_MOST_BYTES = 4 << 30
"""The temporary folder may be in memory."""
_SHARE_OF_ROOM = 0.25


def _lines_of(text: bytes) -> list[bytes]:
    return io.BytesIO(text).readlines()


class ConvertedCopy:
    """The lines of ``convert`` in a temporary file without a name. ``size`` is theirs, in bytes.

    The lines of a Parquet file may be fifty times its size. Those that would crowd the temporary folder are not kept,
    and each pass converts the file again.
    """

    def __init__(self, convert: Callable[[], Iterator[bytes]]) -> None:
        self._convert = convert
        self._file: BinaryIO | None = None
        self._room = 0.0
        self.size = 0
        with suppress(OSError):
            self._room = min(_MOST_BYTES, _SHARE_OF_ROOM * shutil.disk_usage(tempfile.gettempdir()).free)
            self._file = tempfile.TemporaryFile()  # noqa: SIM115 - closed by close()

    def first_pass(self) -> Iterator[list[bytes]]:
        """Convert the file, and yield its lines in lists. Read all of them before any other pass."""
        for text in self._convert():
            self._keep(text)
            yield _lines_of(text)

    def _keep(self, text: bytes) -> None:
        self.size += len(text)
        if self.size > self._room:
            self.close()
        if self._file is None:
            return
        try:
            self._file.write(text)
            self._file.flush()
        except OSError:
            self.close()

    def batches(self) -> Iterator[list[bytes]]:
        """Yield all lines again. Several passes may be under way at once."""
        if self._file is None:
            return map(_lines_of, self._convert())
        fd = self._file.fileno()
        return batches_of((os.pread(fd, _BLOCK, start) for start in range(0, self.size, _BLOCK)), self.size)

    def close(self) -> None:
        """Delete the copy."""
        file, self._file = self._file, None
        if file is not None:
            with suppress(OSError):  # what a full disk has not taken
                file.close()
