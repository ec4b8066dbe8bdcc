"""The judge passes what the jobs' code makes of generated events with all measures, and finds a fault in each."""

from __future__ import annotations

import copy
import json
from dataclasses import replace
from pathlib import Path

import pytest

from surecount.engine.fields.times import from_rfc3339, to_rfc3339
from surecount.errors import SurecountError
from surecount.feed.generator.answers import expected
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import plan
from surecount.feed.generator.stream import stream
from surecount.model import config
from surecount.operate.chaos.judge import judge, unjudged
from surecount.operate.chaos.request import Request, check, of_load
from surecount.operate.chaos.schedule import chosen
from surecount.operate.chaos.seen import Expected, Record
from tests.support.examples import full_suite_only
from tests.support.generated import NOW
from tests.support.window_logs import WindowsOperator

METERS = config.load(Path("examples/meters.toml"))
REQUEST = Request(1, 2, chosen(["kill-broker"]), 100, None)


@pytest.fixture(scope="module")
def ran():
    """The expected output, and the results and corrections of the jobs' code."""
    options = Options(150, 2, seed=3, late=0.15, per_window=15, start_ms=1_800_000_000_000)
    planned = plan(METERS, options, NOW)
    layout = Layout(planned, options.seed)
    # So few events are held back for long. A horizon of about that time has corrections on both of its sides.
    horizon_ms = planned.hold_ms - planned.out_of_orderness_ms - 10_000
    spec = replace(METERS.spec(), horizon_ms=horizon_ms, buckets=1)
    sent = [json.loads(value) for some in stream(planned, options) for value in layout.values(some.event)]
    job = WindowsOperator(spec)
    for first in range(0, len(sent), 8):
        job.send(sent[first : first + 8])
        job.advance(job.newest_ms - planned.out_of_orderness_ms)
    job.advance(planned.end_ms)
    return Expected(expected(planned).answers, planned.end_ms, {}, 0, spec=spec), job.outputs


def verdict(wanted, outputs):
    records = []
    for offset, output in enumerate(outputs):
        kind = "corrections" if "late_by_ms" in output else "results"
        records.append(Record(kind, (kind, 0), offset, 0, json.dumps(output, separators=(",", ":")).encode()))
    return judge(wanted, [], records)


def violations(wanted, outputs):
    return {one.kind: one.detail for one in verdict(wanted, outputs).violations}


@full_suite_only
def test_the_jobs_output_passes_with_exact_corrections_and_lower_bounds(ran):
    wanted, outputs = ran
    assert violations(wanted, outputs) == {}
    late = [one for one in outputs if "late_by_ms" in one]
    assert verdict(wanted, outputs).lower_bounds == sum("lower_bound" in one for one in late) > 0
    assert {one["distinct"]["user"] for one in late if "lower_bound" not in one} == {0, 1}
    assert [*unjudged(wanted)] == [
        "monthly is not judged: no window of 1 month in Europe/Berlin began and closed during the run; only the audit "
        "has checked its books"
    ]


def earlier(text):
    return to_rfc3339(from_rfc3339(text) - 1)


@pytest.mark.parametrize(
    ("kind", "field", "change"),
    [
        ("min", "tokens", lambda value: value - 100),
        ("min", "seconds", lambda value: value - 100),
        ("max", "price", lambda _: "99.00"),
        ("avg", "seconds", lambda value: {**value, "sum": value["sum"] + 0.25}),
        ("avg", "price", lambda value: {**value, "count": value["count"] - 1}),
        ("latest", "plan", lambda value: value + "x"),
        ("latest", "trial", lambda value: not value),
        ("latest_time", "plan", earlier),
        ("distinct", "user", lambda _: 0),
    ],
)
def test_a_wrong_measure_is_found(ran, kind, field, change):
    wanted, outputs = ran[0], copy.deepcopy(ran[1])
    for output in outputs:
        if output["aggregate"] == "per_customer" and "late_by_ms" not in output:
            output[kind][field] = change(output[kind][field])
    [(found, detail)] = violations(wanted, outputs).items()
    assert found == "wrong_measure" and f"{kind} of {field}" in detail


def test_a_known_value_that_a_correction_counts_again_is_found(ran):
    wanted, outputs = ran[0], copy.deepcopy(ran[1])
    for output in outputs:
        if "late_by_ms" in output and "lower_bound" not in output:
            output["distinct"]["user"] = 1
    assert [*violations(wanted, outputs)] == ["wrong_measure"]


@pytest.mark.parametrize(("late_by_ms", "detail"), [(10**6, "is not marked as a lower bound"), (1, "though only")])
def test_a_lower_bound_on_the_wrong_side_of_the_horizon_is_found(ran, late_by_ms, detail):
    wanted, outputs = ran
    outputs = [one for one in outputs if "late_by_ms" not in one or not one["distinct"]["user"]]
    outputs = [one | {"late_by_ms": late_by_ms} if "late_by_ms" in one else one for one in outputs]
    found = violations(replace(wanted, closed_ms=0), outputs)
    assert detail in found["lower_bound"]


@pytest.mark.parametrize(
    "change",
    [
        {"min": {"tokens": "1", "seconds": 1.0}},
        {"min": {"tokens": None, "seconds": 1.0}},
        {"max": {"price": "1.00", "tokens": 1}},
        {"distinct": {"user": 1_000, "device": 0}},
        {"latest_time": dict.fromkeys(("price", "plan", "trial"), "2020-01-01T00:00:00Z")},
        {"lower_bound": {"distinct": ["user"]}},
        {"start": "2027-01-15T08:00:01Z"},
    ],
)
def test_a_result_with_another_format_is_unreadable(ran, change):
    wanted, outputs = ran
    first = next(one for one in outputs if one["aggregate"] == "per_customer")
    assert [*violations(replace(wanted, closed_ms=0), [first | change])] == ["unreadable"]


def test_a_month_leaves_the_load_to_shorter_windows_and_alone_is_refused():
    month_first = METERS.model_copy(update={"aggregate": METERS.aggregate[::-1]})
    check(month_first, REQUEST)
    assert [one.name for one in of_load(month_first, REQUEST).aggregate] == ["per_customer", "monthly", "overall"]
    assert of_load(METERS, REQUEST) is METERS
    with pytest.raises(SurecountError, match=r"the shortest is 1 month in Europe/Berlin(?s:.*)windows of seconds"):
        check(METERS.model_copy(update={"aggregate": METERS.aggregate[2:]}), REQUEST)
