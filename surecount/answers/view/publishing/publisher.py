"""Write the totals of one aggregate to its topic. Decision 0098 has the reasons.

1. Take the topic over, if no other database holds it. The transactional id fences the former publisher.
2. Wait until the database has all that was committed by then. So no row is older than one that the topic has.
3. If the topic's position is of other tables, write all rows, and tombstones for the topic's other keys.
4. From then on, write the rows that have changed since the position, which commits with them.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import replace
from itertools import batched
from typing import NamedTuple

from surecount._util import clock
from surecount.answers.view.database import Database
from surecount.answers.view.publishing import topic_plan
from surecount.answers.view.publishing.columns import Layout
from surecount.answers.view.publishing.position import PublishedPosition
from surecount.answers.view.publishing.rows import Change, TableRows
from surecount.answers.view.publishing.standing import StandingKeys
from surecount.answers.view.store import Store
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.positioned_producer import EndedError, PositionedProducer, RecordRefusedError, committed
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import SurecountError
from surecount.history.journal.generations import check_current
from surecount.history.journal.reading import read_journal
from surecount.model.config import Pipeline
from surecount.model.headers import PUBLISHED_HEADER

LEASE_S = 45.0
"""Another database takes over if the position has not moved for so long."""
_RENEW_S = 10.0
_LOOK_S = 2.0
_GIVE_UP_MS = 30_000
_READ_S = 6 * 3_600
_ROWS_AT_ONCE = 10_000


class _Sighting(NamedTuple):
    """A version of the position, and since when this process has seen it."""

    version: int
    since_s: float


class Publisher:
    """Publishes an aggregate from the tables of a store. Its methods raise SurecountError.

    ``published_ms``: the topic has all that was committed in Kafka by this time, by the database's clock.
    """

    def __init__(self, pipeline: Pipeline, aggregate: str, database: Database, store: Store) -> None:
        self._pipeline, self._aggregate, self._store = pipeline, aggregate, store
        self._database = database.for_reading(_READ_S)
        self._topic = pipeline.published[aggregate]
        self._group = pipeline.publishing_id + self._topic
        self._holder = _digest(database.identity())
        self._producer: PositionedProducer | None = None
        self._position = PublishedPosition()
        self._was_fenced = False
        self._sighting = _Sighting(-1, 0.0)
        self._looked_s = self._sent_s = float("-inf")
        self._needed_ms = 0
        self.published_ms = 0

    @property
    def is_leading(self) -> bool:
        """Whether it has taken the topic over."""
        return self._producer is not None

    def close(self) -> None:
        """Close its clients. The position keeps naming this database, whose next view continues at once."""
        self._producer = None
        self._database.close()

    def may_take_over(self) -> bool:
        """Whether the topic has no other live publisher."""
        now_s = clock.monotonic()
        if now_s - self._looked_s < _LOOK_S:
            return False
        self._looked_s = now_s
        topic_plan.ensure(self._pipeline, self._topic)
        position = PublishedPosition.of(committed(self._pipeline.kafka, self._topic, self._group), self._group)
        if position.version != self._sighting.version:
            self._sighting = _Sighting(position.version, now_s)
        is_own = position.holder == self._holder and not self._was_fenced
        return is_own or not position.holder or now_s - self._sighting.since_s > LEASE_S

    def take_over(self) -> None:
        """Fence the former publisher. Raises OtherGenerationError if a rebuild has outdated these tables."""
        self._producer = PositionedProducer(
            self._pipeline.kafka,
            [topic_plan.ensure(self._pipeline, self._topic)],
            self._group,
            who="another view",
            give_up_ms=_GIVE_UP_MS,
            stopped=lambda: False,
        )
        self._position = PublishedPosition.of(self._producer.start(), self._group)
        # After the fence: a view of a later generation will fence this one, or has begun after the switch.
        check_current(self._pipeline, read_journal(self._pipeline, if_allowed=True))
        self._needed_ms = self._store.clock_ms()
        with suppress(_TakenOverError):
            self._send([], holder=self._holder)

    def publish(self, complete_ms: int, *, is_last: bool = False) -> None:
        """Write what has changed. The database has all that was committed by ``complete_ms``.

        If this ``is_last``, any other database may take over at once.
        """
        if complete_ms < self._needed_ms or complete_ms == self.published_ms:
            return
        with suppress(_TakenOverError):
            self._publish()
            if is_last:
                self._send([], holder="")
            else:
                self._renew()
            self.published_ms = complete_ms

    def _publish(self) -> None:
        topic_id = topics.ids_of(self._pipeline.kafka, [self._topic]).get(self._topic)
        with self._database.snapshot() as connection:
            rows = TableRows(self._pipeline, self._aggregate, connection, self._store.tables, self._store.id)
            source = _digest(self._holder, topic_id, rows.identity)
            if source == self._position.source and self._position.mark:
                has_written = self._write(rows, rows.changed_since(self._position.mark))
            else:
                self._write_all(rows, source)
                has_written = True
            if has_written:
                self._send([], mark=rows.mark)

    def _write_all(self, rows: TableRows, source: str) -> None:
        topic_plan.ensure(self._pipeline, self._topic)  # it may have been deleted
        with closing(StandingKeys()) as standing:
            standing.read(self._pipeline, self._topic, self._group, rows.layout.names, self._renew)
            version = max(self._position.version, standing.version)
            self._position = replace(self._position, version=version)
            if source != self._position.source:  # otherwise the topic has rows of an interrupted attempt
                self._send([], source=source, mark="", whole_until=standing.last_closed_start(rows.incomplete_before))
            self._write(rows, _crossing_off(standing, rows.layout, rows.changed_since("")))
            # What the tables lack of incomplete or expired windows may still be right.
            for keys in batched(standing.left(rows.incomplete_before, rows.kept_since), _ROWS_AT_ONCE, strict=False):
                self._send([self._record(key, None) for key in keys])

    def _write(self, rows: TableRows, changes: Iterable[Change]) -> bool:
        """Returns whether there were any changes."""
        has_changes = False
        for batch in batched(changes, _ROWS_AT_ONCE, strict=False):
            has_changes = True
            version, records = self._next_version(), []
            for change in batch:
                if change.start <= self._position.whole_until:
                    continue
                value = None
                if change.counts:
                    is_incomplete = change.start < rows.incomplete_before
                    value = rows.layout.value(change.row, change.as_of, version, is_incomplete=is_incomplete)
                records.append(self._record(rows.layout.key(change.row), value))
            self._send(records)
        return has_changes

    def _record(self, key: bytes, value: bytes | None) -> Record:
        return Record(self._topic, value, key, headers=[(PUBLISHED_HEADER, self._pipeline.name.encode())])

    def _next_version(self) -> int:
        """By the clock, so that it also grows past a deleted topic, and past records that were aborted."""
        return max(self._position.version + 1, clock.now_ms())

    def _renew(self) -> None:
        """Show other databases that this one is alive."""
        if clock.monotonic() - self._sent_s > _RENEW_S:
            self._send([])

    def _send(self, records: list[Record], **changes: str) -> None:
        """Commit records, and the position with these changes."""
        assert self._producer is not None
        position = replace(self._position, version=self._next_version(), **changes)
        try:
            self._producer.send(records, position.stored())
        except RecordRefusedError as error:
            raise SurecountError(f"{self._topic}: {error.why}", "see `surecount topics PIPELINE`") from error
        except EndedError as error:
            self._producer = None
            if error.gave_up:
                raise NoBrokerError(f"{self._topic} cannot be written: {error.why}") from error
            self._was_fenced = True
            raise _TakenOverError from error
        self._position, self._sent_s = position, clock.monotonic()


class _TakenOverError(Exception):
    """Another view has taken the topic over."""


def _crossing_off(standing: StandingKeys, layout: Layout, changes: Iterable[Change]) -> Iterator[Change]:
    """The rows that count. The others need a tombstone only if the topic has their key."""
    for change in changes:
        if change.counts:
            standing.discard(layout.key(change.row))
            yield change


def _digest(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:32]
