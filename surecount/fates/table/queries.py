"""The questions to the view ``accounts`` that several commands ask."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby
from operator import itemgetter
from typing import Any

import pyarrow as pa

from surecount.audit.records.plans import AggregatePlan
from surecount.fates.records.event_totals import EventColumns
from surecount.fates.records.events import Event, Position
from surecount.fates.table import accounts
from surecount.fates.table.database import unpacked, unpacked_column
from surecount.fates.table.filling import FateTable, amount_names
from surecount.history.dropped import UNKNOWN
from surecount.history.journal.entries import EventId, Origin

_TRACED = """
SELECT stories.origin, coalesce(passed.place, raw.place), leader.place, leader.kafka_ms, stories.event_id,
    leader.value_at, leader.value_bytes, plan, key, start_ms, end_ms, accounts.time_ms, amounts, account, detail
FROM stories
JOIN records leader ON leader.record = stories.leader
LEFT JOIN records passed ON passed.record = stories.last_passed
LEFT JOIN records raw ON raw.record = stories.raw
LEFT JOIN accounts ON accounts.origin = stories.origin
ORDER BY sort_key, turn, event
"""


@dataclass(slots=True)
class Traced:
    """A record with its accounts. ``position`` is where the aggregate job has counted it, or else the raw one."""

    origin: Origin
    position: Position
    timestamp: int
    event_id: EventId | None
    value: bytes | None
    events: list[Event]

    @property
    def counted(self) -> list[Event]:
        """Its events that count."""
        return [event for event in self.events if event.counts]


def traced(table: FateTable) -> Iterator[Traced]:
    """Each story of a booked table, by origin."""
    for story, rows in groupby(table.database.rows(_TRACED), itemgetter(slice(7))):
        place, read_at, leader_at, timestamp, event_id, *stored = story
        origin = table.places.origin(place)
        if read_at is not None:
            position = table.places.position(read_at)
        else:
            position = table.topics.position_of(origin) or table.places.position(leader_at)
        events = []
        for number, key, start, end, time, amounts, account, detail in (row[7:] for row in rows if row[7] is not None):
            plan = table.plans[number]
            events.append(Event(plan.name, plan, unpacked(key), start, end, time, values_of(plan, amounts)))
            events[-1].account, events[-1].detail = account, detail
        yield Traced(origin, position, timestamp, event_id and unpacked(event_id), table.value(*stored), events)


def values_of(plan: AggregatePlan, amounts: bytes | None) -> dict[str, Any]:
    """The column ``amounts`` by the names of its fields."""
    return {} if amounts is None else dict(zip(amount_names(plan), unpacked(amounts), strict=True))


def event_columns(plan: AggregatePlan, rows: pa.RecordBatch) -> EventColumns:
    """The events of some rows with the columns ``time_ms`` and ``amounts``."""
    amounts = unpacked_column(rows["amounts"])
    values = {name: [*map(itemgetter(at), amounts)] for at, name in enumerate(amount_names(plan))}
    return EventColumns(plan, rows["time_ms"].to_numpy().tolist(), values)


def lacks_fates(table: FateTable) -> bool:
    """Whether the list of dropped records has lost a valid record of a booked table."""
    return table.topics.pipeline.is_inline and table.database.has(
        f"FROM seen WHERE fate = {UNKNOWN} AND given_up IS NULL"
    )


def is_untraced(event: Event) -> bool:
    """Whether deduplication has read a valid record, and the copy that it has passed was not found."""
    return (event.account, event.detail) in (accounts.NOT_CLEAN, accounts.UNNAMED, accounts.UNLISTED)
