"""Convert the rows of a CSV or TSV file to JSON objects of strings."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice, zip_longest
from shlex import quote
from typing import NamedTuple

import orjson

from surecount.send import formatted_numbers
from surecount.send.reading import LONGEST, Reading, UnreadableError, repeated, too_long
from surecount.send.table_layout import BARE_NULLS, DELIMITERS, Layout, are_alike, names_of

# Digits with three dots and no comma may be an IP address.
COMMA_NUMBER = re.compile(
    r"[-+]?(\d+,\d+([eE][-+]?\d+)?|[1-9]\d{0,2}(([. \xa0\u202f]\d{3})+,\d+|(\.\d{3}){1,2}|([\xa0\u202f]\d{3})+))"
)
"""A number as ``--decimal-comma`` reads it: 1,5 or 1.234,5 or 1.234."""
_TOTAL = re.compile(r"(?i)(grand )?(totals?|sum|summe|gesamt):?")
_NUMBER = re.compile(r"[-+]?[\d.,]+")
_DIGITS = r"""[\s"(+\-−$€£.]{0,8}\d"""
_NO_NAME = re.compile(
    r"(?i)\W*|#?n/?a|na[nt]|null|none|nil|\\N|#.*[!?]|(unknown|undefined|missing|invalid|bad|not)\b.*"
)
_RECENT_ROWS = 50
_MOST_WARNINGS = 5
_Cells = dict[str, str | None]
_TO_POINT = str.maketrans(",", ".", ". \xa0\u202f")


def split(texts: Iterable[str]) -> Iterator[str]:
    """Split blocks of text into lines, each with its LF, CRLF or CR. Raises UnreadableError if one is too long."""
    begun, count = "", 0
    for text in texts:
        if "\n" in text or "\r" in text:
            *whole, begun = io.StringIO(begun + text, newline="").readlines()
            count += len(whole)
            yield from whole
        else:
            begun += text
        if len(begun) > LONGEST:
            raise too_long(f"line {count + 1:,}")
    yield from io.StringIO(begun, newline="")


def lines(
    texts: Iterable[str],
    layout: Layout,
    reading: Reading,
    tally: Counter[str] | None = None,
    warnings: list[str] | None = None,
) -> Iterator[bytes]:
    """Yield each row as a line of JSON, and a blank line for an empty row or a further header.

    ``tally`` gets the number of lines of each kind: record, header, title and blank. ``warnings`` gets the doubts
    about these kinds. Raises UnreadableError for a row that does not fit the header, and for a last row of totals.
    """
    tally = Counter() if tally is None else tally
    tally.clear()
    warnings = [] if warnings is None else warnings
    warnings[:] = filter(None, [layout.warning])
    header = layout.skipped - layout.title if not reading.columns else 0
    tally.update(record=0, header=header, title=layout.skipped - header, blank=0)
    names, known, width, nulls = list(layout.names), {*layout.names}, len(layout.names), {"", *reading.nulls}
    special = _SpecialColumns(reading) if reading.numbers or reading.comma_numbers or reading.join else None
    before: list[str] = []
    last: list[str] = []
    last_number = 0
    other_tables = _OtherTables(layout.delimiter, nulls, warnings)
    for number, written, cells in _rows(texts, layout):
        kind = "blank" if not "".join(cells).strip() else "header" if _is_header(cells, names) else "record"
        may_be_header = kind == "record" and not known.isdisjoint(cells) and {*reading.nulls} & {*cells} <= known | {""}
        if may_be_header and are_alike(known, names_of(cells)):
            kind, layout = "header", _with_header(layout, number, cells)
            names, known, width = list(layout.names), {*layout.names}, len(layout.names)
        tally[kind] += len(written)
        other_tables.check(kind, number, written[0], cells, names)
        if kind != "record":
            if kind == "header":
                _refuse_totals(last_number, last, before, layout)
            yield b"\n"
            continue
        if (len(cells) < width and not reading.short_rows) or (len(cells) > width and "".join(cells[width:]).strip()):
            raise _uneven(number, cells, layout)
        before, last, last_number = last, cells, number
        values = [None if cell in nulls else cell for cell in cells]
        if layout.quotes_texts and not BARE_NULLS.isdisjoint(cells):
            as_written = layout.written_cells("".join(written))
            values = [None if cell in BARE_NULLS else value for cell, value in zip(as_written, values, strict=True)]
        values += [None] * (width - len(values))
        row = as_read = dict(zip(names, values, strict=False))
        if reading.decimal_comma:
            row = {name: _with_point(cell) for name, cell in row.items()}
        if special is not None:
            row = special.added(row, as_read, number)
        yield orjson.dumps(row, option=orjson.OPT_APPEND_NEWLINE)
    _refuse_totals(last_number, last, before, layout)
    if special is not None and last and special.unseen:
        raise UnreadableError(f"it has no column {min(special.unseen)!r}", f"its columns: {', '.join(names[:40])}")


def _with_point(cell: str | None) -> str | None:
    return cell.translate(_TO_POINT) if cell and COMMA_NUMBER.fullmatch(cell) else cell


class _SuspectRow(NamedTuple):
    """A row that has ``names`` in the place of values."""

    number: int
    line: str
    names: list[str]
    is_refused: bool


class _OtherTables:
    """Notices the header of another table: new names where the rows around it have numbers or dates.

    It is refused if it is set apart, or if it has several such names. Otherwise it may as well be a bad record, and
    gets a warning. A row that no values follow is a bad record.
    """

    def __init__(self, delimiter: str, nulls: set[str], warnings: list[str]) -> None:
        self._begins_with_value, self._has_later_value = (
            re.compile(_DIGITS).match,
            re.compile(re.escape(delimiter) + _DIGITS).search,
        )
        self._nulls, self._warnings = nulls - {""}, warnings
        self._recent = deque[list[str]](maxlen=_RECENT_ROWS)
        self._follows_blank = False
        self._suspect: _SuspectRow | None = None

    def check(self, kind: str, number: int, line: str, cells: list[str], names: list[str]) -> None:
        """Take the next row, with its first line. Raises UnreadableError."""
        if kind == "header":
            self._suspect = None
            self._recent.clear()
        elif kind == "blank":
            self._follows_blank = True
        elif self._begins_with_value(line) or self._has_later_value(line):
            self._recent.append(cells)
            self._follows_blank = False
            if self._suspect is not None:
                self._report(self._suspect)
                self._suspect = None
        elif self._recent and (for_values := self._names_for_values(cells)):
            shares_a_name = not {*map(str.casefold, names)}.isdisjoint(cell.strip().casefold() for cell in cells)
            is_set_apart = len(names) > 1 and (self._follows_blank or shares_a_name or cells[0].startswith("\ufeff"))
            if self._suspect is None or not self._suspect.is_refused:
                self._suspect = _SuspectRow(number, line, for_values, is_set_apart or len(for_values) > 1)

    def _report(self, row: _SuspectRow) -> None:
        problem = f"line {row.number:,} looks like the header of another table: {row.line.strip()[:80]!r}"
        fix = "split the file there, or give both tables one header"
        if row.is_refused:
            raise UnreadableError(problem, f"{fix}; if it is a row, give --null {quote(row.names[0][:80])}")
        if len(self._warnings) < _MOST_WARNINGS:
            self._warnings.append(f"{problem}; it and the lines after it are read as rows\n  → if it is one, {fix}")

    def _names_for_values(self, cells: list[str]) -> list[str]:
        filled = [cell for cell in cells if cell.strip()]
        if len({*filled}) < max(min(2, len(self._recent[-1])), len(filled)) or any(
            cell in self._nulls or _NO_NAME.fullmatch(cell) for cell in filled
        ):
            return []
        for_values = []
        for cell, above in zip(cells, zip_longest(*self._recent, fillvalue=""), strict=False):
            if cell.strip() and (earlier := {*above} - {"", *self._nulls}):
                if cell in earlier or self._begins_with_value(cell):
                    return []
                if all(map(self._begins_with_value, earlier)):
                    for_values.append(cell)
        return for_values


class _SpecialColumns:
    """The columns that options name. ``unseen`` are those that no row has had."""

    def __init__(self, reading: Reading) -> None:
        self._points = dict.fromkeys(reading.numbers, ".") | dict.fromkeys(reading.comma_numbers, ",")
        self._join, self._currencies = reading.join, dict[str, str]()
        self.unseen = {*self._points, *self._join}

    def added(self, row: _Cells, as_read: _Cells, number: int) -> _Cells:
        """Return a row with these columns. A cell that is no number stays, and its record is rejected."""
        if self.unseen:
            self.unseen -= row.keys()
        for name, point in self._points.items():
            if (cell := as_read.get(name)) is None:
                continue
            read = formatted_numbers.read(cell, point)
            row[name] = read.plain if read else cell
            if read and read.currency and (first := self._currencies.setdefault(name, read.currency)) != read.currency:
                raise UnreadableError(
                    f"line {number:,} has {read.currency} in {name}, and earlier lines have {first}",
                    "export the currency as a column, and make it a key",
                )
        if not self._join:
            return row
        parts = [(as_read.get(name) or "").strip() for name in self._join]
        return {" ".join(self._join): " ".join(parts) if all(parts) else None, **row}


def _with_header(layout: Layout, number: int, cells: list[str]) -> Layout:
    """The layout after a header in the middle, which may add, drop or reorder columns."""
    names = names_of(cells)
    if twice := repeated(names):
        raise UnreadableError(f"line {number:,} names two columns {twice!r}", "give each column its own name")
    if (gone := {*layout.names} - {*names}) and (new := {*names} - {*layout.names}):
        raise UnreadableError(
            f"line {number:,} is another header, with {min(new)!r} and without {min(gone)!r}",
            f"give a renamed column one name, or split the file there; if it is a row, give --null {quote(min(new))}",
        )
    return replace(layout, names=names)


def _refuse_totals(number: int, cells: list[str], before: list[str], layout: Layout) -> None:
    if _has_totals(cells, before):
        raise UnreadableError(
            f"line {number:,} has totals, which would be counted twice: {layout.delimiter.join(cells)[:80]!r}",
            "remove the line",
        )


def _has_totals(cells: list[str], before: list[str]) -> bool:
    """Whether a row has only the word Total and numbers, and lacks a text or time that the row before it has."""
    labels = [cell.strip() for cell in cells if cell.strip() and not _is_number(cell.strip())]
    if len(labels) != 1 or not _TOTAL.fullmatch(labels[0]):
        return False
    return any(
        (above and not cell) or (cell.strip() == labels[0] and above[:1].isdigit())
        for cell, above in zip(cells, before, strict=False)
    )


def _is_number(cell: str) -> bool:
    return bool(_NUMBER.fullmatch(cell) or formatted_numbers.read(cell, ".") or formatted_numbers.read(cell, ","))


def _is_header(cells: list[str], names: list[str]) -> bool:
    """Whether a row repeats the header, as in files that were joined, each with its byte order mark."""
    if len(cells) < len(names) or cells[len(names) - 1].strip() != names[-1] or "".join(cells[len(names) :]).strip():
        return False
    return all(cell.strip('\ufeff" ') in (name, "") for cell, name in zip(cells, names, strict=False))


def _rows(texts: Iterable[str], layout: Layout) -> Iterator[tuple[int, list[str], list[str]]]:
    """Yield the number of each row's first line, its lines, and its cells."""
    number, size = layout.skipped + 1, 0
    written: list[str] = []

    def remembered() -> Iterator[str]:
        nonlocal size
        for line in islice(split(texts), layout.skipped, None):
            written.append(line)
            size += len(line)
            if size > LONGEST:
                raise csv.Error(f"the row is longer than {LONGEST >> 20} MiB")
            yield line

    try:
        for cells in layout.reader(remembered()):
            yield number, written, cells
            number, size = number + len(written), 0
            written.clear()
    except csv.Error as error:
        raise UnreadableError(
            f"line {number:,} has a quote that does not enclose a whole cell: {error}",
            'close the quotes, and write a quote inside of them as ""',
        ) from error


def _uneven(number: int, cells: list[str], layout: Layout) -> UnreadableError:
    delimiter = DELIMITERS.get(layout.delimiter, repr(layout.delimiter))
    shown = layout.delimiter.join(cells)[:80]
    return UnreadableError(
        f"line {number:,} has {len(cells):,} {'cell' if len(cells) == 1 else 'cells'}, but the table has "
        f"{len(layout.names):,} columns: {shown!r}",
        f"put quotes around cells that contain {delimiter}; if the header ends with empty names, give "
        f"--header-line {layout.title + 1}"
        if len(cells) > len(layout.names)
        else "complete the row, or remove the line if it is no row; --short-rows reads the missing cells as null",
    )
