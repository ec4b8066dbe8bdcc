"""Questions in a zone agree with ``zoneinfo``, and are refused where the windows do not fit."""

from __future__ import annotations

import json
import random
from collections import Counter
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from typing import Any

import pytest

from surecount.answers.view.answers import Answers
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.queries import BadQueryError, parse
from surecount.answers.view.spans import runs, span_window
from surecount.answers.view.store import Store
from surecount.engine.windowing import window_bounds
from surecount.model.config.zones import zone_info
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import fill, get, served, shop, window
from tests.support.measured_view import ask, stamp

QUARTER = timedelta(minutes=15)
CHANGES = {
    "Europe/Berlin": ("2026-03-29", "2026-10-25"),
    "America/Santiago": ("2026-04-05", "2026-09-06"),
    "America/Havana": ("2026-03-08", "2026-11-01"),
    "Australia/Lord_Howe": ("2026-04-04", "2026-10-03"),
    "Asia/Kathmandu": ("2027-01-01",),
    "UTC": (),
}


def result(start: datetime, end: datetime, amount: int = 1) -> bytes:
    return json.dumps(json.loads(window("ada", 0, 1, amount)) | {"start": stamp(start), "end": stamp(end)}).encode()


def local(day: str, zone: str) -> datetime:
    return datetime.fromisoformat(day).replace(tzinfo=zone_info(zone)).astimezone(UTC)


def span_of(at: datetime, unit: str, zone: str) -> str:
    """The start of a time's span, by ``zoneinfo``."""
    if unit == "hour":  # back to a full hour, or to a jump over one
        while (shown := at.astimezone(zone_info(zone))).minute:
            if (at - QUARTER).astimezone(zone_info(zone)).hour != shown.hour and shown.dst():
                break
            at -= QUARTER
        return stamp(at)
    day = at.astimezone(zone_info(zone)).date()
    firsts = {"week": day - timedelta(day.weekday()), "month": day.replace(day=1), "year": date(day.year, 1, 1)}
    return stamp(local(firsts.get(unit, day).isoformat(), zone))


@full_suite_only
def test_spans_are_those_of_zoneinfo(view: dict[str, str]) -> None:
    pipeline, starts = shop(view, window="15 min"), set[datetime]()
    for days in CHANGES.values():
        for day in days:
            starts |= {local(day, "UTC") + QUARTER * at for at in range(-40, 70)}
    starts |= {local("2025-12-25", "UTC") + QUARTER * at for at in random.Random(1).sample(range(40_000), 100)}
    fill(pipeline, pipeline.view, [result(start, start + QUARTER) for start in starts])
    answers = Answers(pipeline)
    for zone in CHANGES:
        for unit in ("hour", "day", "week", "month", "year"):
            key = ["customer=ada"] if unit in ("day", "year") else []
            rows = answers.ask(parse(pipeline, None, group_by=[unit], zone=zone, key=key)).rows
            expected = Counter(span_of(start, unit, zone) for start in starts)
            assert [(row["start"], row["count"]) for row in rows] == sorted(expected.items()), (zone, unit)


@full_suite_only
@pytest.mark.parametrize("zone", ["Pacific/Apia", "America/St_Johns", "Africa/Monrovia", "Australia/Lord_Howe"])
def test_runs_have_every_span(zone: str) -> None:
    chance = random.Random(zone)
    for unit in ("minute", "hour", "day", "week", "month"):
        span, last = span_window(unit, zone), 1_400_000_000_000
        listed = [*runs(unit, zone, 0, last)]
        times = [min(max(0, run.begin_ms + step), last) for run in chance.choices(listed, k=20) for step in (-1, 0)]
        for time in (*times, *(chance.randrange(last) for _ in range(20))):
            begin, length = max(run for run in listed if run.begin_ms <= time)
            assert time - (time - begin) % length == window_bounds.start(span, time), (unit, time)


def test_short_windows_give_the_month_to_date_in_pages(view: dict[str, str]) -> None:
    pipeline, hour = shop(view), timedelta(hours=1)
    begin = local("2026-02-28", "America/New_York")
    fill(pipeline, pipeline.view, [result(begin + hour * at, begin + hour * (at + 1)) for at in range(24 * 10)])
    with served(pipeline) as url:
        question = f"{url}/v1/per_customer?zone=America/New_York&from=2026-03-01&group_by="
        answer = get(f"{question}month").json()
        first = get(f"{question}day&to=2026-03-09&order=-start&limit=1").json()
        second = get(f"{question}day&to=2026-03-09&order=-start&limit=1&after={first['next']}").json()
        lines = get(f"{question}month".replace("?", "/csv?")).text.splitlines()
        assert get(f"{url}/v1/per_customer?zone=../UTC").status_code == 400
    assert [(row["start"], row["count"]) for row in answer["rows"]] == [("2026-03-01T05:00:00.000Z", 216)]
    assert (answer["zone"], answer["covers"]["from"]) == ("America/New_York", "2026-03-01T05:00:00.000Z")
    assert [page["rows"][0]["count"] for page in (first, second)] == [23, 24]
    assert [line.split(",")[-1] for line in lines] == ["local_start", "2026-03-01T00:00:00-05:00"]


