"""Convert the rows of a CSV or TSV file to JSON objects of strings, one by one, and check each."""

from __future__ import annotations

import csv
import re
from collections import Counter, deque
from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import NamedTuple

import orjson

from surecount._util.wording import plural
from surecount.feed.send import formatted_numbers
from surecount.feed.send.reading import LONGEST, LineNumbers, Reading, UnreadableError, repeated
from surecount.feed.send.table_layout import BARE_NULLS, DELIMITERS, Layout, are_alike, names_of
from surecount.feed.send.text_lines import TextLines
from surecount.feed.send.totals import Numbers, TotalsCheck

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
_MOST_DOUBTS = 10
_DAY = r"\d{1,4}[-/.]\w{1,3}[-/.]\d{2,4}"
_TWO_DATES = re.compile(rf"({_DAY}.{{0,30}}?)(?: (?:[-–~]|[a-z]{{1,5}}|as of) |/){_DAY}.{{0,30}}")
_Cells = dict[str, str | None]
_TO_POINT = str.maketrans(",", ".", ". \xa0\u202f")


class Table:
    """The rows of one table, in their order. ``layout`` has the names of the last header.

    ``tally`` gets the number of lines of each kind, and ``listed_doubts`` the lines that may be something else.
    """

    def __init__(self, layout: Layout, reading: Reading, tally: Counter[str], listed_doubts: list[str]) -> None:
        self.layout, self._reading, self._tally = layout, reading, tally
        header = layout.skipped - layout.title if not reading.columns else 0
        tally.clear()
        tally.update(record=0, header=header, title=layout.skipped - header, blank=0)
        has_special = reading.numbers or reading.comma_numbers or reading.join or reading.first_date
        self.special = SpecialColumns(reading) if has_special else None
        self.sums = TotalsCheck()
        self._known, self._nulls = {*layout.names}, {"", *reading.nulls}
        self._before: list[str] = []
        self._last: list[str] = []
        self._last_number = 0
        self._doubts = _Doubts(listed_doubts, layout.doubts, LineNumbers(reading.keep_lines))
        self._other_tables = _OtherTables(layout.delimiter, self._nulls, self._doubts)

    @property
    def is_settled(self) -> bool:
        """Whether no check waits for the next row."""
        return not (self.sums.begins_group or self._other_tables.has_suspects)

    def add_ordinary(self, lines: int, numbers: list[Numbers]) -> None:
        """Count records that were converted by columns, with the ``numbers`` of each column. More rows follow."""
        self._tally["record"] += lines
        self.sums.add_columns(numbers)

    def line_of(self, number: int, written: list[str], cells: list[str] | None) -> bytes:
        """Return a row as a line of JSON, or a blank line if it is no record. Raises UnreadableError."""
        if cells is None:
            self._tally["skipped"] += 1
            self.sums.skip()
            return b"\n"
        kind = self._kind(number, cells)
        self._tally[kind] += len(written)
        if kind == "blank":
            return b"\n"
        self._other_tables.check(kind, number, written[0], cells)
        if kind == "header":
            self._check_totals()
            self.sums = TotalsCheck()
            return b"\n"
        row = self._record(number, written, cells)
        self._before, self._last, self._last_number = self._last, cells, number
        self.sums.add(number, row, written[0], is_kept=bool(self._reading.keep_lines) and number in self._doubts.kept)
        return orjson.dumps(row, option=orjson.OPT_APPEND_NEWLINE)

    def check_end(self) -> None:
        """Check what only the end shows. Raises UnreadableError if an option names no column."""
        self._check_totals()
        if self.special is not None and self._last:
            self.special.check_seen(self.layout.names)

    def _check_totals(self) -> None:
        _check_totals(self._last_number, self._last, self._before, self.sums, self._doubts)

    def _kind(self, number: int, cells: list[str]) -> str:
        """Tell blank, header and record apart. Another header becomes the layout."""
        if not "".join(cells).strip():
            return "blank"
        if _is_header(cells, self.layout.names):
            return "header"
        may_be_header = not self._known.isdisjoint(cells) and are_alike(self._known, names_of(cells))
        if may_be_header and (changed := _with_header(self.layout, number, cells, self._doubts)):
            self.layout, self._known = changed, {*changed.names}
            return "header"
        return "record"

    def _record(self, number: int, written: list[str], cells: list[str]) -> _Cells:
        layout, reading, nulls, width = self.layout, self._reading, self._nulls, len(self.layout.names)
        if (len(cells) < width and not reading.short_rows) or (len(cells) > width and "".join(cells[width:]).strip()):
            raise _uneven(number, written, cells, layout, is_first=not self._last)
        values = [None if cell in nulls else cell for cell in cells]
        if layout.quotes_texts and not BARE_NULLS.isdisjoint(cells):
            as_written = layout.written_cells("".join(written))
            values = [None if cell in BARE_NULLS else value for cell, value in zip(as_written, values, strict=True)]
        values += [None] * (width - len(values))
        row = as_read = dict(zip(layout.names, values, strict=False))
        if reading.decimal_comma:
            row = {name: with_point(cell) for name, cell in row.items()}
        return row if self.special is None else self.special.added(row, as_read, number)


