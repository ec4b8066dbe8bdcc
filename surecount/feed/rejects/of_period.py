"""Find the rejects that belong to some windows, and that neither a replay nor a recount has dealt with."""

from __future__ import annotations

import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import chain
from typing import TypeVar

from surecount._util import clock
from surecount.cluster.kafka import consumer_groups
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.decoding.decode import Decoder
from surecount.engine.fields import reasons
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.errors import DeniedError, SurecountError
from surecount.feed.rejects.duplicates import COUNTED, IN_CLEAN, Duplicates, open_duplicates, parts
from surecount.feed.rejects.event_ids import decoded, stated_ms
from surecount.feed.rejects.event_windows import EventWindows
from surecount.feed.rejects.origins import as_rejected
from surecount.feed.rejects.reading import Reject, committed_ranges, no_progress, read, read_messages
from surecount.feed.rejects.recounted import BY_LIMITS
from surecount.feed.rejects.replay_evidence import Evidence
from surecount.history.deletions.outputs import deleted_from
from surecount.history.journal.entries import Recount, Span, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.scope import Scope
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import MAX_EVENT_TIME_MS, Aggregate

_TIME = re.compile(r"event time ([0-9]{1,18}),")
T = TypeVar("T")


@dataclass
class Outstanding:
    """The number of rejects by reason. ``too_old`` has the windows of those with the reason ``beyond_horizon``."""

    reasons: Counter[str] = field(default_factory=Counter)
    too_old: dict[str, Span] = field(default_factory=dict)

    def note(self, window: Span) -> None:
        """Add a window that lacks an event for its age."""
        known = self.too_old.get(window.aggregate, window)
        self.too_old[window.aggregate] = window._replace(
            begin=min(known.begin, window.begin), end=max(known.end, window.end)
        )


def outstanding(
    pipeline: Pipeline,
    journal: Journal,
    aggregates: Sequence[Aggregate],
    begin: int,
    end: int,
    *,
    only_too_old: bool = False,
    on_progress: OnProgress = no_progress,
    history: History | None = None,
) -> Outstanding:
    """Look for the rejects of the windows that start from ``begin`` to before ``end``. Raises SurecountError.

    A reject belongs to the windows of its event time, or else of its Kafka timestamp. ``only_too_old`` decodes nothing,
    since these rejects state their event time. With a ``history``, too old ones are left out if their event counts
    already. That reads the raw topics, unless Kafka remembers a replay that has dealt with them.
    """
    found, ranges = Outstanding(), committed_ranges(pipeline)
    ranges = Scope.of(begin, end, [pipeline]).ranges(pipeline, KafkaLog(pipeline.kafka), ranges)
    rejects = read(pipeline.kafka, ranges, on_progress)
    replays, recounted = _Replays(pipeline, [*ranges]), _Recounts(pipeline)
    timed: Iterator[tuple[Reject, list[int]]]
    if only_too_old:
        timed = ((one, _stated_times(one)) for one in rejects if one.reason == reasons.BEYOND_HORIZON)
    else:
        timed = _with_times(pipeline, map(recounted.begin_part, parts(rejects)))
    copies = _OldCopies(pipeline, history, ranges, begin, end, on_progress)
    for reject, times in copies.closed_after(timed):
        windows = [_window(aggregate, time) for aggregate in aggregates for time in times]
        lacking = [
            window
            for window in windows
            if begin <= window.begin < end and not recounted.has_counted(journal.recount_of(*window[:2]), reject)
        ]
        if not lacking or replays.has_sent(reject):
            continue
        # A replay also leaves out what a recount has taken into other aggregates.
        recounts = (one for one in journal.recounts for _, first, after in one.spans if first <= times[0] < after)
        if replays.has_passed(reject) and not any(recounted.has_counted(one, reject) for one in recounts):
            continue
        if copies.has(reject):
            continue
        found.reasons[reject.reason] += 1
        if reject.reason == reasons.BEYOND_HORIZON:
            for window in lacking:
                found.note(window)
    return found


