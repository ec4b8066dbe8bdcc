"""Compare the topics of ``aggregate.publish`` with the tables of a view, which are held against the outputs."""

from __future__ import annotations

import json
import re
import sqlite3
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NamedTuple

from surecount._util import clock
from surecount._util.wording import plural
from surecount.audit.books.differences import Difference
from surecount.audit.measures.extremes import ORDERED
from surecount.audit.proofs.view.row_keys import stored_key
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import where
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka

Row = Mapping[str, Any]

_START, _END = "window_start", "window_end"
_CUT_KEY = re.compile(r"␀#[0-9a-f]{64}$")
_PAUSES_S = (3.0, 15.0)
"""A topic is a moment behind its tables. A difference counts only if no record of its key comes meanwhile."""


@dataclass(frozen=True)
class PublishedTables:
    """The tables of an aggregate that has a ``topic``, at one moment.

    - ``key``, ``cells``: the columns of the key fields, and the others that a record has.
    - ``open``, ``version``: the names of these members of a record.
    - ``closed``, ``running``: read the rows of these tables.
    - ``has_window``: whether the tables must have all of a window, given its start and end.
    """

    aggregate: str
    topic: str
    key: Sequence[str]
    cells: Sequence[str]
    open: str
    version: str
    closed: Callable[[], Iterable[Row]]
    running: Callable[[], Iterable[Row]]
    has_window: Callable[[str, str], bool]


class _Finding(NamedTuple):
    """A difference, with the key and window that it is of, and the position of their newest record."""

    identity: str
    position: str | None
    difference: Difference


class Published(NamedTuple):
    """The lasting differences of all topics, and each topic's number of rows whose windows the tables lack."""

    differences: list[Difference]
    uncompared: Counter[str]

    def notes(self) -> tuple[str, ...]:
        """Say what was not compared."""
        why = "`keep` has deleted their windows in the view, or it lacks records of them"
        return tuple(
            f"not compared: {plural(rows, 'rows')} of {topic}; {why}" for topic, rows in self.uncompared.items()
        )


def compare_published(kafka: Kafka, read: Callable[[], Iterable[PublishedTables]]) -> Published:
    """Compare all topics. Each call of ``read`` sees the tables at that moment."""
    lasting, uncompared = _findings(kafka, read)
    for pause_s in _PAUSES_S:
        if not lasting:
            break
        clock.sleep(pause_s)
        again, uncompared = _findings(kafka, read)
        lasting = {at: difference for at, difference in again.items() if at in lasting}
    return Published([*lasting.values()], +uncompared)


def _findings(
    kafka: Kafka, read: Callable[[], Iterable[PublishedTables]]
) -> tuple[dict[object, Difference], Counter[str]]:
    findings: dict[object, Difference] = {}
    uncompared: Counter[str] = Counter()
    for tables in read():
        with closing(sqlite3.connect("")) as scratch:  # a temporary file
            comparison = _Comparison(tables, scratch)
            for finding in (*comparison.read_topic(kafka), *comparison.compare()):
                findings[tables.topic, finding.identity, finding.position] = finding.difference
            uncompared[tables.topic] = comparison.uncompared
    return findings, uncompared


