"""Tell which records of a key and window were late.

A job does not note that. But it reads each partition in order, so the late records are the last ones of each
partition, and together they have the count and the sums of the corrections. Often only one choice fits.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, groupby
from operator import add, itemgetter, neg

from surecount.answers.explain.totals import Totals, units
from surecount.answers.explain.written import Written
from surecount.audit.records.plans import AggregatePlan
from surecount.fates.table.database import Row
from surecount.fates.table.filling import FateTable
from surecount.fates.table.queries import values_of
from surecount.history.outputs.totals import MEMBERS
from surecount.model.spec import Field

Vector = tuple[int, ...]
"""A count, then some sums."""

MOST_LATE = 1_000_000
"""So many late records of one key and window are told from its others. The search holds them in memory."""
_NO_PLACE = (1 << 63) - 1
_MAX_STEPS = 300_000
_CLOCKS_MS = 1_000
"""By so much the clocks of a producer and a job may differ."""

_GROUPS = f"""
-- All that the job's outputs have, also if a void or a recount has taken it out since.
CREATE OR REPLACE VIEW written_events AS
SELECT by_jobs.* FROM by_jobs LEFT JOIN unwritten USING (key, start_ms)
WHERE is_asked AND counted_at IS NOT NULL AND (is_committed OR is_open IS NOT false);

CREATE OR REPLACE TABLE closed_groups AS
SELECT key, start_ms, events, sum(count) AS written, sum(count) FILTER (kind = 'corrections') AS late,
    max(written_ms) FILTER (kind = 'results') + {_CLOCKS_MS} AS closed_ms
FROM outputs JOIN (SELECT key, start_ms, count(*) AS events FROM written_events GROUP BY ALL) USING (key, start_ms)
WHERE kind <> 'adjustments'
GROUP BY key, start_ms, events;

