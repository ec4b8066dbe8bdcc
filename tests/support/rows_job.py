"""A user's job that adds up typed rows with the Table API, then the examples of rows. test_own_streams.py runs it.

The job follows a folder. Each file comes when the outputs of the one before are there, so one event is surely late.
"""

from __future__ import annotations

import json
import runpy
import sys
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from functools import reduce
from pathlib import Path
from typing import Any

from pyflink.common import Duration, Row, Types, WatermarkStrategy
from pyflink.datastream import DataStream, StreamExecutionEnvironment
from pyflink.datastream.connectors.file_system import FileSource, StreamFormat
from pyflink.table import StreamTableEnvironment, Table

import surecount as sc
from surecount import datastream
from surecount.cluster.local.layout import EXAMPLES

T = 1_767_225_600_000
TINY = "0.00000000000000000001"
"""Flink's default type for decimals would round it to 0."""
FILES = [
    [(T, "ada", 2**63 - 1, "0.1"), (T + 1, "ada", 2**63 - 1, TINY), (T + 2, None, 1, "7")],
    [(T + 3_600_000, "ada", 5, "1")],
    [(T + 3, "ada", 2, "0.2")],
]
"""Time, customer, units and price. The second file closes the first window."""
SUMS = """
    SELECT customer, window_start, SUM(`count`) AS n, SUM(late) AS late, SUM(usage_units) AS units,
        SUM(price) AS price, MAX(max_price) AS max_price
    FROM usage_rows GROUP BY customer, window_start
"""


def pipeline() -> sc.Pipeline:
    customer, price = {"field": "customer", "optional": True}, {"field": "price", "type": "decimal", "scale": 20}
    usage = sc.Aggregate(
        name="usage", key=[customer], sum=["usage.units", price], max=["price"], window="1 min", running="1 s"
    )
    return sc.Pipeline(
        name="meter",
        source=sc.Source(event_time={"field": "ts"}),
        aggregate=[usage, sc.Aggregate(name="usage_of_all", key=[], window="1 min")],
        performance={"batch_records": 1},
    )


def spelled(value: Decimal | datetime) -> str:
    return f"{value:f}" if isinstance(value, Decimal) else value.isoformat(timespec="milliseconds")


def tagged(stream: DataStream, tag: str, convert: Callable[[Any], Any] = Row.as_dict) -> DataStream:
    return stream.map(lambda element: json.dumps([tag, convert(element)], default=spelled), Types.STRING())


def add_prices(total: Row, row: Row) -> Row:
    total["price"] += row["price"]
    return total


def types_of(table: Table) -> dict[str, str]:
    schema = table.get_resolved_schema()
    return dict(zip(schema.get_column_names(), map(repr, schema.get_column_data_types()), strict=True))


def add_file(folder: Path, events: list[Any]) -> None:
    records = (
        {"ts": ts, "customer": who, "usage": {"units": units}, "price": price} for ts, who, units, price in events
    )
    hidden = folder / f".{events[0][0]}"
    hidden.write_text("\n".join(map(json.dumps, records)))
    hidden.rename(folder / hidden.name[1:])


def refusals(counted: datastream.Counted) -> list[str]:
    messages = []
    for name, running in (("usages", False), ("usage_of_all", True)):
        try:
            counted.rows(name, running=running)
        except sc.SurecountError as error:
            messages.append(error.message)
    return messages


def add_up(folder: Path) -> dict[str, Any]:
    environment = StreamExecutionEnvironment.get_execution_environment().set_parallelism(1)
    files = FileSource.for_record_stream_format(StreamFormat.text_line_format(), str(folder))
    source = files.monitor_continuously(Duration.of_millis(100)).build()
    counted = datastream.aggregate(environment.from_source(source, WatermarkStrategy.no_watermarks(), "in"), pipeline())
    tables = StreamTableEnvironment.create(environment)
    tables.create_temporary_view("usage_rows", counted.rows("usage"))
    sums = tables.to_changelog_stream(tables.sql_query(SUMS))
    of_ada = counted.rows("usage").rebalance().filter(lambda row: row["customer"] == "ada")
    streams = [
        tagged(sums, "sums"),
        tagged(of_ada.key_by(lambda row: str(row["window_start"])).reduce(add_prices), "reduced"),
        tagged(counted.rows("usage"), "rows"),
        tagged(counted.rows("usage", running=True), "running_rows"),
        tagged(counted.running, "running", json.loads),
    ]
    seen: dict[str, Any] = {
        "types": types_of(tables.from_path("usage_rows")),
        "types_after_a_filter": types_of(tables.from_data_stream(of_ada)),
        "refused": refusals(counted),
    }

    with reduce(DataStream.union, streams).execute_and_collect() as collected:

        def wait_for(tag: str, **values: Any) -> None:
            while not any(values.items() <= element.items() for element in seen.get(tag, ())):
                of, element = json.loads(next(collected))
                seen.setdefault(of, []).append(element)

        add_file(folder, FILES[0])
        wait_for("running", count=2)
        wait_for("running_rows", count=2)
        add_file(folder, FILES[1])
        wait_for("sums", customer="ada")
        wait_for("sums", customer=None)
        add_file(folder, FILES[2])
        wait_for("sums", n=3)
        wait_for("rows", late=1)
        wait_for("reduced", price="0.30000000000000000001")
    return seen


def run_example(name: str, *arguments: str) -> None:
    """In this process, which has started Java already."""
    sys.argv[1:] = arguments
    runpy.run_path(str(EXAMPLES / "own_job" / name), run_name="__main__")


if __name__ == "__main__":
    Path("in").mkdir()
    Path("seen.json").write_text(json.dumps(add_up(Path("in").resolve())))
    run_example("to_files.py", "out")
    run_example("quota.py")
