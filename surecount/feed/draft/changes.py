"""Recognize the envelopes in which Debezium, Maxwell and AWS DMS write the changes of a table."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from surecount.feed.draft import connect
from surecount.feed.draft.columns import Column


class Changes(NamedTuple):
    """Records that are changes of rows.

    - ``tool``: what wrote them
    - ``operation``: the field that says what kind of change a record is
    - ``adding``: its values for an insert, and for a row of a snapshot
    - ``row``: the fields of the new row
    - ``table``: the field that names the table, if the envelope has one
    """

    tool: str
    operation: Column
    adding: tuple[str, str]
    row: list[Column]
    table: Column | None

    @property
    def adding_rows(self) -> set[int]:
        """The numbers of the records that add a row."""
        return {row for row, value in self.operation.by_row.items() if value in self.adding}

    @property
    def others(self) -> int:
        """The number of records that add no row."""
        return self.operation.total - sum(self.operation.counts[value] for value in self.adding)


class _Envelope(NamedTuple):
    """An envelope with the row in ``data``. The other members are dotted paths; ``mark`` tells it from an event."""

    tool: str
    operation: str
    adding: tuple[str, str]
    table: str
    mark: str


_ENVELOPES = (
    _Envelope("Maxwell", "type", ("insert", "bootstrap-insert"), table="table", mark="database"),
    _Envelope("AWS DMS", "metadata.operation", ("insert", "load"), "metadata.table-name", "metadata.record-type"),
)


def recognized(columns: Sequence[Column]) -> Changes | None:
    """Return the changes, if the records have one of the known envelopes."""
    by_name = {column.name: column for column in columns}
    if (op := connect.operation(columns)) is not None:
        row = [column for column in columns if connect.is_of_row(column, op)]
        table = by_name.get(".".join((*op.parts[:-1], "source", "table")))
        return Changes("Debezium", op, ("c", "r"), row, table)
    row = [column for column in columns if column.parts[0] == "data" and len(column.parts) > 1]
    for envelope in _ENVELOPES:
        if not row or not {envelope.operation, envelope.table, envelope.mark} <= by_name.keys():
            continue
        operation = by_name[envelope.operation]
        if operation.counts.keys() & {*envelope.adding, "update", "delete"}:
            return Changes(envelope.tool, operation, envelope.adding, row, by_name[envelope.table])
    return None
