"""Numbers that stand for dates and local times are read in ``source.event_time.zone``."""

import json
import random
import tomllib
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from surecount.cli import plan
from surecount.errors import SurecountError
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.feed.encoders.fit import misfits
from surecount.feed.generator.time_texts import time_texts
from surecount.model import config
from surecount.model.registry.schemas import Schema
from tests.support.both_readers import read
from tests.support.examples import few_cases
from tests.support.order_schemas import NOW

SEED = 1
DAY = 86_400_000
PER_DAY = {"d": 1, "s": 86_400, "ms": DAY, "us": DAY * 10**3, "ns": DAY * 10**6}
NEW_YORK = "America/New_York"


def meter(event_time, window_zone=None, **source):
    aggregate = {"name": "a", "key": [], "window": "1 month"} | ({"zone": window_zone} if window_zone else {})
    source = {"topics": ["in"], "event_time": {"field": "at", **event_time}, **source}
    return config.parse({"name": "t", "source": source, "aggregate": [aggregate]}, "t.toml")


def instant(local_ms, zone):
    local = datetime(1970, 1, 1, tzinfo=ZoneInfo(zone)) + timedelta(milliseconds=local_ms)
    return (local - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)


def ms(local):
    return int(datetime.fromisoformat(f"{local}Z").timestamp() * 1000)


def times_of(pipeline, numbers):
    return read(pipeline, [b'{"at":%d}' % number for number in numbers], times=True)


