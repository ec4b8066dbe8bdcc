"""Read answers from one database during one transaction, and say what they include."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field, replace
from itertools import batched, chain, islice
from typing import Any

from sqlalchemy import Connection, select

from surecount.answers.view import undecided
from surecount.answers.view.entries import shape_of
from surecount.answers.view.fitting import check_range
from surecount.answers.view.group_pages import follows_keys, is_page_of_spans, shortened
from surecount.answers.view.incomplete import read_incomplete_before, read_lacking_before
from surecount.answers.view.layout import read_generation
from surecount.answers.view.marks import Tally
from surecount.answers.view.migrations import sample_age
from surecount.answers.view.open_windows import with_open
from surecount.answers.view.positions import read_clock, read_missing, read_positions, read_running_positions
from surecount.answers.view.queries import MAX_ROWS, BadQueryError, Query
from surecount.answers.view.records import Shape, format_ms
from surecount.answers.view.row_batches import RowBatch
from surecount.answers.view.spans import Run, runs
from surecount.answers.view.statements import (
    Selection,
    around,
    corrections_of,
    needs_runs,
    rows_of,
    span_of_position,
    starts_of,
)
from surecount.answers.view.tables import Entry, Tables
from surecount.answers.view.windows import Windows
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.outputs.measures import parts_of
from surecount.history.outputs.values import ms_of
from surecount.model.spec import Window

Into = Callable[[Iterator[RowBatch]], object]
"""Takes all rows of an answer while they are read. If that database fails, it is called again for the alternate one."""

_ROWS_AT_ONCE = 2_000
_MAX_RUNS = 2_000
"""Enough for the months of 160 years."""


class NotYetError(SurecountError):
    """The databases have no table for an aggregate of the pipeline file."""


@dataclass(frozen=True)
class AsOf:
    """What an answer includes.

    - ``complete_until``: all that was committed in Kafka by this time; None while the database is filled at first.
      It does not tell how far the job has read its input.
    - ``age_s``: how long ago that was, by the database's clock.
    - ``watermark``: the event time up to which the job has closed windows. While some results of a window wait to be
      committed, it is before that window's end, although the other rows are listed.
    - ``kept_since``: windows that ended by this time are deleted, because of the aggregate's ``keep`` or ``view.keep``.
    - ``positions``: the next offset of each partition, such as ``{"shop.results-0": 7}``.
    - ``missing``: number of offsets that the database does not have, and will not get.
    - ``version``: changes with the content.
    - ``incomplete_until``: Kafka had deleted records of windows up to about this time before they were read.
      Or it had deleted their raw records before a rebuild.
    - ``generation``: the one that the database has.
    """

    store: str
    complete_until: str | None
    age_s: float | None
    watermark: str | None
    kept_since: str | None
    positions: dict[str, int]
    missing: int
    version: str
    incomplete_until: str | None = None
    generation: int = 1

    @property
    def behind_s(self) -> float:
        """How far the database is behind Kafka."""
        return float("inf") if self.age_s is None else self.age_s


@dataclass(frozen=True)
class Range:
    """The event time that an answer covers: its question's bounds, moved to those of windows. None is no bound."""

    since: str | None
    until: str | None


