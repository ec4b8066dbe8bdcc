"""Write the totals of one aggregate to its topic. Decision 0098 has the reasons.

1. Take the topic over, if no other database holds it. The transactional id fences the former publisher.
2. Wait until the database has all that was committed by then. So no row is older than one that the topic has.
3. If the topic's position is of other tables, write all rows. ``leftovers.py`` decides about the topic's other keys.
4. From then on, write the rows that have changed since the position, which commits with them.
5. Merge the corrections of windows that the tables lack into the topic's own rows (``revision.py``).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from itertools import batched
from typing import Any, NamedTuple

from surecount._util import clock
from surecount.answers.view.database import Database
from surecount.answers.view.publishing import leftovers, topic_plan
from surecount.answers.view.publishing.columns import value_of
from surecount.answers.view.publishing.placement import partitions_of
from surecount.answers.view.publishing.position import PublishedPosition
from surecount.answers.view.publishing.revision import Revision, Upsert
from surecount.answers.view.publishing.rows import Change, TableRows, digest
from surecount.answers.view.publishing.standing import StandingKeys
from surecount.answers.view.store import Store
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.positioned_producer import EndedError, PositionedProducer, RecordRefusedError, committed
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.transactional_producer import Headers, Record
from surecount.errors import SurecountError
from surecount.history.journal.generations import check_current
from surecount.history.journal.reading import read_journal
from surecount.model.config import Pipeline
from surecount.model.headers import PUBLISHED_HEADER, PUBLISHED_OF_HEADER

LEASE_S = 45.0
"""Another database takes over if the position has not moved for so long."""
_RENEW_S = 10.0
_LOOK_S = 2.0
_GIVE_UP_MS = 30_000
_READ_S = 6 * 3_600
_ROWS_AT_ONCE = 10_000
_PAUSE_FACTOR = 10
"""The pause after a revision is so many times as long as the revision."""


class _Sighting(NamedTuple):
    """A version of the position, and since when this process has seen it."""

    version: int
    since_s: float


class Publisher:
    """Publishes an aggregate from the tables of a store. Its methods raise SurecountError.

    - ``published_ms``: the topic has all that was committed in Kafka by this time, by the database's clock.
    - ``others_published_until``: another database has published the windows that are closed up to this time.
    - ``is_former``: the pipeline no longer names the topic. That of a removed aggregate still gets its last results.
    - ``has_ended``: the former topic needs nothing more.
    - ``refusal``: why the topic does not follow the pipeline, but the job's outputs.
    """

    def __init__(self, pipeline: Pipeline, aggregate: str, topic: str, database: Database, store: Store) -> None:
        self._pipeline, self.aggregate, self._store = pipeline, aggregate, store
        self._database = database.for_reading(_READ_S)
        self.topic = topic
        self.is_former = topic not in pipeline.published.values()
        self.has_ended = False
        self.others_published_until = ""
        self.refusal: SurecountError | None = None
        self._group = pipeline.publishing_id + self.topic
        self._holder = digest(database.identity())
        self._producer: PositionedProducer | None = None
        self._position = PublishedPosition()
        self._was_fenced = False
        self._sighting = _Sighting(-1, 0.0)
        self._looked_s = self._sent_s = self._revise_s = float("-inf")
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
        if self.is_former and not topics.existing(self._pipeline.kafka, [self.topic]):
            self.has_ended = True
            return False
        topic_plan.ensure(self._pipeline, self.topic)
        position = PublishedPosition.of(committed(self._pipeline.kafka, self.topic, self._group), self._group)
        if position.version != self._sighting.version:
            if self._sighting.version >= 0 and position.mark:  # its holder is alive, and has written all rows
                self.others_published_until = position.closed_until
            self._sighting = _Sighting(position.version, now_s)
        is_own = position.holder == self._holder and not self._was_fenced
        return is_own or not position.holder or now_s - self._sighting.since_s > LEASE_S

    def take_over(self) -> None:
        """Fence the former publisher. Raises OtherGenerationError if a rebuild has outdated these tables."""
        self._producer = PositionedProducer(
            self._pipeline.kafka,
            [topic_plan.ensure(self._pipeline, self.topic)],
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
            if self.has_ended:
                return
            if is_last:
                self._send([], holder="")
            else:
                self._renew()
            self.published_ms = complete_ms

    def _publish(self) -> None:
        topic_id = topics.ids_of(self._pipeline.kafka, [self.topic]).get(self.topic)
        if self.is_former and topic_id is None:
            self.has_ended = True
            return
        with self._database.snapshot() as connection:
            rows = TableRows.of(self._pipeline, self.aggregate, connection, self._store.tables, self._store.id)
            is_withdrawn = self.is_former and self.aggregate in self._pipeline.spec().by_name
            if rows is None or is_withdrawn:
                self._end_open_rows(digest(self._holder, topic_id), is_withdrawn=is_withdrawn)
                return
            self.refusal = _refusal(self.topic, rows) if rows.is_disputed else None
            source = digest(self._holder, topic_id, rows.identity)
            if self._continues(rows, source):
                has_written = self._write(_upserts(rows, rows.changed_since(self._position.mark), self._position))
                self._revise(rows)
            else:
                self._write_all(rows, source)
                has_written = True
            if has_written or rows.closed_until != self._position.closed_until:
                self._send([], mark=rows.mark, closed_until=rows.closed_until)

    def _continues(self, rows: TableRows, source: str) -> bool:
        """Whether the changes since the position's mark make the topic right."""
        position = self._position
        # A view without this `publish` may have deleted windows that the topic has never got.
        if source != position.source or not position.mark or rows.kept_since > position.closed_until:
            return False
        return not (position.others_until and leftovers.reaches_further(rows.span(), position))

    def _write_all(self, rows: TableRows, source: str) -> None:
        with self._standing() as standing:
            changes: dict[str, Any] = {"source": source, "mark": "", "aggregate": self.aggregate}
            if source != self._position.source:  # otherwise the topic has rows of an interrupted attempt
                changes["whole_until"] = standing.last_closed_start(rows.incomplete_before)
            if not standing.version:  # old corrections alone would make only fragments of rows
                changes |= {"outputs": rows.origin.outputs, "corrections": rows.origin.corrections}
            self._send([], lacks_until=rows.kept_since, **changes)
            self._write(_crossing_off(standing, _upserts(rows, rows.changed_since(""), self._position)))

            span, origin, others_until = rows.span(), rows.origin.stored(), ""
            for left in batched(standing.left(), _ROWS_AT_ONCE, strict=False):
                fates = [(row, leftovers.fate_of(row, rows, span)) for row in left]
                emptied = [row.key for row, fate in fates if fate == "emptied"]
                self._write(Upsert(key, rows.layout.emptied(key), origin) for key in emptied)
                others_until = max([others_until, *(row.end for row, fate in fates if fate == "waits")])
            kept = (row for row in standing.left() if leftovers.fate_of(row, rows, span) != "emptied")
            self._revise(rows, (row.key for row in kept if row.was_open or len(standing.spreads) > 1))
            self._position = replace(self._position, span=span, others_until=others_until)

    def _revise(self, rows: TableRows, doubted: Iterable[bytes] | None = None) -> None:
        """Correct the rows that only the topic has. Reading it takes time, so late events are gathered."""
        position, origin, began_s = self._position, rows.origin, clock.monotonic()
        has_news = (position.outputs, position.corrections) != (origin.outputs, origin.corrections)
        has_gone_windows = bool(rows.kept_since or position.whole_until)
        if doubted is not None or (has_gone_windows and has_news):
            if doubted is None and began_s < self._revise_s:
                return
            with closing(Revision(self._pipeline, self.topic, position, self._renew)) as revision:
                revision.doubt(doubted or ())
                if has_gone_windows:
                    revision.read_corrections(rows)
                self._write(revision.upserts(rows))
            self._revise_s = clock.monotonic() + _PAUSE_FACTOR * (clock.monotonic() - began_s)
        # The next transaction commits this. Until then, a revision would only be repeated.
        self._position = replace(self._position, outputs=origin.outputs, corrections=origin.corrections)

    def _end_open_rows(self, source: str, *, is_withdrawn: bool) -> None:
        """No tables continue the topic's running totals, so they get the mark. That is done once."""
        if source != self._position.source:
            with self._standing() as standing:
                self._send([], source="", mark="")
                with closing(Revision(self._pipeline, self.topic, self._position, self._renew)) as revision:
                    revision.doubt(row.key for row in standing.left() if row.was_open)
                    self._write(revision.upserts(None))
            self._send([], source=source)
        if is_withdrawn:
            self._send([], aggregate="", holder="")
            self.has_ended = True

    @contextmanager
    def _standing(self) -> Iterator[StandingKeys]:
        """Read the topic's keys, and take its version and its spreads."""
        topic_plan.ensure(self._pipeline, self.topic)  # it may have been deleted
        with closing(StandingKeys()) as standing:
            standing.read(self._pipeline, self.topic, self._group, self._renew)
            version = max(self._position.version, standing.version)
            self._position = replace(self._position, version=version, spreads=standing.spreads)
            yield standing

    def _write(self, upserts: Iterable[Upsert]) -> bool:
        """Returns whether there were any."""
        has_written = False
        for batch in batched(upserts, _ROWS_AT_ONCE, strict=False):
            has_written, version, records = True, self._next_version(), []
            for key, members, origin in batch:
                headers: Headers = [(PUBLISHED_HEADER, self._pipeline.name.encode())]
                if origin is not None:
                    headers.append((PUBLISHED_OF_HEADER, origin))
                value = value_of(members, version)
                partitions = partitions_of(key, self._position.spreads)
                records += [Record(self.topic, value, key, partition, headers=headers) for partition in partitions]
            self._send(records)
        return has_written

    def _next_version(self) -> int:
        """By the clock, so that it also grows past a deleted topic, and past records that were aborted."""
        return max(self._position.version + 1, clock.now_ms())

    def _renew(self) -> None:
        """Show other databases that this one is alive."""
        if clock.monotonic() - self._sent_s > _RENEW_S:
            self._send([])

    def _send(self, records: list[Record], **changes: Any) -> None:
        """Commit records, and the position with these changes."""
        assert self._producer is not None
        position = replace(self._position, version=self._next_version(), **changes)
        try:
            self._producer.send(records, position.stored())
        except RecordRefusedError as error:
            raise SurecountError(f"{self.topic}: {error.why}", "see `surecount topics PIPELINE`") from error
        except EndedError as error:
            self._producer = None
            if error.gave_up:
                raise NoBrokerError(f"{self.topic} cannot be written: {error.why}") from error
            self._was_fenced = True
            raise _TakenOverError from error
        self._position, self._sent_s = position, clock.monotonic()


class _TakenOverError(Exception):
    """Another view has taken the topic over."""


def _upserts(rows: TableRows, changes: Iterable[Change], position: PublishedPosition) -> Iterator[Upsert]:
    layout, origin = rows.layout, rows.origin.stored()
    for change in changes:
        if change.start > position.whole_until:
            key, is_incomplete = layout.key(change.row), change.start < rows.incomplete_before
            if change.counts:
                yield Upsert(key, layout.members(change.row, change.as_of, is_incomplete=is_incomplete), origin)
            else:
                yield Upsert(key, layout.emptied(key, is_incomplete=is_incomplete), origin)


def _crossing_off(standing: StandingKeys, upserts: Iterable[Upsert]) -> Iterator[Upsert]:
    for upsert in upserts:
        standing.discard(upsert.key)
        yield upsert


def _refusal(topic: str, rows: TableRows) -> SurecountError:
    aggregate, key = rows.entry.shape
    return SurecountError(
        f"the job counts {aggregate} by the key {[name for name, _ in key]}, but the pipeline file has another key; "
        f"{topic} keeps the job's totals",
        "use the file that the job runs, or deploy this one",
        exit_code=1,
    )
