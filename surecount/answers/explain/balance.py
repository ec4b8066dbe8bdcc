"""Compare the events of each key and window with what was written, one key and window at a time."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple

import pyarrow as pa

from surecount.answers.explain.totals import Totals
from surecount.answers.explain.written import Group, Written
from surecount.audit.records.plans import AggregatePlan
from surecount.fates.records.event_totals import EventTotal
from surecount.fates.table.accounts import UNCOMMITTED
from surecount.fates.table.database import Row, unpacked
from surecount.fates.table.filling import FateTable
from surecount.fates.table.queries import event_columns
from surecount.history.outputs.measures import Name
from surecount.history.outputs.totals import Total
from surecount.model.spec import FOREVER

_OUTPUT, _COMMITTED, _UNCOMMITTED = range(3)

_BY_GROUP = f"""
SELECT start_ms, key, {_OUTPUT} AS stage, 0 AS end_ms, 0 AS plan, 0 AS time_ms, output AS amounts FROM outputs
UNION ALL
SELECT start_ms, key, if(is_committed, {_COMMITTED}, {_UNCOMMITTED}), end_ms, plan, time_ms, amounts
FROM accounts WHERE is_asked AND counts(account)
ORDER BY start_ms, key, stage, end_ms, plan
"""

TABLES = """
-- The keys and windows that are open, or whose outputs lack the records that the job has not committed.
CREATE TABLE unwritten (key BLOB, start_ms BIGINT, is_open BOOL);
-- Those whose records were all late, or none; and for the others, where the late records of a partition begin.
CREATE TABLE all_alike (key BLOB, start_ms BIGINT, are_late BOOL);
CREATE TABLE late_bounds (key BLOB, start_ms BIGINT, part INT, punctual_end BIGINT, late_begin BIGINT);
"""

LISTED = f"""
-- The events of the question. The outputs tell more exactly where those are that count.
CREATE OR REPLACE VIEW listed AS
SELECT accounts.* EXCLUDE (account, detail), unnest(
    CASE WHEN counts(account) AND is_open THEN booked('open', detail)
        WHEN counts(account) AND NOT is_open AND NOT is_committed THEN booked{UNCOMMITTED}
        WHEN account = 'counted' AND (are_late OR counted_at >= late_begin)
            THEN booked('correction', if(detail = '', 'late', detail))
        WHEN account = 'counted' AND (NOT are_late OR counted_at < punctual_end) THEN booked('result', detail)
        ELSE booked(account, detail)
    END
)
FROM (SELECT *, part_of(counted_at) AS part FROM accounts WHERE is_asked) accounts
LEFT JOIN unwritten USING (key, start_ms)
LEFT JOIN all_alike USING (key, start_ms)
LEFT JOIN late_bounds USING (key, start_ms, part);
"""


class Difference(NamedTuple):
    """A figure of a key and window that its records do not give."""

    group: Group
    figure: str
    written: Any
    listed: Any


@dataclass
class Balance:
    """``written`` and ``listed`` are the totals of the ``closed_groups``, and ``open`` those of the ``open_groups``.

    ``unchecked`` are measures that outputs mark as incomplete. ``lacks`` and ``exceeds`` say whether a key and window
    has fewer or more events than were written.
    """

    written: Totals
    listed: Totals
    open: Totals
    closed_groups: int = 0
    open_groups: int = 0
    differences: list[Difference] = field(default_factory=list)
    unchecked: set[Name] = field(default_factory=set)
    lacks: bool = False
    exceeds: bool = False


class _GroupRows(NamedTuple):
    """What is known of one key and window. ``committed`` is None if the job has committed all of its events."""

    written: Written
    events: Total
    committed: Total | None
    first_end: int


def balance(table: FateTable, plans: Sequence[AggregatePlan], closed_until: int) -> Balance:
    """Compare the accounts of a booked table with its ``outputs``, and make the view ``listed``."""
    found = Balance(Totals(*plans), Totals(*plans), Totals(*plans))
    table.database.run("DELETE FROM unwritten;" + LISTED)
    for (start, key), runs in groupby(table.database.runs(_BY_GROUP, 5), lambda run: run[0][:2]):
        group = _added_up(table, plans, runs)
        listed = Totals(*plans, total=group.events)
        if not group.written.is_closed and group.first_end > closed_until:
            found.open.merge(listed)
            found.open_groups += bool(listed.count)
            table.database.append("unwritten", [(key, start, True)])
            continue
        totals = group.written.totals(plans)
        differences = [*totals.differences(listed)]
        # The outputs may or may not have the records that the job has not committed.
        if differences and group.committed is not None and group.committed.count >= totals.count:
            listed = Totals(*plans, total=group.committed)
            differences = [*totals.differences(listed)]
            table.database.append("unwritten", [(key, start, False)])
        found.written.merge(totals)
        found.listed.merge(listed)
        found.closed_groups += 1
        found.differences += [Difference((unpacked(key), start), *difference) for difference in differences]
        found.unchecked |= totals.inexact
        found.lacks |= listed.count < totals.count
        found.exceeds |= listed.count > totals.count
    return found


def _added_up(
    table: FateTable, plans: Sequence[AggregatePlan], runs: Iterable[tuple[Row, pa.RecordBatch]]
) -> _GroupRows:
    outputs, events, committed, first_end = [], EventTotal(plans), None, FOREVER
    for (_, _, stage, end, plan), rows in runs:
        if stage == _OUTPUT:
            outputs += rows["amounts"].to_pylist()
            continue
        if stage == _UNCOMMITTED and committed is None:
            committed = events.total()
        first_end = min(first_end, end)
        events.add(event_columns(table.plans[plan], rows))
    return _GroupRows(Written.of(outputs), events.total(), committed, first_end)
