"""Compare what an interface has answered with the right answers. A difference raises SurecountError."""

from __future__ import annotations

import csv
import re
import sqlite3
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import orjson
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from benchmarks.breadth.log import DAY_ORDER, DAYS, Shape
from benchmarks.breadth.workload import AGGREGATE, Workload
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.model import config

type Row = Mapping[str, Any]
_READ_RECORDS = 20_000


def equal(what: str, actual: object, expected: object) -> None:
    """Check one value."""
    if actual != expected:
        raise SurecountError(f"{what}: {actual!r:.300} instead of {expected!r:.300}", exit_code=1)


def days(rows: pa.Table, shape: Shape, key: str, expected: pa.Table) -> None:
    """Check that flat rows have each key and day once, with its count and sums. Their columns may be texts."""
    equal("the number of rows", rows.num_rows, expected.num_rows)
    start = "start" if "start" in rows.column_names else "window_start"
    texts = [rows[name].cast(pa.string()) for name in (key, start, "count", shape.units, shape.price)]
    texts[1] = pc.utf8_slice_codeunits(texts[1], 0, 10)
    actual = pa.table(texts, names=DAYS.names).cast(DAYS).sort_by(DAY_ORDER)
    if not actual.equals(expected):
        for row, right_row in zip(actual.to_pylist(), expected.to_pylist(), strict=True):
            equal("a row", row, right_row)


def customer_days(work: Workload, rows: pa.Table) -> None:
    """Check the flat rows of all customers."""
    days(rows, work.shape, work.shape.customer, work.answers.customer_table)


def device_days(work: Workload, rows: pa.Table) -> None:
    """Check the flat rows of all devices."""
    days(rows, work.shape, work.shape.device, work.answers.device_table)


def top_ten(work: Workload, rows: Sequence[Row]) -> None:
    """Check the ten devices with the most units. Of equal ones, any may be listed."""
    units = work.answers.device_units
    listed = {str(row["key"][work.shape.device]): row["sum"][work.shape.units] for row in rows}
    equal("the units of the top ten", listed, {device: units[device] for device in listed})
    equal("the top ten", [*listed.values()], [most for _, most in units.most_common(10)])


def explanation(work: Workload, answer: Row, *, has_all_records: bool) -> None:
    """Check the explanation of the large customer's month."""
    billed = work.answers.billed
    equal("the verdict", answer["verdict"], "adds_up")
    equal("the count", answer["listed"]["count"], len(billed))
    equal("the distinct users", answer["listed"]["distinct"][work.shape.user], len({*billed.values()}))
    if has_all_records:
        ids = [record["event_id"] for record in answer["records"] if record["account"] == "result"]
        equal("the listed events", sorted(ids), sorted(billed))


def topic(work: Workload, file: Path) -> None:
    """Check the number and the units of the records in a pipeline's source topic, and delete the topic."""
    # A record from CSV has its units as a string.
    pattern = re.compile(rb'"%s": ?"?(\d+)' % work.shape.units.encode())
    records = 0
    units = 0
    for values in topic_values(work, file.stem):
        records += len(values)
        units += sum(map(int, pattern.findall(b"".join(values))))
    equal("records and units in the topic", (records, units), (work.answers.lines, work.answers.line_units))
    work.stage().delete([file.stem])


def topic_values(work: Workload, name: str) -> Iterator[list[bytes]]:
    """Yield the committed values of a topic, in batches."""
    kafka = config.load(work.unused_pipeline()).kafka
    settings = {
        "bootstrap.servers": kafka.bootstrap_servers,
        "group.id": name,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "fetch.queue.backoff.ms": 10,
    }
    unread = {partition for _, partition in topics.offsets(kafka, [name])}
    with closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(name, partition, OFFSET_BEGINNING) for partition in unread])
        while unread:
            values = []
            for message in consumer.consume(_READ_RECORDS, 0.1):
                if error := message.error():
                    equal("the end of the topic", error.code(), KafkaError._PARTITION_EOF)
                    unread.discard(message.partition())
                else:
                    values.append(message.value() or b"")
            yield values


def flat(rows: Iterable[Row]) -> pa.Table:
    """Return rows of JSON with their keys and sums as columns."""
    return _without_prefixes(pa.Table.from_pylist([*rows]).flatten())


def csv_rows(file: Path) -> pa.Table:
    """Return the rows of a CSV file, as texts."""
    with file.open(encoding="utf-8-sig", newline="") as text:
        types = dict.fromkeys(next(csv.reader(text)), pa.string())
    options = pyarrow.csv.ConvertOptions(column_types=types)
    return _without_prefixes(pyarrow.csv.read_csv(file, convert_options=options))


def json_lines(file: Path) -> Iterator[Row]:
    """Yield the objects of a file of JSON Lines."""
    with file.open("rb") as lines:
        yield from map(orjson.loads, lines)


def table_rows(database: Path, shape: Shape) -> pa.Table:
    """Return the rows of the devices' table in a SQLite file, as texts."""
    names = shape.device, "window_start", "count", shape.units, shape.price
    # One text for each column is far quicker than a Python object for each cell.
    columns = ", ".join(f'group_concat("{name}")' for name in names)
    with closing(sqlite3.connect(database)) as connection:
        texts = connection.execute(f'SELECT {columns} FROM "{AGGREGATE}"').fetchone()
    return pa.table([pc.split_pattern(pa.array([text]), ",").flatten() for text in texts], names=names)


def _without_prefixes(table: pa.Table) -> pa.Table:
    """A column such as ``sum.tokens`` becomes ``tokens``."""
    return table.rename_columns([name.rpartition(".")[2] for name in table.column_names])
