"""The CSV files that the view serves. Each waits on disk, so that a slow client holds neither memory nor a snapshot."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import dataclass, replace
from itertools import batched
from typing import IO

from surecount._util.spreadsheet import csv_line
from surecount.answers.view import queries
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_adjustments import CAUSE_HEADS, ListedAdjustments, cause_cells, sums_in
from surecount.answers.view.queries import Query
from surecount.answers.view.row_files import CsvFile
from surecount.answers.view.sheets import cells_of, columns_of, is_text
from surecount.answers.view.snapshots import Answer, Into
from surecount.answers.view.spans import local_time
from surecount.answers.view.tables import COUNT

_CHUNK_BYTES = 1 << 16
_ROWS_AT_ONCE = 1_000


@dataclass(frozen=True)
class Download:
    """A temporary file without a name, its size in bytes, and the answer that it has."""

    answer: Answer
    size: int
    _file: IO[bytes]

    def chunks(self) -> Iterator[bytes]:
        """Read the file, and then delete it."""
        with self._file as file:
            file.seek(0)
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk


def of_windows(ask: Callable[[Query, Into], Answer], query: Query) -> Download:
    """All windows or groups of a question, as ``query --csv`` prints them. Raises SurecountError."""
    with closing(CsvFile(query)) as rows:
        answer = ask(replace(query, limit=queries.MAX_CSV_ROWS), rows.write)
        return _saved(answer, rows.text(lacks_windows=answer.deleted_before is not None))


def of_adjustments(ask: Callable[[Query], AbstractContextManager[ListedAdjustments]], query: Query) -> Download:
    """All adjustments of a question, under the heads of their statement. Raises SurecountError."""
    with ask(replace(query, limit=queries.MAX_CSV_ROWS)) as listed:
        return _saved(listed.answer, _lines_of_adjustments(query, listed))


def _saved(answer: Answer, texts: Iterable[str]) -> Download:
    """A file cannot say that it is cut, so too many rows are an error."""
    if answer.next is not None:
        raise queries.BadQueryError(
            f"the file would have more than {queries.MAX_CSV_ROWS:,} rows",
            "ask for a shorter time or a longer span, or run `surecount query --csv`",
        )
    try:
        with ExitStack() as unless_saved:
            file = unless_saved.enter_context(tempfile.TemporaryFile())
            file.writelines(text.encode() for text in texts)
            file.flush()
            unless_saved.pop_all()
    except OSError as error:
        raise UnavailableError(
            f"the file cannot be kept in {tempfile.gettempdir()}: {error.strerror}", "free space there, or set TMPDIR"
        ) from None
    return Download(answer, file.tell(), file)


def _lines_of_adjustments(query: Query, listed: ListedAdjustments) -> Iterator[str]:
    """Those columns of the statement that an adjustment has, and then its cause."""
    columns = {
        head: column
        for head, column in columns_of(query).items()
        if is_text(column) or column == COUNT or column.startswith("sum.")
    }
    for name in sums_in(query, listed):
        if f"sum.{name}" not in columns.values():  # an upgrade has added it since the close
            columns[f"sum.{name}"] = f"sum.{name}"
    has_local_times = query.zone_name != "UTC"
    of_cause = [*CAUSE_HEADS, "local_at"] if has_local_times else CAUSE_HEADS
    # A field keeps its name.
    yield csv_line([*columns, *(f"adjustment.{head}" if head in columns else head for head in of_cause)])
    for rows in batched(listed.rows(), _ROWS_AT_ONCE, strict=False):
        for row, cells in zip(rows, cells_of(rows, columns, query.zone_name), strict=True):
            cells.extend(cause_cells(row))
            if has_local_times:
                cells.append(row["at"] and local_time(row["at"], query.zone_name))
            yield csv_line(cells)
