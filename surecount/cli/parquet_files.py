"""The Parquet files of ``query`` and ``periods export``."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from surecount._util.wording import plural
from surecount.answers.view import parquet, queries
from surecount.answers.view.answers import Answer, Answers
from surecount.answers.view.queries import Query
from surecount.answers.view.sheets import Row
from surecount.answers.view.snapshots import read_rows
from surecount.cli.console import err
from surecount.cli.notes import print_note
from surecount.history.journal.entries import Close
from surecount.history.periods import stored
from surecount.history.periods.shapes import aggregate_of
from surecount.history.periods.sheet import rows_in
from surecount.model.config import Pipeline


def save_rows(path: Path, query: Query, rows: Iterable[Row]) -> None:
    """Write a file that appears whole, or not at all."""
    with tempfile.TemporaryFile() as file:
        written = parquet.write(file, query, rows)
        stored.save(file, path)
    _tell(path, written)


def save_answer(path: Path, answers: Answers, query: Query) -> tuple[Answer, int]:
    """Write the rows of one snapshot. Returns the answer without them, and their number."""
    attempts: list[parquet.Written] = []  # the alternate database begins again
    with tempfile.TemporaryFile() as file:

        def write(rows: Iterator[Row]) -> None:
            attempts.append(parquet.write(file, query, rows))

        answer = answers.run(lambda snapshot: read_rows(snapshot, query, write))
        stored.save(file, path)
    _tell(path, attempts[-1])
    return answer, attempts[-1].rows


def save_statement(path: Path, pipeline: Pipeline, close: Close, aggregate: str | None) -> None:
    """Write the rows of one aggregate of a period, after its digest is checked."""
    name = stored.chosen_aggregate(close, aggregate)
    shape = aggregate_of(name, close.aggregates[name])
    with stored.exported(pipeline, close) as lines:
        rows = map(parquet.as_answered, rows_in(shape, lines))
        save_rows(path, queries.parse(pipeline, shape), rows)


def _tell(path: Path, written: parquet.Written) -> None:
    err.print(f"wrote {plural(written.rows, 'rows')} to {path}", soft_wrap=True)
    if written.marked:
        print_note(f"rows with marks: {written.marked:,}; see the last five columns")
