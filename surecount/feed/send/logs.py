"""Read the logs that name their columns in a directive: W3C's extended format, as of IIS and CloudFront, and Zeek's.

A line that begins with ``#`` is a directive. A server writes its directives again when it restarts, and may then name
other columns.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice

import orjson

from surecount._util.wording import plural
from surecount.feed.send import tables
from surecount.feed.send.reading import LineNumbers, Reading, UnreadableError, repeated
from surecount.feed.send.text_lines import TextLines

_TRIED_LINES = 200
_W3C_FIELDS = re.compile(r"(?i)#\s*fields:(.*)")
_LOCAL_TIME = re.compile(r"(?i)#\s*time format:\s*local\s*")
_ZEEK_SEPARATOR = re.compile(r"#separator (?:\\x([0-9a-fA-F]{2})|(.))")
_QUOTED = r'"(?:[^"]|"")*"'
_W3C_CELL = re.compile(rf"{_QUOTED}(?= |$)|[^ ]+")
# W3C has the date and the time of a request in two columns.
_DATE_AND_TIME = ("date", "time")
JOINED_TIME = " ".join(_DATE_AND_TIME)
"""The column that a row of a W3C log gets for both."""
# Joined files have byte order marks in the middle, and IIS fills an open file with zeros.
_PADDING = "\ufeff\0\r\n"


@dataclass(frozen=True)
class Directives:
    """What the directives so far say about the next rows. ``separator``, ``unset`` and ``empty`` are Zeek's.

    W3C's times are in UTC, unless a directive says that they are local, as that of Windows' firewall does.
    """

    names: tuple[str, ...] = ()
    is_zeek: bool = False
    separator: str = "\t"
    unset: str = "-"
    empty: str = "(empty)"
    has_local_times: bool = False

    @property
    def description(self) -> str:
        """The kind of log, for people."""
        return "a Zeek log" if self.is_zeek else "a W3C log"

    @property
    def nulls(self) -> set[str]:
        """The cells that stand for no value."""
        return {"", self.unset, self.empty} if self.is_zeek else {"", "-"}

    def after(self, directive: str) -> Directives:
        """Apply a directive. One that says nothing about rows changes nothing."""
        if fields := _W3C_FIELDS.fullmatch(directive):
            return Directives(tuple(fields[1].split()), has_local_times=self.has_local_times)
        if _LOCAL_TIME.fullmatch(directive):
            return replace(self, has_local_times=True)
        if separator := _ZEEK_SEPARATOR.match(directive):
            return Directives(separator=separator[2] or chr(int(separator[1], 16)))
        word, *values = directive.rstrip().split(self.separator)
        match word, values:
            case "#fields", [_, *_]:
                return replace(self, names=tuple(values), is_zeek=True)
            case "#unset_field", [unset]:
                return replace(self, unset=unset)
            case "#empty_field", [empty]:
                return replace(self, empty=empty)
        return self

    def cells(self, row: str, *, has_quotes: bool = False) -> list[str]:
        """Split a row. W3C has tabs or blanks between cells, and a text with blanks may be in quotes.

        IIS writes the quotes and tabs of a request as they come. So a row with just the right number of blanks is split
        at these, unless the log ``has_quotes`` around texts with blanks.
        """
        cells = self._by_the_standard(row)
        if len(cells) == len(self.names) or self.is_zeek or has_quotes:
            return cells
        between_blanks = row.strip(" ").split(" ")
        is_whole = len(between_blanks) == len(self.names) and "\t" not in between_blanks[0]
        return between_blanks if is_whole else cells

    def _by_the_standard(self, row: str) -> list[str]:
        if self.is_zeek:
            return row.split(self.separator)
        if "\t" in row:
            cells = [cell.strip(" ") for cell in row.split("\t")]
            if len(cells) >= len(self.names) and not any(cells[len(self.names) :]):
                return [*map(_unquoted, cells[: len(self.names)])]
            return cells
        return [*map(_unquoted, _W3C_CELL.findall(row))]


def _unquoted(cell: str) -> str:
    is_quoted = cell.startswith('"') and re.fullmatch(_QUOTED, cell)
    return cell[1:-1].replace('""', '"') if is_quoted else cell


def recognized(sample: Sequence[str], reading: Reading) -> Directives | None:
    """Return the first directives, if a file that begins with these lines is such a log.

    A table may begin with remarks that look alike, so most rows must have a cell for each name.
    """
    if reading.columns:
        return None
    skipped = LineNumbers(reading.skip_lines)
    directives = first = Directives()
    fitting: list[bool] = []
    for number, written in enumerate(islice(sample, _TRIED_LINES), start=1):
        line = written.strip(_PADDING)
        if number in skipped or not line.strip():
            continue
        if line.startswith("#"):
            directives = directives.after(line)
            if directives.names and not first.names:
                if _is_a_plain_header(line) or reading.header_line not in (None, number):
                    return None
                first = directives
        elif directives.names:
            fitting.append(len(directives.cells(line)) == len(directives.names))
        else:
            return None
    return first if len(first.names) > 1 and 2 * sum(fitting) >= len(fitting) else None


def _is_a_plain_header(directive: str) -> bool:
    """Whether a table's delimiter is between the names. Then ``#Fields: date`` is read as the name of a column."""
    fields = _W3C_FIELDS.fullmatch(directive)
    if fields is None:
        return False
    has_tabs_after_a_name = "\t" in fields[1].strip() and not fields[1].lstrip(" ").startswith("\t")
    return has_tabs_after_a_name or not {*",;|"}.isdisjoint(fields[1])


