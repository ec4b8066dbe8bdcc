"""Find out whether a reject was replayed, after the committed offset of its reason has expired.

Brokers keep committed offsets for ``offsets.retention.minutes``. The replay topic has a record of each reject that was
replayed to ingest, until retention deletes it. Other topics are not searched.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing
from functools import cached_property

from surecount._util.wording import plural
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject, committed_ranges, no_progress, read
from surecount.history.deletions.outputs import deleted_from
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.headers import REPLAYED_HEADER, RETURNED_HEADER, of_generation
from surecount.model.spec import NEVER

_MINUTE_MS = 60_000
_USUAL_MINUTES = "10080"
"""The default of Kafka and of Redpanda, which does not show the setting."""


class Evidence:
    """Decide on rejects without a committed offset.

    ``forgotten`` is what to do if it cannot be found out whether a reject was replayed: "skip" or "send" it, or raise
    an error for None. Before that, ``look_further`` may still find it out.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        now_ms: int,
        forgotten: str | None = None,
        look_further: Callable[[Reject], bool | None] = lambda _: None,
    ) -> None:
        self._look_further = look_further
        self._pipeline = pipeline
        self._now_ms = now_ms
        self._forgotten = forgotten

    def was_replayed(self, reject: Reject, topic: str) -> bool:
        """Return whether a reject was sent to ``topic`` before; raise SurecountError if that cannot be found out."""
        if topic == self._pipeline.topics.replay:
            query = "SELECT 1 FROM replayed WHERE position = ? AND origin = ?"
            position = reject.position + of_generation(self._pipeline.generation)
            if self._replayed.execute(query, (position, reject.origin)).fetchone():
                return True
            if self._deleted_until_ms < reject.written_ms:
                return False
        # An offset committed after this reject was written would not have expired yet.
        if reject.written_ms > self.forgotten_until_ms:
            return False
        if (was_replayed := self._look_further(reject)) is not None:
            return was_replayed
        if self._forgotten is not None:
            return self._forgotten == "skip"
        raise SurecountError(
            f"it is not known whether reject {reject.position} ({reject.reason}) was replayed: it was written at "
            f"{to_rfc3339(reject.written_ms)}, and brokers keep committed offsets for "
            f"{plural(self._kept_ms // _MINUTE_MS, 'minutes')} (offsets.retention.minutes)",
            f"search {topic} for a record with {reject.position} in the header {REPLAYED_HEADER} or {RETURNED_HEADER}; "
            "if there is one, add --forgotten skip, else --forgotten send",
        )

    @property
    def forgotten_until_ms(self) -> int:
        """An offset that was committed by then may have expired."""
        return self._now_ms - self._kept_ms

    @cached_property
    def has_replayed(self) -> bool:
        """Whether the replay topic has any reject."""
        return self._replayed.execute("SELECT 1 FROM replayed").fetchone() is not None

    @cached_property
    def _ranges(self) -> Ranges:
        return committed_ranges(self._pipeline, self._pipeline.topics.replay)

    @cached_property
    def _deleted_until_ms(self) -> int:
        """The replay topic has all records that were sent after this time."""
        if not any(begin for begin, _ in self._ranges.values()):
            return NEVER
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            return deleted_from(self._pipeline, log, self._ranges, Journal(), {}).until

    @cached_property
    def _replayed(self) -> sqlite3.Connection:
        """Positions and origins of the rejects in the replay topic, in a temporary database on disk.

        Positions alone are ambiguous: a topic that was restored from a backup may have other offsets.
        """
        database, records = sqlite3.connect(""), read(self._pipeline.kafka, self._ranges, no_progress)
        database.execute("CREATE TABLE replayed (position, origin, PRIMARY KEY (position, origin)) WITHOUT ROWID")
        rows = ((record.header("replayed"), record.origin) for record in records if not record.is_marker)
        database.executemany("INSERT OR IGNORE INTO replayed VALUES (?, ?)", rows)
        return database

    @cached_property
    def _kept_ms(self) -> int:
        admin = Admin(self._pipeline.kafka)
        settings = admin.broker_configs(admin.metadata().brokers)
        minutes = (found.get("offsets.retention.minutes", _USUAL_MINUTES) for found in settings.values())
        return min(map(int, minutes)) * _MINUTE_MS
