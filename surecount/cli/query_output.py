"""Print the rows of ``surecount query`` in each format. Only a table has them all in memory."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from surecount._util.foreign_text import visible
from surecount.answers.view.queries import Query
from surecount.answers.view.row_batches import Row, RowBatch
from surecount.answers.view.row_files import CsvFile, JsonFile
from surecount.answers.view.sheets import table_of
from surecount.cli.notes import print_note
from surecount.cli.rows import print_table


class Output:
    """A format. It takes the rows while they are read, and prints them when the answer is whole."""

    def write(self, batches: Iterable[RowBatch]) -> None:
        """Take all rows, in place of those of a database that has failed."""
        raise NotImplementedError

    def print(self, answer: Mapping[str, Any]) -> None:
        """Print the rows. ``answer`` is the JSON of the answer without them."""
        raise NotImplementedError

    def close(self) -> None:
        """Delete temporary files."""


def output_for(query: Query, parquet: Path | None, *, as_json: bool, as_csv: bool, verbatim: bool) -> Output:
    """The format that the options choose."""
    if parquet is not None:
        return _Parquet(query, parquet)
    if as_json:
        return _Json()
    if as_csv:
        return _Csv(query, verbatim=verbatim)
    return _Table(query)


class _Table(Output):
    def __init__(self, query: Query) -> None:
        self._query = query
        self._rows: list[Row] = []

    def write(self, batches: Iterable[RowBatch]) -> None:
        self._rows = [row for batch in batches for row in batch.rows]

    def print(self, answer: Mapping[str, Any]) -> None:  # noqa: ARG002
        print_table(*table_of(self._query, self._rows))


class _Json(Output):
    def __init__(self) -> None:
        self._file = JsonFile()

    def write(self, batches: Iterable[RowBatch]) -> None:
        self._file.write(batches)

    def print(self, answer: Mapping[str, Any]) -> None:
        sys.stdout.writelines(self._file.text(answer))

    def close(self) -> None:
        self._file.close()


class _Csv(Output):
    def __init__(self, query: Query, *, verbatim: bool) -> None:
        self._file = CsvFile(query, verbatim=verbatim, escape=visible if sys.stdout.isatty() else None)

    def write(self, batches: Iterable[RowBatch]) -> None:
        self._file.write(batches)

    def print(self, answer: Mapping[str, Any]) -> None:
        sys.stdout.writelines(self._file.text(lacks_windows="deleted_before" in answer))

    def close(self) -> None:
        self._file.close()


class _Parquet(Output):
    def __init__(self, query: Query, path: Path) -> None:
        from surecount.cli.parquet_files import ParquetFile  # Arrow takes long to import

        self._path = path
        self._file = ParquetFile(query, path)

    def write(self, batches: Iterable[RowBatch]) -> None:
        self._file.write(batches)

    def print(self, answer: Mapping[str, Any]) -> None:
        if "deleted_before" in answer:  # a loader would take the file for a whole one
            print_note(f"{self._path} is not written")
        else:
            self._file.save()

    def close(self) -> None:
        self._file.close()
