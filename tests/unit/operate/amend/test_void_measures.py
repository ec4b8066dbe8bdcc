"""What a void leaves of a key and window, against a plain model of its events."""

from __future__ import annotations

import random
from decimal import Decimal
from fractions import Fraction
from types import SimpleNamespace
from typing import Any

import pytest

from surecount.audit.records.plans import AggregatePlan
from surecount.engine.fields.times import to_rfc3339
from surecount.fates.records.event_totals import EventColumns
from surecount.history.outputs.totals import Total
from surecount.model.spec import Field, Measure
from surecount.operate.amend import void_measures
from surecount.operate.amend.void_measures import needs_others
from tests.support.examples import full_suite_only
from tests.support.remainders import left_out

N, PRICE, SECONDS = Field("n", "int"), Field("price", "decimal", 2), Field("seconds", "float")
OTHERS = (
    *(Measure("min", N), Measure("max", PRICE), Measure("avg", SECONDS)),
    *(Measure("latest", PRICE), Measure("distinct", N)),
)
PLAN = AggregatePlan("a", 1_000, (), (N, PRICE, SECONDS), others=OTHERS)
EARLIER = AggregatePlan("a", 1_000, (), (N,))
HARD = [("min", "n"), ("max", "price"), ("latest", "price"), ("distinct", "n")]


def event(time: int = 0, plan: AggregatePlan = PLAN, **values: Any) -> Any:
    return SimpleNamespace(plan=plan, time=time, values=values)


def change(void: Any, others: Any, written: Total | None) -> void_measures.Change:
    return void_measures.change(void, None if others is None else map(EventColumns.of, others), written)


def drawn(rng: random.Random) -> Any:
    return event(
        rng.randrange(3),
        n=rng.choice([None, -1, 2, 3, 10**30]),
        price=rng.choice([None, -5, 900, 1_000]),
        seconds=rng.choice([None, 0.1, -0.0, 1e20, 3.0]),
    )


def result(events: list[Any]) -> dict[str, Any]:
    """The members of a result of these events."""
    n, price, seconds = (
        [one.values[name] for one in events if one.values[name] is not None] for name in ("n", "price", "seconds")
    )
    last = max(((one.time, one.values["price"]) for one in events if one.values["price"] is not None), default=None)
    duration = float(sum(map(Fraction, seconds)))

    def decimal(cents: int) -> str:
        return f"{Decimal(cents) / 100:.2f}"

    return {
        "count": len(events),
        "sum": {"n": sum(n), "price": decimal(sum(price)), "seconds": duration},
        "min": {"n": min(n, default=None)},
        "max": {"price": decimal(max(price)) if price else None},
        "avg": {"seconds": {"sum": duration, "count": len(seconds)} if seconds else None},
        "latest": {"price": last and decimal(last[1])},
        "latest_time": {"price": last and to_rfc3339(last[0])},
        "distinct": {"n": len({*n})},
        **({"remainder": {"sum": {"seconds": rest}, "avg": {"seconds": rest}}} if (rest := left_out(seconds)) else {}),
    }


def differing(one: dict[str, Any], other: dict[str, Any]) -> set[tuple[str, str]]:
    ours, theirs = Total.of(one).values, Total.of(other).values
    return {name for name in HARD if ours[name] != theirs[name]}


@full_suite_only
@pytest.mark.parametrize("seed", range(3))
def test_totals_are_right_or_marked_and_marked_only_if_the_void_can_matter(seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(150):
        void, others = ([drawn(rng) for _ in range(rng.randint(least, 4))] for least in (1, 0))
        before, after = result(void + others), result(others)

        closed = change(void, others if needs_others(void, Total.of(before)) else None, Total.of(before))
        assert closed.total is not None and closed.total.members() == after
        assert (closed.difference.count, closed.difference.values["sum", "n"]) == (
            -len(void),
            -result(void)["sum"]["n"],
        )

        still_open = change(void, others if needs_others(void, None) else None, None)
        assert (still_open.total, still_open.unsettled) == (None, differing(before, after))

        if others:  # Kafka has deleted the first of them
            partly = change(void, others[1:], Total.of(before))
            assert partly.total is not None and differing(partly.total.members(), after) <= partly.unsettled
            assert [partly.total.members()["sum"][name] for name in ("n", "price")] == [*after["sum"].values()][:2]

        marked = Total.of({**after, "distinct": before["distinct"], "unsettled": {"distinct": ["n"]}})
        settled = change((), others, marked)
        if others:
            assert settled.total is not None and (settled.total.members(), settled.difference.count) == (after, 0)


@pytest.mark.parametrize("left", [[], [event(plan=EARLIER, n=4)]])
def test_a_measure_is_settled_if_no_event_that_has_it_is_left(left: list[Any]) -> None:
    """Its only event was voided while the window was open."""
    stale, nothing = result([event(n=1, price=1, seconds=1.0)]), result([])
    members = {**nothing, "count": len(left), "sum": {**nothing["sum"], "n": 4 * len(left)}}
    marks = {kind: [name] for kind, name in HARD}
    written = Total.of({**members, **{kind: stale[kind] for kind in (*marks, "latest_time")}, "unsettled": marks})
    settled = change((), left, written)
    assert settled.total is not None and (settled.total.members(), settled.unsettled) == (members, set())
    assert settled.difference.members()["sum"] == ({"n": 0} if left else nothing["sum"])


def test_settling_a_window_without_events_leaves_no_rounding_error() -> None:
    """1e20 and 8193 were voided while it was open, and its result had their rounded sum."""
    written = Total.of({"count": 0, "sum": {"seconds": 8191.0}, "max": {"n": 7}, "unsettled": {"max": ["n"]}})
    total = change((), [], written).total
    assert total is not None and total.members() == {"count": 0, "sum": {"seconds": 0.0}, "max": {"n": None}}


def test_events_that_do_not_add_up_settle_nothing() -> None:
    void, other = event(n=1, price=None, seconds=None), event(n=2, price=None, seconds=None)
    written = Total.of(result([void, event(n=3, price=None, seconds=None)]))
    assert change([void], [other], written).unsettled == {("min", "n"), ("distinct", "n")}


def test_a_measure_that_an_upgrade_has_added_keeps_its_mark_and_ignores_earlier_events() -> None:
    early, void, late = event(plan=EARLIER, n=-9), event(n=1, price=1, seconds=1.0), event(n=2, price=2, seconds=2.0)
    members = result([void, late])
    marks = {"partial": True, "partial_measures": {"min": ["n"]}}
    written = Total.of({**members, "count": 3, "sum": {**members["sum"], "n": -6}, **marks})
    left = change([void], [early, late], written).total
    assert left is not None
    assert left.members() == {**result([late]), "count": 2, "sum": {"n": -7, "price": "0.02", "seconds": 2.0}, **marks}
    assert change([early], None, None).difference.values == {("sum", "n"): 9}


def test_a_window_keeps_lacking_the_measures_that_it_never_had() -> None:
    left = change([event(plan=EARLIER, n=1)], None, Total.of({"count": 2, "sum": {"n": 3}})).total
    assert left is not None and left.members() == {"count": 1, "sum": {"n": 2}}
