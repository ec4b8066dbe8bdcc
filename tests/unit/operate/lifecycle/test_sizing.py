"""The model of ``surecount size``, compared with the measured runs in docs/about/results.md."""

from __future__ import annotations

import tomllib
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.decoding.columns import Columns
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle import cpu_model, measure_sizes, sizing
from surecount.operate.lifecycle.sizing import MIB, Load, estimate
from tests.support.examples import full_suite_only
from tests.support.window_logs import WindowsOperator

SHOP = tomllib.loads(Path("examples/shop.toml").read_text(encoding="utf-8"))
LOAD = Load(rate=20_000, keys=1_000, value_bytes=60, key_bytes=10)


def pipeline(aggregates: int = 1, window: str = "1 min", **source: Any) -> Pipeline:
    """One to five aggregates that count and sum by one key each."""
    one = {"key": ["key"], "sum": ["amount"], "window": window}
    return config.parse(
        {
            "name": "p",
            "source": {"topics": ["in"], "event_time": {"field": "ts"}, **source},
            "aggregate": [{"name": f"a{number}", **one} for number in range(aggregates)],
        },
        "p.toml",
    )


@pytest.mark.parametrize(
    ("records", "load", "aggregates", "seconds"),
    [
        (10_000_000, LOAD, 1, 15.1),
        (2_000_000, LOAD, 1, 6.0),
        (5_000_000, replace(LOAD, keys=1_000_000), 1, 27.4),
        (5_000_000, replace(LOAD, value_bytes=1_000), 1, 13.5),
        (5_000_000, LOAD, 3, 14.7),
    ],
)
def test_the_time_of_one_slot_is_as_measured(records: int, load: Load, aggregates: int, seconds: float) -> None:
    """Within 10 %. The factors of the model come from these runs."""
    shop = pipeline(aggregates)
    taken = sizing.START_S + records * sizing.seconds_per_record(shop, shop.aggregate_job, load)
    assert taken == pytest.approx(seconds, rel=0.1)


def test_the_time_of_ingest_is_as_measured() -> None:
    """5,000,000 events, and duplicates of 10 % of them."""
    shop = pipeline(event_id=["id"], deduplicate="ingest")
    each = sizing.seconds_per_record(shop, shop.ingest_job, LOAD)
    assert sizing.START_S + 5_500_000 * each == pytest.approx(48.8, rel=0.1)


@full_suite_only
def test_the_state_of_open_windows_is_as_large_as_the_jobs_code_makes_it() -> None:
    """20,000 records a second over 10,000 keys, in windows of an hour. One bucket stands for all 16."""
    one_window, chance = pipeline(window="1 h", out_of_orderness="0 s"), np.random.default_rng(1)
    operator, sizes = WindowsOperator(replace(one_window.spec(), buckets=1)), []
    for _ in range(200):
        keys = pa.array([f"{key:010}" for key in chance.integers(0, 625, 500)])
        fields = {"key": keys, "amount": pa.array(np.ones(500, np.int64))}
        operator.send_columns(Columns(np.arange(500), np.zeros(500, np.int64), fields))
        sizes.append(16 * sum(map(len, operator.stores[0].values())))
    assert max(sizes) <= sizing.state_bytes(one_window, replace(LOAD, keys=10_000)) <= 1.3 * max(sizes)


@pytest.mark.parametrize(
    ("within", "beyond", "worker", "state"), [(30_500_000, 0, 723e6, 848e6), (183_333, 5_316_667, 637e6, 170e6)]
)
def test_memory_and_state_of_event_ids_are_as_measured(within: int, beyond: int, worker: float, state: float) -> None:
    """The peaks of an ingest job with so many ids."""
    shop = pipeline(event_id=["id"], deduplicate="ingest")
    modelled = sizing.worker_bytes(shop, replace(LOAD, value_bytes=36), within)
    assert worker < modelled < 1.25 * worker
    assert 0.95 * state < sizing.id_state_bytes(within, beyond) < 1.5 * state


def meter(**source: str) -> Pipeline:
    """Twelve aggregates of CloudEvents: hourly, and monthly with a maximum and distinct values."""
    kinds = [{"window": "1 h"}, {"window": "1 month", "max": ["data.tokens"], "distinct": ["data.user"]}] * 6
    aggregates = [{"name": f"a{n}", "key": ["subject"], "sum": ["data.tokens"], **kind} for n, kind in enumerate(kinds)]
    source = {"topics": ["in"], "format": "cloudevents", **source}
    return config.parse({"name": "p", "source": source, "aggregate": aggregates}, "p.toml")


METER_LOAD = Load(rate=1_000, keys=10_000, value_bytes=200, values=1_000_000)


