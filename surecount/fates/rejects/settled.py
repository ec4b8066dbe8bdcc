"""Remember which offsets of the rejects topic had no open reject. That still holds when Kafka has deleted them.

A dismissal and a close each note the stretch that they have found settled, from where the last note has ended.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.rejects.open_items import Item, OpenItems
from surecount.fates.rejects.table import Selection
from surecount.history.journal.entries import Close, Cut, Dismiss, Settled, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import Offsets
from surecount.history.versions import History
from surecount.model.config import Pipeline


class SettledRejects:
    """What the journal knows of the present rejects topic, of which Kafka has ``kept`` some offsets.

    Raises SurecountError, as do the methods.
    """

    def __init__(self, pipeline: Pipeline, journal: Journal, kept: Ranges) -> None:
        self._pipeline, self._journal, self._kept = pipeline, journal, kept
        topic = pipeline.topics.rejects
        topic_id = topics.ids_of(pipeline.kafka, [topic]).get(topic)
        self._notes = [(entry, cut) for entry, cut in _with_cuts(journal) if cut.topic_ids.get(topic) == topic_id]

    def has_unknown(self, known: Mapping[tuple[str, int], int]) -> bool:
        """Whether Kafka has deleted a reject that may have been open, at or after some offsets."""
        return any(self._until(at[1], known.get(at, 0)) < low for at, (low, _) in self._kept.items())

    def ends_at(self, at_ms: int) -> Offsets:
        """Offsets before which all rejects were written by a time."""
        earlier = [cut for entry, cut in self._notes if entry.at <= at_ms]
        return offsets(earlier[-1].outputs) if earlier else {}

    def next_note(self, history: History | None, *, searches: bool) -> tuple[Settled, ...]:
        """The stretches for a new entry: up to the first open reject of each partition.

        The journal has that entry already. With ``searches``, it reads the raw topics for the events of open rejects.
        """
        unknown = {at: (min(self._until(at[1], low), end), end) for at, (low, end) in self._kept.items()}
        if all(begin == end for begin, end in unknown.values()):
            return ()
        first_open: dict[int, int] = {}
        for item in OpenItems(self._pipeline, self._journal, history, searches=searches, ranges=unknown).of(
            Selection()
        ):
            if item.is_open and not self._was_searched(item):
                first_open.setdefault(item.reject.partition, item.reject.offset)
        stretches = (
            Settled(number, begin, first_open.get(number, end)) for (_, number), (begin, end) in unknown.items()
        )
        return tuple(stretch for stretch in stretches if stretch.begin < stretch.end)

    def _was_searched(self, item: Item) -> bool:
        """Whether a close has found a reject settled. Its event may have been sent again, which only a search shows."""
        at = self._pipeline.topics.rejects, item.reject.partition
        return any(
            isinstance(entry, Close)
            and not entry.accepted
            and item.reject.offset < offsets(cut.outputs).get(at, 0)
            and all(entry.begin <= time < entry.end for time in item.times)
            for entry, cut in self._notes
        )

    def _until(self, partition: int, offset: int) -> int:
        """The first offset from this one on that no note covers. Later notes begin later, so one pass is enough."""
        for entry, _ in self._notes:
            for stretch in entry.settled_rejects:
                if stretch.partition == partition and stretch.begin <= offset < stretch.end:
                    offset = stretch.end
        return offset


def _with_cuts(journal: Journal) -> Iterator[tuple[Close | Dismiss, Cut]]:
    for entry in journal.entries:
        if isinstance(entry, Dismiss):
            yield entry, entry.cut
        elif isinstance(entry, Close) and entry.rejects_cut is not None:
            yield entry, entry.rejects_cut
