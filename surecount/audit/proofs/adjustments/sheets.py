"""What the proof of a journal knows of one key and window."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from surecount.audit.proofs.adjustments.merging import Stored
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.scratch.by_key import ByKey

KEPT = 200_000
"""The number of tallies, outputs and distinct values in memory."""

Role = tuple[Literal["counted", "held", "taken", "rest"], int]
"""Which records a tally has, with the number of an entry.

They are those of a recount, those that the job held in an open window at its cut, or those that a void took, or left.
"""


@dataclass(slots=True)
class Sheet:
    """One key and window: the audit's own tallies, the outputs, and the rows of statements by their entries."""

    tallies: dict[Role, Tally] = field(default_factory=dict)
    ordinary: list[Stored] = field(default_factory=list)
    adjustments: list[Stored] = field(default_factory=list)
    rows: list[tuple[int, bytes]] = field(default_factory=list)

    def count(self, role: Role, tally: Tally) -> None:
        """Add records."""
        if (known := self.tallies.setdefault(role, tally)) is not tally:
            known.add(tally)

    def join(self, other: Sheet) -> None:
        """Add all that another one has."""
        for role, tally in other.tallies.items():
            self.count(role, tally)
        self.ordinary += other.ordinary
        self.adjustments += other.adjustments
        self.rows += other.rows


def by_window() -> ByKey[Window, Sheet]:
    """A place for the sheets of all windows."""
    return ByKey(Sheet, KEPT)


def add_tally(sheets: ByKey[Window, Sheet], window: Window, role: Role, tally: Tally) -> None:
    """Add records to a window's sheet."""
    values = sum(len(value) for value in tally.values.values() if isinstance(value, set))
    sheets.of(window, 1 + values // 8).count(role, tally)
