"""Records as they arrive at a job, each with its origin: where it was on the cluster of its pathway."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.arrow_columns import to_list, to_mask
from surecount.engine.fields.reasons import RECORD_TOO_LARGE, RejectedError
from surecount.engine.fields.record_batches import Int64s, SourceRecords, offsets_from_lengths
from surecount.model.headers import (
    OMITTED_HEADER,
    ORIGIN_HEADERS,
    PREFIX,
    RELAYED_HEADER,
    REPLAYED_HEADER,
    SIZE_HEADER,
    TIMESTAMP_HEADER,
    WATERMARK_HEADER,
    is_of_generation,
)
from surecount.model.spec import MAX_EVENT_TIME_MS, SourceTopic

REPLAY = "replay"
"""The pathway of records in the replay topic that state no other origin."""

_RELAYED = "^[0-9]{1,9} [0-9]{1,18} [0-9]{1,18} [a-zA-Z0-9._-]+$"
_REPLAY_HEADERS = (*ORIGIN_HEADERS, TIMESTAMP_HEADER, f"{PREFIX}version", WATERMARK_HEADER)
"""Headers of records in the replay topic that are removed, because clean records get new ones."""
_INT64 = 1 << 63
_PARTITION, _OFFSET, _MS = (re.compile(pattern) for pattern in (rb"[0-9]{1,9}", rb"[0-9]{1,18}", rb"-?[0-9]{1,19}"))


@dataclass(frozen=True)
class Origin:
    """The position of a record on its pathway's cluster."""

    pathway: str
    topic: str
    partition: int
    offset: int


ReadTopics = tuple[tuple[str, str], ...]
"""Pathways and topics. Records refer to them by index."""


@dataclass(frozen=True)
class ReadAt:
    """Where a job has read each record, whatever origin it states. ``place`` is an index into ``places``.

    ``record_batch``, ``start`` and ``size`` locate its value in the JVM.
    """

    places: list[tuple[str, int]]
    place: Int64s
    offset: Int64s
    record_batch: Int64s
    start: Int64s
    size: Int64s


@dataclass(frozen=True)
class Arrived:
    """Records with their origins, one entry each. Columns that may have nulls are Arrow arrays.

    - ``topic_number``, ``partition``, ``offset``: the origin; ``topic_number`` is an index into ``read_topics``.
    - ``kafka_ms``: the timestamp on the pathway's cluster.
    - ``headers``: the records' headers, without those in which a relay or a replay states the origin.
    - ``relayed_ms``: when a relay copied the record, in ms since 1970; -1 if it is not a copy.
    - ``replayed``: whether the records were read from the replay topic.
    - ``any_age``: for those, which are never too old. With None, all of them.
    """

    values: pa.Array
    keys: pa.Array
    headers: pa.MapArray
    topic_number: Int64s
    partition: Int64s
    offset: Int64s
    kafka_ms: Int64s
    relayed_ms: Int64s
    read_topics: ReadTopics
    replayed: bool = False
    locate: Callable[[], ReadAt] | None = None
    any_age: npt.NDArray[np.bool_] | None = None

    def read_at(self) -> ReadAt:
        """Return where the records of a job's batch were read."""
        assert self.locate is not None
        return self.locate()


def sources(source_topics: Sequence[SourceTopic]) -> list[str]:
    """Return the topics that a job reads. For a relayed topic, that is the topic of the relay's copies."""
    return [*dict.fromkeys(source_topic.relay or source_topic.topic or "" for source_topic in source_topics)]


def read_topics(source_topics: Sequence[SourceTopic]) -> ReadTopics:
    """Return pathway and name of each topic that a job reads, in the order of :func:`sources`."""
    pathways = {source_topic.relay or source_topic.topic: source_topic.pathway for source_topic in source_topics}
    return tuple((pathways[topic], topic) for topic in sources(source_topics))


