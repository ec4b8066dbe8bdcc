"""Totals, differences and adjustments of a recount, against a plain model of records."""

from __future__ import annotations

import json
import random
from collections import defaultdict
from decimal import Decimal
from fractions import Fraction
from typing import Any

import pytest

from surecount._util.sorting import Sorted
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import Cut, Digest
from surecount.history.outputs.merging import Output, merge
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import Total
from surecount.model import config
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.recount_differences import Comparison, compare, differs, takes_away
from surecount.operate.amend.totals import cell_of, grouped
from tests.support.examples import few_cases
from tests.support.remainders import left_out

PRICE = {"field": "price", "type": "decimal", "scale": 2}
AGGREGATE = {
    "name": "a", "key": ["k"], "window": "1 min", "sum": ["n", PRICE, {"field": "f", "type": "float"}],
    "min": ["price"], "max": ["n"], "avg": ["n"], "latest": ["price"], "distinct": ["user"],
}  # fmt: skip
PIPELINE = config.parse({"name": "p", "source": {"topics": ["in"]}, "aggregate": [AGGREGATE]}, "p.toml")
KEYS = ("ada", 'a},"start":"\t\n', "ä")
Event = dict[str, Any]


def event(rng: random.Random) -> Event:
    return {
        "k": rng.choice(KEYS), "ts": 60_000 * rng.randrange(3) + rng.randrange(2), "f": rng.uniform(-1, 1),
        "n": rng.choice((rng.randrange(-9, 9), 10**30)), "price": Decimal(rng.randrange(-2000, 2000)).scaleb(-2),
        "user": rng.randrange(4),
    }  # fmt: skip


def measures(events: list[Event], known: list[Event]) -> dict[str, Any]:
    """The members of a result. ``known`` are the earlier events of its key and window."""
    n, (at, latest) = sum(one["n"] for one in events), max((one["ts"], one["price"]) for one in events)
    sums = {"n": n, "price": str(sum(e["price"] for e in events)), "f": float(sum(Fraction(e["f"]) for e in events))}
    return {
        "count": len(events), "sum": sums, "min": {"price": str(min(one["price"] for one in events))},
        "max": {"n": max(one["n"] for one in events)}, "avg": {"n": {"sum": n, "count": len(events)}},
        "latest": {"price": str(latest)}, "latest_time": {"price": to_rfc3339(at)},
        "distinct": {"user": len({one["user"] for one in events} - {one["user"] for one in known})},
        **({"remainder": {"sum": {"f": rest}}} if (rest := left_out([one["f"] for one in events])) else {}),
    }  # fmt: skip