def test_times_are_read_in_the_zone() -> None:
    santiago = shop({}, window="1 day", zone="America/Santiago")
    assert parse(santiago, None, since="2026-09-06").since == "2026-09-06T04:00:00.000Z"  # it has no midnight
    assert parse(santiago, None, since="2026-09-06T00:00Z").since == "2026-09-06T00:00:00.000Z"
    assert parse(shop({}), None, until="2026-10-25T02:00", zone="Europe/Berlin").until == "2026-10-25T00:00:00.000Z"
    for text in ("0001-01-02", "1969-01-01", "9999-12-30"):
        assert parse(shop({}), None, since=text, zone="UTC", group_by=["week"]).since.startswith(text)


YEAR = {"since": "2026-01-01", "until": "2027-01-01"}


@pytest.mark.parametrize(
    ("settings", "question", "cause"),
    [
        ({}, {"zone": "Asia/Kolkata", "group_by": ["day"]}, "1 h in UTC, which do not fit into days in Asia/Kolkata"),
        ({}, {"zone": "Asia/Kolkata", **YEAR}, "at 2026-01-01T00:00:00+05:30 cuts the window from 2025-12-31T23:30"),
        ({}, {"zone": "Australia/Lord_Howe", "group_by": ["day"], **YEAR}, "begins at 2026-04-06T00:00:00+10:30"),
        ({}, {"zone": "Australia/Lord_Howe", "group_by": ["month"]}, "do not fit into months in Australia/Lord_Howe"),
        ({"window": "1 d"}, {"zone": "Europe/London", "group_by": ["month"], **YEAR}, "at 2026-04-01T00:00:00+01:00"),
        ({"window": "1 month"}, {"group_by": ["week"]}, "windows of 1 month, which do not fit into weeks"),
        ({"window": "7 d"}, {"group_by": ["week"]}, "windows of 7 d, which do not fit into weeks"),
        ({"window": "1 week"}, {"group_by": ["year"]}, "do not fit into years"),
        ({"window": "1 month", "anchor": "2026-01-15"}, {"group_by": ["month"]}, "1 month from 2026-01-15"),
        ({"window": "1 day", "zone": "Asia/Tokyo"}, {"zone": "UTC", "group_by": ["day"]}, "into days in UTC"),
    ],
)  # fmt: skip
def test_what_the_windows_do_not_fit_is_refused(settings: dict[str, str], question: dict[str, Any], cause: str) -> None:
    with pytest.raises(BadQueryError) as caught:
        parse(shop({}, **settings), None, **question)
    assert cause in caught.value.message and "add an aggregate" in caught.value.hint


def test_a_zone_that_did_not_fit_in_the_time_of_the_stored_windows_is_refused(view: dict[str, str]) -> None:
    pipeline, start = shop(view), local("2010-06-01", "UTC")
    fill(pipeline, pipeline.view, [result(start, start + timedelta(hours=1))])
    assert ask(pipeline, group_by=["day"], zone="America/Caracas", since="2020-01-01") == []
    with pytest.raises(BadQueryError, match="00:00:00-04:30 cuts the window"):
        ask(pipeline, group_by=["day"], zone="America/Caracas")


@few_cases(1)
@pytest.mark.parametrize(
    ("settings", "bounds", "unit", "spans"),
    [
        ({"window": "1 day"}, ["2026-10-24", "2026-10-25", "2026-10-26", "2026-10-27"], "week", [2, 1]),
        ({"window": "1 month"}, ["2026-10-01", "2026-11-01", "2026-12-01", "2027-01-01", "2027-02-01"], "year", [3, 1]),
        ({"window": "1 month", "anchor": "2026-01-31"}, ["2026-01-31", "2026-02-28", "2026-03-31"], "window", [1, 1]),
    ],
)
def test_calendar_windows_are_answered_kept_and_remembered(
    view: dict[str, str], settings: dict[str, str], bounds: list[str], unit: str, spans: list[int]
) -> None:
    pipeline, renamed = shop(view, zone="Europe/Berlin", **settings), shop(view, name="other")
    times = [local(day, "Europe/Berlin") for day in bounds]
    store = Store(Database("shop", pipeline.view), "shop", shapes(pipeline))
    store.note_types(pipeline.spec().aggregates)
    fill(pipeline, pipeline.view, [result(*pair) for pair in pairwise(times)])
    for asked in (pipeline, renamed):
        answers = Answers(asked)
        assert [row["count"] for row in ask(asked, group_by=[unit], former=answers.former)] == spans
        answer = answers.ask(parse(asked, "per_customer", since=f"{bounds[0]}T12:00", former=answers.former))
        assert answer.covers.since == answer.rows[0]["start"] == stamp(times[1]) and answer.zone == "Europe/Berlin"
    store.expire({"per_customer": stamp(times[2] - timedelta(milliseconds=1))})
    store.close()
    assert [row["start"] for row in ask(pipeline)] == [*map(stamp, times[1:-1])]
