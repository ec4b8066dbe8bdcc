"""Keep the event ids that no subtotal has."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from surecount.audit.dedup.events import EVENTS
from surecount.audit.follow import migrations
from surecount.audit.follow.shelf import Shelf, Shelved
from surecount.audit.scratch.spill import Rows
from surecount.audit.subtotals.id_search import IdSearch
from surecount.audit.subtotals.id_table import IdTable, id_members
from surecount.audit.subtotals.times import times_of

SUFFIX = "event-ids"
MOST_ROWS = 1_000_000
"""An archive has about so many ids at most."""


class OwnIds:
    """The ids on a shelf. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self._shelf = Shelf(folder)
        self._waiting: list[Rows] = []
        self._searched: Sequence[Shelved] = ()
        migrations.move_ids(self._shelf, self._write)
        self.roll_back()

    @property
    def head(self) -> Mapping[str, Any]:
        """That of the last commit."""
        return migrations.ids_head(self._shelf.head)

    def near(self, search: IdSearch) -> list[Rows]:
        """The records that a search finds, as rows of ``EVENTS``."""
        found = []
        for file in self._searched:
            if ids := search.ids_for(file.times):
                with self._shelf.opened(file) as archive:
                    found.append(IdTable(archive, EVENTS, file.rows).with_ids(ids))
        return found

    def add(self, events: Rows) -> None:
        """Add records. They are found from the next commit on."""
        if len(events):
            self._waiting.append(events)
        if sum(map(len, self._waiting)) >= MOST_ROWS:
            self._flush()

    def commit(self, head: Mapping[str, Any], dropped_ms: int) -> None:
        """Keep what was added. Archives whose event times are all before ``dropped_ms`` are deleted."""
        shelf = self._shelf
        self._flush()
        shelf.drop({one for one in shelf.archives if one.times[-1][1] <= dropped_ms})
        while small := shelf.to_merge(MOST_ROWS):
            self._write(np.concatenate([*map(self._all_of, small)]), small[0].level + 1)
            shelf.drop(small)
        shelf.commit(head)
        self._searched = [*shelf.archives]

    def roll_back(self) -> None:
        """Forget what was added since the last commit."""
        self._waiting = []
        self._shelf.roll_back()
        self._searched = [*self._shelf.archives]

    def _flush(self) -> None:
        if self._waiting:
            self._write(np.concatenate(self._waiting))
        self._waiting = []

    def _write(self, events: Rows, level: int = 0) -> None:
        self._shelf.add(id_members(events), len(events), times_of(events["time"]), level)

    def _all_of(self, file: Shelved) -> Rows:
        with self._shelf.opened(file) as archive:
            return IdTable(archive, EVENTS, file.rows).all()
