"""The topic in which ``surecount send`` notes what it has sent, in the same transactions as the records.

Kafka forgets a consumer group's position after a week. This topic is compacted, and keeps one note for each input.
"""

from __future__ import annotations

import json
from contextlib import closing
from dataclasses import dataclass

from confluent_kafka import Message

from surecount._util import clock
from surecount._util.versions import version_of
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import wanted_sent_files
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import SurecountError
from surecount.feed.send.content import Content
from surecount.feed.send.lines import Position
from surecount.feed.send.sources import OnStep
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka, Pipeline
from surecount.model.config.topic_patterns import matches

_VERSION = 1
# Above the longest transaction of `send`: --give-up-after is 10 minutes at most.
_OPEN_S = 700.0
# A note is older than its records by one transaction at most. A broker that stamps them has its own clock.
_MARGIN_MS = 3_600_000


@dataclass(frozen=True)
class SentFile:
    """How far an input was sent with an ID, and when. The topic ids are empty if the brokers have none."""

    id: str
    position: Position
    content: Content
    at_ms: int
    raw_topic_id: str
    own_topic_id: str

    @property
    def key(self) -> tuple[str, str]:
        """What the notes about one input have in common. With ``--again``, an ID may serve several inputs."""
        return self.id, self.content.samples[0]


class SentFiles:
    """The inputs that were sent to a ``raw`` topic. It creates its own topic. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline, kafka: Kafka, raw: Topic) -> None:
        self._kafka, self._raw, self._name = kafka, raw, pipeline.sent_files_topic
        if self._name == raw.name or matches(pipeline.source.topic_pattern, self._name):
            raise SurecountError(
                f"{pipeline.name} reads {self._name} as input, but `surecount send` keeps its notes there",
                "leave it out of source.topics and source.topic_pattern",
            )
        admin = Admin(kafka)
        if self._name not in admin.topics([self._name]):
            admin.create([wanted_sent_files(pipeline, topics.with_defaults(admin, topics.describe(admin, [])))])
        ids = admin.ids([raw.name, self._name])
        self._raw_id, self._own_id = ids.get(raw.name, ""), ids.get(self._name, "")
        # The role `producer` has rights on the groups of `send` only.
        self._log = KafkaLog(kafka, settings={"group.id": pipeline.group_id("send.")})
        self._partition = (self._name, 0)
        self._next_offset = 0
        self._files: dict[tuple[str, str], SentFile] = {}

    @property
    def all(self) -> list[SentFile]:
        """The last note about each input, as far as they are read, the newest first."""
        return [*reversed(self._files.values())]

    def read(self) -> list[SentFile]:
        """Read the notes up to the first open transaction, and return those that were not read before."""
        before = {*self._files.values()}
        with closing(self._log):
            begin, end = self._log.bounds([self._partition])[self._partition]
            for run in self._log.read({self._partition: (max(begin, self._next_offset), end)}):
                for message in run.messages:
                    self._add(message)
        self._next_offset = end
        return [file for file in self.all if file not in before]

    def wait_for_others(self, on_step: OnStep) -> None:
        """Wait until the transactions that are open now have ended. They hide all later notes."""
        end = self._log.ends([self._partition])[self._partition]

        def have_ended() -> bool:
            return self._log.stable([self._partition])[self._partition] >= end

        for _ in range(10):  # as long as a running `send` takes to commit
            if have_ended():
                return
            clock.sleep(0.2)
        on_step("waiting until Kafka ends the transaction of another send, which may have been killed")
        wait_until(have_ended, _OPEN_S, f"the open transactions in {self._name} to end")

    def is_kept(self, file: SentFile) -> bool:
        """Whether the raw topic may still have records of an input: it has one that is as old."""
        partitions = [(self._raw.name, number) for number in range(self._raw.partitions)]
        begins, ends = self._log.begins(partitions), self._log.ends(partitions)
        if file.raw_topic_id == self._raw_id and not any(begins.values()):
            return any(ends.values())
        # On a mirror, both topics have new ids.
        is_replaced = file.raw_topic_id != self._raw_id and file.own_topic_id == self._own_id
        younger = self._log.at_time(partitions, file.at_ms + (0 if is_replaced else _MARGIN_MS))
        return any(begins[partition] < younger.get(partition, ends[partition]) for partition in partitions)

    def notes(self, run_id: str, position: Position) -> list[Record]:
        """The records that note a position: none at the start, or if an earlier release has begun the input."""
        if position.content is None or not position.content.records:
            return []
        key = json.dumps([self._raw.name, run_id, position.content.samples[0]])
        note = {
            "version": _VERSION,
            "topic": self._raw.name,
            "id": run_id,
            "byte": position.byte,
            "position": position.metadata,
            "at_ms": clock.now_ms(),
            "raw_topic_id": self._raw_id,
            "own_topic_id": self._own_id,
        }
        return [Record(self._name, json.dumps(note).encode(), key.encode(), partition=0)]

    def _add(self, message: Message) -> None:
        where = f"the record at offset {message.offset()} of {self._name}"
        try:
            note = json.loads(message.value() or b"")
            version_of(note, _VERSION, where)
            if note["topic"] != self._raw.name:
                return
            position = Position.parse(note["byte"], note["position"])
            if position.content is None or not position.content.records:
                raise ValueError("it names no records")
            ids = note["raw_topic_id"], note["own_topic_id"]
            file = SentFile(note["id"], position, position.content, int(note["at_ms"]), *ids)
        except (ValueError, TypeError, KeyError) as error:
            raise SurecountError(
                f"{where} was not written by `surecount send`", "only `surecount send` may write to this topic"
            ) from error
        self._files.pop(file.key, None)  # so that the newest is last
        self._files[file.key] = file
