"""Convert many rows of a table at once, by columns.

It takes only ordinary rows: well formed, as wide as the header, and each with a number or a date. No rule about
headers or empty rows applies to those. ``tables.py`` reads all other rows one by one, and gives the errors.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from surecount.feed.send import json_columns, totals
from surecount.feed.send.json_columns import text as constant
from surecount.feed.send.reading import Reading, UnreadableError
from surecount.feed.send.table_layout import BARE_NULLS, Layout
from surecount.feed.send.tables import SpecialColumns, with_point

_LEFT_ROWS = 10
"""The last rows of a block are left to the reader of single rows, whose checks look at the rows before."""
_MOST_COLUMNS = 1_000
"""Each column costs as much as a hundred cells, and a block of a wider table has few rows."""
_VALUE = r"^(?:-?\d[\d.,]*$|\d+[-/.:]\w+[-/.:]\d[^\n]*$)"
_MAY_HAVE_A_COMMA = "^[-+]?\\pN+[,. \xa0\u202f][\\pN,. \xa0\u202feE+-]*$"

_QUOTE, _LINE_FEED, _RETURN = b'"\n\r'

_Columns = dict[str, pa.StringArray]


@dataclass(frozen=True)
class ConvertedRows:
    """The first rows of a block as ``json`` lines.

    They had ``lines`` lines, and ``rest`` is the text after them. ``numbers`` are those of each column.
    """

    json: bytes
    lines: int
    rest: str
    numbers: list[totals.Numbers]


class ColumnReader:
    """Converts the blocks of one table."""

    def __init__(self, reading: Reading, special: SpecialColumns | None) -> None:
        self._reading, self._special = reading, special
        self._nulls = _column(["", *reading.nulls])
        self._longest_null = json_columns.sizes_of(self._nulls).max()
        self._with_values = 0
        """The column that has last shown rows to be ordinary."""

    def converted(self, block: str, layout: Layout, sums: totals.TotalsCheck) -> ConvertedRows | None:
        """Convert a block that begins with a row. None if it has a row that is not ordinary, or may have totals."""
        if len(layout.names) > _MOST_COLUMNS:
            return None
        # Arrow would drop a byte order mark.
        if layout.padded or layout.trims or not layout.delimiter.isascii() or block.startswith("\ufeff"):
            return None
        encoded = block.encode()
        data = _whole_rows(encoded, layout)
        if not data or (sums.looks_for_labels and _matches(data, totals.LABEL.pattern)):
            return None
        cells = _cells(data, layout)
        if cells is None or len(cells[0]) <= _LEFT_ROWS or not self._have_values(cells, layout.names):
            return None
        left_lines = _LEFT_ROWS + sum(_line_ends(column[-_LEFT_ROWS:]) for column in cells)
        cells = [column[:-_LEFT_ROWS] for column in cells]
        columns = self._as_sent(dict(zip(layout.names, cells, strict=True)))
        if columns is None:
            return None
        escaped = {name: json_columns.of_strings(column) for name, column in columns.items()}
        return ConvertedRows(
            json=bytes(json_columns.bytes_of(json_columns.objects(escaped, "\n"))),
            lines=len(cells[0]) + sum(map(_line_ends, cells)),
            rest=_last_lines(encoded, data, left_lines),
            numbers=[_numbers(column, has_numbers=sums.has_numbers(at)) for at, column in enumerate(columns.values())],
        )

    def _have_values(self, cells: list[pa.StringArray], names: Sequence[str]) -> bool:
        """Whether each row has a number or a date that is no column's name."""
        like_values = _column(name for name in names if re.match(r"-?\d", name))
        found = None
        for at in (self._with_values, *range(len(cells))):
            is_value = pc.match_substring_regex(cells[at], _VALUE)
            if len(like_values):
                is_value = pc.and_not(is_value, pc.is_in(cells[at], like_values))
            found = is_value if found is None else pc.or_kleene(found, is_value)
            if found.true_count == len(found):
                self._with_values = at
                return True
        return False

    def _with_nulls(self, column: pa.StringArray) -> pa.StringArray:
        # Sizes are much quicker to compare than texts.
        if json_columns.sizes_of(column).min() > self._longest_null:
            return column
        is_null = pc.is_in(column, self._nulls)
        return pc.if_else(is_null, constant(None), column) if is_null.true_count else column

    def _as_sent(self, columns: _Columns) -> _Columns | None:
        """Apply the options. None if they refuse a row."""
        columns = as_read = {name: self._with_nulls(column) for name, column in columns.items()}
        if self._reading.decimal_comma:
            columns = {name: _mapped(column, _MAY_HAVE_A_COMMA, with_point) for name, column in columns.items()}
        if self._special is None:
            return columns
        names = [name for name in columns if name in self._special.names]
        if not names:
            return None
        pairs = zip(_rows(columns, names), _rows(as_read, names), strict=True)
        try:
            rows = [self._special.added(row, row_as_read, 0) for row, row_as_read in pairs]
        except UnreadableError:
            return None
        changed = {name: _column(row[name] for row in rows) for name in rows[0]}
        # A joined column is the first.
        return {name: changed[name] for name in self._special.joined} | columns | changed


