"""The moves of records between accounts, added up. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple

from surecount._util.wording import plural
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import MoveCounts
from surecount.history.periods.bounds import shown
from surecount.operate.amend.totals import Cell

MOST_EXAMPLES = 50
_MOST_CELLS = 200_000


class Move(StrEnum):
    """How the new rules change what a record is."""

    REJECTED = "rejected"
    FILTERED = "filtered"
    EMPTIED = "emptied"
    REVIVED = "revived"
    TAKEN_IN = "taken_in"
    ADMITTED = "admitted"
    CHANGED = "changed"
    SHIFTED = "shifted"
    CLEARED = "cleared"
    EXPOSED = "exposed"


_IN_WORDS = {
    Move.REJECTED: "counted → rejected",
    Move.FILTERED: "counted → filtered",
    Move.EMPTIED: "counted → counted without a value",
    Move.REVIVED: "dismissed → counted",
    Move.TAKEN_IN: "rejected → counted",
    Move.ADMITTED: "filtered → counted",
    Move.CHANGED: "counted → counted with another key, amount or time",
    Move.SHIFTED: "counted → counted across the bounds of the recount",
    Move.CLEARED: "rejected → filtered",
    Move.EXPOSED: "filtered → rejected",
}


class Cause(NamedTuple):
    """A move, and ``why``: the reason of a reject, the aggregate that filters, or the field that is empty."""

    move: Move
    why: str = ""


@dataclass
class MovedRecords:
    """Records with one cause. Their event times are from ``first_ms`` to ``last_ms``.

    ``examples`` are some of their origins, as ``void --origin`` takes them. ``detail`` is that of the first reject.
    """

    first_ms: int
    last_ms: int
    records: int = 0
    examples: list[str] = field(default_factory=list)
    detail: str = ""


@dataclass
class Moves:
    """All moves of one recount or rebuild.

    It also knows the keys and windows in which a record has changed, since their distinct counts are then in doubt.
    """

    by_cause: dict[Cause, MovedRecords] = field(default_factory=dict)
    _cells: set[Cell] = field(default_factory=set)
    _wholly_changed: set[str] = field(default_factory=set)

    def add(self, cause: Cause, times: list[int], examples: list[str]) -> None:
        """Add records, given the event time of each, and the origins of the first ones."""
        moved = self.by_cause.setdefault(cause, MovedRecords(times[0], times[0]))
        moved.records += len(times)
        moved.first_ms = min(moved.first_ms, *times)
        moved.last_ms = max(moved.last_ms, *times)
        moved.examples += examples[: MOST_EXAMPLES - len(moved.examples)]

    def of(self, *moves: Move) -> dict[Cause, MovedRecords]:
        """The records that make one of some moves."""
        return {cause: moved for cause, moved in self.by_cause.items() if cause.move in moves}

    def count(self, *moves: Move) -> int:
        """Their number."""
        return sum(moved.records for moved in self.of(*moves).values())

    def first_ms(self, *moves: Move) -> int | None:
        """Their earliest event time. None if there are none."""
        return min((moved.first_ms for moved in self.of(*moves).values()), default=None)

    def touch(self, cell: Cell) -> None:
        """Note that a record of a key and window has changed."""
        if len(self._cells) < _MOST_CELLS:
            self._cells.add(cell)
        else:  # memory stays bounded, at the price of needless marks
            self._wholly_changed.add(cell.aggregate)

    def are_all_touched(self, aggregate: str) -> bool:
        """Whether :meth:`touch` can add nothing for an aggregate."""
        return aggregate in self._wholly_changed

    def is_touched(self, cell: Cell) -> bool:
        """Whether a record of a key and window may have changed."""
        return cell.aggregate in self._wholly_changed or cell in self._cells

    def counts(self, raised: int) -> MoveCounts:
        """What the journal keeps. The recount has ``raised`` some counts by so many records."""
        # A reject that a replay has sent counts already, so the totals know best, unless other records leave them.
        is_hidden = self.count(Move.REJECTED, Move.FILTERED, Move.CHANGED, Move.SHIFTED) > 0
        comes_in = self.count(Move.TAKEN_IN, Move.ADMITTED, Move.REVIVED) if is_hidden else 0
        return MoveCounts(
            rejected=self.count(Move.REJECTED),
            filtered=self.count(Move.FILTERED),
            emptied=self.count(Move.EMPTIED),
            revived=self.count(Move.REVIVED),
            shifted=self.count(Move.SHIFTED),
            exposed=self.count(Move.EXPOSED),
            taken_in=max(raised, comes_in),
        )

    def lines(self, zone: str, *moves: Move) -> Iterator[str]:
        """A line for each cause of some moves, or of all. Times are on the clock of ``zone``."""
        chosen = self.of(*(moves or Move))
        for cause in sorted(chosen, key=lambda cause: [*Move].index(cause.move)):
            moved = chosen[cause]
            times = " to ".join(dict.fromkeys(shown(ms // 1000 * 1000, zone) for ms in (moved.first_ms, moved.last_ms)))
            why = ": ".join(filter(None, (cause.why, moved.detail)))
            line = (
                f"{_IN_WORDS[cause.move]}: {plural(moved.records, 'records')} of {times}, such as {moved.examples[0]}"
            )
            yield f"{line} ({why})" if why else line

    def to_list(self) -> list[dict[str, Any]]:
        """As JSON."""
        return [
            {
                "move": cause.move.value,
                "why": cause.why,
                "detail": moved.detail,
                "records": moved.records,
                "first": to_rfc3339(moved.first_ms),
                "last": to_rfc3339(moved.last_ms),
                "examples": moved.examples,
            }
            for cause, moved in self.by_cause.items()
        ]
