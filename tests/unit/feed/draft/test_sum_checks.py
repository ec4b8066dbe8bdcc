"""A draft checks its sums against the sample: for mixed units, readings of counters, and repeated events."""

import json
import random
import re

import pytest

from surecount.errors import SurecountError
from surecount.feed.draft import sample
from surecount.feed.draft.guess import Wishes, guess


def drafted(records, **wishes):
    timed = [{"time": f"2026-03-01T{n // 60:02}:{n % 60:02}:00Z", **record} for n, record in enumerate(records)]
    found = sample.of_values("the topic", [json.dumps(record).encode() for record in timed], None)
    return guess(found, Wishes(**wishes), "in")


def asked(records, **wishes):
    """The question of a draft."""
    with pytest.raises(SurecountError) as refusal:
        drafted(records, **wishes)
    assert refusal.value.exit_code == 1
    return str(refusal.value)


def said(table, setting):
    return " ".join(table.remarks.get(setting, ()))


def costs(name, values):
    return [{"service": service, "cost": 7, name: value} for service in "ab" for value in values]


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("BillingCurrency", ["USD", "JPY"]),
        ("lineItem/CurrencyCode", ["USD", "JPY"]),
        ("currency_name", ["US Dollar", "Yen"]),
        ("currency", [840, 392]),
        ("Währung", ["Euro", "Franken"]),
        ("paid_in", ["usd", "eur", "chf"]),
        ("sign", ["$", "€"]),
        ("ConsumedUnit", ["Lambda-GB-Second", "Requests"]),
        ("UnitOfMeasure", ["1 Hour", "10K"]),
        ("per", ["kWh", "MWh"]),
        ("dimension", ["GB-Mo", "Hrs", "s"]),
    ],
)
def test_a_varying_currency_or_unit_is_a_key(name, values):
    assert [column.name for column, role in drafted(costs(name, values)).roles.items() if role == "key"] == [
        "service",
        name,
    ]
    chosen = drafted(costs(name, values), keys=("service",)).aggregate
    assert chosen.settings["key"] == ["service"]
    assert re.search(f"are added up.* --key '?{name}", said(chosen, "key"))


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("currency", ["USD", "USD"]),
        ("country", ["DEU", "USA"]),
        ("size_class", ["S", "M", "L"]),
        ("business_unit", ["north", "south"]),
        ("CostInBillingCurrency", [1, 2]),
        ("concurrency", [1, 2]),
        ("units", [1, 2]),
    ],
)
def test_other_fields_are_no_further_keys(name, values):
    assert drafted(costs(name, values)).aggregate.settings["key"] == ["service"]


