"""Answer questions from the databases of a pipeline, and say how current the answer is.

An answer comes from one database, in one snapshot. It is the primary one, unless that does not answer, or is behind the
alternate one.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from surecount.answers.view.database import Database, RefusedDataError, TooLongError, UnavailableError
from surecount.answers.view.former import read_former
from surecount.answers.view.layout import read_entries
from surecount.answers.view.marks import notes_of
from surecount.answers.view.migrations import EarlierTablesError, readable
from surecount.answers.view.places import stores_of
from surecount.answers.view.queries import BadQueryError, Query
from surecount.answers.view.snapshots import (
    Answer,
    AsOf,
    Into,
    NotYetError,
    Snapshot,
    as_of_for,
    no_rows,
    read_as_of,
    read_books,
    read_corrections,
    read_rows,
)
from surecount.answers.view.tables import Namespace, Tables
from surecount.cluster.breaker import Breaker
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate

__all__ = ["FRESH_S", "QUERY_S", "Answer", "Answers", "AsOf", "NotYetError", "Snapshot", "Work", "notes_of"]

FRESH_S = 15.0
"""A database that is behind by less is current."""
QUERY_S = 10.0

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
        self._members = []
        for name, setting in stores_of(pipeline).items():
            database = Database(pipeline.name, setting, read_only=True, timeout_s=timeout_s)
            tables = Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres))
            breaker = Breaker(view.open_after, view.probe_every / 1000)
            self._members.append(_Member(name, database, breaker, tables))

    def ask(self, query: Query, into: Into | None = None) -> Answer:
        """Answer a question about an aggregate. Raises UnavailableError, NotYetError or BadQueryError.

        If there is ``into``, it gets the rows while they are read, and the answer has none.
        """
        return self.run(lambda snapshot: read_rows(snapshot, query, into))

    def corrections(self, query: Query) -> Answer:
        """The single corrections and adjustments of a question's windows."""
        return self.run(lambda snapshot: read_corrections(snapshot, query))

    def books(self) -> Answer:
        """How many records were counted or rejected, by topic, and by aggregate or reason. Rejects have samples."""
        return self.run(read_books)

    def former(self) -> dict[str, Aggregate]:
        """The aggregates that a database has, but the pipeline file does not. Raises UnavailableError."""
        aggregates: dict[str, Aggregate] = {}

        def read(snapshot: Snapshot) -> Answer:
            present = self.pipeline.spec().by_name
            aggregates.update(read_former(snapshot.connection, snapshot.tables, snapshot.entries.values(), present))
            return no_rows(snapshot)

        self.run(read)
        return aggregates

    def as_of(self) -> AsOf:
        """How current answers are."""
        return self.run(no_rows).as_of

    def as_of_for(self, query: Query) -> AsOf:
        """How current the answer to a question is."""
        return self.run(lambda snapshot: Answer([], as_of_for(snapshot, query))).as_of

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
            "for a new pipeline, wait until `surecount serve PIPELINE` or `surecount view PIPELINE` has filled it; "
            "otherwise see `surecount doctor PIPELINE`",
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
        except EarlierTablesError as error:  # the other database may answer, and a view may be converting this one
            member.breaker.failed(f"{member.database}: {error.message}; {error.hint}")
            return None
        member.breaker.succeeded()
        return found

    def _probe(self, member: _Member) -> None:
        """Ask a database that was down in a thread, so that no question waits for it."""
        if not member.probing.acquire(blocking=False):
            return

        def run() -> None:
            with suppress(SurecountError):
                self._ask(member, no_rows, float("inf"))
            member.probing.release()

        threading.Thread(target=run, name=f"view probe {member.name}", daemon=True).start()

    def _run(self, member: _Member, work: Work, fresh_s: float) -> Answer | AsOf:
        database = member.database
        with database.snapshot() as connection:
            try:
                with database.errors():
                    tables = readable(connection, member.tables)
                    as_of = read_as_of(member.name, connection, tables)
            except TooLongError as error:  # these few rows are slow only if the database is locked or overloaded
                raise UnavailableError(error.message) from None
            if as_of.behind_s > fresh_s:
                return as_of
            return work(Snapshot(connection, tables, read_entries(connection, tables), as_of))
