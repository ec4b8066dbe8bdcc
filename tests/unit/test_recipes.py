"""The recipes give the numbers that they promise, with the files and the records of their page."""

from __future__ import annotations

import json
import re
import runpy
import shutil
import sys

import pytest

from surecount._util.places import PROJECT
from surecount.errors import SurecountError
from surecount.testing import Record, run

PAGE = (PROJECT / "docs/guides/recipes.md").read_text(encoding="utf-8")
FILES = dict(re.findall(r'^```\w+ title="(.+?)"\n(.*?)^```$', PAGE, re.MULTILINE | re.DOTALL))
READING = json.loads(FILES["readings.jsonl"].splitlines()[0])
COUNTER, REPORT, BATCH = map(json.loads, re.findall(r"^```json\n(.*)$", PAGE, re.MULTILINE))
APRIL, MAY = "2026-04-01T00:00:00.000Z", "2026-05-01T00:00:00.000Z"


@pytest.fixture
def totals(tmp_path, monkeypatch):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])

    def of(recipe, values, rejects=()):
        outcome = run(f"{recipe}.toml", [Record(value, 1_780_000_000_000) for value in values])
        assert [reject.record for reject in outcome.rejects] == [*rejects]
        return outcome.totals()

    yield of
    for module in ("batches", "tariff", "ads"):
        sys.modules.pop(module, None)


def usage(recipe, rows):
    return runpy.run_path(f"{recipe}.py")["usage"](rows)


def test_gb_months_and_seats(totals):
    readings = [
        READING | {"hour": f"2026-04-01T{hour:02}:00:00Z", "gb": 120, "seats": 12 * hour} for hour in range(1, 6)
    ]
    [row] = totals("storage", [READING | {"gb": 120, "seats": 180}, *readings, *readings[:2]])
    assert usage("storage", row) == {"gb_months": 1, "seat_months": 0.5, "peak_seats": 180, "missing_readings": 714}


def test_a_counter_across_a_month_and_a_restart(totals):
    later = [
        {"time": "2026-04-30T23:00:00Z", "bytes": 1_700},
        {"time": "2026-05-01T01:00:00Z", "bytes": 1_730},
        {"time": "2026-05-02T00:00:00Z", "bytes": 0, "boot": "b8"},
        {"time": "2026-05-03T00:00:00Z", "bytes": 4, "boot": "b8"},
    ]
    rows = totals("counter", [COUNTER, *(COUNTER | reading for reading in later), COUNTER])
    assert usage("counter", rows) == {("d1", APRIL): 200, ("d1", MAY): 34}


def test_the_last_report_holds_in_any_order(totals):
    later = [
        {"reported": "2026-04-02T00:00:00Z", "seconds": 35},
        {"task": "t2", "seconds": 100},
        {"task": "t2", "reported": MAY, "seconds": 107},
    ]
    rows = totals("reports", [*(REPORT | report for report in later), REPORT])
    assert usage("reports", rows) == {("acme", APRIL): 135, ("acme", MAY): 7}


def test_a_batch_counts_each_event_in_its_month_and_once(totals):
    events = [{"time": "2026-04-30T23:59:59Z", "tokens": 2}, {"time": MAY, "tokens": 500}]
    second = BATCH | {"batch": "b2", "events": events}
    rows = totals("batches", [BATCH, second, second, BATCH])
    assert [(row["start"], row["count"], row["sum"]["tokens"]) for row in rows] == [(APRIL, 2, 42), (MAY, 1, 500)]


def test_a_record_gets_the_one_price_that_holds_at_its_time(totals):
    call = {"customer": "acme", "model": "large", "tokens": 1_000}
    calls = [
        call | {"time": "2026-04-14T23:59:59.999Z"},
        call | {"time": "2026-04-15T02:00:00+02:00", "tokens": 10},
        call | {"time": "2025-12-31T23:59:59Z"},
        call | {"time": APRIL, "model": "unknown"},
    ]
    [row] = totals("tariff", calls, rejects=[2, 3])
    assert (row["count"], row["sum"]["cents"]) == (2, 2_030)


def test_two_prices_at_once_are_refused(totals, tmp_path):
    (tmp_path / "tariff.csv").write_text(FILES["tariff.csv"] + "large,2026-04-15T00:00:00Z,4\n")
    with pytest.raises(SurecountError, match="two prices at once"):
        totals("tariff", [])


@pytest.mark.usefixtures("totals")
def test_the_ad_example_counts_no_view_twice(tmp_path):
    folder = shutil.copytree(PROJECT / "examples/ads", tmp_path / "example")
    records = [Record(line) for line in (folder / "events.jsonl").read_text().splitlines()]
    outcome = run(folder / "ads.py", records)
    assert sum(result["count"] for result in outcome.results) == len(outcome.accepted) == 5

    with (folder / "campaigns.csv").open("a") as campaigns:
        campaigns.write("ad-1,coats\n")
    with pytest.raises(SurecountError, match="lists an ad twice"):
        run(folder / "ads.py", records)
