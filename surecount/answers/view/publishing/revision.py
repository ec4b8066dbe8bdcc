"""Change the rows that only the topic has: `keep` has deleted their windows, or the database never had them whole.

Such a row is read back from the topic. It gets the corrections that its origin lacks, or else the mark ``incomplete``.
So a repeated revision changes nothing, and a kill in the middle does no harm.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from typing import NamedTuple

from confluent_kafka import Message

from surecount._util.waiting import wait_until
from surecount.answers.view.adjusted import Output
from surecount.answers.view.entries import END, START
from surecount.answers.view.publishing.columns import Members, marked, own_of
from surecount.answers.view.publishing.late_rows import LateRow, merge_late
from surecount.answers.view.publishing.origin import Origin, header_of
from surecount.answers.view.publishing.placement import partitions_of
from surecount.answers.view.publishing.position import PublishedPosition
from surecount.answers.view.publishing.rows import TableRows
from surecount.answers.view.publishing.standing import check_own
from surecount.answers.view.records import UnreadableError, read
from surecount.answers.view.stored_totals import EMPTIED
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline

_MARKERS_S = 60.0
_TABLES = """
CREATE TABLE corrections (key, part, at, time, value, PRIMARY KEY (key, part, at)) WITHOUT ROWID;
CREATE TABLE wanted (key PRIMARY KEY, is_doubted) WITHOUT ROWID;
CREATE TABLE newest (key PRIMARY KEY, part, time, value, origin) WITHOUT ROWID;
"""


class Upsert(NamedTuple):
    """A record to publish. ``members`` still need their version. ``origin`` is the stored one."""

    key: bytes
    members: Members
    origin: bytes | None


class Revision:
    """One pass over a topic. It works on disk, as a recount may change millions of rows. Close it at the end."""

    def __init__(
        self, pipeline: Pipeline, topic: str, position: PublishedPosition, on_poll: Callable[[], object]
    ) -> None:
        self._pipeline, self._topic, self._position, self._on_poll = pipeline, topic, position, on_poll
        self._lows: Sequence[int] = ()
        """The first offsets of corrections, if Kafka has deleted some that nobody has read."""
        self._scratch = sqlite3.connect("")  # a temporary file
        self._scratch.executescript(_TABLES)

    def close(self) -> None:
        """Delete the file."""
        self._scratch.close()

    def doubt(self, keys: Iterable[bytes]) -> None:
        """Give these rows the mark if they are open, since the tables will not continue them."""
        self._scratch.executemany("INSERT OR REPLACE INTO wanted VALUES (?, 1)", ([key] for key in keys))

    def read_corrections(self, rows: TableRows) -> None:
        """Note the corrections between the position and the tables' origin, of windows that the tables lack."""
        topic, position, until = self._pipeline.topics.corrections, self._position, rows.origin
        lows = [low for _, (low, _) in sorted(topics.offsets(self._pipeline.kafka, [topic]).items())]
        # Without a position, the database tells whether the deleted corrections were ever read.
        since = until._replace(corrections=[] if rows.lacks_corrections else lows)
        if position.outputs == until.outputs:
            since = until._replace(corrections=position.corrections)
        if since.is_behind(lows):
            self._lows = lows
        begins = [max(low, *since.corrections[at : at + 1], 0) for at, low in enumerate(lows)]
        ranges = {(topic, at): (begins[at], max(begins[at], end)) for at, end in enumerate(until.corrections)}
        for message in self._messages(ranges):
            with suppress(UnreadableError):  # the view reports it as missing
                window = read(message.value())
                if rows.takes(window.shape) and rows.is_gone(window.start, window.end, position.whole_until):
                    key = rows.layout.key(rows.layout.identify(window))
                    noted = key, partition_of(message), offset_of(message), message.timestamp()[1], message.value()
                    self._scratch.execute("INSERT INTO corrections VALUES (?, ?, ?, ?, ?)", noted)
                    self._scratch.execute("INSERT OR IGNORE INTO wanted VALUES (?, 0)", (key,))

    def _may_lack_deleted(self, rows: TableRows, row: Upsert) -> bool:
        """Whether Kafka has deleted corrections that nobody has read, and that may be of this row."""
        origin = Origin.of(row.origin)
        is_behind = origin is not None and rows.is_own(origin) and origin.is_behind(self._lows)
        return is_behind and rows.is_gone(row.members[START], row.members[END], self._position.whole_until)

    def upserts(self, rows: TableRows | None) -> Iterator[Upsert]:
        """Read the rows from the topic, and yield those that change. Without tables, there are no corrections."""
        self._read_rows()
        self._scratch.execute("INSERT OR IGNORE INTO wanted SELECT key, NULL FROM newest")
        joined = "SELECT key, is_doubted, value, origin FROM wanted LEFT JOIN newest USING (key)"
        for key, is_doubted, value, origin in self._scratch.execute(joined):
            was = Upsert(key, json.loads(value), origin) if value else None
            upsert = was
            is_stuck = was and is_doubted is not None and own_of(was.members).open
            if was and (is_stuck or (rows and self._may_lack_deleted(rows, was))):
                upsert = was._replace(members=marked(was.members))
            if rows is not None:
                upsert = self._corrected(rows, key, upsert)
            # With several spreads, one of the key's partitions may have an older row.
            if upsert and (upsert != was or (is_doubted and len(self._position.spreads) > 1)):
                yield upsert

    def _corrected(self, rows: TableRows, key: bytes, was: Upsert | None) -> Upsert | None:
        origin = Origin.of(was.origin) if was else None
        origin = origin if origin and rows.is_own(origin) else None
        outputs: list[Output] = []
        noted = "SELECT part, at, time, value FROM corrections WHERE key = ?"
        for partition, offset, time_ms, value in self._scratch.execute(noted, (key,)):
            # Another origin tells nothing of these offsets. But a row is younger than its corrections.
            is_in_row = origin.has(partition, offset) if origin else was and time_ms <= own_of(was.members).version
            if not is_in_row:
                outputs.append((partition, offset, read(value)))
        if not outputs:
            return was
        window = outputs[0][2]
        if was is None:
            is_unknown = window.end <= self._position.lacks_until or window.start < rows.incomplete_before
            row = LateRow(EMPTIED, is_unknown)
        else:
            row = LateRow(rows.total_of(was.members), own_of(was.members).incomplete)
        row = row._replace(is_incomplete=row.is_incomplete or (bool(row.total.count) and not rows.layout.adds_exactly))
        is_foreign = was is not None and origin is None
        merged = merge_late(row._replace(is_incomplete=True) if is_foreign else row, origin, outputs, rows.kept_ms)
        if was and is_foreign and merged.is_incomplete:  # clocks differ, so adding could count an event twice
            return was._replace(members=marked(was.members))
        cells = rows.layout.identify(window) | rows.cells_of(merged.total if merged.total.count else EMPTIED)
        is_incomplete = merged.is_incomplete or not rows.layout.has_marks_of(merged.total)
        return Upsert(key, rows.layout.members(cells, None, is_incomplete=is_incomplete), rows.origin.stored())

    def _read_rows(self) -> None:
        """Keep the newest committed record of each wanted key, or of all keys if any row may lack a correction."""
        scratch, spreads = self._scratch, self._position.spreads
        needed = {at for [key] in scratch.execute("SELECT key FROM wanted") for at in partitions_of(key, spreads)}
        if not (needed or self._lows):
            return
        ranges = topics.offsets(self._pipeline.kafka, [self._topic])
        ranges = {at: span for at, span in ranges.items() if self._lows or at[1] in needed}
        for message in self._messages(ranges):
            check_own(self._pipeline, message)
            key = message.key()
            if self._lows or scratch.execute("SELECT 1 FROM wanted WHERE key = ?", (key,)).fetchone():
                scratch.execute(
                    "INSERT INTO newest VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT DO UPDATE "
                    "SET part = ?2, time = ?3, value = ?4, origin = ?5 WHERE part = ?2 OR time <= ?3",
                    (key, partition_of(message), message.timestamp()[1], message.value(), header_of(message)),
                )

    def _messages(self, ranges: Ranges) -> Iterator[Message]:
        settings = {"group.id": self._pipeline.publishing_id + self._topic}
        with closing(KafkaLog(self._pipeline.kafka, on_poll=self._on_poll, settings=settings)) as log:

            def are_stable() -> bool:
                """Kafka confirms a commit before readers see it."""
                return all(offset >= ranges[at][1] for at, offset in log.stable(ranges).items())

            wait_until(are_stable, _MARKERS_S, f"the last transaction of {self._topic}")
            for run in log.read(ranges):
                yield from run.messages
                self._on_poll()
