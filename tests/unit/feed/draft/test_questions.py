"""A guess that can move a number is safe, or it is a question with exit code 1 whose options decide it."""

import gzip
import io
import json
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal

import fastavro
import pytest

from surecount import testing
from surecount.errors import SurecountError
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import guess
from surecount.feed.draft.wishes import Wishes
from surecount.feed.send.reading import Reading
from tests.support.examples import few_cases

BERLIN, NEW_YORK = "Europe/Berlin", "America/New_York"


@pytest.fixture
def rows(tmp_path):
    """The results and corrections of a file's draft, which has months unless the wishes say otherwise."""

    def count(content, **wishes):
        if isinstance(content, list):
            content = "".join(f"{json.dumps(record)}\n" for record in content)
        (file := tmp_path / "export").write_bytes(content.encode() if isinstance(content, str) else content)
        read = sample.of_file(file, Reading())
        draft = guess(read, Wishes(**{"windows": ("1 month",), **wishes}), "in")
        (pipeline := tmp_path / "t.toml").write_text(text.pipeline_file("t", "b:1", read, draft))
        outcome = testing.run(pipeline, map(testing.Record, read.records))
        assert {reject.reason for reject in outcome.rejects} <= {"mistyped_field"}
        return [*outcome.results, *outcome.corrections]

    return count


@pytest.fixture
def asked(rows):
    def ask(content, **wishes):
        with pytest.raises(SurecountError) as refusal:
            rows(content, **wishes)
        assert refusal.value.exit_code == 1
        return str(refusal.value)

    return ask


def sums(rows, label):
    totals = Counter()
    for row in rows:
        totals[label(row)] += sum(Decimal(str(amount)) for amount in row["sum"].values())
    return totals


def by_start(rows):
    return sums(rows, lambda row: row["start"][:13])


def by_key(rows):
    return sums(rows, lambda row: next(iter(row["key"].values())))


@pytest.mark.parametrize(
    ("head", "cells", "wishes", "hour"),
    [
        ("Created date (UTC)", "", {}, 22),
        ("created_at_utc", "", {}, 22),
        ("TimeGMT", "", {}, 22),
        ("utctime", "", {}, 22),
        ("time,timezone", ",UTC", {}, 22),
        ("outcome_time", "", {}, 20),
        ("Time (CEST)", "", {}, 20),
        ("time,timezone", ",Europe/Berlin", {}, 20),
        ("time", "", {"time_zone": "UTC"}, 22),
        ("time", "", {"time_zone": "Asia/Tokyo"}, 13),
        ("Time (JST)", "", {"time_zone": "Asia/Tokyo"}, 13),
    ],
)
def test_the_zone_of_times_is_not_the_zone_of_windows(rows, head, cells, wishes, hour):
    counted = rows(f"{head},amount\n2022-03-31 22:30:00{cells},9\n", zone=BERLIN, windows=("1 h",), **wishes)
    assert by_start(counted) == {f"2022-03-31T{hour}": 9}


def test_a_day_in_utc_stays_that_day(rows):
    assert by_start(rows("Date (UTC),amount\n2022-03-01,9\n", zone=NEW_YORK)) == {"2022-03-01T05": 9}


@pytest.mark.parametrize("zone", [None, BERLIN])
@pytest.mark.parametrize(
    ("head", "cells"), [("Time (PST)", ""), ("Time (UTC-08:00)", ""), ("Time America/Denver", ""), ("time,tz", ",PDT")]
)
def test_another_zone_in_the_sample_is_a_question(asked, head, cells, zone):
    assert "--time-zone" in asked(f"{head},amount\n2022-03-31 22:30:00{cells},9\n", zone=zone)


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
@pytest.mark.parametrize("logical", [{"logicalType": "timestamp-millis"}, {}])
def test_connects_timestamp_in_a_row_of_debezium_is_a_local_time(rows, logical, pack):
    def record(name, **types):
        return {"type": "record", "name": name, "fields": [{"name": own, "type": of} for own, of in types.items()]}

    time = {"type": "long", "connect.name": "org.apache.kafka.connect.data.Timestamp", **logical}
    row = record("Value", cents="int", created_at=time)
    clock_ms = int(datetime(2022, 3, 1, 2, tzinfo=UTC).timestamp()) * 1_000
    inserts = [{"cents": 5, "created_at": clock_ms}, {"cents": 4, "created_at": clock_ms + 250}]
    changes, plain = io.BytesIO(), io.BytesIO()
    fastavro.writer(changes, record("Envelope", op="string", after=row), [{"op": "c", "after": new} for new in inserts])
    fastavro.writer(plain, row, inserts)
    assert by_start(rows(pack(changes.getvalue()), zone=NEW_YORK)) == {"2022-03-01T05": 9}
    assert by_start(rows(pack(changes.getvalue()), zone=NEW_YORK, time_zone="UTC")) == {"2022-02-01T05": 9}
    assert by_start(rows(pack(plain.getvalue()), zone=NEW_YORK)) == {"2022-02-01T05": 9}


