"""Put the rows of adjusted windows right, in the transaction of a batch.

The batch's results and corrections have been added as always. Each key and window that has an adjustment, in this batch
or in ``_adjusted``, is then computed again and overwritten. No other view writes meanwhile (decision 0064).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from sqlalchemy import ColumnElement, Connection, case, func, literal_column, select

from surecount.answers.view.adjusted import Adjusted, Output
from surecount.answers.view.batch import Batch
from surecount.answers.view.expressions import is_any, merged_rows
from surecount.answers.view.records import Total
from surecount.answers.view.row_sets import RowSet
from surecount.answers.view.shown import shown_rows
from surecount.answers.view.stored_totals import EMPTIED, At, StoredTotals, digest_of
from surecount.answers.view.tables import COUNT, END, LATE, START, Entry, Tables
from surecount.history.outputs.measures import GUARDS, ROLES, TIMES, Part, is_mergeable
from surecount.history.outputs.merging import Correction
from surecount.history.outputs.values import minus

_AT_ONCE = 2_000
"""PostgreSQL ends a transaction that is idle for 10 s, so Python works on few windows between two statements."""
_STATE = ("name", START, "digest")


@dataclass(slots=True)
class Change:
    """What a batch has for an adjusted key and window, and its ``content`` in ``_adjusted``, if it is there."""

    at: At
    digest: str
    content: str | None = None
    outputs: list[Output] = field(default_factory=list)


class Reread(dict[tuple[str, At], tuple[int, list[Output]]]):
    """Results that were read again, by table and window, after the count that its results had by then."""


class RereadError(Exception):
    """The results from ``offsets`` on have to be read again. ``windows`` has the count of their results."""

    def __init__(self, offsets: Sequence[int], windows: Mapping[tuple[str, At], int]) -> None:
        super().__init__()
        self.offsets, self.windows = offsets, windows


class ColumnsError(Exception):
    """The tables of an entry lack columns for marks that only the merging of a window's outputs gives."""

    def __init__(self, entry: Entry, marks: Collection[Part]) -> None:
        super().__init__()
        self.wanted = {entry.shape: marks}


def adjusted_in(connection: Connection, tables: Tables, entry: Entry, batch: Batch) -> list[Change]:
    """The adjusted windows in an entry's part of a batch. Without any in its time, this costs one look at an index."""
    table = tables.adjusted
    newest = select(table.c[START]).where(table.c.name == entry.name).order_by(table.c[START].desc()).limit(1)
    last = connection.scalar(newest) or ""
    if not (last or batch.adjustments):
        return []
    new = {(one.key, one.start, one.end) for *_, one in batch.corrections if one.adjustment}
    ordinary = {at for outputs in batch.ordinary() for at in outputs.identities() if at[1] <= last}
    changes = [Change(at, digest_of(at)) for at in new | ordinary if at[2] > entry.kept_since]
    wanted = [(entry.name, one.at[1], one.digest) for one in changes]
    for index, content in RowSet(connection, table).find(_STATE, wanted, ["content"]):
        changes[index].content = content
    adjusted = {one.at: one for one in changes if one.content or one.at in new}
    if not adjusted:
        return []
    for outputs in batch.ordinary():
        for row, at in enumerate(outputs.identities()):
            if at in adjusted and outputs.late_by_ms[row] is None:
                adjusted[at].outputs.append(outputs.output(row))
    for output in batch.corrections:
        window = output[2]
        if change := adjusted.get((window.key, window.start, window.end)):
            change.outputs.append(output)
    return sorted(adjusted.values(), key=lambda one: one.at[1])