def lost_rejects(pipeline: Pipeline, journal: Journal, history: History, begin: int) -> str | None:
    """Say if Kafka may have deleted rejects of events from ``begin`` on that were too old."""
    if not pipeline.deduplicates:
        return None
    with closing(KafkaLog(pipeline.kafka)) as log:
        deleted = deleted_from(pipeline, log, committed_ranges(pipeline), journal, history)
    versions = history.get(pipeline.reading_job.short_name, NO_PAST).versions
    sources = [pipeline.source, *(one.pipeline.source for one in versions)]
    if deleted.until <= begin + min(source.remember or source.horizon for source in sources):
        return None
    until = to_rfc3339(deleted.until // 1000 * 1000)
    return (
        f"Kafka has deleted the rejects until about {until}: some may have been events of the period that were too old"
    )


def _window(aggregate: Aggregate, time: int) -> Span:
    return Span(aggregate.name, window_bounds.start(aggregate.window, time), window_bounds.end(aggregate.window, time))


def _stated_times(reject: Reject) -> list[int]:
    stated = _TIME.match(reject.header("detail")) if reject.reason == reasons.BEYOND_HORIZON else None
    return [min(max(0, int(stated[1]) if stated else stated_ms(reject)), MAX_EVENT_TIME_MS)]


def _with_times(pipeline: Pipeline, in_parts: Iterator[list[Reject]]) -> Iterator[tuple[Reject, list[int]]]:
    """Read the event times of rejects, whatever other rule they break."""
    bare = replace(
        pipeline.spec(), aggregates=(Aggregate("all", (), (), 1),), checks=(), where=(), event_id=(),
        max_value_bytes=sys.maxsize, max_ahead_ms=MAX_EVENT_TIME_MS,
    )  # fmt: skip
    decoder = cache(lambda: Decoder(bare))
    for part in in_parts:
        times: list[list[int]] = [[] for _ in part]
        # A record that has exhausted a worker would exhaust this process, too.
        rows = [row for row, reject in enumerate(part) if reject.reason != reasons.OUT_OF_MEMORY]
        for first, columns in decoded(decoder(), [part[row] for row in rows], [stated_ms(part[row]) for row in rows]):
            for row, time in zip(columns.rows.tolist(), columns.time_ms.tolist(), strict=True):
                times[rows[first + row]].append(time)
        yield from ((reject, own or _stated_times(reject)) for reject, own in zip(part, times, strict=True))


class _OldCopies:
    """The rejects for age whose events count. The search begins at the first question."""

    def __init__(
        self, pipeline: Pipeline, history: History | None, ranges: Ranges, begin: int, end: int, on_progress: OnProgress
    ) -> None:
        self._pipeline = pipeline
        self._history = history
        self._ranges = ranges
        self._times = range(begin, end)
        self._on_progress = on_progress
        self._files = ExitStack()

    def closed_after(self, items: Iterator[T]) -> Iterator[T]:
        """Pass on some items, and then delete the temporary file."""
        with self._files:
            yield from items

    def has(self, reject: Reject) -> bool:
        """Whether a reject is one of them."""
        is_asked = self._history is not None and self._is_chosen(reject)
        return is_asked and self._duplicates.explain(reject) in (IN_CLEAN, COUNTED)

    def _is_chosen(self, reject: Reject) -> bool:
        return reject.reason == reasons.BEYOND_HORIZON and _stated_times(reject)[0] in self._times

    @cached_property
    def _duplicates(self) -> Duplicates:
        duplicates = self._files.enter_context(open_duplicates(self._pipeline, self._history))
        duplicates.search(read(self._pipeline.kafka, self._ranges, no_progress), self._is_chosen, self._on_progress)
        return duplicates


class _Recounts:
    """What recounts have taken in."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._relays = {one.name: pipeline.relay_topic(one) for one in pipeline.pathways if pipeline.is_relayed(one)}
        self._unread: dict[tuple[str, str], dict[TopicPartition, int] | None] = {}
        self._rules: dict[str, EventWindows] = {}
        self._part: list[Reject] = []
        self._valid: dict[str, set[str]] = {}

    def begin_part(self, part: list[Reject]) -> list[Reject]:
        """Pass on the rejects that are asked about next, so that they can be decoded together."""
        self._part, self._valid = part, {}
        return part

    def has_counted(self, recount: Recount | None, reject: Reject) -> bool:
        """Whether one has read a record that was only too old, or that is valid by its rules."""
        if recount is None or not self._has_read(recount, reject):
            return False
        if reject.reason == reasons.BEYOND_HORIZON:
            return True
        if recount.id not in self._valid:
            self._valid[recount.id] = self._valid_positions(recount)
        return reject.position in self._valid[recount.id]

    def _valid_positions(self, recount: Recount) -> set[str]:
        """The part's rejects that count by a recount's rules. It is empty if these cannot be applied here."""
        left_out = {*recount.replayed}
        rejects = [one for one in self._part if one.reason not in BY_LIMITS and one.stated_origin not in left_out]
        try:
            if recount.id not in self._rules:
                stored = pipeline_of(recount.config, recount.zones, self._pipeline, recount.id)
                self._rules[recount.id] = EventWindows(stored)
            windows = self._rules[recount.id].of(rejects, [*map(stated_ms, rejects)])
        except SurecountError:
            return set()
        return {reject.position for reject, counted in zip(rejects, windows, strict=True) if counted}

    def _has_read(self, recount: Recount, reject: Reject) -> bool:
        pathway, topic, partition, offset = reject.stated_origin
        if (relay := self._relays.get(pathway)) is None or topic == self._pipeline.topics.clean:
            at = topic, partition
            return offsets(recount.begins).get(at, 0) <= offset < offsets(recount.cut.read).get(at, 0)
        if (recount.id, relay) not in self._unread:
            self._unread[recount.id, relay] = self._first_unread(recount, relay)
        unread = self._unread[recount.id, relay]
        return unread is not None and offset < unread.get((topic, partition), sys.maxsize)

    def _first_unread(self, recount: Recount, relay: str) -> dict[TopicPartition, int] | None:
        """The lowest raw offsets among the copies after a recount's cut. None if Kafka has deleted some of these."""
        cut, kept, firsts = (
            offsets(recount.cut.read),
            committed_ranges(self._pipeline, relay),
            dict[TopicPartition, int](),
        )
        if any(low > cut.get(at, 0) for at, (low, _) in kept.items()):
            return None
        after = {at: (cut.get(at, 0), end) for at, (_, end) in kept.items()}
        for message in chain.from_iterable(read_messages(self._pipeline.kafka, after, no_progress)):
            _, topic, partition, offset = as_rejected(self._pipeline, message).stated_origin
            firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
        return firsts


class _Replays:
    """What ``rejects replay`` has done. A user who may not ask learns of nothing."""

    def __init__(self, pipeline: Pipeline, partitions: Sequence[TopicPartition]) -> None:
        self._pipeline, self._evidence = pipeline, Evidence(pipeline, clock.now_ms(), "send")
        self._may_ask = pipeline.deduplicates

        @cache
        def committed(reason: str) -> dict[TopicPartition, int]:
            with suppress(DeniedError):
                return consumer_groups.committed(pipeline.kafka, pipeline.group_id(f"replay.{reason}"), partitions)
            return {}

        self._committed: Callable[[str], dict[TopicPartition, int]] = committed

    def has_sent(self, reject: Reject) -> bool:
        """Whether the replay topic has it."""
        try:
            return self._may_ask and self._evidence.was_replayed(reject, self._pipeline.topics.replay)
        except DeniedError:
            self._may_ask = False
            return False

    def has_passed(self, reject: Reject) -> bool:
        """Whether a replay has sent it, or has left it out as a copy. Kafka forgets that after some days."""
        return reject.offset < self._committed(reject.reason).get((self._pipeline.topics.rejects, reject.partition), 0)
