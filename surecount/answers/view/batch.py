"""Collect what is read from Kafka between two commits of the database. Pure.

Adjustments are only listed here; :mod:`surecount.answers.view.adjusting` merges them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, compress
from operator import not_

from surecount.answers.view.output_columns import OutputColumns, Unreadable, read_columns
from surecount.answers.view.records import Adjustment, Missing, Shape, Wanted, Window, key_text
from surecount.cluster.kafka.partition import TopicPartition


@dataclass
class Booked:
    """A number of counted or rejected records. ``sample`` is the last reject as JSON.

    ``adjusted`` is the part of ``records`` that came in adjustments. ``voided`` is what voids have taken out of it.
    """

    records: int = 0
    sample: str | None = None
    adjusted: int = 0
    voided: int = 0


@dataclass
class Batch:
    """What is read from Kafka between two commits of the database.

    - ``ends``: the next offset to read of each partition.
    - ``closed``: the latest end of a window in each partition.
    - ``sums``: what needs a column, by shape, as the keys of a dict.
    - ``outputs``: the results and the ordinary corrections, by shape. A shape that has only adjustments is there, too.
    - ``corrections``: each with its partition and offset. Adjustments are corrections, too.
    - ``adjustments``: their number.
    - ``books``: the numbers of records, by topic, partition, and aggregate or reason.
    """

    ends: dict[TopicPartition, int] = field(default_factory=dict)
    closed: dict[TopicPartition, str] = field(default_factory=dict)
    sums: dict[Shape, dict[Wanted, None]] = field(default_factory=dict)
    outputs: dict[Shape, list[OutputColumns]] = field(default_factory=dict)
    corrections: list[tuple[int, int, Window]] = field(default_factory=list)
    books: dict[tuple[str, int, str], Booked] = field(default_factory=dict)
    missing: list[Missing] = field(default_factory=list)
    adjustments: int = 0

    def add(self, topic_partition: TopicPartition, offsets: Sequence[int], values: Sequence[bytes]) -> None:
        """Add the next records of a partition. One that cannot be read is noted as missing."""
        if not offsets:
            return
        self.ends[topic_partition] = offsets[-1] + 1
        for read in read_columns(topic_partition[1], offsets, values):
            if isinstance(read, Unreadable):
                self.missing.append(Missing(*topic_partition, read.offset, read.offset, read.reason))
            else:
                self._add(topic_partition, read)

    def add_reject(self, topic_partition: TopicPartition, offset: int, reason: str, sample: str) -> None:
        """Count a reject."""
        self.ends[topic_partition] = offset + 1
        booked = self._book(topic_partition, key_text(reason, 1))
        booked.records, booked.sample = booked.records + 1, sample

    def ordinary(self) -> Iterator[OutputColumns]:
        """The results and the ordinary corrections of all shapes."""
        return chain.from_iterable(self.outputs.values())

    def divided(self, groups: Sequence[Sequence[Shape]]) -> list[Batch]:
        """A batch with the outputs of each group of shapes. Every shape is in one group."""
        if len(groups) == 1:
            return [self]
        parts = [Batch(outputs={shape: self.outputs[shape] for shape in shapes}) for shapes in groups]
        by_shape = {shape: part for part in parts for shape in part.outputs}
        for output in self.corrections:
            part = by_shape[output[2].shape]
            part.corrections.append(output)
            part.adjustments += output[2].adjustment is not None
        return parts

    def _add(self, topic_partition: TopicPartition, outputs: OutputColumns) -> None:
        self.sums.setdefault(outputs.shape, {}).update(dict.fromkeys(outputs.wanted))
        self._book(topic_partition, outputs.shape.aggregate).records += sum(outputs.totals.counts)
        of_shape = self.outputs.setdefault(outputs.shape, [])
        if outputs.late_by_ms.count(None) < len(outputs):
            self._list_corrections(topic_partition, outputs)
        if any(outputs.adjustments):
            outputs = outputs.only([row for row, adjustment in enumerate(outputs.adjustments) if adjustment is None])
        if outputs:
            of_shape.append(outputs)
        # Partial windows tell nothing: those of a removed aggregate are written before they end.
        closed = max(compress(outputs.ends, map(not_, outputs.totals.partials)), default="")
        if closed > self.closed.get(topic_partition, ""):
            self.closed[topic_partition] = closed

    def _list_corrections(self, topic_partition: TopicPartition, outputs: OutputColumns) -> None:
        for row, late_by_ms in enumerate(outputs.late_by_ms):
            if late_by_ms is None:
                continue
            *_, window = output = outputs.output(row)
            self.corrections.append(output)
            if window.adjustment is not None:
                self._adjust(topic_partition, window, window.adjustment)

    def _adjust(self, topic_partition: TopicPartition, window: Window, adjustment: Adjustment) -> None:
        if (total := adjustment.total) is not None:
            self.sums[window.shape].update(dict.fromkeys([*total.sums, *total.parts]))
        booked = self._book(topic_partition, window.shape.aggregate)
        booked.adjusted += window.count
        booked.voided -= window.count if adjustment.id.startswith("void-") else 0
        self.adjustments += 1

    def _book(self, topic_partition: TopicPartition, name: str) -> Booked:
        at = (*topic_partition, name)
        if (booked := self.books.get(at)) is None:
            booked = self.books[at] = Booked()
        return booked
