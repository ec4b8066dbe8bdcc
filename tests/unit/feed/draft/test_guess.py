"""The pipeline files that `surecount new --from` drafts."""

from __future__ import annotations

import json
import random
import tomllib

import pytest

from surecount.errors import SurecountError
from surecount.feed.draft import event_time, sample, text
from surecount.feed.draft.columns import Column, columns_of
from surecount.feed.draft.guess import Wishes, guess
from surecount.feed.send.reading import Reading
from surecount.model import config

DAY = 86_400_000


@pytest.fixture
def drafted(tmp_path):
    def draft(content, **wishes):
        file = tmp_path / "sample"
        file.write_text(content if isinstance(content, str) else "\n".join(map(json.dumps, content)), encoding="utf-8")
        read = sample.of_file(file, Reading())
        written = text.pipeline_file("t", "localhost:9092", read, guess(read, Wishes(**wishes), "t.events"))
        settings = tomllib.loads(written)
        config.parse(settings, "t.toml")
        return settings["source"], settings["aggregate"][0], written

    return draft


def test_a_table_gets_exact_decimals_and_a_comment_on_each_assumption(drafted):
    source, aggregate, written = drafted(
        "Id;End;Start;Customer Name;Cost;Note\n"
        "1;2024-03-02 10:00;2024-03-01 10:00;ada;1.234,50;\n"
        "2;2024-03-10 10:00;2024-03-09 10:00;;NULL;x\n"
        "3;2024-03-10 10:00;2024-03-09 11:00;bob;0,125;\n"
    )
    assert source["lenient"] and source["event_time"] == {"field": "Start", "unit": "iso8601", "zone": "UTC"}
    assert aggregate == {
        "name": "per_customer_name",
        "key": [{"path": ["Customer Name"], "optional": True}],
        "sum": [{"field": "Cost", "type": "decimal", "scale": 7, "optional": True}],
        "window": "1 d",
    }
    for comment in ("--null NULL", "--decimal-comma", "are in UTC", "Other times: End", "66.7 %"):
        assert comment in written


@pytest.mark.parametrize(
    ("value", "settings"),
    [
        (1709287200, {"unit": "s"}),
        (1709287200000, {"unit": "ms"}),
        ("2024-03-01T10:00:00Z", {"unit": "rfc3339"}),
        ("2024-03-01 10:00+0530", {"unit": "iso8601"}),
        ("01/Mar/2024:10:00:00 +0100", {"format": "%d/%b/%Y:%H:%M:%S %z"}),
        ("3/13/2024 1:05 PM", {"format": "%m/%d/%Y %I:%M %p", "zone": "UTC"}),
        ("01.03.2024", {"format": "%d.%m.%Y"}),
    ],
)
def test_the_ways_to_write_a_time(drafted, value, settings):
    source, aggregate, _ = drafted([{"account_id": 1234567890123, "ts": value, "tokens": 1}] * 2)
    assert source["event_time"] == {"field": "ts", **settings} and "lenient" not in source
    assert aggregate["sum"] == ["tokens"]


def test_a_date_that_may_have_the_day_or_the_month_first_needs_a_format(drafted):
    records = [{"day": "01/02/2024"}, {"day": "03/02/2024"}]
    with pytest.raises(SurecountError, match="--time-format '%d/%m/%Y' or --time-format '%m/%d/%Y'"):
        drafted(records)
    assert drafted(records, time_format="%m/%d/%Y")[0]["event_time"]["format"] == "%m/%d/%Y"


def test_ids_need_a_setting_only_if_the_defaults_are_too_short(drafted):
    records = [{"event_id": f"e{number}", "ts": 1709287200000 - number * DAY} for number in range(4)]
    source, _, _ = drafted(records, windows=("7 d",))
    assert source["event_id"] == ["event_id"]
    assert not {"deduplicate", "horizon", "remember"} & {*source}
    source, _, _ = drafted([records[0], {"event_id": "old", "ts": records[0]["ts"] - 1000 * DAY}], windows=("1 h",))
    assert config.parse_duration(source["remember"]) > 1000 * DAY


def test_names_stay_text(drafted):
    name = 'a.b "c" \\ \u2028 #'
    _, aggregate, _ = drafted([{"ts": 1709287200, name: "x", "d\ne = 1": 1}] * 2)
    assert aggregate["key"] == [{"path": [name]}]


@pytest.mark.parametrize(
    ("wishes", "message"),
    [
        ({"keys": ("custmer",)}, "did you mean customer"),
        ({"sums": ("customer",)}, "values such as 'ada'"),
        ({"time": "customer"}, "no times were found"),
        ({"zone": "Mars"}, "is not a time zone"),
        ({"windows": ("long",)}, "--window"),
    ],
)
def test_a_choice_that_does_not_fit_is_refused(drafted, wishes, message):
    with pytest.raises(SurecountError, match=message):
        drafted([{"ts": 1709287200, "customer": "ada"}] * 2, **wishes)


@pytest.mark.parametrize(
    ("windows", "kept"),
    [
        (("1 min",), {"1 min": None}),
        (("1 min", "1 h"), {"1 h": None, "1 min": None}),
        (("1 h", "60 min"), {"60 min": None}),
        (("1 min", "1 month", "1 day", "1 h"), {"1 month": None, "1 day": None, "1 h": "90 d", "1 min": "14 d"}),
    ],
)
def test_only_short_windows_beside_a_bill_expire_and_stay_out_of_periods(drafted, windows, kept):
    written = drafted([{"ts": 1709287200, "customer": "ada"}] * 2, windows=windows, zone="Europe/Berlin")[2]
    aggregates = tomllib.loads(written)["aggregate"]
    assert [(aggregate["window"], aggregate.get("keep")) for aggregate in aggregates] == [*kept.items()]
    for aggregate in aggregates:
        assert aggregate.get("close", True) == ("keep" not in aggregate)
        assert (aggregate["key"], aggregate["zone"]) == (["customer"], "Europe/Berlin")


def test_columns_have_the_values_of_records_of_any_shape():
    chance = random.Random(1)
    choices = [None, "a", "\ud800", True, [1], {}, {"x": "b"}, {"x": None, "y": {"z": "c"}}, *["plain"] * 8]
    records = [{name: chance.choice(choices) for name in "ab"[: chance.choice([1, 2, 2, 2])]} for _ in range(1_200)]
    expected = {}

    def walk(value, parts, row):
        if isinstance(value, dict):
            for name, inner in value.items():
                walk(inner, (*parts, name), row)
        elif value is not None:
            expected.setdefault(parts, []).append((row, list if isinstance(value, list) else value))

    for row, record in enumerate(records, 2):
        walk(record, (), row)
    columns, total = columns_of([b"{", b"7", *(json.dumps(record).encode() for record in records)])
    assert total == len(records)
    assert {column.parts: [*column.by_row.items()] for column in columns} == expected


@pytest.mark.parametrize("odd", ["7\n", "\u0667", "", "\ud800", "2024-02-30 10:00"])
def test_many_values_are_read_like_a_few(odd):
    numbers = [f"{number}.5e1" for number in range(300)]
    assert [*Column(("n",), values=[*numbers, odd]).numbers] == numbers
    times = {
        f"2024-03-01 {minute // 60:02}:{minute % 60:02}": 1_709_251_200_000 + minute * 60_000 for minute in range(300)
    }
    [reading] = event_time.readings(Column(("t",), values=[*times, odd]), "UTC")
    assert reading.ms == times
