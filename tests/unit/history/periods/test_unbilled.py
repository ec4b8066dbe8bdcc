"""The gaps between statements, against a model of sets of days."""

import random
from dataclasses import replace

from surecount.engine.fields.times import from_rfc3339, to_rfc3339
from surecount.history.evidence.once import Interval, Neighbours
from surecount.history.evidence.unbilled import gaps_of
from surecount.model.config.windows import window_of
from tests.unit.history.periods.test_evidence import DAY, statement, window_at

DAILY = window_of("1 day")


def gaps(period, statements, window=DAILY, present=("usage", "other")):
    windows = {"usage": lambda ms: window_at(window, ms)}
    return [*gaps_of(Neighbours(period, windows, statements, present, to_rfc3339))]


def days_of(*intervals):
    return {day for times in intervals for day in range(*times, DAY)}


def test_the_gaps_are_the_unbilled_days_between_the_first_and_the_last_and_their_cure_leaves_none():
    chance = random.Random(1)
    for _ in range(500):
        period, *closed = (Interval(*sorted(day * DAY for day in chance.sample(range(30), 2))) for _ in range(4))
        statements = [*map(statement, closed)]
        billed = days_of(period, *closed)
        found = gaps(period, statements)
        assert days_of(*(gap.times for gap in found)) == {*range(min(billed), max(billed), DAY)} - billed
        for gap in found:
            assert gap.cure.contains(gap.times) and not days_of(gap.cure) & days_of(*closed)
            assert not any(other.is_new for other in gaps(gap.cure, statements))


def test_a_former_name_counts_and_the_first_statement_of_another_aggregate_does_not():
    first, second, third = (Interval(day * DAY, (day + 1) * DAY) for day in range(3))
    assert [gap.times for gap in gaps(third, [statement(first, "former")])] == [second]
    assert [gap.times for gap in gaps(third, [statement(first), statement(second, "other")])] == [second]
    assert gaps(third, [statement(first, "other")]) == []


def test_an_accepted_gap_is_checked_again_only_if_a_period_changes_it():
    closed = [statement(Interval(0, DAY)), replace(statement(Interval(4 * DAY, 5 * DAY)), accepted=("gap",))]
    assert gaps(Interval(5 * DAY, 6 * DAY), closed) == gaps(Interval(0, DAY), closed) == []
    [rest] = gaps(Interval(DAY, 3 * DAY), closed)
    assert (rest.times, rest.cure) == ((3 * DAY, 4 * DAY), (DAY, 4 * DAY))


def test_a_bridge_fills_a_gap_and_the_window_that_lacks_one_is_searched():
    berlin = window_of("1 month", "Europe/Berlin")
    january = Interval(from_rfc3339("2026-01-01T00:00:00Z"), from_rfc3339("2026-02-01T00:00:00Z"))
    february, march, april = (window_at(berlin, january.end + days * DAY) for days in (10, 40, 70))
    [gap] = gaps(april, [statement(january)], berlin)
    assert (gap.windows, gap.cure) == ((february.begin, march.end), march)
    bridged = [statement(january), statement(Interval(january.end, february.end), "other")]
    assert gaps(march, bridged, berlin) == []
    assert [gap.windows for gap in gaps(april, bridged, berlin)] == [march]
