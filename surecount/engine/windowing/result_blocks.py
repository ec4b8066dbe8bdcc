"""Encode results, corrections and running totals as JSON (docs/contracts/records.md), in blocks for ``Results.java``.

Records of one aggregate and window are a *run*, whose shared texts a block has once. A record's key is
``head + key + key_tail``, and its value is ``head + key + middle + rest + tail``. The JVM puts them together.
A record with an empty ``rest`` is a tombstone.

Layout, little-endian:

- int32: magic, layout, the number of runs, the number of records, and then the number of records of each run.
- int32: the lengths of each run's ``head``, ``key_tail``, ``middle`` and ``tail``, a column at a time. Then those of
  each record's ``key`` and ``rest``.
- The bytes of these six columns.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import accumulate, pairwise
from typing import NamedTuple

import numpy as np
import orjson
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.arrow_columns import offsets, to_list
from surecount.engine.fields.binary import value_bytes
from surecount.engine.fields.numbers import Int64s
from surecount.engine.fields.record_batches import LAYOUT
from surecount.engine.state.page_tree import NEVER
from surecount.engine.windowing import measures
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.measures.base import json_integers
from surecount.engine.windowing.window_pages import WindowPage
from surecount.model.spec import Measure

BLOCK_BYTES = 1 << 20
"""A block ends with the record that brings it to this size."""

_HEAD = struct.Struct("<4s3i")
_MAGIC = b"SCRE"
_RUN_BYTES = 200
"""About what the texts of a run take."""


class Marks(NamedTuple):
    """Whether an aggregate counted for only a part of a window, and the measures that were added after it had begun."""

    is_incomplete: bool
    partial_measures: tuple[Measure, ...]


@dataclass(frozen=True)
class Emitted:
    """Results or, with ``late_by_ms`` for each run, corrections. ``marks`` are by the number of the run.

    The sets of windows that end by ``forgotten`` are gone. There, the column of a ``distinct`` measure counts values of
    which nobody knows if they are new.
    """

    rows: WindowPage
    marks: Mapping[int, Marks]
    late_by_ms: Int64s | None = None
    forgotten: int = -NEVER

    def records(self) -> dict[str, int]:
        """Return the number of records counted, by aggregate."""
        counts = np.zeros(len(self.rows.family.members), np.int64)
        np.add.at(counts, self.rows.members, self.rows.partial.column("count").to_numpy())
        return {self.rows.family.members[at].name: int(counts[at]) for at in np.flatnonzero(counts).tolist()}


def blocks(emitted: Emitted, key_end: str = "") -> Iterator[bytes]:
    """Encode the records. ``key_end`` is added to the key of each."""
    return _blocks(emitted.rows, _rests(emitted), _tails(emitted), key_end)


def running_blocks(totals: Emitted, as_of_ms: int) -> Iterator[bytes]:
    """Encode the totals of open windows, as they were at a time."""
    as_of = _rfc3339(np.full(len(totals.rows.runs), as_of_ms))
    return _blocks(totals.rows, _rests(totals), _tails(totals, [',"open":true,"as_of":"', as_of, '"']), has_end=True)


def tombstone_blocks(page: WindowPage) -> Iterator[bytes]:
    """Encode a tombstone for the running total of each row."""
    return _blocks(page, pa.repeat(_scalar(""), len(page)), pa.repeat(_scalar(""), len(page.runs)), has_end=True)


def _blocks(
    page: WindowPage, rests: pa.Array, tails: pa.Array, key_end: str = "", *, has_end: bool = False
) -> Iterator[bytes]:
    """A key that ``has_end`` tells windows apart that begin together, after an upgrade has changed their length."""
    runs, members = page.runs, page.members[page.runs]
    bounds = _rfc3339(np.concatenate([page.starts[runs], page.times[runs]]))
    start, end = bounds[: len(runs)], bounds[len(runs) :]
    of_runs = [
        _joined([[f'{{"aggregate":"{member.name}","key":' for member in page.family.members]], members),
        _joined([',"start":"', start, *(('","end":"', end) if has_end else ()), f'"}}{key_end}'], members),
        _joined([',"start":"', start, '","end":"', end, '","count":'], members),
        tails,
    ]
    keys = _keys(page)
    sizes = offsets(keys)[:-1].astype(np.int64) + offsets(rests)[:-1]
    if sizes[-1] + _RUN_BYTES * len(runs) < BLOCK_BYTES:
        yield block(np.diff(runs, append=len(page)), [*of_runs, keys, rests])
        return
    sizes += _RUN_BYTES * np.searchsorted(runs, np.arange(len(page)))
    for first, last in pairwise([0, *(np.flatnonzero(np.diff(sizes // BLOCK_BYTES)) + 1).tolist(), len(page)]):
        low, high = np.searchsorted(runs, first, "right") - 1, np.searchsorted(runs, last)
        columns = [*(column[low:high] for column in of_runs), keys[first:last], rests[first:last]]
        yield block(np.diff(np.maximum(runs[low:high], first), append=last), columns)


def block(run_sizes: Int64s, columns: Sequence[pa.Array]) -> bytes:
    """Encode the six columns of strings, given the number of records of each run."""
    head = _HEAD.pack(_MAGIC, LAYOUT, len(run_sizes), len(columns[-1]))
    numbers = np.concatenate([run_sizes, *(ends[1:] - ends[:-1] for ends in map(offsets, columns))]).astype("<i4")
    return b"".join([head, numbers.data, *map(value_bytes, columns)])


def records(data: bytes) -> Iterator[tuple[str, str]]:
    """Return the keys and values of a block, put together as the JVM does it. A tombstone's value is empty."""
    _, _, runs, rows = _HEAD.unpack_from(data)
    numbers = np.frombuffer(data, "<i4", 5 * runs + 2 * rows, _HEAD.size).tolist()
    bounds = accumulate(numbers[runs:], initial=_HEAD.size + 4 * len(numbers))
    texts = [data[first:end].decode() for first, end in pairwise(bounds)]
    keys, rests = iter(texts[4 * runs : 4 * runs + rows]), iter(texts[4 * runs + rows :])
    for run in range(runs):
        head, key_tail, middle, tail = texts[run : 4 * runs : runs]
        for _ in range(numbers[run]):
            key, rest = next(keys), next(rests)
            yield f"{head}{key}{key_tail}", rest and f"{head}{key}{middle}{rest}{tail}"


