"""Find the delimiter and the header of a CSV or TSV file from its first lines."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice, pairwise, takewhile
from typing import Any

from surecount._util.wording import plural
from surecount.feed.send import formatted_numbers, short_rows
from surecount.feed.send.reading import LONGEST, LineNumbers, Reading, UnreadableError, repeated
from surecount.feed.send.short_rows import ShortRows

DELIMITERS = {",": "commas", ";": "semicolons", "\t": "tabs", "|": "bars"}
BARE_NULLS = frozenset({"NULL", "null", "NA", "\\N"})
"""What databases and R write for null, without quotes, in a file whose texts all have quotes."""

_ROWS = 200
_TITLE_ROWS = 50
# A number, a date, a time or JSON: no column is named so.
_VALUE = re.compile(r"[-+]?[.,]?\d[\d.,]*([eE][-+]?\d+)?|\d+[-/.:]\w+[-/.:]\d.*|\{\".*\}")
_DATE = re.compile(r"\d+[-/.]\w+[-/.]\d\d.*|\d{10,}")
_LABEL = re.compile(r"(?i)^#(?!\d)|:$|balance|saldo|solde|kontostand|\btotal\b|\bperiod\b")
_PROPERTY = re.compile(
    r"(?i)account|customer|meter|konto|blz|from|to|von|bis|year|month|version|rows|records|created|exported|generated"
    r"|(first|last|opening|closing) \D+|\D*(\b(number|no|id|date|time|start|end)|nummer|nr|datum)\.?"
)
_QUOTED = '"[^"]*(?:""[^"]*)*"'
_NO_TEXT = re.compile(r"|[-+.]?\d.*|(?i:true|false)")
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?\s*')


@dataclass(frozen=True)
class Layout:
    """How a table is written.

    - ``skipped``: the number of lines before its rows; the last of them are the header's, unless ``--columns`` is given
    - ``title``: how many of these are above the header
    - ``padded``: a blank follows each delimiter
    - ``has_quotes``: quotes enclose cells; otherwise they are characters like any other
    - ``quotes_texts``: every text has quotes, so that :data:`BARE_NULLS` are no texts
    - ``trims``: blanks around a cell, also outside of its quotes, are no part of it
    - ``doubts``: about the lines that are skipped, and about rows that are short
    - ``warnings``: about what an option makes of the names
    - ``header_cells``: the number of the header's cells, with the empty ones at its end
    - ``short_rows``: what the first rows show about ``--short-rows``
    """

    delimiter: str
    names: tuple[str, ...] = ()
    skipped: int = 0
    title: int = 0
    padded: bool = False
    has_quotes: bool = True
    quotes_texts: bool = False
    trims: bool = False
    doubts: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    header_cells: int = field(default=0, compare=False)
    short_rows: ShortRows = field(default=ShortRows(), compare=False)

    def reader(self, lines: Iterable[str]) -> Any:
        """Return a ``csv.reader``."""
        csv.field_size_limit(max(csv.field_size_limit(), LONGEST))
        quoting: Any = csv.QUOTE_MINIMAL if self.has_quotes else csv.QUOTE_NONE
        padded, strict = self.padded or self.trims, not self.trims
        return csv.reader(lines, delimiter=self.delimiter, skipinitialspace=padded, quoting=quoting, strict=strict)

    def check_quotes(self, text: str) -> None:
        """Raise csv.Error for a row's misplaced quote. With ``trims``, the reader does not."""
        if self.has_quotes and '"' in text:
            for cell in self.written_cells(text):
                if cell.startswith('"') and not re.fullmatch(_QUOTED, cell):
                    raise csv.Error(repr(cell[:40]))

    def written_cells(self, text: str) -> list[str]:
        """Split the text of a row into cells with their quotes."""
        other = f"[^{re.escape(self.delimiter)}]"
        before = " *" if self.padded or self.trims else ""
        after = rf"[^\S{re.escape(self.delimiter)}]*" if self.trims else ""
        cell = f"{before}({_QUOTED}|{other}*){after}{re.escape(self.delimiter)}"
        return re.findall(cell, text.rstrip("\r\n") + self.delimiter)