@few_cases(2)
@pytest.mark.parametrize("unit", PER_DAY)
@pytest.mark.parametrize("zone", [NEW_YORK, "Asia/Kathmandu", "America/Havana", "Australia/Lord_Howe"])
def test_job_and_audit_read_a_number_on_the_clock_of_its_zone(unit, zone):
    chance = random.Random(SEED)
    first = ms("2022-01-01T00:00")
    changes = [
        day for day in range(first, first + 365 * DAY, DAY) if instant(day + DAY, zone) - instant(day, zone) != DAY
    ]
    local = [day + chance.randrange(-DAY, 2 * DAY) for day in (first, *changes) for _ in range(60)]
    numbers = [time * PER_DAY[unit] // DAY for time in local]
    right = [instant(number * DAY // PER_DAY[unit], zone) for number in numbers]
    for window_zone in (zone, None):
        assert times_of(meter({"unit": unit, "zone": zone}, window_zone), numbers) == right, f"seed {SEED}"
    as_written = [number * DAY // PER_DAY[unit] for number in numbers]
    assert times_of(meter({"unit": unit}, zone), numbers) == (right if unit == "d" else as_written)


def test_the_rules_of_time_apply_to_the_instant():
    east, west = meter({"zone": "Asia/Shanghai"}), meter({"zone": NEW_YORK})
    assert times_of(east, [NOW + 8 * 3_600_000, 0]) == [NOW, "event_time_negative"]
    assert times_of(west, [NOW, -1, NOW // 1000]) == ["event_time_ahead", "event_time_negative", "event_time_unit"]
    assert times_of(west, [2**62]) == ["event_time_out_of_range"]
    lenient = meter({"unit": "s", "zone": "Asia/Shanghai"}, lenient=True)
    assert read(lenient, [b'{"at":"%d.25"}' % (NOW // 1000)], times=True) == [NOW // 1000 * 1000 + 250 - 8 * 3_600_000]


def test_generated_numbers_are_read_as_their_times():
    zoned = meter({"unit": "us", "zone": NEW_YORK})
    times = np.array([ms("2022-01-05T01:00"), ms("2022-07-05T01:00")])
    assert times_of(zoned, map(int, time_texts(zoned.spec().event_time, times, times))) == times.tolist()


def changes(name, values, *, has_schema=True):
    schema = {"fields": [{"field": "after", "fields": [{"field": "sold_on", "name": name}]}]}
    payloads = [{"op": "c", "after": {"customer": "ada", "cents": 5, "sold_on": value}} for value in values]
    return [json.dumps({"schema": schema, "payload": one} if has_schema else one).encode() for one in payloads]


def drafted(values, zone, time_zone=None):
    found = sample.of_values("the topic", values, None)
    return text.pipeline_file(
        "t", "b:1", found, guess(found, Wishes(zone=zone, time_zone=time_zone, windows=("1 month",)), "in")
    )


@few_cases(4)
@pytest.mark.parametrize(
    ("name", "unit", "has_schema"),
    [
        ("io.debezium.time.Date", "d", True),
        ("io.debezium.time.Date", "d", False),
        ("org.apache.kafka.connect.data.Date", "d", True),
        ("io.debezium.time.Timestamp", "ms", True),
        ("org.apache.kafka.connect.data.Timestamp", "ms", True),
        ("io.debezium.time.MicroTimestamp", "us", True),
        ("io.debezium.time.NanoTimestamp", "ns", True),
    ],
)
@pytest.mark.parametrize("zone", [NEW_YORK, "Asia/Shanghai"])
def test_the_draft_sets_the_zone_of_a_time_that_has_none(name, unit, has_schema, zone):
    local = [ms("2022-03-01T00:00"), ms("2022-03-31T00:00") + (0 if unit == "d" else 20 * 3_600_000)]
    values = changes(name, [time * PER_DAY[unit] // DAY for time in local], has_schema=has_schema)
    pipeline = config.parse(tomllib.loads(drafted(values, zone)), "t.toml")
    assert read(pipeline, values, times=True) == [instant(time, zone) for time in local]
    assert plan.warnings(pipeline) == []


@pytest.mark.parametrize(("first", "last"), [(19_052, 19_082), ("2022-03-01Z", "2022-03-31Z")])
def test_the_draft_reads_a_date_of_debezium_without_its_envelope(first, last):
    values = [json.dumps({"customer": "ada", "cents": 5, "sold_on": day}).encode() for day in (first, last)]
    pipeline = config.parse(tomllib.loads(drafted(values, NEW_YORK)), "t.toml")
    assert read(pipeline, values, times=True) == [instant(ms(f"2022-03-{day}T00:00"), NEW_YORK) for day in ("01", "31")]


def test_the_draft_reads_a_local_time_that_ends_in_z():
    local = ["2022-03-01T01:00:00", "2022-03-01T01:00:00.25"]
    values = changes("io.debezium.time.IsoTimestamp", [f"{time}Z" for time in local], has_schema=True)
    pipeline = config.parse(tomllib.loads(drafted(values, NEW_YORK)), "t.toml")
    assert read(pipeline, values, times=True) == [instant(ms(time), NEW_YORK) for time in local]


def test_the_draft_asks_about_numbers_that_may_be_local_times():
    unnamed = [b'{"op":"c","after":{"created_at":%d}}' % ms(f"2022-03-0{day}T05:00") for day in (1, 2)]
    midnights = [b'{"date":%d}' % ms(f"2022-03-0{day}T00:00") for day in (1, 2)]
    instants = [b'{"date":%d}' % ms(f"2022-03-0{day}T05:00") for day in (1, 2)]
    assert "zone" not in tomllib.loads(drafted(instants, NEW_YORK))["source"]["event_time"]
    for values in (unnamed, midnights):
        with pytest.raises(SurecountError, match=f"--time-zone UTC or --time-zone {NEW_YORK}"):
            drafted(values, NEW_YORK)
        for zone, time_zone, setting in ((None, None, None), (NEW_YORK, "UTC", None), (NEW_YORK, NEW_YORK, NEW_YORK)):
            assert tomllib.loads(drafted(values, zone, time_zone))["source"]["event_time"].get("zone") == setting


@pytest.mark.parametrize(
    ("declared", "warns"),
    [
        ({"type": "int", "logicalType": "date"}, False),
        ({"type": "long", "logicalType": "local-timestamp-micros"}, True),
        ({"type": "int", "connect.name": "io.debezium.time.Date"}, False),
        ({"type": "long", "connect.name": "io.debezium.time.Timestamp"}, True),
        ({"type": "long", "logicalType": "timestamp-millis"}, False),
        ("int", False),
    ],
)
def test_a_schema_shows_a_time_that_needs_a_zone(declared, warns):
    schema = json.dumps({"type": "record", "name": "R", "fields": [{"name": "at", "type": ["null", declared]}]})
    source = {"format": "avro", "registry": {"url": "http://localhost:1"}}
    for event_time, count in (({}, int(warns)), ({"zone": NEW_YORK}, 0)):
        spec = meter(event_time, NEW_YORK, **source).spec()
        assert len([*misfits(spec, [Schema("avro", schema)], "the schema")]) == count


@pytest.mark.parametrize("days", [("2022-03-01", "2022-03-31"), ("01.03.2022", "31.03.2022")])
def test_drafted_dates_follow_a_zone_that_the_windows_get_later(days):
    values = [json.dumps({"customer": "ada", "cents": 5, "date": day}).encode() for day in days]
    content = tomllib.loads(drafted(values, None))
    content["aggregate"][0]["zone"] = NEW_YORK
    assert read(config.parse(content, "t.toml"), values, times=True)[0] == instant(ms("2022-03-01T00:00"), NEW_YORK)
