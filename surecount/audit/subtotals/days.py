"""Group the files of some ranges into days, and those of a day into stretches to merge and hours to sort. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from surecount.audit.subtotals.choice import Piece, size
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.rules import digest_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.model.spec import DAY_MS

STRETCH_FILES = 16
"""So many files of a day are merged at most. Their rows must fit into memory, even if no two have the same key."""
HOUR_FILES = 512
"""The ids of so many files are sorted together at most. A worker's temporary file has them all."""
DAY_HOURS = 24

Intervals = dict[TopicPartition, list[tuple[int, int]]]
"""Ascending ranges of offsets, with gaps between them."""


class Day(NamedTuple):
    """Files that follow each other, have the same rules, and end on the same day since 1970. Or a stretch of these.

    A file may begin before its piece.
    """

    number: int
    pieces: Sequence[Piece]

    @property
    def files(self) -> list[File]:
        """The file of each piece."""
        return [file for _, file in self.pieces if file is not None]

    @property
    def ranges(self) -> Ranges:
        """The offsets of all its pieces."""
        last = self.pieces[-1].ranges
        return {at: (begin, last[at][1]) for at, (begin, _) in self.pieces[0].ranges.items()}

    @property
    def records(self) -> int:
        """The number of records in its files."""
        return sum(file.records for file in self.files)

    @property
    def is_whole(self) -> bool:
        """Whether it has all records of its files."""
        return size(self.ranges) == sum(size(file.ranges) for file in self.files)

    def name(self, *settings: object) -> str:
        """The name of a result of its records and ``settings``. It changes when a file is counted again."""
        offsets = {at: (begin, end) for at, (begin, end) in self.ranges.items() if begin < end}
        return f"{self.number}-{digest_of([(file.name, file.at_ms) for file in self.files], offsets, *settings)}"

    def stretches(self) -> Iterator[Day]:
        """Divide it for merging."""
        for first in range(0, len(self.pieces), STRETCH_FILES):
            yield Day(self.number, self.pieces[first : first + STRETCH_FILES])


class Hour(NamedTuple):
    """Files that follow each other, have the same ``version`` of the rules, and end in the same hour since 1970.

    A day has as many hours at any rate. Readings that begin at different offsets have all in common but the first.
    """

    number: int
    version: int
    files: Sequence[File]

    @property
    def records(self) -> int:
        """The number of records in its files."""
        return sum(file.records for file in self.files)

    def name(self, *settings: object) -> str:
        """The name of a result of its files and ``settings``. It changes when a file is counted again."""
        return f"{self.number}-{digest_of([(file.name, file.at_ms) for file in self.files], *settings)}"


def hour_of(file: File) -> int:
    """The hour of a file's newest record. A wrong timestamp cannot move it past the file's count."""
    return max(0, min(file.newest_ms, file.at_ms)) * DAY_HOURS // DAY_MS


def day_of(file: File) -> int:
    """The day of that hour."""
    return hour_of(file) // DAY_HOURS


def hours_of(files: Iterable[File], version_of: Callable[[File], int]) -> list[Hour]:
    """The hours of some files, which are in the order of their offsets."""
    hours: list[Hour] = []
    members: list[File] = []
    for file in files:
        version = version_of(file)
        is_continued = 0 < len(members) < HOUR_FILES and version == hours[-1].version
        if not is_continued or (file.records and hour_of(file) != hours[-1].number):
            members = []
            hours.append(Hour(hour_of(file), version, members))
        members.append(file)
    return hours


def days_of(pieces: Iterable[Piece]) -> list[Day]:
    """The days of some pieces, in order. A piece without a file ends a day, and is left out."""
    days: list[Day] = []
    members: list[Piece] = []
    for piece in pieces:
        file = piece.file
        if file is None:
            members = []
            continue
        before = members[-1].file if members else None
        is_continued = before is not None and before.rules == file.rules
        if not is_continued or (file.records and day_of(file) != days[-1].number):
            members = []
            days.append(Day(day_of(file), members))
        members.append(piece)
    return days


def stretches_of(pieces: Iterable[Piece]) -> Iterator[Day]:
    """All pieces in order, as the stretches of their days. A piece without a file is a stretch by itself."""
    for is_stored, row in groupby(pieces, lambda piece: piece.file is not None):
        if is_stored:
            yield from (stretch for day in days_of(row) for stretch in day.stretches())
        else:
            yield from (Day(0, [piece]) for piece in row)


def intervals_of(files: Iterable[File]) -> Intervals:
    """The offsets that any of some files has."""
    intervals: Intervals = {}
    for at, (begin, end) in sorted(item for file in files for item in file.ranges.items()):
        known = intervals.setdefault(at, [])
        if known and begin <= known[-1][1]:
            known[-1] = known[-1][0], max(end, known[-1][1])
        elif begin < end:
            known.append((begin, end))
    return intervals


def clipped(intervals: Intervals, ranges: Ranges) -> Intervals:
    """The parts of some intervals that are within ranges."""
    inside: Intervals = {}
    for at, (first, after) in ranges.items():
        cut = [(max(begin, first), min(end, after)) for begin, end in intervals.get(at, ())]
        inside[at] = [(begin, end) for begin, end in cut if begin < end]
    return inside


def covers(intervals: Intervals, others: Intervals) -> bool:
    """Whether some intervals have each offset of others."""
    for at, needed in others.items():
        for begin, end in needed:
            if not any(first <= begin and end <= after for first, after in intervals.get(at, ())):
                return False
    return True
