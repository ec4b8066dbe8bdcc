"""The questions to the view ``accounts`` that several commands ask."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count, groupby, pairwise
from operator import itemgetter
from typing import Any

import numpy as np
import pyarrow as pa
from confluent_kafka import Message

from surecount.audit.records.plans import AggregatePlan
from surecount.fates.records.event_totals import EventColumns
from surecount.fates.records.events import Event, Position
from surecount.fates.table import accounts
from surecount.fates.table.database import Row, unpacked, unpacked_column
from surecount.fates.table.filling import FateTable, amount_names
from surecount.history.dropped import UNKNOWN
from surecount.history.journal.entries import EventId, Origin
from surecount.history.log import KafkaLog, OnProgress

_READ_AT_ONCE = 20_000
_NEAR = 2_000
"""To read over so many records takes less time than to ask for another range."""
_READINGS = count()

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


def read_again(
    table: FateTable, log: KafkaLog, query: str, on_progress: OnProgress
) -> Iterator[tuple[list[Message], list[Row]]]:
    """Read the records at the places in the first column of a query, in order. Each part comes with its rows.

    A record with several rows comes several times. One that Kafka has deleted is left out. Raises SurecountError.
    """
    database, name = table.database, f"read_again_{next(_READINGS)}"
    # A copy, since the caller may change the tables of the query while it takes the parts.
    database.run(f"CREATE TABLE {name} AS {query}")
    [total], done = database.row(f"SELECT count(*) FROM {name}"), 0
    for page in database.pages(f"FROM {name} ORDER BY 1", _READ_AT_ONCE):
        places = np.array([row[0] for row in page], np.int64)
        ends = [*(np.flatnonzero(np.diff(places) > _NEAR) + 1).tolist(), len(page)]
        for first, end in pairwise([0, *ends]):
            yield from _read_stretch(table, log, page[first:end])
        on_progress(done := done + len(page), total)
    database.run(f"DROP TABLE {name}")


def _read_stretch(table: FateTable, log: KafkaLog, rows: Sequence[Row]) -> Iterator[tuple[list[Message], list[Row]]]:
    topic, partition, first = table.places.position(rows[0][0])
    by_offset: defaultdict[int | None, list[Row]] = defaultdict(list)
    for row in rows:
        by_offset[first + row[0] - rows[0][0]].append(row)
    at, last = (topic, partition), first + rows[-1][0] - rows[0][0]
    for run in log.read({at: (max(first, log.begins([at])[at]), last + 1)}):
        found = [(message, row) for message in run.messages for row in by_offset.get(message.offset(), ())]
        if found:
            yield [message for message, _ in found], [row for _, row in found]


def lacks_fates(table: FateTable) -> bool:
    """Whether the list of dropped records has lost a valid record of a booked table."""
    has = table.database.has
    return has(f"FROM dropped WHERE code = {UNKNOWN}") and has(f"FROM seen WHERE fate = {UNKNOWN} AND given_up IS NULL")


def is_untraced(event: Event) -> bool:
    """Whether deduplication has read a valid record, and the copy that it has passed was not found."""
    return (event.account, event.detail) in (accounts.NOT_CLEAN, accounts.UNNAMED, accounts.UNLISTED)
