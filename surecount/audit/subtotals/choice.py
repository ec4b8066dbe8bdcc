"""Divide ranges of offsets into stored files and the rest, so that each record is in one piece. Pure."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise, starmap
from typing import NamedTuple, Protocol

from surecount.audit.subtotals.file_format import File
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges

_BEGIN, _END = 0, 1
_Place = frozenset[tuple[TopicPartition, int]]


class Ranged(Protocol):
    """A file, or anything else that stands for some offsets of each partition."""

    @property
    def name(self) -> str: ...

    @property
    def ranges(self) -> Ranges: ...


class Piece(NamedTuple):
    """Some offsets of each partition, and the file that has their count, if there is one."""

    ranges: Ranges
    file: File | None = None


def size(ranges: Ranges) -> int:
    """The number of offsets."""
    return sum(end - begin for begin, end in ranges.values())


def divided(ranges: Ranges, parts: int) -> list[Ranges]:
    """Cut each partition's range into parts of equal size, which follow each other."""

    def part(number: int, begin: int, end: int) -> tuple[int, int]:
        return begin + (end - begin) * number // parts, begin + (end - begin) * (number + 1) // parts

    return [{at: part(number, *ends) for at, ends in ranges.items()} for number in range(parts)]


def pieces(files: Iterable[File], ranges: Ranges, open_ended: Collection[TopicPartition] = ()) -> list[Piece]:
    """The pieces of some ranges, in order. In the ``open_ended`` partitions, a file may have earlier records, too."""
    return [Piece(*pair) for pair in _pairs(files, ranges, open_ended)]


def gaps(taken: Iterable[Ranged], ranges: Ranges) -> list[Ranges]:
    """The pieces of some ranges that nothing has, in order."""
    return [own for own, one in _pairs(taken, ranges, ()) if one is None]


def _pairs[R: Ranged](
    files: Iterable[R], ranges: Ranges, open_ended: Collection[TopicPartition]
) -> list[tuple[Ranges, R | None]]:
    reached = {at: begin for at, (begin, _) in ranges.items()}
    found: list[tuple[Ranges, R | None]] = []

    def add_gap(until: dict[TopicPartition, int]) -> None:
        gap = {at: (begin, max(begin, until[at])) for at, begin in reached.items()}
        if size(gap):
            found.append((gap, None))

    for file in in_a_row(file for file in files if _fits(file, ranges, open_ended)):
        own = {at: _clipped(file.ranges.get(at, (0, 0)), bounds) for at, bounds in ranges.items()}
        add_gap({at: begin for at, (begin, _) in own.items()})
        found.append((own, file))
        reached = {at: max(reached[at], end) for at, (_, end) in own.items()}
    add_gap({at: end for at, (_, end) in ranges.items()})
    return found


def in_a_row[R: Ranged](files: Iterable[R]) -> list[R]:
    """Choose files that follow each other in all partitions. Where writers overlap, the longest chain wins."""
    ordered = sorted(files, key=lambda file: _total(file, _BEGIN))
    return ordered if all(starmap(_precedes, pairwise(ordered))) else _longest_chain(ordered)


def _longest_chain[R: Ranged](files: Iterable[R]) -> list[R]:
    chains: dict[_Place, int] = {}
    ranked = []
    for file in sorted(files, key=lambda file: (-_total(file, _BEGIN), file.name)):
        length = size(file.ranges) + chains.get(_place(file, _END), 0)
        chains[_place(file, _BEGIN)] = max(length, chains.get(_place(file, _BEGIN), 0))
        ranked.append((length, size(file.ranges), file))
    row: list[R] = []
    for *_, file in sorted(ranked, key=lambda item: item[:2], reverse=True):
        at = bisect_left(row, _total(file, _BEGIN), key=lambda other: _total(other, _BEGIN))
        if (at == 0 or _precedes(row[at - 1], file)) and (at == len(row) or _precedes(file, row[at])):
            row.insert(at, file)
    return row


def are_adjacent(first: File, second: File) -> bool:
    """Whether the second file begins where the first ends."""
    return _place(first, _END) == _place(second, _BEGIN)


def spanned(row: Sequence[File]) -> Ranges:
    """The offsets of adjacent files."""
    return {at: (row[0].ranges.get(at, (0, 0))[_BEGIN], end) for at, (_, end) in row[-1].ranges.items()}


def overlap(ranges: Ranges, others: Ranges) -> bool:
    """Whether both have some offset."""
    for at, (begin, end) in ranges.items():
        first, after = others.get(at, (0, 0))
        if first < end and begin < after and begin < end and first < after:
            return True
    return False


def _fits(file: Ranged, ranges: Ranges, open_ended: Collection[TopicPartition]) -> bool:
    """Whether a file has some of the ranges, and nothing that it may not have."""
    shared = 0
    for at, (begin, end) in file.ranges.items():
        first, after = ranges.get(at, (0, 0))
        if begin < end and (end > after or (begin < first and at not in open_ended)):
            return False
        shared += max(0, min(end, after) - max(begin, first))
    return shared > 0


def _clipped(own: tuple[int, int], bounds: tuple[int, int]) -> tuple[int, int]:
    begin, end = (min(max(offset, bounds[0]), bounds[1]) for offset in own)
    return begin, end


def _precedes(first: Ranged, second: Ranged) -> bool:
    return all(end <= second.ranges.get(at, (0, 0))[_BEGIN] for at, (_, end) in first.ranges.items())


def _total(file: Ranged, side: int) -> int:
    return sum(ends[side] for ends in file.ranges.values())


def _place(file: Ranged, side: int) -> _Place:
    return frozenset((at, ends[side]) for at, ends in file.ranges.items() if ends[side])
