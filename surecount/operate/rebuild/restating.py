"""Continue the adjustments of closed periods: keep the rows that billing was told, and add what differs from them."""

from __future__ import annotations

import tempfile
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from hashlib import file_digest
from itertools import islice
from typing import IO, Any, NamedTuple, Self

from surecount.engine.windowing import window_bounds
from surecount.history.evidence import continuous
from surecount.history.journal.entries import Close, Cut, Kept, Restated, Span
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_statement, write_statement
from surecount.history.log import OnProgress
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import read_sums
from surecount.history.outputs.values import minus
from surecount.history.periods import restated, rows
from surecount.history.periods.bounds import Period
from surecount.history.periods.rows import Totals
from surecount.history.periods.shapes import aggregate_of, covers, has_key_of
from surecount.history.periods.statement import Draft
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate
from surecount.operate.amend.period_outputs import read_rows
from surecount.operate.rebuild.causes import KeyChanges, are_equal
from surecount.operate.rebuild.memory import STATEMENTS, ByWindow, Memory, add, numbers_in
from surecount.operate.rebuild.told import Told

_AMOUNT, _OTHER = b"+", b" "
"""The first byte of a difference in its temporary file: whether an amount differs, or only another measure."""


class Outcome(NamedTuple):
    """What a switch says of a period, and a temporary file with the rows to store."""

    restated: Restated
    kept: Kept
    text: IO[bytes]


class Restating:
    """The closed periods at a switch from the ``old`` generation, as a context manager. ``journal`` is seen from that.

    Entering it reads what billing was told. Take the cut for :meth:`compare` afterwards, so that the new generation has
    all records behind these rows. The periods with the names in ``lost`` are not compared.
    The methods raise SurecountError.
    """

    def __init__(self, pipeline: Pipeline, old: Pipeline, journal: Journal, lost: Collection[str] = ()) -> None:
        self._pipeline = pipeline
        self._files = ExitStack()
        self._periods = [
            _Period(pipeline, old, journal, close, self._files, is_lost=name in lost)
            for name, close in journal.periods.items()
        ]

    def __enter__(self) -> Self:
        with ExitStack() as on_error:
            on_error.push(self._files)
            for period in self._periods:
                period.read_told()
            on_error.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._files.close()

    def compare(self, cut: Cut, on_progress: OnProgress, timeout_s: float) -> None:
        """Read the outputs of the new generation once, and each statement."""
        aggregates = {name: one for period in self._periods for name, one in period.compared.items()}
        with closing(Draft(aggregates.values())) as draft:
            if aggregates:
                begin = min(period.close.begin for period in self._periods)
                end = max(period.close.end for period in self._periods)
                whole = Period("", begin, end, "UTC", tuple(aggregates.values()))
                draft.add(read_rows(self._pipeline, whole, cut, on_progress, timeout_s))
            for period in self._periods:
                period.compare(draft)

    def remind(self, memory: Memory) -> dict[Span, KeyChanges]:
        """Offer the windows as billing knows them, and return how their keys differ."""
        return {window: keys for period in self._periods for window, keys in period.remind(memory).items()}

    def has_grown(self) -> bool:
        """Whether the old generation has added a row to a list since it was read."""
        return any(period.told.has_grown() for period in self._periods)

    def outcomes(self, lacks_until: int | None) -> list[Outcome]:
        """What the switch would store. Windows that may lack raw records get no differences."""
        return [period.outcome(lacks_until) for period in self._periods]

    def stored(self, outcome: Outcome) -> Restated:
        """Write the rows of a period to the topic of periods. Only the switch makes them valid."""
        entry = outcome.restated
        return replace(entry, parts=write_statement(self._pipeline, outcome.text, entry.digest) if entry.digest else {})


