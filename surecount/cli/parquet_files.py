"""The Parquet files of ``query`` and ``periods export``."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from surecount._util.wording import plural
from surecount.answers.view import parquet, queries
from surecount.answers.view.queries import Query
from surecount.cli.console import err
from surecount.cli.notes import print_note
from surecount.history.journal.entries import Close
from surecount.history.periods import stored
from surecount.history.periods.shapes import aggregate_of
from surecount.history.periods.sheet import rows_in
from surecount.model.config import Pipeline


class ParquetFile:
    """A file that appears whole, or not at all."""

    def __init__(self, query: Query, path: Path) -> None:
        self._query = query
        self._path = path
        self._draft = tempfile.TemporaryFile()  # noqa: SIM115
        self._written = parquet.Written(0, 0)

    def write(self, batches: Iterable[parquet.Batch]) -> None:
        """Replace the rows of the draft."""
        self._written = parquet.write(self._draft, self._query, batches)

    def save(self) -> None:
        """Put the draft at its path, and say so."""
        stored.save(self._draft, self._path)
        err.print(f"wrote {plural(self._written.rows, 'rows')} to {self._path}", soft_wrap=True)
        if self._written.marked:
            print_note(f"rows with marks: {self._written.marked:,}; see the last five columns")

    def close(self) -> None:
        """Delete the draft."""
        self._draft.close()


def save_statement(path: Path, pipeline: Pipeline, close: Close, aggregate: str | None) -> None:
    """Write the rows of one aggregate of a period, after its digest is checked."""
    name = stored.chosen_aggregate(close, aggregate)
    shape = aggregate_of(name, close.aggregates[name])
    file = ParquetFile(queries.parse(pipeline, shape), path)
    with closing(file), stored.exported(pipeline, close) as lines:
        file.write(parquet.batches_of_statement(rows_in(shape, lines)))
        file.save()
