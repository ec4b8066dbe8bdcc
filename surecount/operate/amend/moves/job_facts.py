"""What the job has done with records, beyond what its rules say: it has dropped copies, and may have failed on some."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.engine.decoding.columns import Bools
from surecount.fates.records.topics import Topics
from surecount.fates.rejects.reading import Reject
from surecount.history.dropped import DIFFERING, DUPLICATE, TOO_OLD
from surecount.history.kept import CommittedFates
from surecount.operate.amend.moves.verdicts import Verdicts


class JobOutcome(NamedTuple):
    """For each record, whether the job has ``rejected`` it, or ``dropped`` it as a copy.

    It has counted the ``unexplained`` ones, or filtered them, although its rules reject them today.
    """

    rejected: Bools
    dropped: Bools
    unexplained: Bools


class JobFacts:
    """``rejects`` are the job's. Kafka has all of them for the records with a timestamp after ``rejects_since_ms``.

    ``fates`` is the list of inline deduplication. Behind an ingest job, each valid copy is taken to have counted.
    """

    def __init__(
        self, topics: Topics, rejects: Iterable[Reject], rejects_since_ms: int, fates: CommittedFates | None
    ) -> None:
        self._topics, self._rejects_since_ms, self._fates = topics, rejects_since_ms, fates
        self._rejected = {reject.read_at or reject.stated_origin[1:] for reject in rejects}

    def of(self, at: TopicPartition, messages: Sequence[Message], by_rules: Verdicts) -> JobOutcome:
        """The outcome for consecutive records. Raises SurecountError."""
        offsets, nothing = [*map(offset_of, messages)], np.zeros(len(messages), bool)
        if self._topics.has_ingest and at[0] == self._topics.pipeline.topics.replay:
            return JobOutcome(by_rules.rejected, nothing, nothing)  # a reject with its origin is that of the original
        has_reject = self._have_rejects(at, messages, offsets) if self._rejected else nothing
        unexplained = nothing
        if by_rules.judge.spec.may_wait:
            # A function or a registry may answer differently today, without any change of the code.
            timestamps = np.array([message.timestamp()[1] for message in messages])
            unexplained = by_rules.rejected & ~has_reject & (timestamps > self._rejects_since_ms)
        rejected, dropped = (by_rules.rejected & ~unexplained) | has_reject, nothing
        if self._fates is not None:
            codes = self._fates.of(at, offsets)
            rejected, dropped = rejected | (codes == TOO_OLD), np.isin(codes, (DUPLICATE, DIFFERING))
        return JobOutcome(rejected, dropped, unexplained & ~dropped)

    def _have_rejects(self, at: TopicPartition, messages: Sequence[Message], offsets: list[int]) -> Bools:
        if self._topics.has_ingest:  # its rejects name origins, which are not the positions of a relay's copies
            origins = self._topics.origins_of(messages)
            places = [
                (*source[1:], offset) for source, offset in zip(origins.sources, origins.stated_offsets, strict=True)
            ]
        else:
            places = [(*at, offset) for offset in offsets]
        return np.array([place in self._rejected for place in places], bool)
