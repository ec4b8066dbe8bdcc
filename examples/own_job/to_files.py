"""Write the revenue of each customer and day to CSV files, by Flink's FileSink: ``python to_files.py FOLDER``.

A late order adds a line. So the total of a customer and day is the sum of its lines. Flink's CSV format keeps
the value of a decimal, but not its zeros: 100.00 becomes 1E+2.
"""

import sys

from pyflink.common import Types
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.datastream.connectors.file_system import FileSink
from pyflink.datastream.formats.csv import CsvBulkWriters, CsvSchema
from pyflink.table import DataTypes

import surecount as sc
from surecount import datastream

pipeline = sc.Pipeline(
    name="shop",
    source=sc.Source(event_time={"field": "ts", "unit": "iso8601"}),
    aggregate=[
        sc.Aggregate(
            name="revenue", key=["customer"], sum=[{"field": "price", "type": "decimal", "scale": 2}], window="1 d"
        )
    ],
)

ORDERS = [
    '{"ts": "2026-01-01T09:00:00Z", "customer": "ada", "price": "0.10"}',
    '{"ts": "2026-01-01T10:00:00Z", "customer": "bob", "price": "99.90"}',
    '{"ts": "2026-01-01T11:00:00Z", "customer": "ada", "price": "0.21"}',
    '{"ts": "2026-01-02T09:00:00Z", "customer": "ada", "price": "100"}',
]


def csv_sink(folder: str) -> FileSink:
    """The schema has the columns of the rows, in their order. Times are in UTC."""
    schema = (
        CsvSchema.builder()
        .add_string_column("customer")
        .add_number_column("window_start", DataTypes.TIMESTAMP(3))
        .add_number_column("window_end", DataTypes.TIMESTAMP(3))
        .add_number_column("count")
        .add_number_column("late")
        .add_number_column("price", DataTypes.DECIMAL(38, 2))
        .add_boolean_column("partial")
        .build()
    )
    return FileSink.for_bulk_format(folder, CsvBulkWriters.for_schema(schema)).build()


def main(folder: str) -> None:
    environment = StreamExecutionEnvironment.get_execution_environment().set_parallelism(1)
    environment.enable_checkpointing(10_000)  # the sink commits its files at checkpoints, and at the end
    counted = datastream.aggregate(environment.from_collection(ORDERS, Types.STRING()), pipeline)
    counted.rows("revenue").sink_to(csv_sink(folder)).uid("files")
    counted.rejects.print()
    environment.execute("revenue")


if __name__ == "__main__":
    main(*sys.argv[1:])
