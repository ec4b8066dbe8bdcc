"""Find out what earlier runs of ``rejects replay`` have done with a reject. A user who may not ask learns nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from hashlib import sha256

from surecount._util import clock
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.settings import Topic
from surecount.errors import DeniedError
from surecount.fates.rejects.reading import Reject, read
from surecount.fates.rejects.replay_evidence import Evidence
from surecount.fates.rejects.replay_notes import ReplayNotes
from surecount.fates.rejects.targets import LeftOutError, Targets, check_fits
from surecount.history.journal.log import Journal
from surecount.history.log import OnProgress
from surecount.model.config import Pipeline
from surecount.model.headers import REPLAYED_HEADER, RETURNED_HEADER, as_sent


def content_of(record: Reject) -> bytes:
    """A digest of key and value. Any producer can set a replay's header, so a copy also has to have this digest."""
    return sha256(repr((record.key, record.value)).encode()).digest()[:16]


def replayed_positions(record: Reject) -> list[str]:
    """The positions of the rejects of which a record says that it is their replay, through its own source topic."""
    names = (REPLAYED_HEADER, RETURNED_HEADER)
    return [(value or b"").decode(errors="replace") for name, value in record.headers if as_sent(name) in names]


_KILLED_REPLAY_S = 90.0
"""Kafka aborts the transaction of a killed replay after a minute, and looks for such every 10 s."""


class PastReplays:
    """Asks the replay topic, and the committed offsets of these ``partitions`` of the rejects topic."""

    def __init__(self, pipeline: Pipeline, partitions: Sequence[TopicPartition], journal: Journal) -> None:
        self._notes = ReplayNotes(pipeline, journal)
        self._pipeline, self._partitions = pipeline, partitions
        self._sent = Evidence(pipeline, clock.now_ms(), forgotten="send")
        self._maybe_sent = Evidence(pipeline, clock.now_ms(), forgotten="skip")
        self._may_ask = pipeline.deduplicates
        self._offsets: dict[str, dict[TopicPartition, int]] = {}

    def has_sent(self, reject: Reject) -> bool:
        """Whether the replay topic has it."""
        if reject.recount is not None:
            return False
        try:
            return self._may_ask and self._sent.was_replayed(reject, self._pipeline.topics.replay)
        except DeniedError:
            self._may_ask = False
            return False

    def has_passed(self, reject: Reject) -> bool:
        """Whether a replay has sent it, or has left it out for good."""
        is_passed = self._notes.has_passed(reject) or reject.offset < (self._offset(reject) or 0)
        return is_passed and self._can_be_sent(reject)

    def is_forgotten(self, reject: Reject) -> bool:
        """Whether only its source topic can tell if it was replayed."""
        if reject.recount is not None or self.goes_to_replay_topic(reject) or self._offset(reject) is not None:
            return False
        with suppress(DeniedError):
            return self._maybe_sent.was_replayed(reject, reject.header("topic"))
        return True

    def goes_to_replay_topic(self, reject: Reject) -> bool:
        """Whether the job that deduplicates has written a reject."""
        return self._pipeline.deduplicates and reject.header("job") == self._pipeline.reading_job.name

    def copies(self, ranges: Ranges, on_progress: OnProgress) -> Iterator[tuple[str, bytes]]:
        """Yield position and content of the rejects that were replayed into these ranges of source topics."""
        for record in read(self._pipeline.kafka, ranges, on_progress):
            for position in replayed_positions(record):
                yield position, content_of(record)

    def _offset(self, reject: Reject) -> int | None:
        if reject.reason not in self._offsets:
            self._offsets[reject.reason] = {}
            group = self._pipeline.group_id(f"replay.{reject.reason}")
            with suppress(DeniedError):
                self._offsets[reject.reason] = consumer_groups.committed_when_decided(
                    self._pipeline.kafka, group, self._partitions, _KILLED_REPLAY_S
                )
        return self._offsets[reject.reason].get((self._pipeline.topics.rejects, reject.partition))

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
