"""A released name of :mod:`surecount.flink.code`."""

from __future__ import annotations

from pathlib import Path

from surecount import user_modules
from surecount.flink.code import _module


def beside(folder: Path, decode: str) -> dict[str, Path]:
    """The files of the module or package that holds a function, by relative path.

    Empty if it is not in ``folder``, the pipeline file's folder.
    """
    return user_modules.in_folder(folder, _module(decode).partition(".")[0])
