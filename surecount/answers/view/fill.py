"""Read results and corrections from Kafka, and write them to a database, again and again.

A :class:`Session` begins with what the database says, and ends at the first problem. The next one does the same. So
there is one way to go on after a restart, a lost connection, a COMMIT without an answer, and a faster view.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import partial
from typing import Self

from confluent_kafka import KafkaError, Message
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount._util.garbage import give_back_memory, rare_garbage_collection
from surecount._util.waiting import WaitTimeoutError
from surecount.answers.view.batch import Batch
from surecount.answers.view.committed_ends import CommittedEnds
from surecount.answers.view.database import Database, RefusedDataError, UnavailableError
from surecount.answers.view.entries import shape_of
from surecount.answers.view.fetching import Run, end_of_partition, halves, runs_of
from surecount.answers.view.layout import FIRST, Generation
from surecount.answers.view.looking import Looks
from surecount.answers.view.positions import Position, Positions
from surecount.answers.view.publishing.duty import Duty, Publishing
from surecount.answers.view.records import BEFORE_START, DELETED, Missing, Shape, Wanted, format_ms
from surecount.answers.view.running_reader import RunningReader
from surecount.answers.view.store import FencedError, Store
from surecount.answers.view.waiting_results import WaitingResults
from surecount.cluster.breaker import Breaker
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin, MissingError
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.fetch_wait import SETTING, FetchWait, NoAnswerError, Stall
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.ranges import Ranges, may_pass
from surecount.cluster.kafka.reader import offset_of, open_consumer, partition_of
from surecount.cluster.kafka.refusals import LoginError, NoBrokerError, check_allowed
from surecount.cluster.kafka.renewal import Renewal
from surecount.cluster.kafka.rights import Right
from surecount.errors import SurecountError
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence.input import cut_start
from surecount.history.journal.generations import check_current
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.history.log import KafkaLog
from surecount.history.outputs.measures import parts_of
from surecount.history.outputs.values import ms_of
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD

_BATCH_RECORDS = 100_000
"""With many keys, each commit writes most pages of the index again."""
_AT_ONCE = 1_000
_BATCH_BYTES = 32 << 20
_BATCH_S = 0.5
_BATCH_ADJUSTMENTS = 10_000
"""Other views wait while adjustments are applied."""
_EXPIRE_EVERY_S = 60.0
_KAFKA_RETRY_S = 1.0
_LOGIN_RETRY_S = 5.0
_TIDY_EVERY_S = 300.0
# By default, the client finds new partitions after 5 minutes.
_CONSUMER = {"session.timeout.ms": 6_000, "topic.metadata.refresh.interval.ms": 10_000}
_FETCH_WAIT_MS = 500
_OUT_OF_RANGE = (KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._AUTO_OFFSET_RESET, KafkaError._NO_OFFSET)


def shapes(pipeline: Pipeline) -> dict[Shape, list[Wanted]]:
    """The shapes of the results of a pipeline's aggregates, also with null keys, and what needs a column."""
    return {
        shape_of(one, with_nulls=with_nulls): [*(field.name for field in one.sums), *parts_of(one)]
        for one in pipeline.spec().aggregates
        for with_nulls in (False, True)
    }


