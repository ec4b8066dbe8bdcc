"""Load the rows of a statement into a temporary database, so that the view's own code answers questions about them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from operator import methodcaller

from surecount._util.temporary import Folder
from surecount.answers.view.answers import Answer, Answers
from surecount.answers.view.database import Database
from surecount.answers.view.period_tables import fill, key_of
from surecount.answers.view.queries import Query
from surecount.answers.view.records import is_cut, shown_key
from surecount.answers.view.snapshots import Into
from surecount.history.journal.entries import Close
from surecount.history.journal.parts import read_ranges, read_statement
from surecount.history.outputs.values import ms_of
from surecount.history.periods import rows
from surecount.history.periods.sections import ranges_for
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate

__all__ = ["Loaded", "key_of", "lines_for", "lines_of", "read_for"]

_LONGEST_S = 600


class Loaded:
    """Rows of one aggregate in a SQLite file. It is deleted by :meth:`close`, or with this object."""

    def __init__(
        self, pipeline: Pipeline, aggregate: Aggregate, lines: Iterable[bytes], only_for: Query | None = None
    ) -> None:
        """With ``only_for``, the file lacks what other questions would need."""
        self._folder = Folder("period")
        self.close = self._folder.close
        view = config.View().model_copy(update={"store": f"sqlite:///{self._folder.path}/period.db"})
        self._pipeline = pipeline.model_copy(update={"view": view})
        database = Database(pipeline.name, view, timeout_s=_LONGEST_S)
        totals = only_for is None or only_for.is_over_all_keys
        try:
            fill(database, pipeline.name, aggregate, iter(lines), totals=totals, indexes=only_for is None)
        except BaseException:
            self.close()
            raise

    def ask(self, query: Query, timeout_s: float = _LONGEST_S, into: Into | None = None) -> Answer:
        """Answer a question. Raises BadQueryError."""
        return Answers(self._pipeline, timeout_s).ask(query, into)


def lines_of(aggregate: Aggregate, statement: Iterable[bytes]) -> Iterator[bytes]:
    """The rows of an aggregate. All of the statement is read, so that its digest is checked."""
    prefix = b'{"aggregate":%s,' % rows.dumps(aggregate.name)
    return filter(methodcaller("startswith", prefix), statement)


def read_for(pipeline: Pipeline, close: Close, query: Query) -> Iterator[bytes]:
    """Read :func:`lines_for` from Kafka: only from the sections that may have them, if the statement has an index."""
    if "sections" not in close.parts:
        return lines_for(query, read_statement(pipeline, close))
    ranges = ranges_for(close.parts, query.aggregate.name, _bounds(query), _key_beginning(query))
    return lines_for(query, read_ranges(pipeline, close, ranges))


def _bounds(query: Query) -> list[int | None]:
    return [None if bound is None else ms_of(bound) for bound in (query.since, query.until)]


def _key_beginning(query: Query) -> bytes:
    """What the keys of all rows of a question begin with."""
    leading = {}
    for field in query.aggregate.key:
        value = query.key.get(field.name)
        if field.name not in query.key or (type(value) is str and is_cut(value)):
            break
        leading[field.name] = shown_key(query.key[field.name])
    return rows.dumps(leading)[:-1]


def lines_for(query: Query, statement: Iterable[bytes]) -> Iterator[bytes]:
    """The rows that a question may be about, and one of each window: an answer says which time it covers."""
    fields = [
        rows.dumps({name: shown_key(value)})[1:-1]
        for name, value in query.key.items()
        if not (type(value) is str and is_cut(value))
    ]
    since, until = _bounds(query)
    if not fields and since is None and until is None:
        yield from lines_of(query.aggregate, statement)
        return
    last, is_in_time = b"", False
    for line in lines_of(query.aggregate, statement):
        key, window = rows.split(line)
        if window != last:
            last, (start, _) = window, rows.bounds_of(window)
            is_in_time = (since is None or start >= since) and (until is None or start < until)
            yield line
        elif is_in_time and all(field in key for field in fields):
            yield line
