"""Collect what is known of each key and window. Beyond a limit it goes to a temporary file, in parts by a hash."""

from __future__ import annotations

import pickle
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import IO, Literal

from surecount.audit.adjustments.merging import Stored
from surecount.audit.adjustments.outputs import Window
from surecount.audit.adjustments.tally import Tally
from surecount.audit.spill import writing

KEPT = 200_000
"""The number of tallies, outputs and distinct values in memory."""
_PARTS = 256

Role = tuple[Literal["counted", "taken", "rest"], int]
"""Which records a tally has, with the number of an entry: those of a recount, those that a void took, or left."""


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


class Sheets:
    """The sheets of all windows. Its methods raise SurecountError if the file cannot be written."""

    def __init__(self) -> None:
        self._sheets: dict[Window, Sheet] = {}
        self._size = 0
        self._file: IO[bytes] | None = None
        self._stored: list[list[int]] = [[] for _ in range(_PARTS)]  # positions in the file

    def close(self) -> None:
        """Delete the file."""
        if self._file is not None:
            self._file.close()

    def of(self, window: Window, size: int = 1) -> Sheet:
        """The sheet to add something to, at once."""
        if self._size >= KEPT:
            self._store()
        self._size += size
        if (sheet := self._sheets.get(window)) is None:
            sheet = self._sheets[window] = Sheet()
        return sheet

    def count(self, window: Window, role: Role, tally: Tally) -> None:
        """Add records."""
        values = sum(len(value) for value in tally.values.values() if isinstance(value, set))
        self.of(window, 1 + values // 8).count(role, tally)

    def __iter__(self) -> Iterator[tuple[Window, Sheet]]:
        if (file := self._file) is None:
            yield from self._sheets.items()
            return
        self._store()
        for positions in self._stored:
            joined: dict[Window, Sheet] = {}
            for position in positions:
                file.seek(position)
                for window, sheet in pickle.load(file):  # the file has no name, and only this process has written it
                    if (known := joined.setdefault(window, sheet)) is not sheet:
                        known.join(sheet)
            yield from joined.items()

    def _store(self) -> None:
        parts: dict[int, list[tuple[Window, Sheet]]] = {}
        for pair in self._sheets.items():
            parts.setdefault(hash(pair[0]) % _PARTS, []).append(pair)
        with writing(self._file) as file:
            self._file = file
            for number, pairs in parts.items():
                self._stored[number].append(file.tell())
                pickle.dump(pairs, file)
        self._sheets, self._size = {}, 0
