"""The rejects of a period that its close has not dealt with: those that are open, and those that Kafka has deleted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.rejects.event_keys import AskedKey, EventKeys
from surecount.fates.rejects.of_period import Outstanding, outstanding
from surecount.fates.rejects.reading import Reject, committed_ranges
from surecount.fates.rejects.settled import SettledRejects
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence.whole import TOO_OLD
from surecount.history.journal.entries import Close, Cut, Dismiss, Span, offsets, positions
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Pipeline
from surecount.model.refusals import OPEN_REJECTS
from surecount.model.spec import Aggregate

_ACCEPTING_CODES = (OPEN_REJECTS, TOO_OLD)


def rejects_cut(pipeline: Pipeline) -> Cut:
    """Where the rejects topic ends now. A close notes that before it reads the rejects. Raises SurecountError."""
    ends = positions((at, end) for at, (_, end) in committed_ranges(pipeline).items())
    topic_ids = topics.ids_of(pipeline.kafka, [pipeline.topics.rejects])
    return Cut(inputs={}, outputs=ends, closed_until=0, topic_ids=dict(topic_ids))


class RejectsSince:
    """Asks about the ``kept`` offsets of the rejects topic, by default all. Its methods raise SurecountError."""

    def __init__(self, pipeline: Pipeline, journal: Journal, kept: Ranges | None = None) -> None:
        self._pipeline = pipeline
        self._journal = journal
        self._kept = committed_ranges(pipeline) if kept is None else kept
        self._topic_ids = topics.ids_of(pipeline.kafka, [pipeline.topics.rejects])

    def open_ones(
        self, close: Close, aggregate: Aggregate, span: Span, *, searches: bool, key: AskedKey | None = None
    ) -> Outstanding:
        """The open rejects of some windows of a period, which may have a ``key``.

        For ``searches``, see :class:`.OpenItems`.
        """
        read = self._ends_in(close.rejects_cut)
        later = {at: (min(max(low, read.get(at, 0)), end), end) for at, (low, end) in self._kept.items()}
        if all(low == end for low, end in later.values()):
            return Outstanding()
        keys = key and EventKeys(self._pipeline, aggregate.name, key)

        def is_left_out(rejects: Sequence[Reject]) -> Iterator[bool]:
            are_of_others = keys.are_of_others(rejects) if keys else [False] * len(rejects)
            for reject, is_of_others in zip(rejects, are_of_others, strict=True):
                yield is_of_others or (not read and _was_accepted(close, reject))

        return outstanding(
            self._pipeline,
            self._journal,
            [aggregate],
            span.begin,
            span.end,
            searches=searches,
            ranges=later,
            is_left_out=is_left_out if keys or not read else None,
        )

    def has_deleted(self, close: Close) -> bool:
        """Whether Kafka may have deleted rejects that came after a close, and that no entry knows to be settled."""
        dismissals = [entry for entry in self._journal.of_rejects if isinstance(entry, Dismiss)]
        cuts = [close.rejects_cut, *(entry.cut for entry in dismissals if close.name in entry.deleted_of)]
        known = [*map(self._ends_in, cuts)]
        read = {at: max(ends.get(at, 0) for ends in known) for at in self._kept}
        lost = {at: ends for at, ends in self._kept.items() if read[at] < ends[0]}
        if not lost or not SettledRejects(self._pipeline, self._journal, self._kept).has_unknown(read):
            return False
        if close.rejects_cut is not None:
            return True
        # Release 0.5.0 has not noted the offsets, so only times tell.
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            return deleted_from(self._pipeline, log, lost, self._journal).until > close.at

    def _ends_in(self, cut: Cut | None) -> Offsets:
        """The offsets of a cut in the present rejects topic. Empty if it is of another one, as after a rebuild."""
        valid = cut.still_valid(cut.outputs, self._topic_ids) if cut else {}
        return {at: end for at, end in valid.items() if at in self._kept}


def _was_accepted(close: Close, reject: Reject) -> bool:
    """Whether a period was closed in spite of a rejected record. Release 0.5.0 needed no code for that."""
    if close.rejects_cut is not None and not any(code in close.accepted for code in _ACCEPTING_CODES):
        return False
    _, topic, partition, offset = reject.stated_origin
    if (read := offsets(close.cut.read).get((topic, partition))) is None:  # a relay has copied it
        return reject.written_ms <= close.at
    return offset < read