class _Period:
    def __init__(
        self, pipeline: Pipeline, old: Pipeline, journal: Journal, close: Close, files: ExitStack, *, is_lost: bool
    ) -> None:
        self._is_lost = is_lost
        self._pipeline, self._journal, self.close, self._files = pipeline, journal, close, files
        self.told = files.enter_context(closing(Told(old, journal, close)))
        self.compared = {} if is_lost else {aggregate.name: aggregate for aggregate in comparable(pipeline, close)}
        present = pipeline.spec().aggregates
        self._stated = {name: aggregate_of(name, shape, present) for name, shape in close.aggregates.items()}
        self._differences: IO[bytes] = files.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
        self._billed: ByWindow = {}
        self._keys: defaultdict[Span, KeyChanges] = defaultdict(KeyChanges)

    def read_told(self) -> None:
        self.told.read(may_lack_stored=self._is_lost)
        if self._is_lost:
            self.told.lost = f"{self._pipeline.journal_topics.periods} had lost what was billed"

    def compare(self, draft: Draft) -> None:
        if self._is_lost:
            return
        close = self.close
        stated = self._added_up(islice(read_statement(self._pipeline, close), 1, None), rows.read)
        told = self._added_up(self.told.lines(), parse)
        rebuilt = (line for name in sorted(self.compared) for line in draft.sorted_lines(name, close.begin, close.end))
        measures = {
            name: {(str(measure.kind), measure.field.name) for measure in aggregate.measures}
            for name, aggregate in self._stated.items()
        }
        for row, is_amount in restated.differences(stated, told, rebuilt, measures):
            self._differences.write((_AMOUNT if is_amount else _OTHER) + rows.dumps(row) + b"\n")
            window, change = numbers_in(row)
            keys = self._keys[window]
            if change.count < 0:
                self._keys[window] = keys._replace(fewer=keys.fewer - change.count)
            elif not change.count and self._has_other_sums(row):
                self._keys[window] = keys._replace(has_other_sums=True)

    def _has_other_sums(self, difference: rows.Row) -> bool:
        changes, after = read_sums(difference), read_sums(difference["total"])
        names = (field.name for field in self._stated[difference["aggregate"]].sums if field.name in after)
        return not all(are_equal(minus(after[name], changes[name]), after[name]) for name in names)

    def _added_up(self, lines: Iterable[bytes], read: Callable[[bytes], rows.Row]) -> Iterator[bytes]:
        """Add the rows of the statement's aggregates to their windows, and pass on those that can be compared."""
        for line in lines:
            row = read(line)
            stated = self._stated.get(row["aggregate"])
            if stated is not None and has_key_of(stated, row["key"]):
                add(self._billed, *numbers_in(row))
                if stated.name in self.compared:
                    yield line

    def remind(self, memory: Memory) -> dict[Span, KeyChanges]:
        keys: dict[Span, KeyChanges] = {}
        switches = continuous.switches_of(self._journal, self.close)
        for name in self._stated:
            if switches and name not in continuous.restated_by(switches[-1], self.close).totals:
                continue  # the old generation has counted by other rules than the statement
            unseen = self.told.unseen(name)
            own = {window: total for window, total in self._billed.items() if window.aggregate == name}
            memory.offer(own, STATEMENTS, unseen)
            for window in own.keys() & self._keys.keys():
                if not (unseen.is_recounted(window) or unseen.voided(window)):
                    keys[window] = self._keys[window]
        return keys

    def outcome(self, lacks_until: int | None) -> Outcome:
        text: IO[bytes] = self._files.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
        kept = 0
        for line in self.told.lines(only_new=True):
            text.write(line)
            kept += 1
        begin = self.close.begin if lacks_until is None else max(self.close.begin, lacks_until + 1)
        totals = {name: Totals(aggregate) for name, aggregate in self.compared.items()}
        with_amounts: set[str] = set()
        self._differences.seek(0)
        for marked in self._differences:
            row = parse(marked[1:])
            if rows.ms_of(row["start"]) >= begin:
                text.write(marked[1:])
                totals[row["aggregate"]].add(row | {"late": 0})
                if marked.startswith(_AMOUNT):
                    with_amounts.add(row["aggregate"])
        as_told = totals.keys() - with_amounts if begin == self.close.begin else set()
        is_empty = not text.tell()
        text.seek(0)
        digest = "" if is_empty else file_digest(text, "sha256").hexdigest()  # type: ignore[call-overload]
        text.seek(0)
        summaries = {name: _summary(of_aggregate) for name, of_aggregate in totals.items()}
        entry = Restated(name=self.close.name, totals=summaries, digest=digest)
        return Outcome(entry, Kept(kept, self._forgotten(as_told)), text)

    def _forgotten(self, as_told: Collection[str]) -> dict[str, str]:
        """Rows may be lost. But there were none if the known ones add up to the new numbers, and no entry lacks its."""
        forgotten = {}
        for name in self._stated:
            span, unseen = Span(name, self.close.begin, self.close.end), self.told.unseen(name)
            is_whole = name in as_told and not (unseen.voided(span) or unseen.is_recounted(span))
            why = continuous.why_forgotten(self._journal, self.close, name) or self.told.lost
            if why is not None and not is_whole:
                forgotten[name] = why
        return forgotten


def _summary(totals: Totals) -> dict[str, Any]:
    return {"rows": totals.rows, "count": totals.count, "sum": totals.to_dict()["sum"]}


def comparable(pipeline: Pipeline, close: Close) -> list[Aggregate]:
    """The aggregates that have the key, the windows and the measures of a period."""
    alike = [one for one in pipeline.spec().aggregates if covers(one, close.aggregates.get(one.name))]
    return [aggregate for aggregate in alike if _fits(aggregate, close)]


def _fits(aggregate: Aggregate, close: Close) -> bool:
    """Whether windows still begin at the bounds of a period. Another tzdata may have moved them."""
    return all(window_bounds.start(aggregate.window, bound) == bound for bound in (close.begin, close.end))
