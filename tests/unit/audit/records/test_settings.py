"""Under the settings of docs/contracts/fields.md, the job and both readers of the audit agree on each record."""

from __future__ import annotations

import json
import random
from itertools import compress

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.records.rules import FILTERED, Envelope, Row
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.envelopes import Envelopes
from surecount.model.config import parse
from tests.support.examples import few_cases
from tests.support.verdicts import Truth

NOW = 1_790_000_000_000
ODD = [
    *("null", "true", '"TRUE"', '""', '"40"', "40.0", "4e1", "-0", "1.005", "1.015", '"-2.675"', "1e40", "1e-400", "7"),
    *("9223372036854775808", "0.1000000000000000055", '"x"', '"test"', "[]", "[1]", '[{"p":2}]', "{}", '1,"n":1'),
    *('"+007"', '"1."', '"-.5e3"', '" 1"', '"1e999"', "1e999", '"NaN"', "-0.0", "0.125", "9" * 39, '"\u0663"'),
]
ODD_PARTS = [None, b"", b"\xff", b"7", b"-0", b"4e1", b"1.5", b"x", b"no", b"9223372036854775808", "é".encode()]
TIMES = {
    "s": ({"unit": "s"}, ["1790000000", "1789999999.9999", '"1790000000"', "1790000000000", "-0.5"]),
    "us": ({"unit": "us"}, ["1790000000000999", "1789999999999999.9", '"1.79e15"', "1790000000", "-1"]),
    "iso8601": (
        {"unit": "iso8601", "zone": "America/New_York"},
        [
            '"2026-09-21 10:13:20.5"',
            '"2025-11-02T01:30"',
            '"2026-03-08 02:30:00"',
            '"2026-09-21"',
            '"2026-02-30"',
            '"2026-09-21T16:13:20+0530"',
            '"2026-09-21T16:13:20+05"',
            '"2026-09-21t14:13:20,25 UTC"',
        ],
    ),
    "format": (
        {"format": "%d/%b/%Y:%H:%M:%S %z"},
        ['"21/Sep/2026:14:13:20 +0000"', '"1/SEP/2026:4:3:2  -07:00"', '"31/Sep/2026:14:13:20 Z"'],
    ),
    "words": (
        {"format": "%a %B %d %y %I:%M:%S.%f %p", "zone": "Europe/Berlin"},
        ['"Mon September 21 26 12:13:20.123456 am"', '"sun MARCH 29 26 2:30:0.5 AM"', '"Thu January 1 70 1:0:0.0 PM"'],
    ),
    "digits": ({"format": "%Y%j%H%M", "zone": "UTC"}, ['"20262641413"', '"20243660000"', '"20253660000"']),
}
GOOD = {"env": '"prod"', "kind": '"a1"', "ok": "true", "who": '"ada"', "n": "3", "w": "0.5", "items": '[{"p":1.255}]'}
IN_ENVELOPE = [{"kafka": "key", "optional": True}, {"header": "tenant", "type": "int"}, {"kafka": "partition"}]


def truth_of(time, *, lenient=False, rounding="half-even"):
    price = {"path": ["items", 0, "p"], "type": "decimal", "scale": 2, "round": rounding, "optional": True}
    first = {"key": [{"field": "ok", "type": "bool"}, {"field": "who", "optional": True}, *IN_ENVELOPE], "sum": [price]}
    second = {"key": [], "sum": ["n", {"field": "w", "type": "float", "optional": True}]}
    where = [{"field": "env", "not_one_of": ["test"]}, {"header": "use", "not_one_of": ["no"]}]
    source = {"topics": ["in"], "event_time": {"field": "t", **time}, "lenient": lenient, "where": where}
    checks = [{"field": "w", "type": "float", "max": 30, "required": False}, {"kafka": "topic", "equals": "in"}]
    content = {
        "name": "shop",
        "source": {**source, "check": checks},
        "aggregate": [
            {"name": "a", "window": "1 min", "where": [{"field": "kind", "prefix": "a"}], **first},
            {"name": "b", "window": "1 min", "where": [{"field": "n", "min": 1}], **second},
        ],
    }
    pipeline = parse(content, "test")
    return Truth(pipeline, spec=pipeline.spec())


