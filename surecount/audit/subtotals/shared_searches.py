"""Let the shards of a continuous audit divide the search for earlier ids. They need only the store in common.

1. The first shard offers a search for each part of its new ids: a file that also says where to look.
2. Another shard claims one, and writes the rows that it finds.
3. The first takes the parts in their order, and judges them all. It searches itself where it gets no answer.

An answer is for one content of an offer, and is only written if each file was read. So a failure costs only time.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from contextlib import suppress

import pyarrow as pa
from xxhash import xxh3_128_hexdigest

from surecount import clock
from surecount.audit.subtotals.archive import DAMAGE, Archive, packed, parquet, rows_from, table_from
from surecount.audit.subtotals.claims import PATIENCE_S, WAIT_S
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_search import Found, IdFile, IdSearch
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.rules import digest_of
from surecount.audit.subtotals.times import as_times
from surecount.errors import SurecountError
from surecount.history.stores import Folder

LEAST_RECORDS = 500_000_000
"""In a smaller store, a search takes little longer than its offer."""

_FOLDER = "searches"
_OFFER, _CLAIM, _ANSWER = ".offer", ".claim", ".answer"
_HEAD = "head.json"
_IDS = "ids.parquet"
_COLUMNS = ("ids", "times", "is_exact")
_SETTINGS = ("reach_ms", "recent_ms", "skips_recent")
_HELPING_S = 30.0
"""After so long, a shard takes no further search before it has followed the job."""


class Offers:
    """The searches of the first shard in some ``files``. ``on_step`` is called while they take their time."""

    def __init__(self, store: Folder, files: Sequence[IdFile], on_step: Callable[[], object]) -> None:
        self._folder = store.folder(_FOLDER)
        self._files = files
        self._on_step = on_step
        self._names: dict[str, str] = {}
        self.close()  # those from before a crash

    def add(self, search: IdSearch) -> None:
        """Offer a search."""
        digest = _digest(search, self._files)
        name = f"{len(self._names):06}-{digest}"
        table = pa.table({column: getattr(search, column) for column in _COLUMNS})
        ids = parquet(table, use_dictionary=False, column_encoding={"times": "DELTA_BINARY_PACKED"})
        with suppress(SurecountError):
            self._folder.write(name + _OFFER, packed({_HEAD: _head(search, self._files), _IDS: ids}))
            self._names[digest] = name
        self._on_step()

    def answer_to(self, search: IdSearch) -> Found | None:
        """What another shard has found. It waits for one that has claimed the search."""
        if not self._names or (name := self._names.pop(_digest(search, self._files), None)) is None:
            return None
        self._on_step()
        deadline = clock.monotonic() + PATIENCE_S
        with suppress(SurecountError, *DAMAGE):
            if self._folder.create(name + _CLAIM, b"1"):
                return None
            while self._folder.has(name + _OFFER) and clock.monotonic() < deadline:
                clock.sleep(WAIT_S)
                self._on_step()
            return _read_answer(self._folder, name)
        return None

    def close(self) -> None:
        """Delete all offers, and then their claims and answers."""
        with suppress(SurecountError):
            for name in sorted(self._folder.files(), key=lambda name: not name.endswith(_OFFER)):
                self._folder.delete(name)


def answer_offers(store: Folder, shard: int) -> bool:
    """Search for the first shard, for a while. Returns whether there may be more to do."""
    folder = store.folder(_FOLDER)
    deadline = clock.monotonic() + _HELPING_S
    with suppress(SurecountError):
        while name := _claim_next(folder, shard):
            with suppress(SurecountError, *DAMAGE):
                search, files = _read_offer(folder, name)
                folder.write(name + _ANSWER, _answer(name, search.run(Manifest(store), files)))
            folder.delete(name + _OFFER)  # that ends the wait, with or without an answer
            if clock.monotonic() > deadline:
                return True
    return False


def _claim_next(folder: Folder, shard: int) -> str | None:
    names = folder.files()
    for name in (name.removesuffix(_OFFER) for name in names if name.endswith(_OFFER)):
        if name + _CLAIM not in names and folder.create(name + _CLAIM, b"%d" % shard):
            return name
    return None


def _head(search: IdSearch, files: Sequence[IdFile]) -> bytes:
    return json.dumps({"files": files, **{name: getattr(search, name) for name in _SETTINGS}}).encode()


def _digest(search: IdSearch, files: Sequence[IdFile]) -> str:
    parts = _head(search, files), *(getattr(search, column).tobytes() for column in _COLUMNS)
    return digest_of(*map(xxh3_128_hexdigest, parts))


def _read_offer(folder: Folder, name: str) -> tuple[IdSearch, list[IdFile]]:
    with folder.opened(name + _OFFER) as stream:
        archive = Archive(stream)
        head = json.loads(archive.read(_HEAD))
        table = archive.table(_IDS)
    files = [IdFile(file, as_times(times), version) for file, times, version in head.pop("files")]
    search = IdSearch(**head, **{column: table[column].to_numpy() for column in _COLUMNS})
    if not name.endswith(_digest(search, files)):
        raise ValueError("it is of another version of the count")
    return search, files


def _answer(name: str, found: Found) -> bytes:
    head = {name: [(version, rows.partitions) for version, rows in found.items()]}
    tables = {f"{version}.parquet": parquet(table_from(rows.rows)) for version, rows in found.items()}
    return packed({_HEAD: json.dumps(head).encode(), **tables})


def _read_answer(folder: Folder, name: str) -> Found:
    with folder.opened(name + _ANSWER) as stream:
        archive = Archive(stream)
        return {
            version: IdRows(rows_from(archive.table(f"{version}.parquet"), ID_ROW), [*map(tuple, partitions)])
            for version, partitions in json.loads(archive.read(_HEAD))[name]
        }
