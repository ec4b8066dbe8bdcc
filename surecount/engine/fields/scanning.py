"""Find the tokens of JSON values without the JVM, for ``surecount run`` and for tests of pipelines.

Like the JVM's scanner, it leaves each value that it is not sure of ``UNREAD``. :mod:`.strict_json` then reads it.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields import document_columns, tokens
from surecount.engine.fields.arrow_columns import offsets, to_list, to_mask
from surecount.engine.fields.strict_json import MAX_DEPTH
from surecount.engine.fields.tokens import TokenColumn, Tokens
from surecount.engine.fields.typed_columns import Bools
from surecount.model.registry.schemas import PREFIX_BYTES
from surecount.model.spec import Spec

_DECODE = msgspec.json.Decoder(float_hook=Decimal).decode
_ENCODE = msgspec.json.Encoder(decimal_format="number").encode
_NOT_JSON = (msgspec.MsgspecError, ArithmeticError, ValueError, RecursionError)
_UNSURE = r"-0[\s,\]}]|\\u003"
"""The integer -0 loses its sign when it is parsed. An escaped colon could make up for that of a name that is twice."""
_PARSED_AT_ONCE = 1_000
"""The documents of so many values stay in the CPU's cache."""
_MISSING = object()


def scan(spec: Spec, values: pa.Array, has_headers: Bools) -> Tokens | None:
    """Return the tokens of a binary array of values, or None if the format is not JSON."""
    if spec.format.kind not in ("json", "cloudevents", "json-schema") or not len(values):
        return None
    if spec.format.registry is not None:
        values = pc.binary_slice(values, PREFIX_BYTES, np.iinfo(np.int32).max)
    is_unsure = _are_unsure(values, spec.max_value_bytes)
    if spec.cloudevents is not None:  # only the structured mode with plain data is JSON as it stands
        is_unsure |= has_headers | to_mask(pc.match_substring_regex(values, r"data_base64|\\u").fill_null(True))
    if is_unsure.any():
        values = pc.if_else(pa.array(is_unsure), b"null", values)

    nodes = tokens.nodes_of(spec)
    at_nodes: list[list[Any]] = [[] for _ in nodes]
    root_kinds = []
    for first in range(0, len(values), _PARSED_AT_ONCE):
        documents = _documents(to_list(values[first : first + _PARSED_AT_ONCE]))
        root_kinds.append(document_columns.kinds_of(documents))
        found: dict[tokens.Parts, Sequence[Any]] = {(): documents}
        for parts, number in nodes.items():
            if parts:
                found[parts] = _children(found[parts[:-1]], parts[-1])
                at_nodes[number] += found[parts]

    is_object = np.concatenate(root_kinds) == tokens.OBJECT
    root = TokenColumn(np.where(is_object, tokens.OBJECT, tokens.UNREAD).astype(np.uint8), pa.repeat("", len(values)))
    columns = [root, *map(_column, at_nodes[1:])]
    kinds = np.stack([column.kinds for column in columns])
    kinds[0, (kinds == tokens.UNREAD).any(axis=0)] = tokens.UNREAD
    by_record = np.arange(kinds.size, dtype=np.int32).reshape(kinds.shape).T.ravel()
    return Tokens(kinds, pa.concat_arrays([column.texts for column in columns]).take(pa.array(by_record)))


def _are_unsure(values: pa.Array, most_bytes: int) -> Bools:
    sizes = np.diff(offsets(values))
    is_unsure: Bools = to_mask(pc.match_substring_regex(values, _UNSURE).fill_null(True)) | (sizes > most_bytes)
    for row in np.flatnonzero(~is_unsure & (sizes > 2 * MAX_DEPTH)).tolist():
        value = values[row].as_py()
        is_unsure[row] = value.count(b"{") + value.count(b"[") > MAX_DEPTH
    return is_unsure


def _documents(values: list[bytes]) -> list[Any]:
    """Parse values. One that is not valid JSON, or has a name twice, becomes None."""
    try:
        documents = [*map(_DECODE, values)]
        # Each member has a colon, and a dict keeps one member of a name.
        if _ENCODE(documents).count(b":") == b"".join(values).count(b":"):
            return documents
    except _NOT_JSON:
        pass
    return [None] if len(values) == 1 else [document for value in values for document in _documents([value])]


def _children(parents: Sequence[Any], part: str | int) -> list[Any]:
    if isinstance(part, str):
        return [parent.get(part, _MISSING) if type(parent) is dict else _MISSING for parent in parents]
    return [parent[part] if type(parent) is list and part < len(parent) else _MISSING for parent in parents]


def _column(values: list[Any]) -> TokenColumn:
    types = {*map(type, values)}
    if types == {str}:
        return TokenColumn(np.full(len(values), tokens.STRING, np.uint8), pa.array(values, pa.string()))
    if types == {int} and max(max(values), -min(values)) < 1 << 63:
        return TokenColumn(np.full(len(values), tokens.INTEGER, np.uint8), pa.array(values).cast(pa.string()))
    column = document_columns.tokens_of(values)
    if object in types:
        column.kinds[np.array([value is _MISSING for value in values])] = tokens.MISSING
    return column
