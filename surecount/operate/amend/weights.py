"""Weigh the records and the outputs of closed windows from a sample on, for :mod:`surecount.history.cuts.alignment`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from hashlib import blake2b

import numpy as np

from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.count import Inputs
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.alignment import Weight
from surecount.history.cuts.closed_until import Output, output_of
from surecount.history.cuts.progress import Sample
from surecount.history.journal.entries import Span
from surecount.history.kept import scan_kept
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import between
from surecount.history.versions import ConfigVersion
from surecount.model.config import Kafka


class Weights:
    """Each record weighs a hash of its key and window, if that ends by ``until`` and is in one of the ``spans``.

    Without ``spans``, all closed windows count.
    """

    def __init__(
        self, kafka: Kafka, versions: Sequence[ConfigVersion], spans: Sequence[Span], until: int, first: Sample
    ) -> None:
        self._kafka, self._spans, self._until = kafka, spans, until
        self._pipeline = versions[-1].pipeline.model_copy(update={"kafka": kafka})
        self._plans = Plans(versions)
        self._inputs = Inputs(versions, self._plans)
        self.of_records: Weight = _Running(first.read, lambda ranges: self._weight(self._expected(ranges)))
        self.of_outputs: Weight = _Running(first.written_stable, lambda ranges: self._weight(self._written(ranges)))

    def _weight(self, outputs: Iterable[Output]) -> int:
        return sum(
            one.records * int.from_bytes(blake2b(repr(one[:-1]).encode(), digest_size=16).digest())
            for one in outputs
            if one.end <= self._until
            and (not self._spans or any(span.has(one.aggregate, one.start) for span in self._spans))
        )

    def _written(self, ranges: Ranges) -> Iterable[Output]:
        return filter(None, map(output_of, KafkaLog(self._kafka).messages(ranges)))

    def _expected(self, ranges: Ranges) -> Iterator[Output]:
        for runs in scan_kept(self._pipeline, ranges):
            for version, _, _, _, judged in self._inputs.judged(runs):
                counted = judged.counted
                for own, plan in self._plans.by_version[version]:
                    windows = windows_of(self._plans.all[own])
                    starts = windows.start_of(counted.times[counted.wanted[plan.number]])
                    ends = windows.end_of(starts)
                    if len(late := np.flatnonzero(ends <= self._until)):
                        keys = (column.take(late).to_pylist() for column in plan.key_columns(counted))
                        cells = Counter(zip(starts[late].tolist(), ends[late].tolist(), *keys, strict=True))
                        for (start, end, *key), records in cells.items():
                            texts = (value.decode() if isinstance(value, bytes) else str(value) for value in key)
                            yield Output(plan.name, start, end, tuple(sorted(texts)), records)


class _Running:
    """The weight from some offsets to others. What it has weighed is not read again."""

    def __init__(self, begins: Offsets, weigh: Callable[[Ranges], int]) -> None:
        self._known, self._weigh = [(begins, 0)], weigh

    def __call__(self, ends: Offsets) -> int:
        before = [one for one in self._known if all(offset <= ends[at] for at, offset in one[0].items())]
        begins, weight = max(before or self._known[:1], key=lambda one: sum(one[0].values()))
        if begins != ends:
            weight += self._weigh(between(begins, ends))
            self._known.append((ends, weight))
        return weight
