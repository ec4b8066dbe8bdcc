"""Write results and corrections as a job does, in transactions, and add up what the topics have."""

from __future__ import annotations

import json
import random
import threading
import time
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Context, Decimal, Inexact
from functools import partial
from typing import NamedTuple

from confluent_kafka import KafkaException, Message, Producer
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec
from sqlalchemy import select

from surecount._util.garbage import rare_garbage_collection
from surecount._util.waiting import wait_until
from surecount.answers.view.contents import read_contents
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session, shapes
from surecount.answers.view.shown import shown_rows
from surecount.answers.view.store import Store
from surecount.answers.view.stores import members
from surecount.audit.proofs.view.tables import TableAudit
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.transactional_producer import Record, TransactionalProducer
from surecount.errors import SurecountError
from surecount.history.deletions.retention import NO_EVIDENCE
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.pipelines import read_committed

TOML = """
name = "NAME"
[kafka]
bootstrap_servers = "SERVERS"
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
[[aggregate]]
name = "per_customer"
key = ["customer"]
sum = ["amount", { field = "tax", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]
window = "1 min"
"""

_BEGIN = datetime(2026, 1, 1, tzinfo=UTC)
_EXACT = Context(prec=1_000, traps=[Inexact])

Numbers = tuple[int, int, int, Decimal, Decimal]
"""Count, late count, and the sums of amount, tax and weight."""
Totals = dict[tuple[str, str], Numbers]
"""Numbers by customer and start."""
Readable = tuple[int, Mapping[TopicPartition, int]]
"""A time in ms since 1970, and up to where each partition could be read by then."""


class Written(NamedTuple):
    """A result or a correction, with its partition, such as ``shop.results-0``. ``window`` is customer and start."""

    partition: str
    offset: int
    window: tuple[str, str]
    numbers: Numbers


def pipeline_of(name: str, servers: str, view: str = "") -> tuple[Pipeline, str]:
    """A pipeline with output topics, and its file's text."""
    text = TOML.replace("NAME", name).replace("SERVERS", servers) + view
    return config.parse(tomllib.loads(text), "shop.toml"), text


class Output:
    """Makes results and corrections like an aggregate job: ``keys`` results a minute of event time, of random sums."""

    def __init__(self, pipeline: Pipeline, seed: int = 0, keys: int = 50) -> None:
        self._topics, self._random, self._keys = pipeline.topics, random.Random(seed), keys
        self._minute = 0

    def records(self, windows: int) -> Iterator[Record]:
        """Make results, and a correction for every tenth."""
        for number in range(windows):
            if number % self._keys == 0:
                self._minute += 1
            yield self._record(self._topics.results, number % self._keys, self._minute)
            if number % 10 == 0:
                late = self._random.randrange(max(1, self._minute - 5), self._minute + 1)
                yield self._record(self._topics.corrections, self._random.randrange(self._keys), late, late_by_ms=5)

    def _record(self, topic: str, customer: int, minute: int, **more: int) -> Record:
        start, end = (f"{_BEGIN + timedelta(minutes=one):%Y-%m-%dT%H:%M:%SZ}" for one in (minute, minute + 1))
        identity = {"aggregate": "per_customer", "key": {"customer": f"c{customer}"}, "start": start}
        sums = {
            "amount": self._random.randrange(-(10**40), 10**40),
            "tax": f"{Decimal(self._random.randrange(-999, 999)) / 100:.2f}",
            "weight": self._random.random(),
        }
        value = {**identity, "end": end, "count": self._random.randrange(1, 9), "sum": sums, **more}
        return Record(topic, json.dumps(value).encode(), json.dumps(identity).encode())


