"""Tokens: what the JVM's scanner found at the paths that a pipeline reads in JSON values.

A token has a kind and a text: a number as it was written, a string without quotes and escapes. Each record has one for
each *node*: the value itself, and each object, array and member on the way to a used field.
``java/src/main/java/surecount/json/JsonScanner.java`` writes them.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine.fields import connect_scales, values
from surecount.model.registry.schemas import PREFIX_BYTES
from surecount.model.spec import Spec

MISSING, NULL, FALSE, TRUE, INTEGER, NUMBER, STRING, OBJECT, ARRAY, UNREAD = range(10)
"""Kinds. ``UNREAD`` stands for anything that has to be read record by record."""
KIND_BITS = 4

Parts = tuple[str | int, ...]
Nodes = dict[Parts, int]
"""The number of each node, by its path. A parent comes before its children."""


def nodes_of(spec: Spec) -> Nodes:
    """Return the nodes of a spec's fields."""
    paths = [field.place.parts for field in spec.used if field.place.kind == "value"]
    with_scales = (field.place.parts for field in spec.used if field.is_base64 and field.place.kind == "value")
    paths += [(*parts, name) for parts in with_scales for name in ("scale", "value")]
    paths += [("schema",)] if connect_scales.payload_decimals(spec) else []
    prefixes = dict.fromkeys([(), *(parts[:length] for parts in paths for length in range(1, len(parts) + 1))])
    return {parts: number for number, parts in enumerate(prefixes)}


def needs_whole(spec: Spec) -> bool:
    """Whether decoding needs more of a value than the tokens of its nodes."""
    return (spec.transform is not None and spec.transform.reads_arrays) or bool(connect_scales.payload_decimals(spec))


def scanner_properties(spec: Spec, *, sends_values: bool) -> dict[str, str]:
    """Return the properties of a consumer that make the JVM scan values for a spec; none if they are not JSON."""
    if spec.format.kind not in ("json", "cloudevents", "json-schema"):
        return {}
    has_id = spec.format.registry is not None
    nodes, sends_values = nodes_of(spec), sends_values or has_id
    steps = [(nodes[parts[:-1]], parts[-1]) for parts in nodes if parts]
    paths = [
        f"{parent}#{part}" if isinstance(part, int) else f"{parent}.{part.encode().hex()}" for parent, part in steps
    ]
    prefix = {"surecount.record.batch.prefix": str(PREFIX_BYTES)} if has_id else {}
    return {
        **prefix,
        **_of_cloudevents(spec, nodes),
        "surecount.record.batch.paths": ",".join(["root", *paths]),
        "surecount.record.batch.lenient": str(spec.lenient).lower(),
        "surecount.record.batch.values": str(sends_values or needs_whole(spec)).lower(),
    }


def _of_cloudevents(spec: Spec, nodes: Nodes) -> dict[str, str]:
    """Return the properties that ``CloudEventScanner.java`` reads."""
    if (how := spec.cloudevents) is None:
        return {}

    def listed(attributes: frozenset[str]) -> str:
        return ",".join(str(nodes[name,]) for name in sorted(attributes) if (name,) in nodes)

    return {
        "surecount.record.batch.cloudevents": "true",
        "surecount.record.batch.cloudevents.numbers": listed(how.numbers),
        "surecount.record.batch.cloudevents.booleans": listed(how.booleans),
        "surecount.record.batch.cloudevents.names.base64": str(how.names_base64).lower(),
        "surecount.record.batch.cloudevents.names.headers": str(how.names_headers).lower(),
    }


@dataclass(frozen=True)
class TokenColumn:
    """The tokens of one field: a kind for each record, and a string array without nulls."""

    kinds: npt.NDArray[np.uint8]
    texts: pa.Array


@dataclass(frozen=True)
class Tokens:
    """The tokens of a batch. ``kinds`` has a row for each node; ``texts`` has all texts, record by record."""

    kinds: npt.NDArray[np.uint8]
    texts: pa.Array

    @classmethod
    def read(cls, entries: pa.Buffer, texts: pa.Buffer, records: int) -> Tokens | None:
        """Read tokens as the JVM wrote them; None if there are none. Raises ValueError if the sizes disagree."""
        numbers = np.frombuffer(entries, "<i4")
        if len(numbers) == 0:
            return None
        bounds = np.zeros(len(numbers) + 1, np.int32)
        np.cumsum(numbers >> KIND_BITS, out=bounds[1:])
        if bounds[-1] != texts.size:
            raise ValueError(f"the tokens say {bounds[-1]} bytes, but there are {texts.size}")
        kinds = numbers.reshape(records, -1).T.astype(np.uint8, order="C")
        kinds &= (1 << KIND_BITS) - 1
        return cls(kinds, pa.Array.from_buffers(pa.string(), len(numbers), [None, pa.py_buffer(bounds), texts]))

    @property
    def are_read(self) -> npt.NDArray[np.bool_]:
        """For each record, whether the scanner has accepted it."""
        are_read: npt.NDArray[np.bool_] = self.kinds[0] == OBJECT
        return are_read

    def column(self, nodes: Nodes, parts: Parts) -> TokenColumn:
        """Return the tokens at a path. Where the path leads through another type, the kind is ``UNREAD``."""
        kinds = self.kinds[nodes[parts]]
        for length in range(1, len(parts)):
            outer = self.kinds[nodes[parts[:length]]]
            is_blocked = (outer > NULL) & (outer != (ARRAY if isinstance(parts[length], int) else OBJECT))
            if is_blocked.any():
                kinds = np.where(is_blocked, np.uint8(UNREAD), kinds)
        positions = np.arange(nodes[parts], len(self.texts), len(nodes), dtype=np.int32)
        return TokenColumn(kinds, self.texts.take(pa.array(positions)))

    def document(self, nodes: Nodes, row: int) -> dict[str, Any]:
        """Return the used part of a record that the scanner has accepted, as :mod:`strict_json` would parse it."""
        built: dict[Parts, Any] = {}
        for (parts, number), kind in zip(nodes.items(), self.kinds[:, row].tolist(), strict=True):
            if kind == MISSING:
                continue
            built[parts] = value = _value(kind, self.texts[row * len(nodes) + number].as_py())
            if parts:
                parent, part = built[parts[:-1]], parts[-1]
                if isinstance(part, int):
                    parent.extend([None] * (part + 1 - len(parent)))
                parent[part] = value
        document: dict[str, Any] = built[()]
        return document


def _value(kind: int, text: str) -> Any:
    if kind == INTEGER:
        return values.parse_integer(text)
    if kind == NUMBER:
        return values.parse_decimal(text)
    return {NULL: None, FALSE: False, TRUE: True, STRING: text, OBJECT: {}, ARRAY: []}[kind]
