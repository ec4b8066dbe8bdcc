"""Keep the running totals of an aggregate in their table, with their adjustments, until their results come.

Results, corrections and running totals are read in any order. So whichever comes later looks for the others. No other
view writes while one writes running totals or adjustments.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime

from sqlalchemy import Connection, Table, select

from surecount.answers.view.adjusted import Adjusted, total_of
from surecount.answers.view.batch import Batch
from surecount.answers.view.positions import read_clock
from surecount.answers.view.records import Adjustment, Total, Window, format_ms
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.stored_totals import At, StoredTotals, digest_of
from surecount.answers.view.tables import COUNT, END, LATE, START, Entry, Tables, moment_of
from surecount.history.outputs.measures import ADDITIVE

Running = Mapping[At, tuple[Total, str]]
"""Totals of open windows, each with the time at which the job has computed it."""


class OpenRows:
    """The table of running totals of an entry that has one, during a transaction."""

    def __init__(self, connection: Connection, tables: Tables, entry: Entry, stamp: str) -> None:
        assert entry.running is not None
        self._connection, self._tables, self._entry, self._names = connection, tables, entry, entry.running
        self._stored = StoredTotals(connection, tables, entry)
        self._rows = RowSet(connection, tables.running(entry), stamp)
        self._by = [START, entry.running.digest]

    def replace(self, running: Running) -> None:
        """Store the job's totals, except for windows that have their result or a later total."""
        rows = dict(running)
        for at in self._with_results([*rows]):
            del rows[at]
        adjusted = self._adjusted([*rows])
        corrections = self._stored.corrections([(*key, *window) for key, *window in adjusted])
        for index, (at, state) in enumerate(adjusted.items()):
            total, as_of = rows.pop(at)
            if _is_open(state):
                for correction in corrections.get(index, ()):
                    total = total.changed_by(correction.total) if correction.adjustment else total
                rows[at] = _with_values_of(state.newest, total), as_of
        for at in self._outdated(rows):
            del rows[at]
        self._put(rows)

    def follow(self, batch: Batch) -> None:
        """Apply the adjustments of a batch, and delete the rows whose windows it has closed."""
        table = self._tables.running(self._entry)
        first = self._connection.scalar(select(table.c[START]).order_by(table.c[START]).limit(1))
        if first is None and not batch.adjustments:
            return
        closed: list[At] = []
        for outputs in batch.ordinary() if first else ():
            of_rows = zip(outputs.identities(), outputs.late_by_ms, strict=True)
            closed += [at for at, late_by_ms in of_rows if late_by_ms is None and at[1] >= first]
        changes: dict[At, list[Window]] = {}
        for *_, output in batch.corrections:
            if output.adjustment is None:
                continue
            if output.adjustment.total and not _is_early(output.adjustment):
                closed.append((output.key, output.start, output.end))
            else:
                changes.setdefault((output.key, output.start, output.end), []).append(output)
        self._rows.delete(self._by, _identities(closed))
        adjusted, rows = [*changes], {}
        columns = [self._names.as_of, *self._stored.numbers]
        for index, as_of, *cells in self._rows.find(self._by, _identities(adjusted), columns):
            total = self._stored.total(*cells)
            for output in changes.pop(adjusted[index]):
                total = _with_values_of(output.adjustment, total.changed_by(total_of(output)))
            rows[adjusted[index]] = total, as_of
        self._put(rows | self._of_recounts([*changes]))

    def _of_recounts(self, windows: Sequence[At]) -> dict[At, tuple[Total, str]]:
        """The rows of open windows that only a recount has counted. The job may never write a total for them."""
        states = {at: state for at, state in self._adjusted(windows).items() if state.newest and _is_open(state)}
        if not states:
            return {}
        corrections = self._stored.corrections([(*key, *window) for key, *window in states])
        now = format_ms(read_clock(self._connection))
        rows = {}
        for index, (at, state) in enumerate(states.items()):
            if total := state.merged(corrections.get(index, []), 0):
                rows[at] = total, now
        return rows

    def _outdated(self, running: Running) -> list[At]:
        """The totals that are earlier than the stored ones. One with more events is later, whatever the clocks said."""
        windows, outdated = [*running], []
        for index, stored_at, count in self._rows.find(self._by, _identities(windows), [self._names.as_of, COUNT]):
            total, as_of = running[windows[index]]
            stored = moment_of(stored_at) if isinstance(stored_at, datetime) else stored_at
            if as_of < stored and total.count <= int(count):
                outdated.append(windows[index])
        return outdated

    def _with_results(self, windows: Sequence[At]) -> list[At]:
        table = self._tables.windows(self._entry)
        windows = self._maybe_in(table, windows)
        wanted = [(*key, start, end) for key, start, end in windows]
        rows = RowSet(self._connection, table).find([*self._entry.key, START, END], wanted, [COUNT, LATE])
        return [windows[index] for index, count, late in rows if count > late]

    def _adjusted(self, windows: Sequence[At]) -> dict[At, Adjusted]:
        table, name = self._tables.adjusted, self._entry.name
        windows = self._maybe_in(table, windows, name=name)
        wanted = [(name, *identity) for identity in _identities(windows)]
        rows = RowSet(self._connection, table).find(["name", START, "digest"], wanted, ["content"])
        return {windows[index]: Adjusted.of_json(content) for index, content in rows}

    def _maybe_in(self, table: Table, windows: Sequence[At], **where: str) -> list[At]:
        """Leave out the windows that start after all in a table, which most open ones do."""
        newest = select(table.c[START]).filter_by(**where).order_by(table.c[START].desc()).limit(1)
        last = self._connection.scalar(newest) or ""
        return [at for at in windows if at[1] <= last]

    def _put(self, running: Running) -> None:
        rows = []
        for at, (total, as_of) in running.items():
            count, _late, *cells = self._stored.cells(total, self._entry.parts)
            rows.append((at[1], digest_of(at), *at[0], at[2], as_of, count, 0, *cells))
        self._rows.put([*self._by, *self._entry.key, END, self._names.as_of, *self._stored.numbers], rows)


def _is_early(adjustment: Adjustment) -> bool:
    """Whether its total is that of an open window. No other total of a recount is partial."""
    return adjustment.id.startswith("recount-") and adjustment.total is not None and adjustment.total.is_partial


def _is_open(state: Adjusted) -> bool:
    return not state.in_results and (state.newest is None or _is_early(state.newest))


def _with_values_of(adjustment: Adjustment | None, row: Total) -> Total:
    """Merge in the measures of an adjustment's total that its differences lack, such as a maximum."""
    if adjustment is None or (total := adjustment.total) is None:
        return row
    values = {name: value for name, value in total.values.items() if name[0] not in ADDITIVE}
    return row.changed_by(Total.of_values(0, values, is_partial=total.is_partial, unsettled=total.unsettled))


def _identities(windows: Sequence[At]) -> list[tuple[str, str]]:
    return [(at[1], digest_of(at)) for at in windows]
