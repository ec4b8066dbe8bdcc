"""Ask a view for totals again and again, and check each answer against the topics."""

from __future__ import annotations

import threading
import time
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import cycle

from surecount.answers.view.answers import Answers, AsOf
from surecount.answers.view.queries import parse
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from tests.support.results import Readable, Written

Sums = tuple[int, int, int]
"""Count, late count, and the sum of amount."""
CUSTOMERS = ("c0", "c1", "c2")


@dataclass(frozen=True)
class Asked:
    """A question about a customer or all: when it was answered, after how many seconds, and the answer or the error."""

    at_s: float
    seconds: float
    customer: str | None
    as_of: AsOf | None = None
    sums: Sums = (0, 0, 0)
    error: str = ""


def keep_asking(pipeline: Pipeline, asked: list[Asked], ended: threading.Event) -> None:
    """Ask for the totals of all keys, then of a single one, until ``ended``: some ten times a second."""
    answers = Answers(pipeline)
    customers = cycle([None, *CUSTOMERS])
    while not ended.wait(0.05):
        customer, began = next(customers), time.monotonic()
        key = [] if customer is None else [f"customer={customer}"]
        try:
            answer = answers.ask(parse(pipeline, "per_customer", key=key, group_by=["month"]))
        except SurecountError as error:
            asked.append(Asked(time.monotonic(), time.monotonic() - began, customer, error=error.message))
            continue
        rows = [(row["count"], row["late"], row["sum"]["amount"]) for row in answer.rows]
        sums = tuple(map(sum, zip(*rows, strict=True))) if rows else (0, 0, 0)
        asked.append(Asked(time.monotonic(), time.monotonic() - began, customer, answer.as_of, sums))  # type: ignore[arg-type]


def check_answers(asked: Iterable[Asked], written: Sequence[Written], readable: Sequence[Readable]) -> None:
    """Each answer has exactly the records up to its positions, and at least those that it says it has."""
    up_to = {customer: _sums(written, customer) for customer in (None, *CUSTOMERS)}
    for one in asked:
        if (as_of := one.as_of) is None:
            continue
        expected = (0, 0, 0)
        for partition, (offsets, sums) in up_to[one.customer].items():
            expected = _add(expected, sums[bisect_left(offsets, as_of.positions.get(partition, 0))])
        assert one.sums == expected, one
        if as_of.complete_until is not None:
            until_ms = datetime.fromisoformat(as_of.complete_until).timestamp() * 1000
            known = bisect_right(readable, until_ms, key=lambda noted: noted[0])
            for (topic, partition), end in readable[known - 1][1].items() if known else ():
                assert as_of.positions[f"{topic}-{partition}"] >= end, (as_of, readable[known - 1])


def _sums(written: Iterable[Written], customer: str | None) -> dict[str, tuple[list[int], list[Sums]]]:
    """For each partition the offsets of a customer's records, and the sums before each of them and after the last."""
    found: dict[str, tuple[list[int], list[Sums]]] = {}
    for one in written:  # in the order of offsets
        if customer in (None, one.window[0]):
            offsets, sums = found.setdefault(one.partition, ([], [(0, 0, 0)]))
            offsets.append(one.offset)
            sums.append(_add(sums[-1], one.numbers[:3]))
    return found


def _add(one: Sums, other: Sums) -> Sums:
    return one[0] + other[0], one[1] + other[1], one[2] + other[2]
