"""Other people's files go through `surecount new --from` and `surecount run`, and give their known totals."""

from __future__ import annotations

import csv
import json
import os
from collections import Counter, defaultdict
from decimal import Decimal
from pathlib import Path

import pytest

from tests.support import one_brc
from tests.support.terminal import invoke

DATA = Path(os.environ.get("SURECOUNT_REAL_DATA", "")).resolve()
pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(
        not os.environ.get("SURECOUNT_REAL_DATA"), reason="SURECOUNT_REAL_DATA does not name the folder of real files"
    ),
]


@pytest.fixture
def surecount(tmp_path, monkeypatch):
    """Run a command in the test's folder, and return its output."""
    monkeypatch.chdir(tmp_path)
    return invoke


@pytest.fixture
def counted(tmp_path, surecount):
    """Run both commands, check the books, and return the rows of each aggregate."""

    def count(records, *names, more=""):
        files = [DATA / name for name in names]
        file = tmp_path / f"{files[0].parent.name}.toml"
        surecount("new", file.stem, "--from", files[0])
        with file.open("a", encoding="utf-8") as pipeline:
            pipeline.write(more)
        output = json.loads(surecount("run", file, *files, "--json"))
        assert output["audit"]["balanced"] and not output["audit"]["rejected_by_reason"]
        assert all(sum(row["count"] for row in rows) == records for rows in output["results"].values())
        return list(output["results"].values())

    return count


def aggregate(name, key, window, sums=""):
    return f'[[aggregate]]\nname = "{name}"\nkey = [{key}]\nsum = [{sums}]\nwindow = "{window}"\n'


def total(rows, field):
    return sum(Decimal(row["sum"][field]) for row in rows)


def test_the_earthquakes(counted):
    (drafted,) = counted(1_707, "usgs/earthquakes.json")
    features = json.loads((DATA / "usgs/earthquakes.json").read_bytes(), parse_float=Decimal)["features"]
    for name in ("felt", "mag"):
        assert total(drafted, f"properties.{name}") == sum(one["properties"][name] or 0 for one in features)


def test_the_token_traces(counted):
    traces = [f"azure-llm/AzureLLMInferenceTrace_{name}.csv" for name in ("code", "conv")]
    (drafted,) = counted(8_819 + 19_366, *traces)
    assert total(drafted, "ContextTokens") == 18_059_974 + 22_361_870
    assert total(drafted, "GeneratedTokens") == 245_896 + 4_088_665


def test_the_flights_by_minute_hour_day_and_month(counted):
    windows = {"minutes": "1 min", "hours": "1 h", "months": "1 month"}
    more = "".join(aggregate(name, '"origin"', window, '"delay", "distance"') for name, window in windows.items())
    days, minutes, hours, months = counted(20_000, "bts/flights-20k.json", more=more)
    assert (len(minutes), len(hours)) == (19_924, 17_473)
    flights = json.loads((DATA / "bts/flights-20k.json").read_bytes())
    # A window is the first characters of a time: "2001-01-01 00:47" for a minute.
    for rows, length in ((minutes, 16), (hours, 13), (days, 10), (months, 7)):
        assert (total(rows, "distance"), total(rows, "delay")) == (14_476_934, 154_078)
        expected = defaultdict(Counter)
        for flight in flights:
            window = flight["date"].replace("/", "-").replace(" ", "T")[:length]
            expected[window, flight["origin"]].update(count=1, delay=flight["delay"], distance=flight["distance"])
        found = {(row["start"][:length], row["key"]["origin"]): {"count": row["count"], **row["sum"]} for row in rows}
        assert len(found) == len(rows) and found == expected


def test_the_cars_give_arroyos_answers(counted):
    more = aggregate("hours", "", "1 h") + aggregate("months", "", "30 d")
    drafted, hours, months = counted(7_932, "arroyo/cars.json", more=more)

    def answers(name, *fields):
        rows = map(json.loads, (DATA / "arroyo" / f"{name}.json").read_text(encoding="utf-8").splitlines())
        return Counter(tuple(row[field] for field in (*fields, "count")) for row in rows)

    def ours(rows, bound):
        return Counter((row[bound][:19], *row["key"].values(), row["count"]) for row in rows)

    assert ours(drafted, "start") == answers("hourly_by_event_type", "hour", "event_type")
    assert ours(hours, "end") == answers("tight_watermark", "timestamp")
    assert ours(months, "start") == answers("month_loose_watermark", "month")


def test_the_twelve_samples_of_the_one_billion_row_challenge_give_their_authors_answers(tmp_path, surecount):
    records = [*one_brc.records()]
    with (tmp_path / "all.csv").open("w", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, [*records[0]], delimiter=";")
        writer.writeheader()
        writer.writerows(records)
    (tmp_path / "brc.toml").write_text(one_brc.PIPELINE, encoding="utf-8")
    output = json.loads(surecount("run", "brc.toml", "all.csv", "--json"))
    assert output["audit"]["balanced"] and not output["audit"]["rejected_by_reason"]
    assert one_brc.ours(output["results"]["stations"]) == one_brc.theirs()
