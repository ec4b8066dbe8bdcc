"""A draft asks before it adds up gigabytes, calls and seconds."""

import json
import shlex
from collections import Counter

import pytest

from surecount import testing
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.feed.draft.table import WARNING
from tests.unit.feed.draft.test_sum_checks import asked, drafted, said

WITH_UNITS = ("storage_gb", "api_calls", "compute_seconds")
WITHOUT_UNITS = ("alpha", "beta", "gamma")
USAGE = [(0, 4), (1, 10), (2, 5_000), (1, 20), (2, 4_000), (0, 3)]


def nested(fields):
    record = {}
    for path, value in fields.items():
        outer, _, name = path.rpartition(".")
        (record.setdefault(outer, {}) if outer else record)[name] = value
    return record


def usage(party, field, amount, names, **more):
    return [
        nested({party: f"c{customer}", field: names[meter], amount: value, **more})
        for customer in range(4)
        for meter, value in USAGE
    ]


LAYOUTS = {
    "Lago": ("external_subscription_id", "code", "properties.value"),
    "Flexprice": ("external_customer_id", "event_name", "properties.value"),
    "OpenMeter": ("subject", "type", "data.value"),
    "Stripe": ("payload.stripe_customer_id", "event_name", "payload.value"),
    "Amberflo": ("customerId", "meterApiName", "meterValue"),
    "a marketplace": ("CustomerIdentifier", "Dimension", "Quantity"),
    "features": ("customer_id", "feature_id", "amount"),
    "an object": ("tenant", "metric.name", "total"),
    "products": ("customer", "sku", "quantity"),
    "a cloud's bill": ("account", "lineItem/UsageType", "lineItem/UsageAmount"),
}


@pytest.mark.parametrize("names", [WITH_UNITS, WITHOUT_UNITS])
@pytest.mark.parametrize(("party", "field", "amount"), LAYOUTS.values(), ids=LAYOUTS)
def test_a_field_that_names_meters_is_a_question(party, field, amount, names):
    if "lineItem" in field and names is WITHOUT_UNITS:
        names = ("EU-TimedStorage-GB", "EU-Requests", "EU-Lambda-Seconds")
    fact, answer = asked(usage(party, field, amount, names)).splitlines()
    assert fact.endswith(f"{', '.join(names)}. To keep them apart, give --key {party} --key {field}.")
    assert answer.endswith(f"give --key {party}")


@pytest.mark.parametrize(("field", "amount"), [("what", "amount"), ("Leistung", "Menge"), ("type", "total")])
def test_values_with_units_show_the_meters_under_any_name(field, amount):
    assert f"{field} seems to name meters" in asked(usage("customer", field, amount, WITH_UNITS))


def test_the_options_of_the_question_keep_the_meters_apart(tmp_path):
    records = usage(*LAYOUTS["Lago"], WITH_UNITS)
    keys = shlex.split(asked(records).splitlines()[0].rpartition("give ")[2].removesuffix("."))[1::2]
    values = [json.dumps({"timestamp": 1_772_400_000 + n, **record}).encode() for n, record in enumerate(records)]
    found = sample.of_values("the topic", values, None)
    draft = guess(found, Wishes(keys=tuple(keys)), "in")
    assert WARNING not in said(draft.aggregate, "key")
    (file := tmp_path / "t.toml").write_text(text.pipeline_file("t", "b:1", found, draft))
    totals = Counter()
    for row in testing.run(file, map(testing.Record, found.records)).results:
        totals[*row["key"].values()] += row["sum"]["properties.value"]
    assert [totals["c0", name] for name in WITH_UNITS] == [7, 30, 9_000]
    assert f"{WARNING} code seems to name meters" in said(drafted(records, keys=(keys[0],)).aggregate, "key")


@pytest.mark.parametrize(
    "records",
    [
        usage("customer", "code", "cost", WITH_UNITS),
        usage("customer", "type", "tokens", ("input", "output", "cached")),
        usage("customer", "type", "amount", ("card", "cash", "cheque")),
        usage("customer", "country_code", "value", ("DE", "FR", "US")),
        usage("customer", "network", "value", ("us", "us,mb", "nc")),
        usage("customer", "shop.name", "value", WITHOUT_UNITS),
        usage("customer", "path", "value", ("/api/tokens", "/api/requests", "/storage")),
        usage("customer", "code", "value", ["api_calls"] * 3),
        usage("region", "meter", "value", WITH_UNITS, type="usage"),
        [{"customer": "c", "code": WITH_UNITS[meter], ("value", "count", "units")[meter]: n} for meter, n in USAGE],
        [{"customer": "c", "code": WITH_UNITS[meter], "unit": "GRS"[meter], "value": n} for meter, n in USAGE],
    ],
)
def test_amounts_of_one_unit_and_meters_that_are_apart_are_no_question(records):
    assert "meters" not in said(drafted(records).aggregate, "key")
