"""Compare how fast results get into PostgreSQL: by a view, and by upserts in batches.

Kafka Connect's JDBC sink and Flink's one write upserts in batches. They overwrite rows, so they cannot add corrections,
and keep their positions elsewhere, so rows may be written again.
"""

from __future__ import annotations

import json
import os
import random
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import batched
from statistics import median

import psycopg

from benchmarks.tables import MarkdownTable
from surecount._util.garbage import rare_garbage_collection
from surecount.answers.view.batch import Batch
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.positions import Position
from surecount.answers.view.store import Store
from surecount.cli.console import err, out
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.postgres import PASSWORD, Postgres, running_postgres

KEYS = 10_000
BATCH = 50_000
"""The most records that a view writes at once."""
TOPIC = ("shop.results", 0)
BEGIN = datetime(2026, 1, 5, tzinfo=UTC)
_COLUMNS = ("customer", "window_start", "window_end", "count", "amount", "tax")


def run(rows: int, rounds: int) -> None:
    """Print rows a second of each way, as the median of all rounds."""
    values = values_of(range(rows))
    rates: dict[str, list[float]] = {name: [] for name in WAYS}
    for number in range(rounds):
        for name, way in WAYS.items():
            with running_postgres() as server:
                began = time.monotonic()
                with err.status(f"round {number + 1}: {name}"):
                    way(server, values)
                rates[name].append(rows / (time.monotonic() - began))
    table = MarkdownTable("way", "rows/s")
    for name, found in rates.items():
        table.add_row(name, f"{median(found):,.0f}")
    out.print(table)


def values_of(numbers: range) -> list[bytes]:
    """Results as a job writes them, window by window."""
    chance = random.Random(numbers.start)
    found = []
    for number in numbers:
        start = BEGIN + timedelta(minutes=number // KEYS)
        content = {
            "aggregate": "per_customer",
            "key": {"customer": f"customer-{number % KEYS}"},
            "start": f"{start:%Y-%m-%dT%H:%M:%SZ}",
            "end": f"{start + timedelta(minutes=1):%Y-%m-%dT%H:%M:%SZ}",
            "count": chance.randrange(1, 99),
            "sum": {"amount": chance.randrange(10_000), "tax": f"{chance.randrange(100_000) / 100:.2f}"},
        }
        found.append(json.dumps(content, separators=(",", ":")).encode())
    return found


def pipeline_of(view: Mapping[str, str]) -> Pipeline:
    """The pipeline with these results. ``view`` names the database."""
    sums = ["amount", {"field": "tax", "type": "decimal", "scale": 2}]
    return config.parse(
        {
            "name": "shop",
            "source": {"topics": ["in"], "event_time": "kafka"},
            "aggregate": [{"name": "per_customer", "key": ["customer"], "sum": sums, "window": "1 min"}],
            "view": view,
        },
        "shop.toml",
    )


def fill(pipeline: Pipeline, batches: Iterable[Sequence[bytes]]) -> None:
    """Write results as ``surecount view`` does, a batch in each transaction."""
    store = Store(Database(pipeline.name, pipeline.view), pipeline.name, shapes(pipeline))
    positions: dict[tuple[str, int], Position] = {}
    offset = 0
    for values in batches:
        batch = Batch()
        for some in batched(values, 1_000, strict=False):  # as a view gets them from Kafka
            batch.add(TOPIC, range(offset, offset + len(some)), some)
            offset += len(some)
        now = {TOPIC: Position(offset, None, time.time_ns() // 1_000_000, batch.closed[TOPIC])}
        store.write(batch, positions, now)
        positions = now
    store.close()


def _view(server: Postgres, values: Sequence[bytes]) -> None:
    os.environ["VIEW_PASSWORD"] = PASSWORD
    pipeline = pipeline_of({"store": server.url, "password_env": "VIEW_PASSWORD"})
    with rare_garbage_collection():
        fill(pipeline, (values[first : first + BATCH] for first in range(0, len(values), BATCH)))


def _upserts(server: Postgres, values: Sequence[bytes], at_once: int, *, in_one_statement: bool) -> None:
    types = ("text", "timestamptz", "timestamptz", "bigint", "numeric", "numeric")
    columns = ", ".join(map(" ".join, zip(_COLUMNS, types, strict=True)))
    names, row = ", ".join(_COLUMNS), f"({', '.join(['%s'] * len(_COLUMNS))})"
    changed = ", ".join(f"{name} = excluded.{name}" for name in _COLUMNS[3:])
    upsert = f"INSERT INTO results ({names}) VALUES {{}} ON CONFLICT (customer, window_start) DO UPDATE SET {changed}"
    with psycopg.connect(server.url, password=PASSWORD) as connection, connection.cursor() as cursor:
        cursor.execute(f"CREATE TABLE results ({columns}, PRIMARY KEY (customer, window_start))")
        for first in range(0, len(values), at_once):
            rows = [_row(value) for value in values[first : first + at_once]]
            if in_one_statement:
                cursor.execute(upsert.format(", ".join([row] * len(rows))), [cell for one in rows for cell in one])
            else:
                cursor.executemany(upsert.format(row), rows)
            connection.commit()


def _row(value: bytes) -> tuple[object, ...]:
    record = json.loads(value)
    sums = record["sum"]
    return record["key"]["customer"], record["start"], record["end"], record["count"], sums["amount"], sums["tax"]


WAYS: dict[str, Callable[[Postgres, Sequence[bytes]], None]] = {
    "surecount view: COPY, then added, with positions": _view,
    "upserts, 3,000 a commit (Kafka Connect's default)": lambda server, values: _upserts(
        server, values, 3_000, in_one_statement=False
    ),
    "the same as one statement (reWriteBatchedInserts)": lambda server, values: _upserts(
        server, values, 3_000, in_one_statement=True
    ),
    "upserts, 100 a commit (Flink's default)": lambda server, values: _upserts(
        server, values, 100, in_one_statement=False
    ),
}
