"""A pipeline that is written in Python. Workers import this with a user's file, so it imports almost nothing."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any, Unpack

from surecount.settings import PipelineSettings


class Pipeline:
    """A pipeline, with the settings of a TOML file as keyword arguments.

    Each table of the file is a ``dict``, or a call that returns one, such as :class:`Source`. Durations and sizes are
    texts, such as ``"10 s"``. ``None`` leaves a setting out. The settings are validated when the pipeline is used, or
    by :func:`check`.

    ``decode`` and ``transform`` take a function, or ``"module:function"``. A function must have a name at the top level
    of a file, because workers import it from there.
    """

    def __init__(self, **settings: Unpack[PipelineSettings]) -> None:
        self.settings = settings
        caller = sys._getframe(1)
        self._globals: dict[str, Any] = caller.f_globals
        self._line = caller.f_lineno

    @property
    def file(self) -> Path:
        """The file that has made this pipeline. Relative paths in its settings are read as if it were a TOML file."""
        return Path(self._globals.get("__file__") or "pipeline.py")

    def __repr__(self) -> str:
        return f"<Pipeline {self.settings.get('name')}>"  # client properties may hold secrets
