"""Look for event ids in the files whose event times may have them, and keep those that no subtotal has."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar

import numpy as np

from surecount.audit.events import EVENTS
from surecount.audit.follow import former
from surecount.audit.follow.shelf import Shelf, Shelved
from surecount.audit.offsets.matching import U64
from surecount.audit.records.times import NEVER
from surecount.audit.records.wide_ints import Ints
from surecount.audit.spill import Rows
from surecount.audit.subtotals.archive import id_members
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.times import Times, times_of


class _HasTimes(Protocol):
    @property
    def times(self) -> Times: ...


F = TypeVar("F", bound=_HasTimes)

SUFFIX = "event-ids"
MOST_ROWS = 1_000_000
"""An archive has about so many ids at most."""


class Sought:
    """Some ids, each to be sought among the events within ``reach_ms`` of its event time."""

    def __init__(self, ids: U64, times: Ints, reach_ms: int) -> None:
        order = np.argsort(times)
        self._ids = ids[order]
        self._times = times[order]
        self._reach_ms = reach_ms

    def near(self, intervals: Times) -> U64:
        """Those that a file with these times may have. Some may be there twice."""
        widened = [(begin - self._reach_ms, end + self._reach_ms) for begin, end in intervals]
        return np.concatenate([self._ids[first:after] for first, after in self._times.searchsorted(widened).tolist()])


class IdFiles(ABC, Generic[F]):
    """Files with earlier records. Each answer has rows of ``EVENTS``."""

    def near(self, sought: Sequence[Sought], recent_ms: int, of_recent: U64) -> list[Rows]:
        """The records of the ``sought`` ids. Files with an event after ``recent_ms`` are asked for ``of_recent``."""
        recent = IdSet(of_recent)
        found = []
        for file in self._files():
            if file.times[-1][1] > recent_ms:
                found += [self._with_ids(file, recent)] if recent else []
            elif len(ids := np.concatenate([of_recent[:0], *(one.near(file.times) for one in sought)])):
                found.append(self._with_ids(file, IdSet(ids)))
        return found

    @abstractmethod
    def _files(self) -> Sequence[F]:
        """Those that have times."""

    @abstractmethod
    def _with_ids(self, file: F, ids: IdSet) -> Rows:
        """The records of one file."""


class OwnIds(IdFiles[Shelved]):
    """The ids on a shelf, into which it moves those of 0.3.0. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self._shelf = Shelf(folder)
        self._waiting: list[Rows] = []
        self._searched: Sequence[Shelved] = ()
        if (file := folder.with_suffix(f".{former.IDS}")).is_file():
            self._migrate(file)
        self.roll_back()

    @property
    def head(self) -> Mapping[str, Any]:
        """That of the last commit."""
        return self._shelf.head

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

    def _migrate(self, file: Path) -> None:
        """The file goes last, so after a crash all is done again."""
        self._shelf.drop({*self._shelf.archives})
        with former.opened(file) as old:
            for events in old.ids():
                self.add(events)
            self.commit(old.head, NEVER)
        former.remove(file)

    def _flush(self) -> None:
        if self._waiting:
            self._write(np.concatenate(self._waiting), 0)
        self._waiting = []

    def _write(self, events: Rows, level: int) -> None:
        self._shelf.add(id_members(events, "origin"), len(events), times_of(events["time"]), level)

    def _all_of(self, file: Shelved) -> Rows:
        with self._shelf.opened(file) as archive:
            return archive.id_rows(EVENTS, file.rows)

    def _files(self) -> Sequence[Shelved]:
        return self._searched

    def _with_ids(self, file: Shelved, ids: IdSet) -> Rows:
        with self._shelf.opened(file) as archive:
            return archive.with_ids(ids, EVENTS, file.rows)
