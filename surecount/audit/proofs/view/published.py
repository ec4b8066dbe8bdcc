"""Compare the topics of ``aggregate.publish`` with the tables of a view, which are held against the outputs."""

from __future__ import annotations

import json
import re
import sqlite3
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount._util import clock
from surecount._util.wording import plural
from surecount.audit.books.differences import Difference
from surecount.audit.measures.extremes import ORDERED
from surecount.audit.proofs.view.row_keys import stored_key
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import partition_of, where
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka
from surecount.model.headers import PUBLISHED_OF_HEADER

Row = Mapping[str, Any]

_START, _END = "window_start", "window_end"
_CUT_KEY = re.compile(r"␀#[0-9a-f]{64}$")
_PAUSES_S = (3.0, 15.0)
"""A topic is a moment behind its tables. A difference counts only if no record of its key comes meanwhile."""


@dataclass(frozen=True)
class PublishedTables:
    """The tables of an aggregate that has a ``topic``, at one moment.

    - ``key``, ``cells``: the columns of the key fields, and the others that a record has.
    - ``partial``, ``open``, ``incomplete``, ``version``: the names of these members of a record.
    - ``closed``, ``running``: read the rows of these tables.
    - ``has_window``: whether the tables must have all of a window, given its start and end.
    - ``is_asked_for``: whether the audit is about a window, given its start.
    """

    aggregate: str
    topic: str
    key: Sequence[str]
    cells: Sequence[str]
    partial: str
    open: str
    incomplete: str
    version: str
    closed: Callable[[], Iterable[Row]]
    running: Callable[[], Iterable[Row]]
    has_window: Callable[[str, str], bool]
    is_asked_for: Callable[[str], bool] = lambda _: True


class _Finding(NamedTuple):
    """A difference, with the key and window that it is of, and the position of their newest record."""

    identity: str
    position: str | None
    difference: Difference


class Published(NamedTuple):
    """The lasting differences of all topics, and each topic's number of rows that the tables cannot confirm."""

    differences: list[Difference]
    uncompared: Counter[str]

    def notes(self) -> tuple[str, ...]:
        """Say what was not compared."""
        why = "the view has deleted their windows, lacks records of them, or has never counted them"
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
    """One topic and its tables. ``records`` has the newest record of each key and partition, until a row matches it."""

    def __init__(self, tables: PublishedTables, scratch: sqlite3.Connection) -> None:
        self._tables, self._scratch = tables, scratch
        self.uncompared = 0
        scratch.execute(
            "CREATE TABLE records (identity, part, position, version, value, aggregate, PRIMARY KEY (identity, part)) "
            "WITHOUT ROWID"
        )
        self._counted: list[str] = []
        """From when to when the tables have rows that are not partial."""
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
                members = {} if value is None else json.loads(value)
                version = None if value is None else int(members.get(self._tables.version, 0))
            except (ValueError, TypeError, KeyError, AttributeError):
                yield self._finding("", position, "has a record that no view has written")
                continue
            at = identity, partition_of(message)
            known = self._scratch.execute("SELECT version FROM records WHERE identity = ? AND part = ?", at).fetchone()
            newest = known[0] if known else 0
            if version is not None and version < newest:
                yield self._finding(identity, position, f"has version {version} after {newest}")
            counting = None if _is_emptied(members, self._tables) else value
            record = *at, position, max(newest, version or 0), counting, _aggregate_of(message)
            self._scratch.execute("INSERT OR REPLACE INTO records VALUES (?, ?, ?, ?, ?, ?)", record)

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
        left = "SELECT identity, position, value, aggregate FROM records WHERE value IS NOT NULL GROUP BY identity"
        for identity, position, value, aggregate in scratch.execute(left):
            _, start, end = json.loads(identity)
            if not tables.is_asked_for(start):
                continue
            is_counted = bool(self._counted) and end > self._counted[0] and start < self._counted[1]
            is_of_predecessor = aggregate not in (None, tables.aggregate) and not is_counted
            if is_of_predecessor or not tables.has_window(start, end) or json.loads(value).get(tables.incomplete):
                self.uncompared += 1
            else:
                yield self._finding(identity, position, "has a row that the view lacks")

    def _is_open(self, identity: str) -> bool:
        return bool(self._scratch.execute("SELECT 1 FROM open_rows WHERE identity = ?", (identity,)).fetchone())

    def _match(self, identity: str, row: Row, *, is_open: bool) -> Iterator[_Finding]:
        """A reader may take the partitions in any order, so each one that has the key must have the row."""
        taken = self._scratch.execute("DELETE FROM records WHERE identity = ? RETURNING position, value", (identity,))
        records, start, end = taken.fetchall() or [(None, None)], row[_START], row[_END]
        if not row[self._tables.partial]:
            self._counted = [min([start, *self._counted]), max([end, *self._counted])]
        if not self._tables.is_asked_for(start):
            return
        if not self._tables.has_window(start, end):
            self.uncompared += any(value is not None for _, value in records)
            return
        for position, value in records:
            yield from self._match_record(identity, row, position, value, is_open=is_open)

    def _match_record(
        self, identity: str, row: Row, position: str | None, value: bytes | None, *, is_open: bool
    ) -> Iterator[_Finding]:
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


def _is_emptied(members: Mapping[str, Any], tables: PublishedTables) -> bool:
    """Whether a record says that its row no longer counts. A reader that adds up must get nothing from it."""
    return not any(members.get(name) for name in ("count", *tables.cells, tables.open))


def _aggregate_of(message: Message) -> str | None:
    """The aggregate that a record was published for, which may since have been renamed."""
    headers: Any = message.headers() or ()
    with suppress(KeyError, TypeError, ValueError):
        return str(json.loads(dict(headers)[PUBLISHED_OF_HEADER])["aggregate"])
    return None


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
