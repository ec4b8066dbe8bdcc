"""Print rows of keys and numbers: as CSV for spreadsheets, or as a table that never cuts a number."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import batched, zip_longest

from rich.cells import cell_len, chop_cells

from surecount._util.foreign_text import visible
from surecount._util.spreadsheet import Cell, csv_cells, csv_line, plain
from surecount.cli.console import out

Rows = Iterable[Sequence[Cell]]

_ROWS_AT_ONCE = 1_000
_GAP = "  "
_NARROWEST = 24
"""Texts are folded down to this width, which a time with milliseconds has."""


def print_csv(heads: Sequence[str], rows: Rows, *, verbatim: bool = False) -> None:
    """Print CSV on standard output, as the rows come. On a terminal, control characters are escaped."""
    if sys.stdout.isatty():
        heads = [*map(visible, heads)]
        rows = ([visible(cell) if isinstance(cell, str) else cell for cell in row] for row in rows)
    sys.stdout.write(csv_line(heads, verbatim=verbatim))
    for some in batched(rows, _ROWS_AT_ONCE, strict=False):
        columns = [csv_cells(column, verbatim=verbatim) for column in zip(*some, strict=True)]
        sys.stdout.writelines(",".join(cells) + "\n" for cells in zip(*columns, strict=True))


def print_table(texts: Sequence[str], numbers: Sequence[str], rows: Rows) -> None:
    """Print :func:`table_lines` on standard output. Only a terminal limits the width."""
    for line in table_lines(texts, numbers, rows, out.width if out.is_terminal else None):
        sys.stdout.write(f"{line}\n")


def table_lines(texts: Sequence[str], numbers: Sequence[str], rows: Rows, width: int | None) -> Iterator[str]:
    """Lay out a table whose rows have the columns ``texts``, then ``numbers``. ``rows`` is read twice.

    To fit ``width``, long texts are folded. If that is not enough, each row becomes a block with a line for each
    column. A number may be given as a text with its digits.
    """
    heads, first = [visible(head) for head in (*texts, *numbers)], len(texts)

    def written() -> Iterator[list[str]]:
        return ([*map(_text, row[:first]), *map(_number, row[first:])] for row in rows)

    widths, has_rows = [*map(cell_len, heads)], False
    for cells in written():
        widths, has_rows = [*map(max, widths, map(cell_len, cells))], True
    if width is not None:
        room = width - sum(widths[first:]) - len(_GAP) * (len(heads) - 1)
        widths[:first] = _narrowed(widths[:first], room)
        if has_rows and sum(widths[:first]) > room:
            yield from _blocks(heads, written())
            return
    yield from _lines(heads, widths, first)
    yield "─" * min(sum(widths) + len(_GAP) * (len(heads) - 1), width or sys.maxsize)
    for cells in written():
        yield from _lines(cells, widths, first)


def _narrowed(widths: Sequence[int], room: int) -> list[int]:
    """Limit the widest columns, so that all fit the room if they can."""
    limit = max(_NARROWEST, min(room, max(widths, default=0)))
    while limit > _NARROWEST and sum(min(width, limit) for width in widths) > room:
        limit -= 1
    return [min(width, limit) for width in widths]


def _lines(cells: Sequence[str], widths: Sequence[int], first_number: int) -> Iterator[str]:
    folded = [
        chop_cells(cell, width) if cell_len(cell) > width else [cell] for cell, width in zip(cells, widths, strict=True)
    ]
    for parts in zip_longest(*folded, fillvalue=""):
        padded = [(part, " " * (width - cell_len(part))) for part, width in zip(parts, widths, strict=True)]
        aligned = (part + pad if at < first_number else pad + part for at, (part, pad) in enumerate(padded))
        yield _GAP.join(aligned).rstrip()


def _blocks(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    widest = max(map(cell_len, heads))
    for number, cells in enumerate(rows):
        if number:
            yield ""
        for head, cell in zip(heads, cells, strict=True):
            yield f"{head}{' ' * (widest - cell_len(head))}{_GAP}{cell}".rstrip()


def _text(value: Cell) -> str:
    """Write a key. Quotes tell the text "null" from null, and show an empty text and blanks at the ends."""
    if not isinstance(value, str):
        return "null" if value is None else plain(value)
    is_unclear = value in ("", "null") or value != value.strip(" ") or value.startswith('"')
    return f'"{visible(value)}"' if is_unclear else visible(value)


def _number(value: Cell) -> str:
    if value is None:
        return ""
    return f"{Decimal(value):,f}" if isinstance(value, str | Decimal) else f"{value:,}"
