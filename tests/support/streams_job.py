"""A user's job with a stream of each kind of element. It prints what comes out as JSON; test_own_streams.py runs it."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import reduce
from typing import Any

from pyflink.common import Configuration, Instant, Row, Types, WatermarkStrategy
from pyflink.common.watermark_strategy import TimestampAssigner
from pyflink.datastream import DataStream, StreamExecutionEnvironment

import surecount as sc
from surecount import datastream

T = 1_767_225_600_000
ODD = 'b"\\\né😀'
EVENTS = [(T, "ada", 1), (T + 1, ODD, 2), (T + 2, "ada", 4), (T + 3, "cyd", None)]
"""Time, customer and amount. The last is rejected."""
NAMES = ["ts", "customer", "amount"]
TYPES = [Types.LONG(), Types.STRING(), Types.LONG()]


@dataclass
class Order:
    ts: datetime
    customer: str
    amount: Decimal | None
    unused: object = range(3)


def from_csv(value: bytes) -> dict[str, Any]:
    ts, amount, customer = value.decode().split(",", 2)
    return {"ts": int(ts), "customer": customer, "amount": int(amount)}


class FirstField(TimestampAssigner):
    def extract_timestamp(self, value: Any, _timestamp: int) -> int:
        return int(value["ts"])


def pipeline(key: Any = "customer", amount: Any = "amount", **source: Any) -> sc.Pipeline:
    settings: Any = {"event_time": {"field": "ts"}, **source}
    totals = sc.Aggregate(name="n", key=[key], sum=[amount], window="1 s")
    return sc.Pipeline(name="orders", source=settings, aggregate=[totals], performance={"batch_records": 1})


def streams(environment: StreamExecutionEnvironment) -> dict[str, tuple[DataStream, sc.Pipeline]]:
    of = environment.from_collection
    dicts = [dict(zip(NAMES, event, strict=True)) for event in EVENTS]
    texts, raw = [json.dumps(event) for event in dicts], Types.PRIMITIVE_ARRAY(Types.BYTE())
    nested = Types.ROW_NAMED(
        ["ts", "who", "lines"],
        [Types.INSTANT(), Types.ROW_NAMED(["customer"], [Types.STRING()]), Types.LIST(Types.BIG_DEC())],
    )
    iso, cents = {"field": "ts", "unit": "iso8601"}, {"type": "decimal", "scale": 2}

    spelled = [(str(ts), customer, str(amount or "")) for ts, customer, amount in EVENTS]  # tuples have no nulls
    of_tuples = {"event_time": {"field": "f0"}, "lenient": True}
    each_once = {"event_id": {"field": "ts", "type": "int"}, "deduplicate": "inline"}
    first_line = {"path": ["lines", 0], **cents}

    def to_nested(event: Any) -> Row:
        return Row(Instant.of_epoch_milli(event[0]), Row(event[1]), [Decimal(event[2])] if event[2] else [])

    def to_order(event: Any) -> Order:
        return Order(datetime.fromtimestamp(event[0] / 1000, UTC), event[1], event[2] and Decimal(event[2]))

    return {
        "strings": (of(texts + texts[:3], Types.STRING()), pipeline(**each_once)),
        "rows": (of(EVENTS, Types.ROW_NAMED(NAMES, TYPES)), pipeline()),
        "tuples": (of(spelled, Types.TUPLE([Types.STRING()] * 3)), pipeline("f1", "f2", **of_tuples)),
        "bytes": (of(EVENTS).map(lambda e: f"{e[0]},{e[2]},{e[1]}".encode(), raw), pipeline(decode=from_csv)),
        "nested": (of(EVENTS).map(to_nested, nested), pipeline("who.customer", first_line, event_time=iso)),
        "dicts": (of(dicts), pipeline()),
        "objects": (of(EVENTS).map(to_order), pipeline(amount={"field": "amount", **cents}, event_time=iso)),
    }  # fmt: skip


def refusals(environment: StreamExecutionEnvironment) -> list[str]:
    texts = environment.from_collection(["{}"], Types.STRING())
    calls = [
        lambda: datastream.aggregate(texts, pipeline(), uid="strings"),
        lambda: datastream.aggregate(texts, pipeline(event_id="id", deduplicate="ingest"), uid="a"),
        lambda: datastream.aggregate(texts, pipeline({"kafka": "key"}), uid="b"),
        lambda: datastream.aggregate(environment.from_collection([1], Types.INT()), pipeline(), uid="c"),
    ]
    messages = []
    for call in calls:
        try:
            call()
        except sc.SurecountError as error:
            messages.append(error.message)
    return messages


def main() -> None:
    configuration = Configuration().set_string("python.fn-execution.bundle.time", "77")
    environment = StreamExecutionEnvironment.get_execution_environment(configuration).set_parallelism(1)
    settings = environment._j_stream_execution_environment.getConfiguration()
    before = dict(settings.toMap())
    counted = {uid: datastream.aggregate(*arguments, uid=uid) for uid, arguments in streams(environment).items()}
    late = [{"ts": T + at, "customer": "ada", "amount": 1} for at in (0, 60_000, 5)]
    by_field = WatermarkStrategy.for_monotonous_timestamps().with_timestamp_assigner(FirstField())
    stamped = environment.from_collection(late).assign_timestamps_and_watermarks(by_field)
    counted["stamped"] = datastream.aggregate(stamped, pipeline(event_time=None), uid="stamped", stream_watermarks=True)
    changed = sorted(name for name, value in dict(settings.toMap()).items() if before.get(name) != value)
    refused = refusals(environment)
    outputs = [
        of.results.union(of.corrections, of.rejects).map(lambda text, uid=uid: (uid, text))
        for uid, of in counted.items()
    ]
    with reduce(DataStream.union, outputs).execute_and_collect() as collected:
        found = [(uid, json.loads(text)) for uid, text in collected]
    print(json.dumps({"outputs": found, "changed": changed, "refused": refused}))


if __name__ == "__main__":
    main()
