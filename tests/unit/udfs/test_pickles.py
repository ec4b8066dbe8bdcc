"""The pickled elements of a user's stream become the values of records."""

from __future__ import annotations

import pickle
import struct
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import NamedTuple

import numpy as np
import pytest
from pyflink.common import Row, RowKind

from surecount.udfs.pickles import Unpickle, value_of


class Pair(NamedTuple):
    a: int
    b: str


@pytest.mark.parametrize(
    ("element", "value"),
    [
        (b"\xff", b"\xff"),
        ('{"a": "é"}', '{"a": "é"}'.encode()),
        ((1, "x"), b'{"f0":1,"f1":"x"}'),
        (Pair(1, "x"), b'{"a":1,"b":"x"}'),
        (Row(a=1, b=Row(2)), b'{"a":1,"b":{"f0":2}}'),
        (Row.of_kind(RowKind.DELETE, a=1), b'-D{"a":1}'),
        ({"n": 10**30, "x": float("nan"), "d": Decimal("1E+2")}, b'{"n":%d,"x":NaN,"d":"100"}' % 10**30),
        ({"t": datetime(2026, 1, 1, tzinfo=UTC)}, b'{"t":"2026-01-01T00:00:00+00:00"}'),
        ({"d": date(2026, 1, 1), "n": np.int64(3), "other": range(2)}, b'{"d":"2026-01-01","n":3,"other":{}}'),
    ],
)
def test_an_element_becomes_json_unless_it_is_text_or_bytes(element: object, value: bytes) -> None:
    assert value_of(pickle.dumps(element)) == value


def test_an_element_that_cannot_be_converted_does_not_affect_its_block() -> None:
    endless: list[object] = []
    endless.append(endless)
    pickles = [pickle.dumps(endless), b"junk", pickle.dumps({"a": 1})]
    block = b"".join(struct.pack("<qi", 7, len(pickled)) + pickled for pickled in pickles)
    [converted] = Unpickle().process_element(block, None)
    assert converted.count(b"the element cannot be converted") == 2
    assert converted.endswith(struct.pack("<qi", 7, 7) + b'{"a":1}')
