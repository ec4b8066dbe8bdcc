"""Compare what an interface has answered with the right answers. A difference raises SurecountError."""

from __future__ import annotations

import csv
import sqlite3
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any

import orjson
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from benchmarks.breadth.log import Days, Shape, Sums
from benchmarks.breadth.workload import AGGREGATE, Workload
from surecount.errors import SurecountError

type Row = Mapping[str, Any]
_READ_S = 60


def equal(what: str, actual: object, expected: object) -> None:
    """Check one value."""
    if actual != expected:
        raise SurecountError(f"{what}: {actual!r:.300} instead of {expected!r:.300}", exit_code=1)


def days(rows: Iterable[Row], shape: Shape, key: str, expected: Days) -> None:
    """Check that flat rows have each key and day once, with its count and sums."""
    missing = dict(expected)
    for row in rows:
        start = row["start"] if "start" in row else row["window_start"]
        cell = str(row[key]), str(start)[:10]
        sums = Sums(int(row["count"]), int(row[shape.units]), Decimal(str(row[shape.price])))
        equal(f"the row {cell}", sums, missing.pop(cell, None))
    equal("missing rows", len(missing), 0)


def customer_days(work: Workload, rows: Iterable[Row]) -> None:
    """Check the flat rows of all customers."""
    days(rows, work.shape, work.shape.customer, work.answers.customer_days)


def device_days(work: Workload, rows: Iterable[Row]) -> None:
    """Check the flat rows of all devices."""
    days(rows, work.shape, work.shape.device, work.answers.device_days)


def top_ten(work: Workload, rows: Sequence[Row]) -> None:
    """Check the ten devices with the most units. Of equal ones, any may be listed."""
    units = work.answers.device_units()
    listed = {str(row[work.shape.device]): row[work.shape.units] for row in flat(rows)}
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


def topic(work: Workload, name: str) -> None:
    """Check the number and the units of the records in a topic of one partition, and delete the topic."""
    settings = {
        "bootstrap.servers": work.stage().stack.bootstrap_servers,
        "group.id": name,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "fetch.queue.backoff.ms": 10,
    }
    records = 0
    units = 0
    with closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(name, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(_READ_S)) is not None:
            if error := message.error():
                equal("the end of the topic", error.code(), KafkaError._PARTITION_EOF)
                break
            records += 1
            units += int(orjson.loads(message.value() or b"")[work.shape.units])
    equal("records and units in the topic", (records, units), (work.answers.lines, work.answers.line_units))
    work.stage().delete([name])


def flat(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield rows of JSON with their keys and sums as columns."""
    for row in rows:
        yield {**row, **row["key"], **row["sum"]}


def csv_rows(file: Path) -> Iterator[Row]:
    """Yield the rows of a CSV file. A statement's columns lose their prefixes, as in ``sum.tokens``."""
    with file.open(encoding="utf-8-sig", newline="") as text:
        names = [name.rpartition(".")[2] for name in next(csv.reader(text), [])]
        yield from csv.DictReader(text, names)


def json_lines(file: Path) -> Iterator[Row]:
    """Yield the objects of a file of JSON Lines."""
    with file.open("rb") as lines:
        yield from map(orjson.loads, lines)


def table_rows(database: Path) -> Iterator[Row]:
    """Yield the rows of the aggregate's table in a SQLite file."""
    with closing(sqlite3.connect(database)) as connection:
        connection.row_factory = sqlite3.Row
        yield from map(dict, connection.execute(f'SELECT * FROM "{AGGREGATE}"'))
