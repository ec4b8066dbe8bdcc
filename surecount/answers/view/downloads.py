"""The CSV files that the view serves. Each waits on disk, so that a slow client holds neither memory nor a snapshot."""

from __future__ import annotations

import tempfile
from codecs import BOM_UTF8
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import dataclass, replace
from itertools import batched, chain
from typing import IO, Any

from surecount._util.spreadsheet import csv_line
from surecount.answers.view import queries
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_adjustments import CAUSE_HEADS, ListedAdjustments, cause_cells, sums_in
from surecount.answers.view.period_doubts import INEXACT
from surecount.answers.view.queries import Query
from surecount.answers.view.row_files import CsvFile
from surecount.answers.view.sheets import LOCAL_DATE, cells_of, columns_of, is_text
from surecount.answers.view.snapshots import Answer, Into, Range
from surecount.answers.view.spans import local_time
from surecount.answers.view.tables import COUNT

_CHUNK_BYTES = 1 << 16
_ROWS_AT_ONCE = 1_000


@dataclass(frozen=True)
class Download:
    """A temporary file without a name, its size in bytes, the time that it covers, and what it lacks."""

    size: int
    _file: IO[bytes]
    covers: Range | None = None
    notes: Sequence[str] = ()
    is_incomplete: bool = False

    def chunks(self) -> Iterator[bytes]:
        """Read the file, and then delete it."""
        with self._file as file:
            file.seek(0)
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk


def of_windows(ask: Callable[[Query, Into], Answer], query: Query, *, for_spreadsheet: bool) -> Download:
    """All windows or groups of a question, as ``query --csv`` prints them. Raises SurecountError.

    A file ``for_spreadsheet`` begins with a byte order mark, and its rows with the local date.
    """
    with closing(CsvFile(query, with_date=for_spreadsheet)) as rows:
        answer = ask(replace(query, limit=queries.MAX_CSV_ROWS), rows.write)
        _refuse_cut(answer.next is not None, "a shorter time or a longer span, or run `surecount query --csv`")
        size, file = _saved(rows.text(lacks_windows=answer.deleted_before is not None), for_spreadsheet)
    return Download(size, file, answer.covers, answer.notes, answer.incomplete_before is not None)


def of_adjustments(
    ask: Callable[[Query], AbstractContextManager[ListedAdjustments]], query: Query, *, for_spreadsheet: bool
) -> Download:
    """All adjustments of a question, under the heads of their statement. Raises SurecountError."""
    with ask(replace(query, limit=queries.MAX_CSV_ROWS)) as listed:
        answer = listed.answer
        _refuse_cut(answer.next is not None, "a shorter time, or run `surecount query --csv`")
        size, file = _saved(_lines_of_adjustments(query, listed, for_spreadsheet), for_spreadsheet)
    # An inexact measure takes no row away.
    return Download(size, file, answer.covers, answer.notes, bool({*answer.doubts} - {INEXACT}))


def of_records(answer: Mapping[str, Any], zone: str, *, for_spreadsheet: bool) -> Download:
    """The records of an answer of ``explain`` that streams, as ``explain --csv`` prints them. Raises SurecountError."""
    from surecount.answers.explain.sheet import sheet_of  # a view that is never asked needs none of the audit

    _refuse_cut(answer["more"] > 0, "a shorter time, or run `surecount explain --csv`")
    heads, rows = sheet_of(answer)
    if for_spreadsheet:
        at = heads.index("time")
        heads = [LOCAL_DATE, "local_time", *heads]
        rows = ([*local_time(row[at], zone)[:19].split("T"), *row] for row in rows)
    size, file = _saved(map(csv_line, chain([heads], rows)), for_spreadsheet)
    notes = [] if answer["verdict"] == "adds_up" else [answer["summary"]]
    return Download(size, file, None, notes, answer["verdict"] in ("deleted", "differs"))


def _refuse_cut(is_cut: bool, ways_out: str) -> None:
    """A file cannot say that it is cut, so too many rows are an error."""
    if is_cut:
        raise queries.BadQueryError(
            f"the file would have more than {queries.MAX_CSV_ROWS:,} rows", f"ask for {ways_out}"
        )


def _saved(texts: Iterable[str], for_spreadsheet: bool) -> tuple[int, IO[bytes]]:
    try:
        with ExitStack() as unless_saved:
            file = unless_saved.enter_context(tempfile.TemporaryFile())
            if for_spreadsheet:  # without the mark, Excel does not read UTF-8
                file.write(BOM_UTF8)
            file.writelines(text.encode() for text in texts)
            file.flush()
            unless_saved.pop_all()
    except OSError as error:
        raise UnavailableError(
            f"the file cannot be kept in {tempfile.gettempdir()}: {error.strerror}", "free space there, or set TMPDIR"
        ) from None
    return file.tell(), file


def _lines_of_adjustments(query: Query, listed: ListedAdjustments, with_date: bool) -> Iterator[str]:
    """Those columns of the statement that an adjustment has, and then its cause."""
    columns = {
        head: column
        for head, column in columns_of(query, with_date=with_date).items()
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
