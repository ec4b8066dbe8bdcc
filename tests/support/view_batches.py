"""Batches of results for a view's store, and the rows that it has."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from sqlalchemy import select

from surecount.answers.view.batch import Batch
from surecount.answers.view.database import Database
from surecount.answers.view.positions import Position
from surecount.answers.view.records import Shape
from surecount.answers.view.shown import shown_rows
from surecount.answers.view.store import Store

RESULTS, CORRECTIONS = ("shop.results", 0), ("shop.corrections", 0)

SHAPE = Shape("per_customer", (("customer", str),))

Connect = Callable[..., Database]


def record(customer: object = "ada", minute: int = 0, count: int = 1, late: bool = False, **more: Any) -> bytes:
    content = {
        "aggregate": "per_customer",
        "key": {"customer": customer},
        "start": f"2026-01-31T23:{minute:02}:00Z",
        "end": f"2026-01-31T23:{minute + 1:02}:00Z",
        "count": count,
        "sum": {"amount": 1},
        **({"late_by_ms": 5} if late else {}),
        **more,
    }
    return json.dumps(content).encode()


def batch_of(*values: bytes, begin: int = 0, topic_partition: tuple[str, int] = RESULTS) -> Batch:
    batch = Batch()
    batch.add(topic_partition, range(begin, begin + len(values)), values)
    return batch


def ends(batch: Batch) -> dict[tuple[str, int], Position]:
    return {one: Position(end) for one, end in batch.ends.items()}


def rows(store: Store, shape: Shape = SHAPE) -> list[dict[str, Any]]:
    """The windows of an aggregate as the database has them."""
    entry = store.entries[shape]
    table = shown_rows(store.tables.windows(entry))
    with store._database.begin(store._connection):
        found = store._connection.execute(select(table).order_by(*table.c[*entry.key, "window_start"])).mappings()
        return [dict(row) for row in found]
