"""Generate events for measurements, by columns."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import repeat
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from numpy.typing import NDArray

from benchmarks import binary_layouts, layouts
from benchmarks.layouts import Shape
from surecount.errors import SurecountError

Ints = NDArray[np.int64]
Headers = list[tuple[str, bytes]]

SLICE = 100_000
"""How many events are generated at once."""
SENTINEL = "sentinel"
"""The prefix of the keys of sentinels, which follow the last event and let all windows close."""
RESULTS_TOPIC = {"retention.ms": "-1", "message.timestamp.type": "LogAppendTime"}

# Events alternate between partitions, so all partitions are equally out of order.
_DISORDER_MS = 4_000
_AMOUNTS = 1_000
_GARBAGE_EVERY = 200
# Primes, so that each aggregate gets all keys, each in a different order.
_STEPS = (1, 7_919, 104_729, 1_299_709, 15_485_863)
# Sentinels per partition. Programs may check the watermark only every few records, and after a shuffle by key, each
# task needs some.
_SENTINELS = 100
# How long ago the last window ended. Then the sentinels are not in the future either, which some programs would ignore.
_LAST_END_AGO_MS = 10 * 60_000
_SENTINEL_MS = 2 * 60_000
_TOPIC = {"retention.ms": "-1", "message.timestamp.type": "CreateTime"}


@dataclass(frozen=True)
class Columns:
    """Events as numbers, a row each.

    - ``ms``: the event time, since the start of the first window.
    - ``keys``: the number of the key, for each aggregate.
    - ``amount``: the summed integer. A decimal is that many ten-thousandths.
    - ``thousandths``: the summed float, times 1,000.
    - ``chance``: a pseudorandom number. It is the event's id, and chooses its layout.
    - ``garbage``: whether the value is one that no program may count.
    - ``user``: the number of the user among those of its key.
    """

    ms: Ints
    keys: list[Ints]
    amount: Ints
    thousandths: Ints
    chance: Ints
    garbage: NDArray[np.bool_]
    user: Ints


@dataclass(frozen=True)
class Events:
    """Describes generated events.

    - ``count`` events have ``keys`` distinct keys, each about ``per_window`` times in a window. They are up to 4 s out
      of order.
    - Values have this ``shape``. Plain ones have about ``size`` bytes, and ``aggregates`` key fields, at most 5.
    - In the shape ``distinct``, each key has ``values`` users of its own, which take turns.
    """

    count: int
    keys: int
    per_window: int
    size: int = 60
    aggregates: int = 1
    window_ms: int = 60_000
    seed: int = 1
    shape: Shape = "plain"
    values: int = 1

    @property
    def windows(self) -> int:
        """The number of windows with events."""
        return -(-self.count // (self.keys * self.per_window))

    def starts(self, now_ms: int) -> int:
        """Return the start of the first window in ms since 1970, so that all windows are in the past."""
        return (now_ms - _LAST_END_AGO_MS) // self.window_ms * self.window_ms - self.windows * self.window_ms

    def columns(self, numbers: Ints) -> Columns:
        """Return the events with these numbers, which are below ``count``."""
        chance = _pseudorandom(numbers + np.int64(self.seed) * 0x9E3779B1)
        ms = numbers * self.window_ms // (self.keys * self.per_window)
        # Keep each event in its window, so that all windows have the same number of events.
        ms = np.maximum(ms - ms % self.window_ms, ms - (chance >> 8) % _DISORDER_MS)
        keys = [numbers * step % self.keys for step in _STEPS[: self.aggregates]]
        garbage = ((chance >> 40) % _GARBAGE_EVERY == 0) & (self.shape == "mixed")
        user = numbers // self.keys % self.values
        return Columns(ms, keys, (chance >> 24) % _AMOUNTS, (chance >> 32) % 60_000, chance, garbage, user)

    def slices(self) -> Iterator[Ints]:
        """Return the numbers of the events, a slice at a time."""
        for first in range(0, self.count, SLICE):
            yield np.arange(first, min(first + SLICE, self.count), dtype=np.int64)


@dataclass(frozen=True)
class Filled:
    """A topic with events. ``start_ms`` is the start of the first window, in ms since 1970."""

    topic: str
    start_ms: int
    records: int


def values(events: Events, start_ms: int) -> Iterator[tuple[int, bytes]]:
    """Return event time, in ms since 1970, and value of each record, in order."""
    for numbers in events.slices():
        columns = events.columns(numbers)
        yield from zip((columns.ms + start_ms).tolist(), _render(events, columns, start_ms), strict=True)


def fill(servers: str, topic: str, partitions: int, events: Events) -> Filled:
    """Create a topic with these events. Raises SurecountError if a record was not delivered.

    Each key is in a single partition if ``keys`` is a multiple of ``partitions``. Sentinels are some minutes later than
    the last event. Kafka timestamps are the event times.
    """
    start_ms = events.starts(time.time_ns() // 1_000_000)
    records = 0
    with producing(servers, topic, partitions) as send:
        for numbers in events.slices():
            for partition in range(partitions):
                columns = events.columns(numbers[numbers % partitions == partition])
                records += send(partition, (columns.ms + start_ms).tolist(), _render(events, columns, start_ms))
        last_ms = start_ms + events.windows * events.window_ms + _SENTINEL_MS
        for partition in range(partitions):
            names = [f"{SENTINEL}-{number}" for number in range(_SENTINELS)]
            records += send(partition, [last_ms] * len(names), _sentinels(events, names, last_ms))
    return Filled(topic, start_ms, records)


@contextmanager
def producing(servers: str, topic: str, partitions: int) -> Iterator[Callable[..., int]]:
    """Create a topic, and yield a function that sends to it. Raises SurecountError if a record was not delivered.

    The function takes a partition, Kafka timestamps, values, and optionally the headers of each. It counts the
    values.
    """
    admin = AdminClient({"bootstrap.servers": servers})
    admin.create_topics([NewTopic(topic, partitions, config=_TOPIC)])[topic].result(timeout=10)
    failed: list[str] = []
    settings = {
        "bootstrap.servers": servers, "enable.idempotence": True, "compression.type": "lz4", "linger.ms": 20,
        "batch.size": 512 * 1024, "queue.buffering.max.messages": 0, "delivery.report.only.error": True,
        "on_delivery": lambda error, _: failed.append(error.str()),
    }  # fmt: skip
    # An open producer would keep looking for the broker after the stack is gone.
    with Producer(settings) as producer:

        def send(partition: int, times: list[int], rendered: list[bytes], headers: Sequence[Headers] = ()) -> int:
            while len(producer) > 2 * SLICE:
                producer.poll(0.01)
            none = repeat(None)
            columns: list[Any] = [repeat(topic), rendered, none, repeat(partition), none, none, times]
            # The loop of ``map`` runs in C.
            deque(map(producer.produce, *columns, *([headers] if headers else [])), 0)
            return len(rendered)

        yield send
        producer.flush()
    if failed:
        raise SurecountError(f"{len(failed):,} records were not delivered: {failed[0]}", exit_code=1)


def rfc3339(ms: Ints) -> pa.Array:
    """Return times in ms since 1970 as text."""
    with_blank = pa.array(ms, pa.timestamp("ms")).cast(pa.string())
    return pc.binary_join_element_wise(pc.binary_replace_slice(with_blank, 10, 11, "T"), "Z", "")


def _render(events: Events, columns: Columns, start_ms: int) -> list[bytes]:
    if events.shape in binary_layouts.SCHEMAS:
        ids, keys = (_text(name, columns, start_ms) for name in ("id", "key"))
        return binary_layouts.render(events.shape, ids, keys, columns.ms + start_ms, columns.amount)
    valid = layouts.templates(events.shape, events.aggregates, events.size)
    every = [*valid, *(layouts.GARBAGE if columns.garbage.any() else ())]
    garbage = len(valid) + columns.chance % len(layouts.GARBAGE)
    chosen = np.where(columns.garbage, garbage, columns.chance % len(valid))
    return layouts.render(every, chosen, {name: _text(name, columns, start_ms) for name in layouts.names(every)})


def _sentinels(events: Events, keys: list[str], ms: int) -> list[bytes]:
    zeros = np.zeros(len(keys), np.int64)
    columns = Columns(zeros, [zeros], zeros, zeros, zeros, zeros > 0, zeros)
    if events.shape in binary_layouts.SCHEMAS:
        return binary_layouts.render(events.shape, _text("id", columns, ms), pa.array(keys), zeros + ms, zeros)
    layout = layouts.templates(events.shape, events.aggregates)[:1]
    texts = {
        name: pa.array(keys) if name.startswith("key") else _text(name, columns, ms) for name in layouts.names(layout)
    }
    return layouts.render(layout, zeros, texts)


def _text(name: str, columns: Columns, start_ms: int) -> pa.Array:
    """Return the text that stands for ``<name>`` in a layout, for each event."""
    join = pc.binary_join_element_wise
    match name:
        case "ts":
            return _digits(columns.ms + start_ms)
        case "time":
            return rfc3339(columns.ms + start_ms)
        case "id":
            return _hexadecimal(columns.chance)
        case "user":  # in no order, and without a common prefix that would compress
            return _hexadecimal(_pseudorandom((columns.keys[0] << 32) + columns.user))
        case "amount":
            return _digits(columns.amount)
        case "cost":
            return join("0", _digits(columns.amount, 4), ".")
        case "seconds":
            return join(_digits(columns.thousandths // 1_000), _digits(columns.thousandths % 1_000, 3), ".")
        case _:  # key, key_1, …
            return join("k", _digits(columns.keys[int(name[4:] or 0)], 7), "")


def _hexadecimal(numbers: Ints) -> pa.Array:
    digits = np.frombuffer(numbers.astype(">i8").tobytes().hex().encode(), "S16")
    return pa.array(digits, pa.binary()).cast(pa.string())


def _digits(numbers: Ints, width: int = 1) -> pa.Array:
    return pc.ascii_lpad(pa.array(numbers).cast(pa.string()), width, "0")


def _pseudorandom(numbers: Ints) -> Ints:
    """Return a pseudorandom number for each number, by the steps of splitmix64, without the sign."""
    z = numbers.astype(np.uint64)
    z = (z ^ (z >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
    z = (z ^ (z >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
    return ((z ^ (z >> np.uint64(31))) >> np.uint64(1)).astype(np.int64)