def with_point(cell: str | None) -> str | None:
    """Rewrite a number that has a decimal comma. Any other cell stays as it is."""
    return cell.translate(_TO_POINT) if cell and COMMA_NUMBER.fullmatch(cell) else cell


def first_date(cell: str) -> str:
    """The first of two dates, as in ``2024-03-01 to 2024-03-02``. Any other cell stays as it is."""
    if " " not in cell and "/" not in cell:
        return cell
    return match[1] if (match := _TWO_DATES.fullmatch(cell)) else cell


class _Doubts:
    """Collects the doubts about rows. It leaves out the lines that ``--keep-lines`` names."""

    def __init__(self, listed: list[str], first: Iterable[str], kept: LineNumbers) -> None:
        self.kept = kept
        self._listed = listed
        self._listed[:] = first

    def add(self, number: int, doubt: str, remedy: str, lines: str = "") -> None:
        """Add a doubt about a line, or about ``lines`` that begin with it."""
        if number in self.kept or len(self._listed) > _MOST_DOUBTS:
            return
        if len(self._listed) == _MOST_DOUBTS:
            self._listed.append(f"line {number:,} is in doubt, too; later lines are not listed")
        else:
            keep = f"if it is a row, give `--keep-lines {lines or number}`"
            self._listed.append(f"line {number:,} {doubt}\n  → {remedy}; {keep}")


class _SuspectRow(NamedTuple):
    """A row that has ``names`` in the place of values."""

    number: int
    line: str
    cells: list[str]
    names: list[str]

    def check(self, following: list[str], doubts: _Doubts) -> None:
        shares_a_cell = any(cell.strip() and cell == below for cell, below in zip(self.cells, following, strict=False))
        if len(self.names) > 1 or not shares_a_cell:
            doubts.add(
                self.number,
                f"looks like the header of another table: {self.line.strip()[:80]!r}",
                f"if it is one, split the file there, or leave out the rest with `--skip-lines {self.number}-`",
            )


class _OtherTables:
    """Notices the header of another table: new names where the rows around it have numbers or dates.

    It is a bad record if no values follow it, or if it has one such name and shares a cell with the next row.
    Otherwise only the user knows.
    """

    def __init__(self, delimiter: str, nulls: set[str], doubts: _Doubts) -> None:
        self._begins_with_value, self._has_later_value = (
            re.compile(_DIGITS).match,
            re.compile(re.escape(delimiter) + _DIGITS).search,
        )
        self._nulls, self._doubts = nulls - {""}, doubts
        self._recent = deque[list[str]](maxlen=_RECENT_ROWS)
        self._suspects = deque[_SuspectRow](maxlen=_RECENT_ROWS)

    @property
    def has_suspects(self) -> bool:
        return bool(self._suspects)

    def check(self, kind: str, number: int, line: str, cells: list[str]) -> None:
        """Take the next row, with its first line."""
        if kind == "header":
            self._suspects.clear()
            self._recent.clear()
        elif self._begins_with_value(line) or self._has_later_value(line):
            self._recent.append(cells)
            while self._suspects:
                self._suspects.popleft().check(cells, self._doubts)
        elif self._recent and (names := self._names_for_values(cells)):
            self._suspects.append(_SuspectRow(number, line, cells, names))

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