type _Part = str | list[str] | pa.Array
"""A part of a text: the same for all rows, one for each member of a family, or one for each row."""


def _joined(parts: Sequence[_Part], members: Int64s) -> pa.Array:
    """Concatenate the parts of each row, given its member."""
    merged: list[_Part] = []
    for part in parts:
        part = part[0] if isinstance(part, list) and len({*part}) == 1 else part
        if merged and isinstance(part, str) and isinstance(merged[-1], str):
            merged[-1] += part
        else:
            merged.append(part)
    if len(merged) == 1 and isinstance(merged[0], str):
        return pa.repeat(_scalar(merged[0]), len(members))
    columns = [_column(part, members) for part in merged]
    return columns[0] if len(columns) == 1 else pc.binary_join_element_wise(*columns, _scalar(""))


def _column(part: _Part, members: Int64s) -> pa.Array | pa.Scalar:
    if isinstance(part, list):
        return _array(tuple(part)).take(pa.array(members))
    return _scalar(part) if isinstance(part, str) else part


@cache
def _scalar(text: str) -> pa.Scalar:
    return pa.scalar(text, pa.string())


@cache
def _array(texts: tuple[str, ...]) -> pa.Array:
    return pa.array(texts, pa.string())


def _rfc3339(times_ms: Int64s) -> pa.Array:
    """Apply :func:`surecount.engine.fields.times.to_rfc3339` to an array."""
    texts = times_ms.view("datetime64[ms]").astype("S23").view(np.uint8).reshape(-1, 23)
    texts = np.column_stack([texts, np.full(len(texts), ord("Z"), np.uint8)])
    is_kept = np.ones(texts.shape, bool)
    is_kept[times_ms % 1000 == 0, 19:23] = False
    ends = np.append(0, np.cumsum(np.where(is_kept[:, 19], 24, 20))).astype(np.int32)
    return pa.Array.from_buffers(pa.string(), len(texts), [None, pa.py_buffer(ends), pa.py_buffer(texts[is_kept])])


