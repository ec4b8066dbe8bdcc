"""The options that say how to read a file, and the limits that all forms share."""

from __future__ import annotations

import codecs
import re
import shlex
import sys
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, get_args

from surecount.errors import SurecountError

Format = Literal["lines", "json", "csv", "parquet", "avro"]

SAMPLE_BYTES = 1 << 20
"""How much of an input is looked at to tell its form."""
LONGEST = 32 << 20
"""The size of a line, row or array element above which a file is refused. No pipeline accepts such a record."""


class LineNumbers:
    """The lines that a text such as ``7,9-12,40-`` names. Raises SurecountError for any other text."""

    def __init__(self, text: str) -> None:
        self._ranges: list[range] = []
        for part in text.split(",") if text else ():
            if match := re.fullmatch(r"([1-9]\d{0,17})(-(\d{0,18}))?", part.strip()):
                last = match[3] or (sys.maxsize if match[2] else match[1])
                self._ranges.append(range(int(match[1]), int(last) + 1))
            if not match or not self._ranges[-1]:
                raise SurecountError(f"{part!r} names no lines", "give numbers and ranges, such as 7,9-12,40-")

    def __contains__(self, number: object) -> bool:
        return any(number in lines for lines in self._ranges)

    def has_any(self, first: int, last: int) -> bool:
        """Whether it names a line from ``first`` to ``last``."""
        return any(lines.start <= last and first < lines.stop for lines in self._ranges)


@dataclass(frozen=True)
class Reading:
    """How to read an input. What is not set follows from its content and name. Raises SurecountError for conflicts."""

    format: Format | None = None
    each: str | None = None
    """The array of a JSON document whose elements are the records; dots reach into nested objects."""
    nulls: tuple[str, ...] = ()
    columns: tuple[str, ...] = ()
    delimiter: str | None = None
    decimal_comma: bool = False
    encoding: str | None = None
    numbers: tuple[str, ...] = ()
    """Columns of numbers that are formatted for people, with a decimal point."""
    comma_numbers: tuple[str, ...] = ()
    """The same, with a decimal comma."""
    join: tuple[str, ...] = ()
    """Columns that make one more, with blanks between their cells and between their names."""
    short_rows: bool = False
    header_line: int | None = None
    skip_lines: str = ""
    """The lines of a table that are no rows, such as ``7,9-12,40-``."""
    keep_lines: str = ""
    """Those that are rows, although they look like totals or another table's header."""
    trim: bool = False
    first_date: str | None = None
    """A column whose cells may have two dates, of which the first counts."""
    backslash_quotes: bool = False
    """Whether a table has a backslash before each quote and backslash within quotes, as Spark writes it."""

    def __post_init__(self) -> None:
        for text in (self.skip_lines, self.keep_lines):
            LineNumbers(text)
        if self.skip_lines and self.stated_format != "csv":
            raise SurecountError("--skip-lines is for tables, but another option names another format", "choose one")
        if self.format not in (None, *get_args(Format)):
            raise SurecountError(f"--format {self.format}: no such format", f"choose {', '.join(get_args(Format))}")
        if self.each is not None and (self.format not in (None, "json") or self.columns or self.delimiter):
            raise SurecountError("--each is for JSON documents, but another option names another format", "choose one")
        if self.delimiter is not None and (len(self.delimiter) != 1 or self.delimiter in '"\r\n'):
            raise SurecountError(f"--delimiter {self.delimiter!r} is not valid", "give one character, or the word tab")
        if "" in self.columns or len(set(self.columns)) < len(self.columns):
            raise SurecountError("--columns has an empty or a repeated name", "give each column its own name")
        if both := {*self.numbers} & {*self.comma_numbers}:
            raise SurecountError(f"--number and --comma-number both name {min(both)}", "choose one")
        if len(self.join) == 1:
            raise SurecountError("--join needs two columns", "such as --join Date,Time")
        if self.columns and self.header_line:
            raise SurecountError("--columns is for a table without a header, but --header-line names one", "choose one")
        try:
            if self.encoding is not None:
                "".encode(self.encoding)
        except LookupError as error:
            hint = "give a name such as utf-8, utf-16, cp1252 or latin-1"
            raise SurecountError(f"--encoding {self.encoding}: no such encoding", hint) from error

    @property
    def stated_format(self) -> Format | None:
        """The format that the options name or imply."""
        if self.format is None and (self.columns or self.delimiter or self.header_line):
            return "csv"
        return "json" if self.each is not None else self.format or ("csv" if self.skip_lines else None)

    @property
    def codec(self) -> str | None:
        """Python's name of the encoding."""
        return None if self.encoding is None else codecs.lookup(self.encoding).name

    def __str__(self) -> str:
        """The options as on a command line, with a blank before each."""
        named = [
            ("--format", self.format), ("--each", self.each), *(("--null", null) for null in self.nulls),
            ("--columns", ",".join(self.columns)), ("--encoding", self.encoding),
            ("--delimiter", "tab" if self.delimiter == "\t" else self.delimiter),
            *(("--number", name) for name in self.numbers), *(("--comma-number", name) for name in self.comma_numbers),
            ("--join", ",".join(self.join)), ("--header-line", str(self.header_line or "")),
            ("--skip-lines", self.skip_lines), ("--keep-lines", self.keep_lines), ("--first-date", self.first_date),
        ]  # fmt: skip
        text = "".join(f" {option} {shlex.quote(value)}" for option, value in named if value)
        text += " --decimal-comma" * self.decimal_comma + " --short-rows" * self.short_rows
        return text + " --trim" * self.trim + " --backslash-quotes" * self.backslash_quotes


class UnreadableError(SurecountError):
    """An input cannot be read, or not without a guess. The message does not name the input."""


def too_long(what: str) -> UnreadableError:
    """Return the error for a line, row or element over :data:`LONGEST`."""
    return UnreadableError(f"{what} is longer than {LONGEST >> 20} MiB", "no pipeline accepts such a record; remove it")


def repeated(names: Iterable[str]) -> str | None:
    """Return the first name that occurs twice."""
    return next((name for name, count in Counter(names).items() if count > 1), None)