def test_by_default_a_monthly_meter_has_a_day_of_ids_in_memory_and_69_days_on_disk() -> None:
    found = needs(meter(), METER_LOAD)
    assert sizing.ids(meter(), METER_LOAD) == 86_400_000
    assert found["of which remembered ids"] == 69 * 86_400_000 * sizing.REMEMBERED_ID_BYTES
    assert (found["slots"], found["whole process"] < 8e9) == (1, True)


def test_a_meter_that_remembers_400_days_fits_a_taskmanager_of_8_gb() -> None:
    found = needs(meter(horizon="1 d", remember="400 d"), METER_LOAD)
    assert (found["TaskManagers"], found["whole process"] < 8e9) == (1, True)
    assert found["of which remembered ids"] == pytest.approx(1.4e12, rel=0.1)


def test_an_id_takes_4_bytes_of_a_worker_within_the_horizon_and_only_disk_and_indexes_beyond() -> None:
    day, two_days = (needs(meter(horizon=horizon, remember=horizon), METER_LOAD) for horizon in ("1 d", "2 d"))
    remembering = needs(meter(horizon="1 d", remember="2 d"), METER_LOAD)
    assert two_days["managed, Python"] - day["managed, Python"] == day["slots"] * 4 * 86_400_000
    assert remembering["managed, Python"] == day["managed, Python"]
    assert all(remembering[what] > day[what] for what in ("managed, RocksDB", "state, on all TaskManagers"))


def needs(configured: Pipeline, load: Load) -> dict[str, int]:
    return {need.what: need.amount for need in estimate(configured, load).needs}


@pytest.mark.parametrize(
    "more", [{"rate": 2_000_000.0}, {"keys": 5_000_000}, {"value_bytes": 5_000}, {"retention_ms": 9**12}]
)
@pytest.mark.parametrize("ingest", [False, True])
def test_more_load_never_needs_less(more: dict[str, Any], ingest: bool) -> None:
    configured = pipeline(event_id=["id"], deduplicate="ingest") if ingest else pipeline()
    before, after = needs(configured, LOAD), needs(configured, replace(LOAD, **more))
    # Ids are spread over more workers, if ingest has more slots.
    spread = {"managed, Python", "whole process"}
    assert not {what for what in before if after[what] < before[what]} - spread
    assert after != before


def test_the_memory_of_a_process_includes_its_parts_and_flinks_overhead() -> None:
    found = needs(pipeline(), LOAD)
    parts = ("heap", "direct", "managed, RocksDB", "managed, Python")
    total = sum(found[what] for what in parts)
    assert 1.1 * total < found["whole process"] < 1.1 * total + 700 * MIB


def test_the_suggested_settings_are_valid() -> None:
    settings = estimate(config.parse(SHOP, "shop.toml"), LOAD).settings
    memory = settings["performance.worker_memory"]
    loaded = config.parse({**SHOP, "performance": {"worker_memory": memory}}, "shop.toml")
    assert loaded.performance.worker_memory == 556 * MIB
    assert settings["taskmanager.memory.task.off-heap.size"] == "100 mb"


def test_settings_that_do_not_fit_the_load_are_warned_about() -> None:
    few = config.parse({**SHOP, "state": {"buckets": 1, "max_parallelism": 1}}, "shop.toml")
    assert not estimate(few, LOAD).warnings
    found = estimate(few, replace(LOAD, rate=1e7, value_bytes=2 * MIB)).warnings
    assert [warning.split(" ")[0] for warning in found] == [
        "state.buckets", "state.max_parallelism", "source.max_value",
    ]  # fmt: skip


def test_a_result_has_the_size_that_the_jobs_write() -> None:
    """The example of docs/contracts/records.md, with longer numbers."""
    aggregate = pipeline().aggregate[0].spec()
    written = (
        '{"aggregate":"a0","key":{"key":"xxxxxxxxxx"},"start":"2026-01-31T23:59:00Z"}'
        '{"aggregate":"a0","key":{"key":"xxxxxxxxxx"},"start":"2026-01-31T23:59:00Z","end":"2026-02-01T00:00:00Z",'
        '"count":10000,"sum":{"amount":1000000000}}'
    )
    assert sizing.result_bytes(aggregate, 10) == len(written) + 20


def test_a_total_has_one_key_and_results_have_the_names_of_fields() -> None:
    def with_key(*key: Any) -> Pipeline:
        return config.parse({**SHOP, "aggregate": [{"name": "a", "key": [*key], "window": "1 min"}]}, "p.toml")

    assert sizing.state_bytes(with_key(), LOAD) == sizing.state_bytes(with_key(), replace(LOAD, keys=1))
    named, plain = with_key({"path": ["a", "long", "path"], "name": "k"}), with_key("k")
    assert sizing.result_bytes(named.aggregate[0].spec(), 8) == sizing.result_bytes(plain.aggregate[0].spec(), 8)


