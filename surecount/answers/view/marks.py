"""Count the marks of an answer's rows, so that its notes need not keep the rows. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from surecount.answers.view.entries import LATE, PARTIAL
from surecount.answers.view.queries import HOW_TO_ASK
from surecount.answers.view.sheets import marked
from surecount.history.outputs.measures import LOWER_BOUND, NOT_MERGED, PARTIAL_MEASURES, UNSETTLED

_NOTES = {
    NOT_MERGED: "distinct is null in rows that cover several keys or windows, as a value may be in more than one; "
    + HOW_TO_ASK,
    LOWER_BOUND: "distinct is a lower bound where it is marked so: records came very late, and their values may be new",
    UNSETTLED: "measures that are marked as unsettled may have void events, or count a value twice: after their "
    "window has ended, `surecount close` or `surecount void PIPELINE --settle` settles them, or says why it cannot",
}
"""What an answer says if one of its rows has this member."""
_NEGATIVE_LATE = "late is the change of count since the result: it is negative where a void or recount took records out"


@dataclass
class Tally:
    """What the notes of an answer need to know of its rows.

    - ``members``: the members of all rows that were added.
    - ``partial_rows``: the number of rows that are partial as a whole.
    - ``rows_with_partial_measures``, ``partial_measures``: the number of the other partial rows, and their measures.
    """

    rows: int = 0
    members: set[str] = field(default_factory=set)
    has_negative_late: bool = False
    partial_rows: int = 0
    rows_with_partial_measures: int = 0
    partial_measures: dict[str, None] = field(default_factory=dict)

    @classmethod
    def of(cls, rows: Sequence[Mapping[str, Any]]) -> Tally:
        """Count some rows."""
        tally = cls()
        tally.add(len(rows), rows)
        return tally

    def add(self, count: int, noted: Iterable[Mapping[str, Any]]) -> None:
        """Add ``count`` rows. ``noted`` has at least those with a mark, or with a negative ``late``."""
        self.rows += count
        for row in noted:
            self.members.update(row)
            self.has_negative_late |= row.get(LATE, 0) < 0
            if PARTIAL_MEASURES in row:
                self.rows_with_partial_measures += 1
                self.partial_measures.update(dict.fromkeys(marked(row, PARTIAL_MEASURES)))
            elif PARTIAL in row:
                self.partial_rows += 1

    @property
    def notes(self) -> list[str]:
        """Why measures of some rows are null or not exact, or why ``late`` is negative."""
        notes = [note for member, note in _NOTES.items() if member in self.members]
        if self.has_negative_late:
            notes.append(_NEGATIVE_LATE)
        return notes


def notes_of(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """The notes about some rows, as :attr:`Tally.notes`."""
    return Tally.of(rows).notes
