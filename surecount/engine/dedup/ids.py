"""Event ids: 128-bit hashes of an event's id fields, or of its origin.

Ids are kept in state, so their computation must never change. It is XXH3-128 over the id's bytes, as two 64-bit words.
A field's bytes are its UTF-8 text, integers as decimal text. Several fields are concatenated, each preceded by its
length and a colon. The digest of a value is kept, too: it is the upper half of XXH3-64 over the value's bytes.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from itertools import chain

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from xxhash import xxh3_64_digest, xxh3_128_digest

from surecount.engine.dedup.id_log import UNKNOWN, Digests, Ids
from surecount.engine.fields.arrow_columns import offsets, to_list
from surecount.engine.fields.binary import value_bytes

assert sys.byteorder == "little", "event ids are stored as little-endian words"


def of_fields(columns: Sequence[pa.Array]) -> Ids:
    """Return the ids of records by their id fields: at least one string, bool or int64 column, without nulls."""
    texts = [column.cast(pa.string()) for column in columns]
    if (rows := _of_one_width(texts)) is not None:
        return _hashed(rows)
    if len(texts) > 1:
        parts = [part for text in texts for part in (pc.binary_length(text).cast(pa.string()), ":", text)]
        texts = [pc.binary_join_element_wise(*parts, "")]
    return _hashed(to_list(texts[0].cast(pa.binary())))


def _of_one_width(texts: Sequence[pa.Array]) -> Iterable[bytes] | None:
    """Return the bytes of the ids if each field has one length, as UUIDs do. That takes a third of the time."""
    parts = []
    for text in texts:
        lengths = np.diff(offsets(text)) if isinstance(text, pa.Array) else np.zeros(0)
        if not len(lengths) or not 0 < lengths[0] == np.min(lengths) == np.max(lengths):
            return None
        parts += [np.frombuffer(prefix := b"%d:" % lengths[0], f"V{len(prefix)}")] if len(texts) > 1 else []
        parts.append(np.frombuffer(value_bytes(text), f"V{lengths[0]}"))
    joined = np.empty(len(texts[0]), [(str(at), part.dtype) for at, part in enumerate(parts)])
    for at, part in enumerate(parts):
        joined[str(at)] = part
    rows = joined.view(f"V{joined.itemsize}")
    # So many bytes objects stay in the CPU's cache.
    return chain.from_iterable(rows[at : at + 1_000].tolist() for at in range(0, len(rows), 1_000))


def of_origins(origins: Iterable[tuple[str, str, int, int]]) -> Ids:
    """Return the ids of records without id fields, by pathway, topic, partition and offset."""
    return _hashed(f"{pathway} {topic} {partition} {offset}".encode() for pathway, topic, partition, offset in origins)


def digests_of(values: pa.Array) -> Digests:
    """Return a digest of 32 bits for each value of a binary array. None of them is :data:`UNKNOWN`."""
    hashes = np.fromiter(map(xxh3_64_digest, to_list(values.fill_null(b"") if values.null_count else values)), "S8")
    digests: Digests = np.maximum(hashes.view(">u4")[::2], UNKNOWN + 1).astype("<u4")
    return digests


def buckets_of(ids: Ids, number: int) -> np.ndarray:
    """Return the bucket of each id. It depends on the second word, because a bucket's ids are sorted by the first."""
    return (ids[:, 1] % np.uint64(number)).astype(np.int64)


def _hashed(values: Iterable[bytes]) -> Ids:
    return np.fromiter(map(xxh3_128_digest, values), "S16").view("<u8").reshape(-1, 2)