@dataclass(frozen=True)
class _Row:
    """A row in the lines from ``start`` to before ``end``. ``cells`` have no blanks around them."""

    start: int
    end: int
    cells: list[str]

    @property
    def width(self) -> int:
        """The number of cells without the empty ones at the end."""
        return next((size for size in range(len(self.cells), 0, -1) if self.cells[size - 1]), 0)

    @property
    def has_values(self) -> bool:
        return any(map(_VALUE.fullmatch, self.cells))

    def fits(self, columns: int) -> bool:
        return self.width <= columns <= len(self.cells)


@dataclass(frozen=True)
class _Fit:
    """The first ``rows`` as one delimiter splits them, and whether each of those below its header fits."""

    layout: Layout
    rows: list[_Row]
    fitting: list[bool]

    @property
    def share(self) -> float:
        return sum(self.fitting) / len(self.fitting) if self.fitting else 0.0

    def has_row_at(self, line: int) -> bool:
        """Whether a later line, counted from 0, is among the rows of this table. It may be a faulty one."""
        if line < max(self.layout.skipped, 1) or (self.fitting and self.share <= 0.5):
            return False
        return all(len(row.cells) > 1 for row in self.rows if row.start == line)


def names_of(cells: Sequence[str]) -> tuple[str, ...]:
    """The names that a header gives its columns. A joined file may have a byte order mark before it."""
    row = _Row(0, 0, [(cell[1:].strip('"') if cell.startswith("\ufeff") else cell).strip() for cell in cells])
    return tuple(name or f"column_{number}" for number, name in enumerate(row.cells[: row.width], start=1))


def _all_names(cells: Sequence[str]) -> tuple[str, ...]:
    """A name for each cell. One that is empty or repeated gets its column's number."""
    names: dict[str, None] = {}
    for number, cell in enumerate(cells, start=1):
        while not cell or cell in names:
            cell = f"{cell or 'column'}_{number}"
        names[cell] = None
    return tuple(names)


def are_alike(names: Collection[str], others: Collection[str]) -> bool:
    """Whether two rows are headers of the same table: they share most names, and the second has no new values."""
    shared = {name for name in {*names} & {*others} if not name.startswith("column_")}
    is_most = len(shared) > 1 and 2 * len(shared) > min(len(names), len(others))
    return is_most and not any(map(_VALUE.fullmatch, {*others} - shared))


def find(lines: Sequence[str], reading: Reading, suffix: str, *, is_table: bool) -> Layout | None:
    """Return the layout of a table that begins with these lines, or None if they are no table.

    With ``is_table``, the options or the file's name say that they are one. Raises UnreadableError if there is no
    header, or if two delimiters fit.
    """
    if reading.skip_lines:
        skipped = LineNumbers(reading.skip_lines)
        lines = ["\n" if number in skipped else line for number, line in enumerate(lines, start=1)]
    stated = _SEPARATOR_LINE.fullmatch(lines[0]) if lines else None
    first = reading.header_line - 1 if reading.header_line else 1 if stated else 0
    if reading.header_line and first >= len(lines):
        raise UnreadableError(f"--header-line {reading.header_line} is beyond its first {plural(len(lines), 'lines')}")
    given = reading.delimiter or (stated and stated.group(1))
    rows = {delimiter: _rows(lines, first, delimiter, reading.trim) for delimiter in ([given] if given else DELIMITERS)}
    fits = []
    for layout, found in rows.values():
        named = replace(layout, names=reading.columns, skipped=first) if reading.columns else _headed(layout, found)
        if reading.header_line and found:
            named = replace(_below(layout, found[0]), names=_all_names(found[0].cells))
        if named is not None and len(named.names) > 1:
            fits.append(_Fit(named, found, [*_fitting(named, found, reading)]))
    # The header decides. A delimiter that occurs only within cells takes a row for its header.
    fits = [fit for fit in fits if not any(other.has_row_at(fit.layout.title) for other in fits)]
    best = max((fit.share for fit in fits), default=0.0)
    chosen = [fit.layout for fit in fits if fit.share == best]
    if chosen and (best > 0.5 or (is_table and (len(chosen) == 1 or not best))):
        tabs = [layout for layout in chosen if layout.delimiter == "\t" and suffix in (".tsv", ".tab")]
        if len(chosen) > 1 and best and not tabs:
            raise UnreadableError(
                f"its rows can be split at {' or at '.join(DELIMITERS[layout.delimiter] for layout in chosen)}",
                "choose " + " or ".join(str(Reading(delimiter=layout.delimiter)).strip() for layout in chosen),
            )
        layout = (tabs or chosen)[0]
        layout = replace(layout, doubts=_doubts_of_title(layout, rows[layout.delimiter][1]))
        layout = _with_short_rows(layout, rows[layout.delimiter][1], reading)
        return _with_style(layout, lines, rows[layout.delimiter][1])
    for _, found in rows.values():
        filled = [row for row in found if row.width]
        is_even = len({len(row.cells) for row in filled}) == 1 and (is_table or len(filled) > 1)
        is_split = is_table and min((row.width for row in filled), default=0) > 1
        if not reading.columns and (is_even or is_split) and filled[0].width > 1 and filled[0].has_values:
            raise _no_header(filled[0])
    return _one_column(*next(iter(rows.values())), reading) if is_table else None