class Job:
    """Writes in transactions, of which some are aborted."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._output = Output(pipeline)
        self._producer = Producer({**clients.properties(pipeline.kafka), "transactional.id": f"{pipeline.name}.job"})
        self._producer.init_transactions(30)

    def checkpoint(self, windows: int, *, commit: bool = True) -> None:
        """Write results and corrections."""
        self._producer.begin_transaction()
        for record in self._output.records(windows):
            self._producer.produce(record.topic, record.value, record.key)
        if commit:
            self._producer.commit_transaction(30)
        else:
            self._producer.flush(30)
            self._producer.abort_transaction(30)


def keep_writing(pipeline: Pipeline, rate: int, seed: int, readable: list[Readable], ended: threading.Event) -> None:
    """Write ``rate`` results a second until ``ended``, in two transactions, also while brokers come and go."""
    output, admin = Output(pipeline, seed, keys=200), Admin(pipeline.kafka)
    where = [ClientPartition(*one) for one in topics.offsets(pipeline.kafka, pipeline.topics.all[:2])]
    name = f"{pipeline.name}.job"
    producer = TransactionalProducer(pipeline.kafka, name, lambda _: None, defaults={}, settings={})
    producer.connect()
    due = time.monotonic()
    while not ended.wait(max(0, due - time.monotonic())):
        due += 0.5
        try:
            producer.transact(output.records(rate // 2), [])
        except KafkaException:
            producer.abort()
            producer.connect()
        with suppress(SurecountError):  # no broker answers
            ends = admin.offsets(where, OffsetSpec.latest(), committed=True)  # type: ignore[no-untyped-call]
            readable.append((time.time_ns() // 1_000_000, ends))


@rare_garbage_collection()
def committed(pipeline: Pipeline) -> list[Written]:
    """All results and corrections that can be read."""
    messages = (one for topic in pipeline.topics.all[:2] for one in read_committed(pipeline, topic))
    return [_written(message) for message in messages]


def _written(message: Message) -> Written:
    record = json.loads(message.value() or b"", parse_float=lambda text: Decimal(float(text)))
    sums, window = record["sum"], (record["key"]["customer"], record["start"].replace("Z", ".000Z"))
    late = record["count"] if "late_by_ms" in record else 0
    numbers = record["count"], late, sums["amount"], Decimal(sums["tax"]), Decimal(sums["weight"])
    return Written(f"{message.topic()}-{message.partition()}", message.offset() or 0, window, numbers)


def plus(one: Numbers, other: Numbers) -> Numbers:
    """Add numbers exactly."""
    tax, weight = (_EXACT.add(one[at], other[at]) for at in (3, 4))
    return one[0] + other[0], one[1] + other[1], one[2] + other[2], tax, weight


def totals(written: Iterable[Written]) -> Totals:
    """What results and corrections add up to."""
    found: Totals = {}
    for one in written:
        found[one.window] = plus(found[one.window], one.numbers) if one.window in found else one.numbers
    return found


def held(pipeline: Pipeline, setting: config.Store) -> Totals:
    """What a database has."""
    store = Store(Database(pipeline.name, setting), pipeline.name, shapes(pipeline))
    [entry] = store.entries.values()
    names = ("customer", "window_start", "count", "late", "amount", "tax", "weight")
    try:
        with store._database.begin(store._connection, 600):
            # In parts: PostgreSQL ends a transaction whose client is silent while it converts millions of rows.
            rows = store._connection.execution_options(yield_per=10_000).execute(
                select(*shown_rows(store.tables.windows(entry)).c[names])
            )
            return {(row[0], row[1]): tuple(row[2:]) for row in rows}  # type: ignore[misc]
    finally:
        store.close()


@rare_garbage_collection()
def check_stores(pipeline: Pipeline) -> None:
    """Fill both databases to the end, and compare them with the topics: here, and by the audit."""
    expected = totals(committed(pipeline))
    assert expected
    for member in members(pipeline):
        with Session(pipeline, member.database) as session:
            wait_until(lambda s=session: s.step() and s.is_complete, 600, "the view to be complete", poll_s=0)  # type: ignore[misc]
    audit = TableAudit(pipeline, NO_EVIDENCE, timeout_s=30)
    for name, setting in (("primary", pipeline.view), ("alternate", pipeline.view.alternate)):
        assert setting is not None
        assert held(pipeline, setting) == expected
        report = audit.report(partial(read_contents, pipeline.name, name, setting))
        assert report.balanced and report.views[0].rows > len(expected), report.summary()