class _Comparison:
    """One topic and its tables. ``records`` has the newest record of each key, until a row has matched it."""

    def __init__(self, tables: PublishedTables, scratch: sqlite3.Connection) -> None:
        self._tables, self._scratch = tables, scratch
        self.uncompared = 0
        scratch.execute("CREATE TABLE records (identity PRIMARY KEY, position, version, value) WITHOUT ROWID")
        scratch.execute("CREATE TABLE open_rows (identity PRIMARY KEY) WITHOUT ROWID")

    def read_topic(self, kafka: Kafka) -> Iterator[_Finding]:
        """Keep the newest records. Finds those that are malformed, or older than their predecessor."""
        names = topics.existing(kafka, [self._tables.topic])
        log = KafkaLog(kafka)
        for message in log.messages(log.bounds(topics.offsets(kafka, names)) if names else {}):
            position, value = where(message), message.value()
            try:
                key = json.loads(message.key() or b"")
                identity = self._identity_of_record(key)
                version = None if value is None else int(json.loads(value).get(self._tables.version, 0))
            except (ValueError, TypeError, KeyError, AttributeError):
                yield self._finding("", position, "has a record that no view has written")
                continue
            known = self._scratch.execute("SELECT version FROM records WHERE identity = ?", (identity,)).fetchone()
            newest = known[0] if known else 0
            if version is not None and version < newest:
                yield self._finding(identity, position, f"has version {version} after {newest}")
            record = identity, position, max(newest, version or 0), value
            self._scratch.execute("INSERT OR REPLACE INTO records VALUES (?, ?, ?, ?)", record)

    def compare(self) -> Iterator[_Finding]:
        """A running total stands for its key until the result has come."""
        tables, scratch = self._tables, self._scratch
        scratch.executemany("INSERT INTO open_rows VALUES (?)", ([self._identity(row)] for row in tables.running()))
        for row in tables.closed():
            identity = self._identity(row)
            if row["count"] > row["late"]:
                scratch.execute("DELETE FROM open_rows WHERE identity = ?", (identity,))
            if row["count"] != 0 and not self._is_open(identity):
                yield from self._match(identity, row, is_open=False)
        for row in tables.running():
            if row["count"] > 0 and self._is_open(identity := self._identity(row)):
                yield from self._match(identity, row, is_open=True)
        for identity, position in scratch.execute("SELECT identity, position FROM records WHERE value IS NOT NULL"):
            if tables.has_window(*json.loads(identity)[1:]):
                yield self._finding(identity, position, "has a row that the view lacks")
            else:
                self.uncompared += 1

    def _is_open(self, identity: str) -> bool:
        return bool(self._scratch.execute("SELECT 1 FROM open_rows WHERE identity = ?", (identity,)).fetchone())

    def _match(self, identity: str, row: Row, *, is_open: bool) -> Iterator[_Finding]:
        taken = self._scratch.execute("DELETE FROM records WHERE identity = ? RETURNING position, value", (identity,))
        position, value = taken.fetchone() or (None, None)
        if not self._tables.has_window(row[_START], row[_END]):
            self.uncompared += value is not None
            return
        if value is None:
            yield self._finding(identity, position, f"lacks a row with count {row['count']}")
            return
        members = json.loads(value)
        cells = {name: row[name] for name in self._tables.cells} | {self._tables.open: is_open}
        for name, cell in cells.items():
            if not _is_same(cell, members.get(name)):
                yield self._finding(identity, position, f"has {name} {members.get(name)}, but the view has {cell}")
                return

    def _identity(self, row: Row) -> str:
        return json.dumps([{name: row[name] for name in self._tables.key}, row[_START], row[_END]], sort_keys=True)

    def _identity_of_record(self, key: dict[str, Any]) -> str:
        """As :meth:`_identity`, also for a record with other key fields."""
        start, end = key.pop(_START), key.pop(_END)
        stored = {name: _stored(value, len(key)) for name, value in key.items()}
        return json.dumps([stored, start, end], sort_keys=True)

    def _finding(self, identity: str, position: str | None, problem: str) -> _Finding:
        key, start, _ = json.loads(identity) if identity else (None, "", "")
        detail = f"the published topic {self._tables.topic} {problem}"
        difference = Difference("publish_differs", detail, position or "", self._tables.aggregate, key, start)
        return _Finding(identity, position, difference)


def _stored(value: Any, fields: int) -> Any:
    """The value of a key field as the tables have it. One that they have cut is published in that form."""
    return value if isinstance(value, str) and _CUT_KEY.search(value) else stored_key(value, fields)


def _is_same(cell: Any, member: Any) -> bool:
    if cell is None or member is None:
        return cell is member
    if isinstance(cell, str):
        return isinstance(member, str) and member.translate(ORDERED) == cell
    if isinstance(member, float):  # the nearest double of an exact sum
        return float(cell) == member
    try:
        return bool(Decimal(member) == cell)
    except (ArithmeticError, TypeError, ValueError):
        return False
