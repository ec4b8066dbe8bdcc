"""An event time that is a date begins in the zone of the windows, for the job and for the audit."""

import json
from datetime import date, datetime
from io import BytesIO
from zoneinfo import ZoneInfo

import pytest
from avro.io import BinaryEncoder

from surecount.errors import SurecountError
from surecount.history.evidence.rules import Rules
from surecount.model import config
from surecount.model.config.defaults import changed_defaults
from surecount.model.config.stored import config_of, pipeline_of
from tests.support.both_readers import read
from tests.support.examples import few_cases

NEW_YORK, TOKYO = "America/New_York", "Asia/Tokyo"
DAYS = (date(2022, 3, 1) - date(1970, 1, 1)).days
PROTO = 'syntax = "proto3"; import "google/type/date.proto"; message R { google.type.Date on = 1; }'


def avro(declared):
    schema = {"type": "record", "name": "R", "fields": [{"name": "at", "type": declared}]}
    return {"format": "avro", "schema_text": json.dumps(schema)}


def avro_number(number):
    BinaryEncoder(written := BytesIO()).write_long(number)
    return written.getvalue()


AVRO_DATE = avro({"type": "int", "logicalType": "date"})
DATES = {
    "days": ({"unit": "d"}, {}, b'{"at":%d}' % DAYS),
    "a format": ({"format": "%d.%m.%Y"}, {}, b'{"at":"01.03.2022"}'),
    "ISO 8601": ({"unit": "iso8601"}, {}, b'{"at":"2022-03-01"}'),
    "Avro": ({}, AVRO_DATE, avro_number(DAYS)),
    "Avro in seconds": ({"unit": "s"}, AVRO_DATE, avro_number(DAYS)),
    "Avro in days": ({"unit": "d"}, AVRO_DATE, avro_number(DAYS)),
    "Avro as text": ({"unit": "iso8601"}, AVRO_DATE, avro_number(DAYS)),
    "Debezium": ({}, avro({"type": "int", "connect.name": "io.debezium.time.Date"}), avro_number(DAYS)),
    "Protobuf": (
        {"field": "on.date"},
        {"format": "protobuf", "schema_text": PROTO},
        bytes.fromhex("0a07 08e60f 1003 1801"),
    ),
}
"""The settings of the event time and of the source, and a record of 1 March 2022."""


def meter(event_time, source, *zones):
    aggregates = [{"name": f"a{at}", "key": [], "window": "1 month", "zone": zone} for at, zone in enumerate(zones)]
    source = {"topics": ["in"], "event_time": {"field": "at", **event_time}, **source}
    return config.parse({"name": "t", "source": source, "aggregate": aggregates}, "t.toml")


def first_of_march(zone):
    return int(datetime(2022, 3, 1, tzinfo=ZoneInfo(zone)).timestamp() * 1000)


def stored(content):
    return pipeline_of(json.loads(json.dumps(content)), {}, None, "a run")


@few_cases(4)
@pytest.mark.parametrize("zone", [NEW_YORK, TOKYO, "UTC"])
@pytest.mark.parametrize("kind", DATES)
def test_a_date_begins_in_the_zone_of_the_windows_also_in_a_stored_run(kind, zone):
    event_time, source, value = DATES[kind]
    pipeline = meter(event_time, source, zone, zone)
    assert read(pipeline, [value] * 3, times=True) == [first_of_march(zone)] * 3
    assert stored(config_of(pipeline)).spec() == pipeline.spec()
    assert read(meter(event_time | {"zone": "UTC"}, source, zone), [value], times=True) == [first_of_march("UTC")]


@pytest.mark.parametrize("kind", DATES)
def test_with_windows_in_several_zones_the_file_must_say(kind):
    event_time, source, value = DATES[kind]
    if event_time.get("unit") == "d" or "format" in event_time:
        with pytest.raises(SurecountError, match=f"is a date, and the windows are in several zones: {TOKYO}, UTC"):
            meter(event_time, source, TOKYO, "UTC")
    else:
        (reason,) = read(meter(event_time, source, TOKYO, "UTC"), [value], times=True)
        assert reason in ("mistyped_field", "event_time_out_of_range")
    decided = meter(event_time | {"zone": TOKYO}, source, TOKYO, "UTC")
    assert read(decided, [value], times=True) == [first_of_march(TOKYO)]


def test_no_zone_changes_a_date_that_is_also_an_id():
    pipeline = meter({}, AVRO_DATE | {"event_id": {"field": "at", "type": "int"}}, TOKYO)
    assert read(pipeline, [avro_number(DAYS)], times=True) == ["mistyped_field"]


def test_other_times_stay_as_they_are():
    midnight = first_of_march("UTC")
    instants = meter({}, avro({"type": "long", "logicalType": "timestamp-millis"}), TOKYO)
    assert read(instants, [avro_number(midnight)], times=True) == [midnight]
    texts = [b'{"at":"2022-03-01T00:00Z"}', b'{"at":"2022-03-01T00:00"}']
    assert read(meter({"unit": "iso8601"}, {}, TOKYO), texts, times=True) == [midnight, "event_time_out_of_range"]


@pytest.mark.parametrize("kind", ["days", "Avro", "Protobuf"])
def test_a_run_of_an_earlier_release_has_read_dates_as_utc(kind):
    event_time, source, value = DATES[kind]
    now = meter(event_time, source, NEW_YORK)
    content = config_of(now)
    del content["source"]["event_time"]["zone"]
    was = stored(content)
    assert read(was, [value], times=True) == [first_of_march("UTC")]
    assert [*changed_defaults(was, now)] == [f"the zone of dates in source.event_time: UTC → {NEW_YORK}"]
    assert Rules.of(was).parts != Rules.of(now).parts
