"""The keys that a published topic has, when a database takes it over. They are on disk, as there may be millions."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing

from confluent_kafka import Message

from surecount.answers.view.entries import END, START
from surecount.answers.view.publishing.columns import OwnNames
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import where
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.headers import PUBLISHED_HEADER


class StandingKeys:
    """The keys that a consumer of the topic may hold. Close it at the end.

    That is each key with a value, also an aborted one or one before a tombstone: consumers differ in what they read.
    ``version`` is the greatest version of the values.
    """

    def __init__(self) -> None:
        self.version = 0
        self._keys = sqlite3.connect("")  # a temporary file
        self._keys.execute("CREATE TABLE keys (key PRIMARY KEY, begins, ends, is_closed) WITHOUT ROWID")

    def close(self) -> None:
        """Delete the file."""
        self._keys.close()

    def read(self, pipeline: Pipeline, topic: str, group: str, names: OwnNames, on_poll: Callable[[], object]) -> None:
        """Read the whole topic. Raises SurecountError if it has a record that is not this pipeline's."""
        settings = {"group.id": group, "isolation.level": "read_uncommitted"}
        with closing(KafkaLog(pipeline.kafka, on_poll=on_poll, settings=settings)) as log:
            for run in log.read(topics.offsets(pipeline.kafka, [topic])):
                for message in run.messages:
                    _check_own(pipeline, message)
                    if (value := message.value()) is not None:
                        self._add(message.key(), json.loads(value), names)
                on_poll()

    def _add(self, key: bytes | None, row: dict[str, object], names: OwnNames) -> None:
        # Under an earlier key of the aggregate, these names may have been those of fields.
        if type(version := row.get(names.version)) is int:
            self.version = max(self.version, version)
        is_closed = row.get(names.open) is False
        self._keys.execute("INSERT OR REPLACE INTO keys VALUES (?, ?, ?, ?)", (key, row[START], row[END], is_closed))

    def last_closed_start(self, before: str) -> str:
        """The start of the last closed window that starts before a time. Empty if there is none."""
        [last] = self._keys.execute("SELECT max(begins) FROM keys WHERE is_closed AND begins < ?", (before,)).fetchone()
        return str(last or "")

    def discard(self, key: bytes) -> None:
        """Note that a key was written again."""
        self._keys.execute("DELETE FROM keys WHERE key = ?", (key,))

    def left(self, starts_since: str, ends_after: str) -> Iterator[bytes]:
        """The keys that were not written again, of the windows within these bounds."""
        for [key] in self._keys.execute(
            "SELECT key FROM keys WHERE begins >= ? AND ends > ?", (starts_since, ends_after)
        ):
            yield key


def _check_own(pipeline: Pipeline, message: Message) -> None:
    """A tombstone for a foreign key would delete somebody else's data."""
    if (PUBLISHED_HEADER, pipeline.name.encode()) not in (message.headers() or ()):
        raise SurecountError(
            f"the record {where(message)} was not published by a view of {pipeline.name}",
            "give `publish` a topic to which nothing else writes; a deleted topic is created and filled again",
        )
