"""How an entry of the journal names rejects, and which rejects it covers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from hashlib import sha256
from typing import TypeVar

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.reasons import BEYOND_HORIZON, RECORD_TOO_LARGE
from surecount.engine.recount.failures import PASSING
from surecount.fates.rejects.reading import Reject
from surecount.history.journal.entries import Cut, Dismiss, OfRejects, offsets, positions
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

MAX_DIGESTS = 10_000
"""Each command reads the whole journal, so an entry stays below 200 kB."""

E = TypeVar("E", bound=OfRejects)


def digest_of(reject: Reject) -> str:
    """Name the rejected record by its origin, Kafka timestamp and value. Another generation's reject has the same."""
    _, topic, partition, offset = reject.stated_origin
    place = f"{reject.stated_origin.pathway} {topic} {partition} {offset} {reject.header('timestamp')} "
    return sha256(place.encode() + (reject.value or b"")).hexdigest()[:16]


class EntryDraft:
    """Collects the rejects for a new entry. They are among the ``ranges`` of the rejects topic."""

    def __init__(self, pipeline: Pipeline, ranges: Ranges) -> None:
        self._pipeline, self._ranges = pipeline, ranges
        self.counts: Counter[str] = Counter()
        self._begin, self._end = FOREVER, 0
        self._digests: list[str] = []

    def add(self, reject: Reject, times: Sequence[int]) -> None:
        """Add a reject, with the times that it belongs to."""
        self.counts[reject.reason] += 1
        self._begin = min(self._begin, *times)
        self._end = max(self._end, max(times) + 1)
        if len(self._digests) <= MAX_DIGESTS:
            self._digests.append(digest_of(reject))

    def entry(self, kind: type[E], journal: Journal, note: str) -> E:
        """Return the next entry of a journal. Raises SurecountError."""
        ends = positions((at, end) for at, (_, end) in self._ranges.items())
        topic_ids = topics.ids_of(self._pipeline.kafka, [self._pipeline.topics.rejects])
        return kind(  # type: ignore[call-arg]  # each subclass has its own ``kind``
            **journal.next_head(),
            cut=Cut(inputs={}, outputs=ends, closed_until=0, topic_ids=dict(topic_ids)),
            note=note,
            counts=dict(sorted(self.counts.items())),
            begin=min(self._begin, self._end),
            end=self._end,
            digests=tuple(self._digests) if len(self._digests) <= MAX_DIGESTS else (),
        )


class Coverage:
    """Finds the entry of one ``kind`` that covers a reject."""

    def __init__(self, pipeline: Pipeline, journal: Journal, kind: type[OfRejects]) -> None:
        self._pipeline = pipeline
        entries = [entry for entry in journal.of_rejects if isinstance(entry, kind)]
        self._by_digest = {digest: entry for entry in reversed(entries) for digest in entry.digests}
        self._large = [
            entry for entry in entries if entry.counts and not entry.digests and entry.generation == journal.generation
        ]

    @property
    def needs_times(self) -> bool:
        """Whether :meth:`entry_of` looks at the times of a reject."""
        return bool(self._large)

    def entry_of(self, reject: Reject, times: Iterable[int]) -> OfRejects | None:
        """Return the entry that covers a reject with these times, if there is one. Raises SurecountError."""
        if self._by_digest and (entry := self._by_digest.get(digest_of(reject))):
            return entry
        topic = self._pipeline.topics.rejects
        for entry in self._large:
            existed = reject.offset < offsets(entry.cut.outputs).get((topic, reject.partition), 0)
            is_chosen = reject.reason in entry.counts and any(entry.begin <= time < entry.end for time in times)
            if existed and is_chosen and entry.cut.topic_ids.get(topic) == self._topic_id:
                return entry
        return None

    @cached_property
    def _topic_id(self) -> str | None:
        topic = self._pipeline.topics.rejects
        return topics.ids_of(self._pipeline.kafka, [topic]).get(topic)


class Dismissals:
    """Finds the dismissal of a raw record, in any generation, and also if Kafka has deleted its reject."""

    def __init__(self, journal: Journal) -> None:
        self._entries = [entry for entry in journal.of_rejects if isinstance(entry, Dismiss) and entry.counts]
        self._by_digest = {digest: entry for entry in self._entries for digest in entry.digests}

    def __bool__(self) -> bool:
        return bool(self._entries)

    @property
    def may_be_valid(self) -> bool:
        """Whether the same rules may accept a dismissed record when they read it again."""
        by_circumstances = {BEYOND_HORIZON, RECORD_TOO_LARGE, *PASSING}
        return any(by_circumstances & entry.counts.keys() for entry in self._entries)

    def of_record(self, record: Reject, reason: str | None, time_ms: int) -> Dismiss | None:
        """The entry for a rejected record with this event time. Its headers are those of a reject."""
        if entry := self._by_digest.get(digest_of(record)):
            return entry
        # A large entry names no records. In doubt it covers one, since that only makes somebody decide.
        kafka_ms = record.number("timestamp") or 0
        for entry in self._entries:
            has_time = any(entry.begin <= ms < entry.end for ms in (time_ms, kafka_ms))
            if not entry.digests and has_time and kafka_ms <= entry.at and (reason is None or reason in entry.counts):
                return entry
        return None
