"""Ask all that remembers the old generation's windows: its outputs, its running totals, and the view.

The old generation may be broken in any way. That must not prevent its replacement, so what fails gives only a note.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import groupby
from typing import NamedTuple

from surecount._util.sorting import Sorted
from surecount.answers.view import period_source, places
from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import committed_ranges, no_progress, read
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.deletions.outputs import DeletedOutputs, deleted_outputs
from surecount.history.evidence.continuous import Unseen
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.journal.entries import Cut, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.ledger import history
from surecount.history.log import KafkaLog
from surecount.history.outputs.parsing import UNREADABLE, parse
from surecount.history.outputs.totals import Total, read_sums
from surecount.history.periods import rows
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline, Store
from surecount.model.spec import FOREVER
from surecount.operate.amend.weights import Weights
from surecount.operate.rebuild.causes import NOTHING, Remembered

ByWindow = dict[Span, Total]
"""The count and the sums of all keys."""
OUTPUTS, RUNNING, VIEW, STATEMENTS, AUDIT = "outputs", "running totals", "view", "statements", "audit"


class Outputs(NamedTuple):
    """Results, corrections and adjustments, added up. ``entries`` are the ids of those that have adjusted."""

    windows: ByWindow
    with_results: set[Span]
    entries: set[str]


def add(windows: ByWindow, window: Span, total: Total) -> None:
    """Add to the numbers of a window."""
    windows[window] = windows[window].joined(total) if window in windows else total


def numbers_in(row: rows.Row) -> tuple[Span, Total]:
    """The window of an output or of a statement's row, and its count and sums."""
    window = Span(row["aggregate"], rows.ms_of(row["start"]), rows.ms_of(row["end"]))
    return window, Total(row["count"], 0, read_sums(row))


def read_outputs(pipeline: Pipeline, ends: Cut | None) -> Outputs:
    """Add up what Kafka has before a cut, or else all. The audit reports foreign records. Raises SurecountError."""
    outputs, log = Outputs({}, set(), set()), KafkaLog(pipeline.kafka)
    ranges = _kept(pipeline, [pipeline.topics.results, pipeline.topics.corrections])
    if ends is not None:
        ranges = {at: (ranges[at][0], end) for at, end in offsets(ends.outputs).items()}
    for message in log.messages(ranges):
        with suppress(*UNREADABLE):
            output = parse(message.value() or b"")
            window, total = numbers_in(output)
            add(outputs.windows, window, total)
            if "adjustment" in output:
                outputs.entries.add(output["adjustment"]["id"])
            elif message.topic() == pipeline.topics.results:
                outputs.with_results.add(window)
    return outputs


def _kept(pipeline: Pipeline, names: Iterable[str]) -> Ranges:
    existing = topics.existing(pipeline.kafka, [*names])
    return KafkaLog(pipeline.kafka).bounds(topics.offsets(pipeline.kafka, existing)) if existing else {}


