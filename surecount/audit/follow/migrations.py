"""Convert the ids and digests of 0.3.0, which kept each in an SQLite file, to those of a :mod:`.shelf`.

Only their readers call this: :mod:`.id_files` and :mod:`.digest_files`. Its functions raise SurecountError.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import numpy as np

from surecount._util.versions import version_of
from surecount.audit.count.durable import unusable
from surecount.audit.dedup.events import CHECK_MASK, EVENTS
from surecount.audit.follow.shelf import Shelf
from surecount.audit.follow.window_digests import Digest, Window
from surecount.audit.scratch.spill import Rows
from surecount.audit.subtotals.times import times_through
from surecount.errors import SurecountError
from surecount.history.journal.entries import offsets
from surecount.model.spec import FOREVER, NEVER

Head = Mapping[str, Any]
Digests = dict[Window, Digest]

DIGESTS_SUFFIX = "windows"
_IDS_SUFFIX = "ids"
_LAST_VERSION = 2
_BUSY_S = 60.0
_ROWS_AT_ONCE = 500_000
_WINDOWS_AT_ONCE = 50_000


def move_ids(shelf: Shelf, add: Callable[[Rows], None]) -> None:
    """Replace the file of ids, if there is one, by a commit of the shelf. ``add`` writes an archive."""
    if (file := shelf.folder.with_suffix(f".{_IDS_SUFFIX}")).is_file():
        with _replaced(file, shelf) as database:
            cursor = database.execute("SELECT row FROM ids ORDER BY slice")  # roughly by event time
            while some := cursor.fetchmany(_ROWS_AT_ONCE):
                events = np.frombuffer(bytearray().join(row for (row,) in some), EVENTS)
                events["check"] &= CHECK_MASK
                add(events)


def move_digests(shelf: Shelf, add: Callable[[Digests], None]) -> None:
    """The same for the file of digests."""
    if (file := shelf.folder.with_suffix(f".{DIGESTS_SUFFIX}")).is_file():
        with _replaced(file, shelf) as database:
            for digests in _digests(database, NEVER, FOREVER):
                add(digests)


def unmoved_digests(folder: Path, begin: int, end: int) -> tuple[Head, Digests] | None:
    """The head and some digests of the file that no audit has moved to this shelf yet. None if there is none."""
    if not (file := folder.with_suffix(f".{DIGESTS_SUFFIX}")).is_file():
        return None
    digests: Digests = {}
    with _opened(file) as (head, database):
        for some in _digests(database, begin, end):
            digests |= some
    return head, digests


def ids_head(stored: Head) -> Head:
    """Today's form of a head of ids. Without ``elsewhere``, no subtotal has an id of what was read."""
    if not stored or stored.get("elsewhere") is not None:
        return stored
    return {**stored, "elsewhere": [[*at, 0, end] for at, end in offsets(stored["positions"]).items() if end]}


def digests_head(stored: Head) -> Head:
    """Today's form of a head of digests. 0.3.0 kept only the last doubted start, and a move does not change that."""
    last_starts = {name: start for name, start in stored.get("doubted", {}).items() if isinstance(start, int)}
    if not last_starts:
        return stored
    return {**stored, "doubted": {name: times_through(start) for name, start in last_starts.items()}}


def _digests(database: sqlite3.Connection, begin: int, end: int) -> Iterator[Digests]:
    cursor = database.execute("SELECT * FROM windows WHERE start >= ? AND start < ?", (begin, end))
    while some := cursor.fetchmany(_WINDOWS_AT_ONCE):
        yield {(aggregate, start, key): json.loads(digest) for start, aggregate, key, digest in some}


@contextmanager
def _replaced(file: Path, shelf: Shelf) -> Iterator[sqlite3.Connection]:
    """Let a block fill the shelf from a file. The file goes last, so after a crash all is done again."""
    shelf.drop({*shelf.archives})
    with _opened(file) as (head, database):
        yield database
    shelf.commit(head)
    try:
        file.unlink()
    except OSError as error:
        raise unusable(file, error) from error


@contextmanager
def _opened(file: Path) -> Iterator[tuple[Head, sqlite3.Connection]]:
    """The head of a file, and a transaction that reads the rest at the same moment."""
    uri = f"{file.absolute().as_uri()}?mode=rw"  # a reader may have to roll back
    try:
        with closing(sqlite3.connect(uri, timeout=_BUSY_S, uri=True)) as database:
            database.execute("BEGIN")
            row = database.execute("SELECT content FROM head").fetchone()
            head = json.loads(row[0]) if row else {}
            version_of(head, _LAST_VERSION, str(file))
            for obsolete in ("version", "width", "slices"):
                head.pop(obsolete, None)
            yield head, database
    except sqlite3.Error as error:
        hint = "if it is damaged, delete it, and the audit reads again what Kafka still has"
        raise SurecountError(f"{file}: {error}", hint) from error