@few_cases(1)
@pytest.mark.parametrize(
    "layout",
    ["2021-11-07 01:30:00 {}", "2021-11-07T01:30:00.5 {}", "Sun Nov 07 01:30:00 {} 2021", "7 Nov 2021 1:30 AM {}"],
)
def test_abbreviations_are_read_in_their_zone(rows, asked, layout):
    records = [{"at": layout.format(name), "kwh": kwh} for name, kwh in (("EDT", 7), ("EST", 300))]
    for wishes in ({"zone": NEW_YORK}, {"time_zone": NEW_YORK}):
        assert by_start(rows(records, windows=("1 h",), **wishes)) == {"2021-11-07T05": 7, "2021-11-07T06": 300}
    for zone in (None, BERLIN):
        assert "EDT" in asked(records, zone=zone)
    assert "--time-zone" in asked([{**record, "exported": "2021-12-01T00:00:00Z"} for record in records])


@pytest.mark.parametrize("time", ["2022-03-31 22:30:00 EDT-0400", "2022-03-31 22:30 GMT-4", "2022-03-31 22:30 EDT -04"])
def test_an_abbreviation_before_an_offset_needs_no_zone(rows, time):
    assert by_start(rows([{"at": time, "kwh": 9}], windows=("1 h",))) == {"2022-04-01T02": 9}


@pytest.mark.parametrize("time", ["31. März 2022", "Mar 31 22:30:00", "2022-03-31 22:30 Europe/Berlin", "2022-03"])
def test_times_that_cannot_be_read_do_not_count_as_today(asked, time):
    assert time in asked([{"date": time, "kwh": 9}])


@pytest.mark.parametrize("clock", ["10:30 PM", "22:30:00.2019"])
def test_a_time_of_day_beside_its_date_is_no_question(rows, clock):
    assert by_start(rows(f"Date,Time,kwh\n03/31/2022,{clock},9\n", windows=("1 h",))) == {"2022-03-31T22": 9}


def test_a_column_of_clock_times_may_have_the_abbreviation(rows, asked):
    content = "Date,Time,kwh\n03/31/2022,22:30:00 EDT,9\n"
    assert "--time-zone" in asked(content)
    assert by_start(rows(content, time_zone=NEW_YORK)) == {"2022-04-01T00": 9}


def two_times(first, second, later="2022-04-01T03:00:00Z"):
    return [{first: "2022-03-31T22:00:00Z", second: later, "cost": 9}]


@pytest.mark.parametrize("other", ["export_time", "ingestedAt", "usage_end_time", "BillingPeriodStart"])
def test_the_time_of_an_export_is_not_the_event_time(rows, other):
    assert by_start(rows(two_times("usage_start_time", other))) == {"2022-03-01T00": 9}


@pytest.mark.parametrize("names", [("ordered", "paid"), ("timestamp", "created_at"), ("end_time", "export_time")])
def test_two_times_are_a_question_if_they_differ_in_their_window(rows, asked, names):
    said = asked(two_times(*names))
    assert all(f"--time {name}" in said for name in names)
    assert by_start(rows(two_times(*names), time=names[1])) == {"2022-04-01T00": 9}
    assert by_start(rows(two_times(*names, later="2022-03-31T23:00:00Z"))) == {"2022-03-01T00": 9}


