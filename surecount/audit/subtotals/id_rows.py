"""A row for each record of a job that deduplicates inline: all that the proof of deduplication needs of it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import repeat
from typing import Any, NamedTuple

import msgspec
import numpy as np
from xxhash import xxh3_64_intdigest

from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins, PathwayPartitions
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, joined_rows, rows_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.dropped import Fates

ACCEPTED, FILTERED, INVALID = range(3)
"""The verdict on a record before deduplication."""

ID_ROW = np.dtype(
    [
        ("id", "<u8"),
        ("check", "<u4"),
        ("position", "<u8"),
        ("time", "<i8"),
        ("watermark", "<i8"),
        ("content", "<u4"),
        ("value", "<u2"),
        ("fate", "u1"),
        ("verdict", "u1"),
    ]
)
"""``fate`` and ``watermark`` are what the list of dropped records says. Records with equal ``content`` would add the
same to the same aggregates. ``value`` is a digest of the record's value, or 0 if more than that has decided. Ids, times
and digests of records that are not accepted are 0."""

_CACHED_ROWS = 16_384
_CONTENT_MASK = np.uint64((1 << 24) - 1)
_OFFSET_MASK = np.uint64((1 << OFFSET_BITS) - 1)
_BITS = np.uint64(OFFSET_BITS)
_ENCODER = msgspec.json.Encoder(enc_hook=repr)
"""A user's function may make a type of its own."""


class IdRows(NamedTuple):
    """Some rows. The upper bits of a position are an index into ``partitions``: pathway, topic and partition."""

    rows: Rows
    partitions: Sequence[tuple[str, str, int]]

    def positions_in(self, numbers: PathwayPartitions) -> Origins:
        """The positions, as another numbering has them."""
        firsts = np.array([numbers.first(*name) for name in self.partitions], np.uint64)
        return np.array(firsts[self._indexes] + self._offsets)

    def are_in(self, ranges: Ranges) -> Mask:
        """Whether each record is within some ranges of offsets."""
        bounds = [ranges.get((topic, partition), (0, 0)) for _, topic, partition in self.partitions]
        begins, ends = np.array(bounds, np.uint64).reshape(-1, 2).T
        return np.array((begins[self._indexes] <= self._offsets) & (self._offsets < ends[self._indexes]))

    def are_of(self, topic: str) -> Mask:
        """Whether each record is in a topic."""
        return np.array([name[1] == topic for name in self.partitions], bool)[self._indexes]

    def places(self) -> list[tuple[TopicPartition, int]]:
        """The partition and the offset of each record."""
        partitions = [(topic, partition) for _, topic, partition in self.partitions]
        return [*zip(map(partitions.__getitem__, self._indexes.tolist()), self._offsets.tolist(), strict=True)]

    def only(self, chosen: Mask) -> IdRows:
        """The chosen rows."""
        return IdRows(self.rows.compress(chosen), self.partitions)

    def slices(self) -> Iterator[IdRows]:
        """The rows, as many at a time as fit into a processor's cache."""
        for begin in range(0, len(self.rows), _CACHED_ROWS):
            yield IdRows(self.rows[begin : begin + _CACHED_ROWS], self.partitions)

    @property
    def _indexes(self) -> Ints:
        return np.asarray(self.rows["position"] >> _BITS).astype(np.int64)

    @property
    def _offsets(self) -> U64:
        return np.array(self.rows["position"] & _OFFSET_MASK)


def id_rows(ids: Rows, positions: Origins, judged: Judged, fates: Fates) -> Rows:
    """The rows of some records, from the verdicts before deduplication. They have no digests yet."""
    is_accepted = judged.accepted
    verdicts = np.where(is_accepted, ACCEPTED, FILTERED)
    verdicts[[*judged.rejected]] = INVALID
    return rows_of(
        ID_ROW,
        len(positions),
        id=ids["id"] * is_accepted,
        check=ids["check"],
        position=positions,
        time=judged.times * is_accepted,
        watermark=fates.watermarks,
        fate=fates.codes,
        verdict=verdicts,
    )


def add_digests(rows: Rows, judged: Judged, plans: Sequence[AggregatePlan], values: Sequence[bytes | None]) -> None:
    """Set ``content``, and ``value`` unless ``values`` is empty."""
    is_accepted = rows["verdict"] == ACCEPTED
    rows["content"] = _contents(judged, plans) * is_accepted
    if values:
        rows["value"] = _value_digests(values) * is_accepted


def joined(several: Sequence[IdRows]) -> IdRows:
    """The rows of all, in one numbering."""
    numbers = PathwayPartitions()
    rows = joined_rows([one.rows for one in several])
    rows["position"] = np.concatenate([one.positions_in(numbers) for one in several])
    return IdRows(rows, numbers.names)


def _value_digests(values: Sequence[bytes | None]) -> U64:
    whole = np.fromiter((xxh3_64_intdigest(value or b"") for value in values), np.uint64, len(values))
    return whole % np.uint64(0xFFFF) + np.uint64(1)


def _contents(judged: Judged, plans: Sequence[AggregatePlan]) -> U64:
    """A digest of each record's aggregates, keys and measured values. The events of a transform add their times."""
    events = judged.counted
    fields = dict.fromkeys(field for plan in plans for field in plan.fields)
    aggregates = np.packbits(events.wanted, axis=0).tolist()
    times = repeat(0) if judged.events is None else events.times.tolist()
    digests = _row_digests([times, *aggregates, *(events.columns[field] for field in fields)], len(events.times))
    if judged.events is None:
        return digests & _CONTENT_MASK
    of_records = np.zeros(len(judged.times), np.uint64)
    np.add.at(of_records, judged.of_events, digests)
    return of_records & _CONTENT_MASK


def _row_digests(columns: Sequence[Iterable[Any]], size: int) -> U64:
    """Digest the JSON of each row. The values of a column have one type, so it is equal only for equal rows."""
    spelled = map(_ENCODER.encode, zip(*columns, strict=False))
    return np.fromiter(map(xxh3_64_intdigest, spelled), np.uint64, size)