def lines(texts: Iterable[str], reading: Reading, tally: Counter[str]) -> Iterator[bytes]:
    """Yield each row as a line of JSON, and a blank line for any other line.

    ``tally`` gets the number of lines of each kind; directives count as headers. Raises UnreadableError for a row that
    does not fit the names.
    """
    tally.clear()
    tally.update(record=0, header=0, title=0, blank=0)
    skipped, special = LineNumbers(reading.skip_lines), tables.SpecialColumns(reading)
    directives, has_quotes = Directives(), False
    for number, written in enumerate(TextLines(texts), start=1):
        line = written.strip(_PADDING)
        kind = "skipped" if number in skipped else _kind(line)
        tally[kind] += 1
        if kind == "header":
            directives = directives.after(line)
            if twice := repeated(directives.names):
                raise UnreadableError(f"line {number:,} names two columns {twice!r}", "give each column its own name")
        if kind != "record":
            yield b"\n"
            continue
        cells = directives.cells(line, has_quotes=has_quotes)
        has_quotes = has_quotes or ('"' in line and any(" " in cell for cell in cells))
        row = as_read = _row(number, line, cells, directives, reading)
        if reading.decimal_comma:
            row = {name: tables.with_point(cell) for name, cell in row.items()}
        yield orjson.dumps(special.added(row, as_read, number), option=orjson.OPT_APPEND_NEWLINE)
    if tally["record"]:
        special.check_seen(directives.names)


def _kind(line: str) -> str:
    if line.startswith("#"):
        return "header"
    return "record" if line.strip() else "blank"


def _row(number: int, line: str, cells: list[str], directives: Directives, reading: Reading) -> dict[str, str | None]:
    """A log has a cell for each name. So a short row is damaged, and its last number may be cut off."""
    names = directives.names
    if len(cells) != len(names):
        raise UnreadableError(
            f"line {number:,} has {plural(len(cells), 'cells')}, but the log names "
            f"{plural(len(names), 'columns')}: {line[:80]!r}",
            f"copy the log again if it was still being written, or leave the line out with --skip-lines {number}",
        )
    nulls = directives.nulls.union(reading.nulls)
    row = {name: None if cell in nulls else cell for name, cell in zip(names, cells, strict=True)}
    if not row.keys() >= {*_DATE_AND_TIME}:
        return row
    date, time = (row[name] for name in _DATE_AND_TIME)
    return {JOINED_TIME: f"{date} {time}" if date and time else None, **row}