def _tails(emitted: Emitted, more: Sequence[_Part] = ()) -> pa.Array:
    members = emitted.rows.members[emitted.rows.runs]
    parts: list[_Part] = []
    if emitted.late_by_ms is not None:
        parts += (',"late_by_ms":', json_integers(pa.array(emitted.late_by_ms)))
    if emitted.marks:
        parts.append(pa.array([_marked(emitted.marks.get(run)) for run in range(len(members))], pa.string()))
    return _joined([*parts, *more, "}"], members)


def _marked(marks: Marks | None) -> str:
    if marks is None or not any(marks):
        return ""
    if marks.is_incomplete:
        return ',"partial":true'
    kinds: dict[str, list[str]] = {}
    for measure in marks.partial_measures:
        kinds.setdefault(measure.kind, []).append(measure.field.name)
    return f',"partial":true,"partial_measures":{orjson.dumps(kinds).decode()}'


def _keys(page: WindowPage) -> pa.Array:
    parts: list[_Part] = ["{"]
    for at, column in enumerate(page.keys):
        parts += ("," * bool(at), _key_names(page.family, at), *_json(column))
    return _joined([*parts, "}"], page.members)


def _json(column: pa.Array) -> list[_Part]:
    """Return the parts of each value of a key column as JSON."""
    if column.type != pa.string():
        return [json_integers(column)]
    data = np.frombuffer(value_bytes(column), np.uint8)
    if not column.null_count and not ((data < 0x20) | (data == ord('"')) | (data == ord("\\"))).any():
        return ['"', column, '"']
    return [pa.array([*map(orjson.dumps, to_list(column))], pa.binary()).view(pa.string())]


def _rests(emitted: Emitted) -> pa.Array:
    """Return each row's count, and an object for each kind of measure. Results have ``sum`` even if it is empty."""
    page = emitted.rows
    is_beyond = page.times <= emitted.forgotten
    parts: list[_Part] = [json_integers(page.partial.column("count"))]
    kinds: dict[str, list[_Part]] = {"sum": []}
    remainders: dict[str, list[pa.Array]] = {}
    lower_bounds: dict[str, list[pa.Array]] = {}
    for at, measure in enumerate(measures.of(page.family.shape)):
        column, names = page.partial.column(measure.column), _measure_names(page.family, at)
        if measure in page.family.with_sets and is_beyond.any():
            counts = column.to_numpy()
            item = pc.if_else(pa.array((counts > 0) & is_beyond), _joined([",", names], page.members), _scalar(""))
            lower_bounds.setdefault(measure.kind, []).append(item)
            column = pa.array(counts * ~is_beyond)
        if (lists := measure.remainders(column)) is not None and lists.null_count < len(lists):
            remainders.setdefault(measure.kind, []).append(
                _joined([",", names, ":", lists], page.members).fill_null("")
            )
        for kind, texts in measure.texts(column).items():
            of_kind = kinds.setdefault(kind, [])
            of_kind += ("," * bool(of_kind), names, ":", texts)
    for kind, of_kind in kinds.items():
        parts += (f',"{kind}":{{', *of_kind, "}")
    for name, brackets, by_kind in (("remainder", "{}", remainders), ("lower_bound", "[]", lower_bounds)):
        if by_kind:
            parts.append(_member(name, "{}", [_member(kind, brackets, items) for kind, items in by_kind.items()]))
    return _joined(parts, page.members)


def _member(name: str, brackets: str, items: Sequence[pa.Array]) -> pa.Array:
    """Enclose each row's items as a member. An item begins with a comma or is empty, and so does the member."""
    nothing = _scalar("")
    inner = pc.utf8_slice_codeunits(pc.binary_join_element_wise(*items, nothing), 1)
    enclosed = pc.binary_join_element_wise(_scalar(f',"{name}":{brackets[0]}'), inner, _scalar(brackets[1]), nothing)
    return pc.if_else(pc.equal(inner, nothing), nothing, enclosed)


def _key_names(family: Family, at: int) -> list[str]:
    return [f"{orjson.dumps(member.key[at].name).decode()}:" for member in family.members]


def _measure_names(family: Family, at: int) -> list[str]:
    return [orjson.dumps(member.measures[at].field.name).decode() for member in family.members]
