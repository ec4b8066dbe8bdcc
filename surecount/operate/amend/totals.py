"""Read what was written for some windows up to a cut: the totals of each key and window, in a fixed order."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

from confluent_kafka import Message

from surecount._util.sorting import Sorted
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of, partition_of, where
from surecount.engine.fields import times
from surecount.errors import SurecountError
from surecount.history.journal.entries import Cut, Span, offsets
from surecount.history.log import KafkaLog
from surecount.history.outputs.merging import Merged, Output, merge
from surecount.history.outputs.parsing import UNREADABLE, parse, to_json
from surecount.history.periods.bounds import shown, zone_of
from surecount.history.scope import Scope
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

_HEAD, _KEY, _START, _END = b'{"aggregate":"', b'","key":', b'},"start":"', b'","end":"'
_COUNT = b'","count":'
_FOREIGN = "only surecount may write to this topic; `surecount audit` lists such records"

OutputRow = tuple[str, int, int, bytes, bool, int, int, bytes]
"""The members of a cell, and those of an output."""


class Cell(NamedTuple):
    """A key and window. ``key`` is the key's object as JSON, byte for byte as in results. Cells sort in this order."""

    aggregate: str
    start: int
    end: int
    key: bytes

    @classmethod
    def of(cls, aggregate: str, start: int, end: int, key: Mapping[str, Any]) -> Cell:
        """The cell of a key whose fields are in the order of the pipeline file."""
        return cls(aggregate, start, end, to_json(key))

    def __str__(self) -> str:
        return self.named("UTC")

    def named(self, zone: str) -> str:
        """Name it for people, with its start on the clock of a zone."""
        return f"{self.aggregate} {self.key.decode()} {shown(self.start, zone)}"


@dataclass(slots=True)
class Written:
    """The outputs of a cell: results first, each kind by partition and offset."""

    cell: Cell
    outputs: list[Output]
    sets_kept_ms: int
    decimals: Collection[str]
    zone: str = "UTC"

    def merged(self) -> Merged:
        """Merge them. Raises SurecountError if one cannot be read."""
        try:
            return merge(self.outputs, self.sets_kept_ms, self.decimals)
        except UNREADABLE as error:
            problem = f"an output of {self.cell.named(self.zone)} cannot be read: {error!r}"
            raise SurecountError(problem, _FOREIGN, exit_code=1) from None


def read_totals(
    pipeline: Pipeline,
    cut: Cut,
    spans: Sequence[Span],
    *,
    keys: Collection[bytes] | None = None,
    on_progress: Callable[[int, int], object] = lambda _read, _all: None,
) -> Iterator[Written]:
    """Yield the cells of ``spans`` that have outputs before the cut, sorted. ``keys`` selects some by ``Cell.key``.

    All is read before the first is yielded. Deleted outputs are missing: ask :mod:`surecount.history.deletions.outputs`
    afterwards. ``on_progress`` gets numbers of offsets. Raises SurecountError.
    """
    if not spans:
        return
    ranges = output_ranges(pipeline, cut, spans)
    is_wanted = in_spans(spans)
    with Sorted[OutputRow]() as rows:
        for runs in KafkaLog(pipeline.kafka).scan(ranges, on_progress):
            for (topic, _), messages in runs:
                found = output_rows(messages, is_correction=topic == pipeline.topics.corrections)
                rows.extend(row for row in found if is_wanted(row[0], row[1]) and (keys is None or row[3] in keys))
        yield from grouped(pipeline, rows)


def output_rows(messages: Iterable[Message], *, is_correction: bool) -> Iterator[OutputRow]:
    """A row for each record. Raises SurecountError for one that is no output."""
    for message in messages:
        value = message.value() or b""
        try:
            cell = cell_of(value)
        except UNREADABLE:
            what = f"the record {where(message)} is no result of surecount"
            raise SurecountError(what, _FOREIGN, exit_code=1) from None
        yield *cell, is_correction, partition_of(message), offset_of(message), value


def by_spelled_window(messages: Iterable[Message]) -> Iterable[list[Message]]:
    """Group records whose aggregate, start and end are spelled alike."""
    groups: defaultdict[tuple[bytes, bytes], list[Message]] = defaultdict(list)
    for message in messages:
        head, _, rest = (message.value() or b"").partition(_START)
        groups[head.partition(_KEY)[0], rest.partition(_COUNT)[0] or head].append(message)
    return groups.values()


def grouped(pipeline: Pipeline, rows: Iterable[tuple[Any, ...]]) -> Iterator[Written]:
    """Group sorted rows, each of a cell's members and an output's."""
    decimals = {
        aggregate.name: {one.field.name for one in aggregate.measures if one.field.type == "decimal"}
        for aggregate in pipeline.spec().aggregates
    }
    zones = {name: zone_of(pipeline, name) for name in decimals}
    spec = pipeline.spec()
    for cell, group in groupby(rows, itemgetter(0, 1, 2, 3)):
        outputs = [Output(*row[4:]) for row in group]
        kept_ms = spec.sets_kept_ms(cell[0])
        yield Written(Cell(*cell), outputs, kept_ms, decimals.get(cell[0], ()), zones.get(cell[0], "UTC"))


def cell_of(value: bytes) -> tuple[str, int, int, bytes]:
    """The members of an output's cell. What the job has spelled needs no parser: a key holds no object."""
    head, _, rest = value.partition(_START)
    aggregate, _, key = head.partition(_KEY)
    bounds = rest.partition(_COUNT)[0]
    if len(bounds) < len(rest) and aggregate.startswith(_HEAD) and key:
        return *_window(aggregate, bounds), key + b"}"
    members = parse(value)
    start, end = (times.from_rfc3339(members[name]) for name in ("start", "end"))
    return str(members["aggregate"]), start, end, to_json(members["key"])


@lru_cache(maxsize=4096)
def _window(aggregate: bytes, bounds: bytes) -> tuple[str, int, int]:
    start, end = (times.from_rfc3339(text.decode()) for text in bounds.split(_END))
    return aggregate[len(_HEAD) :].decode(), start, end


def in_spans(spans: Sequence[Span]) -> Callable[[str, int], bool]:
    """Tells whether the spans have an aggregate's window, by its start."""
    return lru_cache(maxsize=4096)(lambda aggregate, start: any(span.has(aggregate, start) for span in spans))


def output_ranges(pipeline: Pipeline, cut: Cut, spans: Sequence[Span]) -> dict[TopicPartition, tuple[int, int]]:
    """The offsets before a cut that may have outputs of some spans."""
    since = min(span.begin for span in spans)
    results, corrections = pipeline.topics.results, pipeline.topics.corrections
    ends = {at: end for at, end in offsets(cut.outputs).items() if at[0] in (results, corrections) and end}
    begins = {at: low for at, (low, _) in topics.offsets(pipeline.kafka, [results, corrections]).items()}
    ranges = {at: (min(begins[at], end), end) for at, end in ends.items()}
    return Scope.of(since, FOREVER, [pipeline]).ranges(pipeline, KafkaLog(pipeline.kafka), ranges)