@dataclass(frozen=True)
class Answer:
    """Rows as JSON objects, how current they are, and the position of the next page, if there is one.

    If the question has windows that start before ``incomplete_before``, their rows may be wrong or missing. Before
    ``deleted_before``, that is because totals were deleted: by ``keep``, or by Kafka before the view read them.
    """

    rows: list[dict[str, Any]]
    as_of: AsOf
    next: str | None = None
    covers: Range | None = None
    zone: str = "UTC"
    incomplete_before: str | None = None
    _streamed: Tally | None = field(default=None, repr=False)
    _expired_before: str | None = field(default=None, repr=False)
    deleted_before: str | None = None

    @property
    def notes(self) -> list[str]:
        """Why rows or their measures are null or not exact."""
        begin = "the rebuild" if self.as_of.generation > 1 else "the first run"
        deleted = f"raw records before {begin}, or outputs before the view read them"
        lacking = (
            f"windows that start before {self.incomplete_before} may be incomplete, or have void events: Kafka had "
            f"deleted {deleted}. `surecount query --period` has those of closed periods"
        )
        notes = [lacking] if self.incomplete_before not in (None, self._expired_before) else []
        if self._expired_before:
            notes.append(
                f"windows that start before {self._expired_before} are deleted because of `keep`, so their usage is "
                "missing here; ask for a later time, or an aggregate that is kept longer"
            )
        return [*notes, *tally_of(self).notes]

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        covers = self.covers and {"from": self.covers.since, "to": self.covers.until}
        content: dict[str, Any] = {"rows": self.rows, "as_of": asdict(self.as_of), "next": self.next, "covers": covers}
        if self.as_of.generation == 1:  # answers about closed periods never change
            del content["as_of"]["generation"]
        content |= {} if self.zone == "UTC" else {"zone": self.zone}
        content |= {"incomplete_before": self.incomplete_before} if self.incomplete_before else {}
        content |= {"deleted_before": self.deleted_before} if self.deleted_before else {}
        return content | ({"notes": notes} if (notes := self.notes) else {})


def tally_of(answer: Answer) -> Tally:
    """The number of an answer's rows and their marks, also if the rows went ``into`` a file."""
    return Tally.of(answer.rows) if answer._streamed is None else answer._streamed


@dataclass(frozen=True)
class Snapshot:
    """A database during one transaction."""

    connection: Connection
    tables: Tables
    entries: dict[Shape, Entry]
    as_of: AsOf


def read_as_of(name: str, connection: Connection, tables: Tables, *, with_running: bool = False) -> AsOf:
    """How current the database called ``name`` is, maybe also in its running totals."""
    positions, missing = read_positions(connection, tables), read_missing(connection, tables)
    about = connection.execute(select(*tables.about.c["id", "kept_since"])).one()
    times = [position.complete_ms for position in positions.values()]
    if with_running:
        running = read_running_positions(connection, tables)
        times += [position.complete_ms for position in running.values()] or [None]
        positions |= running
    complete_ms = min((at for at in times if at is not None), default=None) if times and None not in times else None
    offsets = {f"{topic}-{partition}": p.next_offset for (topic, partition), p in sorted(positions.items())}
    generation = read_generation(connection, tables)
    lost_ms = max([generation.lacks_until or 0, *(one.ended_by or 0 for one in missing)])
    return AsOf(
        store=name,
        complete_until=None if complete_ms is None else format_ms(complete_ms),
        age_s=None if complete_ms is None else max(0, read_clock(connection) - complete_ms) / 1000,
        watermark=max((position.closed_until or "" for position in positions.values()), default="") or None,
        kept_since=about.kept_since,
        positions=offsets,
        missing=sum(one.lost for one in missing),
        version=_digest(about.id, about.kept_since, offsets),
        incomplete_until=format_ms(lost_ms) if lost_ms else None,
        generation=generation.number,
    )


def no_rows(snapshot: Snapshot) -> Answer:
    """An answer that only says how current the database is."""
    return Answer([], snapshot.as_of)


def _entry(snapshot: Snapshot, query: Query) -> Entry:
    """The tables of the aggregate in the pipeline file. An earlier one with another key has its own."""
    entry = snapshot.entries.get(shape_of(query.aggregate))
    wanted = [*(("sum", field.name) for field in query.aggregate.sums), *parts_of(query.aggregate)]
    if entry is None or not all(entry.column(*part) for part in wanted) or (query.with_open and not entry.running):
        raise NotYetError(
            f"the database has no table with all columns of the present {query.aggregate.name}",
            "`surecount doctor` tells if this file is deployed; if it is, restart `surecount view` with it",
        )
    # A view without a run ledger makes tables for any file. Their emptiness would pass for a time without usage.
    others = [one for one in snapshot.entries.values() if one.shape.aggregate == query.aggregate.name and one != entry]
    if others and not _has_rows(snapshot, entry) and any(_has_rows(snapshot, other) for other in others):
        raise NotYetError(
            f"the database has totals of {query.aggregate.name} only by another key",
            "`surecount doctor` tells if this file is deployed; if it is, wait for the first result",
        )
    return entry


