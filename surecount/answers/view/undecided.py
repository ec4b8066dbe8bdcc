"""Refuse to choose or to rank rows by a measure that is unsettled.

After a void or a recount, such a value may be too high or too low. A mark on the rows of the answer is not enough: the
rows that it has left out, or has moved to a later page, would show none.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from decimal import Decimal

from sqlalchemy import Table

from surecount.answers.view.measure_columns import selected
from surecount.answers.view.queries import Query
from surecount.answers.view.row_batches import Row
from surecount.errors import SurecountError
from surecount.history.outputs.measures import UNSETTLED


class UndecidedError(SurecountError):
    """The rows of an answer would depend on an unsettled measure."""


def searches(query: Query, table: Table) -> Iterator[tuple[str, Query]]:
    """For each compared measure that may be unsettled, the question for one row in which it is."""
    if query.after is not None:  # the first page has searched all rows
        return
    # A table gets the column of a mark with the first row that has it, so most questions need no search.
    columns = selected(query.aggregate, table, is_grouped=query.is_grouped)
    doubted = [column for column in dict.fromkeys(query.compared) if f"{UNSETTLED}.{column}" in columns]
    # A row that misses another threshold is in no answer, whatever its measure turns out to be.
    others = [(column, least) for column, least in query.at_least if column not in doubted]
    for column in doubted:
        is_marked = f"{UNSETTLED}.{column}", Decimal(1)
        yield column, replace(query, at_least=(*others, is_marked), order=None, descending=False, limit=1)


def refusal(query: Query, column: str, row: Row) -> UndecidedError:
    """The error for a row in which a compared ``column`` is unsettled."""
    option = "order" if column == query.order else "at least"
    of_key = f" for {json.dumps(row['key'], ensure_ascii=False)}" if "key" in row else ""
    since = f" from {row['start']}" if "start" in row else ""
    return UndecidedError(
        f"{option} {column}: it is unsettled{of_key}{since}, so it may be too high or too low",
        "ask without comparing it, to see the rows with their marks, or ask about another key or time; once its window "
        "has ended, `surecount void PIPELINE --settle` or `surecount close` settles it",
        exit_code=1,
    )
