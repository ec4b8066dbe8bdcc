"""Trace rejects back to their raw records, and state the origin of raw records as a reject does."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Iterable, Iterator
from dataclasses import replace
from hashlib import sha256

from confluent_kafka import Message

from surecount.fates.rejects.reading import Reject, committed_ranges, read
from surecount.history.journal.entries import Origin
from surecount.history.log import OnProgress
from surecount.model.config import Pipeline
from surecount.model.headers import ORIGIN_HEADERS, PREFIX, RELAYED_HEADER, REPLAYED_HEADER, TIMESTAMP_HEADER, as_sent

_RELAYED = re.compile(rb"([0-9]{1,9}) ([0-9]{1,18}) [0-9]{1,18} ([a-zA-Z0-9._-]+)")
_TABLES = """
CREATE TABLE rejected (reject PRIMARY KEY, digest, topic, part, position) WITHOUT ROWID;
CREATE TABLE clean (part, position, pathway, topic, raw_part, raw_position, PRIMARY KEY (part, position)) WITHOUT ROWID;
"""


class Origins:
    """The places at which a reject's record has been.

    A reject of the job that deduplicates states its origin. Any other states where it was read: in the clean topic, or
    in a raw topic, to which a replay may have sent it.
    """

    def __init__(self, pipeline: Pipeline, database: sqlite3.Connection) -> None:
        self._pipeline, self._database = pipeline, database
        database.executescript(_TABLES)

    def noted(self, rejects: Iterable[Reject]) -> Iterator[Reject]:
        """Pass all rejects on. Call :meth:`read_clean` afterwards."""
        for reject in rejects:
            _, topic, partition, offset = reject.stated_origin
            if not self._pipeline.deduplicates:
                row = (reject.position, _digest(reject), topic, partition, offset)
                self._database.execute("INSERT OR IGNORE INTO rejected VALUES (?, ?, ?, ?, ?)", row)
            elif self._pipeline.has_ingest and topic == self._pipeline.topics.clean:
                self._database.execute("INSERT OR IGNORE INTO clean VALUES (?, ?, '', '', 0, 0)", (partition, offset))
            yield reject

    def read_clean(self, on_progress: OnProgress) -> None:
        """Read the origins of the clean records that the aggregate job has rejected."""
        wanted = self._database.execute("SELECT part, min(position), max(position) FROM clean GROUP BY part").fetchall()
        if not wanted:
            return
        topic = self._pipeline.topics.clean
        held = committed_ranges(self._pipeline, topic)
        ranges = {
            (topic, partition): (max(first, held[topic, partition][0]), min(last + 1, held[topic, partition][1]))
            for partition, first, last in wanted
            if (topic, partition) in held
        }
        self._database.executemany(
            "UPDATE clean SET pathway = ?, topic = ?, raw_part = ?, raw_position = ? WHERE part = ? AND position = ?",
            (
                (*record.stated_origin, record.partition, record.offset)
                for record in read(self._pipeline.kafka, ranges, on_progress)
            ),
        )

    def of(self, reject: Reject) -> list[Origin]:
        """The origin that a reject states, then the earlier ones that are still known."""
        found = [reject.stated_origin]
        if not self._pipeline.deduplicates:
            # Any producer can set this header, so the earlier reject has to be the same record.
            query = "SELECT topic, part, position FROM rejected WHERE reject = ? AND digest = ?"
            for name, position in reversed(reject.own_headers):
                if name == REPLAYED_HEADER:
                    rows = self._database.execute(query, ((position or b"").decode(errors="replace"), _digest(reject)))
                    found += [Origin(found[0].pathway, *row) for row in rows]
            return found
        query = (
            "SELECT pathway, topic, raw_part, raw_position FROM clean WHERE part = ? AND position = ? AND topic > ''"
        )
        while found[-1].topic == self._pipeline.topics.clean:
            row = self._database.execute(query, found[-1][2:]).fetchone()
            if row is None or row in found:
                break
            found.append(Origin(*row))
        return found


def _digest(reject: Reject) -> bytes:
    return sha256(repr((reject.key, reject.value)).encode()).digest()[:16]


def with_origin(record: Reject, origin: Origin) -> Reject:
    """A record whose headers state another origin."""
    stated = [(name, str(part).encode()) for name, part in zip(ORIGIN_HEADERS, origin, strict=True)]
    others = [header for header in record.headers if header[0] not in ORIGIN_HEADERS]
    return Reject(record.partition, record.offset, record.written_ms, record.key, record.value, (*others, *stated))


def as_rejected(pipeline: Pipeline, message: Message) -> Reject:
    """A record of a raw topic, a relay's topic or the replay topic, with the headers that it would have as a reject."""
    record, topic = Reject.of(message), message.topic() or ""
    if pipeline.is_inline and topic == pipeline.topics.replay:  # a stated timestamp comes first
        return replace(record, headers=(*record.headers, (TIMESTAMP_HEADER, b"%d" % record.written_ms)))
    pathway = pipeline.ingested_topics.get(topic, pipeline.pathways[0])
    origin, headers = Origin(pathway.name, topic, record.partition, record.offset), []
    for name, value in record.headers:
        if pipeline.is_relayed(pathway) and name == RELAYED_HEADER:
            if stated := _RELAYED.fullmatch(value or b""):
                origin = Origin(pathway.name, stated[3].decode(), int(stated[1]), int(stated[2]))
        else:  # a relay has renamed them already
            is_renamed = not pipeline.is_relayed(pathway) and as_sent(name).startswith(PREFIX)
            headers.append((f"producer.{name}" if is_renamed else name, value))
    headers.append((TIMESTAMP_HEADER, b"%d" % record.written_ms))
    return with_origin(Reject(origin.partition, origin.offset, 0, record.key, record.value, (*headers,)), origin)