def _has_rows(snapshot: Snapshot, entry: Entry) -> bool:
    tables = [snapshot.tables.windows(entry), *([snapshot.tables.running(entry)] if entry.running else [])]
    return any(snapshot.connection.execute(select(table).limit(1)).first() for table in tables)


def read_rows(snapshot: Snapshot, query: Query, into: Into | None = None) -> Answer:
    """Answer a question about an aggregate. Raises NotYetError, BadQueryError or UndecidedError.

    If there is ``into``, it gets the rows while they are read, and the answer has none.
    """
    entry = _entry(snapshot, query)
    # Without a key, both tables have the same rows, but only one has distinct counts.
    table = snapshot.tables.all_keys(entry) if query.is_over_all_keys and entry.key else snapshot.tables.windows(entry)
    if query.with_open:
        table = with_open(table, snapshot.tables.running(entry), snapshot.tables.windows(entry))
    snapshot = replace(snapshot, as_of=as_of_for(snapshot, query))
    spans = _runs(snapshot, query, entry) if needs_runs(query) else ()

    def selection_of(asked: Query, *, is_one_span: bool = False) -> Selection:
        by_keys = is_one_span or asked.is_in_order_of_keys
        follows = by_keys and follows_keys(snapshot.connection, asked, table, snapshot.tables.all_keys(entry))
        return rows_of(
            asked, table, entry, snapshot.as_of.kept_since, spans, is_one_span=is_one_span, follows_keys=follows
        )

    for column, search in undecided.searches(query, table):
        if unsettled := _page(snapshot, search, selection_of(search)).rows:
            raise undecided.refusal(query, column, unsettled[0])
    if is_page_of_spans(query) and (starts := _starts(snapshot, query, entry)):
        for attempt, shorter in enumerate(shortened(query, span_of_position(query), min(starts), max(starts))):
            selection = selection_of(shorter, is_one_span=attempt == 0)
            fetched = snapshot.connection.execute(selection.statement).all()
            if len(fetched) > query.limit:
                return _answer(snapshot, query, selection, iter(fetched), into)
    return _page(snapshot, query, selection_of(query), into)


def as_of_for(snapshot: Snapshot, query: Query) -> AsOf:
    """How current the answer to a question is."""
    as_of = snapshot.as_of
    if query.with_open and _entry(snapshot, query).running:
        as_of = read_as_of(as_of.store, snapshot.connection, snapshot.tables, with_running=True)
    entry = snapshot.entries.get(shape_of(query.aggregate))
    if entry is None or entry.kept_since <= (as_of.kept_since or ""):
        return as_of
    return replace(as_of, kept_since=entry.kept_since, version=_digest(as_of.version, entry.kept_since))


def _digest(*content: object) -> str:
    return hashlib.sha256(repr(content).encode()).hexdigest()[:16]


def _starts(snapshot: Snapshot, query: Query, entry: Entry) -> list[str]:
    """Some starts of the stored windows that a question is about, among them the first and the last."""
    tables = [snapshot.tables.all_keys(entry), *([snapshot.tables.running(entry)] if query.with_open else [])]
    return [at for table in tables for at in snapshot.connection.execute(starts_of(query, table)).one() if at]


def _runs(snapshot: Snapshot, query: Query, entry: Entry) -> list[Run]:
    """The spans of the stored windows that a question is about."""
    assert query.span is not None
    starts = _starts(snapshot, query, entry)
    if not starts:
        return [Run(0, 1_000)]  # there are no rows
    first, last = min(starts), max(starts)
    check_range(query.aggregate, query.span, query.zone_name, ms_of(first), ms_of(last))
    spans = list(islice(runs(query.span, query.zone_name, ms_of(first), ms_of(last), query.zone_rules), _MAX_RUNS + 1))
    if len(spans) > _MAX_RUNS:
        raise BadQueryError(
            f"group by {query.span}: there are windows from {first} to {last}", "ask for a shorter time"
        )
    return spans


