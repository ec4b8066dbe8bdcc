"""The last item of each key and window that a reader was told, in a database. It is an index of the outbox's topic.

Only records that Kafka has committed come into it, and a later item always wins. So several processes may fill it at
once, and it can be lost at any time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import batched
from typing import Any

from sqlalchemy import ColumnElement, Connection, func, select, tuple_
from sqlalchemy.dialects import postgresql, sqlite

from surecount.answers.outbox import items
from surecount.answers.outbox.items import OutboxItem
from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.topic import ITEMS, OutboxTopic
from surecount.answers.view import outbox_tables
from surecount.answers.view.database import Database
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.stored_totals import At, digest_of
from surecount.errors import SurecountError
from surecount.history.outputs.values import format_ms, ms_of
from surecount.model.config import Store

_AT_ONCE = 5_000
_LONGEST_S = 600


def record_key(name: str, at: At) -> bytes:
    """The key of a reader's item in the topic."""
    return f"{name}/{at[1]}/{digest_of(at)}".encode()


class ToldItems:
    """Those of the reader ``name``, with the view's database ``store``. Its methods raise SurecountError."""

    def __init__(self, pipeline: str, store: Store, name: str) -> None:
        self._database = Database(pipeline, outbox_tables.store_of(pipeline, store), timeout_s=_LONGEST_S)
        self._items, self._positions = outbox_tables.tables_of(pipeline, self._database)
        self._name = name
        self._is_own = self._items.c.reader == name

    def close(self) -> None:
        """Close its connections."""
        self._database.close()

    def catch_up(self, topic: OutboxTopic, state: ReaderState | None) -> None:
        """Read the items that the database lacks. Raises SurecountError if Kafka has lost some, or their ``state``."""
        topic_id, (begin, end) = topic.id(), topic.decided(ITEMS)
        positions = self._positions.c
        with self._transaction() as connection:
            self._items.metadata.create_all(connection)
            known = select(positions.next_offset).where(positions.reader == self._name, positions.topic_id == topic_id)
            position = connection.scalar(known)
        expected = (state.batch_ms, state.items - 1) if state and state.items else None
        if state is not None and self._last_place() != expected:
            self._read(topic, max(begin, position or 0) if (position or 0) <= end else begin, end)
            # To count takes long, so it is done only after the topic was read from its start.
            if position is None and self._count() < state.rows:
                raise _lost(topic, self._name, "some of the items")
        if (last := self._last_place()) != expected:
            is_ahead = last is not None and (expected is None or last > expected)
            raise _lost(
                topic, self._name, f"the batch of {format_ms(last[0])}" if last and is_ahead else "the last batch"
            )
        with self._transaction() as connection:
            RowSet(connection, self._positions).put([*positions.keys()], [(self._name, topic_id, end)])

    def _read(self, topic: OutboxTopic, begin: int, end: int) -> None:
        table, prefix = self._items, f"{self._name}/".encode()
        insert: Any = postgresql.insert(table) if self._database.is_postgres else sqlite.insert(table)
        upsert = insert.on_conflict_do_update(
            index_elements=table.primary_key,
            set_={name: insert.excluded[name] for name in ("batch_ms", "number", "content")},
            where=insert.excluded.batch_ms > table.c.batch_ms,
        )
        own = (record for record in topic.records(ITEMS, begin, end) if (record.key() or b"").startswith(prefix))
        for records in batched(own, _AT_ONCE, strict=False):
            rows = {}
            for record in records:
                digest, content = (record.key() or b"").decode().rpartition("/")[2], (record.value() or b"").decode()
                item = items.read(content)
                cells = (self._name, ms_of(item.start), digest, *items.place_of(item), content)
                rows[digest] = dict(zip(table.c.keys(), cells, strict=True))
            with self._transaction() as connection:
                connection.execute(upsert, [*rows.values()])

    def _last_place(self) -> tuple[int, int] | None:
        place = self._items.c["batch_ms", "number"]
        newest = select(*place).where(self._is_own).order_by(*(column.desc() for column in place)).limit(1)
        with self._transaction() as connection:
            row = connection.execute(newest).first()
        return None if row is None else (row.batch_ms, row.number)

    def _count(self) -> int:
        with self._transaction() as connection:
            return connection.execute(select(func.count()).where(self._is_own)).scalar_one()

    def last_of(self, wanted: Sequence[At]) -> dict[At, OutboxItem]:
        """The last items of some keys and windows, as far as there are any."""
        identities = [(self._name, ms_of(at[1]), digest_of(at)) for at in wanted]
        with self._transaction() as connection:
            rows = [*RowSet(connection, self._items).find(["reader", "start_ms", "digest"], identities, ["content"])]
        return {wanted[index]: items.read(content) for index, content in rows}

    def pending(self, state: ReaderState) -> Iterator[OutboxItem]:
        """The items that are not acknowledged, in their order."""
        columns = self._items.c
        of_batch = columns.batch_ms == state.batch_ms
        for page in self._pages([columns.number], [state.acked - 1], of_batch):
            yield from page

    def since(self, start: str) -> Iterator[list[OutboxItem]]:
        """The last items of all windows from a start on, in pages."""
        return self._pages([*self._items.c["start_ms", "digest"]], [ms_of(start), ""])

    def _pages(
        self, order: Sequence[ColumnElement[Any]], after: Sequence[Any], *conditions: ColumnElement[bool]
    ) -> Iterator[list[OutboxItem]]:
        """Each page has its own transaction, since the caller may take hours."""
        ordered = select(self._items.c.content, *order).where(self._is_own, *conditions).order_by(*order)
        while True:
            with self._transaction() as connection:
                rows = connection.execute(ordered.where(tuple_(*order) > tuple_(*after)).limit(_AT_ONCE)).all()
            yield [items.read(row.content) for row in rows]
            if len(rows) < _AT_ONCE:
                return
            after = rows[-1][1:]

    @contextmanager
    def _transaction(self) -> Iterator[Connection]:
        with self._database.connect() as connection, self._database.begin(connection):
            yield connection


def _lost(topic: OutboxTopic, name: str, what: str) -> SurecountError:
    return SurecountError(
        f"{topic.name} has lost {what} of {name}, so this reader could be told the same usage twice",
        "restore the topic from a mirror; or begin a reader with another name, and give it --from",
        exit_code=1,
    )
