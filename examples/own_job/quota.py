"""Warn once when a customer has used more than a month's tokens, while the month is open: ``python quota.py``."""

from collections.abc import Iterator
from decimal import Decimal

from pyflink.common import Row, Types
from pyflink.datastream import KeyedCoProcessFunction, RuntimeContext, StreamExecutionEnvironment
from pyflink.datastream.state import ValueStateDescriptor

import surecount as sc
from surecount import datastream

QUOTA = 1_000

pipeline = sc.Pipeline(
    name="llm",
    source=sc.Source(event_time={"field": "ts", "unit": "iso8601"}),
    aggregate=[sc.Aggregate(name="monthly", key=["customer"], sum=["tokens"], window="1 month", running="1 s")],
)

CALLS = [
    '{"ts": "2026-01-05T09:00:00Z", "customer": "ada", "tokens": 700}',
    '{"ts": "2026-01-06T09:00:00Z", "customer": "bob", "tokens": 900}',
    '{"ts": "2026-01-07T09:00:00Z", "customer": "ada", "tokens": 400}',
    '{"ts": "2026-02-01T09:00:00Z", "customer": "bob", "tokens": 900}',
]


def customer_and_month(row: Row) -> str:
    return f"{row['customer']} in {row['window_start']:%Y-%m}"


class Watch(KeyedCoProcessFunction):
    """Gets running totals as its first input. The second has the month's last calls, and the late ones."""

    def open(self, context: RuntimeContext) -> None:
        self.closed = context.get_state(ValueStateDescriptor("closed", Types.BIG_DEC()))
        self.has_warned = context.get_state(ValueStateDescriptor("has_warned", Types.BOOLEAN()))

    def process_element1(self, row: Row, _context: object) -> Iterator[str]:
        """A running total is whole."""
        yield from self.check(row, row["tokens"])

    def process_element2(self, row: Row, _context: object) -> Iterator[str]:
        """A result and its corrections add up."""
        tokens = (self.closed.value() or 0) + row["tokens"]
        self.closed.update(tokens)
        yield from self.check(row, tokens)

    def check(self, row: Row, tokens: Decimal) -> Iterator[str]:
        if tokens > QUOTA and not self.has_warned.value():
            self.has_warned.update(True)
            yield f"{customer_and_month(row)}: {tokens} of {QUOTA} tokens"


def main() -> None:
    environment = StreamExecutionEnvironment.get_execution_environment().set_parallelism(1)
    counted = datastream.aggregate(environment.from_collection(CALLS, Types.STRING()), pipeline)
    totals = counted.rows("monthly", running=True).connect(counted.rows("monthly"))
    by_month = totals.key_by(customer_and_month, customer_and_month, Types.STRING())
    by_month.process(Watch(), Types.STRING()).uid("quota").print()
    counted.rejects.print()
    environment.execute("quota")


if __name__ == "__main__":
    main()