INSERT INTO all_alike
SELECT key, start_ms, closed_ms IS NULL FROM closed_groups
WHERE (late IS NULL OR closed_ms IS NULL) AND events <= written;
"""
_MIXED = "FROM closed_groups WHERE closed_ms IS NOT NULL AND events = written AND late <= {most}"
_NEWEST = """
WITH mixed AS ({mixed})
SELECT start_ms, key, -1 AS part, 0 AS place, 0, 0, 0, output FROM outputs SEMI JOIN mixed USING (key, start_ms)
UNION ALL (
    SELECT start_ms, key, part_of(counted_at), counted_at,
        -- A record that was sent after the result is late. One that ingest wrote before its watermark reached the
        -- window's end is not.
        min(counted_at) FILTER (kafka_ms > closed_ms) OVER of_partition,
        max(counted_at) FILTER (watermark <> 0 AND watermark < end_ms - 1) OVER of_partition,
        plan, amounts
    FROM written_events JOIN mixed USING (key, start_ms) JOIN records USING (record)
    WINDOW of_partition AS (
        PARTITION BY key, start_ms, part_of(counted_at) ORDER BY counted_at DESC
        ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING
    )
    QUALIFY row_number() OVER of_partition <= late + 1
)
ORDER BY start_ms, key, part, place DESC
"""


def tell_late(table: FateTable, plans: Sequence[AggregatePlan]) -> None:
    """After the last balance, let the view ``listed`` say ``result`` or ``correction`` where the evidence tells."""
    database, mixed = table.database, _MIXED.format(most=MOST_LATE)
    database.run(_GROUPS)
    rows = database.rows(_NEWEST.format(mixed=mixed)) if database.has(mixed) else ()
    for (start, key), of_group in groupby(rows, itemgetter(0, 1)):
        database.append("late_bounds", ((key, start, *bounds) for bounds in _bounds(table, plans, of_group)))


def _bounds(table: FateTable, plans: Sequence[AggregatePlan], rows: Iterable[Row]) -> Iterator[tuple[int, int, int]]:
    """For each part, the place before which records were in time, and the place from which they were late."""
    by_part = groupby(rows, itemgetter(2))
    late = Totals(*plans)
    for correction in Written.of(row[-1] for row in next(by_part)[1]).corrections:
        late.add_output(correction.value)
    sums, errors = late.sums, late.errors
    names = [name for name in sums if name[0] not in MEMBERS and name not in late.inexact]

    def fits(total: Vector) -> bool:
        pairs = zip(names, total[1:], strict=True)
        return total[0] == late.count and all(2 * abs(sums[name] - own) <= errors.get(name, 0) for name, own in pairs)

    fields = [late.fields[name] for name in names]
    partitions = {part: _NewestRecords(table, events, fields, late.count) for part, events in by_part}
    tails = [records.tails for records in partitions.values()]
    likely = [records.likely for records in partitions.values()]
    any_length = [range(len(tail)) for tail in tails]
    lengths = _fitting(tails, likely, late.count, fits) or _fitting(tails, any_length, late.count, fits) or []
    for (part, records), fitting in zip(partitions.items(), lengths, strict=False):
        yield part, records.begin_of(max(fitting)), records.begin_of(min(fitting))


def _plus(one: Vector, other: Vector) -> Vector:
    return tuple(map(add, one, other))


class _NewestRecords:
    """The newest records of one partition, of which up to ``most`` events may be late.

    ``tails`` has the vector of no record, of the newest one, of the newest two, and so on. ``likely`` says how many
    records may be late, by their timestamps.
    """

    def __init__(self, table: FateTable, events: Iterable[Row], fields: Sequence[Field], most: int) -> None:
        self._places: list[int] = []
        vectors, first_late, last_punctual = [], None, None
        # A record of a transform may have several events.
        for bounded, of_record in groupby(events, itemgetter(3, 4, 5)):
            place, first_late, last_punctual = bounded
            values = [values_of(table.plans[plan], amounts) for *_, plan, amounts in of_record]
            sums = (sum(units(field, event.get(field.name)) for event in values) for field in fields)
            vectors.append((len(values), *sums))
            self._places.append(place)
        nothing = (0,) * (len(fields) + 1)
        self.tails = [tail for tail in accumulate(vectors, _plus, initial=nothing) if tail[0] <= most]
        surely = 0 if first_late is None else bisect_right(self._places, -first_late, key=neg)
        possibly = len(vectors) if last_punctual is None else bisect_left(self._places, -last_punctual, key=neg)
        self.likely = range(surely, possibly + 1)

    def begin_of(self, records: int) -> int:
        """The first place of the newest so many records."""
        return self._places[records - 1] if records else _NO_PLACE


def _fitting(
    tails: Sequence[Sequence[Vector]], lengths: Sequence[range], count: int, fits: Callable[[Vector], bool]
) -> list[set[int]] | None:
    """For each partition, the numbers of late records that are part of a choice that fits. None if no choice does."""
    choices = [[*range(some.start, min(some.stop, len(tail)))] for tail, some in zip(tails, lengths, strict=True)]
    if not all(choices):
        return None
    reached, steps = [{tails[0][0]}], 0
    for tail, some in zip(tails, choices, strict=True):
        if (steps := steps + len(reached[-1]) * len(some)) > _MAX_STEPS:
            return _by_count(tails, choices, count)
        totals = (_plus(total, tail[at]) for total in reached[-1] for at in some)
        reached.append({total for total in totals if total[0] <= count})
    goals, found = {*filter(fits, reached.pop())}, []
    if not goals:
        return None
    for tail, some in zip(reversed(tails), reversed(choices), strict=True):
        pairs = [(total, at) for total in reached.pop() for at in some if _plus(total, tail[at]) in goals]
        goals = {total for total, _ in pairs}
        found.append({at for _, at in pairs})
    return found[::-1]


def _by_count(tails: Sequence[Sequence[Vector]], choices: Sequence[list[int]], count: int) -> list[set[int]] | None:
    """The numbers that the count alone allows."""
    bounds = [(tail[some[0]][0], tail[some[-1]][0]) for tail, some in zip(tails, choices, strict=True)]
    least, most = map(sum, zip(*bounds, strict=True))
    found = [
        {at for at in some if least - low <= count - tail[at][0] <= most - high}
        for tail, some, (low, high) in zip(tails, choices, bounds, strict=True)
    ]
    return found if all(found) else None
