"""The JSON text of benchmark events: a template for each layout, filled by columns."""

from __future__ import annotations

import random
import re
from collections.abc import Mapping, Sequence
from typing import Literal

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

Shape = Literal["plain", "usage", "mixed", "decimal", "extremes", "distinct", "avro", "protobuf"]
"""What the values look like. :mod:`benchmarks.peers.work` describes each."""

_ENVELOPE = (
    '"specversion":"1.0"', '"id":"<id>"', '"source":"api-gateway"', '"type":"prompt"', '"subject":"<key>"',
    '"time":"<time>"',
)  # fmt: skip
_DATA = ('"model":"large-2"', '"tokens":<amount>')
_OPTIONAL_ENVELOPE = ('"datacontenttype":"application/json"', '"level":"Info"', '"traceid":"<id>"', '"tenant":null')
_OPTIONAL_DATA = ('"city":"Zürich"', '"note":"東京 \\"β\\" \\u00e9"', '"cached":true', '"tags":["a",{"b":1.5}]')
_MIXED_LAYOUTS = 64

GARBAGE = (
    '{"specversion":"1.0","id":"<id>","source":"api-gat',
    "upstream connect error: request <id>",
    '{"specversion":"1.0","id":"<id>","subject":"<key>","data":{"tokens":<amount>}}',
    '{"specversion":"1.0","id":"<id>","subject":"<key>","time":"<time>","data":{"tokens":"n/a"}}',
    '["<id>",<amount>]',
)
"""Templates of values that no program may count: cut off, not JSON, without a time, mistyped, not an object."""


def templates(shape: Shape, aggregates: int = 1, size: int = 0) -> list[str]:
    """Return the layouts of a shape's valid values. ``<name>`` stands for a column.

    Plain values have a key for each of ``aggregates``, and are padded to about ``size`` bytes.
    """
    if shape in ("usage", "extremes"):
        return [_cloud_event(_DATA)]
    if shape == "distinct":
        return [_cloud_event((*_DATA, '"user":"<user>"'))]
    if shape == "decimal":
        return [_cloud_event(('"cost":<cost>', '"seconds":<seconds>'))]
    if shape == "mixed":
        return [_mixed(random.Random(seed)) for seed in range(_MIXED_LAYOUTS)]
    members = [
        '"ts":<ts>',
        '"key":"<key>"',
        '"amount":<amount>',
        *(f'"key_{n}":"<key_{n}>"' for n in range(1, aggregates)),
    ]
    unpadded = 50 + 19 * (aggregates - 1)
    return [_object([f'"pad":"{"x" * (size - unpadded - 9)}"', *members] if unpadded < size else members)]


def names(layouts: Sequence[str]) -> set[str]:
    """Return the names of the columns that these templates use."""
    return {name for layout in layouts for name in _split(layout)[1::2]}


def render(layouts: Sequence[str], chosen: NDArray[np.int64], columns: Mapping[str, pa.Array]) -> list[bytes]:
    """Return a value for each row of the text ``columns``. ``chosen`` has the number of each row's layout."""
    values = np.empty(len(chosen), object)
    for number, layout in enumerate(layouts):
        rows = np.flatnonzero(chosen == number)
        parts = [columns[part].take(rows) if place % 2 else part for place, part in enumerate(_split(layout))]
        values[rows] = pc.binary_join_element_wise(*parts, "").cast(pa.binary()).to_numpy(zero_copy_only=False)
    return list(values)


def _split(layout: str) -> list[str]:
    """Return a template's text and column names, alternately."""
    return re.split(r"<(\w+)>", layout)


def _object(members: Sequence[str], comma: str = ",") -> str:
    return "{" + comma.join(members) + "}"


def _cloud_event(data: Sequence[str]) -> str:
    return _object([*_ENVELOPE, f'"data":{_object(data)}'])


def _mixed(chance: random.Random) -> str:
    """Return a layout with some optional members, in any order. Some have blanks, some a final newline."""
    comma = chance.choice((",", ",", ",", ", "))

    def varied(members: Sequence[str], optional: Sequence[str]) -> str:
        present = [*members, *(member for member in optional if chance.random() < 0.25)]
        chance.shuffle(present)
        return _object(present, comma)

    data = varied(_DATA, _OPTIONAL_DATA)
    return varied([*_ENVELOPE, f'"data":{data}'], _OPTIONAL_ENVELOPE) + chance.choice(("", "", "", "\n"))
