"""Partials: exact sums, and an encoding that later versions can read."""

from __future__ import annotations

import pyarrow as pa
import pytest

from surecount.engine.windowing import partials
from surecount.engine.windowing.partials import UnknownVersionError
from surecount.model.spec import Aggregate, Field
from tests.support.old_code.partials import sums

AGGREGATE = Aggregate("a", (Field("k", "string"),), (Field("i", "int"), Field("d", "decimal", 2)), 10)


def test_a_partial_of_another_version_is_refused() -> None:
    with pytest.raises(UnknownVersionError):
        partials.decode(b"\x03" + bytes(7), AGGREGATE)


def test_partials_of_version_1_can_be_read_forever() -> None:
    """Bytes that version 1 wrote: two keys, counts 2 and 1, one wide sum and one narrow."""
    aggregate = AGGREGATE
    table = pa.table({"k0": ["x", "y"], "count": [2, 1], "s0": pa.array([b"\x01", b"\x00\x00\x01"]), "s1": [5, 6]})
    written = partials.encode(partials.group(table, ["k0"], aggregate), aggregate)
    assert written[:8] == b"\x01\x00\x00\x00\x01\x00\x00\x00"
    read = partials.decode(written, aggregate)
    assert sums(read, aggregate) == [[1, 65536], [5, 6]]
