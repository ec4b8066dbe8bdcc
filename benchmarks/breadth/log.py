"""Draw a month of a gateway's log from a seed, and add it up in plain Python."""

from __future__ import annotations

import csv
import uuid
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from functools import cached_property
from itertools import accumulate
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import orjson
import pyarrow as pa
import pyarrow.json
import pyarrow.parquet

BEGIN = datetime(2026, 4, 1, tzinfo=UTC)
END = datetime(2026, 5, 1, tzinfo=UTC)
DAYS = pa.schema(
    {"key": pa.string(), "day": pa.string(), "count": pa.int64(), "units": pa.int64(), "price": pa.decimal128(38, 9)}
)
DAY_ORDER = [("day", "ascending"), ("key", "ascending")]
_CUSTOMERS = 2_000
_COPIES = 0.01
_UNTIMED_EVERY = 33
"""So that even 100 events have an untimed one in each third of the month."""
MAX_QUICK_DURATION = 999
_REMARKS = ("ok", "GET /v2/search?q=a,b", 'client "nightly" 7.1', "Zürich → 東京", "cache miss, retried")


class Shape(NamedTuple):
    """What a seed decides for all sizes: the names of the fields, their types, and the skew.

    The customer ``large`` has ``large_share`` of the events. Of the others, the nth has a weight of ``n ** -skew``.
    """

    seed: int
    id: str
    time: str
    customer: str
    device: str
    user: str
    units: str
    price: str
    duration: str
    remarks: tuple[str, ...]
    time_unit: str
    utc_offset_minutes: int
    device_type: str
    price_scale: int
    has_uuids: bool
    large: str
    large_share: float
    skew: float


class Sums(NamedTuple):
    """The measures of a key in a window."""

    events: int = 0
    units: int = 0
    price: Decimal = Decimal(0)

    def plus(self, other: Sums) -> Sums:
        return Sums(self.events + other.events, self.units + other.units, self.price + other.price)


type Days = dict[tuple[str, str], Sums]
"""Sums by key and day, such as ``("acme", "2026-04-03")``."""


@dataclass
class Answers:
    """The right answers. Each event counts once, and ``lines`` includes the copies.

    An event with a negative duration is *untimed*, and some pipelines reject it. Two counters have these by day.
    Of the other events, about half are *quick*. ``billed`` has their users by id, if they are the large customer's.
    """

    lines: int = 0
    line_units: int = 0
    quick_events: int = 0
    untimed_events: Counter[str] = field(default_factory=Counter)
    untimed_lines: Counter[str] = field(default_factory=Counter)
    customer_days: Days = field(default_factory=dict)
    device_days: Days = field(default_factory=dict)
    billed: dict[str, str] = field(default_factory=dict)

    @cached_property
    def device_units(self) -> Counter[str]:
        """The units of each device in the month."""
        units: Counter[str] = Counter()
        for (device, _), sums in self.device_days.items():
            units[device] += sums.units
        return units

    @cached_property
    def customer_table(self) -> pa.Table:
        return table_of(self.customer_days)

    @cached_property
    def device_table(self) -> pa.Table:
        return table_of(self.device_days)


def table_of(days: Days) -> pa.Table:
    """Return sums as a table of :data:`DAYS`, in the order of :data:`DAY_ORDER`."""
    columns = [*zip(*days, strict=True), *zip(*days.values(), strict=True)]
    return pa.table(columns, schema=DAYS).sort_by(DAY_ORDER)


def draw_shape(seed: int) -> Shape:
    """Return the shape of a seed's log."""
    random = Random(seed)
    return Shape(
        seed=seed,
        id=random.choice(["id", "request_id", "trace"]),
        time=random.choice(["ts", "occurred_at", "time"]),
        customer=random.choice(["customer", "tenant", "account"]),
        device=random.choice(["device", "api_key", "sensor"]),
        user=random.choice(["user", "member", "visitor"]),
        units=random.choice(["units", "tokens", "bytes_out"]),
        price=random.choice(["price", "cost", "fee"]),
        duration=random.choice(["duration", "latency", "took"]),
        remarks=tuple(random.sample(["path", "agent", "note", "origin", "outcome"], random.randint(1, 5))),
        time_unit=random.choice(["ms", "rfc3339"]),
        utc_offset_minutes=random.choice([0, 120, -210]),
        device_type=random.choice(["string", "int"]),
        price_scale=random.randint(2, 4),
        has_uuids=random.random() < 0.5,
        large=random.choice(["acme", "Bäckerei Groß", "North, South & Co."]),
        large_share=random.uniform(0.6, 0.9),
        skew=random.uniform(0, 1.2),
    )