class SpecialColumns:
    """The columns that options name. ``unseen`` are those that no row has had.

    ``joined`` has the name of the column that ``--join`` adds, if any. ``names`` are all that are read or written.
    """

    def __init__(self, reading: Reading) -> None:
        self._points = dict.fromkeys(reading.numbers, ".") | dict.fromkeys(reading.comma_numbers, ",")
        self._join, self._currencies = reading.join, dict[str, str]()
        self._dates = [reading.first_date] if reading.first_date else []
        self.unseen = {*self._points, *self._join, *self._dates}
        self.joined = [" ".join(self._join)] if self._join else []
        self.names = {*self.unseen, *self.joined}

    def check_seen(self, names: Sequence[str]) -> None:
        """Raise UnreadableError if an option names a column that no row has had. ``names`` are the last columns."""
        if self.unseen:
            raise UnreadableError(f"it has no column {min(self.unseen)!r}", f"its columns: {', '.join(names[:40])}")

    def added(self, row: _Cells, as_read: _Cells, number: int) -> _Cells:
        """Return a row with these columns. A cell that is no number stays, and its record is rejected."""
        if self.unseen:
            self.unseen -= row.keys()
        for name in self._dates:
            if cell := as_read.get(name):
                row[name] = as_read[name] = first_date(cell)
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
        return {self.joined[0]: " ".join(parts) if all(parts) else None, **row}


def _with_header(layout: Layout, number: int, cells: list[str], doubts: _Doubts) -> Layout | None:
    """The layout after a header in the middle, which may add, drop or reorder columns. None if it is kept as a row."""
    names = names_of(cells)
    if twice := repeated(names):
        problem = f"names two columns {twice!r}"
    elif (gone := {*layout.names} - {*names}) and (new := {*names} - {*layout.names}):
        problem = f"is another header, with {min(new)!r} and without {min(gone)!r}"
    else:
        return replace(layout, names=names)
    # The rows after it fit the old names, unless columns have moved.
    pairs = zip(names, layout.names, strict=False)
    is_in_place = len(names) == len(layout.names) and all(new == old or new not in layout.names for new, old in pairs)
    if is_in_place or number in doubts.kept:
        doubts.add(number, problem, f"if its columns mean the same as above, leave it out with `--skip-lines {number}`")
        return None
    raise UnreadableError(
        f"line {number:,} {problem}",
        f"give each column one name, or split the file there; if it is a row, give --keep-lines {number}",
    )


def _check_totals(number: int, cells: list[str], before: list[str], sums: TotalsCheck, doubts: _Doubts) -> None:
    """Doubt a table's subtotals, and a last row that looks like totals. It may have a sum or that word by chance."""
    shown = ""
    if _has_totals(cells, before):
        shown = repr(", ".join(cells)[:80])
    elif totals := sums.totals():
        number, shown = totals[0], f"its {totals[1]} is the sum of the rows above"
    labelled = sums.labelled_totals()
    if labelled and not (shown and labelled == [number]):
        listed = ",".join(map(str, labelled))
        doubt = "may have totals: it has such a label, and such rows have the sum of others"
        doubts.add(labelled[0], doubt, f"if they have, leave them out with `--skip-lines {listed}`", listed)
        shown = "" if number in labelled else shown
    if shown:
        doubts.add(number, f"may have totals: {shown}", f"if it has, leave it out with `--skip-lines {number}`")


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


