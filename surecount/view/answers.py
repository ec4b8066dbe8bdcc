"""Answer questions from the databases of a pipeline, and say how current the answer is.

An answer comes from one database, in one snapshot. It is the primary one, unless that does not answer, or is behind the
alternate one.
"""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from itertools import islice
from typing import Any

from sqlalchemy import Connection, select

from surecount.breaker import Breaker
from surecount.config import Pipeline
from surecount.engine.reasons import RejectedError
from surecount.engine.spec import Aggregate
from surecount.errors import SurecountError
from surecount.view.database import Database, RefusedDataError, TooLongError, UnavailableError
from surecount.view.entries import shape_of
from surecount.view.fitting import check_range
from surecount.view.former import read_former
from surecount.view.layout import read_entries
from surecount.view.measures import LOWER_BOUND, NOT_MERGED, parts_of
from surecount.view.queries import HOW_TO_ASK, BadQueryError, Query
from surecount.view.records import Shape, format_ms, moment
from surecount.view.spans import Run, runs
from surecount.view.statements import Selection, around, corrections_of, needs_runs, rows_of, starts_of
from surecount.view.store import read_clock, read_missing, read_positions
from surecount.view.tables import Entry, Namespace, Tables
from surecount.view.values import ms_of
from surecount.view.windows import Windows

FRESH_S = 15.0
"""A database that is behind by less is current."""
QUERY_S = 10.0
_MAX_RUNS = 2_000
"""Enough for the months of 160 years."""
_NOTES = {
    NOT_MERGED: "distinct is null in rows that cover several keys or windows, as a value may be in more than one; "
    + HOW_TO_ASK,
    LOWER_BOUND: "distinct is a lower bound where it is marked so: records came later than source.horizon, and their "
    "values may be new",
}
"""What an answer says if one of its rows has this member."""


def notes_of(rows: Sequence[dict[str, Any]]) -> list[str]:
    """Say why measures of some rows are null or not exact."""
    return [note for member, note in _NOTES.items() if any(member in row for row in rows)]


class NotYetError(SurecountError):
    """The databases have no table for an aggregate of the pipeline file."""


@dataclass(frozen=True)
class AsOf:
    """What an answer includes.

    - ``complete_until``: all that was committed in Kafka by this time; None while the database is filled at first.
      It does not tell how far the job has read its input.
    - ``age_s``: how long ago that was, by the database's clock.
    - ``watermark``: the latest end of a window: the event time up to which the job has closed windows.
    - ``kept_since``: windows that ended by this time are deleted, because of ``view.keep``.
    - ``positions``: the next offset of each partition, such as ``{"shop.results-0": 7}``.
    - ``missing``: number of offsets that the database does not have, and will not get.
    - ``version``: changes with the content.
    """

    store: str
    complete_until: str | None
    age_s: float | None
    watermark: str | None
    kept_since: str | None
    positions: dict[str, int]
    missing: int
    version: str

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
    """Rows as JSON objects, how current they are, and the position of the next page, if there is one."""

    rows: list[dict[str, Any]]
    as_of: AsOf
    next: str | None = None
    covers: Range | None = None
    zone: str = "UTC"

    @property
    def notes(self) -> list[str]:
        """Why measures of the rows are null or not exact."""
        return notes_of(self.rows)

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        covers = self.covers and {"from": self.covers.since, "to": self.covers.until}
        content: dict[str, Any] = {"rows": self.rows, "as_of": asdict(self.as_of), "next": self.next, "covers": covers}
        content |= {} if self.zone == "UTC" else {"zone": self.zone}
        return content | ({"notes": notes} if (notes := self.notes) else {})


@dataclass(frozen=True)
class Snapshot:
    """A database during one transaction."""

    connection: Connection
    tables: Tables
    entries: dict[Shape, Entry]
    as_of: AsOf


Work = Callable[[Snapshot], Answer]


@dataclass(frozen=True)
class _Member:
    name: str
    database: Database
    breaker: Breaker
    tables: Tables
    probing: threading.Lock = field(default_factory=threading.Lock)