def test_the_day_of_a_time_is_no_second_time(rows):
    assert by_start(rows(two_times("time", "dt", "2022-03-31"), windows=("1 h",))) == {"2022-03-31T22": 9}


def test_the_first_records_do_not_show_that_two_times_agree():
    values = [json.dumps(record).encode() for record in two_times("ordered", "paid", "2022-03-31T23:00:00Z")]
    with pytest.raises(SurecountError, match="--time paid"):
        guess(sample.of_values("the topic", values, None), Wishes(windows=("1 month",)), "in")


def usage(name, *values):
    return [{"time": "2022-03-01T09:00:00Z", name: value, "tokens": 10 ** (2 - n)} for n, value in enumerate(values)]


@pytest.mark.parametrize("keys", [None, ("customer_id",)])
@pytest.mark.parametrize("values", [("1001", "1001.0", None), (1001, 1001.0, None), ("1001.0", "1001.00", None)])
def test_integers_with_a_point_are_one_key(rows, values, keys):
    assert by_key(rows(usage("customer_id", *values), keys=keys)) == {1001: 110, None: 1}


def test_a_number_for_a_customer_is_a_key(rows):
    assert by_key(rows(usage("customer", "1001", "1001.0", "7"))) == {1001: 110, 7: 1}


def test_integers_with_a_point_are_one_id(rows):
    first = usage("order_id", "7")[0]
    assert by_start(rows([first, {**first, "order_id": "7.0"}])).total() == 100


@pytest.mark.parametrize("option", ["keys", "event_id"])
@pytest.mark.parametrize(
    "values",
    [
        ("007", "7"),
        ("7", "7.0", "guest"),
        ("2.02603E+15", "2.02604E+15"),
        ("20260300000000016.0", "1"),
        ("2026030000000010", "2026030000000020"),
        ("Zo\xeb Ltd", "Zoe\u0308 Ltd"),
        ("Zo\xeb Ltd", "Zo\xeb\xa0Ltd"),
        ("Zo\xeb Ltd", "Zo\xeb Ltd "),
    ],
)
def test_rewritten_ids_and_keys_are_a_question(rows, asked, values, option):
    records, wishes = usage("ref", *values), {option: ("ref",)}
    assert "--accept rewritten_values" in asked(records, **wishes)
    counted = rows(records, accepted=("rewritten_values",), **wishes)
    assert sum(row["count"] for row in counted) == len(values)


@pytest.mark.parametrize("values", [("Zo\xeb Ltd", "Zoe Ltd"), ("12e34", "12e35"), ("1.1", "1.10")])
def test_other_keys_are_no_question(rows, values):
    assert by_key(rows(usage("ref", *values), keys=("ref",))) == dict(zip(values, (100, 10), strict=True))


@pytest.mark.parametrize(("name", "wishes"), [("event_id", {}), ("Transaction", {"event_id": ("Transaction",)})])
def test_an_id_whose_records_differ_is_a_question(rows, asked, name, wishes):
    records = usage(name, "a", "a", "b")
    assert "as with 'a'" in asked(records, **wishes)
    assert by_start(rows(records, accepted=("differing_copies",), **wishes)).total() == 101
    if not wishes:
        assert by_start(rows(records, accepted=("repeated_ids",))).total() == 111


def test_updates_of_a_row_are_no_differing_copies(rows):
    row = {"id": 1, "at": "2022-03-01T09:00:00Z"}
    records = [{"op": op, "after": {**row, "cents": cents}} for op, cents in (("c", 30), ("u", 35))]
    assert by_start(rows(records, event_id=("after.id",))).total() == 30


def test_a_field_of_two_shapes_is_a_question(rows, asked):
    records = [{"time": "2022-03-01T09:00:00Z", "cost": cost} for cost in (5, {"total": 70})]
    for sums_named in (None, ("cost", "cost.total")):
        assert "--sum cost or --sum cost.total" in asked(records, sums=sums_named)
    assert by_start(rows(records, sums=("cost.total",))).total() == 70
    assert "--key customer or --key customer.name" in asked(usage("customer", "ada", {"name": "ada"}))