def _whole_rows(data: bytes, layout: Layout) -> bytes:
    """The whole rows at the start of a block, if they are well formed. Arrow would read over a misplaced quote."""
    data = data[: data.rfind(b"\n") + 1]
    if _has_simple_quotes(data, layout):
        return data
    delimiter = f"\\x{ord(layout.delimiter):02x}"
    cell = rf'(?:"(?:[^"\r]|""|\r\n)*"|[^"{delimiter}\r\n][^{delimiter}\r\n]*|)' if layout.has_quotes else r"[^\r]*"
    rows = rf"^(?:{cell}(?:{delimiter}|\r?\n))*$"
    if _matches(data, rows):
        return data
    # The block may end within a cell of several lines.
    end, quotes = len(data), data.count(b'"')
    while quotes % 2:
        start = data.rfind(b"\n", 0, end - 1) + 1
        quotes -= data.count(b'"', start, end)
        end = start
    return data[:end] if _matches(data[:end], rows) else b""


def _has_simple_quotes(data: bytes, layout: Layout) -> bool:
    """Whether each quote of whole lines encloses a cell or is doubled in one, and each CR is before a line feed.

    That is so in most tables, and is quicker to check than a regular expression.
    """
    codes = np.frombuffer(data, np.uint8)
    if b"\r" in data and (codes[np.flatnonzero(codes == _RETURN) + 1] != _LINE_FEED).any():
        return False
    if not layout.has_quotes or b'"' not in data:
        return True
    quotes = np.flatnonzero(codes == _QUOTE)
    may_be_beside = np.zeros(256, bool)
    may_be_beside[[ord(layout.delimiter), _QUOTE, _LINE_FEED, _RETURN]] = True
    # A doubled quote closes and opens again. Before the first byte, -1 gives the last line feed.
    before_opening, after_closing = codes[quotes[::2] - 1], codes[quotes[1::2] + 1]
    return len(quotes) % 2 == 0 and bool(may_be_beside[before_opening].all() and may_be_beside[after_closing].all())


def _matches(data: bytes, pattern: str) -> bool:
    return bool(pc.match_substring_regex(json_columns.strings([data]), pattern).true_count)


def _column(cells: Iterable[str | None]) -> pa.StringArray:
    return json_columns.strings([None if cell is None else cell.encode(errors="surrogatepass") for cell in cells])


def _cells(data: bytes, layout: Layout) -> list[pa.StringArray] | None:
    """The cells of each column; None if a row has too few or too many."""
    width = len(layout.names)
    numbers = [*map(str, range(max(width, layout.header_cells)))]
    try:
        table = csv.read_csv(
            pa.py_buffer(data),
            csv.ReadOptions(column_names=numbers, use_threads=False, block_size=len(data) + 1),
            csv.ParseOptions(
                delimiter=layout.delimiter,
                quote_char='"' if layout.has_quotes else False,
                newlines_in_values=True,
                ignore_empty_lines=False,
            ),
            csv.ConvertOptions(
                column_types=dict.fromkeys(numbers, pa.string()),
                check_utf8=False,
                null_values=[*BARE_NULLS],
                strings_can_be_null=layout.quotes_texts,
                quoted_strings_can_be_null=False,
            ),
        )
    except pa.ArrowInvalid:
        return None
    cells = [column.chunk(0) for column in table.combine_chunks().columns]
    if any(column.null_count or len(json_columns.bytes_of(column)) for column in cells[width:]):
        return None
    return cells[:width]


def _line_ends(column: pa.StringArray) -> int:
    return int(np.count_nonzero(np.frombuffer(json_columns.bytes_of(column), np.uint8) == _LINE_FEED))


def _last_lines(block: bytes, data: bytes, count: int) -> str:
    """The end of a block: the last lines of ``data``, with which it begins, and all that follows them."""
    start = len(data) - 1
    for _ in range(count):
        start = data.rfind(b"\n", 0, start)
    return block[start + 1 :].decode()


def _rows(columns: _Columns, names: list[str]) -> list[dict[str, str | None]]:
    return [
        dict(zip(names, row, strict=True)) for row in zip(*(columns[name].to_pylist() for name in names), strict=True)
    ]


def _mapped(column: pa.StringArray, pattern: str, change: Callable[[str | None], str | None]) -> pa.StringArray:
    """Change the cells of a column, if any of them matches."""
    if not pc.match_substring_regex(column, pattern).true_count:
        return column
    return _column(map(change, column.to_pylist()))


def _numbers(column: pa.StringArray, *, has_numbers: bool) -> totals.Numbers:
    """The numbers of a column that count for its sum. ``has_numbers`` if earlier rows had some."""
    filled = column.drop_null()
    if not has_numbers and not totals.begins_with_numbers(filled[: totals.MANY_ROWS].to_pylist()):
        return totals.Numbers()
    try:
        numbers = json_columns.numbers_of(filled.cast(pa.float64()), np.float64)
    except pa.ArrowInvalid:
        return totals.Numbers.of(filled.to_pylist())
    numbers = numbers[np.isfinite(numbers) & (numbers != 0)]
    with np.errstate(all="ignore"):  # the sum may be infinite
        return totals.Numbers(numbers, float(numbers.sum()), float(np.abs(numbers).max(initial=0)))