class Memory:
    """What the ``old`` generation has counted. ``journal`` is seen from it.

    - ``windows``: for each, the store that remembers most.
    - ``cut``: where its jobs are, unless their state or their topics are lost.
    - ``outputs``: its outputs alone. ``rejects``: their number by reason, if Kafka has the topic.
    - ``view_ms``: until when the views that were asked have followed it, if that is known.
    """

    def __init__(self, old: Pipeline, journal: Journal, on_note: Callable[[str], object]) -> None:
        self.old, self.journal, self._on_note = old, journal, on_note
        self.windows: dict[Span, Remembered] = {}
        self.history: History = {}
        self.cut: Cut | None = None
        self.outputs = Outputs({}, set(), set())
        self.rejects: Counter[str] | None = None
        self.view_ms: int | None = None
        self._deleted: DeletedOutputs | None = None

    def ask_all(self, flink: Flink, timeout_s: float) -> None:
        """Do this before the cut of the new generation, which then has all records that are remembered."""
        with self.asking("the jobs"):
            self.history = history(self.old, flink)
            if self._has_its_topics():
                self.cut = take_cut(self.old, Weights, flink=flink, history=self.history, timeout_s=timeout_s)
        with self.asking("the outputs"):
            self._ask_kafka()
        with self.asking("the rejects"):
            if topics.existing(self.old.kafka, [self.old.topics.rejects]):
                rejects = read(self.old.kafka, committed_ranges(self.old), no_progress)
                self.rejects = Counter(reject.reason for reject in rejects)
        for store, setting in places.stores_of(self.old).items():
            if not places.is_absent(self.old.name, setting):
                with self.asking(f"the tables in the view's {store} store"):
                    self._ask_view(setting)

    @contextmanager
    def asking(self, what: str) -> Iterator[None]:
        """Turn an error into a note."""
        try:
            yield
        except SurecountError as error:
            self._on_note(f"{what} of generation {self.old.generation} are not compared: {error.message}")

    def is_exact(self, window: Span) -> bool:
        """Whether the outputs have all that the old generation has counted in a window, up to its cut."""
        if self.cut is None or self._deleted is None:
            return False
        return window.end <= self.cut.closed_until and self._deleted.is_whole(window.begin, window.end)

    def of(self, window: Span) -> Remembered | None:
        """What is remembered of a window. That it was empty is known only if the outputs are exact."""
        if window not in self.windows and self.is_exact(window):
            return Remembered(NOTHING, frozenset([OUTPUTS]), is_exact=True)
        return self.windows.get(window)

    def offer(self, windows: Mapping[Span, Total], source: str, unseen: Unseen) -> None:
        """Take the windows in which a store has more records than the earlier ones."""
        for window, total in windows.items():
            if total.count > 0 and not unseen.is_recounted(window):
                voided = unseen.voided(window)
                is_exact = source == OUTPUTS and not voided and self.is_exact(window)
                offered, known = Remembered(total, frozenset([source]), voided, is_exact), self.windows.get(window)
                if known is None or offered.least > known.least:
                    self.windows[window] = offered

    def offer_open(self, counted: ByWindow) -> None:
        """Take the audit's count of all open windows of some aggregates, which includes their adjustments.

        A store that has only what a recount has added to such a window would add that again.
        """
        early = [span for _, span in self.journal.counted_open()]
        for window in self.windows.keys() - self.outputs.with_results:
            at = window.aggregate, window.begin
            if any(span.has(*at) for span in early) and any(span.has(*at) for span in counted):
                del self.windows[window]
        self.offer(counted, AUDIT, Unseen((), ()))

    def _has_its_topics(self) -> bool:
        """Whether the ledger knows the jobs, and Kafka has the very topics that they have read and written."""
        for job in (job for job in self.old.jobs if not job.is_relay):
            past = self.history.get(job.short_name, NO_PAST)
            known = {**past.topic_ids, **past.output_ids}
            existing = topics.existing(self.old.kafka, [*known]) if known else []
            if not existing or topics.ids_of(self.old.kafka, existing) != known:
                return False
        return True

    def _tells_all_it_has_read(self) -> bool:
        """Whether each raw record before the cut is in a number or a reject. The cut has no offsets behind a relay."""
        old = self.old
        has_deleted_rejects = any(low for low, _ in _kept(old, [old.topics.rejects]).values())
        if has_deleted_rejects or any(job.is_relay for job in old.jobs):
            return False
        witnesses = Witnesses(old, self.history, self.journal, memories_of(old))
        return not (witnesses.losses() or witnesses.lost_outputs())

    def _ask_kafka(self) -> None:
        old = self.old
        self.outputs = outputs = read_outputs(old, self.cut)
        lows = {at: low for at, (low, _) in _kept(old, [old.topics.corrections]).items()}
        whole = [entry.id for entry in self.journal.own if entry.id in outputs.entries and _is_after(entry.cut, lows)]
        unseen = Unseen(self.journal.own, whole)
        if self.cut is not None and self._tells_all_it_has_read():
            self._deleted = deleted_outputs(old, self.cut, self.journal, self.history)
        self.offer(outputs.windows, OUTPUTS, unseen)
        still_open: ByWindow = {}
        for window, total in _running_totals(old):
            if window not in outputs.with_results:
                add(still_open, window, total)
        for window in still_open.keys() & outputs.windows.keys():  # a running total still has void events
            add(still_open, window, outputs.windows[window])
        self.offer(still_open, RUNNING, unseen)

    def _ask_view(self, setting: Store) -> None:
        windows: ByWindow = {}
        with period_source.opened(self.old.name, setting) as source:
            if self.old.topics.results not in {topic for topic, _ in source.positions}:  # it has another generation
                return
            for window, total in source.totals():
                add(windows, window, total)
            unseen = Unseen(self.journal.own, source.adjusting_entries())
            times = [position.complete_ms or FOREVER for position in source.positions.values()]
        self.view_ms = max([self.view_ms or 0, *times])
        self.offer(windows, VIEW, unseen)


def _is_after(cut: Cut, lows: Mapping[tuple[str, int], int]) -> bool:
    """Whether Kafka has deleted no correction that was written after a cut."""
    ends = offsets(cut.outputs)
    return all(ends.get(at, 0) >= low for at, low in lows.items())


def _running_totals(pipeline: Pipeline) -> Iterator[tuple[Span, Total]]:
    """The newest total of each key and window. They are sorted on disk, since the topic may not be compacted yet."""
    with Sorted[tuple[bytes, int, int, bytes]]() as records:
        for message in KafkaLog(pipeline.kafka).messages(_kept(pipeline, [pipeline.running_topic])):
            # If a key has changed its partition, an earlier total may come last. It has fewer records, not others.
            position = partition_of(message), offset_of(message)
            records.extend([(message.key() or b"", *position, message.value() or b"")])
        for _, of_key in groupby(records, lambda record: record[0]):
            [newest] = deque(of_key, maxlen=1)
            with suppress(*UNREADABLE):  # a tombstone, or the record of another program
                yield numbers_in(parse(newest[-1]))