def some_value(draw, times):
    time = draw.choice([times[0], draw.choice(times)])
    if time.startswith('"') and draw.random() < 0.4:
        at = draw.randrange(1, len(time) - 1)
        time = time[:at] + draw.choice(["", *"01369 :-+.Zz"]) + time[at + draw.randint(0, 1) :]
    texts = {key: draw.choice(ODD) if draw.random() < 0.1 else text for key, text in {**GOOD, "t": time}.items()}
    text = "{" + ",".join(f'"{key}":{text}' for key, text in texts.items() if draw.random() < 0.96) + "}"
    return draw.choices([text, "\ufeff" + text, text[:-1]], [30, 1, 1])[0].encode()


def some_envelope(draw):
    def part(usual):
        return draw.choice(ODD_PARTS) if draw.random() < 0.15 else usual

    headers = {name: part(usual) for name, usual in [("tenant", b"12"), ("use", b"yes")] if draw.random() < 0.95}
    return Envelope(part(b"k"), headers, "in" if draw.random() < 0.97 else "other", draw.randrange(3))


def verdicts_of_job(truth, values, envelopes):
    """The job's verdicts in the form of the audit's."""
    given = Envelopes(
        pa.array([one.key for one in envelopes], pa.binary()),
        pa.array([[*one.headers.items()] for one in envelopes], pa.map_(pa.string(), pa.binary())),
        ["in", "other"],
        np.array([int(one.topic != "in") for one in envelopes]),
        np.array([one.partition for one in envelopes]),
    )
    batch = Batch(pa.array(values, pa.binary()), np.full(len(values), NOW), envelopes=given)
    columns, rejected = Decoder(truth.spec)(batch)
    found = {one.row: one.reason for one in rejected} | dict.fromkeys(columns.filtered_rows.tolist(), FILTERED)
    kept = zip(*(columns.fields[field.column].to_pylist() for field in truth.fields), strict=True)
    wanted = zip(*(columns.wanted[one.name].tolist() for one in truth.spec.aggregates), strict=True)
    for row, time, of_row, wants in zip(columns.rows.tolist(), columns.time_ms.tolist(), kept, wanted, strict=True):
        # The job may have values of fields that no aggregate needs of this record.
        needed = {field for one in compress(truth.spec.aggregates, wants) for field in (*one.key, *one.sums)}
        used = (value if field in needed else None for field, value in zip(truth.fields, of_row, strict=True))
        found[row] = Row(time, tuple(used), wants)
    return [found[row] for row in range(len(values))]


@few_cases(1)
@pytest.mark.parametrize(("lenient", "rounding"), [(False, "half-even"), (True, "half-up")])
@pytest.mark.parametrize("name", TIMES)
def test_job_and_readers_agree(name, lenient, rounding):
    setting, times = TIMES[name]
    truth, draw = truth_of(setting, lenient=lenient, rounding=rounding), random.Random(name)
    values = [None, *(some_value(draw, times) for _ in range(400))]
    envelopes = [some_envelope(draw) for _ in values]
    verdicts = truth.judge_all(values, [NOW] * len(values), envelopes)
    of_job = verdicts_of_job(truth, values, envelopes)
    for value, envelope, fast, job in zip(values, envelopes, verdicts, of_job, strict=True):
        assert job == fast == truth.judge_strictly(value, NOW, envelope), (value, envelope)
    assert {FILTERED, "mistyped_field", "invalid_utf8", "not_allowed"} <= set(verdicts)
    assert len({one.wanted for one in verdicts if isinstance(one, Row) and one is not FILTERED}) == 3


def test_fields_come_from_the_envelope_and_decimals_are_rounded():
    truth = truth_of({})
    value = json.dumps({"t": NOW, "kind": "a", "ok": False, "items": [{"p": 1.245}]}).encode()
    row = truth.judge(value, NOW, Envelope(b"k", {"tenant": b"12"}, "in", 3))
    assert row == (NOW, (False, None, "k", 12, 3, 124, None, None), (True, False))
    assert truth.judge(value, NOW, Envelope(b"k")) == "missing_field"


def test_a_key_that_is_not_utf8_matters_only_when_it_is_read():
    truth, envelope = truth_of({}), Envelope(b"\xff", {"tenant": b"12"}, "in")
    assert truth.judge(b'{"t":%d,"kind":"a","ok":true}' % NOW, NOW, envelope) == "invalid_utf8"
    assert truth.judge(b'{"t":%d,"kind":"a"}' % NOW, NOW, envelope) == "missing_field"
    assert truth.judge(b"{", NOW, envelope) == "not_json"
    assert truth.judge(b"{}", NOW, envelope) is FILTERED
