"""The pure parts of "once" and "exact": which periods may stand beside each other, and which marks are doubts."""

import random
import re

import pytest

from surecount.engine.fields.times import from_rfc3339, to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.history.evidence import exact
from surecount.history.evidence.once import Interval, Neighbours
from surecount.history.journal.entries import Close, Cut, Span
from surecount.history.periods.rows import MARKS
from surecount.model.config.windows import window_of
from surecount.model.refusals import codes_of
from tests.support.examples import few_cases

DAY = 86_400_000
NEW_YEAR = from_rfc3339("2026-01-01T00:00:00Z")
WINDOWS = [
    window_of(length, zone)
    for length in ("1 day", "1 week", "1 month", "1 quarter")
    for zone in (None, "Europe/Berlin", "America/New_York", "Asia/Kathmandu")
]


def statement(times, aggregate="usage"):
    head = {"number": 1, "at": 0, "by": "", "cut": Cut({}, {}, 0), "audit": {}, "digest": "", "parts": {}}
    return Close(name="earlier", begin=times.begin, end=times.end, totals={aggregate: {}}, **head)


def window_at(window, ms):
    return Interval(window_bounds.start(window, ms), window_bounds.end(window, ms))


def doubts(period, window, statements, present=("usage", "bridge")):
    windows = {"usage": lambda ms: window_at(window, ms)}
    return [*Neighbours(period, windows, statements, present, to_rfc3339).doubts()]


def advised(doubt):
    return Interval(*map(from_rfc3339, re.search(r"close PIPELINE --from (\S+) --to (\S+)", doubt.fix).groups()))


@few_cases(1)
@pytest.mark.parametrize("seed", range(3))
def test_after_any_change_of_windows_the_cure_bills_each_time_once(seed):
    chance = random.Random(seed)
    for _ in range(100):
        was, now = chance.choices(WINDOWS, k=2)
        billed = window_at(was, NEW_YEAR + chance.randrange(365) * DAY)
        cut = window_at(now, billed.end)
        following = window_at(now, cut.end)
        statements = [statement(billed)]
        if cut.begin == billed.end:
            assert doubts(cut, now, statements) == doubts(following, now, statements) == []
            continue
        [overlap], [gap] = doubts(cut, now, statements), doubts(following, now, statements)
        bridge = advised(overlap)
        assert bridge == advised(gap) == (billed.end, following.begin)
        length, anchor = re.search(r'window = "(.*?)" and anchor = "(.*?)"', overlap.fix).groups()
        of_bridge = window_of(length, None, anchor)
        assert of_bridge.length_ms <= 30 * DAY
        assert [window_bounds.start(of_bridge, bound) for bound in bridge] == [*bridge]
        assert doubts(following, now, [*statements, statement(bridge, "bridge")]) == []


def test_periods_of_equal_windows_are_apart_or_nested():
    chance, daily = random.Random(1), window_of("1 day")
    for _ in range(300):
        first, second = (Interval(*sorted(day * DAY for day in chance.sample(range(9), 2))) for _ in range(2))
        days, others = ({*range(*times, DAY)} for times in (first, second))
        found = doubts(second, daily, [statement(first)])
        assert bool(found) == bool(days & others and days - others and others - days)
        if found:
            assert {*range(*advised(found[0]), DAY)} == others - days


def test_another_aggregate_matters_only_if_it_may_be_a_former_name():
    daily, period = window_of("1 day"), Interval(DAY, 3 * DAY)
    other = statement(Interval(0, 2 * DAY), "other")
    assert doubts(period, daily, [other], present=["usage", "other"]) == []
    assert doubts(period, daily, [other], present=["usage"])
    assert doubts(period, daily, [other, statement(Interval(0, DAY))], present=["usage"]) == []


@pytest.mark.parametrize("mark", [*MARKS, "without_sum", "sampled"])
def test_each_mark_is_a_doubt_also_an_unknown_one(mark):
    spans = [Span("marked", 0, DAY), Span("exact", 0, DAY)]
    marked = {"marked": {mark: 1}, "exact": {mark: 0}}
    [doubt] = exact.doubts(spans, marked, [], lambda windows: f"recount {windows}")
    assert "of marked " in doubt.problem and doubt.fix.endswith(f"recount {spans[:1]}")
    assert doubt.code in codes_of("close") or doubt.code == mark == "sampled"
