"""The digests of windows on a shelf. An archive has those of some outputs, and a window's digest is their sum."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.follow import migrations
from surecount.audit.follow.shelf import Shelf, Shelved
from surecount.audit.follow.window_digests import Digest, Window, add_digest
from surecount.audit.subtotals.archive import parquet
from surecount.audit.subtotals.times import meets, times_of
from surecount.errors import SurecountError
from surecount.model.spec import FOREVER, NEVER

SUFFIX = "digests"
_TABLE = "digests.parquet"
_MOST_WINDOWS = 50_000
_READINGS = 5
"""The audit may merge archives while another process reads them. That one then begins again."""


class DigestFiles:
    """Writes the shelf. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self._shelf = Shelf(folder)
        migrations.move_digests(self._shelf, self._add)

    @property
    def head(self) -> Mapping[str, Any]:
        """That of the last commit."""
        return migrations.digests_head(self._shelf.head)

    def commit(self, head: Mapping[str, Any], digests: Mapping[Window, Digest]) -> None:
        """Replace the head, and add digests."""
        shelf = self._shelf
        shelf.roll_back()  # a commit may have failed
        self._add(digests)
        while small := shelf.to_merge(_MOST_WINDOWS):
            self._add(_summed(shelf, small, NEVER, FOREVER), small[0].level + 1)
            shelf.drop(small)
        shelf.commit(head)

    def _add(self, digests: Mapping[Window, Digest], level: int = 0) -> None:
        if not digests:
            return
        aggregates, starts, keys = zip(*digests, strict=True)
        texts = [*map(json.dumps, digests.values())]
        table = pa.table({"aggregate": aggregates, "start": starts, "key": keys, "digest": texts})
        self._shelf.add({_TABLE: parquet(table)}, len(digests), times_of(np.array(starts)), level)


def shelves_in(folder: Path, pipeline: str) -> list[Path]:
    """Those of a pipeline's audit or its shards, the first shards first."""
    found = {
        path.with_suffix(f".{SUFFIX}")
        for suffix in (SUFFIX, migrations.DIGESTS_SUFFIX)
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
    if (found := migrations.unmoved_digests(folder, begin, end)) is None:
        shelf = Shelf(folder)
        archives = [shelved for shelved in shelf.archives if meets(shelved.times, begin, end)]
        found = shelf.head, _summed(shelf, archives, begin, end)
    head, digests = found
    return migrations.digests_head(head), digests


def _summed(shelf: Shelf, archives: Iterable[Shelved], begin: int, end: int) -> dict[Window, Digest]:
    digests: dict[Window, Digest] = {}
    for shelved in archives:
        with shelf.opened(shelved) as archive:
            table = archive.table(_TABLE)
        table = table.filter(pc.and_(pc.greater_equal(table["start"], begin), pc.less(table["start"], end)))
        for aggregate, start, key, digest in zip(*table.to_pydict().values(), strict=True):
            add_digest(digests.setdefault((aggregate, start, key), {}), json.loads(digest))
    return digests
