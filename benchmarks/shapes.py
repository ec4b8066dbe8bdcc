"""The CPU time for a record of each shape: scanning in the JVM, then decoding and combining in Python."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from benchmarks.tables import markdown
from surecount.engine.decoding import arrivals, rejected
from surecount.engine.decoding.batches import BatchDecoder
from surecount.engine.decoding.event_times import OfRecords
from surecount.engine.fields.record_batches import read_batch
from surecount.engine.windowing import combine
from surecount.model import config
from surecount.model.spec import SourceTopic, Spec
from tests.support.scanner import KafkaRecord, Scanner

_START_MS = 1_790_845_200_000
_TOPICS = (SourceTopic("", "in"),)
_WARM_ROUNDS = 10

Event = dict[str, Any]


def _compact(event: Event, _chance: random.Random) -> str:
    return json.dumps(event, separators=(",", ":"), ensure_ascii=False)


@dataclass(frozen=True)
class Shape:
    """CloudEvents of a meter, with changes. ``clean`` names the shape to compare with.

    ``time`` is a ``strftime`` format. ``quantity`` gives the value to sum. ``source``, ``event_time`` and ``total`` are
    settings of the pipeline.
    """

    name: str
    clean: str = "CloudEvents, RFC 3339, integer sum"
    write: Callable[[Event, random.Random], str] = _compact
    time: str = "%Y-%m-%dT%H:%M:%S.%fZ"
    quantity: Callable[[random.Random], Any] = lambda chance: chance.randrange(5_000)
    source: Mapping[str, Any] = field(default_factory=dict)
    event_time: Mapping[str, Any] = field(default_factory=lambda: {"unit": "rfc3339"})
    total: Mapping[str, Any] = field(default_factory=dict)


def _shuffled(event: Event, chance: random.Random) -> str:
    members = [*event.items(), *((f"extra{n}", n) for n in range(chance.randrange(3)))]
    return _compact(dict(chance.sample(members, len(members))), chance)


def _garbage(event: Event, chance: random.Random) -> str:
    text = _compact(event, chance)
    return text[: chance.randrange(1, len(text))] if chance.random() < 0.01 else text


_DECIMAL = {"type": "decimal", "scale": 2}
SHAPES = (
    Shape(Shape.clean),
    Shape("a final newline", write=lambda event, chance: _compact(event, chance) + "\n"),
    Shape("pretty-printed", write=lambda event, _: json.dumps(event, indent=2)),
    Shape("varying fields and order", write=_shuffled),
    Shape("`Info` and `NaN` in a text", write=lambda event, chance: _compact(event | {"type": "Info NaN"}, chance)),
    Shape("non-ASCII keys", write=lambda event, chance: _compact(event, chance).replace("customer", "Müßig€")),
    Shape("escapes in keys", write=lambda event, chance: _compact(event, chance).replace("customer", "M\\u00fc\\/")),
    Shape("1 % garbage", write=_garbage),
    Shape("times with an offset", time="%Y-%m-%dT%H:%M:%S.%f+01:00"),
    Shape("local times", time="%Y-%m-%d %H:%M:%S", event_time={"unit": "iso8601", "zone": "Europe/Berlin"}),
    Shape("times of a web server", time="%d/%b/%Y:%H:%M:%S +0000", event_time={"format": "%d/%b/%Y:%H:%M:%S %z"}),
    Shape("integers as strings", quantity=lambda chance: str(chance.randrange(5_000)), source={"lenient": True}),
    Shape("90 % null", quantity=lambda chance: 7 if chance.random() < 0.1 else None, total={"optional": True}),
    Shape("half of them filtered", source={"where": [{"field": "data.model", "equals": "small"}]}),
    Shape("float sum", quantity=lambda chance: round(chance.uniform(0, 500), 3), total={"type": "float"}),
    Shape("decimal sum", quantity=lambda chance: chance.randrange(50_000) / 100, total=_DECIMAL),
    Shape(
        "decimals rounded from 17 digits",
        clean="decimal sum",
        quantity=lambda chance: chance.uniform(0, 500),
        total=_DECIMAL | {"round": "half-even"},
    ),
)


def _records(shape: Shape, count: int) -> Iterator[KafkaRecord]:
    chance = random.Random(1)
    for number in range(count):
        ms = _START_MS + number // 2
        event = {
            "specversion": "1.0",
            "id": f"{number:010}",
            "source": "api",
            "type": "prompt",
            "subject": f"customer-{chance.randrange(1_000):04}",
            "time": datetime.fromtimestamp(ms / 1000, UTC).strftime(shape.time),
            "data": {"model": chance.choice(["small", "large"]), "tokens": shape.quantity(chance)},
        }
        yield KafkaRecord(shape.write(event, chance).encode(), ms)


def _spec(shape: Shape) -> Spec:
    source = {"topics": ["in"], "event_time": {"field": "time", **shape.event_time}, **shape.source}
    aggregate = {"name": "a", "key": ["subject"], "sum": [{"field": "data.tokens", **shape.total}], "window": "1 min"}
    return config.parse({"name": "shapes", "source": source, "aggregate": [aggregate]}, shape.name).spec()


def python_s(spec: Spec, data: bytes) -> tuple[float, int]:
    """Return the CPU seconds that a worker needs for a batch, and the number of its rejects."""
    combined = combine.Combiner(spec)
    decoder = BatchDecoder(
        spec,
        arrivals.read_topics(_TOPICS),
        lambda records, source, partition: arrivals.arrive(records, source, partition, _TOPICS),
        lambda columns, _: combined(columns).items(),
        OfRecords(),
    )
    began = time.process_time()
    decoded = decoder.decode(read_batch(data))
    rejected.block(decoded.rejected, "shapes", rejected.HEADERS)
    return time.process_time() - began, decoded.reasons.total()


def run(count: int, rounds: int) -> None:
    """Measure each shape, and print a table."""
    rows, totals = [], {}
    with Scanner() as scanner:
        for shape in SHAPES:
            spec, records = _spec(shape), [*_records(shape, count)]
            data, java_s = scanner.batch(spec, records), 0.0
            worker_s, rejects = min(python_s(spec, data) for _ in range(rounds))
            totals[shape.name] = java_s + worker_s
            size = sum(len(record.value or b"") for record in records) // count
            times = [f"{seconds / count * 1e6:.2f}" for seconds in (java_s, worker_s, java_s + worker_s)]
            ratio = totals[shape.name] / totals[shape.clean]
            rows.append([shape.name, str(size), f"{rejects:,}", *times, f"{ratio:.2f}"])
    print(markdown(["shape", "bytes", "rejected", "JVM µs", "Python µs", "both µs", "× clean"], rows))