class Session:
    """One connection to a database, and one membership in the group that fills it. Close it at the end.

    ``positions`` are those of the session's partitions, as in the database. ``missing`` are the offsets that the
    database lacks, as of when the session got its partitions or last left a record out. ``duty``: when it publishes.

    Raises UnavailableError, FencedError, or SurecountError from Kafka; then begin another one.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        database: Database,
        *,
        is_spare: bool = False,
        is_doubted: bool = False,
        duty: Duty = "none",
    ) -> None:
        self._pipeline = pipeline
        self._topics = list(pipeline.topics.all)
        self.renewal = Renewal(pipeline.kafka)
        self._admin = Admin(pipeline.kafka)
        known = self._admin.topics(self._topics)
        if absent := [name for name in self._topics if name not in known]:
            raise MissingError(f"{' and '.join(absent)} do not exist; `surecount deploy` creates them")
        self._ids = self._admin.ids(self._topics)
        self.positions: dict[TopicPartition, Position] = {}
        self.missing: list[Missing] = []
        self._assigned: list[TopicPartition] | None = None
        self._committed: tuple[int | None, dict[TopicPartition, int]] = (0, {})
        self._ends = CommittedEnds(self._admin, pipeline.checkpoint.interval)
        self.waiting = WaitingResults(pipeline, is_doubted=is_doubted)
        self._closed: dict[TopicPartition, str] = {}
        """The latest end of a window in each partition. Positions have an earlier one while results wait."""
        self._has_begun = False
        """Running totals wait for this: the store has to know which results Kafka has deleted."""
        self._looks = Looks()
        self._expired_s = float("-inf")
        self._generation = _generation_of(pipeline)
        self._has_seen_outputs = False
        self.store = Store(
            database, pipeline.name, shapes(pipeline), is_spare=is_spare, sets_kept_ms=pipeline.spec().sets_kept_ms,
            read_results=partial(_read_results, pipeline), generation=self._generation,
        )  # fmt: skip
        self._group = f"{pipeline.name}.view.{self.store.id}"
        self._running: RunningReader | None = None
        with ExitStack() as opened:
            opened.callback(self._admin.close)
            opened.callback(self.store.close)
            self._publishing = Publishing(pipeline, database, self.store, duty)
            opened.callback(self._publishing.close)
            self._check_same_topics(database)
            self.store.note_types(pipeline.spec().aggregates)
            self._began_ms = self.store.clock_ms()
            if names := [aggregate.name for aggregate in pipeline.aggregate if aggregate.running]:
                self.store.keep_running(shape for shape in shapes(pipeline) if shape.aggregate in names)
                self._running = RunningReader(pipeline, self.store, self._admin, self._group)
                opened.callback(self._running.close)
            self._wait = FetchWait(_FETCH_WAIT_MS)
            self._stall = Stall(self._wait)
            self._consumer = self._subscribed()
            self._opened = opened.pop_all()

    def _subscribed(self) -> Consumer:
        settings = {"group.id": self._group, SETTING: self._wait.ms, **_CONSUMER}
        consumer = open_consumer(self._pipeline.kafka, error_cb=lambda _: None, **settings)
        consumer.subscribe(self._topics, on_assign=self._on_assign, on_revoke=self._on_revoke)
        return consumer

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._consumer.close()
        self._opened.close()

    @property
    def is_complete(self) -> bool:
        """Whether this view and others have written all that was readable when the session began."""
        return not self.store.is_aside and self._has_all() and self._publishing.is_done

    def _has_all(self) -> bool:
        return self._complete_ms() >= self._began_ms

    def _complete_ms(self) -> int:
        """The database has all that was committed by this time, by its own clock."""
        times = [one.complete_ms or 0 for (topic, _), one in self.store.positions().items() if topic in self._topics]
        complete_ms = min(times, default=0)
        return complete_ms if self._running is None else min(complete_ms, self._running.complete_ms)

    def step(self) -> bool:
        """Wait for records for up to half a second, and write them. Returns whether anything was written."""
        runs = self._read()
        if self._assigned is not None:
            # These records may be of the time before. They are read again, from the positions in the database.
            assigned, self._assigned = self._assigned, None
            self._begin(assigned)
            self._publishing.assign(has_first_partition=(self._pipeline.topics.results, 0) in assigned)
            self._has_begun = True
            self._looks.heard()
            return False
        # Only when the last ends are reached. A view that stays a little behind would never reach the newest ones.
        has_reached = all(self.positions[one].next_offset >= end for one, end in self._committed[1].items())
        if runs:
            self._looks.heard()
            self._check_cut_start(runs)
        if has_reached and self._looks.take_turn():
            self._look()
        with rare_garbage_collection():
            is_written = self._write(runs)
            if self._running and self._has_begun:
                self._running.step()
        if self._publishing.is_on_duty and (complete_ms := self._complete_ms()) >= self._began_ms:
            self._publishing.step(complete_ms, self._closed_until_all())
        self._expire()
        self._check_stall()
        if self.store.is_aside and self._has_all():
            self.store.switch()
            raise FencedError(f"the tables of generation {self._pipeline.generation} answer from now on")
        return is_written

    def _check_stall(self) -> None:
        """Give fetches more time if they bring nothing below the ends. Raises NoAnswerError if that does not help."""
        unread = {at: (self.positions[at].next_offset, end) for at, end in self._committed[1].items()}
        if self._stall.needs_longer_wait(self._consumer, unread):
            outdated, self._consumer = self._consumer, self._subscribed()
            outdated.close()
            self._assigned = []

    def _check_cut_start(self, runs: Sequence[Run]) -> None:
        """A view may begin before the first run. That run notes what it lacks before it writes any output."""
        if self._has_seen_outputs or not any(run.records for run in runs):
            return
        self._has_seen_outputs = True
        if self._generation == FIRST and cut_start.noted(self._pipeline) is not None:
            raise FencedError("the first run lacks raw records that Kafka had deleted")

    def _check_same_topics(self, database: Database) -> None:
        """Raise SurecountError if the tables have the outputs of other topics. They would count twice."""
        if others := sorted({topic for topic, _ in self.store.positions()} - {*self._topics}):
            raise SurecountError(
                f"{database} has the records of {', '.join(others)}, and other topics would be added to them",
                f"change the topics back; if state is lost, {REBUILD}",
                exit_code=1,
            )

    def _on_assign(self, consumer: Consumer, partitions: Sequence[ClientPartition]) -> None:
        consumer.assign([])  # without this, the client would choose offsets itself
        self._assigned = [(one.topic, one.partition) for one in partitions]

    def _on_revoke(self, _consumer: Consumer, _partitions: Sequence[ClientPartition]) -> None:
        self._assigned = []

    def _begin(self, assigned: Sequence[TopicPartition]) -> None:
        """Read the partitions from the positions in the database."""
        self.positions, self._committed, gaps = {}, (0, {}), Batch()
        # In this order: another view may still write, and no position may be newer than the end of its partition.
        known = self.store.positions() if assigned else {}
        kept = topics.offsets(self._pipeline.kafka, self._topics) if assigned else {}
        starts: dict[TopicPartition, Position] = {}
        # Partitions of other views get a first position, too. Answers would look complete without it.
        for topic_partition in {*assigned, *(kept.keys() - known.keys())}:
            position = known.get(topic_partition)
            low, high = kept[topic_partition]
            self._check_topic(topic_partition, position, high)
            begin = position.next_offset if position else 0
            if begin < low:
                reason = DELETED if position else BEFORE_START
                gaps.missing.append(Missing(*topic_partition, begin, low - 1, reason))
            topic_id = self._ids.get(topic_partition[0])
            starts[topic_partition] = replace(position or Position(0), next_offset=max(begin, low), topic_id=topic_id)
        changed = {one: position for one, position in starts.items() if position != known.get(one)}
        if changed:
            gaps.missing = _with_times(self._pipeline, gaps.missing, kept)
            self.store.write(gaps, known, changed)
        self.positions = {one: starts[one] for one in assigned}
        self.missing = self.store.missing() if assigned else []
        self._consumer.assign([ClientPartition(*one, starts[one].next_offset) for one in assigned])

    def _check_topic(self, topic_partition: TopicPartition, position: Position | None, high: int) -> None:
        """Raise SurecountError if the topic is not the one that was read before."""
        if position is not None and not position.is_in(self._ids.get(topic_partition[0]), high):
            raise SurecountError(
                f"{named(topic_partition)} was deleted and recreated, or has lost records, since the view read it: "
                f"the view is at offset {position.next_offset}, and the topic ends at {high}",
                "`surecount view PIPELINE --rebuild --accept records_gone` begins again with what the topics have; "
                f"if they lack outputs, {REBUILD}",
            )

    def _read(self) -> list[Run]:
        runs: list[Run] = []
        records, size, until = 0, 0, clock.monotonic() + _BATCH_S
        while self._assigned is None and records < _BATCH_RECORDS and size < _BATCH_BYTES:
            left = max(until - clock.monotonic(), 0)
            is_silent = self._looks.is_silent and (self._running is None or self._running.is_silent)
            messages = self._consumer.consume(_AT_ONCE, left if is_silent else min(left, 0.1))
            for run in self._runs_of(messages):
                # A batch may have records of partitions that were taken away meanwhile.
                if (position := self.positions.get(run.at)) is None:
                    continue
                unread = run.since(position.next_offset)
                if unread.records or (not run.records and run.end >= position.next_offset):
                    runs.append(unread)
                    records += max(len(unread.records), 1)
                    size += unread.size
            # A backlog fills the batch, also on a slow machine. Running totals must not wait for a full one.
            if len(messages) < _AT_ONCE and (self._running or not left):
                break
        return runs

    def _runs_of(self, messages: Sequence[Message]) -> Iterator[Run]:
        for item in runs_of(messages, self._pipeline.topics.rejects):
            if isinstance(item, Run):
                yield item
            elif (error := item.error()) is not None and error.code() != KafkaError._PARTITION_EOF:
                self._on_error(item, error)
            else:
                yield end_of_partition((str(item.topic()), partition_of(item)), item)

    def _on_error(self, message: Message, error: KafkaError) -> None:
        if error.code() in _OUT_OF_RANGE:
            self._assigned = list(self.positions)  # begins again after the deleted records, and notes them
        elif error.code() == KafkaError._MAX_POLL_EXCEEDED:
            raise FencedError("the view was paused for too long, and has lost its partitions")
        elif not may_pass(error):
            rights = (Right("topic", str(message.topic()), ("Read",)), Right("group", self._group, ("Read",)))
            check_allowed(self._pipeline.kafka, error, "results cannot be read", rights)
            raise SurecountError(f"results cannot be read: {error.str()}")

    def _look(self) -> None:
        """Note where the topics end at present, by the database's clock."""
        now_ms = self.store.clock_ms()
        at_ms, ends = self._ends.look(self.positions, now_ms)
        self._committed = None if self.waiting.look(is_overdue=at_ms < now_ms) else at_ms, ends

    def _write(self, runs: Sequence[Run]) -> bool:
        """Write records in one transaction. If the database refuses one for its content, it is noted as missing.

        Returns whether anything was written.
        """
        batch = Batch()
        for number, run in enumerate(runs):
            if batch.adjustments >= _BATCH_ADJUSTMENTS:
                return self._write_batch(batch, runs[:number]) | self._write(runs[number:])
            run.add_to(batch, self._pipeline.topics.rejects)
        return self._write_batch(batch, runs)

    def _write_batch(self, batch: Batch, runs: Sequence[Run]) -> bool:
        try:
            return self._commit(batch)
        except RefusedDataError as error:
            if not any(run.records for run in runs):
                raise
            if not (parts := halves(runs)):
                [run] = runs
                refused = Missing(*run.at, run.offsets[0], run.offsets[0], error.message)
                return self._commit(Batch(ends=batch.ends, missing=[refused]))
        return self._write(parts[0]) | self._write(parts[1])

    def _commit(self, batch: Batch) -> bool:
        at_ms, committed = self._committed
        now: dict[TopicPartition, Position] = {}
        for topic_partition, position in self.positions.items():
            next_offset = max(position.next_offset, batch.ends.get(topic_partition, 0))
            is_complete = topic_partition in committed and next_offset >= committed[topic_partition]
            closed_until = self._closed_until(topic_partition, batch)
            changed = replace(
                position, next_offset=next_offset, closed_until=closed_until or None,
                complete_ms=at_ms if is_complete and at_ms is not None else position.complete_ms,
            )  # fmt: skip
            if changed != position:
                now[topic_partition] = changed
        if now:
            self.store.write(batch, self.positions, now)
            self.positions |= now
            if batch.missing:
                self.missing = self.store.missing()
        return bool(now)

    def _closed_until(self, partition: TopicPartition, batch: Batch) -> str:
        """Up to when a partition shows that windows are closed. One that may lack results does not count as closed."""
        known = self.positions[partition].closed_until or ""
        closed = max(known, self._closed.get(partition, ""), batch.closed.get(partition, ""))
        if self.waiting.first_end is None:
            self._closed.pop(partition, None)
            return closed
        self._closed[partition] = closed
        return min(closed, format_ms(self.waiting.first_end - 1))

    def _closed_until_all(self) -> str:
        """The latest end of a closed window in the session's partitions."""
        return max((one.closed_until or "" for one in self.positions.values()), default="")

    def _expire(self) -> None:
        """Delete old windows, once a minute, or at once if there are more."""
        usual_ms = self._pipeline.view.keep
        keep_ms = {shape.aggregate: usual_ms for shape in self.store.entries if usual_ms}
        keep_ms |= {aggregate.name: aggregate.keep for aggregate in self._pipeline.aggregate if aggregate.keep}
        closed = self._publishing.published_until if self._publishing.has_topics else self._closed_until_all()
        if not keep_ms or not closed or clock.monotonic() - self._expired_s < _EXPIRE_EVERY_S:
            return
        # A drained job closes windows that end in the future.
        newest_ms = min(ms_of(closed), self.store.clock_ms())
        if not self.store.expire({name: format_ms(newest_ms - ms) for name, ms in keep_ms.items()}):
            self._expired_s = clock.monotonic()


