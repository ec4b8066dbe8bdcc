"""Which raw records a recount has to read."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.hints import are_all_timed
from surecount.audit.subtotals.needless import Needless
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.evidence.input import rereading
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.input.trimmed import raw_ends
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.journal.entries import Cut, Span
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import apart_from, between
from surecount.history.runs import Runs
from surecount.history.versions import NO_PAST, ConfigVersion, Past
from surecount.model.config import Pipeline
from surecount.model.spec import MIN_KAFKA_MS

_MOST_STRETCHES = 3
"""The job has a source for each stretch that it reads."""


@dataclass(frozen=True)
class Input:
    """The raw partitions: the first offsets that Kafka has, those to begin at, and those of the cut.

    ``indexed`` are the first that can matter by Kafka's time index, which lacks records with invalid timestamps.
    If subtotals know that there are no such records before them, the index ``is_whole``.
    The ``needless`` stretches between ``begins`` and ``ends`` are not read.
    ``gaps`` has the likely limits of deleted event times, ``doubts`` the certain ones.
    """

    lows: Offsets
    begins: Offsets
    indexed: Offsets
    ends: Offsets
    gaps: tuple[Gap, ...]
    doubts: tuple[Gap, ...]
    is_whole: bool = False
    needless: Sequence[Ranges] = ()

    @property
    def stretches(self) -> list[Ranges]:
        """What is read."""
        return apart_from(between(self.begins, self.ends), self.needless)

    @property
    def may_skip_records(self) -> bool:
        """Whether a record before ``begins`` may count."""
        return self.begins != self.lows and not self.is_whole


def first_offsets(pipeline: Pipeline, ends: Offsets) -> dict[TopicPartition, int]:
    """The first offset that Kafka has of each of these partitions."""
    known = topics.offsets(pipeline.kafka, {topic for topic, _ in ends})
    return {at: known[at][0] for at in ends}


def input_gaps(
    pipeline: Pipeline, lows: Offsets, runs: Runs, journal: Journal, past: Past = NO_PAST
) -> rereading.RecountGaps:
    """What a recount cannot read. ``past`` is that of the aggregate job. Raises SurecountError."""
    history = {"aggregate": replace(past, runs=runs.aggregate)}
    if pipeline.has_ingest:
        history["ingest"] = Past(runs=runs.reading)
    return rereading.of_recount(Witnesses(pipeline, history, journal), lows)


def find_input(
    pipeline: Pipeline, cut: Cut, spans: Sequence[Span], runs: Runs, journal: Journal, past: Past = NO_PAST
) -> Input:
    """Ask Kafka for the input of some windows. ``past`` is that of the aggregate job. Raises SurecountError."""
    ends = raw_ends(pipeline, cut)
    lows = first_offsets(pipeline, ends)
    sources = runs.sources(pipeline)
    max_ahead = max(source.max_ahead for source in sources)
    gaps, doubts = input_gaps(pipeline, lows, runs, journal, past)
    # An event is at most max_ahead after its Kafka timestamp, and ingest knows its copies for one horizon: that of
    # the run which read them.
    horizon = max(source.horizon for source in sources) if pipeline.deduplicates else 0
    earliest = min(span.begin for span in spans) - max_ahead - horizon
    lows = indexed = begins = {at: min(lows[at], end) for at, end in ends.items()}
    if earliest > MIN_KAFKA_MS:
        found = KafkaLog(pipeline.kafka).at_time(ends, earliest)
        indexed = {at: min(max(lows[at], found[at]), end) if at in found else end for at, end in ends.items()}
        if indexed != lows and _is_index_whole(pipeline, past, between(lows, indexed)):
            return Input(lows, indexed, indexed, ends, gaps, doubts, is_whole=True)
        # Records that the index lacks show as a lower count, but only if the jobs have counted them by these rules.
        if not runs.had_other_rules(pipeline, spans):
            begins = {at: first if at in found else lows[at] for at, first in indexed.items()}
    return Input(lows, begins, indexed, ends, gaps, doubts)


def without_needless(
    raw: Input, pipeline: Pipeline, limits: Mapping[str, int], spans: Sequence[Span], past: Past
) -> Input:
    """Leave out the longest stretches that cannot matter, as far as subtotals tell. Raises SurecountError."""
    if pipeline.has_ingest or (store := Subtotals.of(pipeline, past)) is None:
        return raw
    times = min(span.begin for span in spans), max(span.end for span in spans)
    present = ConfigVersion(pipeline, limits=limits)
    limit = present.limit_of(pipeline.topics.results, pipeline.topics.corrections)
    whole = between(raw.begins, raw.ends)
    found = Needless(store, pipeline, limit, times, KafkaLog(pipeline.kafka).scan).within(whole)
    return replace(raw, needless=longest(found, whole))


def longest(needless: Sequence[Ranges], whole: Ranges) -> list[Ranges]:
    """As many of the longest stretches as leave few others, in their order."""
    chosen: list[int] = []
    for number in sorted(range(len(needless)), key=lambda number: -size(needless[number])):
        more = sorted([*chosen, number])
        if len(apart_from(whole, [needless[one] for one in more])) <= _MOST_STRETCHES:
            chosen = more
    return [needless[one] for one in chosen]


def _is_index_whole(pipeline: Pipeline, past: Past, skipped: Ranges) -> bool:
    """Behind an ingest job, subtotals have the clean topic, and so do not tell."""
    store = None if pipeline.has_ingest else Subtotals.of(pipeline, past)
    return store is not None and are_all_timed(store, skipped)
