"""The job and the audit read a zone's abbreviation where that zone uses it, or where an offset follows."""

import json
import random
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.fields import time_columns
from surecount.errors import SurecountError
from surecount.feed.generator.time_texts import time_texts
from surecount.model.config import stored
from tests.support.both_readers import read
from tests.support.examples import few_cases
from tests.unit.test_local_numbers import NEW_YORK, meter, ms

NAMED = "%Y-%m-%d %H:%M:%S%.f %Z"
REJECTED = "event_time_out_of_range"


def times_of(pipeline, *texts):
    return read(pipeline, [json.dumps({"at": text}).encode() for text in texts], times=True)


@few_cases(3)
@pytest.mark.parametrize("has_windows", [False, True])
@pytest.mark.parametrize(
    ("zone", "change"),
    [
        (NEW_YORK, "2021-11-07T06:00"),
        ("Europe/Berlin", "2021-03-28T01:00"),
        ("Europe/Dublin", "2021-10-31T01:00"),
        ("Australia/Adelaide", "2021-04-03T16:30"),
        ("Asia/Makassar", "2021-01-01T00:00"),
    ],
)
def test_each_time_that_a_zones_clock_shows_is_read_as_its_instant(zone, change, has_windows):
    chance = random.Random(zone)
    instants = [ms(change) + chance.randrange(-7_200, 7_200) * 1_000 + chance.choice([0, 250]) for _ in range(200)]
    texts = []
    for instant in instants:
        local = (datetime.fromtimestamp(0, ZoneInfo("UTC")) + timedelta(milliseconds=instant)).astimezone(
            ZoneInfo(zone)
        )
        texts.append(f"{local.replace(tzinfo=None)} {local:%Z}")
    pipeline = meter({"format": NAMED, "zone": zone}, zone if has_windows else None)
    assert times_of(pipeline, *texts) == instants
    by_columns, is_read = time_columns.to_ms(pa.array(texts), np.ones(len(texts), bool), pipeline.spec().event_time)
    assert is_read.all() and by_columns.tolist() == instants


def test_other_abbreviations_are_rejected():
    texts = [f"2021-07-01 12:00:00 {name}" for name in ("edt", "UTC", "EST", "CEST", "E", "EDTEDT", "")]
    in_new_york = times_of(meter({"format": NAMED, "zone": NEW_YORK}), *texts)
    assert in_new_york == [ms("2021-07-01T16:00"), ms("2021-07-01T12:00"), *[REJECTED] * 5]
    assert times_of(meter({"format": NAMED}), *texts[:2]) == [REJECTED, ms("2021-07-01T12:00")]


def test_an_offset_after_the_abbreviation_decides():
    pipeline = meter({"format": "%Y-%m-%d %H:%M %Z%z"})
    texts = "2021-07-01 12:00 GMT+0200", "2021-07-01 12:00 CST-06:00"
    assert times_of(pipeline, *texts) == [ms("2021-07-01T10:00"), ms("2021-07-01T18:00")]
    texts = [f"2021-07-01 12:00 GMT{offset}" for offset in ("+2", "-5:30", "+530")]
    assert times_of(pipeline, *texts) == [ms("2021-07-01T10:00"), ms("2021-07-01T17:30"), REJECTED]
    assert times_of(meter({"format": "%Y-%m-%d %H:%M GMT%z"}), texts[0]) == [REJECTED]
    assert times_of(pipeline, "2021-07-01 12:00 MESZ") == [REJECTED]


def test_a_run_of_an_earlier_release_has_rejected_abbreviations():
    settings = stored.config_of(meter({"format": "%Y-%m-%d %H:%M %Z", "zone": NEW_YORK}))
    assert times_of(stored.pipeline_of(settings, {}, None, "a run"), "2021-07-01 12:00 EDT") == [ms("2021-07-01T16:00")]
    del settings["source"]["event_time"]["zone_name"]
    earlier = stored.pipeline_of(settings, {}, None, "a run")
    assert times_of(earlier, "2021-07-01 12:00 EDT") == [REJECTED]
    assert stored.config_of(earlier) == settings


def test_a_zone_without_an_effect_is_an_error_unless_a_run_has_had_it():
    with_offset = {"format": "%Y-%m-%d %H:%M%z"}
    with pytest.raises(SurecountError, match="zone has no effect"):
        meter(with_offset | {"zone": NEW_YORK})
    settings = stored.config_of(meter(with_offset))
    settings["source"]["event_time"]["zone"] = NEW_YORK
    assert times_of(stored.pipeline_of(settings, {}, None, "a run"), "2021-07-01 12:00Z") == [ms("2021-07-01T12:00")]


def test_generated_times_keep_their_fraction():
    pipeline = meter({"format": NAMED, "zone": NEW_YORK})
    instants = np.array([ms("2021-07-01T12:00:00.125")])
    assert times_of(pipeline, *map(json.loads, time_texts(pipeline.spec().event_time, instants, instants))) == [
        *instants
    ]
