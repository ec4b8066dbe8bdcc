"""Make the producer's records: the same events for each pathway, distributed over its topics and partitions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from surecount._util import clock
from surecount.feed.encoders.encoder import Encoder
from surecount.feed.generator import bad, schemas
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import Ints
from surecount.feed.generator.real_records import MARK
from surecount.feed.generator.stream import Records
from surecount.model.config import Pipeline
from surecount.model.spec import Place

Row = tuple[str, bytes | None, bytes | None, int, int]
"""Topic, value, key, partition, and Kafka timestamp in ms; the client replaces 0 by the present time."""

Headers = list[tuple[str, str | bytes | None]]

_KEY, _TOPIC, _PARTITION = Place("key"), Place("topic"), Place("partition")

# The longest time by which a bad record's Kafka timestamp precedes its event. With a year, a time in a wrong unit would
# not be recognised.
_MAX_BEFORE_MS = 180 * 86_400_000


@dataclass(frozen=True)
class Batch:
    """Records in the order of sending, as columns of the same length; ``number`` is the number of the key.

    There are ``headers``, ``topics`` and ``partitions`` only if the pipeline reads them, or the records are marked.
    """

    number: Ints
    values: list[bytes | None]
    keys: Sequence[bytes | None]
    timestamps: list[int]
    headers: list[Headers] | None = None
    topics: list[str] | None = None
    partitions: list[int] | None = None


class Batches:
    """Make values, keys and timestamps, which are the same for all pathways."""

    def __init__(
        self,
        pipeline: Pipeline,
        layout: Layout,
        kinds: tuple[bad.Kind, ...],
        options: Options,
        encoder: Encoder | None = None,
    ) -> None:
        self._encoder = encoder
        self._layout = layout
        self._kinds = kinds
        self._seed = options.seed
        self._skew_ms = options.skew_ms
        self._marks = options.marks
        self._time_is_kafkas = pipeline.source.event_time == "kafka"
        self._before_ms = min(pipeline.source.max_ahead, _MAX_BEFORE_MS)

    def kind_of(self, number: Any) -> Any:
        """Return the index of the kind for a bad record's number, or for an array of them."""
        return (number + self._seed % len(self._kinds)) % len(self._kinds)

    def of(self, records: Records) -> Batch:
        """Make a batch of some records."""
        values: list[bytes | None] = [*schemas.encoded(self._encoder, self._layout.values(records.event))]
        for row in np.flatnonzero(records.kind >= 0).tolist():
            kind = self._kinds[self.kind_of(int(records.kind[row]))]
            values[row] = kind.sample(self._layout, int(records.event[row]))
        batch = Batch(
            number=records.event % self._layout.plan.keys,
            values=values,
            keys=self._layout.keys(records.event),
            timestamps=self._timestamps(records).tolist(),
        )
        if self._layout.has_envelopes:
            batch = self._with_envelopes(batch, records)
        return _marked(batch) if self._marks else batch

    def _with_envelopes(self, batch: Batch, records: Records) -> Batch:
        envelopes = self._layout.envelopes(records.event)
        for row in np.flatnonzero(records.kind >= 0).tolist():
            kind = self._kinds[self.kind_of(int(records.kind[row]))]
            envelopes[row] = kind.envelope(self._layout, int(records.event[row]))
        read = self._layout.places.values()
        return replace(
            batch,
            keys=[one.get(_KEY) for one in envelopes] if _KEY in read else batch.keys,
            headers=[[(place.name, raw) for place, raw in one.items() if place.kind == "header"] for one in envelopes],
            topics=[(one[_TOPIC] or b"").decode() for one in envelopes] if _TOPIC in read else None,
            partitions=[int(one[_PARTITION] or 0) for one in envelopes] if _PARTITION in read else None,
        )

    def _timestamps(self, records: Records) -> Any:
        times = self._layout.plan.times(records.event)
        if self._time_is_kafkas:
            return times
        # A bad event time may advance the watermark up to max_ahead past the Kafka timestamp. An earlier timestamp
        # keeps it from making valid events late, which would change the answers.
        return np.where(records.kind >= 0, np.maximum(times - self._before_ms, 1), self._clocks(records))

    def _clocks(self, records: Records) -> Any:
        """Return the present time on each producer's clock; 0 without --skew."""
        if not self._skew_ms:
            return 0
        off = (records.event % self._layout.plan.keys % 3 - 1) * self._skew_ms
        return clock.now_ms() + off


def _marked(batch: Batch) -> Batch:
    mark: Headers = [(MARK, b"")]
    if batch.headers is None:
        return replace(batch, headers=[mark] * len(batch.values))
    return replace(batch, headers=[own + mark for own in batch.headers])


class PathwayTopics:
    """The topics of a pathway with their numbers of partitions; assigns keys to partitions."""

    def __init__(self, partitions: Mapping[str, int]) -> None:
        self._topics = list(partitions)
        self._partitions = np.array(list(partitions.values()), dtype=np.int64)

    def rows(self, batch: Batch) -> Iterator[Row]:
        """Return a row per record. Keys are spread evenly over topics and partitions, unless the batch has some."""
        topic = batch.number % len(self._topics)
        if batch.topics is not None:
            topic = np.array([self._topics.index(name) for name in batch.topics], dtype=np.int64)
        partition = batch.number // len(self._topics) % self._partitions[topic]
        return zip(
            [self._topics[t] for t in topic.tolist()],
            batch.values,
            batch.keys,
            batch.partitions or partition.tolist(),
            batch.timestamps,
            strict=True,
        )