def metered(window: str, horizon: str = "1 h", **measures: Any) -> Pipeline:
    source = {"topics": ["in"], "event_time": {"field": "ts"}, "horizon": horizon}
    aggregate = {"name": "a", "key": ["key"], "window": window, **measures}
    return config.parse({"name": "p", "source": source, "aggregate": [aggregate]}, "p.toml")


@pytest.mark.parametrize("kind", ["min", "max", "avg", "latest", "distinct"])
def test_each_measure_takes_time_state_and_room_in_results(kind: str) -> None:
    bare, measuring = metered("1 min"), metered("1 min", **{kind: ["n"]})
    before, after = needs(bare, LOAD), needs(measuring, LOAD)
    assert all(after[what] > before[what] for what in ("state, on all TaskManagers", "p.results"))
    times = [sizing.seconds_per_record(one, one.aggregate_job, LOAD) for one in (bare, measuring)]
    assert times[0] < times[1]


def test_distinct_values_take_disk_for_the_horizon_and_no_more_memory_as_they_grow() -> None:
    hour, day = (metered("1 h", horizon, distinct=["user"]) for horizon in ("1 h", "1 d"))
    few, many = (replace(LOAD, values=values) for values in (1_000_000, 10_000_000))
    assert sizing.distinct_bytes(day, few) / sizing.distinct_bytes(hour, few) == pytest.approx(26 / 3)
    assert sizing.distinct_bytes(hour, few) < sizing.distinct_bytes(hour, many) < sizing.distinct_bytes(hour, LOAD)
    memory = [needs(one, load)["managed, Python"] for one, load in ((metered("1 h"), few), (hour, few), (hour, many))]
    assert memory[0] < memory[1] == memory[2]
    assert not estimate(hour, few).warnings
    assert "without --values" in estimate(hour, LOAD).warnings[0]


def test_distinct_values_stay_for_one_more_window_whatever_the_horizon() -> None:
    load = replace(LOAD, rate=1)
    month = measure_sizes.VALUE_STATE_BYTES * 31 * 86_400
    # The open month, the one before, and for the seconds of out_of_orderness the one before that.
    assert sizing.distinct_bytes(metered("1 month", "1 s", distinct=["user"]), load) == 3 * month


def test_aggregates_of_different_event_types_divide_the_distinct_values() -> None:
    def of_types(*types: str) -> int:
        usage = {"key": [], "distinct": ["user"], "window": "1 h"}
        aggregates = [
            {"name": f"a{number}", "where": [{"field": "type", "equals": kind}], **usage}
            for number, kind in enumerate(types)
        ]
        return sizing.distinct_bytes(config.parse({**SHOP, "aggregate": aggregates}, "p.toml"), LOAD)

    assert of_types("a") == of_types("a", "b") == of_types("a", "a") / 2


def test_a_month_has_few_results_and_outlasts_the_retention() -> None:
    month = metered("1 month", zone="Europe/Berlin", sum=["n"])
    assert needs(month, LOAD)["p.results"] < needs(metered("1 day", sum=["n"]), LOAD)["p.results"] / 27
    [warning] = estimate(month, LOAD).warnings
    assert warning.startswith("windows of a (1 month in Europe/Berlin) outlast the retention of 7 d")


def test_a_transform_is_not_in_the_estimate() -> None:
    [warning] = estimate(pipeline(transform="a:b", fields=["c"]), LOAD).warnings
    assert warning.startswith("source.transform is your own function")


def typed_meter(state: dict[str, Any] | None = None, *, types: int = 12, **source: str) -> Pipeline:
    """Twelve hourly aggregates, each for one of so many event types."""
    one_type = {"key": ["subject"], "sum": ["data.tokens"], "window": "1 h"}
    aggregates = [
        {"name": f"a{number}", "where": [{"field": "type", "equals": f"t{number % types}"}], **one_type}
        for number in range(12)
    ]
    source = {"topics": ["in"], "format": "cloudevents", **source}
    return config.parse({"name": "p", "source": source, "aggregate": aggregates, "state": state or {}}, "p.toml")


LARGE_LOAD = Load(rate=100_000, keys=1_000_000, value_bytes=200, parallelism=16)


def test_a_record_costs_only_in_the_aggregates_that_can_count_it() -> None:
    """Row 2 of the benchmark ``meter`` took 11.3 s. Its customers are uneven, so a batch has fewer keys."""
    each, shared = (typed_meter(types=types, deduplicate="ingest") for types in (12, 1))
    times = [sizing.seconds_per_record(meter, meter.aggregate_job, METER_LOAD) for meter in (each, shared)]
    assert 11.3 < sizing.START_S + 3_150_000 * times[0] < 1.5 * 11.3
    assert times[1] > 2 * times[0]