def _is_header(cells: list[str], names: Sequence[str]) -> bool:
    """Whether a row repeats the header, as in files that were joined, each with its byte order mark."""
    if len(cells) < len(names) or cells[len(names) - 1].strip() != names[-1] or "".join(cells[len(names) :]).strip():
        return False
    return all(cell.strip('\ufeff" ') in (name, "") for cell, name in zip(cells, names, strict=False))


def rows_of(
    text: TextLines, layout: Layout, skipped: Container[int]
) -> Iterator[tuple[int, list[str], list[str] | None]]:
    """Yield the number of each row's first line, its lines, and its cells. A ``skipped`` line has None."""
    number, size = 0, 0
    written: list[str] = []

    def remembered() -> Iterator[str]:
        nonlocal number, size
        for line in text:
            if not written:
                number, size = text.count, 0
            written.append(line)
            size += len(line)
            if size > LONGEST:
                raise csv.Error(f"the row is longer than {LONGEST >> 20} MiB")
            yield "\n" if number in skipped else line

    try:
        for cells in layout.reader(remembered()):
            if number in skipped:
                yield number, written, None
            elif layout.trims:
                layout.check_quotes("".join(written))
                yield number, written, [cell.strip() for cell in cells]
            else:
                yield number, written, cells
            written.clear()
    except csv.Error as error:
        raise UnreadableError(
            f"line {number:,} has a quote that does not enclose a whole cell: {error}",
            _for_backslashes(written)
            + 'close the quotes, and write a quote inside of them as ""'
            + "; --trim allows blanks after them" * _fits_if_trimmed(layout, written),
        ) from error


def _for_backslashes(written: list[str]) -> str:
    """The beginning of a hint, if a row may be Spark's. Only the user knows: a path may end with a backslash."""
    if any('\\"' in line for line in written):
        return 'if \\" stands for a quote, as Spark writes it, give --backslash-quotes; else '
    return ""


def _fits_if_trimmed(layout: Layout, written: list[str]) -> bool:
    """Try ``--trim`` on the lines of a row."""
    trimmed = replace(layout, trims=True)
    try:
        trimmed.check_quotes("".join(written))
    except csv.Error:
        return False
    return not layout.trims


def _uneven(number: int, written: list[str], cells: list[str], layout: Layout, *, is_first: bool) -> UnreadableError:
    shown = layout.delimiter.join(cells)[:80]
    is_long = len(cells) > len(layout.names)
    hint = _for_long_row(cells, layout) if is_long else _for_short_row(number, cells, layout, is_first)
    return UnreadableError(
        f"line {number:,} has {plural(len(cells), 'cells')}, but the table has "
        f"{plural(len(layout.names), 'columns')}: {shown!r}",
        _for_backslashes(written) + hint,
    )


def _for_long_row(cells: list[str], layout: Layout) -> str:
    hint = f"put quotes around cells that contain {DELIMITERS.get(layout.delimiter, repr(layout.delimiter))}"
    if len(cells) > layout.header_cells:
        return hint
    return f"{hint}; if the header ends with empty names, give --header-line {layout.title + 1}"


def _for_short_row(number: int, cells: list[str], layout: Layout, is_first: bool) -> str:
    """Name ``--short-rows`` only if this row and the sampled ones then fit their columns."""
    short = layout.short_rows
    if short.has_marker:
        return f"if {layout.names[0]!r} is not the name of a column, give {short.without_marker(layout.title + 1)}"
    hints = [f"if it is no row, give --skip-lines {number}"]
    if short.names == layout.names and short.shifted is None and short.fit(cells):
        hints.append("if its last cells are missing, --short-rows reads them as null")
    else:
        hints.append("else add the missing cells where they belong")
    if is_first:
        hints.append("--header-line names a header further down")
    return "; ".join(hints)
