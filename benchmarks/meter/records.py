"""Generate the CloudEvents of a meter, by columns."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha256
from itertools import repeat

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from benchmarks import layouts
from benchmarks.events import SLICE, Headers, Ints, producing, rfc3339
from benchmarks.stage import Stage
from surecount.cli.console import err
from surecount.cluster.kafka import topics
from surecount.model.config import Kafka

PARTITIONS = 6
DAYS = 3
START_MS = 1_767_571_200_000
"""When the first day begins: 2026-01-05, in ms since 1970."""
SPAN_MS = DAYS * 86_400_000
CUSTOMER, TYPE = "customer-", "request."
"""What comes before the number of a customer, and of an event type."""

_LAYOUT = (
    f'{{"specversion":"1.0","id":"<id>","source":"api-gateway","type":"{TYPE}<type>","subject":"{CUSTOMER}<customer>",'
    '"time":"<time>","data":{"model":"large-2","tokens":<tokens>}}'
)
_DATA_LAYOUT = '{"model":"large-2","tokens":<tokens>}'
_HEADER_LAYOUTS = {
    "content-type": "application/json",
    "ce_specversion": "1.0",
    "ce_id": "<id>",
    "ce_source": "api-gateway",
    "ce_type": f"{TYPE}<type>",
    "ce_subject": f"{CUSTOMER}<customer>",
    "ce_time": "<time>",
}
_EVENTS_PER_COPY = 20
_EVENTS_PER_OLD_COPY = 500
# Together at most 5 s, the programs' out-of-orderness. So no record is late, and Flink SQL drops none.
_EVENT_DELAY_MS, _COPY_DELAY_MS = 2_000, 3_000
_TOKENS = 1_000


@dataclass(frozen=True)
class Records:
    """Describes three days of ``events`` events with random ids. One in twenty comes again within 3 s.

    The customer of rank r has a share in proportion to ``r ** -skew``. All ``types`` are equally frequent.
    Events that ``are_binary`` have their attributes in headers, and their data as the value.
    With ``has_old_copies``, one in 500 also comes again at any later time.
    """

    events: int
    customers: int = 10_000
    types: int = 12
    skew: float = 1.0
    seed: int = 1
    are_binary: bool = False
    has_old_copies: bool = False

    @property
    def old_copies(self) -> int:
        """The number of copies that come long after their event."""
        return self.events // _EVENTS_PER_OLD_COPY if self.has_old_copies else 0

    @property
    def count(self) -> int:
        """The number of records, with the copies."""
        return self.events + self.events // _EVENTS_PER_COPY + self.old_copies

    @property
    def topic(self) -> str:
        """The name of the topic with these records."""
        return f"meter-{self.count}-{sha256(repr((self, _LAYOUT)).encode()).hexdigest()[:8]}"


@dataclass(frozen=True)
class Drawn:
    """Events as numbers, and the records that carry them.

    - ``ms``, ``customer``, ``type``, ``tokens``: a row for each event. Times count from :data:`START_MS`.
    - ``ids``: 16 bytes for each event.
    - ``event``, ``arrival_ms``: a row for each record, in the order of arrival: its event's row, and when it came.
    """

    ms: Ints
    customer: Ints
    type: Ints
    tokens: Ints
    ids: NDArray[np.uint8]
    event: Ints
    arrival_ms: Ints


@lru_cache(maxsize=2)
def draw(records: Records, span_ms: int = SPAN_MS) -> Drawn:
    """Return the events and records, which depend on the arguments alone."""
    chance, events = np.random.default_rng(records.seed), records.events
    ms = np.sort(chance.integers(span_ms, size=events))
    shares = np.arange(1, records.customers + 1, dtype=np.float64) ** -records.skew
    customer = chance.choice(chance.permutation(records.customers), events, p=shares / shares.sum())
    copied = chance.choice(events, records.count - events, replace=False)
    first_ms = ms + chance.integers(_EVENT_DELAY_MS, size=events)
    arrival_ms = np.concatenate([first_ms, first_ms[copied] + chance.integers(_COPY_DELAY_MS, size=len(copied))])
    if records.old_copies:
        old = slice(-records.old_copies, None)
        arrival_ms[old] = chance.integers(arrival_ms[old], arrival_ms.max(), endpoint=True)
    order = np.argsort(arrival_ms, kind="stable")
    return Drawn(
        ms, customer, chance.integers(records.types, size=events), chance.integers(_TOKENS, size=events),
        chance.integers(256, size=(events, 16), dtype=np.uint8), np.concatenate([np.arange(events), copied])[order],
        arrival_ms[order],
    )  # fmt: skip


def batches(records: Records, size: int = SLICE) -> Iterator[tuple[list[int], list[bytes]]]:
    """Return Kafka timestamps and values of the records, in the order of arrival, ``size`` at a time."""
    layout = _DATA_LAYOUT if records.are_binary else _LAYOUT
    for times, texts in _texts(records, size):
        yield times, _rendered(layout, texts)


def header_batches(records: Records, size: int = SLICE) -> Iterator[list[Headers]]:
    """Return the headers of binary events, in the same parts as :func:`batches`."""
    for _, texts in _texts(records, size):
        columns = [zip(repeat(name), _rendered(layout, texts)) for name, layout in _HEADER_LAYOUTS.items()]
        yield [*map(list, zip(*columns, strict=True))]


def _rendered(layout: str, texts: dict[str, pa.Array]) -> list[bytes]:
    count = len(texts["id"])
    return layouts.render([layout], np.zeros(count, np.int64), texts) if "<" in layout else [layout.encode()] * count


def _texts(records: Records, size: int) -> Iterator[tuple[list[int], dict[str, pa.Array]]]:
    drawn = draw(records)
    for first in range(0, records.count, size):
        rows = drawn.event[first : first + size]
        texts = {
            "id": uuids(drawn.ids[rows]),
            "time": rfc3339(drawn.ms[rows] + START_MS),
            "type": pa.array(drawn.type[rows]).cast(pa.string()),
            "customer": pc.ascii_lpad(pa.array(drawn.customer[rows]).cast(pa.string()), 6, "0"),
            "tokens": pa.array(drawn.tokens[rows]).cast(pa.string()),
        }
        times = (drawn.arrival_ms[first : first + size] + START_MS).tolist()
        yield times, texts


def ensure_filled(on: Stage, records: Records) -> None:
    """Fill the topic of these records, unless the stack has it complete. Records alternate between partitions."""
    kafka = Kafka(bootstrap_servers=on.stack.bootstrap_servers)
    if topics.existing(kafka, [records.topic]):
        if sum(high - low for low, high in topics.offsets(kafka, [records.topic]).values()) == records.count:
            return
        on.delete([records.topic])
    with (
        err.status(f"generating {records.count:,} records"),
        producing(kafka.bootstrap_servers, records.topic, PARTITIONS) as send,
    ):
        all_headers: Iterator[list[Headers]] = header_batches(records) if records.are_binary else repeat([])
        for (times, values), headers in zip(batches(records), all_headers, strict=False):
            for partition in range(PARTITIONS):
                own = slice(partition, None, PARTITIONS)
                send(partition, times[own], values[own], headers[own])


def uuids(ids: NDArray[np.uint8]) -> pa.Array:
    """Return rows of 16 bytes as the text of UUIDs."""
    digits = np.frombuffer(ids.tobytes().hex().encode(), np.uint8).reshape(-1, 32)
    dashed = np.ascontiguousarray(np.insert(digits, [8, 12, 16, 20], ord("-"), axis=1))
    return pa.array(dashed.view("S36").ravel(), pa.binary()).cast(pa.string())