class Answers:
    """The databases of a pipeline for reading. May be used by several threads."""

    def __init__(self, pipeline: Pipeline, timeout_s: float = QUERY_S) -> None:
        """``timeout_s`` is the limit of a question at each database."""
        view = pipeline.view
        self.pipeline = pipeline
        settings = {"primary": view} | ({"alternate": view.alternate} if view.alternate else {})
        self._members = []
        for name, setting in settings.items():
            database = Database(pipeline.name, setting, read_only=True, timeout_s=timeout_s)
            tables = Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres))
            breaker = Breaker(view.open_after, view.probe_every / 1000)
            self._members.append(_Member(name, database, breaker, tables))

    def ask(self, query: Query) -> Answer:
        """Answer a question about an aggregate. Raises UnavailableError, NotYetError or BadQueryError."""
        return self.run(lambda snapshot: _rows(snapshot, query))

    def corrections(self, query: Query) -> Answer:
        """The single corrections of the windows that a question is about."""
        return self.run(lambda snapshot: _corrections(snapshot, query))

    def books(self) -> Answer:
        """How many records were counted or rejected, by topic, and by aggregate or reason. Rejects have samples."""
        return self.run(_books)

    def former(self) -> dict[str, Aggregate]:
        """The aggregates that a database has, but the pipeline file does not. Raises UnavailableError."""
        aggregates: dict[str, Aggregate] = {}

        def read(snapshot: Snapshot) -> Answer:
            present = self.pipeline.spec().by_name
            aggregates.update(read_former(snapshot.connection, snapshot.tables, snapshot.entries.values(), present))
            return _nothing(snapshot)

        self.run(read)
        return aggregates

    def as_of(self) -> AsOf:
        """How current answers are."""
        return self.run(_nothing).as_of

    def run(self, work: Work) -> Answer:
        """Run read-only work on the primary database, or on the alternate one if only that is up, or more current."""
        due = [member for member in self._members if not member.breaker.wait_s()]
        up = [member for member in due if member.breaker.state == "closed"]
        down = [member for member in due if member not in up]
        if up:
            for member in down:
                self._probe(member)
        if (answer := self._best(up, work) or self._best(down, work)) is not None:
            return answer
        raise UnavailableError(
            "; ".join(
                f"{one.breaker.reason}, since {one.breaker.since}" for one in self._members if one.breaker.reason
            ),
            "start `surecount view PIPELINE`, or see `surecount doctor PIPELINE`",
        )

    def _best(self, members: Sequence[_Member], work: Work) -> Answer | None:
        """Answer from the first database that is current, or else from the least outdated one."""
        behind: list[tuple[_Member, float]] = []
        for member in members:
            found = self._ask(member, work, FRESH_S if len(members) > 1 else float("inf"))
            if isinstance(found, Answer):
                return found
            if found is not None:
                behind.append((member, found.behind_s))
        least = min((behind_s for _, behind_s in behind), default=0)
        for member, behind_s in behind:
            if behind_s <= least + FRESH_S and isinstance(found := self._ask(member, work, float("inf")), Answer):
                return found
        return None

    def _ask(self, member: _Member, work: Work, fresh_s: float) -> Answer | AsOf | None:
        """Run work if the database is not more than ``fresh_s`` behind. Returns None if it is down."""
        try:
            found = self._run(member, work, fresh_s)
        except TooLongError as error:  # the question is to blame
            raise TooLongError(error.message, "ask for a shorter time, or for one key") from None
        except RefusedDataError as error:
            raise BadQueryError(error.message) from None
        except UnavailableError as error:
            member.breaker.failed(error.message)
            return None
        member.breaker.succeeded()
        return found

    def _probe(self, member: _Member) -> None:
        """Ask a database that was down in a thread, so that no question waits for it."""
        if not member.probing.acquire(blocking=False):
            return

        def run() -> None:
            with suppress(SurecountError):
                self._ask(member, _nothing, float("inf"))
            member.probing.release()

        threading.Thread(target=run, name=f"view probe {member.name}", daemon=True).start()

    def _run(self, member: _Member, work: Work, fresh_s: float) -> Answer | AsOf:
        database, tables = member.database, member.tables
        connection = database.connect()
        try:
            if database.is_postgres:
                connection = connection.execution_options(isolation_level="REPEATABLE READ")
            with database.begin(connection):
                try:
                    with database.errors():
                        as_of = _as_of(member.name, connection, tables)
                except TooLongError as error:  # these few rows are slow only if the database is locked or overloaded
                    raise UnavailableError(error.message) from None
                if as_of.behind_s > fresh_s:
                    return as_of
                return work(Snapshot(connection, tables, read_entries(connection, tables), as_of))
        finally:
            connection.close()