def _page(snapshot: Snapshot, query: Query, selection: Selection, into: Into | None = None) -> Answer:
    # PostgreSQL sends all rows at once unless it has a cursor, and works in parallel only without one.
    has_cursor = into is not None and query.limit > MAX_ROWS
    with snapshot.connection.execute(selection.statement, execution_options={"stream_results": has_cursor}) as result:
        return _answer(snapshot, query, selection, chain.from_iterable(result.partitions(_ROWS_AT_ONCE)), into)


def _answer(
    snapshot: Snapshot, query: Query, selection: Selection, fetched: Iterator[Any], into: Into | None
) -> Answer:
    """``fetched`` has one row beyond the limit if there is a next page."""
    expired = _expired_before(snapshot, query)
    before = max(filter(None, (_lost_before(snapshot, query, read_incomplete_before), expired)), default=None)
    deleted = max(filter(None, (_lost_before(snapshot, query, read_lacking_before), expired)), default=None)
    more: str | None = None
    tally = None if into is None else Tally()

    def batches() -> Iterator[RowBatch]:
        nonlocal more
        batch = None
        for some in batched(islice(fetched, query.limit), _ROWS_AT_ONCE, strict=False):
            batch = RowBatch(query, selection, snapshot.connection.dialect, some, before)
            if tally is not None:
                tally.add(len(batch), batch.noted.values())
            yield batch
        if batch is not None and next(fetched, None) is not None:
            more = batch.end_position

    rows: list[dict[str, Any]] = []
    if into is None:
        rows = [row for batch in batches() for row in batch.rows]
    else:
        into(batches())
    return Answer(
        rows, snapshot.as_of, more, _covered(snapshot, query), query.zone_name, before, tally, expired, deleted
    )


def _expired_before(snapshot: Snapshot, query: Query) -> str | None:
    """The start of the first window that is kept, if the question begins before it."""
    if snapshot.as_of.kept_since is None:
        return None
    before = format_ms(window_bounds.start(query.aggregate.window, ms_of(snapshot.as_of.kept_since)))
    return before if (query.since or "") < before else None


def _lost_before(
    snapshot: Snapshot, query: Query, read: Callable[[Connection, Tables, Window], str | None]
) -> str | None:
    """The start of the first window that Kafka's deletions have spared, if the question begins before it."""
    if snapshot.as_of.incomplete_until is None:
        return None
    before = read(snapshot.connection, snapshot.tables, query.aggregate.window)
    return before if before and (query.since or "") < before else None


def _covered(snapshot: Snapshot, query: Query) -> Range:
    windows, table = Windows.of(query.aggregate), snapshot.tables.all_keys(_entry(snapshot, query))

    def moved(bound: str | None) -> str | None:
        if not bound:
            return bound
        neighbours: Any = snapshot.connection.execute(around(bound, table)).one()
        return windows.moved(bound, *neighbours)

    return Range(moved(query.since), moved(query.until))


def read_corrections(snapshot: Snapshot, query: Query) -> Answer:
    """The single corrections and adjustments of a question's windows."""
    entry = _entry(snapshot, query)
    table = snapshot.tables.corrections(entry)
    snapshot = replace(snapshot, as_of=as_of_for(snapshot, replace(query, with_open=False)))
    return _page(snapshot, query, corrections_of(query, table, entry, snapshot.as_of.kept_since))


def read_books(snapshot: Snapshot) -> Answer:
    """How many records were counted or rejected, by topic and name."""
    table = snapshot.tables.books
    found: dict[tuple[str, str], dict[str, Any]] = {}
    for row in snapshot.connection.execute(select(table).order_by(table.c.topic, table.c.name)):
        entry = found.setdefault(
            (row.topic, row.name), {"topic": row.topic, "name": row.name, "records": 0, "samples": []}
        )
        entry["records"] += row.records
        for name in ("adjusted", "voided"):
            if records := getattr(row, name):
                entry[name] = entry.get(name, 0) + records
        if row.sample is not None:
            entry["samples"].append(json.loads(row.sample))
    for entry in found.values():  # each partition has its own last reject
        entry["samples"].sort(key=sample_age, reverse=True)
    return Answer([*found.values()], snapshot.as_of)
