"""Find out what earlier runs of ``rejects replay`` have done with a reject. A user who may not ask learns nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from hashlib import sha256

from surecount._util import clock
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.settings import Topic
from surecount.errors import DeniedError
from surecount.fates.rejects.columns import RejectColumns
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.replay_evidence import Evidence
from surecount.fates.rejects.replay_notes import ReplayNotes
from surecount.fates.rejects.targets import LeftOutError, Targets, check_fits
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline
from surecount.model.headers import REPLAYED_HEADER, RETURNED_HEADER, as_sent
from surecount.model.spec import FOREVER

REPLAY_HEADERS = REPLAYED_HEADER, RETURNED_HEADER


def content_of(record: Reject) -> bytes:
    """A digest of key and value. Any producer can set a replay's header, so a copy also has to have this digest."""
    value = b"-" if record.value is None else b"+" + record.value
    return sha256(b"%a%b" % (record.key, value)).digest()[:16]


def replayed_positions(record: Reject) -> list[str]:
    """The positions of the rejects of which a record says that it is their replay, through its own source topic."""
    named = [header for header in record.headers if header[0].endswith(REPLAY_HEADERS)]
    return [(value or b"").decode(errors="replace") for name, value in named if as_sent(name) in REPLAY_HEADERS]


_KILLED_REPLAY_S = 90.0
"""Kafka aborts the transaction of a killed replay after a minute, and looks for such every 10 s."""


class PastReplays:
    """Asks the replay topic, and the committed offsets of these ``partitions`` of the rejects topic."""

    def __init__(self, pipeline: Pipeline, partitions: Sequence[TopicPartition], journal: Journal) -> None:
        self._notes = ReplayNotes(pipeline, journal)
        self._pipeline, self._partitions = pipeline, partitions
        self._sent = Evidence(pipeline, clock.now_ms(), forgotten="send")
        self._may_ask = pipeline.deduplicates
        self._offsets: dict[str, dict[TopicPartition, int]] = {}

    def have_sent(self, rejects: RejectColumns) -> list[bool]:
        """Whether the replay topic has each."""
        try:
            if self._may_ask and self._sent.has_replayed:
                topic = self._pipeline.topics.replay
                each = map(Reject.of, rejects.messages)
                return [reject.recount is None and self._sent.was_replayed(reject, topic) for reject in each]
        except DeniedError:
            self._may_ask = False
        return [False] * len(rejects)

    def have_passed(self, rejects: RejectColumns) -> list[bool]:
        """Whether a replay has sent each, or has left it out for good."""
        partition, reasons, ends = rejects.messages[0].partition() or 0, rejects.texts("reason"), {}
        for reason in sorted({*reasons}):
            ends[reason] = max(self._notes.end_of(reason, partition), self._offset(reason, partition) or 0)
        return [
            offset < ends[reason] and self._can_be_sent(rejects.reject(row))
            for row, (offset, reason) in enumerate(zip(rejects.offsets, reasons, strict=True))
        ]

    def forgotten_until_ms(self) -> int:
        """Kafka may have forgotten the offset of a replay of the rejects that were written by then."""
        with suppress(DeniedError):
            return self._sent.forgotten_until_ms
        return FOREVER

    def has_offset(self, reject: Reject) -> bool:
        """Whether Kafka knows how far replays have come with its reason and partition."""
        return self._offset(reject.reason, reject.partition) is not None

    def _offset(self, reason: str, partition: int) -> int | None:
        if reason not in self._offsets:
            self._offsets[reason] = {}
            group = self._pipeline.group_id(f"replay.{reason}")
            with suppress(DeniedError):
                self._offsets[reason] = consumer_groups.committed_when_decided(
                    self._pipeline.kafka, group, self._partitions, _KILLED_REPLAY_S
                )
        return self._offsets[reason].get((self._pipeline.topics.rejects, partition))

    def _can_be_sent(self, reject: Reject) -> bool:
        """The offset of a reason also moves past the rejects that no replay can send, such as those without value."""
        try:
            targets, partitions, described = self._targets
            record = targets.record(reject, partitions)
            if record.topic in described:
                check_fits(record, described[record.topic])
        except LeftOutError:
            return False
        return True

    @cached_property
    def _targets(self) -> tuple[Targets, Counter[str], dict[str, Topic]]:
        targets = Targets(resolved(self._pipeline))
        partitions = Counter(targets.topics)  # it does not matter to which partition a record would go
        with suppress(DeniedError):
            return targets, partitions, dict(topics.describe(Admin(self._pipeline.kafka), targets.topics).topics)
        return targets, partitions, {}