def _as_of(name: str, connection: Connection, tables: Tables) -> AsOf:
    positions, missing = read_positions(connection, tables), read_missing(connection, tables)
    about = connection.execute(select(*tables.about.c["id", "kept_since"])).one()
    times = [position.complete_ms for position in positions.values()]
    complete_ms = min((at for at in times if at is not None), default=None) if times and None not in times else None
    offsets = {f"{topic}-{partition}": p.next_offset for (topic, partition), p in sorted(positions.items())}
    return AsOf(
        store=name,
        complete_until=None if complete_ms is None else format_ms(complete_ms),
        age_s=None if complete_ms is None else max(0, read_clock(connection) - complete_ms) / 1000,
        watermark=max((position.closed_until or "" for position in positions.values()), default="") or None,
        kept_since=about.kept_since,
        positions=offsets,
        missing=sum(one.lost for one in missing),
        version=hashlib.sha256(repr((about.id, about.kept_since, offsets)).encode()).hexdigest()[:16],
    )


def _nothing(snapshot: Snapshot) -> Answer:
    return Answer([], snapshot.as_of)


def _entry(snapshot: Snapshot, query: Query) -> Entry:
    """The tables of the aggregate in the pipeline file. An earlier one with another key has its own."""
    entry = snapshot.entries.get(shape_of(query.aggregate))
    wanted = [*(("sum", field.name) for field in query.aggregate.sums), *parts_of(query.aggregate)]
    if entry is None or not all(entry.column(*part) for part in wanted):
        raise NotYetError(
            f"the database has no table with all columns of the present {query.aggregate.name}",
            "restart `surecount view` with this pipeline file",
        )
    return entry


def _rows(snapshot: Snapshot, query: Query) -> Answer:
    entry = _entry(snapshot, query)
    # Without a key, both tables have the same rows, but only one has distinct counts.
    table = snapshot.tables.all_keys(entry) if query.is_over_all_keys and entry.key else snapshot.tables.windows(entry)
    spans = _runs(snapshot, query, entry) if needs_runs(query) else ()
    return _page(snapshot, query, rows_of(query, table, entry, snapshot.as_of.kept_since, spans))


def _runs(snapshot: Snapshot, query: Query, entry: Entry) -> list[Run]:
    """The spans of the stored windows that a question is about."""
    assert query.span is not None
    first, last = snapshot.connection.execute(starts_of(query, snapshot.tables.all_keys(entry))).one()
    if first is None:
        return [Run(0, 1_000)]  # there are no rows
    check_range(query.aggregate, query.span, query.zone_name, ms_of(first), ms_of(last))
    spans = list(islice(runs(query.span, query.zone_name, ms_of(first), ms_of(last)), _MAX_RUNS + 1))
    if len(spans) > _MAX_RUNS:
        raise BadQueryError(
            f"group by {query.span}: there are windows from {first} to {last}", "ask for a shorter time"
        )
    return spans


def _page(snapshot: Snapshot, query: Query, selection: Selection) -> Answer:
    rows = snapshot.connection.execute(selection.statement).all()
    shown = rows[: query.limit]
    more = selection.position(shown[-1]) if len(rows) > len(shown) else None
    written = [selection.to_dict(query, row) for row in shown]
    return Answer(written, snapshot.as_of, more, _covered(snapshot, query), query.zone_name)


def _covered(snapshot: Snapshot, query: Query) -> Range:
    windows, table = Windows.of(query.aggregate), snapshot.tables.all_keys(_entry(snapshot, query))

    def moved(bound: str | None) -> str | None:
        return bound and windows.moved(bound, *snapshot.connection.execute(around(bound, table)).one())

    return Range(moved(query.since), moved(query.until))


def _corrections(snapshot: Snapshot, query: Query) -> Answer:
    entry = _entry(snapshot, query)
    table = snapshot.tables.corrections(entry)
    return _page(snapshot, query, corrections_of(query, table, entry, snapshot.as_of.kept_since))


def _books(snapshot: Snapshot) -> Answer:
    table = snapshot.tables.books
    found: dict[tuple[str, str], dict[str, Any]] = {}
    for row in snapshot.connection.execute(select(table).order_by(table.c.topic, table.c.name)):
        entry = found.setdefault(
            (row.topic, row.name), {"topic": row.topic, "name": row.name, "records": 0, "samples": []}
        )
        entry["records"] += row.records
        if row.sample is not None:
            entry["samples"].append(json.loads(row.sample))
    for entry in found.values():  # each partition has its own last reject
        entry["samples"].sort(key=_age, reverse=True)
    return Answer([*found.values()], snapshot.as_of)


def _age(sample: dict[str, Any]) -> tuple[int, str]:
    """Sort samples of rejects, the oldest first. Those of earlier versions have only the rejected record's time."""
    when = ""
    with suppress(RejectedError):
        when = moment(sample["when"])
    return sample.get("written_ms", 0), when
