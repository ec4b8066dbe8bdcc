"""Find out of which events a job with inline deduplication has counted a record."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.fates.rejects.event_ids import stated_ms
from surecount.fates.rejects.event_windows import EventWindows
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import committed_ranges
from surecount.history import run_code
from surecount.history.dropped import KEPT, UNKNOWN, UNREAD
from surecount.history.kept import CommittedFates
from surecount.history.log import KafkaLog
from surecount.history.versions import NO_PAST, ConfigVersion, ConfigVersions, History
from surecount.model.config import Pipeline


class CountedCopies:
    """Judges records of the job's input: by the list of dropped records, and by the rules that the job had then.

    It waits up to ``wait_s`` for the job to commit a record. ``gaps`` says what could not be found out now. A record
    counts if the list has lost it, and the topic of rejects would still have its reject.
    """

    def __init__(
        self, pipeline: Pipeline, history: History, log: KafkaLog, inputs: Iterable[TopicPartition], wait_s: float
    ) -> None:
        self._pipeline, self._wait_s = pipeline, wait_s
        self._fates = CommittedFates(log, pipeline, log.committed(pipeline.aggregate_job.group_id, inputs))
        versions = history.get("aggregate", NO_PAST).versions or [ConfigVersion(pipeline, is_recorded=False)]
        self._versions, self._is_recorded = ConfigVersions(versions), versions[0].is_recorded
        self._windows = cache(
            lambda number: EventWindows(versions[number].pipeline, run_code.spec_of(versions[number]))
        )
        self._has_all_rejects = not any(low for low, _ in committed_ranges(pipeline).values())
        self.gaps: set[str] = set()

    def among(self, run: Run) -> Iterator[tuple[int, bool]]:
        """Yield the offsets of the records that may count, and whether that is sure. None of them may have a reject."""
        pipeline, at = self._pipeline, run.topic_partition
        is_replayed = at[0] == pipeline.topics.replay  # a replay takes these as sent, read or not
        if not is_replayed:
            self._wait(at, offset_of(run.messages[-1]))
        for number, (_, messages) in self._versions.split(run):
            records, offsets = [as_rejected(pipeline, one) for one in messages], [*map(offset_of, messages)]
            windows = self._windows(number).of(records, [*map(stated_ms, records)])
            for offset, fate, counts_in in zip(offsets, self._fates.of(at, offsets), windows, strict=True):
                if fate == KEPT and counts_in:
                    yield offset, True
                elif fate == KEPT and not self._is_recorded:
                    self.gaps.add("no run ledger tells whether earlier rules have counted a copy that these refuse")
                elif fate == UNKNOWN and counts_in and self._has_all_rejects:  # it counts, or another copy does
                    yield offset, True
                elif fate == UNKNOWN and counts_in:
                    yield offset, False
                elif fate == UNREAD and counts_in and not is_replayed:
                    self.gaps.add(f"{pipeline.aggregate_job.name} has not read all their copies in {at[0]} yet")

    def _wait(self, at: TopicPartition, offset: int) -> None:
        def is_read() -> bool:
            if self._fates.of(at, [offset])[0] != UNREAD:
                return True
            self._fates.list.refresh()
            return False

        try:
            wait_until(is_read, self._wait_s, "a checkpoint")
        except WaitTimeoutError:
            self._wait_s = 0
