"""Give the accepted records of a batch their event ids, and group them by the bucket that deduplicates them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.decoding.accepted import SCHEMA, Records
from surecount.engine.decoding.arrivals import Arrived, check_has_values
from surecount.engine.decoding.decode import Columns
from surecount.engine.dedup.ids import buckets_of, of_fields, of_origins
from surecount.engine.fields.reasons import RECORD_TOO_LARGE, RejectedError
from surecount.engine.fields.record_batches import MAX_KEY_AND_HEADERS
from surecount.model.headers import WITHHELD_HEADER
from surecount.model.spec import Field


def by_bucket(
    arrived: Arrived, columns: Columns, event_id: Sequence[Field], buckets: int
) -> Iterator[tuple[int, Records]]:
    """Group the accepted records of a batch by the bucket of their id, in order of arrival.

    Raises RejectedError if a record's key and headers are too large, or if it was too large for its relay.
    """
    check_has_values(arrived, columns.excluded_tombstones)
    if len(columns.rows) == 0:
        return
    if pc.any(pc.equal(arrived.headers.keys, WITHHELD_HEADER)).as_py():
        detail = f"its key and headers have over {MAX_KEY_AND_HEADERS >> 20} MiB, which ingest cannot copy"
        raise RejectedError(RECORD_TOO_LARGE, detail)
    columns = columns.of_records()
    in_order = np.argsort(columns.rows, kind="stable")
    rows = columns.rows[in_order]
    topic_number, partition, offset = arrived.topic_number[rows], arrived.partition[rows], arrived.offset[rows]
    if event_id:
        fields = [columns.fields[field.column].take(pa.array(in_order)) for field in event_id]
        identities = of_fields(fields)
    else:
        origins = zip(topic_number.tolist(), partition.tolist(), offset.tolist(), strict=True)
        identities = of_origins((*arrived.read_topics[number], *position) for number, *position in origins)
    bucket = buckets_of(identities, buckets)
    # numpy sorts small integers in linear time.
    order = np.argsort(bucket.astype(np.min_scalar_type(buckets)), kind="stable")
    chosen = pa.array(rows[order])
    ids = pa.py_buffer(identities[order].tobytes())
    any_age = np.full(len(rows), arrived.replayed) if arrived.any_age is None else arrived.any_age[rows][order]
    whole = pa.RecordBatch.from_arrays(
        [
            pa.FixedSizeBinaryArray.from_buffers(pa.binary(16), len(rows), [None, ids]),
            pa.array(columns.time_ms[in_order][order]),
            arrived.keys.take(chosen),
            arrived.values.take(chosen),
            arrived.headers.take(chosen),
            pa.array(topic_number[order], pa.int32()),
            pa.array(partition[order], pa.int32()),
            pa.array(offset[order]),
            pa.array(arrived.kafka_ms[rows][order]),
            pa.array(any_age),
        ],
        schema=SCHEMA,
    )
    bounds = [0, *(np.flatnonzero(np.diff(bucket[order])) + 1).tolist(), len(order)]
    for first, last in pairwise(bounds):
        yield int(bucket[order[first]]), Records(whole.slice(first, last - first), arrived.read_topics)
