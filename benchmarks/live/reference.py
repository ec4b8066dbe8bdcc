"""The reference meter: its Flink settings, its events, and the check of its results."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow import json

from benchmarks import layouts
from benchmarks.events import SLICE, Ints, rfc3339
from benchmarks.meter.records import CUSTOMER, TYPE, Drawn, uuids
from benchmarks.meter.workload import AGGREGATE

SLOTS = 8
SETTINGS = {
    "taskmanager.memory.process.size": "8 gb",
    # Flink's default. Flink SQL has 13 instances of RocksDB in a slot, and 24 operators that buffer in this memory.
    "taskmanager.memory.managed.fraction": "0.4",
    # For Flink SQL's 13 shuffles.
    "taskmanager.memory.network.min": "512 mb",
    "taskmanager.memory.network.max": "512 mb",
    # For its generated classes, of one job after the other.
    "taskmanager.memory.jvm-metaspace.size": "512 mb",
    # For surecount's batches: 100 MB a slot.
    "taskmanager.memory.task.off-heap.size": "800 mb",
    # On 8 subtasks, Flink SQL starts 120 tasks at once. On two cores, they keep the TaskManager from answering.
    "heartbeat.timeout": "2 min",
    "pekko.ask.timeout": "2 min",
}
"""The Flink settings of the one TaskManager, on which both programs run."""
USERS = 100
"""Of each customer."""

_HOUR_MS = 3_600_000
_BEFORE_TIME = (
    f'{{"specversion":"1.0","id":"<id>","source":"api-gateway","type":"{TYPE}<type>","subject":"{CUSTOMER}<customer>",'
    '"time":"'
)
_AFTER_TIME = '","data":{"user":"u<user>","tokens":<tokens>}}'
_RESULT = pa.schema(
    {
        "aggregate": pa.string(),
        "key": pa.struct({"subject": pa.string()}),
        "start": pa.timestamp("ms"),
        "count": pa.int64(),
        "sum": pa.struct({"tokens": pa.int64()}),
        "max": pa.struct({"tokens": pa.int64()}),
        "distinct": pa.struct({"users": pa.int64()}),
    }
)
_CELL = ["aggregate", "customer", "start"]
_MEASURES = ["count", "sum", "max", "distinct"]
_ABSENT = -1


def around_times(drawn: Drawn) -> Iterator[tuple[bytes, bytes]]:
    """Return the value of each event in two parts: the text before its time, and that after it."""
    for first in range(0, len(drawn.ms), SLICE):
        rows = np.arange(first, min(first + SLICE, len(drawn.ms)))
        texts = _texts(drawn, rows)
        before = layouts.render([_BEFORE_TIME], np.zeros_like(rows), texts)
        after = layouts.render([_AFTER_TIME], np.zeros_like(rows), texts)
        yield from zip(before, after, strict=True)


def values(drawn: Drawn, rows: Ints, times: Ints) -> list[bytes]:
    """Return the values of some events. ``times`` has the time of all events, in ms since 1970."""
    texts = _texts(drawn, rows) | {"time": rfc3339(times[rows])}
    return layouts.render([f"{_BEFORE_TIME}<time>{_AFTER_TIME}"], np.zeros_like(rows), texts)


def truth(drawn: Drawn, times: Ints) -> pa.Table:
    """Return the right results. ``times`` has each event's time in ms since 1970, or 0 if it was not sent."""
    is_monthly = drawn.type % 2 == 0
    months = times.astype("datetime64[ms]").astype("datetime64[M]").astype("datetime64[ms]").astype(np.int64)
    events = pa.table(
        {
            "aggregate": drawn.type,
            "customer": drawn.customer,
            "start": np.where(is_monthly, months, times - times % _HOUR_MS),
            "tokens": drawn.tokens,
            "monthly_tokens": pa.array(drawn.tokens, mask=~is_monthly),
            "user": pa.array(_users(drawn.ids), mask=~is_monthly),
        }
    )
    measures = [("tokens", "count"), ("tokens", "sum"), ("monthly_tokens", "max"), ("user", "count_distinct")]
    return _grouped(events.filter(pa.array(times > 0)), measures)


def wrong(right: pa.Table, lines: bytes) -> str:
    """Return a summary of missing, unexpected and wrong results; empty if there are none.

    ``lines`` has a result or correction on each line. Those of one window are merged, so one that came twice is wrong.
    """
    if not lines:
        return f"{len(right):,} missing"
    both = right.join(_parse(lines), _CELL, right_suffix="_found", join_type="full outer")
    is_missing = _numbers(both["count_found"]) == _ABSENT
    is_unexpected = _numbers(both["count"]) == _ABSENT
    differs = np.any([_numbers(both[name]) != _numbers(both[f"{name}_found"]) for name in _MEASURES], axis=0)
    found = {"missing": is_missing, "unexpected": is_unexpected, "wrong": differs & ~is_missing & ~is_unexpected}
    return ", ".join(f"{np.count_nonzero(rows):,} {what}" for what, rows in found.items() if rows.any())


def _parse(lines: bytes) -> pa.Table:
    options = json.ParseOptions(explicit_schema=_RESULT, unexpected_field_behavior="ignore")
    table = json.read_json(pa.BufferReader(lines), parse_options=options).flatten()
    results = pa.table(
        {
            "aggregate": pc.utf8_slice_codeunits(table["aggregate"], len(AGGREGATE)).cast(pa.int64()),
            "customer": pc.utf8_slice_codeunits(table["key.subject"], len(CUSTOMER)).cast(pa.int64()),
            "start": table["start"].cast(pa.int64()),
            "count": table["count"],
            "sum": table["sum.tokens"],
            "max": table["max.tokens"],
            "distinct": table["distinct.users"].fill_null(0),
        }
    )
    return _grouped(results, [("count", "sum"), ("sum", "sum"), ("max", "max"), ("distinct", "sum")])


def _grouped(rows: pa.Table, measures: list[tuple[str, str]]) -> pa.Table:
    """Return a row for each window and key. ``measures`` has a column and a function for each of ``_MEASURES``."""
    grouped = rows.group_by(_CELL).aggregate(measures)
    names = [f"{column}_{function}" for column, function in measures]
    return grouped.select([*_CELL, *names]).rename_columns([*_CELL, *_MEASURES])


def _numbers(column: pa.ChunkedArray) -> Ints:
    return np.asarray(column.fill_null(_ABSENT))


def _texts(drawn: Drawn, rows: Ints) -> dict[str, pa.Array]:
    return {
        "id": uuids(drawn.ids[rows]),
        "type": _digits(drawn.type[rows]),
        "customer": pc.ascii_lpad(_digits(drawn.customer[rows]), 6, "0"),
        "user": _digits(_users(drawn.ids[rows])),
        "tokens": _digits(drawn.tokens[rows]),
    }


def _users(ids: NDArray[np.uint8]) -> Ints:
    """Return each event's user, which follows from its random id."""
    return (ids[:, 0].astype(np.int64) * 256 + ids[:, 1]) % USERS


def _digits(numbers: Ints) -> pa.Array:
    return pa.array(numbers).cast(pa.string())
