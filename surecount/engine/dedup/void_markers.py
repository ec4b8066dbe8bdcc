"""The markers with which ``surecount void`` tells ingest of void event ids, in the replay topic.

A marker has no value. Its header ``surecount.void`` is a JSON array with the texts of the id's fields. Anything else in
that topic is a record, also one whose header is invalid: it is rejected as a tombstone, and so not lost in silence.

A marker of ``surecount recount`` also has an event time. Ingest holds its id as if it had passed that event.

A marker is for one generation, and the others skip it: they may read ids by another rule.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

import numpy as np
import orjson
import pyarrow as pa

from surecount.engine.dedup.id_log import Ids, Int64s
from surecount.engine.dedup.ids import buckets_of, of_fields
from surecount.engine.fields.binary import value_bytes
from surecount.engine.fields.record_batches import ENTRY, Batch, Single, split
from surecount.model.headers import GENERATION_HEADER, REPLAYED_HEADER, TIME_HEADER, VOID_HEADER

_PIECE = b"\xff" * 8
"""Begins a piece with void ids. A piece with records begins with a length."""
_TIMED_PIECE = b"\xfe" * 8
_VOID = -1


@dataclass(frozen=True)
class KnownVoids:
    """The void ids that a rebuilt generation knows before its first record, as pieces by bucket."""

    buckets: int = 1
    by_bucket: dict[int, bytes] = field(default_factory=dict)

    @classmethod
    def of(cls, texts: Sequence[Sequence[str]], buckets: int) -> KnownVoids:
        """Hash the texts of some ids."""
        return cls(buckets, dict(pieces(_ids(texts), buckets)) if texts else {})

    def of_key(self, key: int) -> Ids | None:
        """The ids of the bucket with this key, if it has any."""
        return ids_in(self.by_bucket.get(key % self.buckets, b""))


def take_timed(batch: Batch, generation: int = 1) -> tuple[Batch | None, Ids, Int64s]:
    """Split a batch into its records (None if it has only markers), the ids of its markers, and their times or -1.

    Markers have no value, so the values of the records keep the places by which rejects refer to them in the JVM.
    """
    texts: list[tuple[list[str], int]] = []
    kept: list[list[Single]] = [[] for _ in batch.source]
    has_markers = False
    if (np.frombuffer(value_bytes(batch.columns[0]), ENTRY)["size"] < 0).any():
        for single in split(batch.columns):
            if (marked := _marked(single)) is None:
                kept[single.record_batch].append(single)
                continue
            has_markers = True
            if _is_of(single, generation):
                texts.append(marked)
    if not has_markers:
        return batch, np.empty((0, 2), np.uint64), np.empty(0, np.int64)
    columns = tuple(
        pa.array([b"".join(single.columns[column] for single in singles) for singles in kept], pa.binary())
        for column in range(len(batch.columns))
    )
    texts.sort(key=lambda marked: len(marked[0]))
    times = np.array([time for _, time in texts], np.int64)
    return replace(batch, columns=columns) if any(kept) else None, _ids([fields for fields, _ in texts]), times


def pieces(ids: Ids, buckets: int) -> Iterator[tuple[int, bytes]]:
    """Encode void ids for deduplication, once for each bucket that has some."""
    bucket = buckets_of(ids, buckets)
    return ((number, _PIECE + ids[bucket == number].tobytes()) for number in np.unique(bucket).tolist())


def timed_pieces(ids: Ids, times: Int64s, buckets: int) -> Iterator[tuple[int, bytes]]:
    """Encode markers of both kinds."""
    is_void = times == _VOID
    yield from pieces(ids[is_void], buckets)
    rows, bucket = np.column_stack([ids, times.view(np.uint64)])[~is_void], buckets_of(ids[~is_void], buckets)
    yield from ((number, _TIMED_PIECE + rows[bucket == number].tobytes()) for number in np.unique(bucket).tolist())


def timed_in(piece: bytes) -> tuple[Ids, Int64s] | None:
    """Return the ids and event times of a piece with markers of recounts, or None."""
    if not piece.startswith(_TIMED_PIECE):
        return None
    rows = np.frombuffer(piece, "<u8", offset=len(_TIMED_PIECE)).reshape(-1, 3)
    return np.ascontiguousarray(rows[:, :2]), rows[:, 2].astype(np.int64)


def ids_in(piece: bytes) -> Ids | None:
    """Return the void ids of a piece, or None if it has records."""
    return np.frombuffer(piece, "<u8", offset=len(_PIECE)).reshape(-1, 2) if piece.startswith(_PIECE) else None


def _marked(single: Single) -> tuple[list[str], int] | None:
    headers = dict(single.headers())
    if single.entry["size"] >= 0 or REPLAYED_HEADER.encode() in headers:
        return None
    try:
        texts = orjson.loads(headers.get(VOID_HEADER.encode()) or b"")
    except ValueError:
        return None
    if not (isinstance(texts, list) and {*map(type, texts)} == {str}):
        return None
    time = headers.get(TIME_HEADER.encode()) or b""
    return texts, int(time) if time.isdigit() and len(time) < 16 else _VOID


def _is_of(marker: Single, generation: int) -> bool:
    return dict(marker.headers()).get(GENERATION_HEADER.encode(), b"1") == b"%d" % generation


def _ids(texts: Sequence[Sequence[str]]) -> Ids:
    if not texts:
        return np.empty((0, 2), np.uint64)
    # After a change of source.event_id, markers differ in their number of fields.
    by_length = [[marked for marked in texts if len(marked) == length] for length in sorted({*map(len, texts)})]
    columns = ([pa.array(column, pa.string()) for column in zip(*rows, strict=True)] for rows in by_length)
    return np.concatenate([of_fields(fields) for fields in columns])
