"""Find the verdicts on the ids of days, or the tasks that make them."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from surecount.audit.subtotals import day_files, sorted_ids
from surecount.audit.subtotals.choice import overlap
from surecount.audit.subtotals.day_files import IdPart, IdVerdict
from surecount.audit.subtotals.days import Day, Hour, clipped, covers, hours_of, intervals_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_screen import Likeness
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.tasks.kinds import IdSource, JudgeIds, SortIds, cost_of_judging
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.log import Offsets

PART_RECORDS = 3_000_000
"""A part of a day's ids has about so many records at most. They are in memory at once."""
UNSORTED_PARTS = 8
"""A day of so many parts is judged from its files. To read each of them for each part takes no longer than to sort."""


class Judging:
    """Knows which verdicts hold, and which sorted copies the others need.

    A verdict holds if it has searched what ``files`` have between the offsets ``begins`` and its day, and if it relies
    on no record before the offsets ``kept_from``.
    """

    def __init__(
        self, store: Subtotals, likeness: Likeness, files: Sequence[File], begins: Offsets, kept_from: Offsets
    ) -> None:
        self._store = store
        self._likeness = likeness
        self._files = sorted({file.name: file for file in files}.values(), key=_order)
        self._begins = begins
        self._kept_from = kept_from
        self._intervals = intervals_of(files)
        self._holding: dict[IdPart, IdVerdict] = {}
        self._sorted: set[str] = set()
        """The sorted copies at the last look."""
        self._used: set[str] = set()

    def result(self, day: Day) -> str:
        """The name of a day's verdicts."""
        return day.name(day_files.VERSION, self._store.rules.digests, self._likeness)

    def verdicts(self, day: Day) -> list[IdVerdict] | None:
        """Those on all parts of a day. None if one is missing."""
        for division in self._divisions(day):
            if not self._missing(day, division):
                return [self._holding[part] for part in division]
        return None

    def cost(self, day: Day) -> int:
        """That of all its tasks."""
        return cost_of_judging(day.records, sum(file.records for file in self._earlier(day)))

    def tasks(self, day: Day, workers: int) -> list[JudgeIds]:
        """Continue a division that the workers can share evenly, or begin one."""
        divisions = [division for division in self._divisions(day) if len(division) % workers == 0]
        divisions.append(id_parts(day, self.result(day), workers))
        missing = [self._missing(day, division) for division in divisions]
        fewest = min(missing, key=lambda some: len(some) / some[0].parts if some else 0)
        own = self._sources(day.files)
        earlier = self._sources(self._earlier(day))
        before = self._before(day)
        searched = clipped(self._intervals, before)
        return [JudgeIds(day, part, self._likeness, own, earlier, before, searched, self._kept_from) for part in fewest]

    def sorts(self, days: Sequence[Day]) -> dict[str, SortIds]:
        """The tasks for the sorted copies from which the large ones of some days are judged, by name."""
        hours: dict[str, Hour] = {}
        for day in days:
            if day.records > UNSORTED_PARTS * PART_RECORDS:
                hours |= self._hours(day.files) | self._hours(self._earlier(day))
        return {name: SortIds(hour) for name, hour in hours.items() if len(hour.files) > 1}

    def undone(self, sorts: Mapping[str, SortIds]) -> list[SortIds]:
        """Look at which sorted copies there are. Returns the tasks of the others."""
        self._sorted = self._store.sorted_ids.names()
        return [task for name, task in sorts.items() if name not in self._sorted]

    def has_lost_copies(self) -> bool:
        """Whether a copy has gone that tasks were given since the last look."""
        given = self._used & self._sorted
        return bool(given and given - self._store.sorted_ids.names())

    def remove_other_copies(self, hours: range, days: Sequence[Day]) -> None:
        """Delete the copies of some hours that fit neither the files nor these days. A failure costs only space."""
        needed = {*self._used, *self._hours(self._files)}
        for day in days:
            needed.update(self._hours(day.files))
        with suppress(SurecountError):
            self._store.sorted_ids.remove_others(hours, needed)

    def _hours(self, files: Iterable[File]) -> dict[str, Hour]:
        return {sorted_ids.name_of(hour): hour for hour in hours_of(files, self._store.version_of)}

    def _sources(self, files: Iterable[File]) -> list[IdSource]:
        """Each hour of some files as its sorted copy, or else as these files."""
        sources = []
        for name, hour in self._hours(files).items():
            if name in self._sorted:
                self._used.add(name)
                sources.append(IdSource(name, hour.version, hour.records, is_sorted=True))
            else:
                sources += [IdSource(file.name, hour.version, file.records) for file in hour.files]
        return sources

    def _divisions(self, day: Day) -> Iterator[list[IdPart]]:
        result = self.result(day)
        for parts in self._store.days.divisions(result):
            yield [IdPart(result, number, parts) for number in range(parts)]

    def _missing(self, day: Day, division: Sequence[IdPart]) -> list[IdPart]:
        needed = clipped(self._intervals, self._before(day))
        for part in division:
            verdict = None if part in self._holding else self._store.days.verdict(part)
            if verdict is None or not covers(verdict.searched, needed):
                continue
            if all(offset >= self._kept_from.get(at, 0) for at, offset in verdict.relies_from.items()):
                self._holding[part] = verdict
        return [part for part in division if part not in self._holding]

    def _before(self, day: Day) -> Ranges:
        return {at: (self._begins.get(at, begin), begin) for at, (begin, _) in day.ranges.items()}

    def _earlier(self, day: Day) -> list[File]:
        before = self._before(day)
        return [file for file in self._files if overlap(before, file.ranges)]


def id_parts(day: Day, result: str, workers: int) -> list[IdPart]:
    """As many parts for each worker, which fit into memory."""
    parts = workers * max(1, math.ceil(day.records / (PART_RECORDS * workers)))
    return [IdPart(result, number, parts) for number in range(parts)]


def _order(file: File) -> tuple[int, str]:
    return sum(begin for begin, _ in file.ranges.values()), file.name
