"""Remember replays into the raw topics in the journal, since Kafka forgets a group's offsets after some days.

A pipeline with ids needs none of this: it has its own topic for replays, and drops a second copy.
"""

from __future__ import annotations

from collections.abc import Mapping

from surecount.cluster.kafka import topics
from surecount.fates.rejects.reading import Reject
from surecount.history.journal.entries import Cut, Replay
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline

Ends = Mapping[str, Mapping[int, int]]
"""By reason and partition of the rejects topic, the first offset that no replay has passed."""


class ReplayNotes:
    """The entries about the present rejects topic. Raises SurecountError."""

    def __init__(self, pipeline: Pipeline, journal: Journal) -> None:
        self._pipeline = pipeline
        self._ends: dict[tuple[str, int], int] = {}
        entries = [entry for entry in journal.of_rejects if isinstance(entry, Replay)]
        topic_ids = self._topic_ids() if entries else {}
        for entry in entries:
            for reason, ends in entry.ends.items() if entry.cut.topic_ids == topic_ids else ():
                self._ends |= {(reason, partition): end for partition, end in ends}

    def has_passed(self, reject: Reject) -> bool:
        """Whether a replay that has run to its end has sent a reject, or has left it out for good."""
        return reject.offset < self.end_of(reject.reason, reject.partition)

    def end_of(self, reason: str, partition: int) -> int:
        """The first offset that no such replay has passed."""
        return self._ends.get((reason, partition), 0)

    def next_entry(self, journal: Journal, counts: Mapping[str, int], ends: Ends) -> Replay:
        """The entry of a replay that has sent so many rejects of each reason."""
        return Replay(
            **journal.next_head(),
            cut=Cut(inputs={}, outputs={}, closed_until=0, topic_ids=self._topic_ids()),
            note="sent to the raw topics again",
            counts=dict(sorted(counts.items())),
            begin=0,
            end=0,
            ends={reason: tuple(sorted(of_reason.items())) for reason, of_reason in sorted(ends.items())},
        )

    def _topic_ids(self) -> dict[str, str]:
        return dict(topics.ids_of(self._pipeline.kafka, [self._pipeline.topics.rejects]))