def _with_times(pipeline: Pipeline, gaps: Sequence[Missing], kept: Ranges) -> list[Missing]:
    """Add which windows deleted results and corrections may concern. Later, Kafka could no longer tell."""
    if not (lost := {(gap.topic, gap.partition) for gap in gaps if gap.topic != pipeline.topics.rejects}):
        return [*gaps]
    journal = Journal(is_hidden=True)
    with suppress(DamagedError):
        journal = read_journal(pipeline, if_allowed=True)
    with closing(KafkaLog(pipeline.kafka)) as log:
        deleted = deleted_from(pipeline, log, {at: kept[at] for at in lost}, journal)
    voided = deleted.until if journal.is_hidden else max(deleted.voided, default=None)
    timed = partial(replace, ended_by=deleted.until, started_by=voided)
    return [gap if gap.topic == pipeline.topics.rejects else timed(gap) for gap in gaps]


def _generation_of(pipeline: Pipeline) -> Generation:
    """Raises OtherGenerationError before the switch: the generation is not proven yet."""
    if pipeline.generation == 1:
        cut = cut_start.noted(pipeline)
        return FIRST if cut is None else Generation(1, cut.until)
    journal = read_journal(pipeline)
    check_current(pipeline, journal)
    assert journal.switch is not None
    return Generation(pipeline.generation, journal.switch.lacks_until)


