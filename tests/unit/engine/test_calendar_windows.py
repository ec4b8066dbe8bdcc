"""The windows of the job and of the audit, against known dates and against ``zoneinfo``."""

import json
import os
import random
from datetime import datetime, timedelta
from pathlib import Path

import numpy as np
import pytest

from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.windows import windows_of
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.model.config.windows import window_of
from surecount.model.config.zones import zone_info, zone_names
from surecount.model.spec import MAX_EVENT_TIME_MS, ZoneRules
from tests.support.calendar_model import boundaries, clock_changes, months_from, ms, steps_from, tzif
from tests.support.examples import few_cases

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
ODD_ZONES = (
    *("America/Santiago", "America/Havana", "Pacific/Apia", "Australia/Lord_Howe", "Pacific/Chatham"),
    *("Africa/Monrovia", "America/St_Johns", "Europe/Dublin", "Antarctica/Vostok", "America/Nuuk", "Asia/Kathmandu"),
)


def audited(window):
    return windows_of(AggregatePlan("a", window.length_ms, (), (), calendar=window))


def check(window, bounds, *, share=1.0):
    """Both sides have exactly the windows between these bounds. A ``share`` of them is also asked one by one."""
    starts, ends = np.array(bounds[:-1]), np.array(bounds[1:])
    assert (ends - starts <= window.longest_ms)[starts >= 0].all(), window
    times = np.concatenate([starts, (starts + ends) // 2, ends - 1])
    assert np.array_equal(window_bounds.starts(window, times), np.tile(starts, 3)), window
    chosen = np.sort(np.random.default_rng(0).permutation(len(starts))[: int(1 + share * len(starts))])
    starts, ends, audit = starts[chosen], ends[chosen], audited(window)
    assert [window_bounds.end(window, start) for start in starts.tolist()] == ends.tolist(), window
    for times in (starts, ends - 1):
        assert np.array_equal(audit.start_of(times), starts), window
    assert np.array_equal(audit.end_of(starts), ends), window


def check_zone(name, changes, *, share):
    """Windows of a day and more from 1970 to 2040, and days and shorter ones around these changes of the clock."""
    zone, first, until = zone_info(name), datetime(1969, 1, 1), datetime(2042, 1, 1)
    for length, anchor, due in (
        ("1 day", None, steps_from(first, DAY)),
        ("1 week", None, steps_from(datetime(1969, 1, 6), 7 * DAY)),
        ("1 month", None, months_from(first, 1)),
        ("1 month", "2026-01-31T02:30", months_from(datetime(1969, 1, 31, 2, 30), 1)),
        ("1 quarter", None, months_from(first, 3)),
        ("1 year", "2024-02-29", months_from(datetime(1968, 2, 29), 12)),
    ):
        check(window_of(length, name, anchor), boundaries(zone, due, until), share=share)
    for day in changes:
        for length, step in (("1 day", DAY), ("6 h", 6 * HOUR), ("90 min", 1.5 * HOUR), ("1 h", HOUR)):
            bounds = boundaries(zone, steps_from(day - 2 * DAY, step), day + 3 * DAY, repeated=step < DAY)
            # Near the ends, the list may lack a repetition.
            near = [at for at in bounds if abs(at - ms(f"{day}Z") - 43_200_000) < 1.3 * 86_400_000]
            check(window_of(length, name), near)


@few_cases(1)
@pytest.mark.parametrize("name", [*ODD_ZONES, *random.Random(40).sample(sorted(zone_names()), 4)])
def test_windows_agree_with_zoneinfo(name):
    changes = clock_changes(zone_info(name), 1970, 2040)
    check_zone(name, random.Random(name).sample(changes, min(4, len(changes))), share=0.005)


@pytest.mark.parametrize(
    ("length", "zone", "anchor", "bounds"),
    [
        ("1 day", "Europe/Berlin", None, "2026-03-28T23:00 2026-03-29T22:00"),
        ("1 d", "Europe/Berlin", None, "2026-10-24T22:00 2026-10-25T23:00"),
        ("1 h", "Europe/Berlin", None, "2026-10-24T23:00 2026-10-25T00:00 2026-10-25T01:00 2026-10-25T02:00"),
        ("1 day", "America/Santiago", None, "2024-09-07T04:00 2024-09-08T04:00 2024-09-09T03:00"),  # no midnight
        ("1 day", "America/Havana", None, "2024-11-02T04:00 2024-11-03T04:00 2024-11-04T05:00"),  # two of them
        ("1 day", "Pacific/Apia", None, "2011-12-29T10:00 2011-12-30T10:00 2011-12-31T10:00"),  # no 30 December
        ("1 h", "Asia/Kathmandu", None, "2026-01-01T00:15 2026-01-01T01:15"),
        ("1 h", "Australia/Lord_Howe", None, "2024-04-06T13:00 2024-04-06T14:00 2024-04-06T15:30"),
        ("1 day", "Africa/Monrovia", None, "1972-01-06T00:44:30 1972-01-07T00:44:30 1972-01-08T00:00"),
        ("1 month", None, "2026-01-31", "2024-01-31T00:00 2024-02-29T00:00 2024-03-31T00:00 2024-04-30T00:00"),
        ("3 months", None, "2026-05-31T12:00", "2025-11-30T12:00 2026-02-28T12:00 2026-05-31T12:00"),
        ("1 year", None, "2024-02-29", "2023-02-28T00:00 2024-02-29T00:00 2025-02-28T00:00"),
        ("1 week", None, None, "1969-12-29T00:00 1970-01-05T00:00"),
        ("7 d", None, None, "1970-01-01T00:00 1970-01-08T00:00"),
        ("1 h", None, "2026-01-01T00:10", "1969-12-31T23:10 1970-01-01T00:10"),
        ("1 year", "America/New_York", None, "1969-01-01T05:00 1970-01-01T05:00"),
        ("1 year", "Pacific/Kiritimati", None, "9998-12-31T10:00 9999-12-31T10:00"),
        ("1 month", "Europe/Berlin", None, "9998-06-30T22:00 9998-07-31T22:00"),
    ],
)
def test_known_windows(length, zone, anchor, bounds):
    check(window_of(length, zone, anchor), [ms(f"{time}Z") for time in bounds.split()])


@pytest.mark.parametrize("length", ["1 s", "7 min", "36 h", "1 day", "365 days", "1 month", "1 year"])
def test_job_and_audit_agree_on_wild_times_and_on_close_ones(length):
    chance, changes = np.random.default_rng(1), ms("2024-04-06T15:00Z")
    window = window_of(length, "Australia/Lord_Howe", "2025-12-31T23:59:59")
    wild = np.append(chance.integers(0, MAX_EVENT_TIME_MS, 200), [0, MAX_EVENT_TIME_MS])
    for times in (wild, *(changes + chance.integers(-span, span, 200) for span in (10**4, 10**7, 10**9)), wild[:0]):
        starts = window_bounds.starts(window, times)
        ends = np.array([window_bounds.end(window, start) for start in starts.tolist()], np.int64)
        assert np.array_equal(starts, audited(window).start_of(times))
        assert np.array_equal(ends, audited(window).end_of(starts))
        assert ((starts <= times) & (times < ends)).all()
        assert all(len(to_rfc3339(end)) == len("9999-12-31T00:00:00Z") for end in ends.tolist())


@pytest.mark.parametrize("rule", ["<-02>2<-01>,M3.5.0/-1,M10.5.0/0", "AAA-3:30BBB,J79/24,J263/24", "AAA-5:45"])
def test_job_and_audit_agree_where_new_rules_take_over(rule):
    since = ms("2026-10-25T00:20Z")  # just before Berlin's clock is set back
    rules = (*window_of("1 h", "Europe/Berlin").rules, ZoneRules("9999z", tzif(rule, 20_700), since))
    times = since + np.append(np.arange(-100, 100) * 1_000_000, np.arange(400) * 86_400_000)
    for length in ("1 h", "1 day", "1 month"):
        window = window_of(length, "Europe/Berlin", rules=rules)
        starts = window_bounds.starts(window, times)
        assert np.array_equal(starts, audited(window).start_of(times))
        assert [window_bounds.end(window, at) for at in starts.tolist()] == audited(window).end_of(starts).tolist()
        same = starts == window_bounds.starts(window_of(length, "Europe/Berlin"), times)
        assert same[times < since].all()
        assert length == "1 h" or not same.all()


@pytest.mark.release
@pytest.mark.skipif(not os.environ.get("SURECOUNT_REAL_DATA"), reason="SURECOUNT_REAL_DATA names no folder")
def test_arroyos_month_is_thirty_days():
    folder = Path(os.environ["SURECOUNT_REAL_DATA"], "arroyo")
    times = np.array([ms(json.loads(line)["timestamp"]) for line in (folder / "cars.json").read_text().splitlines()])
    theirs = json.loads((folder / "month_loose_watermark.json").read_text())
    for length, start in (("30 days", theirs["month"]), ("1 month", "2023-09-01T00:00")):
        for starts in (window_bounds.starts(window_of(length), times), audited(window_of(length)).start_of(times)):
            assert starts.tolist() == [ms(f"{start}Z")] * theirs["count"]
