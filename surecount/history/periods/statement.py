"""Write the statement of a period, and check one. docs/guides/periods.md has its format.

It is JSON Lines: a head, then the rows in a fixed order. Its digest is the SHA-256 of these bytes.
"""

from __future__ import annotations

import sqlite3
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from hashlib import sha256
from itertools import islice
from typing import IO, Any

from surecount._util.versions import version_of
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.history.evidence.proven import is_proven
from surecount.history.journal.entries import Close
from surecount.history.outputs.parsing import UNREADABLE
from surecount.history.periods.plain_rows import PlainBlock
from surecount.history.periods.row_file import Block, RowFile
from surecount.history.periods.rows import (
    Order,
    Row,
    Totals,
    dumps,
    fitted,
    loads,
    ms_of,
    order_of,
    read,
)
from surecount.history.periods.sections import Index
from surecount.history.periods.shapes import aggregate_of, has_key_of
from surecount.model.spec import FOREVER, NEVER, Aggregate

VERSION = 4
"""2 adds the remainders of float sums, 3 the numbers of copies, and 4 the verdict."""
_KIND = "surecount statement"
_ROWS_AT_ONCE = 256


def described(close: Close) -> dict[str, Any]:
    """What the head of a period's statement says about it."""
    return {
        "name": close.name, "from": to_rfc3339(close.begin), "to": to_rfc3339(close.end), "zone": close.zone,
        "closed_at": to_rfc3339(close.at), "closed_by": close.by, "entry": close.id, "source": close.source,
        "positions": close.positions, "aggregates": close.aggregates, "totals": close.totals, "audit": close.audit,
        "accepted": [*close.accepted], **({"verdict": close.verdict} if close.verdict else {}),
    }  # fmt: skip


def summary(close: Close) -> dict[str, Any]:
    """The JSON object of a period."""
    return {**described(close), "digest": close.digest, "proven": is_proven(close)}


class Draft:
    """The rows of a statement that is being made.

    ``totals`` are by aggregate. ``left_out`` counts the rows with other key fields than their aggregate has now.
    ``index`` is that of the last :meth:`text`.
    """

    def __init__(self, aggregates: Iterable[Aggregate]) -> None:
        self.totals = {aggregate.name: Totals(aggregate) for aggregate in aggregates}
        self.left_out: Counter[str] = Counter()
        self.last_end = 0
        self.index = Index(0, 0)
        self._bytes = 0
        self._file = RowFile()

    def close(self) -> None:
        """Delete the rows."""
        self._file.close()

    def add(self, rows: Iterable[Row | PlainBlock]) -> None:
        """Add rows in any order."""
        with _on_disk():
            self._file.add(self._counted(rows))

    def lines(self) -> Iterator[bytes]:
        """The rows, in no order."""
        return self._file.lines()

    def sorted_lines(self, aggregate: str, begin: int, end: int) -> Iterator[bytes]:
        """The rows of some windows, in the order of a statement."""
        with _on_disk():
            for lines in self._file.windows(aggregate, begin, end):
                yield from lines

    @contextmanager
    def text(self, pipeline: str, close: Close) -> Iterator[tuple[IO[bytes], str]]:
        """The statement as a temporary file, and its digest."""
        head = dumps({"kind": _KIND, "version": VERSION, "pipeline": pipeline, **described(close)}) + b"\n"
        digest = sha256(head)
        self.index = Index(len(head), self._bytes)
        with tempfile.TemporaryFile() as file:
            with _on_disk():
                file.write(head)
                for first, text in self._pieces():
                    self.index.add(first, text)
                    digest.update(text)
                    file.write(text)
                file.seek(0)
            yield file, digest.hexdigest()

    def _pieces(self) -> Iterator[tuple[Order, bytes]]:
        """All rows in order, a few at a time, with the place of the first."""
        for aggregate in sorted(self.totals):
            for lines in self._file.windows(aggregate, NEVER, FOREVER):
                while some := [*islice(lines, _ROWS_AT_ONCE)]:
                    yield order_of(loads(some[0])), b"".join(some)

    def _counted(self, rows: Iterable[Row | PlainBlock]) -> Iterator[Block]:
        for row in rows:
            if isinstance(row, PlainBlock):
                self.totals[row.aggregate].add_plain(row.rows, row.records, row.sums)
                aggregate, start, end, text = row[:4]
            elif (members := self._fitted(row)) is not None:
                self.totals[row["aggregate"]].add(members)
                aggregate, start, _, end = order_of(members)
                text = dumps(members) + b"\n"
            else:
                continue
            self.last_end = max(self.last_end, end)
            self._bytes += len(text)
            yield aggregate, start, end, text

    def _fitted(self, row: Row) -> Row | None:
        """None for a row that is left out."""
        aggregate = self.totals[row["aggregate"]].aggregate
        if not row["count"]:
            return None
        if not has_key_of(aggregate, row["key"]):
            self.left_out[aggregate.name] += 1
            return None
        return fitted(aggregate, row)


@contextmanager
def _on_disk() -> Iterator[None]:
    try:
        yield
    except (OSError, sqlite3.OperationalError) as error:
        raise SurecountError(
            f"the statement cannot be written to a temporary file: {error}", "set TMPDIR to a folder with more room"
        ) from None


@dataclass(frozen=True)
class Checked:
    """The digest of a text, its head if it has one, and what is wrong with it."""

    digest: str
    head: Mapping[str, Any] | None
    rows: int
    problems: tuple[str, ...]

    @property
    def is_valid(self) -> bool:
        """Whether nothing is wrong."""
        return not self.problems

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        names = {name: self.head and self.head[name] for name in ("pipeline", "name")}
        return {**names, "digest": self.digest, "rows": self.rows, "valid": self.is_valid, "problems": self.problems}


def check(lines: Iterable[bytes], what: str) -> Checked:
    """Read a statement, and compare its totals with its rows. Raises NewerFormatError that names it as ``what``."""
    digest, lines = sha256(), iter(lines)
    digest.update(first := next(lines, b""))
    head, totals, problems = None, {}, []
    try:
        content = loads(first)
        if content["kind"] != _KIND:
            raise ValueError(content["kind"])
        version_of(content, VERSION, what)
        totals = {name: Totals(aggregate_of(name, shape)) for name, shape in content["aggregates"].items()}
        begin, end = ms_of(content["from"]), ms_of(content["to"])
        stated = {name: content["totals"][name] for name in totals}
        if type(content["name"]) is not str or type(content["pipeline"]) is not str:
            raise TypeError(content["name"])
        head = content
    except UNREADABLE:
        problems.append("line 1 is not the head of a statement")
    previous, number = None, 1
    for number, line in enumerate(lines, 2):
        digest.update(line)
        if problems:
            continue
        try:
            row = read(line)
            order = order_of(row)
            totals[row["aggregate"]].add(row)
        except UNREADABLE:
            problems.append(f"line {number:,} is not a row of this statement")
            continue
        if not begin <= order[1] < end:
            problems.append(f"line {number:,} has a window outside the period")
        elif previous is not None and order <= previous:
            problems.append(f"line {number:,} is {'there twice' if order == previous else 'out of order'}")
        previous = order
    if not problems:
        problems += [
            f"the rows of {name} add up to {text.decode()}, but the head has {dumps(stated[name]).decode()}"
            for name, added in totals.items()
            if loads(text := dumps(added.to_dict())) != stated[name]
        ]
    return Checked(digest.hexdigest(), head, number - 1, tuple(problems))