READINGS = [52_000 + n * n // 7 for n in range(40)]
COUNTERS = {
    "one": ([{"device": "d", "kwh": reading} for reading in READINGS], ","),
    "reset": ([{"device": "d", "kwh": reading} for reading in (*READINGS, 0, 3, 4)], ","),
    "newest first": ([{"time": 1_700_000_000 - n, "kwh": reading} for n, reading in enumerate(READINGS[::-1])], ","),
    "by key": ([{"device": f"d{d}", "kwh": reading // d} for reading in READINGS for d in (1, 2)], " for each device,"),
    "by another field": (
        [{"customer": "c", "plug": f"p{d}", "kwh": reading // d} for reading in READINGS for d in (1, 2)],
        " for each plug,",
    ),
    "by two fields": (
        [
            {"customer": f"c{c}", "plug": f"p{d}", "kwh": n * c + 900 // d}
            for n in range(9)
            for c in (1, 5)
            for d in (1, 2)
        ],
        " for each customer and plug,",
    ),
}


@pytest.mark.parametrize(("records", "within"), COUNTERS.values(), ids=COUNTERS)
def test_a_field_that_only_rises_is_named(records, within):
    assert f"kwh only rises{within} as a counter does" in asked(records)
    assert asked(records).endswith("give --sum kwh")
    assert "Warning: kwh only rises" in said(drafted(records, sums=("kwh",)).aggregate, "sum")


def test_a_few_rising_amounts_are_only_a_warning():
    assert "Warning: kwh only rises" in said(drafted(COUNTERS["one"][0][:8]).aggregate, "sum")


@pytest.mark.parametrize("name", ["sc-bytes", "cs-bytes", "time-taken"])
def test_a_field_that_a_web_log_defines_per_request_is_no_counter(name):
    aggregate = drafted([{"device": "d", name: reading} for reading in READINGS]).aggregate
    assert aggregate.settings["sum"] == [name]
    assert "only rises" not in said(aggregate, "sum")


@pytest.mark.parametrize(("cost", "shown"), [([3, 4], "[…]"), (True, "true"), (False, "false"), ("free", "free")])
def test_an_amount_that_is_no_number_is_shown(cost, shown):
    aggregate = drafted([{"cost": 5}, {"cost": cost}, {"cost": 2}]).aggregate
    assert f"not a number, such as '{shown}', are rejected: 1" in said(aggregate, "sum")


def answers(lines, identify, tokens=lambda answer, _line: 100 + answer * 37 % 11):
    rows = [(answer, line) for answer in range(8) for line in range(lines)]
    return [{"uuid": f"l{a}-{n}", "customer": "c", "tokens": tokens(a, n), **identify(a)} for a, n in rows]


REPEATS = {
    "nested": (answers(2, lambda n: {"message": {"id": f"m{n}"}}), "8 of 16 .* message.id\\. "),
    "many lines": (answers(5, lambda n: {"requestId": n}), "32 of 40 .* requestId\\. "),
    "in some records": (answers(2, lambda n: {"request_id": f"r{n}"} if n else {}), "7 of 16 .* request_id\\. "),
    "a key": (answers(2, lambda n: {"idempotency_key": f"k{n}"}), "8 of 16 .* idempotency_key\\. "),
    "by its values": (answers(2, lambda n: {"call": f"{n:032x}"}), "8 of 16 .* call\\. "),
    "growing reports": (
        answers(2, lambda n: {"msgid": f"m{n}"}, lambda _, n: n),
        "8 of 16 .* msgid, 8 of them with other",
    ),
    "beside an event id": (
        [{"event_id": one["uuid"], **one} for one in answers(2, lambda n: {"job_id": f"j{n}"})],
        "8 of 16 .* job_id\\. ",
    ),
}


@pytest.mark.parametrize(("records", "remark"), REPEATS.values(), ids=REPEATS)
def test_records_that_repeat_any_id_are_named(records, remark):
    assert re.match(f"{remark}.*--event-id", said(drafted(records, accepted=("repeated_ids",)).source, "topics"))


def test_ordinary_usage_gets_no_such_remark():
    chance = random.Random(1)
    records = [
        {"id": n, "user_id": f"u{n % 50}", "region": chance.choice("ab"), "tokens": chance.randrange(99)}
        for n in range(200)
    ]
    draft = drafted(records)
    assert (said(draft.source, "topics"), said(draft.aggregate, "sum")) == ("", "Assumed: these can be added up.")


def test_an_id_whose_records_differ_is_not_suggested_for_copies():
    assert "If they are copies, give" in said(
        drafted(REPEATS["nested"][0], accepted=("repeated_ids",)).source, "topics"
    )
    remark = said(drafted(REPEATS["growing reports"][0]).source, "topics")
    assert "no copies: --event-id msgid would count only the first" in remark and "give" not in remark


CENTS = [7, 2, 11, 4, 9, 1, 12, 5, 3, 10, 6, 8]


def steps(series, amount, *first):
    """Each series has the same cheap steps, and then a dear one."""
    return [
        {"customer": "c", series: f"s{number}", amount: value}
        for number, cents in enumerate(CENTS)
        for value in (*first, cents / 100)
    ]


@pytest.mark.parametrize(
    "records",
    [
        steps("trace_id", "total_cost", 0),
        steps("trace_id", "total_cost", 0, 0, 0.001),
        steps("run", "duration", 0.001, 0.002),
        steps("user", "duration", 0),
        steps("user", "price", 0.005, 0.005),
    ],
)
def test_amounts_that_rise_once_or_twice_in_each_series_are_no_counter(records):
    assert "counter" not in said(drafted(records).aggregate, "sum")


def test_two_readings_of_each_device_and_a_sessions_growing_cost_are_counters():
    assert "kwh only rises for each device" in asked(steps("device", "kwh", 0.001))
    growing = [{"customer": "c", "session_id": f"s{s}", "cost": n * s} for n in range(1, 9) for s in (1, 9, 5)]
    assert "cost only rises for each session_id" in asked(growing)
