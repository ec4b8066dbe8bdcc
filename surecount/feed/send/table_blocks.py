"""Convert a CSV or TSV file: blocks of ordinary rows by columns, and all other rows one by one."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING

from surecount.feed.send.reading import LineNumbers, Reading
from surecount.feed.send.table_layout import Layout
from surecount.feed.send.tables import Table, rows_of
from surecount.feed.send.text_lines import TextLines

if TYPE_CHECKING:
    from surecount.feed.send.table_columns import ColumnReader

_BLOCK_CHARACTERS = 1 << 20
"""A smaller table is read faster than Arrow is imported."""


def texts(
    parts: Iterable[str],
    layout: Layout,
    reading: Reading,
    tally: Counter[str] | None = None,
    listed_doubts: list[str] | None = None,
) -> Iterator[bytes]:
    """Yield each row as a line of JSON, and a blank line for an empty row or a further header; often many at a time.

    ``tally`` gets the number of lines of each kind: record, header, title, blank and skipped. ``listed_doubts`` gets
    the lines that may be something else. Raises UnreadableError for a row that does not fit the header.
    """
    table = Table(
        layout, reading, Counter() if tally is None else tally, [] if listed_doubts is None else listed_doubts
    )
    text, skipped = TextLines(parts), LineNumbers(reading.skip_lines)
    deque(islice(text, layout.skipped), maxlen=0)
    rows = rows_of(text, layout, skipped if reading.skip_lines else ())
    reader: ColumnReader | None = None
    while True:
        block = text.take_block(_BLOCK_CHARACTERS)
        if reader is None and len(block) >= _BLOCK_CHARACTERS:
            from surecount.feed.send import table_columns

            reader = table_columns.ColumnReader(reading, table.special)
        has_skipped = reading.skip_lines and skipped.has_any(text.count + 1, text.count + block.count("\n"))
        converted = None
        if reader is not None and table.is_settled and not has_skipped:
            converted = reader.converted(block, table.layout, table.sums)
        if converted is None:
            last_line = text.put_back(block, 0)
        else:
            last_line = text.put_back(converted.rest, converted.lines)
            table.add_ordinary(converted.lines, converted.numbers)
            yield converted.json
        for row in rows:
            yield table.line_of(*row)
            if text.count >= last_line:
                break
        else:
            table.check_end()
            return
