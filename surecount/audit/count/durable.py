"""Write a file in the folder of ``--state``, so that a crash leaves either the old or the new one."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import IO

import pyarrow as pa

from surecount._util.durable import replacing
from surecount.errors import SurecountError

_WRITING = pa.ipc.IpcWriteOptions(compression="zstd", use_threads=False)
_READING = pa.ipc.IpcReadOptions(use_threads=False)


def replace_file(path: Path, write: Callable[[IO[bytes]], object]) -> None:
    """Raises SurecountError."""
    try:
        with replacing(path) as file:
            write(file)
    except OSError as error:
        raise unusable(path, error) from error


def write_table(file: IO[bytes], table: pa.Table) -> None:
    """Write a table as a compressed Arrow stream."""
    with pa.ipc.new_stream(file, table.schema, options=_WRITING) as stream:
        stream.write_table(table)


def read_table(file: IO[bytes]) -> pa.Table:
    """Read the next Arrow stream."""
    return pa.ipc.open_stream(file, options=_READING).read_all()


def unusable(path: Path, error: OSError) -> SurecountError:
    """The error for a file that the system refuses."""
    return SurecountError(f"{path}: {error.strerror or error}", "choose a --state folder that you can write")
