"""The baselines, and the calls of surecount's Python functions: ``python -m benchmarks.breadth.programs NAME …``.

Each runs in its own process, and imports only what it needs. One that prints ``cpu_s`` has timed a part of itself.
"""

from __future__ import annotations

import csv
import json
import os
import sqlite3
import sys
import time
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any


def duckdb_days(packages: str, file: str, shape_json: str, output: str) -> None:
    """Count a CSV file by customer and day with DuckDB, each id once."""
    sys.path.insert(0, packages)
    duckdb = import_module("duckdb")
    shape = json.loads(shape_json)
    customer, units, price = (f'"{shape[name]}"' for name in ("customer", "units", "price"))
    time_ms = f'"{shape["time"]}"' if shape["time_unit"] == "ms" else f'epoch_ms("{shape["time"]}")'
    duckdb.execute(f"""
        COPY (
            SELECT {customer}, epoch_ms({time_ms})::DATE AS start, count(*) AS count,
                sum({units}) AS {units}, sum({price}::DECIMAL(18, {shape["price_scale"]})) AS {price}
            FROM (SELECT DISTINCT ON ("{shape["id"]}") * FROM read_csv('{file}'))
            GROUP BY ALL
            ORDER BY start, {customer}
        ) TO '{output}' (FORMAT csv)
    """)


def produce(servers: str, topic: str, file: str) -> None:
    """Send each line with an idempotent producer, without transactions."""
    from confluent_kafka import Producer

    producer = Producer(
        {"bootstrap.servers": servers, "enable.idempotence": True, "compression.type": "lz4", "linger.ms": 20}
    )
    with Path(file).open("rb") as lines:
        for line in lines:
            while True:
                try:
                    producer.produce(topic, line[:-1])
                    break
                except BufferError:
                    producer.poll(0.05)
    producer.flush()


def sqlite_csv(database: str, table: str, key: str) -> None:
    """Print a table of the view as CSV, in the order of ``query``."""
    rows = sqlite3.connect(database).execute(f'SELECT * FROM "{table}" ORDER BY window_start, "{key}"')
    writer = csv.writer(sys.stdout)
    writer.writerow(column[0] for column in rows.description)
    writer.writerows(rows)


def sqlite_inserts(database: str, table: str, copy: str) -> None:
    """Time inserts of a view's rows in one transaction, into a table with the same primary key and no other index."""
    source = sqlite3.connect(database)
    [definition] = source.execute("SELECT sql FROM sqlite_master WHERE name = ?", [table]).fetchone()
    rows = source.execute(f'SELECT * FROM "{table}" ORDER BY window_start').fetchall()
    began = time.process_time()
    with sqlite3.connect(copy) as target:
        target.execute(definition)
        target.executemany(f'INSERT INTO "{table}" VALUES ({", ".join("?" * len(rows[0]))})', rows)
    print(json.dumps({"cpu_s": time.process_time() - began}))


def testing_run(pipeline: str, file: str) -> None:
    """Time ``testing.run``, after a first call that imports its modules."""
    from surecount.testing import Record, run

    records = [Record(json.loads(line)) for line in Path(file).read_bytes().splitlines()]
    run(pipeline, records[:1])
    began = time.process_time()
    outcome = run(pipeline, records)
    print(json.dumps({"cpu_s": time.process_time() - began, "rows": outcome.results}))


def client(pipeline: str, directory: str, method: str, keywords_json: str) -> None:
    """Call a method of ``Client``, and print what it returns as JSON. The time ends before the printing."""
    import orjson

    from surecount import Client

    returned = getattr(Client(pipeline, directory=directory), method)(**json.loads(keywords_json))
    if isinstance(returned, Iterator):
        returned = [*returned]
    printed = {"cpu_s": sum(os.times()[:4]), "returned": returned}
    sys.stdout.buffer.write(orjson.dumps(printed, default=_as_json, option=orjson.OPT_PASSTHROUGH_DATACLASS))


def check(pipeline: str) -> None:
    """Validate a pipeline file."""
    import surecount

    surecount.check(pipeline)


def _as_json(outcome: Any) -> object:
    if hasattr(outcome, "may_stay"):  # of a void, whose `to_dict` needs the pipeline
        return {"taken": [len(entry.taken) for entry in outcome.entries]}
    if hasattr(outcome, "to_dict"):
        return outcome.to_dict()
    return getattr(outcome, "__dict__", None) or str(outcome)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
