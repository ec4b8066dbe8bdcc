"""Encode clean records and duplicates for the Java sink, in blocks of columns.

``java/src/main/java/surecount/ids/Copies.java`` reads these blocks.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping

import numpy as np

from surecount import __version__
from surecount.engine.decoding.accepted import Records
from surecount.engine.decoding.arrivals import split_headers
from surecount.engine.fields import times
from surecount.engine.fields.binary import lengths_and_values, value_bytes
from surecount.engine.fields.record_batches import LAYOUT, Int64s
from surecount.model.headers import DIFFERS_HEADER, ORIGIN_HEADERS, PREFIX, WATERMARK_HEADER

_BLOCK = struct.Struct("<4s5i")  # magic, layout, numbers of records, shared headers, number columns, own headers
_MAGIC = b"SCCO"
_MAX_RECORDS = 10_000
"""Each block takes a fixed time, so a bucket's part of a batch should fit into one."""


def blocks(records: Records, watermark: int, *, differs: bool = False) -> Iterator[bytes]:
    """Encode records with headers for their origin and the ingest job's watermark, if it has one.

    With ``differs``, they are marked as duplicates with another value.
    """
    pathway_header, topic_header, partition_header, offset_header = ORIGIN_HEADERS
    for (pathway, topic), of_topic in records.by_topic():
        shared = {pathway_header: pathway, topic_header: topic, f"{PREFIX}version": __version__}
        if watermark >= 0:
            shared[WATERMARK_HEADER] = str(watermark)
        if differs:
            shared[DIFFERS_HEADER] = "true"
        for part in of_topic.cut(_MAX_RECORDS):
            yield block(
                part, shared, {partition_header: part.column("partition"), offset_header: part.column("offset")}
            )


def block(records: Records, shared: Mapping[str, str], numbers: Mapping[str, Int64s]) -> bytes:
    """Encode one block. Key, value and headers are unchanged; an invalid Kafka timestamp becomes 0.

    ``shared`` are headers that all records get. ``numbers`` are headers with a decimal number for each record.
    """
    timestamps = np.where(times.are_times(kafka_ms := records.column("kafka_ms")), kafka_ms, 0)
    counts, names, contents = split_headers(records.batch.column("headers"))
    keys, values = records.batch.column("key"), records.batch.column("value")
    columns = [lengths_and_values(column) for column in (keys, values, names, contents)]
    key_lengths, value_lengths, *header_lengths = [lengths.tobytes() for lengths, _ in columns]
    added = [(name.encode(), value.encode()) for name, value in shared.items()]
    number_names = [name.encode() for name in numbers]
    return b"".join(
        [
            _BLOCK.pack(_MAGIC, LAYOUT, len(counts), len(added), len(number_names), len(names)),
            *(struct.pack("<2i", len(name), len(value)) for name, value in added),
            *(struct.pack("<i", len(name)) for name in number_names),
            *(column.astype("<i8").tobytes() for column in (timestamps, *numbers.values())),
            *(key_lengths, value_lengths, counts.astype("<i4").tobytes(), *header_lengths),
            *(part for header in added for part in header),
            *number_names,
            *(value_bytes(column) for _, column in columns),
        ]
    )
