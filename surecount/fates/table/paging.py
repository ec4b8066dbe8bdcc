"""Put whole ranges of offsets into a table of fates, a page at a time, so that neither memory nor disk grow with them.

An account may depend on another copy of its event. If that is on another page, a recount is taken to have counted both.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from surecount._util.garbage import rare_garbage_collection
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.table.filling import FateTable
from surecount.history.kept import without_markers
from surecount.history.log import KafkaLog, OnProgress

PAGE_ROWS = 400_000
"""So many records and events are booked within the database's memory."""


def pages(
    table: FateTable, log: KafkaLog, stretches: Iterable[Ranges], add: Callable[[Run], object], on_progress: OnProgress
) -> Iterator[None]:
    """Let ``add`` fill the table, and pause whenever it has a page. Raises SurecountError."""
    replay = table.topics.pipeline.topics.replay
    with rare_garbage_collection():
        for at, messages in (run for ranges in stretches for runs in log.scan(ranges, on_progress) for run in runs):
            if records := without_markers(messages) if at[0] == replay else messages:
                add(Run(at, records))
            if table.rows >= PAGE_ROWS:
                yield
                table.forget_records()
        if table.rows:
            yield
            table.forget_records()
