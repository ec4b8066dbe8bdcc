"""All that the proof of a journal asks Kafka."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import TYPE_CHECKING

from surecount._util.waiting import wait_until
from surecount.audit.dedup.listed import Listed
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.topics import ids_of
from surecount.history.cuts.consistent_cut import bounds_of
from surecount.history.journal.entries import Stored
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_statement
from surecount.history.journal.reading import end_of_journal, read_journal
from surecount.history.log import KafkaLog, OnProgress, Reader
from surecount.history.scope import Scope

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_BATCH = 5_000


class Log:
    """The topics of a pipeline on its own cluster. Tests have a subclass. ``on_batch`` is called while it reads."""

    def __init__(self, pipeline: Pipeline, timeout_s: float, on_progress: OnProgress | None = None) -> None:
        self._pipeline, self._timeout_s = pipeline, timeout_s
        self._on_progress = on_progress or (lambda _done, _total: None)
        self.on_batch: Callable[[], object] = lambda: None

    def listed(self) -> Listed:
        """The list of a job that deduplicates inline."""
        return Listed(self._pipeline, self._timeout_s)

    def journal(self, *, waits: bool = False) -> Journal:
        """The journal. It ``waits`` for an entry that is being committed. Raises DamagedError."""
        journal = read_journal(self._pipeline, if_allowed=True)
        if waits and not journal.is_hidden and self.ids([self._pipeline.journal_topics.journal]):
            return read_journal(self._pipeline, since=end_of_journal(self._pipeline))
        return journal

    def ids(self, topics: Collection[str]) -> dict[str, str]:
        """The ids of those topics that exist."""
        return ids_of(self._pipeline.kafka, topics)

    def ranges(self, topics: Collection[str], *, waits: bool = False) -> Ranges:
        """The offsets that can be read. It ``waits`` for the transactions that are open now."""
        first = bounds_of(self._pipeline.kafka, topics)
        latest = [first]

        def is_decided() -> bool:
            if all(latest[0].stable[one] >= end for one, end in first.end.items()):
                return True
            self.on_batch()
            latest[0] = bounds_of(self._pipeline.kafka, topics)
            return False

        if waits:
            what = f"the open transactions of {', '.join(topics)} to end"
            wait_until(is_decided, self._timeout_s, what, seen=lambda: "; ".join(latest[0].undecided()))
        return {one: (begin, latest[0].stable[one]) for one, begin in latest[0].begin.items()}

    def narrowed(self, ranges: Ranges, scope: Scope | None) -> Ranges:
        """The parts of ranges that can concern some windows."""
        return ranges if scope is None else scope.ranges(self._pipeline, KafkaLog(self._pipeline.kafka), ranges)

    def statement(self, close: Stored) -> Iterator[bytes]:
        """The lines of a statement. Raises DamagedError."""
        return read_statement(self._pipeline, close)

    def open_reader(self, ranges: Ranges) -> Reader:
        """A reader that holds no partition back."""
        return KafkaLog(self._pipeline.kafka, timeout_s=self._timeout_s).reader(ranges)

    def read(self, ranges: Ranges) -> Iterator[list[Run]]:
        """Read ranges in batches."""
        if not (ranges := {one: ends for one, ends in ranges.items() if ends[0] < ends[1]}):
            return
        total = sum(end - begin for begin, end in ranges.values())
        with self.open_reader(ranges) as reader:
            while not reader.done:
                runs: list[Run] = []
                size = 0
                while size < _BATCH and not reader.done and (more := reader.poll()):
                    runs, size = runs + more, size + sum(len(run.messages) for run in more)
                if runs:
                    yield runs
                self._on_progress(reader.offsets_read, total)
                self.on_batch()
