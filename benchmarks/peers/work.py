"""The work that each compared program does. It gets a :class:`Work` as JSON, as its only argument.

- Read JSON objects ``{"ts": ms since 1970, "key": text, "amount": int, …}`` from all partitions of a topic, from the
  beginning and without end.
- Count them, and sum ``amount``, for each ``key`` and tumbling window of ``ts``. Events are up to
  ``out_of_orderness_ms`` out of order.
- Write each window once, when it is over, to the results topic, as ``{"key", "start": ms since 1970, "count", "sum"}``.
- Save state and commit results every ``checkpoint_ms``.

With another ``shape`` than ``plain``, the values are CloudEvents. Their event time is ``time``, in RFC 3339, and
their key is ``subject``:

- ``usage``: the sum is that of ``data.tokens``.
- ``mixed``: the same, but values vary in their other fields, order and white space. Invalid ones are skipped.
- ``decimal``: the sum is that of ``data.cost``, which has four decimals, in ten-thousandths. Results also have
  ``"seconds"``, the sum of the float ``data.seconds``.
- ``extremes``: as ``usage``. Results also have ``"min"``, ``"max"`` and ``"avg"`` of ``data.tokens``.
- ``distinct``: as ``usage``. Results also have ``"distinct"``, the exact number of different ``data.user``.
- ``avro``, ``protobuf``: as ``usage``, in these formats without a registry. ``time`` is a timestamp. The schemas are
  ``benchmarks/usage.avsc`` and ``usage.proto``.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path


@dataclass(frozen=True)
class Work:
    """The work of a run. Times are in milliseconds.

    - ``slots``: the number of threads or processes that work in parallel.
    - ``folder``: an empty folder for state, checkpoints and logs. It is deleted after the run.

    - ``event_time``: ``field`` (``ts`` in the value) or ``kafka`` (the record's timestamp, which is equal).
    - ``aggregates``: the number of aggregates over the same records. Aggregate 0 groups by ``key``, aggregate i by
      ``key_i``. If there are several, results have the number as ``"aggregate"``.
    """

    bootstrap_servers: str
    source: str
    results: str
    folder: Path
    slots: int = 1
    window_ms: int = 60_000
    out_of_orderness_ms: int = 5_000
    checkpoint_ms: int = 5_000
    event_time: str = "field"
    aggregates: int = 1
    shape: str = "plain"


def to_json(work: Work) -> str:
    """Encode the work."""
    return json.dumps(asdict(work), default=str)


def key_fields(work: Work) -> list[str]:
    """Return the key field of each aggregate: ``key``, ``key_1``, …"""
    return ["key", *(f"key_{number}" for number in range(1, work.aggregates))]
