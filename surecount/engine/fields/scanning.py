"""Find the tokens of JSON values without the JVM, for the commands that count in their own process.

msgspec checks the grammar, and cuts out the text of each used member. The first byte of a text tells its kind. Like the
JVM's scanner, this leaves each value ``UNREAD`` that it is not sure of. :mod:`.strict_json` then reads it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from operator import attrgetter
from typing import Any

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from msgspec import Raw

from surecount.engine.fields import tokens
from surecount.engine.fields.arrow_columns import offsets, to_list, to_mask
from surecount.engine.fields.envelopes import Contents
from surecount.engine.fields.record_batches import offsets_from_lengths
from surecount.engine.fields.strict_json import MAX_DEPTH
from surecount.engine.fields.tokens import Nodes, Parts, TokenColumn, Tokens
from surecount.engine.fields.typed_columns import Bools
from surecount.model.registry.schemas import PREFIX_BYTES
from surecount.model.spec import Spec

_MISSING = Raw(b"")
_KINDS = np.full(256, tokens.NUMBER, np.uint8)
"""The kind of a text, by its first byte."""
_KINDS[[*b'nft"{[']] = tokens.NULL, tokens.FALSE, tokens.TRUE, tokens.STRING, tokens.OBJECT, tokens.ARRAY
_NEEDS_ESCAPE = re.compile(r'["\\\x00-\x1f]')
_REST_OF_NAME = r'(?:[^"\\]|\\.)*"\s*:'
_ITEMS = msgspec.json.Decoder(list[Raw]).decode


def scan(spec: Spec, values: pa.Array, has_headers: Bools) -> Tokens | None:
    """Return the tokens of a binary array of values. None if they are not JSON, or all have to be read one by one."""
    nodes = tokens.nodes_of(spec)
    names = {parts[-1] for parts in nodes if parts and isinstance(parts[-1], str)}
    is_json = spec.format.kind in ("json", "cloudevents", "json-schema")
    if not is_json or not len(values) or any(map(_NEEDS_ESCAPE.search, names)):
        return None
    if spec.format.registry is not None:
        values = pc.binary_slice(values, PREFIX_BYTES, np.iinfo(np.int32).max)
    is_unread = _are_unsure(values, names, spec.max_value_bytes)
    if spec.cloudevents is not None:  # only the structured mode with plain data is JSON as it stands
        is_unread |= has_headers | _have(values, "data_base64")
    if is_unread.any():
        values = pc.if_else(pa.array(is_unread), b"{}", values)

    texts = to_list(values)
    found = dict(_children(nodes, (), texts, is_unread))
    data = b"".join(texts)
    for name in names:
        present = [column.kinds != tokens.MISSING for parts, column in found.items() if parts[-1] == name]
        is_unread |= _may_have_twice(name, values, data, np.sum(present, axis=0))

    root = np.where(is_unread, tokens.UNREAD, tokens.OBJECT).astype(np.uint8)
    columns = [found.get(parts) or TokenColumn(root, pa.repeat("", len(values))) for parts in nodes]
    kinds = np.stack([column.kinds for column in columns])
    by_record = np.arange(kinds.size, dtype=np.int32).reshape(kinds.shape).T.ravel()
    return Tokens(kinds, pa.concat_arrays([column.texts for column in columns]).take(pa.array(by_record)))


def _have(values: pa.Array, pattern: str) -> Bools:
    return to_mask(pc.match_substring_regex(values, pattern).fill_null(False))


def _are_unsure(values: pa.Array, names: set[str], most_bytes: int) -> Bools:
    """Return which values are null, not UTF-8, too large, maybe too deep, or may spell a name with an escape."""
    sizes = np.diff(offsets(values))
    is_text = Contents(values, np.zeros(len(values), bool)).tokens().kinds == tokens.STRING
    are_plain = all(name.isascii() and "/" not in name for name in names)
    escape = r"\\u00[2-7]" if are_plain else r"\\[u/]"
    is_unsure: Bools = ~is_text | (sizes > most_bytes) | _have(values, escape + _REST_OF_NAME)
    for row in np.flatnonzero(~is_unsure & (sizes > 2 * MAX_DEPTH)).tolist():
        value = values[row].as_py()
        is_unsure[row] = value.count(b"{") + value.count(b"[") > MAX_DEPTH
    return is_unsure


def _may_have_twice(name: str, values: pa.Array, data: bytes, found: Any) -> Bools:
    """Return which values have a name more often than it was ``found`` in each. ``data`` has all values."""
    quoted = f'"{name}"'.encode()
    if data.count(quoted) == found.sum():
        return np.zeros(len(values), bool)
    pattern = "".join(rf"\x{byte:02x}" for byte in quoted) + r"\s*:"
    is_more: Bools = pc.count_substring_regex(values, pattern).to_numpy() != found
    return is_more


def _children(
    nodes: Nodes, parent: Parts, texts: Sequence[Any], is_unread: Bools, kinds: Any = None
) -> Iterator[tuple[Parts, TokenColumn]]:
    """Yield the tokens of all nodes below a node, given its texts and kinds. Mark invalid values in ``is_unread``."""
    steps = [parts[-1] for parts in nodes if parts and parts[:-1] == parent]
    names = tuple(step for step in steps if isinstance(step, str))
    children: dict[str | int, list[Raw]] = {}
    if names or not parent:
        objects = _parsed(_members(names), _only(texts, kinds, tokens.OBJECT, b"{}"), b"{}", is_unread)
        children |= {name: [*map(attrgetter(f"member{at}"), objects)] for at, name in enumerate(names)}
    if indexes := [step for step in steps if isinstance(step, int)]:
        arrays = _parsed(_ITEMS, _only(texts, kinds, tokens.ARRAY, b"[]"), b"[]", is_unread)
        children |= {at: [items[at] if at < len(items) else _MISSING for items in arrays] for at in indexes}
    for step, own in children.items():
        column = _column(own)
        yield (*parent, step), column
        yield from _children(nodes, (*parent, step), own, is_unread, column.kinds)


def _only(texts: Sequence[Any], kinds: Any, kind: int, empty: bytes) -> Sequence[Any]:
    """Put an ``empty`` object or array in place of each text of another kind."""
    if kinds is None or (kinds == kind).all():
        return texts
    return [text if is_of_kind else empty for text, is_of_kind in zip(texts, (kinds == kind).tolist(), strict=True)]


@lru_cache(256)
def _members(names: tuple[str, ...]) -> Callable[[Any], Any]:
    """Return a parser of objects that keeps the texts of some members."""
    attributes = {f"member{at}": name for at, name in enumerate(names)}
    fields = [(attribute, Raw, _MISSING) for attribute in attributes]
    return msgspec.json.Decoder(msgspec.defstruct("Members", fields, rename=attributes, gc=False)).decode


def _parsed(parse: Callable[[Any], Any], texts: Sequence[Any], empty: bytes, is_unread: Bools) -> list[Any]:
    parsed: list[Any] = []
    rest = iter(texts)
    while len(parsed) < len(texts):
        try:
            parsed.extend(map(parse, rest))
        except msgspec.DecodeError:
            is_unread[len(parsed)] = True
            parsed.append(parse(empty))
    return parsed


def _column(written: list[Raw]) -> TokenColumn:
    """Return the tokens of JSON texts. An empty text stands for a missing member."""
    data = b"".join([*written, b" "])  # the last text may be empty, and still needs a first byte
    sizes = np.fromiter(map(len, written), np.int32, len(written))
    bounds = offsets_from_lengths(sizes)
    kinds = np.where(sizes > 0, _KINDS[np.frombuffer(data, np.uint8)[bounds[:-1]]], np.uint8(tokens.MISSING))
    whole = pa.Array.from_buffers(pa.binary(), len(written), [None, pa.py_buffer(bounds), pa.py_buffer(data)])
    is_string, is_number = kinds == tokens.STRING, kinds == tokens.NUMBER
    texts = pc.if_else(pa.array(is_string), pc.binary_slice(whole, 1, -1), b"")
    if is_number.any():
        texts = pc.if_else(pa.array(is_number), whole, texts)
        kinds[is_number & to_mask(pc.ascii_is_decimal(pc.ascii_ltrim(texts.view(pa.string()), "-")))] = tokens.INTEGER
    if b"\\" in data:
        is_escaped = to_mask(pc.match_substring(texts, "\\"))
        unescaped = [msgspec.json.decode(written[row]) for row in np.flatnonzero(is_escaped).tolist()]
        texts = pc.replace_with_mask(texts, pa.array(is_escaped), pa.array(unescaped, pa.binary()))
    return TokenColumn(kinds, texts.view(pa.string()))
