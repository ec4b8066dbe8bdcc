"""The keys that a published topic has, when a database takes it over. They are on disk, as there may be millions."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import NamedTuple

from confluent_kafka import Message

from surecount.answers.view.entries import COUNT, END, START
from surecount.answers.view.publishing.columns import own_of
from surecount.answers.view.publishing.origin import Origin, header_of
from surecount.answers.view.publishing.placement import Place, find_spreads
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import partition_of, where
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.headers import PUBLISHED_HEADER


class Standing(NamedTuple):
    """A key of the topic, with the window and the origin of its last value."""

    key: bytes
    start: str
    end: str
    was_open: bool
    origin: Origin | None


class StandingKeys:
    """The keys that a consumer of the topic may hold. Close it at the end.

    That is each key with a value, also an aborted one or one before a tombstone: consumers differ in what they read.
    ``version`` is the greatest version of the values. ``spreads`` keep each key in its partitions.
    """

    def __init__(self) -> None:
        self.version = 0
        self.spreads: tuple[int, ...] = ()
        self._keys = sqlite3.connect("")  # a temporary file
        self._keys.execute(
            "CREATE TABLE keys (key PRIMARY KEY, begins, ends, was_open, origin, is_closed) WITHOUT ROWID"
        )
        self._keys.execute("CREATE TABLE places (key, part, PRIMARY KEY (key, part)) WITHOUT ROWID")

    def close(self) -> None:
        """Delete the file."""
        self._keys.close()

    def read(self, pipeline: Pipeline, topic: str, group: str, on_poll: Callable[[], object]) -> None:
        """Read the whole topic. Raises SurecountError if it has a record that is not this pipeline's."""
        settings = {"group.id": group, "isolation.level": "read_uncommitted"}
        ranges = topics.offsets(pipeline.kafka, [topic])
        with closing(KafkaLog(pipeline.kafka, on_poll=on_poll, settings=settings)) as log:
            for run in log.read(ranges):
                for message in run.messages:
                    check_own(pipeline, message)
                    self._add(message)
                on_poll()
        spreads = find_spreads(lambda: map(Place._make, self._keys.execute("SELECT * FROM places")), len(ranges))
        if spreads is None:
            raise SurecountError(
                f"the keys of {topic} are not partitioned by their murmur2 hash, so new rows would not replace them",
                "delete the topic; it is created and filled again",
            )
        self.spreads = spreads

    def _add(self, message: Message) -> None:
        self._keys.execute("INSERT OR IGNORE INTO places VALUES (?, ?)", (message.key(), partition_of(message)))
        if (value := message.value()) is None:
            return
        row = json.loads(value)
        own = own_of(row)
        self.version = max(self.version, own.version)
        is_closed = own.as_of is None and row[COUNT] != 0
        # The record that has closed a row may be an aborted one, so a row that was ever open may still be so.
        self._keys.execute(
            "INSERT INTO keys VALUES (?1, ?2, ?3, ?4, ?5, ?6) "
            "ON CONFLICT DO UPDATE SET was_open = was_open OR ?4, origin = ?5, is_closed = ?6",
            (message.key(), row[START], row[END], own.open, header_of(message), is_closed),
        )

    def last_closed_start(self, before: str) -> str:
        """The start of the last closed window that starts before a time. Empty if there is none."""
        [last] = self._keys.execute("SELECT max(begins) FROM keys WHERE is_closed AND begins < ?", (before,)).fetchone()
        return str(last or "")

    def discard(self, key: bytes) -> None:
        """Note that a key was written again."""
        self._keys.execute("DELETE FROM keys WHERE key = ?", (key,))

    def left(self) -> Iterator[Standing]:
        """The keys that were not written again."""
        for key, start, end, was_open, origin, _ in self._keys.execute("SELECT * FROM keys"):
            yield Standing(key, start, end, bool(was_open), Origin.of(origin))


def check_own(pipeline: Pipeline, message: Message) -> None:
    """An emptied row for a foreign key would replace somebody else's data."""
    if (PUBLISHED_HEADER, pipeline.name.encode()) not in (message.headers() or ()):
        raise SurecountError(
            f"the record {where(message)} was not published by a view of {pipeline.name}",
            "give `publish` a topic to which nothing else writes; a deleted topic is created and filled again",
        )
