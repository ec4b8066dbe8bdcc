"""Turn a consumer's messages into runs of records, and add these to a batch."""

from __future__ import annotations

import json
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount.answers.view.batch import Batch
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.fates.rejects.reading import Reject
from surecount.model.headers import PREFIX

_SAMPLE_BYTES = 500


class Run(NamedTuple):
    """Records that follow each other in a partition, and the offset after them.

    ``records`` are the values of outputs, or the whole messages of rejects. ``size`` is the bytes of their values.
    A run without records marks the end of the partition: what is before it may be transaction markers.
    """

    at: TopicPartition
    offsets: Sequence[int]
    records: Sequence[Any]
    end: int
    size: int = 0

    def since(self, offset: int) -> Run:
        """Return the run without the records before an offset."""
        first = bisect_left(self.offsets, offset)
        return self._replace(offsets=self.offsets[first:], records=self.records[first:]) if first else self

    def add_to(self, batch: Batch, rejects_topic: str) -> None:
        """Add the records to a batch."""
        if self.at[0] == rejects_topic:
            for offset, reject in zip(self.offsets, map(Reject.of, self.records), strict=True):
                batch.add_reject(self.at, offset, reject.reason, sample_of(reject))
        else:
            batch.add(self.at, self.offsets, self.records)
        batch.ends[self.at] = self.end


def runs_of(messages: Sequence[Any], rejects_topic: str) -> Iterator[Run | Message]:
    """Group the records among some messages. A message that is an error stays as it is."""
    labels = [message.error() is None and (message.topic(), message.partition()) for message in messages]
    begin = 0
    for at, same in groupby(labels):
        run = messages[begin : begin + len([*same])]
        begin += len(run)
        if not at:
            yield from run
            continue
        offsets = [message.offset() for message in run]
        values = [message.value() or b"" for message in run]
        yield Run(at, offsets, run if at[0] == rejects_topic else values, offsets[-1] + 1, sum(map(len, values)))


def end_of_partition(at: TopicPartition, message: Message) -> Run:
    """Return the run for a consumer's message that it has reached the end of a partition."""
    return Run(at, (), (), offset_of(message))


def halves(runs: Sequence[Run]) -> list[Sequence[Run]]:
    """Divide some runs, or the records of the only one. Returns nothing for less than two records."""
    if half := len(runs) // 2:
        return [runs[:half], runs[half:]]
    if not runs or not (half := len(runs[0].offsets) // 2):
        return []
    [run] = runs
    first = run._replace(offsets=run.offsets[:half], records=run.records[:half], end=run.offsets[half - 1] + 1)
    return [[first], [run.since(first.end)]]


def sample_of(reject: Reject) -> str:
    """A reject as JSON, with the beginnings of its key and value, and its timestamp in the rejects topic."""
    shown = replace(
        reject,
        key=(reject.key or b"")[:_SAMPLE_BYTES],
        value=(reject.value or b"")[:_SAMPLE_BYTES],
        headers=tuple((name, value) for name, value in reject.headers if name.startswith(PREFIX)),
    )
    return json.dumps(shown.to_dict() | {"written_ms": reject.written_ms})
