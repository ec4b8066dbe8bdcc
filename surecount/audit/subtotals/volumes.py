"""Divide a store by offsets, so that nobody has to know each of its files. Pure.

A *volume* is a subfolder. Once nothing changes in it, it is *sealed*: it gets an index, which is an :mod:`.archive`
with the heads of its files. Those that follow each other are a *series*, and have one head for all.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import IO

from xxhash import xxh3_64_hexdigest

from surecount.audit.subtotals.archive import Archive, packed
from surecount.audit.subtotals.choice import spanned
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.times import Times, as_times, united
from surecount.cluster.kafka.ranges import Ranges

OFFSETS = 1_000_000_000
"""A volume has so many, in about a thousand files."""
FIRST = 0
"""This volume is the store's own folder, and is never sealed."""

_INDEX = re.compile(r"\d+-\w+-\w+\.index")
_NUMBER = re.compile(r"\d+(?=[-/])")
_HEADS = "series.json"


class Series(File):
    """The head of several files. Its name is that of its index, ``#``, and a number."""


def placed(name: str, ranges: Ranges) -> str:
    """The name of a file with these ranges, with the subfolder of its volume."""
    volume = sum(end for _, end in ranges.values()) // OFFSETS
    return name if volume == FIRST else f"{volume}/{name}"


def volume_of(name: str) -> int:
    """The volume of a file, an index or a series."""
    match = _NUMBER.match(name)
    return int(match[0]) if match else FIRST


def is_index(name: str) -> bool:
    """Whether a name is that of an index."""
    return _INDEX.fullmatch(name) is not None


def index_of(name: str) -> str:
    """The index of a series. It is empty for the name of a file."""
    return name.rpartition("#")[0]


def is_index_for(index: str, listing: Iterable[str]) -> bool:
    """Whether the volume had exactly these files when it was sealed."""
    return index.split("-")[1] == _digest(sorted(listing))


def encode(volume: int, rows: Sequence[Sequence[File]]) -> tuple[str, bytes]:
    """The name and the content of an index. Each of the ``rows`` becomes a series."""
    divided = [[file.name for file in row] for row in rows]
    name = f"{volume}-{_digest(sorted(chain(*divided)))}-{_digest(divided)}.index"
    heads = [_series(f"{name}#{number}", row) for number, row in enumerate(rows)]
    members: dict[str, object] = {_HEADS: [head.to_json() for head in heads]}
    for head, row in zip(heads, rows, strict=True):
        members[f"{head.name} files"] = [file.to_json() for file in row]
        members[f"{head.name} times"] = {file.name: file.times for file in row}
    return name, packed({member: json.dumps(content).encode() for member, content in members.items()})


class Index:
    """Reads an index. It raises one of :data:`.archive.DAMAGE` if what it reads is not what was written."""

    def __init__(self, stream: IO[bytes], name: str) -> None:
        self._archive = Archive(stream)
        self.series = [*map(Series.of_json, json.loads(self._archive.read(_HEADS)))]
        if any(index_of(one.name) != name for one in self.series):
            raise ValueError("it has the content of another index")

    def files(self, series: str) -> list[File]:
        """The files of a series."""
        return [*map(File.of_json, json.loads(self._archive.read(f"{series} files")))]

    def times(self, series: str) -> dict[str, Times]:
        """Only their times, by name. That takes no longer with many partitions."""
        return {name: as_times(times) for name, times in json.loads(self._archive.read(f"{series} times")).items()}


def _series(name: str, row: Sequence[File]) -> Series:
    return Series(
        name=name,
        rules=row[0].rules,
        ranges=spanned(row),
        topic_ids=row[0].topic_ids,
        records=sum(file.records for file in row),
        uncounted=sum(file.uncounted for file in row),
        has_forgotten=any(file.has_forgotten for file in row),
        times=united(interval for file in row for interval in file.times),
        newest_ms=max(file.newest_ms for file in row),
        level=max(file.level for file in row),
        at_ms=max(file.at_ms for file in row),
        has_untimed=any(file.has_untimed for file in row),
        accepted=united(interval for file in row for interval in file.accepted),
    )


def _digest(names: object) -> str:
    return xxh3_64_hexdigest(json.dumps(names).encode())