class Adjusting:
    """Changes the tables of one aggregate, once."""

    def __init__(
        self, connection: Connection, tables: Tables, entry: Entry, kept_ms: int, reread: Reread, stamp: str
    ) -> None:
        self._connection, self._tables, self._entry = connection, tables, entry
        self._kept_ms, self._reread = kept_ms, reread
        self._windows = RowSet(connection, tables.windows(entry), stamp)
        self._all_keys = RowSet(connection, tables.all_keys(entry), stamp)
        self._by = [*entry.key, START, END]
        self._stored = StoredTotals(connection, tables, entry)
        self._mergeable = [part for part in entry.parts if is_mergeable(part)]
        numbers = [*self._stored.numbers[: 3 + len(entry.sums)], *(entry.parts[part] for part in self._mergeable)]
        self._names_of_all = [START, END, *numbers]
        self._added: dict[tuple[str, str], Total] = {}
        """What is to be merged into the rows over all keys."""
        self._stale: set[str] = set()
        """The starts of the rows over all keys that lose a value, which merging cannot take back."""
        self._lacking: dict[At, Adjusted] = {}

    def apply(self, changes: Sequence[Change]) -> None:
        """Overwrite the rows of these windows. Raises RereadError or ColumnsError; then roll the transaction back."""
        for begin in range(0, len(changes), _AT_ONCE):
            self._apply(changes[begin : begin + _AT_ONCE])
        if self._lacking:
            since = {one.newest.results for one in self._lacking.values() if one.newest}
            counts = {(self._entry.name, at): one.in_results for at, one in self._lacking.items()}
            raise RereadError([min(offsets) for offsets in zip(*since, strict=False)], counts)
        rows = [
            (*at, *self._stored.cells(one, self._mergeable))
            for at, one in self._added.items()
            if at[0] not in self._stale
        ]
        self._all_keys.merge(self._names_of_all, rows)
        stale = sorted(self._stale)
        for begin in range(0, len(stale), _AT_ONCE):
            self._merge_keys_again(stale[begin : begin + _AT_ONCE])

    def _apply(self, changes: Sequence[Change]) -> None:
        wanted = [(*one.at[0], *one.at[1:]) for one in changes]
        stored = {
            index: self._stored.total(*row)
            for index, *row in self._windows.find(self._by, wanted, self._stored.numbers)
        }
        corrections = self._stored.corrections(wanted)
        rows, states = [], []
        for index, change in enumerate(changes):
            old, of_window = stored.get(index), corrections.get(index, [])
            if old is not None and _is_emptied(old):
                old = None
            adjusted = self._adjusted(change, old, of_window)
            new = adjusted.merged(of_window, self._kept_ms)
            if new is not None:
                if marks := [part for part in new.parts if ROLES[part[0]].is_mark and part not in self._entry.parts]:
                    raise ColumnsError(self._entry, marks)
                rows.append((*wanted[index], *self._stored.cells(new, self._entry.parts)))
            elif old is not None or adjusted.newest is not None:  # a total may take the place of a running one
                rows.append((*wanted[index], *self._stored.cells(EMPTIED, self._entry.parts)))
            self._note(change.at, old, new)
            unshown = adjusted.in_results + sum(one.total.count for one in of_window) - (new.count if new else 0)
            states.append((self._entry.name, change.at[1], change.digest, change.at[2], unshown, adjusted.to_json()))
        self._windows.put([*self._by, *self._stored.numbers], rows)
        RowSet(self._connection, self._tables.adjusted).put([*_STATE, END, "unshown", "content"], states)

    def _adjusted(self, change: Change, row: Total | None, corrections: Sequence[Correction]) -> Adjusted:
        """Until its first adjustment, a window's row is its ordinary outputs, those of this batch included."""
        if change.content is not None:
            adjusted = Adjusted.of_json(change.content)
        else:
            adjusted = Adjusted(row, has_unlisted=row is not None and row.count > row.late)
        for output in change.outputs:
            adjusted.add(output, is_merged=change.content is None)
        if adjusted.lacks_results(corrections):
            count, results = self._reread.get((self._entry.name, change.at), (None, []))
            if count != adjusted.in_results:  # another view may have added one since
                self._lacking[change.at] = adjusted
            for output in results:
                adjusted.add(output, is_merged=True)
            adjusted.has_unlisted = False
        return adjusted

    def _note(self, at: At, old: Total | None, new: Total | None) -> None:
        """Note how the row over all keys changes."""
        if at[1] in self._stale or (old is None and new is None):
            return
        step = new if old is None or new is None else self._step(old, new)
        if step is None:
            self._stale.add(at[1])
        else:
            known = self._added.get(at[1:])
            self._added[at[1:]] = step if known is None else known.plus(step)

    def _step(self, old: Total, new: Total) -> Total | None:
        """What makes the new row when it is merged into the old one. None if more than counts and sums differ."""
        if old.is_partial != new.is_partial or old.sums.keys() != new.sums.keys():
            return None
        parts = dict(new.parts)
        for part in self._mergeable:
            before, after = old.parts.get(part), new.parts.get(part)
            if ROLES[part[0]].rule == "add" and before is not None and after is not None:
                parts[part] = minus(after, before)
            elif before != after:
                return None
        sums = {name: minus(value, old.sums[name]) for name, value in new.sums.items()}
        return Total(new.count - old.count, new.late - old.late, sums, new.is_partial, parts)

    def _merge_keys_again(self, starts: Sequence[str]) -> None:
        """Compute rows over all keys from those of the keys."""
        entry, windows = self._entry, shown_rows(self._tables.windows(self._entry))
        columns: dict[str, ColumnElement[Any]] = {name: windows.c[name] for name in (START, END)}
        columns |= {name: func.sum(windows.c[name]) for name in (COUNT, LATE)}
        columns[entry.partial] = is_any(windows.c[entry.partial]) == literal_column("1")
        for role, name in [*(("sum", name) for name in entry.sums), *self._mergeable]:
            column = str(entry.column(role, name))
            time = windows.c[entry.parts[timed, name]] if (timed := TIMES[role]) else None
            scale = entry.types.get(name, ("any", 0))[1]
            columns[column] = merged_rows(ROLES[role], windows.c[column], time, scale)
            if (guard := GUARDS[role]) is not None:
                have_it = func.count(windows.c[str(entry.column(guard, name))])
                columns[column] = case((have_it == func.count(), columns[column]))
        rows = select(*columns.values()).where(windows.c[START].in_(starts)).group_by(*windows.c[START, END])
        merged = {
            (start, end): (int(count), int(late), *measures)
            for start, end, count, late, *measures in self._connection.execute(rows)
        }
        all_keys = shown_rows(self._tables.all_keys(entry))
        for start, end in self._connection.execute(
            select(*all_keys.c[START, END]).where(all_keys.c[START].in_(starts))
        ):
            merged.setdefault((start, end), tuple(self._stored.cells(EMPTIED, self._mergeable)))
        self._all_keys.put(self._names_of_all, [(*window, *numbers) for window, numbers in merged.items()])


def _is_emptied(row: Total) -> bool:
    """A count of 0 does not tell: the batch may have added a record to a row whose void was read first."""
    return not (row.count or row.late or row.sums or row.parts)
