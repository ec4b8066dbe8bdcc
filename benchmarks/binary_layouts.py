"""Write the events of the shape ``usage`` in Avro and Protobuf, by columns, as their serializers would."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

Ints = NDArray[np.int64]

SCHEMAS = {"avro": Path(__file__).with_name("usage.avsc"), "protobuf": Path(__file__).with_name("usage.proto")}
"""The schema file of each binary shape."""


def render(shape: str, ids: pa.Array, keys: pa.Array, ms: Ints, tokens: Ints) -> list[bytes]:
    """Return a value for each event. ``ids`` and ``keys`` are string arrays; the numbers are not negative."""
    texts = [pa.repeat(text, len(ms)) for text in (b"1.0", b"api-gateway", b"prompt", b"large-2")]
    *envelope, model = texts[0], ids.cast(pa.binary()), *texts[1:3], keys.cast(pa.binary()), texts[3]
    if shape == "avro":  # a length or a long that is not negative is written twice as large
        strings = [_joined(_varints(2 * _lengths(text)), text) for text in (*envelope, model)]
        values = _joined(*strings[:-1], _varints(2 * ms), strings[-1], _varints(2 * tokens))
    else:
        time = _joined(_number(1, ms // 1_000), _number(2, ms % 1_000 * 1_000_000))
        data = _joined(_delimited(1, model), _number(2, tokens))
        values = _joined(*(_delimited(number, part) for number, part in enumerate((*envelope, time, data), 1)))
    return list(values.to_numpy(zero_copy_only=False))


def _number(field: int, numbers: Ints) -> pa.Array:
    """Return a Protobuf field, which is left out where it is 0."""
    return pc.if_else(pa.array(numbers > 0), _joined(bytes([field << 3]), _varints(numbers)), b"")


def _delimited(field: int, contents: pa.Array) -> pa.Array:
    return _joined(bytes([field << 3 | 2]), _varints(_lengths(contents)), contents)


def _lengths(contents: pa.Array) -> Ints:
    return np.asarray(pc.binary_length(contents), np.int64)


def _joined(*parts: pa.Array | bytes) -> pa.Array:
    return pc.binary_join_element_wise(*parts, b"")


def _varints(numbers: Ints) -> pa.Array:
    rests = numbers[:, None] >> np.arange(0, max(int(numbers.max(initial=0)).bit_length(), 1), 7)
    is_written = rests > 0
    is_written[:, 0] = True
    content = (rests & 127 | (rests > 127) << 7).astype(np.uint8)[is_written]
    bounds = np.append(0, np.cumsum(is_written.sum(axis=1))).astype(np.int32)
    return pa.Array.from_buffers(pa.binary(), len(numbers), [None, pa.py_buffer(bounds), pa.py_buffer(content)])