def test_cores_are_a_cost_for_each_subtask_and_one_for_each_event() -> None:
    large = typed_meter(deduplicate="inline")
    event_s = max(cpu_model.EVENT_WITH_ID_S, sizing.seconds_per_record(large, large.aggregate_job, LARGE_LOAD))
    found = estimate(large, LARGE_LOAD)
    fixed = cpu_model.JOB_CORES + 16 * cpu_model.SUBTASK_CORES
    cores = fixed + 100_000 * event_s
    assert needs(large, LARGE_LOAD)["cores in use"] == pytest.approx(cores, abs=0.01)
    assert (found.subtasks["aggregate"].usable, found.subtasks["aggregate"].most_buckets) == (16, 1)
    silent = replace(LARGE_LOAD, rate=0.001)
    assert needs(large, silent)["cores in use"] == pytest.approx(fixed, abs=0.01)


@pytest.mark.parametrize(
    ("placement", "event_cores", "parallelism"),
    [("even", 0.5, 1), ("even", 1.9, 2), ("even", 2.9, 4), ("even", 4.5, 6), ("even", 9, 16), ("hashed", 1.9, 3)],
)
def test_the_busiest_subtask_decides_the_parallelism(placement, event_cores, parallelism) -> None:
    """``event_cores`` is in units of what one subtask has left for events."""
    shop = pipeline()
    work = cpu_model.Work(shop, shop.aggregate_job, placement, event_cores * (1 - cpu_model.SUBTASK_CORES))
    assert work.least_parallelism(1) == parallelism


def test_the_docs_plan_the_large_meter_as_the_model_does() -> None:
    monthly = {"window": "1 month", "max": ["data.tokens"], "distinct": ["data.user"]}
    aggregates = [
        {"name": f"a{number}", "key": ["subject"], "sum": ["data.tokens"], **kind}
        | {"where": [{"field": "type", "equals": f"t{number}"}]}
        for number, kind in enumerate([{"window": "1 h"}, monthly] * 6)
    ]
    source = {"topics": ["in"], "format": "cloudevents"}
    large = config.parse({"name": "p", "source": source, "aggregate": aggregates}, "p.toml")
    load = replace(LARGE_LOAD, values=10_000_000)
    found, least = needs(large, load), needs(large, replace(load, parallelism=None))
    rows = [
        f"| cores in use | {found['cores in use']:.1f} |",
        f"| least parallelism, by CPU alone | {least['slots']} |",
        f"| TaskManagers of 2 slots | {found['TaskManagers']}, of {found['whole process'] / 1e9:.1f} GB each |",
        f"| state | {found['state, on all TaskManagers'] / 1e12:.0f} TB, nearly all of it remembered ids |",
        f"| read from Kafka | {found['read by the jobs'] / 1e6:.0f} MB/s |",
        f"| a job, at any rate | {cpu_model.JOB_CORES:.2f} cores |",
        f"| a subtask, at any rate | {cpu_model.SUBTASK_CORES:.2f} cores |",
        f"| an event | {cpu_model.EVENT_S * 1e6:.1f} µs |",
        f"| an event, with inline deduplication | {cpu_model.EVENT_WITH_ID_S * 1e6:.1f} µs |",
    ]
    page = "".join(Path("docs", name).read_text("utf-8") for name in ("guides/sizing.md", "internals/sizing-model.md"))
    missing = [row for row in rows if row not in page]
    assert not missing, "\n".join(missing)


def test_a_hashed_pipeline_needs_more_memory_for_ids_and_falls_behind_sooner() -> None:
    even, hashed = (typed_meter({"placement": name}, deduplicate="inline") for name in ("even", "hashed"))
    assert needs(hashed, LARGE_LOAD)["managed, Python"] > needs(even, LARGE_LOAD)["managed, Python"]
    event_s = max(cpu_model.EVENT_WITH_ID_S, sizing.seconds_per_record(even, even.aggregate_job, LARGE_LOAD))
    load = replace(LARGE_LOAD, rate=7 * (1 - cpu_model.SUBTASK_CORES) / event_s)
    assert not estimate(even, load).warnings
    [warning] = estimate(hashed, load).warnings
    assert warning.endswith("the job falls behind")


@pytest.mark.parametrize(("rate", "has_too_many"), [(100_000, False), (200_000, True)])
def test_it_says_if_the_audit_would_have_too_many_files(rate, has_too_many):
    needs = estimate(pipeline(), replace(LOAD, rate=rate, retention_ms=400 * 86_400_000)).needs
    assert any("files: too many" in str(need) for need in needs) == has_too_many
    assert any("the first falls behind" in str(need) for need in needs) == has_too_many
