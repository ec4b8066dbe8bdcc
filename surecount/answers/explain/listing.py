"""Take bundles apart again, as far as an answer lists their records. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import islice

import numpy as np

from surecount.answers.explain.records import Event, Traced
from surecount.answers.explain.shelf import MAX_OFFSET, Content, Shelf, grouped, joined
from surecount.audit.records.wide_ints import Ints
from surecount.history.journal.entries import EventId, Origin

_PARTS = 16
_SMALLEST_PART = 10_000
"""Bundles are taken apart in parts, each of which may have to unpack the whole shelf. So the parts are few."""


def in_order(records: Sequence[Traced], limit: int | None = None) -> Iterator[Traced]:
    """The first so many records by event time and origin, each for itself."""
    alone = sorted((record for record in records if record.bundle is None), key=_rank)
    parts = _earliest([record for record in records if record.bundle is not None], limit)
    unbundled = (record for part in parts for record in sorted(_each(part), key=_rank))
    return islice(merge(alone, unbundled, key=_rank), limit)


def _rank(record: Traced) -> tuple[int | None, Origin]:
    return record.event_time, record.origin


def ids_of(records: Sequence[Traced]) -> set[EventId]:
    """The event ids of records, and of all that they stand for."""
    ids = {record.event_id for record in records if record.bundle is None}
    ids.update(content.event_id for content in _contents(records))
    return {*filter(None, ids)}


def _contents(records: Sequence[Traced]) -> list[Content]:
    bundles = [record.bundle for record in records if record.bundle is not None]
    return bundles[0].shelf.contents(joined(bundle.first for bundle in bundles)) if bundles else []


def _rows(record: Traced) -> tuple[Shelf, Ints, Ints]:
    assert record.bundle is not None
    return record.bundle.shelf, record.bundle.first, record.bundle.last


def _times(record: Traced) -> Ints:
    times: Ints = np.max([event.alike.times() for event in record.events if event.alike], axis=0)
    return times


def _earliest(bundled: Sequence[Traced], limit: int | None) -> Iterator[list[Traced]]:
    """The first so many records of some bundles, in consecutive parts that are still bundled."""
    if not bundled:
        return
    sizes = [record.count for record in bundled]
    ranks = {source: rank for rank, source in enumerate(sorted({record.origin[:3] for record in bundled}))}
    sources = np.repeat([ranks[record.origin[:3]] for record in bundled], sizes)
    offsets = joined(shelf["origin"][first] & MAX_OFFSET for shelf, first, _ in map(_rows, bundled))
    chosen = np.lexsort((offsets, sources, joined(map(_times, bundled))))[:limit]
    begins = np.cumsum([0, *sizes])
    step = max(_SMALLEST_PART, len(chosen) // _PARTS + 1)
    for first in range(0, len(chosen), step):
        part = chosen[first : first + step]
        owners = np.searchsorted(begins, part, "right") - 1
        yield [bundled[owners[some[0]]].only(part[some] - begins[owners[some[0]]]) for some in grouped(owners)]


def _each(bundled: Sequence[Traced]) -> Iterator[Traced]:
    contents = iter(_contents(bundled))
    for record in bundled:
        shelf, first, last = _rows(record)
        columns = shelf["origin"][first], shelf["position"][last], shelf["timestamp"][first], _times(record)
        for origin, position, timestamp, time, *events in zip(
            *(column.tolist() for column in columns), *map(_events, record.events), strict=True
        ):
            value, schema_header, event_id = next(contents)
            places = shelf.places.origin(origin), shelf.places.origin(position)[1:]
            yield Traced(*places, timestamp, time, event_id, value, events, schema_header)


def _events(event: Event) -> Iterator[Event]:
    assert event.alike is not None
    columns = {field: event.alike.values(field).tolist() for field in event.values}
    window, booked = (event.key, event.start, event.end), (event.account, event.detail, event.counts)
    for at, time in enumerate(event.alike.times().tolist()):
        values = {field: column[at] for field, column in columns.items()}
        yield Event(event.aggregate, event.plan, *window, time, values, *booked)
