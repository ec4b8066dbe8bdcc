"""A second copy of each hour's ids, in the order of their hashes. So one part of a day's ids is one range of each hour.

An hour has a subfolder with files in the :mod:`.sorted_format`, and a *head*, which is written last and has their
checksums. Both are named by a digest of the hour's subtotals. So a copy whose subtotals have changed is not found.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing, suppress
from typing import NamedTuple

import numpy as np

from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.scratch.spill import Rows, Spill, hashed, joined_rows, taken_rows
from surecount.audit.subtotals import sorted_format
from surecount.audit.subtotals.day_files import VERSION
from surecount.audit.subtotals.days import Hour
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.id_table import hashes_of_part
from surecount.audit.subtotals.manifest import LostFileError, checked_json, parse_checked, reading
from surecount.audit.subtotals.sorted_format import SortedFile, Summary
from surecount.errors import SurecountError
from surecount.history.stores import Folder

FILE_ROWS = 1_000_000
_SPILL_SCALE = 40
"""With 4 million rows in memory, a spill divides the largest hour in one pass."""
_NAME = re.compile(r"(?P<hour>\d+)-\w+")
_HEAD = ".head"
_SUMMARY = np.dtype([(name, "<u8") for name in Summary._fields])


class _Head(NamedTuple):
    """``files`` has a row with the summary of each."""

    partitions: list[tuple[str, str, int]]
    files: Rows


def name_of(hour: Hour) -> str:
    """The name of an hour's copy."""
    return hour.name(VERSION)


class SortedIds:
    """The folder of these copies. Its methods raise SurecountError.

    A reader that finds a copy lost or damaged deletes its head, so that it is made again, and raises LostFileError.
    """

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._heads: dict[str, _Head] = {}

    def names(self) -> set[str]:
        """The copies that are complete. It is empty if the store does not answer."""
        with suppress(SurecountError):
            return {name.removesuffix(_HEAD) for name in self._folder.files() if name.endswith(_HEAD)}
        return set()

    def add(self, name: str, several: Iterable[IdRows]) -> Iterator[None]:
        """Sort and keep some rows, by way of a temporary file. It yields after each step."""
        numbers = PathwayPartitions()
        summaries: list[Summary] = []

        def write(rows: Rows) -> None:
            for begin in range(0, len(rows), FILE_ROWS):
                summary, content = sorted_format.encode(rows[begin : begin + FILE_ROWS])
                self._folder.folder(name).write(str(len(summaries)), content)
                summaries.append(summary)

        # Filtered and invalid records all have the id 0. A spill would hold them in memory at once.
        without_ids = np.zeros(0, ID_ROW)
        with closing(Spill("id", scale=_SPILL_SCALE)) as spill:
            for ids in several:
                rows = ids.rows
                rows["position"] = ids.positions_in(numbers)
                has_id = rows["id"] != 0
                spill.add("rows", taken_rows(rows, np.flatnonzero(has_id)))
                without_ids = joined_rows([without_ids, taken_rows(rows, np.flatnonzero(~has_id))])
                if len(without_ids) >= FILE_ROWS:
                    write(without_ids)
                    without_ids = without_ids[:0]
                yield
            write(without_ids)
            for part in filter(None, spill.parts()):
                rows = part.pop("rows")
                write(taken_rows(rows, np.argsort(hashed(rows["id"]))))
                yield
        head = {"name": name, "partitions": numbers.names, "files": summaries}
        self._folder.write(name + _HEAD, checked_json(head))
        self._heads.pop(name, None)

    def in_part(self, name: str, number: int, parts: int) -> Iterator[IdRows]:
        """A copy's rows of one of so many parts of the ids, a file at a time."""
        first, last = hashes_of_part(number, parts)
        return self._read(name, first, last, lambda file: file.between(first, last))

    def with_ids(self, name: str, sought: IdSet) -> Iterator[IdRows]:
        """A copy's rows with some ids, a file at a time."""
        return self._read(name, *sought.bounds, lambda file: file.with_ids(sought))

    def discard_all(self) -> int:
        """Delete all copies, and return their number."""
        return self._delete(lambda _name, _hour: True)

    def remove_before(self, hour: int) -> None:
        """Delete the copies of the hours whose subtotals are gone."""
        self._delete(lambda _name, its_hour: its_hour < hour)

    def remove_others(self, hours: range, needed: Collection[str]) -> None:
        """Delete the copies of some hours, except for the ``needed`` ones."""
        self._delete(lambda name, hour: hour in hours and name not in needed)

    def _delete(self, is_chosen: Callable[[str, int], bool]) -> int:
        # A task that was killed has left a subfolder without a head.
        names = self.names() | {folder.name for folder in self._folder.folders()}
        deleted = 0
        for match in map(_NAME.fullmatch, names):
            if match and is_chosen(match[0], int(match["hour"])):
                self._folder.delete(match[0] + _HEAD)
                self._folder.folder(match[0]).remove()
                deleted += 1
        return deleted

    def _read(self, name: str, first: int, last: int, take: Callable[[SortedFile], Rows]) -> Iterator[IdRows]:
        try:
            partitions, files = self._head(name)
            overlaps = (files["first"] <= np.uint64(last)) & (files["last"] >= np.uint64(first))
            for number in np.flatnonzero(overlaps).tolist():
                with reading(self._folder.folder(name), str(number)) as stream:
                    rows = take(SortedFile(stream, Summary(*files[number].tolist())))
                if len(rows):
                    yield IdRows(rows, partitions)
        except LostFileError:
            self._heads.pop(name, None)
            with suppress(SurecountError):
                self._folder.delete(name + _HEAD)
            raise

    def _head(self, name: str) -> _Head:
        """A worker reads it once for all its parts."""
        if name not in self._heads:
            with reading(self._folder, name + _HEAD) as stream:
                head = parse_checked(stream.read())
                if head["name"] != name:
                    raise ValueError(f"it has the content of {head['name']}")
                partitions = [(pathway, topic, number) for pathway, topic, number in head["partitions"]]
                self._heads[name] = _Head(partitions, np.array([*map(tuple, head["files"])], _SUMMARY))
        return self._heads[name]