def _fitting(layout: Layout, rows: list[_Row], reading: Reading) -> Iterator[bool]:
    """Whether each row fits the last header before it."""
    names = layout.names
    for row in rows:
        if row.start >= layout.skipped and row.width:
            names = names_of(row.cells) if are_alike(names, row.cells) else names
            yield row.fits(len(names)) or (reading.short_rows and 1 < row.width < len(names))


def _with_short_rows(layout: Layout, rows: list[_Row], reading: Reading) -> Layout:
    """Try ``--short-rows`` on the rows up to a further header. If it is given and misreads them, say so."""
    below = (row for row in rows if row.start >= layout.skipped and row.width)
    own = takewhile(lambda row: not are_alike(layout.names, row.cells), below)
    short = short_rows.tried(layout.names, {row.start + 1: row.cells for row in own})
    layout = replace(layout, short_rows=short)
    if reading.short_rows and short.has_marker:
        warning = (
            f"each row lacks one cell, and {layout.names[0]!r} is read as the name of its first\n"
            f"  → if it is no name, all names are shifted: give {short.without_marker(layout.title + 1)}"
        )
        return replace(layout, warnings=(warning,))
    if reading.short_rows and short.shifted and short.shifted not in LineNumbers(reading.keep_lines):
        doubt = (
            f"line {short.shifted:,} seems to lack a cell before its last, so its values are under the wrong names\n"
            f"  → add the missing cells where they belong; if it is right, give `--keep-lines {short.shifted}`"
        )
        return replace(layout, doubts=(*layout.doubts, doubt))
    return layout


def _doubts_of_title(layout: Layout, rows: list[_Row]) -> tuple[str, ...]:
    title = [row for row in rows if row.end <= layout.title and row.width > 1]
    first = next(_rows_among(title, {*map(str.casefold, layout.names)}), None)
    if first is None:
        return ()
    header = layout.title + 1
    return (
        f"line {first.start + 1:,} looks like a row, but is skipped as a title above the header in line {header:,}\n"
        f"  → if these are two tables, split the file; if it is a title, give `--header-line {header}`",
    )


def _rows_among(title: list[_Row], names: set[str]) -> Iterator[_Row]:
    """The lines of a title that may be rows, and no properties such as ``Account,17``."""
    labels = Counter(row.cells[0] for row in title)
    pairs = sum(row.width == 2 for row in title)
    columns: dict[tuple[int, str], list[_Row]] = {}
    for above, row in zip([None, *title], title, strict=False):
        kinds = _kinds(row)
        if not kinds or _LABEL.search(row.cells[0]):
            continue
        header = above.cells if above and not _kinds(above) and row.fits(above.width) else []
        if any(at in kinds and name.casefold() in names for at, name in enumerate(header)):
            yield row
        if labels[row.cells[0]] == 1 and _PROPERTY.fullmatch(row.cells[0]):
            continue
        if {*kinds.values()} == {"date", "number"} and (header or 0 in kinds):
            yield row
        for column in kinds.items():
            columns.setdefault(column, []).append(row)
    for (at, _), alike in columns.items():
        # A column has values of one kind, while a list of properties mixes texts, numbers and dates.
        are_properties = at == 1 and 2 * len(alike) < pairs and all(row.width == 2 for row in alike)
        if len(alike) > 1 and not are_properties:
            yield alike[0]


def _kinds(row: _Row) -> dict[int, str]:
    """The columns in which a row has a date or a number."""
    return {
        at: "date" if _DATE.fullmatch(cell) or ":" in cell else "number"
        for at, cell in enumerate(row.cells)
        if _VALUE.fullmatch(cell) or formatted_numbers.read(cell, ".") or formatted_numbers.read(cell, ",")
    }


