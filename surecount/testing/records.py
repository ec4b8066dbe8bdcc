"""The records that a test sends."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from surecount._util import clock
from surecount.engine.decoding.decode import Batch, Decoder, Int64s
from surecount.engine.decoding.samples import Sample, batch_of
from surecount.engine.fields import times
from surecount.model.spec import Spec
from surecount.operate.lifecycle.local_job import scanned


@dataclass(frozen=True)
class Record:
    """A record of a source topic.

    ``value`` is bytes, a string, None for a tombstone, or an object to be sent as JSON. ``timestamp_ms`` is the Kafka
    timestamp; by default it is the event time, or the present time if the event time cannot be read. ``topic`` defaults
    to the pipeline's first.
    """

    value: Any
    timestamp_ms: int | None = None
    key: bytes | str | None = None
    headers: Mapping[str, bytes | str | None] = field(default_factory=dict, hash=False)
    topic: str | None = None
    partition: int = 0

    @property
    def content(self) -> bytes | None:
        """The value as bytes, or None for a tombstone."""
        if self.value is None or isinstance(self.value, bytes):
            return self.value
        return _encoded(self.value if isinstance(self.value, str) else json.dumps(self.value))

    def sent_ms(self, spec: Spec, topic: str = "") -> int:
        """Return the Kafka timestamp, in ms since 1970."""
        return int(as_batch([self], spec, topic).kafka_ms[0])


def _encoded(content: bytes | str | None) -> bytes | None:
    # With surrogatepass, tests can send invalid UTF-8.
    return content.encode("utf-8", "surrogatepass") if isinstance(content, str) else content


def as_batch(records: Sequence[Record], spec: Spec, topic: str) -> Batch:
    """A batch of at least one record, with their Kafka timestamps. ``topic`` is for the records that name none."""
    samples = []
    for record in records:
        headers = tuple((name, _encoded(content)) for name, content in record.headers.items())
        key = _encoded(record.key)
        samples.append(Sample(record.content, record.timestamp_ms, key, headers, record.topic, record.partition))
    batch = batch_of(samples, topic, -1)
    if unstamped := [row for row, sample in enumerate(samples) if sample.timestamp_ms is None]:
        chosen = batch if len(unstamped) == len(samples) else batch_of([samples[row] for row in unstamped], topic, -1)
        batch.kafka_ms[unstamped] = _event_times(chosen, spec)
    return batch


def _event_times(batch: Batch, spec: Spec) -> Int64s:
    """Return the event time of each record, or the present time if that cannot be read."""
    # Without aggregates, every record is filtered, and only its event time is read.
    of_time = replace(spec, aggregates=(), event_id=(), checks=(), where=(), decode=None)
    columns, _ = Decoder(of_time)(scanned(of_time, batch))
    time_ms = np.full(len(batch.values), -1)
    np.maximum.at(time_ms, columns.filtered_rows, columns.filtered_ms)
    return np.where(times.are_times(time_ms), time_ms, clock.now_ms())
