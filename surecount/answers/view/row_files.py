"""Write all rows of an answer as CSV or JSON, in constant memory.

The rows wait in a temporary file. So a slow reader holds no snapshot of the database, and an error leaves no half text.
"""

from __future__ import annotations

import json
import marshal
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import batched
from typing import Any

from surecount._util.spreadsheet import csv_cells, csv_line
from surecount.answers.view.entries import PARTIAL
from surecount.answers.view.queries import Query
from surecount.answers.view.row_batches import Row, RowBatch
from surecount.answers.view.sheets import INCOMPLETE, columns_of
from surecount.errors import SurecountError
from surecount.history.outputs.measures import MARKS

_ALL_MARKS = (*MARKS, PARTIAL)
_FLAGS = (PARTIAL, INCOMPLETE)
_ROWS_AT_ONCE = 1_000
_BEFORE_ROWS, _AFTER_ROWS = '{\n  "rows": [', "\n  ]\n}"


class _Waiting:
    """Pieces of a text in a temporary file, which has no name, and ends with :meth:`close`."""

    def __init__(self) -> None:
        self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
        self._sizes: list[int] = []

    def close(self) -> None:
        """Delete the file."""
        self._file.close()

    def _keep(self, pieces: Iterable[Any]) -> None:
        """Replace what is kept: if a database fails, the alternate one begins again."""
        self._file.seek(0)
        self._sizes = []
        for piece in pieces:
            unwritten = memoryview(marshal.dumps(piece, 2))  # later versions search for repeated objects
            self._sizes.append(len(unwritten))
            try:
                while unwritten:
                    unwritten = unwritten[self._file.write(unwritten) :]
            except OSError as error:
                raise SurecountError(
                    f"the rows cannot be kept in {tempfile.gettempdir()}: {error.strerror}",
                    "free space there, or set TMPDIR to another folder",
                ) from None

    def _kept(self) -> Iterator[Any]:
        self._file.seek(0)
        for size in self._sizes:
            yield marshal.loads(self._file.read(size))  # only this object has the file


class CsvFile(_Waiting):
    """Give :meth:`write` to ``ask`` as ``into``, then read :meth:`text`, then close it.

    ``verbatim`` is as for :func:`csv_line`. ``escape`` is applied to each text before. For ``with_date``, see
    :func:`columns_of`.
    """

    def __init__(
        self,
        query: Query,
        *,
        verbatim: bool = False,
        escape: Callable[[str], str] | None = None,
        with_date: bool = False,
    ) -> None:
        super().__init__()
        self._query = query
        self._verbatim = verbatim
        self._escape = escape
        self._with_date = with_date
        self._columns = [*columns_of(query, with_date=with_date).values()]
        self._marks: set[str] = set()

    def write(self, batches: Iterable[RowBatch]) -> None:
        """Take all rows of an answer. Raises SurecountError."""
        self._marks = set()
        self._keep(map(self._piece, batches))

    def text(self, *, lacks_windows: bool = False) -> Iterator[str]:
        """The file in pieces. Its last columns are the marks that some row has.

        If it ``lacks_windows``, and no row is incomplete, a last row without numbers stands for these windows.
        """
        marked = dict.fromkeys([*self._marks, *[INCOMPLETE] * lacks_windows])
        columns = columns_of(self._query, [marked], with_date=self._with_date)
        yield csv_line(self._escaped([*columns]), verbatim=self._verbatim)
        marks = [*columns.values()][len(self._columns) :]
        for lines, marks_of_batch in self._kept():
            if marks:
                ends = [marks_of_batch.get(mark) or ["false" if mark in _FLAGS else ""] * len(lines) for mark in marks]
                lines = map(",".join, zip(lines, *ends, strict=True))
            yield "\n".join(lines) + "\n"
        if lacks_windows and INCOMPLETE not in self._marks:
            yield csv_line([True if column == INCOMPLETE else None for column in columns.values()])

    def _piece(self, batch: RowBatch) -> tuple[list[str], dict[str, list[str]]]:
        """The lines of a batch without marks, and the cells of the marks that it has."""
        columns = [self._cells(batch, column) for column in self._columns]
        marks = {mark for mark in _ALL_MARKS if any(mark in row for row in batch.noted.values())}
        if batch.has_incomplete:
            marks.add(INCOMPLETE)
        self._marks |= marks
        lines = [*map(",".join, zip(*columns, strict=True))]
        return lines, {mark: [*self._cells(batch, mark)] for mark in marks}

    def _cells(self, batch: RowBatch, column: str) -> Sequence[str]:
        return csv_cells(self._escaped(batch.cells(column)), verbatim=self._verbatim)

    def _escaped(self, cells: Sequence[Any]) -> Sequence[Any]:
        if (escape := self._escape) is None:
            return cells
        return [escape(cell) if isinstance(cell, str) else cell for cell in cells]


class JsonFile(_Waiting):
    """Like :class:`CsvFile`, for indented JSON."""

    def write(self, batches: Iterable[RowBatch]) -> None:
        """Take all rows of an answer. Raises SurecountError."""
        self._keep(_json_of(batch.rows) for batch in batches)

    def text(self, answer: Mapping[str, Any]) -> Iterator[str]:
        """The JSON of an answer in pieces, with the rows in place of its first member, an empty ``rows``."""
        return _with_rows(answer, self._kept())


def json_text(answer: Mapping[str, Any], rows: Iterable[Row]) -> Iterator[str]:
    """Like :meth:`JsonFile.text`, for rows that already wait on disk."""
    return _with_rows(answer, map(_json_of, batched(rows, _ROWS_AT_ONCE, strict=False)))


def _json_of(rows: Sequence[Row]) -> str:
    return _indented({"rows": rows}).removeprefix(_BEFORE_ROWS).removesuffix(_AFTER_ROWS)


def _with_rows(answer: Mapping[str, Any], pieces: Iterable[str]) -> Iterator[str]:
    yield _BEFORE_ROWS
    has_rows = False
    for piece in pieces:
        yield f",{piece}" if has_rows else piece
        has_rows = True
    if has_rows:
        yield "\n  "
    yield _indented(answer).removeprefix(_BEFORE_ROWS) + "\n"


def _indented(content: Mapping[str, Any]) -> str:
    return json.dumps(content, indent=2, default=str)
