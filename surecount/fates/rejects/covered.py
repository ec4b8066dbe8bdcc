"""How an entry of the journal names rejects, and which entries dismiss some."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from hashlib import sha256
from typing import TypeVar

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.reasons import BEYOND_HORIZON, RECORD_TOO_LARGE
from surecount.engine.recount.failures import PASSING
from surecount.fates.rejects.columns import RejectColumns
from surecount.fates.rejects.reading import Reject
from surecount.history.journal.entries import Cut, Dismiss, OfRejects, positions
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

MAX_DIGESTS = 10_000
"""Each command reads the whole journal, so an entry stays below 200 kB."""

E = TypeVar("E", bound=OfRejects)


def digest_of(reject: Reject) -> str:
    """Name the rejected record by its origin, Kafka timestamp and value. Another generation's reject has the same."""
    origin = reject.stated_origin
    return _digest(origin[:3], origin.offset, reject.header("timestamp"), reject.value)


def digests_of(rejects: RejectColumns) -> list[str]:
    """The same by columns."""
    return [*map(_digest, rejects.sources, rejects.stated_offsets, rejects.texts("timestamp"), rejects.values)]


def _digest(source: tuple[str, str, int], offset: int, timestamp: str, value: bytes | None) -> str:
    pathway, topic, partition = source
    return sha256(f"{pathway} {topic} {partition} {offset} {timestamp} ".encode() + (value or b"")).hexdigest()[:16]


class EntryDraft:
    """Collects the rejects for a new entry. They are among the ``ranges`` of the rejects topic."""

    def __init__(self, pipeline: Pipeline, ranges: Ranges) -> None:
        self._pipeline, self._ranges = pipeline, ranges
        self.counts: Counter[str] = Counter()
        self._begin, self._end = FOREVER, 0
        self._digests: list[str] = []

    def add(self, reason: str, digest: str, times: Sequence[int]) -> None:
        """Add a reject, with its :func:`digest_of` and the times that it belongs to."""
        self.counts[reason] += 1
        self._begin = min(self._begin, *times)
        self._end = max(self._end, max(times) + 1)
        if len(self._digests) <= MAX_DIGESTS:
            self._digests.append(digest)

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


def dismissals(journal: Journal) -> list[Dismiss]:
    """The entries of all generations that have written rejects off."""
    return [entry for entry in journal.of_rejects if isinstance(entry, Dismiss) and entry.counts]


def may_be_valid(journal: Journal) -> bool:
    """Whether the same rules may accept a dismissed record when they read it again."""
    by_circumstances = {BEYOND_HORIZON, RECORD_TOO_LARGE, *PASSING}
    return any(by_circumstances & entry.counts.keys() for entry in dismissals(journal))
