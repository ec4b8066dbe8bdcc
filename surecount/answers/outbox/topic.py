"""The compacted topic of a pipeline's outboxes. It is the only record of what readers were told.

Its first partition has the state of each reader. Its second has the items, by reader, key and window. A reader gets a
new batch only when it has acknowledged the last one, so compaction never removes an item that is still needed.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress

from confluent_kafka import Message

from surecount._util.waiting import wait_until
from surecount.answers.outbox.state import ReaderState
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.positioned_producer import (
    EndedError,
    OffsetAndMetadata,
    PositionedProducer,
    RecordRefusedError,
)
from surecount.cluster.kafka.reader import where
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.topic_plan import OUTBOXES, UNKNOWN, OnNote, Planned, alter, planned_topic
from surecount.cluster.kafka.topic_rules import published_faults, wanted_published
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import DeniedError, SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline

STATES, ITEMS = 0, 1
"""The partitions."""

_GIVE_UP_MS = 30_000
_OPEN_S = 120.0
"""Kafka has aborted the transaction of a killed reader by then."""
_RECENT = 1_000
"""A reader that runs often finds its state within so many offsets of the end."""


class OutboxTopic:
    """Reads the topic. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline, self.name = pipeline, pipeline.outbox_topic
        self._log = KafkaLog(pipeline.kafka, timeout_s=_OPEN_S)

    def close(self) -> None:
        """Close its clients."""
        self._log.close()

    def exists(self) -> bool:
        """Whether any reader may have begun."""
        return self._pipeline.may_have_outboxes and bool(topics.existing(self._pipeline.kafka, [self.name]))

    def id(self) -> str:
        """Kafka's id of the topic. Empty if the brokers have none."""
        return self._log.ids([self.name]).get(self.name, "")

    def decided(self, partition: int) -> tuple[int, int]:
        """The offsets of a partition, once the transactions that are open now have ended. They hide later records."""
        at = (self.name, partition)
        end = self._log.ends([at])[at]
        wait_until(lambda: self._log.stable([at])[at] >= end, _OPEN_S, f"the open transactions in {self.name} to end")
        return self._log.begins([at])[at], end

    def offset_at(self, ms: int) -> int | None:
        """The offset of the first item that was written at a time or later."""
        return self._log.at_time([(self.name, ITEMS)], ms).get((self.name, ITEMS))

    def records(self, partition: int, begin: int, end: int) -> Iterator[Message]:
        """The committed records between two offsets."""
        for run in self._log.read({(self.name, partition): (begin, end)}):
            yield from run.messages

    def states(self, *, waits: bool = True) -> dict[str, ReaderState]:
        """The states of all readers, by name. Unless it ``waits`` for open transactions, some may be outdated."""
        if not self.exists():
            return {}
        at = (self.name, STATES)
        return self._states(*(self.decided(STATES) if waits else self._log.bounds([at])[at]))

    def state(self, name: str) -> ReaderState | None:
        """The state of one reader. The topic has to exist."""
        begin, end = self.decided(STATES)
        recent = max(begin, end - _RECENT)
        return self._states(recent, end).get(name) or self._states(begin, recent).get(name)

    def _states(self, begin: int, end: int) -> dict[str, ReaderState]:
        newest = {message.key(): message for message in self.records(STATES, begin, end)}
        states = [ReaderState.of(last.value() or b"", f"the record {where(last)}") for last in newest.values()]
        return {state.name: state for state in sorted(states, key=lambda state: state.name)}


class OutboxWriter:
    """Writes for one reader, and fences its other processes. It creates the topic. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline, name: str) -> None:
        self._topic, self._name = pipeline.outbox_topic, name
        self._producer = PositionedProducer(
            pipeline.kafka,
            [_ensure(pipeline).topic],
            pipeline.outbox_id + name,
            who="another process of this reader",
            give_up_ms=_GIVE_UP_MS,
            stopped=lambda: False,
        )
        self._producer.start()

    def send(self, state: ReaderState | None, items: Sequence[tuple[bytes, bytes]] = ()) -> None:
        """Commit a state together with the keys and values of some items."""
        records = [Record(self._topic, value, key, ITEMS) for key, value in items]
        if state is not None:
            records.append(Record(self._topic, state.stored(), self._name.encode(), STATES))
        try:
            # The position only tells the producer whether a commit without an answer was made.
            self._producer.send(records, OffsetAndMetadata(0, uuid.uuid4().hex))
        except RecordRefusedError as error:
            raise SurecountError(f"{self._topic}: {error.why}", "see `surecount topics PIPELINE`") from error
        except EndedError as error:
            if error.gave_up:
                raise NoBrokerError(f"{self._topic} cannot be written: {error.why}") from error
            raise SurecountError(
                f"the outbox {self._name}: {error.why}", "run only one process of a reader at a time", exit_code=1
            ) from error


def read_states(pipeline: Pipeline, *, waits: bool = True) -> list[ReaderState]:
    """The states of all readers, in the order of their names. Raises SurecountError."""
    with closing(OutboxTopic(pipeline)) as topic:
        return [*topic.states(waits=waits).values()]


def plan(pipeline: Pipeline, *, ask: bool = True) -> list[Planned]:
    """The topic, for ``surecount topics``. It is ``unknown`` without ``ask``, or if it is hidden from this user."""
    if not pipeline.may_have_outboxes:
        return []
    with suppress(DeniedError):
        return [_planned(pipeline, ask=ask)]
    return [_planned(pipeline, ask=False)]


def apply(pipeline: Pipeline, on_note: OnNote) -> list[Planned]:
    """Create the topic if it is missing and this user may, correct its settings, and return the plan afterwards."""
    for planned in plan(pipeline):
        try:
            for name in Admin(pipeline.kafka).create([planned.topic]) if planned.state == "missing" else ():
                on_note(f"created {name}")
        except SurecountError as error:
            on_note(f"{error.message}; only outbox needs it")
        alter(planned, on_note)
    return plan(pipeline)


def _planned(pipeline: Pipeline, *, ask: bool = True) -> Planned:
    name, cluster = pipeline.outbox_topic, UNKNOWN
    if ask:
        admin = Admin(pipeline.kafka)
        cluster = topics.with_defaults(admin, topics.describe(admin, [name]))
    faults = published_faults(cluster.topics[name], cluster) if name in cluster.topics else ()
    return planned_topic(pipeline.kafka, OUTBOXES, cluster, wanted_published(pipeline, name, 2, cluster), faults)


def _ensure(pipeline: Pipeline) -> Planned:
    if not pipeline.may_have_outboxes:
        raise SurecountError(
            f"{pipeline.name} uses the topic {pipeline.outbox_topic} for other records, but outboxes are kept there",
            "give that topic another name, or leave it out of source.topic_pattern",
        )
    planned = _planned(pipeline)
    if planned.state == "missing":
        Admin(pipeline.kafka).create([planned.topic])
        topics.offsets(pipeline.kafka, [pipeline.outbox_topic])  # waits until the brokers know it
    for fault in planned.faults:
        if fault.blocks:
            raise SurecountError(fault.message, fault.alter)
    if planned.topic.partitions <= ITEMS:
        raise SurecountError(f"{pipeline.outbox_topic} has only one partition", "give it two, with kafka-topics.sh")
    return planned
