"""Look for event ids in the files whose event times may have them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import numpy as np

from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.subtotals import id_rows
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.times import Times
from surecount.audit.subtotals.volumes import index_of
from surecount.model.spec import NEVER

Found = dict[int, IdRows]
"""The rows with the sought ids, by the version of the job's configuration."""


class IdFile(NamedTuple):
    """What a search needs to know of a file or a series."""

    name: str
    times: Times
    version: int


class SearchArea(NamedTuple):
    """The ``files`` of a search, their number of ``records``, and the times of :class:`IdSearch`."""

    files: Sequence[IdFile]
    records: int
    reach_ms: int
    recent_ms: int


@dataclass(frozen=True)
class IdSearch:
    """Some ids, and where to look for them.

    Each is sought within ``reach_ms`` of its event time, or only at that time if it ``is_exact``. Files with an event
    after ``recent_ms`` are asked for all ids, unless it ``skips_recent``.
    """

    ids: U64
    times: Ints
    is_exact: Mask
    reach_ms: int
    recent_ms: int
    skips_recent: bool = False

    @classmethod
    def everywhere(cls, ids: U64) -> IdSearch:
        """The search for some ids in all files."""
        return cls(ids, np.zeros(len(ids), np.int64), np.zeros(len(ids), bool), 0, NEVER)

    def widened(self, chosen: Mask) -> IdSearch:
        """The search for those that this one has not found at their exact times."""
        ids = self.ids[chosen]
        is_exact = np.zeros(len(ids), bool)
        return IdSearch(ids, self.times[chosen], is_exact, self.reach_ms, self.recent_ms, skips_recent=True)

    def ids_for(self, times: Times) -> IdSet | None:
        """Those that a file with these times is asked for."""
        if not times:
            return None
        if self._is_recent(times):
            return None if self.skips_recent else self._all
        near = [ids for some in self._by_time for ids in some.near(times)]
        return IdSet(np.concatenate(near)) if near else None

    def run(self, manifest: Manifest, files: Iterable[IdFile]) -> Found:
        """Search subtotals. Raises SurecountError, such as LostFileError."""
        found: dict[int, list[IdRows]] = {}
        for name, times, version in self._without_series(manifest, files) if len(self.ids) else ():
            if ids := self.ids_for(times):
                with manifest.opened(name) as opened:
                    rows = opened.with_ids(ids)
                if len(rows.rows):
                    found.setdefault(version, []).append(rows)
        return {version: id_rows.joined(several) for version, several in found.items()}

    def _without_series(self, manifest: Manifest, files: Iterable[IdFile]) -> Iterator[IdFile]:
        """Replace each series that may have an id by its files. A recent one may begin with files that are not."""
        for file in (file for file in files if file.times):
            if not index_of(file.name):
                yield file
            elif self._is_recent(file.times) or any(some.near(file.times) for some in self._by_time):
                with manifest.index(index_of(file.name)) as index:
                    members = index.times(file.name)
                yield from (IdFile(name, times, file.version) for name, times in members.items())

    def _is_recent(self, times: Times) -> bool:
        return times[-1][1] > self.recent_ms

    @cached_property
    def _all(self) -> IdSet:
        return IdSet(self.ids)

    @cached_property
    def _by_time(self) -> list[_ByTime]:
        reaches = (self.is_exact, 0), (~self.is_exact, self.reach_ms)
        return [_ByTime(self.ids[chosen], self.times[chosen], reach_ms) for chosen, reach_ms in reaches]


class _ByTime:
    def __init__(self, ids: U64, times: Ints, reach_ms: int) -> None:
        order = np.argsort(times)
        self._ids = ids[order]
        self._times = times[order]
        self._reach_ms = reach_ms

    def near(self, intervals: Times) -> list[U64]:
        """The ids within reach of each interval that has any."""
        widened = [(begin - self._reach_ms, end + self._reach_ms) for begin, end in intervals]
        return [self._ids[first:after] for first, after in self._times.searchsorted(widened).tolist() if first < after]
