"""Compare the view's totals with what a reader was told.

A total that has grown is always told. A count that has fallen would credit a customer, so it needs a cause: an
adjustment, or a rebuild. Without one, the view lacks an output, and the row is left until it changes again.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from itertools import batched

from sqlalchemy import exists, select

from surecount._util.wording import plural
from surecount.answers.outbox.items import OutboxItem, Step, at_of, step_of, sums_of
from surecount.answers.outbox.source import ViewSource, position_name
from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.told import ToldItems
from surecount.answers.view import records
from surecount.answers.view.entries import COUNT, END, START
from surecount.answers.view.period_source import total_in
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.stored_totals import EMPTIED, At, digest_of
from surecount.history.log import KafkaLog
from surecount.history.outputs.totals import Total
from surecount.model.config import Pipeline

_AT_ONCE = 5_000
_STALE_S = 300


class Comparison:
    """One comparison. ``pipeline`` is of the view's generation. Read :meth:`steps` to the end before the rest."""

    def __init__(self, pipeline: Pipeline, view: ViewSource, state: ReaderState, told: ToldItems) -> None:
        self._pipeline, self._view, self._state, self._told = pipeline, view, state, told
        self._rows = rows = view.rows
        self._empty = Total.empty(view.aggregate).members()
        self._first = max(state.since, view.whole_from)
        is_due = "" < state.revisit_at <= view.closed_until
        # An earlier mark means that the database was restored from a copy.
        self._is_full = is_due or view.identity != state.source or not "" < state.mark <= rows.mark
        self._revisit_at = "" if self._is_full else state.revisit_at
        self._unexplained = 0

    def begun(self) -> ReaderState:
        """The state to commit with the first steps. If the rest is never written, the next comparison finds it."""
        mark = "" if self._is_full else self._state.mark
        return replace(self._state, mark=mark, generation=self._view.as_of.generation, positions=self._view.offsets)

    def finished(self, state: ReaderState) -> ReaderState:
        """The state once all steps are written."""
        return replace(
            state,
            compared_ms=self._view.complete_ms,
            source=self._view.identity,
            mark=self._rows.mark,
            closed_until=max(state.closed_until, self._view.closed_until),
            revisit_at=self._revisit_at,
            settled=state.settled if self._revisit_at else state.generation,
        )

    def steps(self) -> Iterator[list[Step]]:
        """The changes, in lists that each fit into a transaction. No key and window comes twice."""
        # First and in one list: they are sums of corrections, so they must commit with the offsets of these.
        yield [*self._of_deleted_windows()]
        yield from self._of_changed_rows()
        if self._is_full:
            yield from self._of_vanished_rows()

    def notes(self) -> Iterator[str]:
        """What the reader should know beside its items."""
        view, check = self._view, "`surecount outbox list PIPELINE --period NAME` shows what differs"
        if view.as_of.behind_s > _STALE_S:
            yield f"the view has only the outputs up to {view.shown(view.as_of.complete_until or '')}"
        if view.as_of.missing:
            yield f"the view lacks {plural(view.as_of.missing, 'records')}: see `surecount doctor PIPELINE`"
        if self._is_full and self._first > self._state.since:
            yield f"the view lacks the windows before {view.shown(self._first)}, so they were not compared; {check}"
        if self._unexplained:
            rows = plural(self._unexplained, "rows")
            yield f"left out: {rows} with a lower count than the reader was told, but without an adjustment; {check}"

    def _of_changed_rows(self) -> Iterator[list[Step]]:
        entry, aggregate = self._rows.entry, self._view.aggregate
        changes = self._rows.changed_since("" if self._is_full else self._state.mark, starts_from=self._first)
        for some in batched(changes, _AT_ONCE, strict=False):
            places = [(tuple(row[column] for column in entry.key), row[START], row[END]) for row, _ in some]
            told, steps = self._told.last_of(places), []
            for at, (row, as_of) in zip(places, some, strict=True):
                last, total = told.get(at), total_in(aggregate, entry, row)
                total.is_partial = bool(row[entry.partial])
                has_fallen = last is not None and max(total.count, 0) < last.after["count"]
                if last is None or not has_fallen or self._may_fall(at, last, total.count, as_of):
                    steps.append(step_of(at, last, total, self._empty))
            yield [step for step in steps if step]

    def _of_vanished_rows(self) -> Iterator[list[Step]]:
        """The rows that the reader was told of, and that these tables do not have."""
        connection, tables, entry = self._view.connection, self._view.tables, self._rows.entry
        for page in self._told.since(self._first):
            told = [(at_of(last.key, last.start, last.end), last) for last in page if last.after["count"]]
            wanted = [(*key, start, end) for (key, start, end), _ in told]
            present = [*RowSet(connection, tables.windows(entry)).find([*entry.key, START, END], wanted, [COUNT])]
            if entry.running is not None:
                digests = [(at[1], digest_of(at)) for at, _ in told]
                running = RowSet(connection, tables.running(entry))
                present += running.find([START, entry.running.digest], digests, [COUNT])
            indexes, steps = {index for index, _ in present}, []
            for index, (at, last) in enumerate(told):
                if index not in indexes and self._may_fall(at, last, 0, None):
                    steps.append(step_of(at, last, EMPTIED, self._empty))
            yield [step for step in steps if step]

    def _may_fall(self, at: At, last: OutboxItem, count: int, as_of: str | None) -> bool:
        """Whether a lower ``count`` is real. Only a running total has ``as_of``."""
        if as_of is None and last.end > self._view.closed_until:
            return self._leave_open(last.end)  # the row has neither a result nor a running total
        if as_of is None and count < 0:
            return False  # a void was read before the result, which will change the row again
        if self._is_adjusted(at):
            return True
        if self._view.as_of.generation <= self._state.settled:
            self._unexplained += 1
            return False
        # At the switch, the new job may be some events behind the old one.
        return as_of is None or as_of >= last.taken_at or self._leave_open(last.end)

    def _leave_open(self, end: str) -> bool:
        self._revisit_at = min(self._revisit_at or end, end)
        return False

    def _is_adjusted(self, at: At) -> bool:
        adjusted = self._view.tables.adjusted.c
        same = adjusted.name == self._rows.entry.name, adjusted[START] == at[1], adjusted.digest == digest_of(at)
        return bool(self._view.connection.scalar(select(exists().where(*same))))

    def _of_deleted_windows(self) -> Iterator[Step]:
        """The reader has the totals that the view no longer has. So their new corrections are added to its items."""
        added: dict[At, Total] = {}
        for output in self._new_corrections() if self._first > self._state.since else ():
            if self._rows.takes(output.shape) and self._state.since <= output.start < self._first:
                at = output.key, output.start, output.end
                added[at] = added.get(at, EMPTIED).joined(Total(output.count, 0, output.sums))
        for places in batched(added, _AT_ONCE, strict=False):
            told = self._told.last_of(places)
            for at in places:
                last = told.get(at)
                total = added[at].joined(sums_of(last.after)) if last else added[at]
                if step := step_of(at, last, total, self._empty):
                    yield step

    def _new_corrections(self) -> Iterator[records.Window]:
        """Those that the view has read since the last comparison, as far as Kafka still has them."""
        ranges = {}
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            for at, position in self._view.positions.items():
                begin = self._state.positions.get(position_name(at, position), position.next_offset)
                if at[0] == self._pipeline.topics.corrections and begin < position.next_offset:
                    ranges[at] = max(begin, log.begins([at])[at]), position.next_offset
            for run in log.read(ranges):
                for message in run.messages:
                    with suppress(records.UnreadableError):  # the view reports it as missing
                        yield records.read(message.value())