def write_log(shape: Shape, events: int, file: Path) -> Answers:
    """Write the events as JSON Lines, in the order of their times. One in a hundred comes twice."""
    answers = Answers()
    random = Random(f"{shape.seed} copies")
    with file.open("wb") as lines:
        for day, event in _events(shape, events):
            times = 1 + (random.random() < _COPIES)
            lines.write(times * orjson.dumps(event, option=orjson.OPT_APPEND_NEWLINE))
            answers.lines += times
            answers.line_units += times * event[shape.units]

            sums = Sums(1, event[shape.units], Decimal(str(event[shape.price])))
            for days, key in ((answers.customer_days, shape.customer), (answers.device_days, shape.device)):
                cell = str(event[key]), day
                days[cell] = days[cell].plus(sums) if cell in days else sums

            if event[shape.duration] < 0:
                answers.untimed_events[day] += 1
                answers.untimed_lines[day] += times
                continue
            answers.quick_events += event[shape.duration] <= MAX_QUICK_DURATION
            if event[shape.customer] == shape.large:
                answers.billed[event[shape.id]] = event[shape.user]
    return answers


def later_event(shape: Shape) -> dict[str, Any]:
    """Return an event of the next month, which closes the windows of the log."""
    _, event = next(_events(shape, 1))
    return event | {shape.id: "later", shape.time: _spelled(shape, END + timedelta(hours=1)), shape.duration: 1}


def write_csv(log: Path, file: Path) -> None:
    """Write the lines of a log as CSV."""
    with log.open("rb") as lines, file.open("w", encoding="utf-8", newline="") as text:
        table = csv.writer(text)
        for number, event in enumerate(map(orjson.loads, lines)):
            if number == 0:
                table.writerow(event.keys())
            table.writerow(event.values())


def write_parquet(log: Path, file: Path) -> None:
    """Write the lines of a log as Parquet, with Arrow's defaults."""
    pyarrow.parquet.write_table(pyarrow.json.read_json(log), file)


def _events(shape: Shape, count: int) -> Iterator[tuple[str, dict[str, Any]]]:
    """Each event with its day. Devices and users grow with the events, so that the answers grow, too."""
    random = Random(f"{shape.seed} events")
    weights = [*accumulate(rank**-shape.skew for rank in range(1, _CUSTOMERS + 1))]
    ranks = random.choices(range(_CUSTOMERS), cum_weights=weights, k=count)
    for number, rank in enumerate(ranks):
        moment = BEGIN + (END - BEGIN) * (number / count)
        device = random.randrange(count // 3 + 1)
        event = {
            shape.id: str(uuid.UUID(int=random.getrandbits(128))) if shape.has_uuids else f"e{number}",
            shape.time: _spelled(shape, moment),
            shape.customer: shape.large if random.random() < shape.large_share else f"customer {rank}",
            shape.device: device if shape.device_type == "int" else f"d{device:x}",
            shape.user: f"u{random.randrange(count // 2 + 1)}@example.com",
            shape.units: random.randint(1, 9_000),
            shape.price: random.randint(1, 500_000) / 10**shape.price_scale,
            shape.duration: -1 if number % _UNTIMED_EVERY == _UNTIMED_EVERY // 2 else random.randrange(2_000),
        }
        for name in shape.remarks:
            event[name] = f"{random.choice(_REMARKS)} #{random.randrange(100_000)}"
        yield moment.date().isoformat(), event


def _spelled(shape: Shape, moment: datetime) -> int | str:
    if shape.time_unit == "ms":
        return int(moment.timestamp() * 1000)
    zone = timezone(timedelta(minutes=shape.utc_offset_minutes))
    return moment.astimezone(zone).isoformat(timespec="microseconds")
