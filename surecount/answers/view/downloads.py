"""The CSV files that the view serves. Statements and their adjustments have the same heads, and local times."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from surecount._util.spreadsheet import Cell
from surecount.answers.view.period_adjustments import CAUSE_HEADS, cause_cells, sums_in
from surecount.answers.view.queries import Query
from surecount.answers.view.sheets import cells_of, columns_of, is_text
from surecount.answers.view.snapshots import Answer
from surecount.answers.view.spans import local_time
from surecount.answers.view.tables import COUNT

Sheet = tuple[list[str], Iterable[list[Cell]]]
"""The heads and the rows of a file."""


def sheet_of_windows(query: Query, answer: Answer) -> Sheet:
    """Windows or groups, as ``query --csv`` prints them."""
    columns = columns_of(query, answer.rows)
    return [*columns], cells_of(answer.rows, columns, query.zone_name)


def sheet_of_adjustments(query: Query, answer: Answer) -> Sheet:
    """Those columns of the statement that an adjustment has, and then its cause."""
    columns = {
        head: column
        for head, column in columns_of(query).items()
        if is_text(column) or column == COUNT or column.startswith("sum.")
    }
    for name in sums_in(query, answer):
        if f"sum.{name}" not in columns.values():  # an upgrade has added it since the close
            columns[f"sum.{name}"] = f"sum.{name}"
    has_local_times = query.zone_name != "UTC"
    heads = [*columns]
    for head in (*CAUSE_HEADS, *(["local_at"] if has_local_times else [])):
        heads.append(f"adjustment.{head}" if head in columns else head)  # a field keeps its name

    def rows() -> Iterator[list[Cell]]:
        for row, cells in zip(answer.rows, cells_of(answer.rows, columns, query.zone_name), strict=True):
            cells.extend(cause_cells(row))
            if has_local_times:
                cells.append(row["at"] and local_time(row["at"], query.zone_name))
            yield cells

    return heads, rows()
