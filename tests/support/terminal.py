"""Run commands in this process, and read what they show."""

from __future__ import annotations

from io import StringIO

from rich.console import RenderableType

from surecount.cli import console

WIDE = "a text that goes on " * 9


def printed(view: RenderableType, width: int = 80) -> list[str]:
    """The lines on a terminal without colours."""
    found = StringIO()
    console.SafeConsole(file=found, width=width).print(view)
    lines = found.getvalue().splitlines()
    assert max(map(len, lines)) <= width
    return lines