def by_cell(events: list[Event]) -> dict[tuple[str, int], list[Event]]:
    cells = defaultdict(list)
    for one in events:
        cells[one["k"], one["ts"] // 60_000 * 60_000].append(one)
    return cells


def spelled(key: str, start: int, members: dict[str, Any]) -> bytes:
    head = {"aggregate": "a", "key": {"k": key}, "start": to_rfc3339(start), "end": to_rfc3339(start + 60_000)}
    return json.dumps(head | members, separators=(",", ":"), ensure_ascii=False).encode()


class Topics:
    """Results and corrections of one partition each, and the events that they count."""

    def __init__(self) -> None:
        self.values: tuple[list[bytes], list[bytes]] = ([], [])
        self.events: list[Event] = []
        self.entries = 0

    def write(self, events: list[Event], *, is_late: bool) -> None:
        for cell, some in by_cell(events).items():
            members = measures(some, by_cell(self.events)[cell]) | ({"late_by_ms": 1} if is_late else {})
            self.values[is_late].append(spelled(*cell, members))
        self.events += events

    def written(self) -> Any:
        rows = [(*cell_of(v), bool(kind), 0, at, v) for kind in (0, 1) for at, v in enumerate(self.values[kind])]
        return grouped(PIPELINE, sorted(rows))

    def recount(self, events: list[Event], *moved: str) -> Comparison:
        self.entries += 1
        cut = Cut({}, {"p.results": [len(self.values[0])], "p.corrections": [len(self.values[1])]}, 0)
        results = [spelled(*cell, measures(some, [])) for cell, some in by_cell(events).items()]
        with Adjustments(PIPELINE, f"recount-{self.entries}", "why\n", cut) as adjustments, Sorted(2_000) as rows:
            rows.extend((*cell_of(value), value) for value in results)
            found = compare(PIPELINE.spec().by_name, rows, self.written(), adjustments, moved)
            values = [record.value for record in adjustments]
            assert all(one.value.startswith(one.key[:-1] + b',"end":') for one in adjustments)
            assert adjustments.digest == Digest().plus(values)
        assert adjustments.counts.get("a", 0) == len(events) - len(self.events)
        self.values[1].extend(values)
        self.events = [*events]
        return found


@few_cases(1)
@pytest.mark.parametrize("seed", range(25))
def test_totals_equal_the_model_after_each_recount_and_a_second_one_changes_nothing(seed: int) -> None:
    rng, topics = random.Random(seed), Topics()
    topics.write([event(rng) for _ in range(20)], is_late=False)
    topics.write([event(rng) for _ in range(10)], is_late=True)
    assert topics.recount(topics.events).adjustments == 0, "the rounding of float sums is no difference"
    for _ in range(4):
        topics.write([event(rng) for _ in range(rng.randrange(5))], is_late=True)
        kept = [one for one in topics.events if rng.random() < 0.8]
        wanted = kept + [event(rng) for _ in range(rng.randrange(4))]
        before = by_cell(topics.events)
        found = topics.recount(wanted)
        if any(len(by_cell(wanted)[cell]) < len(some) for cell, some in before.items()):
            assert found.lowered
        assert topics.recount(wanted).adjustments == 0

        totals = {(parse(one.cell.key)["k"], one.cell.start): one.merged().total for one in topics.written()}
        expected = {cell: measures(some, []) for cell, some in by_cell(wanted).items()}
        assert {cell: total.members() for cell, total in totals.items() if total.count} == expected
        outputs = [json.loads(value) for values in topics.values for value in values]
        assert sum(one["count"] for one in outputs) == len(wanted)
        assert sum(one["sum"]["n"] for one in outputs) == sum(one["n"] for one in wanted)
        assert sum(Decimal(one["sum"]["price"]) for one in outputs) == sum(one["price"] for one in wanted)
        assert sum(one["sum"]["f"] for one in outputs) == pytest.approx(sum(one["f"] for one in wanted), abs=1e-12)


def test_added_events_take_nothing_away() -> None:
    rng, topics = random.Random(1), Topics()
    events = [event(rng) | {"n": 1, "price": Decimal("1.00"), "f": 0.1} for _ in range(60)]
    topics.write(events[:30], is_late=False)
    found = topics.recount(events)
    assert found.adjustments
    assert not found.lowered
    # After a recovery, the totals of earlier entries are written again, once.
    assert topics.recount(events, "recount-1").adjustments == found.adjustments
    assert topics.recount(events, "recount-1").adjustments == 0


def test_an_added_sum_is_adjusted_by_what_a_consumer_lacks() -> None:
    topics, events = Topics(), [event(random.Random(seed)) | {"k": "ada", "ts": 0, "n": 5} for seed in range(2)]
    result, correction = measures(events[:1], []), measures(events[1:], events[:1])
    del result["sum"]["n"]
    topics.values[0].append(spelled("ada", 0, result))
    topics.values[1].append(spelled("ada", 0, correction | {"partial": True, "partial_measures": {"sum": ["n"]}}))
    topics.events = events
    assert not topics.recount(events).lowered
    adjustment = json.loads(topics.values[1][-1])
    assert (adjustment["count"], adjustment["sum"]) == (0, {"n": 5, "price": "0.00", "f": 0.0})
    assert adjustment["adjustment"]["total"] == measures(events, [])


@pytest.mark.parametrize(
    ("before", "is_different", "is_lowered"),
    [
        ({}, False, False),
        ({"partial": True}, True, False),
        ({"lower_bound": {"distinct": ["u"]}, "distinct": {"u": 1}}, True, False),
        ({"unsettled": {"max": ["n"]}, "max": {"n": 9}}, True, False),
        ({"max": {}}, True, False),
        ({"sum": {"n": 3}}, True, True),
        ({"count": 1, "max": {"n": 9}}, True, True),
        ({"count": 1, "sum": {"n": 9}}, True, True),
        ({"count": 1, "sum": {"n": 3}}, True, False),
    ],
)
def test_marks_differ_and_a_swapped_record_is_noticed(before: Event, is_different: bool, is_lowered: bool) -> None:
    after = {"count": 2, "sum": {"n": 5}, "max": {"n": 3}, "distinct": {"u": 2}}
    totals = Total.of(after | before), Total.of(after)
    assert (differs(*totals), takes_away(*totals)) == (is_different, is_lowered)


def test_a_total_is_merged_with_the_outputs_after_its_cut_in_any_order() -> None:
    def output(offset: int, **members: Any) -> Output:
        return Output(True, 0, offset, json.dumps({"count": 1, "sum": {}, "late_by_ms": 1, **members}).encode())

    def adjustment(offset: int, about: dict[str, Any], count: int = 1) -> Output:
        return output(offset, count=count, late_by_ms=0, adjustment={"reason": "why", **about})

    def whole(number: int, count: int, as_of: int) -> dict[str, Any]:
        total = {"count": count, "sum": {}, "distinct": {"u": count}}
        return {"id": f"recount-{number}", "total": total, "as_of": {"results": [], "corrections": [as_of]}}

    outputs = [
        output(0, distinct={"u": 0}, lower_bound={"distinct": ["u"]}),
        adjustment(1, whole(9, 2, 1)),
        output(2, distinct={"u": 1}),
        adjustment(3, whole(10, 3, 2)),
        adjustment(4, {"id": "void-11"}, -1),
    ]
    for order in (outputs, outputs[::-1]):
        merged = merge(order, kept_ms=10)
        assert merged.total.members() == {"count": 3, "sum": {}, "distinct": {"u": 4}, "unsettled": {"distinct": ["u"]}}
        assert (merged.late, merged.added.count, merged.is_open) == (3, 3, False)
    assert merge([adjustment(0, {"id": "void-1", "open": True}, -1)], 10).is_open


def test_a_small_float_is_adjusted_beside_outputs_that_are_too_large_to_show_it() -> None:
    topics, base = Topics(), event(random.Random(0)) | {"k": "ada", "ts": 0}
    topics.write([base | {"f": 1e16}], is_late=False)
    topics.write([base | {"f": -1e16}], is_late=True)
    topics.recount([*topics.events, base | {"f": 0.25}])
    assert json.loads(topics.values[1][-1])["sum"]["f"] == 0.25
