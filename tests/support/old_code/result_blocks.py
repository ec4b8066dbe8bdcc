"""Encode results and corrections as JSON (docs/contracts/records.md), in blocks of up to 2,000 records.

A block contains the text that its records share only once, and one line for each record: the key as JSON, a tab, and
the other parts of the value. The JVM puts the records together. JSON escapes tabs and line feeds in strings, so the JVM
can split the lines without parsing them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import orjson

from surecount.engine.fields import times
from surecount.engine.fields.arrow_columns import to_list
from surecount.engine.windowing import measures
from tests.support.old_code.window_log import Merged

MAX_RECORDS = 2000
_MAX_CHARACTERS = 4 << 20
"""Blocks have fewer records if keys are large."""


@dataclass(frozen=True)
class ResultBlock:
    """A block of up to :data:`MAX_RECORDS` records of one window.

    Each line has two parts, ``key`` and ``rest``. The record's key is ``head + key + key_tail``, and its value is
    ``head + key + middle + rest + tail``.
    """

    head: str
    key_tail: str
    middle: str
    tail: str
    lines: str

    def records(self) -> Iterator[tuple[str, str]]:
        """Return keys and values, put together as the JVM does it."""
        for line in self.lines.split("\n"):
            key, _, rest = line.partition("\t")
            yield f"{self.head}{key}{self.key_tail}", f"{self.head}{key}{self.middle}{rest}{self.tail}"


def encode(merged: Merged) -> Iterator[ResultBlock]:
    """Encode the results of all keys of a window."""
    start, end = times.to_rfc3339(merged.start), times.to_rfc3339(merged.end)
    head = f'{{"aggregate":"{merged.aggregate.name}","key":'
    key_tail = f',"start":"{start}"}}'
    middle = f',"start":"{start}","end":"{end}","count":'
    tail = _tail(merged)
    counts = to_list(merged.partial.column("count"))
    rests = map(str, counts)
    for kind, objects in _measures(merged).items():
        rests = map(f'{{}},"{kind}":{{}}'.format, rests, objects)
    if merged.is_beyond_horizon:
        rests = map(str.__add__, rests, _lower_bounds(merged))
    lines = [f"{key}\t{rest}" for key, rest in zip(_keys(merged), rests, strict=True)]
    size = max(1, min(MAX_RECORDS, _MAX_CHARACTERS // max(map(len, lines), default=1)))
    for at in range(0, len(lines), size):
        yield ResultBlock(head, key_tail, middle, tail, "\n".join(lines[at : at + size]))


def _tail(merged: Merged) -> str:
    tail = "" if merged.late_by_ms is None else f',"late_by_ms":{merged.late_by_ms}'
    if merged.is_incomplete or merged.partial_measures:
        tail += ',"partial":true'
    if merged.partial_measures and not merged.is_incomplete:
        kinds: dict[str, list[str]] = {}
        for measure in merged.partial_measures:
            kinds.setdefault(measure.kind, []).append(measure.field.name)
        tail += f',"partial_measures":{orjson.dumps(kinds).decode()}'
    return tail + "}"


def _lower_bounds(merged: Merged) -> Iterator[str]:
    """Return the member ``lower_bound`` of each row, or nothing if its records had no value for ``distinct``."""
    distinct = measures.distinct_of(merged.aggregate)
    for counts in zip(*(to_list(merged.partial.column(measure.column)) for measure in distinct), strict=True):
        names = [measure.field.name for measure, count in zip(distinct, counts, strict=True) if count]
        yield f',"lower_bound":{orjson.dumps({"distinct": names}).decode()}' if names else ""


def _keys(merged: Merged) -> Iterator[str]:
    return _objects(
        [field.path for field in merged.aggregate.key],
        [
            [orjson.dumps(value).decode() for value in to_list(merged.partial.column(f"k{i}"))]
            for i in range(len(merged.aggregate.key))
        ],
        merged.partial.num_rows,
    )


def _measures(merged: Merged) -> dict[str, Iterator[str]]:
    """Return the JSON objects of each kind of measure. Results have ``sum`` even if it is empty."""
    kinds: dict[str, dict[str, list[str]]] = {"sum": {}}
    for one in measures.of(merged.aggregate):
        column = merged.partial.column(one.column)
        if merged.is_beyond_horizon and isinstance(one, measures.Distinct):
            column = one.empty(len(column))
        for member, texts in one.members(column).items():
            kinds.setdefault(member, {})[one.field.name] = texts
    return {kind: _objects([*found], [*found.values()], merged.partial.num_rows) for kind, found in kinds.items()}


def _objects(names: list[str], columns: list[list[str]], rows: int) -> Iterator[str]:
    """Return a JSON object for each row; the columns are JSON already."""
    if not names:
        return ("{}" for _ in range(rows))
    names = [orjson.dumps(name).decode() for name in names]
    if len(names) == 1:
        return (f"{{{names[0]}:{value}}}" for value in columns[0])
    escaped = [name.replace("{", "{{").replace("}", "}}") for name in names]
    template = "{{" + ",".join(f"{name}:{{}}" for name in escaped) + "}}"
    return (template.format(*row) for row in zip(*columns, strict=True))
