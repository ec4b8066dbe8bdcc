"""Choose the tables from which an aggregate is published. The job's outputs decide, not a pipeline file."""

from __future__ import annotations

from typing import NamedTuple

from sqlalchemy import Connection, Table, func, select

from surecount.answers.view.entries import START, Entry, age_order, shape_of
from surecount.answers.view.former import read_former
from surecount.answers.view.incomplete import read_incomplete_before
from surecount.answers.view.layout import read_entries
from surecount.answers.view.tables import Tables
from surecount.model.config import Pipeline
from surecount.model.spec import Window


class Choice(NamedTuple):
    """The tables of an aggregate.

    - ``incomplete_before``: windows that start before it may lack outputs. Empty if none does.
    - ``kept_since``: windows that ended by then are deleted.
    - ``is_disputed``: the pipeline gives the aggregate another key than these tables have.
    """

    entry: Entry
    incomplete_before: str
    kept_since: str
    is_disputed: bool


def choose(pipeline: Pipeline, name: str, connection: Connection, tables: Tables) -> Choice | None:
    """The tables with the newest window of an aggregate, which the pipeline may lack. None if it has no tables."""
    entries, aggregate = read_entries(connection, tables), pipeline.spec().by_name.get(name)
    stated = entries.get(shape_of(aggregate)) if aggregate else None
    namesakes = [entry for entry in entries.values() if entry.shape.aggregate == name]
    if not namesakes:
        return None

    def rank(entry: Entry) -> tuple[object, ...]:
        starts = (connection.scalar(select(func.max(table.c[START]))) for table in row_tables(tables, entry))
        return max(start or "" for start in starts), entry is stated, age_order(entry)

    entry = max(namesakes, key=rank) if len(namesakes) > 1 else namesakes[0]
    is_disputed = aggregate is not None and entry is not stated
    if entry is not stated:
        aggregate = read_former(connection, tables, [entry], ()).get(name)
    # Without a closed window, its length is unknown. Then each window that starts before a gap counts as incomplete.
    window = aggregate.window if aggregate else Window(1)
    kept_since = max(connection.scalar(select(tables.about.c.kept_since)) or "", entry.kept_since)
    return Choice(entry, read_incomplete_before(connection, tables, window) or "", kept_since, is_disputed)


def row_tables(tables: Tables, entry: Entry) -> list[Table]:
    """The tables whose rows are published."""
    return [tables.windows(entry), *([tables.running(entry)] if entry.running else [])]