def _rows(lines: Sequence[str], first: int, delimiter: str, trims: bool) -> tuple[Layout, list[_Row]]:
    """The first rows. Those with misplaced quotes are left out, but TSV then has no quotes at all."""
    padded = Layout(delimiter, padded=delimiter != " ", trims=trims and delimiter != " ")
    rows = list(islice(_parsed(padded, lines, first), _ROWS))
    # The last row may be cut off.
    if delimiter == "\t" and any(row is None for row in rows[:-1]):
        padded = replace(padded, has_quotes=False)
        rows = list(islice(_parsed(padded, lines, first), _ROWS))
    return replace(padded, padded=False), [row for row in rows if row is not None]


def _parsed(layout: Layout, lines: Sequence[str], first: int) -> Iterator[_Row | None]:
    reader = layout.reader(lines[first:])
    while (start := first + reader.line_num) < len(lines):
        try:
            cells = [cell.strip() for cell in next(reader)]
            if layout.trims:
                layout.check_quotes("".join(lines[start : first + reader.line_num]))
        except csv.Error:
            yield None
        else:
            yield _Row(start, first + reader.line_num, cells)


def _headed(layout: Layout, rows: list[_Row]) -> Layout | None:
    """Take the widest row of names for the header, and the lines above it for a title."""
    filled = [row for row in rows if row.width][:_TITLE_ROWS]
    named = [row for row in filled if not row.has_values and sum(map(bool, row.cells)) > 1]
    if not named:
        return None
    header = max(named, key=lambda row: row.width)
    # Of joined exports, a later one may be wider.
    for row, following in pairwise(filled[: filled.index(header)]):
        if row in named and following.fits(row.width) and are_alike(names_of(row.cells), names_of(header.cells)):
            header = row
            break
    below = filled[filled.index(header) + 1 :]
    # A title may have as many commas as the header. An empty line sets it apart, or it begins with #.
    while (
        len(below) > 1
        and below[0] in named
        and below[0].width == header.width
        and (header.cells[0].startswith("#") or (below[0].start > header.end and below[1].has_values))
    ):
        header, *below = below
    above = filled[: filled.index(header)]
    if any(
        row.has_values and row.fits(header.width) and row.width > 1 for row in above[-1:] if row.end == header.start
    ):
        return None  # a row of texts among the rows of a table without a header
    return _below(layout, header)


def _below(layout: Layout, header: _Row) -> Layout:
    return replace(
        layout, names=names_of(header.cells), skipped=header.end, title=header.start, header_cells=len(header.cells)
    )


def _one_column(layout: Layout, rows: list[_Row], reading: Reading) -> Layout:
    header = next((row for row in rows if row.width), None)
    if reading.columns or header is None:
        return replace(layout, names=reading.columns)
    if header.has_values or header.width > 1:
        raise _no_header(header)
    return replace(layout, names=(header.cells[0],), skipped=header.end, title=header.start)


def _no_header(row: _Row) -> UnreadableError:
    return UnreadableError(
        f"it has no header: line {row.start + 1:,} has values, not names: {', '.join(row.cells)[:80]}",
        f"name the columns with --columns a,b,c; if these are their names, give --header-line {row.start + 1}",
    )


def _with_style(layout: Layout, lines: Sequence[str], rows: list[_Row]) -> Layout:
    """Add how the table pads and quotes its cells. Raises UnreadableError if a name is repeated."""
    if twice := repeated(layout.names):
        raise UnreadableError(
            f"line {layout.title + 1:,} names two columns {twice!r}",
            f"give each column its own name in the header, or number them with --header-line {layout.title + 1}",
        )
    texts = ["".join(lines[row.start : row.end]) for row in rows if row.start >= layout.title and row.width]
    if not texts:
        return layout
    after_first = [cell for cell in layout.written_cells(texts[0])[1:] if cell]
    layout = replace(layout, padded=bool(after_first) and all(cell.startswith(" ") for cell in after_first))
    header, *others = map(layout.written_cells, texts)
    quotes_texts = all(cell.startswith('"') for cell in header if cell) and all(
        cell.startswith('"') or cell in BARE_NULLS or _NO_TEXT.fullmatch(cell) for cells in others for cell in cells
    )
    return replace(layout, quotes_texts=quotes_texts and layout.has_quotes)
