"""The digests of windows on a shelf. An archive has those of some outputs, and a window's digest is their sum."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.follow import former
from surecount.audit.follow.shelf import Shelf, Shelved
from surecount.audit.follow.window_digests import Digest, Window, add_digest
from surecount.audit.records.times import FOREVER, NEVER
from surecount.audit.subtotals.archive import parquet
from surecount.audit.subtotals.times import meets, times_of
from surecount.errors import SurecountError

SUFFIX = "digests"
_TABLE = "digests.parquet"
_MOST_WINDOWS = 50_000
_READINGS = 5
"""The audit may merge archives while another process reads them. That one then begins again."""


class DigestFiles:
    """Writes the shelf, into which it moves the digests of 0.3.0. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self._shelf = Shelf(folder)
        if (file := folder.with_suffix(f".{former.DIGESTS}")).is_file():
            self._migrate(file)

    @property
    def head(self) -> Mapping[str, Any]:
        """That of the last commit."""
        return self._shelf.head

    def commit(self, head: Mapping[str, Any], digests: Mapping[Window, Digest]) -> None:
        """Replace the head, and add digests."""
        shelf = self._shelf
        shelf.roll_back()  # a commit may have failed
        self._add(digests)
        while small := shelf.to_merge(_MOST_WINDOWS):
            self._add(_summed(shelf, small, NEVER, FOREVER), small[0].level + 1)
            shelf.drop(small)
        shelf.commit(head)

    def _migrate(self, file: Path) -> None:
        """The file goes last, so after a crash all is done again."""
        self._shelf.drop({*self._shelf.archives})
        with former.opened(file) as old:
            for digests in old.digests(NEVER, FOREVER):
                self._add(digests)
            self._shelf.commit(old.head)
        former.remove(file)

    def _add(self, digests: Mapping[Window, Digest], level: int = 0) -> None:
        if not digests:
            return
        aggregates, starts, keys = zip(*digests, strict=True)
        texts = [*map(json.dumps, digests.values())]
        table = pa.table({"aggregate": aggregates, "start": starts, "key": keys, "digest": texts})
        self._shelf.add({_TABLE: parquet(table)}, len(digests), times_of(np.array(starts)), level)


def shelves_in(folder: Path, pipeline: str) -> list[Path]:
    """Those of a pipeline's audit or its shards, the first shards first. An audit of 0.3.0 has a file instead."""
    found = {
        path.with_suffix(f".{SUFFIX}")
        for suffix in (SUFFIX, former.DIGESTS)
        for path in (folder / f"{pipeline}.{suffix}", *folder.glob(f"{pipeline}.*-of-*.{suffix}"))
        if path.exists()
    }
    return sorted(found, key=lambda path: (".1-of-" not in path.name, path))


def read(folder: Path, begin: int, end: int) -> tuple[Mapping[str, Any], dict[Window, Digest]]:
    """The head of a shelf, and the digests of the windows that start in a time. Raises SurecountError."""
    for _ in range(_READINGS - 1):
        try:
            return _read_once(folder, begin, end)
        except SurecountError:
            continue
    return _read_once(folder, begin, end)


def _read_once(folder: Path, begin: int, end: int) -> tuple[Mapping[str, Any], dict[Window, Digest]]:
    if (file := folder.with_suffix(f".{former.DIGESTS}")).is_file():
        with former.opened(file) as old:
            return old.head, {window: digest for some in old.digests(begin, end) for window, digest in some.items()}
    shelf = Shelf(folder)
    return shelf.head, _summed(shelf, [one for one in shelf.archives if meets(one.times, begin, end)], begin, end)


def _summed(shelf: Shelf, archives: Iterable[Shelved], begin: int, end: int) -> dict[Window, Digest]:
    digests: dict[Window, Digest] = {}
    for shelved in archives:
        with shelf.opened(shelved) as archive:
            table = archive.table(_TABLE)
        table = table.filter(pc.and_(pc.greater_equal(table["start"], begin), pc.less(table["start"], end)))
        for aggregate, start, key, digest in zip(*table.to_pydict().values(), strict=True):
            add_digest(digests.setdefault((aggregate, start, key), {}), json.loads(digest))
    return digests
