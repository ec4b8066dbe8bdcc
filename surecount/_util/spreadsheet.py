"""Write CSV in which a spreadsheet finds no formula, and a text cannot leave its cell."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import cast

Cell = str | int | float | Decimal | bool | None

_FORMULA = re.compile(r"'*(\s*[=+\-@＝＋－＠]|[\t\r\n])")  # some spreadsheets take the wide forms, too
_NUMBER = re.compile(r"[+-]?[0-9]+(\.[0-9]+)?")
# In many countries, spreadsheets split at semicolons.
_NEEDS_QUOTES = re.compile(r'[",;\t\r\n]|^\s|\s$|^$')
_PLAIN_LINES = re.compile(r'(?:[0-9A-Za-z][^",;\t\r\n]*+(?<!\s)\n|-[0-9]++(?:\.[0-9]++)?\n)*+')
"""The usual texts, none of which changes, each with a line end."""


def csv_line(cells: Iterable[Cell], *, verbatim: bool = False) -> str:
    """Write a row with its line end. Null is an empty cell, and the empty text is ``""``.

    A text that would be a formula gets a ``'`` in front. So does such a text with apostrophes before it, so that
    different texts stay different. A plain number, such as ``-1.50``, is no formula. With ``verbatim``, no text
    changes, which is for programs.
    """
    return ",".join([_cell(cell, verbatim) for cell in cells]) + "\n"


def csv_cells(column: Sequence[Cell], *, verbatim: bool = False) -> Sequence[str]:
    """Write the cells of a column as :func:`csv_line` does, but faster."""
    types = {*map(type, column)}
    if types <= {int, float}:
        return [*map(repr, column)]
    if types != {str}:
        return [_cell(cell, verbatim) for cell in column]
    texts = cast("Sequence[str]", column)
    distinct = {*texts}
    lines = "\n".join(distinct) + "\n"
    if lines.count("\n") == len(distinct) and _PLAIN_LINES.fullmatch(lines):
        return texts
    written = {text: _cell(text, verbatim) for text in distinct}
    return [*map(written.__getitem__, texts)]


def _cell(value: Cell, verbatim: bool) -> str:
    if not isinstance(value, str):
        return "" if value is None else plain(value)
    if not verbatim and _FORMULA.match(value) and not _NUMBER.fullmatch(value):
        value = f"'{value}"
    return '"' + value.replace('"', '""') + '"' if _NEEDS_QUOTES.search(value) else value


def plain(value: float | Decimal | bool) -> str:
    """Write a number with all its digits, or a boolean as in JSON."""
    return format(value, "f") if isinstance(value, Decimal) else str(value).lower()