def arrive(records: SourceRecords, source: Int64s, partition: Int64s, source_topics: Sequence[SourceTopic]) -> Arrived:
    """Add origins to records. ``source`` has for each record the index of its topic in :func:`sources`.

    In a relay's topic, a header states the origin. It is trusted there, because only the relay can write to that topic,
    and ignored in all other topics. A copy without a valid header counts as a record of the relay's topic.
    """
    pathways = {source_topic.relay or source_topic.topic: source_topic.pathway for source_topic in source_topics}
    topics_seen = [*read_topics(source_topics)]
    topic_number, partition, offset = source.copy(), partition.copy(), records.offset.copy()
    relayed_ms = np.full(len(offset), -1)
    names, contents = records.headers.keys, records.headers.items
    header_rows = _rows_of_headers(records)
    is_kept = np.ones(len(names), bool)
    for relay in dict.fromkeys(source_topic.relay for source_topic in source_topics if source_topic.relay is not None):
        is_origin = pc.equal(names, RELAYED_HEADER).to_numpy(zero_copy_only=False)
        is_origin &= source[header_rows] == sources(source_topics).index(relay)
        is_kept &= ~is_origin
        # A null header does not match.
        is_origin[is_origin] = pc.match_substring_regex(contents.filter(pa.array(is_origin)), _RELAYED).fill_null(False)
        rows = header_rows[is_origin]
        parts = pc.split_pattern(contents.filter(pa.array(is_origin)).cast(pa.string()), " ").flatten()
        stated = [parts.take(pa.array(np.arange(part, len(parts), 4))) for part in range(4)]
        partition[rows], offset[rows], seconds = (part.cast(pa.int64()).to_numpy() for part in stated[:3])
        relayed_ms[rows] = np.minimum(seconds, MAX_EVENT_TIME_MS // 1000) * 1000
        topics = stated[3].dictionary_encode()
        topic_number[rows] = topics.indices.to_numpy() + len(topics_seen)
        topics_seen += [(pathways[relay], topic) for topic in to_list(topics.dictionary)]
    arrived = (
        records.values,
        records.keys,
        _filter_headers(records, is_kept),
        topic_number,
        partition,
        offset,
        records.kafka_ms,
        relayed_ms,
    )
    return Arrived(*arrived, tuple(topics_seen))


def arrive_again(records: SourceRecords, partition: Int64s, topic: str, generation: int = 1) -> Arrived:
    """Add origins to records of the replay topic, whose headers state the original origin and timestamp.

    The headers are trusted, because only ``surecount rejects replay`` can write to that topic. A record without a valid
    origin counts as a record of the replay topic, with the pathway :data:`REPLAY`.

    A replay may have any age, since it has searched for its event in what its own ``generation`` had counted. Another
    generation may have counted the raw record, and forgotten its id.
    """
    names, contents = records.headers.keys, records.headers.items
    is_ours = pc.is_in(names, pa.array(_REPLAY_HEADERS)).to_numpy(zero_copy_only=False)
    is_stated = is_ours | pc.equal(names, REPLAYED_HEADER).to_numpy(zero_copy_only=False)
    stated_headers: list[dict[str, bytes]] = [{} for _ in range(len(partition))]
    ours = pa.array(is_stated)
    rows = _rows_of_headers(records)[is_stated].tolist()
    columns = (rows, to_list(names.filter(ours)), to_list(contents.filter(ours)))
    for row, name, content in zip(*columns, strict=True):
        stated_headers[row][name] = content or b""
    kafka_ms = records.kafka_ms.copy()
    numbers: dict[tuple[str, str], int] = {}
    positions: list[tuple[int, int, int]] = []
    for row, stated in enumerate(stated_headers):
        origin = _stated_origin(stated) or Origin(REPLAY, topic, int(partition[row]), int(records.offset[row]))
        number = numbers.setdefault((origin.pathway, origin.topic), len(numbers))
        positions.append((number, origin.partition, origin.offset))
        ms = stated.get(TIMESTAMP_HEADER, b"")
        if _MS.fullmatch(ms) and -_INT64 <= int(ms) < _INT64:
            kafka_ms[row] = int(ms)
    topic_number, partitions, offsets = np.array(positions, np.int64).reshape(-1, 3).T
    headers, relayed_ms = _filter_headers(records, ~is_ours), np.full(len(kafka_ms), -1)
    arrived = (records.values, records.keys, headers, topic_number, partitions, offsets, kafka_ms, relayed_ms)
    any_age = [is_of_generation(stated.get(REPLAYED_HEADER, b""), generation) for stated in stated_headers]
    return Arrived(*arrived, tuple(numbers), replayed=True, any_age=np.array(any_age, bool))


def _rows_of_headers(records: SourceRecords) -> Int64s:
    """Return for each header the row of its record."""
    return np.repeat(np.arange(len(records.offset)), np.diff(records.headers.offsets.to_numpy()))


def split_headers(headers: pa.MapArray) -> tuple[Int64s, pa.Array, pa.Array]:
    """Return the number of headers of each record, and the names (as bytes) and values of all headers."""
    bounds = headers.offsets.to_numpy().astype(np.int64)
    first, number = int(bounds[0]), int(bounds[-1] - bounds[0])
    return np.diff(bounds), headers.keys.slice(first, number).view(pa.binary()), headers.items.slice(first, number)


def _filter_headers(records: SourceRecords, is_kept: npt.NDArray[np.bool_]) -> pa.MapArray:
    """Keep the headers for which the mask is true."""
    if is_kept.all():
        return records.headers
    chosen = pa.array(is_kept)
    return pa.MapArray.from_arrays(
        pa.array(offsets_from_lengths(np.bincount(_rows_of_headers(records)[is_kept], minlength=len(records.offset)))),
        records.headers.keys.filter(chosen),
        records.headers.items.filter(chosen),
    )


def _stated_origin(headers: dict[str, bytes]) -> Origin | None:
    """Return the origin that the headers state, or None if it is incomplete or invalid."""
    pathway, topic, partition, offset = (headers.get(name, b"") for name in ORIGIN_HEADERS)
    if not (pathway and topic and _PARTITION.fullmatch(partition) and _OFFSET.fullmatch(offset)):
        return None
    return Origin(pathway.decode("utf-8", "replace"), topic.decode("utf-8", "replace"), int(partition), int(offset))


def check_has_values(arrived: Arrived, excluded: Sequence[int]) -> None:
    """Raise RejectedError if a record was too large for its relay, unless its row is ``excluded`` by its envelope."""
    if not pc.any(pc.equal(arrived.headers.keys, SIZE_HEADER)).as_py():
        return
    counts, names, _ = split_headers(arrived.headers)
    rows = np.repeat(np.arange(len(counts)), counts)
    emptied = rows[to_mask(pc.equal(names, SIZE_HEADER.encode()))]
    # If the relay has left out the key or a header too, the envelope is no longer the producer's.
    if pc.any(pc.equal(names, OMITTED_HEADER.encode())).as_py() or not np.isin(emptied, excluded).all():
        raise RejectedError(RECORD_TOO_LARGE, "a relay copied it without its value: it is larger than a sink can write")
