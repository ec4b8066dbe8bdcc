"""Write batches, and the positions behind them, in one transaction.

So the tables hold each record up to the positions once, whatever is killed. A position changes by compare-and-set: a
view that was too slow finds another one, and begins again from there. Several views read and send their batches at
once, but only one changes rows at a time (:mod:`surecount.answers.view.changes`).
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from psycopg.errors import DependentObjectsStillExist
from sqlalchemy import (
    ColumnClause,
    Executable,
    Table,
    bindparam,
    delete,
    func,
    insert,
    literal_column,
    select,
    update,
)
from sqlalchemy.dialects import postgresql, sqlite

from surecount.answers.view import handover, layout, migrations
from surecount.answers.view.adjusting import Adjusting, ColumnsError, Reread, RereadError, adjusted_in
from surecount.answers.view.batch import Batch
from surecount.answers.view.batch_rows import all_keys_of, corrections_of, windows_of
from surecount.answers.view.bulk import Staged, execute, quoted, stage
from surecount.answers.view.changes import take_stamp
from surecount.answers.view.database import Database, RefusedDataError
from surecount.answers.view.entries import home_of, shape_of
from surecount.answers.view.open_rows import OpenRows
from surecount.answers.view.orphans import delete_orphans
from surecount.answers.view.positions import (
    Position,
    Positions,
    read_clock,
    read_missing,
    read_positions,
    read_running_positions,
)
from surecount.answers.view.records import (
    Missing,
    RunningTotal,
    Shape,
    Total,
    UnreadableError,
    Wanted,
    format_ms,
    read,
)
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.stored_totals import At
from surecount.answers.view.succession import continue_changes
from surecount.answers.view.tables import Entry, Namespace, Tables
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.errors import SurecountError
from surecount.history.journal.generations import OtherGenerationError
from surecount.model.spec import Aggregate

_INDEX_S = 600
_ALL_ROWS_S = 6 * 3_600
"""The limit of a transaction that may write all rows: a migration or a switch."""
_ASK_S = 10
"""The limit for reading positions or the clock. While a view waits, its consumer group cannot rebalance."""
_EXPIRED_AT_ONCE = 20_000


class FencedError(SurecountError):
    """Another view has written these partitions, or the tables were replaced."""


class _GrownError(Exception):
    """Another view has changed the tables of aggregates."""


ReadResults = Callable[[Sequence[int], Positions], Iterable[tuple[int, int, bytes | None]]]
"""Reads results again, from an offset of each partition up to positions. Gives partition, offset and value."""


class Store:
    """The tables of a pipeline, and one connection to them.

    ``id`` changes when they are rebuilt. ``entries`` has the tables of aggregates.
    """

    def __init__(
        self,
        database: Database,
        pipeline: str,
        shapes: Mapping[Shape, Iterable[Wanted]],
        *,
        is_spare: bool = False,
        sets_kept_ms: Callable[[str], int] = lambda _: 3_600_000,
        read_results: ReadResults = lambda *_: (),
        generation: layout.Generation = layout.FIRST,
    ) -> None:
        """Create missing tables, those for ``shapes`` with their measures, too.

        ``is_spare`` stands for the tables that a rebuild fills beside the present ones. ``sets_kept_ms`` is that of
        the pipeline's spec. ``read_results`` is needed if a window gets a result after its recount. Raises
        UnavailableError.

        If the present tables are of an earlier ``generation``, this one ``is_aside`` until :meth:`switch`. If they are
        of a later one, it raises OtherGenerationError.
        """
        self._sets_kept_ms, self._read_results = sets_kept_ms, read_results
        self._database, self._pipeline = database, pipeline
        self._present = frozenset(shapes)
        self._generation = generation.number
        self.tables = self._tables(is_spare=is_spare)
        self._connection = database.connect()
        try:
            with database.begin(self._connection):
                self.is_aside = self._main_generation() < generation.number and not is_spare
                if self.is_aside:
                    self.tables = self._tables(aside=generation.number)
                is_current = not layout.exist(self._connection, self.tables) or migrations.is_current(
                    self._connection, self.tables
                )
            with self._transaction(None if is_current else _ALL_ROWS_S):
                self.id = layout.prepare(self._connection, self.tables, pipeline, generation)
                self.entries = layout.read_entries(self._connection, self.tables)
                self._seal()
            self._grow(shapes)
        except BaseException:
            self.close()
            raise

    @contextmanager
    def _transaction(self, timeout_s: int | None) -> Iterator[None]:
        """Run a transaction in which one statement may take all of ``timeout_s``. None is the usual limit."""
        with self._database.begin(self._connection, timeout_s):
            if timeout_s is not None and self._database.is_postgres:
                self._connection.exec_driver_sql(f"SET LOCAL statement_timeout = '{timeout_s}s'")
            yield

    def _tables(self, *, is_spare: bool = False, aside: int | None = None) -> Tables:
        in_postgres = self._database.is_postgres
        return Tables(Namespace.of(self._pipeline, in_postgres=in_postgres, is_spare=is_spare, aside=aside))

    def _seal(self) -> None:
        """Hide tables that do not answer yet from other roles. Call it in the transaction that creates them."""
        main = self._tables().namespace
        if main.schema is not None and self.tables.namespace != main:
            handover.seal(self._connection, layout.table_set(self._connection, self.tables), main.schema)

    def _main_generation(self) -> int:
        """The generation of the tables that answer. Raises OtherGenerationError if it is later than this one."""
        main = self._tables()
        if not layout.exist(self._connection, main):
            return self._generation
        if (number := layout.read_generation(self._connection, main).number) > self._generation:
            raise OtherGenerationError(
                f"{self._database} has generation {number} of {self._pipeline}, and must not get {self._generation}",
                f"use the file with the line `generation = {number}`; if the journal has lost that rebuild, repeat it",
                exit_code=1,
            )
        return number

    def switch(self) -> None:
        """Let these tables answer, and put the present ones aside. If another view was faster, drop these.

        Raises RightsError if they cannot get the rights of the present ones.
        """
        connection, main = self._connection, self._tables()
        check_replaceable(self._pipeline, self._database)  # a user's own view would stay with the old tables
        with self._transaction(_ALL_ROWS_S):
            self._lock_writing(main, is_shared=False)
            self._stop_other_writers()
            self._check_id(is_alone=True)
            if (former := self._main_generation()) < self._generation:
                continue_changes(connection, self.tables, main)
                layout.replace_main(connection, self.tables, main.namespace, self._tables(aside=former).namespace)
            else:
                layout.drop(connection, self.tables)

    def _lock_writing(self, tables: Tables, *, is_shared: bool = True) -> None:
        """Take the lock by which writers wait for a switch. Readers continue. A writer takes it before any other."""
        if (schema := tables.namespace.schema) is not None:
            lock = func.pg_advisory_xact_lock_shared if is_shared else func.pg_advisory_xact_lock
            self._connection.execute(select(lock(func.hashtext(schema), literal_column("1"))))

    def _stop_other_writers(self) -> None:
        """Lock these tables in the order in which another view uses them, since PostgreSQL locks them to move them."""
        if self._database.is_postgres:
            first = (self.tables.entries, self.tables.positions, self.tables.about)
            execute(self._connection, f"LOCK TABLE {', '.join(quoted(table.schema, table.name) for table in first)}")

    def close(self) -> None:
        """Close the connection. An open transaction is rolled back."""
        self._connection.invalidate()
        self._connection.close()

    def positions(self) -> dict[TopicPartition, Position]:
        """How far each partition is read."""
        with self._database.begin(self._connection, _ASK_S):
            return read_positions(self._connection, self.tables)

    def missing(self) -> list[Missing]:
        """The offsets that are not in the tables."""
        with self._database.begin(self._connection, _ASK_S):
            return read_missing(self._connection, self.tables)

    def clock_ms(self) -> int:
        """The database's clock in ms since 1970, from which ages are computed."""
        with self._database.begin(self._connection, _ASK_S):
            return read_clock(self._connection)

    def note_types(self, aggregates: Iterable[Aggregate]) -> None:
        """Keep the types of these aggregates' measured fields, and their calendars, with their tables."""
        if changed := [one for one in aggregates if (entry := self.entries[shape_of(one)]).described(one) != entry]:
            with self._database.begin(self._connection):
                layout.note_types(self._connection, self.tables, changed)

    def note_published(self, names: Mapping[str, str | None]) -> None:
        """Keep the aggregate of some published topics with its tables. None forgets a topic."""
        if any(entry.with_published(names) != entry for entry in self.entries.values()):
            with self._database.begin(self._connection):
                entries = layout.note_published(self._connection, self.tables, names)
            self.entries = entries

    def write(self, batch: Batch, was: Positions, now: Positions) -> None:
        """Add a batch, and move positions from ``was`` to ``now``.

        Raises FencedError, RefusedDataError if the database refuses the data, or UnavailableError. After the last one,
        only the positions in the database tell whether the batch was committed.
        """
        reread = Reread()
        while True:
            self._grow(batch.sums)
            try:
                return self._write(batch, was, now, reread)
            except _GrownError:
                continue
            except RereadError as needed:
                self._reread(needed, reread)
            except ColumnsError as needed:
                self._grow(needed.wanted)

    def _reread(self, needed: RereadError, reread: Reread) -> None:
        """Outside a transaction, as Kafka may be slow."""
        reread |= {at: (count, []) for at, count in needed.windows.items()}
        for partition, offset, value in self._read_results(needed.offsets, self.positions()):
            try:
                window = read(value)
            except UnreadableError:
                continue  # it is in _missing
            entry = home_of(window.shape, self.entries, self._present)
            if entry is not None and (at := (entry.name, (window.key, window.start, window.end))) in needed.windows:
                reread[at][1].append((partition, offset, window))

    def _write(self, batch: Batch, was: Positions, now: Positions, reread: Reread) -> None:
        with self._database.begin(self._connection):
            self._lock_writing(self.tables)
            self._check_entries(batch)
            homes = self._homes(batch)
            staged = list(self._stage(homes))
            self._advance(was, now)
            self._check_id(is_alone=bool(homes))
            self._check_entries(batch)  # now they cannot change until the commit
            stamp = take_stamp(self._connection, self.tables) if homes else ""
            adjusted = [
                (entry, changes)
                for entry, own in homes
                if (changes := adjusted_in(self._connection, self.tables, entry, own))
            ]
            for rows in staged:
                rows.add(stamp)
            for entry, changes in adjusted:
                kept_ms = self._sets_kept_ms(entry.shape.aggregate)
                Adjusting(self._connection, self.tables, entry, kept_ms, reread, stamp).apply(changes)
            for entry, own in homes:
                if entry.running:
                    OpenRows(self._connection, self.tables, entry, stamp).follow(own)
            self._book(batch)
            if batch.missing:
                self._connection.execute(insert(self.tables.missing), [vars(one) for one in batch.missing])

    def keep_running(self, shapes: Iterable[Shape]) -> None:
        """Create the missing tables of running totals for records of these shapes, which have their other tables."""
        homes = (home_of(shape, self.entries, self._present) for shape in shapes)
        if lacking := [entry.shape for entry in homes if entry and not entry.running]:
            with self._database.begin(self._connection):
                self.entries = layout.add_running(self._connection, self.tables, lacking)
                self._seal()

    def running_positions(self) -> dict[TopicPartition, Position]:
        """How far running totals are read. Call :meth:`keep_running` first."""
        with self._database.begin(self._connection, _ASK_S):
            return read_running_positions(self._connection, self.tables)

    def forget_running_positions(self) -> None:
        """Let running totals be read from the beginning of another topic."""
        with self._database.begin(self._connection):
            self._check_id(is_alone=True)
            self._connection.execute(delete(self.tables.running_positions))

    def write_running(self, totals: Sequence[tuple[TopicPartition, int, RunningTotal]], now: Positions) -> None:
        """Store running totals, each after its partition and offset, and move their positions forward to ``now``.

        Those before the stored positions are skipped, and so is one that the database refuses: its result will be noted
        as missing. Raises FencedError or UnavailableError.
        """
        wanted: dict[Shape, dict[Wanted, Any]] = {}
        for *_, (window, _, _) in totals:
            wanted.setdefault(window.shape, {}).update([*window.sums.items(), *window.parts.items()])
        while True:
            try:
                self._grow(wanted)
                self.keep_running(wanted)
                return self._write_running(totals, now)
            except _GrownError:
                continue
            except RefusedDataError:
                if not totals:
                    raise
            if half := len(totals) // 2:
                self.write_running(totals[:half], {})
            return self.write_running(totals[half:] if half else [], now)

    def _write_running(self, totals: Sequence[tuple[TopicPartition, int, RunningTotal]], now: Positions) -> None:
        connection, table = self._connection, self.tables.running_positions
        with self._database.begin(connection):
            self._lock_writing(self.tables)
            self._check_id(is_alone=True)
            self._notice_growth()
            # The results of earlier windows may be gone, and would never take the place of their running totals.
            lost_until = format_ms(connection.scalar(select(func.max(self.tables.missing.c.ended_by))) or 0)
            stored = read_running_positions(connection, self.tables)
            rows: dict[Shape, dict[At, tuple[Total, str]]] = {}
            # With more partitions than before, a key has totals in two.
            for at, offset, (window, total, as_of) in sorted(totals, key=lambda one: one[2].as_of):
                if window.end > lost_until and (at not in stored or offset >= stored[at].next_offset):
                    rows.setdefault(window.shape, {})[window.key, window.start, window.end] = total, as_of
            stamp = take_stamp(connection, self.tables) if rows else ""
            for shape, running in rows.items():
                entry = home_of(shape, self.entries, self._present)
                assert entry is not None
                kept = {at: total for at, total in running.items() if at[2] > entry.kept_since}
                OpenRows(connection, self.tables, entry, stamp).replace(kept)
            moved = []
            for at, position in now.items():
                was = stored.get(at, position)
                complete_ms = max(was.complete_ms or 0, position.complete_ms or 0) or None
                moved.append((*at, max(was.next_offset, position.next_offset), was.topic_id, complete_ms))
            RowSet(connection, table).put(["topic", "partition", "next_offset", "topic_id", "complete_ms"], moved)
            delete_orphans(connection, self.tables, self.entries.values())

    def expire(self, times: Mapping[str, str]) -> bool:
        """Delete the windows that ended by the time of their aggregate, some thousand at once.

        Their later corrections are left out, too. Returns whether there may be more.
        """
        with self._database.begin(self._connection):
            # This waits for writers that have read the old times, so nobody adds older windows afterwards.
            self._check_id(is_alone=True)
            entries = layout.note_kept(self._connection, self.tables, times)
        self.entries = entries
        row: ColumnClause[Any] = literal_column("ctid" if self._database.is_postgres else "rowid")
        more = False
        for entry in entries.values():
            if not entry.kept_since:
                continue
            for table in (*self.tables.of(entry), self.tables.adjusted):
                old = select(row).select_from(table).where(layout.ended_by(table, entry.kept_since))
                if table is self.tables.adjusted:
                    old = old.where(table.c.name == entry.name)
                with self._database.begin(self._connection):
                    deleted = self._connection.execute(delete(table).where(row.in_(old.limit(_EXPIRED_AT_ONCE))))
                more |= deleted.rowcount == _EXPIRED_AT_ONCE
        return more

    def replace_main(self) -> None:
        """Replace the present tables with these spare ones."""
        main = self._tables()
        with self._transaction(_ALL_ROWS_S):
            self._lock_writing(main, is_shared=False)
            layout.check_triggers(self._connection, main)
            continue_changes(self._connection, self.tables, main)
            layout.replace_main(self._connection, self.tables, main.namespace)

    def _grow(self, shapes: Mapping[Shape, Iterable[Wanted]]) -> None:
        """Create tables and columns that are missing for these shapes and measures."""
        missing = {
            shape: sums
            for shape, sums in shapes.items()
            if (entry := home_of(shape, self.entries, self._present)) is None or not entry.takes(shape, sums)
        }
        if not missing:
            return
        # The first null key of a large table needs new indexes.
        is_slow = any(shape.has_nulls for shape in missing)
        with self._transaction(_INDEX_S if is_slow else None):
            self.entries = layout.grow(self._connection, self.tables, missing, self._present)
            self._seal()

    def _insert(self, table: Table) -> postgresql.Insert | sqlite.Insert:
        return postgresql.insert(table) if self._database.is_postgres else sqlite.insert(table)

    def _advance(self, was: Positions, now: Positions) -> None:
        table = self.tables.positions
        add = self._insert(table).on_conflict_do_nothing()
        move = update(table).where(
            table.c.topic == bindparam("of_topic"),
            table.c.partition == bindparam("of_partition"),
            table.c.next_offset == bindparam("from_offset"),
        )
        for topic_partition in sorted(now):
            topic, partition = topic_partition
            statement: Executable = add
            here = {"topic": topic, "partition": partition}
            if (before := was.get(topic_partition)) is not None:
                statement = move
                here = {"of_topic": topic, "of_partition": partition, "from_offset": before.next_offset}
            values = here | vars(now[topic_partition])
            if self._connection.execute(statement, values, execution_options={"preserve_rowcount": True}).rowcount != 1:
                raise FencedError(f"another view has written {named(topic_partition)} to {self._database}")

    def _check_id(self, *, is_alone: bool) -> None:
        """Raise FencedError if the tables were replaced. If ``is_alone``, other views wait until the commit."""
        locked = select(self.tables.about.c.id).with_for_update(read=not is_alone)
        if self._connection.scalar(locked) != self.id:
            raise FencedError(f"the view's tables in {self._database} were replaced")

    def _check_entries(self, batch: Batch) -> None:
        """Notice new columns. A batch that lacks their measures makes them NULL in its rows, so it must know them."""
        if batch.outputs:
            self._notice_growth()

    def _notice_growth(self) -> None:
        if (entries := layout.read_entries(self._connection, self.tables)) != self.entries:
            self.entries = entries
            raise _GrownError

    def _book(self, batch: Batch) -> None:
        """Add to the numbers of records. Only the owner of a partition changes its rows."""
        table = self.tables.books
        plus = operator.add if self._database.is_postgres else func.count_add
        row = self._insert(table)
        added = {
            "records": plus(table.c.records, row.excluded.records),
            "sample": func.coalesce(row.excluded.sample, table.c.sample),
            **{name: plus(func.coalesce(table.c[name], 0), row.excluded[name]) for name in ("adjusted", "voided")},
        }
        rows = [
            {"topic": topic, "partition": partition, "name": name, **vars(booked)}
            for (topic, partition, name), booked in batch.books.items()
        ]
        if rows:
            self._connection.execute(row.on_conflict_do_update(index_elements=table.primary_key, set_=added), rows)

    def _homes(self, batch: Batch) -> list[tuple[Entry, Batch]]:
        """The tables that a batch changes, in a fixed order, each with its part of the batch."""
        homes: dict[str, tuple[Entry, list[Shape]]] = {}
        for shape in batch.outputs:
            entry = home_of(shape, self.entries, self._present)
            assert entry is not None
            homes.setdefault(entry.name, (entry, []))[1].append(shape)
        ordered = [homes[name] for name in sorted(homes)]
        parts = batch.divided([shapes for _, shapes in ordered])
        return [(entry, part) for (entry, _), part in zip(ordered, parts, strict=True)]

    def _stage(self, ordered: Sequence[tuple[Entry, Batch]]) -> Iterator[Staged]:
        """Send the windows and the corrections of each aggregate."""
        for entry, batch in ordered:
            windows, all_keys, corrections = self.tables.of(entry)
            if any(batch.ordinary()):
                yield stage(self._connection, windows, *windows_of(entry, batch), summed=True)
                yield stage(self._connection, all_keys, *all_keys_of(entry, batch), summed=True)
            if batch.corrections:
                yield stage(self._connection, corrections, *corrections_of(entry, batch), summed=False)


def check_replaceable(pipeline: str, database: Database) -> None:
    """Raise RightsError if the present tables have a trigger, or if PostgreSQL would refuse to drop them."""
    main = Tables(Namespace.of(pipeline, in_postgres=database.is_postgres))
    with database.connect() as connection, database.begin(connection), connection.begin_nested() as trial:
        layout.check_triggers(connection, main)
        try:
            if database.is_postgres:
                layout.drop_tables(connection, main)
        except DependentObjectsStillExist as error:
            raise handover.RightsError(
                f"the tables in {database} cannot be replaced: {error.diag.message_detail}",
                "drop what depends on them, and create it again after the rebuild",
            ) from None
        trial.rollback()


def drop_spare(pipeline: str, database: Database) -> None:
    """Drop what an interrupted rebuild has left."""
    with database.connect() as connection, database.begin(connection):
        layout.drop(connection, Tables(Namespace.of(pipeline, in_postgres=database.is_postgres, is_spare=True)))
