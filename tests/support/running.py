"""Running totals in a view, without Kafka."""

from __future__ import annotations

import json

from surecount.answers.view.positions import Position
from surecount.answers.view.records import read_running
from surecount.answers.view.store import Store

AS_OF = "2026-01-06T09:00:00.000Z"
PARTITION = ("shop.running", 0)


def put_running(store: Store, results) -> None:
    """Write results, as dicts or JSON, as the next running totals. Each may have its own ``as_of``."""
    records = [result if isinstance(result, dict) else json.loads(result) for result in results]
    totals = [read_running(json.dumps({"open": True, "as_of": AS_OF, **record}).encode()) for record in records]
    store.keep_running(store.entries)
    first = store.running_positions().get(PARTITION, Position(0)).next_offset
    end = Position(first + len(totals), complete_ms=store.clock_ms())
    store.write_running([(PARTITION, offset, total) for offset, total in enumerate(totals, first)], {PARTITION: end})