def _read_results(
    pipeline: Pipeline, offsets: Sequence[int], positions: Positions
) -> Iterator[tuple[int, int, bytes | None]]:
    """Read the results that Kafka still has, from an offset of each partition up to a view's positions."""
    ranges = {}
    for at, (low, _) in topics.offsets(pipeline.kafka, [pipeline.topics.results]).items():
        begin = max(low, offsets[at[1]] if at[1] < len(offsets) else 0)
        if at in positions:
            ranges[at] = begin, positions[at].next_offset
    for message in KafkaLog(pipeline.kafka).messages(ranges):
        yield partition_of(message), offset_of(message), message.value()


def fill(
    pipeline: Pipeline,
    database: Database,
    breaker: Breaker,
    ended: threading.Event,
    tell: Callable[[str], None],
    wrote: Callable[[Positions], None] = lambda _: None,
    lacks: Callable[[Sequence[Missing]], None] = lambda _: None,
) -> None:
    """Fill a database until ``ended``. ``tell`` gets a line for each problem that passes by itself.

    After each commit, ``wrote`` gets the positions, and ``lacks`` the missing offsets. Raises SurecountError for a
    problem that does not pass.
    """
    reported: set[type] = set()
    has_logged_in = False
    tidied_s = clock.monotonic()

    def tell_once(error: SurecountError, then: str) -> None:
        """Tell of a kind of problem once, until the database is written again."""
        if type(error) not in reported:
            reported.add(type(error))
            tell(f"{error.message}; {then}")

    while not clock.wait(ended, breaker.wait_s()):
        if breaker.wait_s():
            continue
        try:
            with Session(pipeline, database, duty="follow") as session:
                has_logged_in = True
                while not (ended.is_set() or session.renewal.is_due()):
                    if session.step():
                        reported.clear()
                        lacks(session.missing)
                        breaker.succeeded()
                        wrote(session.positions)
                    if clock.monotonic() - tidied_s > _TIDY_EVERY_S:
                        give_back_memory()
                        tidied_s = clock.monotonic()
        except UnavailableError as error:
            breaker.failed(error.message)
        except FencedError as error:
            tell_once(error, "reading the positions again")
        except (NoBrokerError, NoAnswerError, MissingError, WaitTimeoutError) as error:
            tell_once(error, "trying again")
            clock.wait(ended, _KAFKA_RETRY_S)
        except LoginError as error:
            if not has_logged_in:
                raise
            tell_once(error, "trying again")
            clock.wait(ended, _LOGIN_RETRY_S)


def fill_once(pipeline: Pipeline, database: Database, *, is_doubted: bool = False) -> list[Missing]:
    """Fill a database up to the present results. Other views may do a part of the work. Returns what it lacks.

    If the job's output ``is_doubted``, no window with uncommitted results counts as closed.
    """
    while True:
        with suppress(FencedError), Session(pipeline, database, is_doubted=is_doubted, duty="once") as session:
            while not session.is_complete:
                session.step()
                session.waiting.check()
            return session.store.missing()
