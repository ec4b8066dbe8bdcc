"""The checked commands of an outbox. Its aggregate has a row for each event of the size, and 1,000 of them change.

No job runs: results and corrections are written as a job would, in a pipeline that no other case uses.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from itertools import batched
from pathlib import Path
from typing import Any

import orjson

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.workload import AGGREGATE, MONTH, Workload
from surecount.cluster.kafka import clients, topics
from surecount.model import config

CHANGED = 1_000
_READER = AGGREGATE, "--reader", "billing"
_SENT_AT_ONCE = 50_000


def take(work: Workload) -> Cost:
    _change(work)
    cost = work.on_stack("outbox", "take", _told(work), *_READER, "--json")
    batch = work.printed()
    _check(work, batch["items"])
    work.setup_costs["outbox ack"] = work.command("outbox", "ack", _told(work), *_READER, batch["batch"], "--json")
    checks.equal("acknowledged items", work.printed()["acknowledged"], len(batch["items"]))
    return cost


def ack(work: Workload) -> Cost:
    take(work)
    return work.setup_costs["outbox ack"]


def list_readers(work: Workload) -> Cost:
    cost = work.command("outbox", "list", _told(work), "--json")
    checks.equal("unacknowledged items", [reader["unacknowledged"] for reader in work.printed()], [0])
    return cost


def loop(work: Workload) -> Cost:
    _change(work)
    items, cost = work.call(_told(work), "outbox", aggregate=AGGREGATE, reader="billing")
    _check(work, items)
    return cost


@cache
def _told(work: Workload) -> Path:
    """The file of a pipeline whose reader has acknowledged all rows."""
    file = work.unused_pipeline()
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    topics.ensure_outputs(pipeline)
    _write(work, file, pipeline.topics.results, range(work.events), {})
    work.on_stack("outbox", "take", file, *_READER, "--from", MONTH[1], "--json")
    with work.output.open("rb") as printed:  # its first line has the batch, and each further one an item
        batch = orjson.loads(next(printed) + b"]}")["batch"]
        checks.equal("first items", sum(1 for _ in printed) - 1, work.events)
    work.command("outbox", "ack", file, *_READER, batch)
    return file


def _changed_rows(work: Workload) -> range:
    return range(0, work.events, max(1, work.events // CHANGED))[:CHANGED]


def _change(work: Workload) -> None:
    file = _told(work)
    _write(work, file, config.load(file).topics.corrections, _changed_rows(work), {"late_by_ms": 1})


def _write(work: Workload, file: Path, topic: str, rows: Iterable[int], more: dict[str, int]) -> None:
    """Write an output with one event for each row, and let the view read them."""
    shape, producer = work.shape, clients.producer(clients.properties(config.load(file).kafka))
    numbers = {"count": 1, "sum": {shape.units: 7, shape.price: f"{1:.{shape.price_scale}f}"}, **more}
    for some in batched(rows, _SENT_AT_ONCE, strict=False):
        for row in some:
            day = 1 + row % 20
            window = {"start": f"2026-04-{day:02}T00:00:00Z", "end": f"2026-04-{day + 1:02}T00:00:00Z"}
            output = {"aggregate": AGGREGATE, "key": {shape.customer: f"c{row // 20}"}, **window, **numbers}
            producer.produce(topic, orjson.dumps(output))
        producer.flush()
    work.on_stack("view", file, "--once")


def _check(work: Workload, items: list[dict[str, Any]]) -> None:
    shape = work.shape
    told = sorted((item["key"][shape.customer], int(item["start"][8:10]), item["sum"][shape.units]) for item in items)
    checks.equal("items", told, sorted((f"c{row // 20}", 1 + row % 20, 7) for row in _changed_rows(work)))
