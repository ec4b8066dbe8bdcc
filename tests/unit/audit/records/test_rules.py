"""Each rule of docs/contracts/records.md in the audit."""

from __future__ import annotations

import json

import pytest

from surecount.audit.records.rules import Row
from tests.support.audited_records import NOW, TRUTH, pipeline, text
from tests.support.verdicts import Truth

YEAR = 365 * 86_400_000


def deep(levels: int) -> str:
    return "[" * levels + "]" * levels


REJECTED: list[tuple[str, bytes | None]] = [
    ("tombstone", None),
    ("value_too_large", text(free=json.dumps("x" * 4096))),
    ("value_too_large", b" " * 5000),
    ("empty", b""),
    ("empty", b" \t\r\n"),
    ("invalid_utf8", b'{"ts":"\xff"}'),
    ("invalid_utf8", b"\xed\xa0\x80"),
    ("not_json", b"{"),
    ("not_json", b"\x00"),
    ("not_json", b"\xef\xbb\xbf" + text()),
    ("not_json", text() + b"{}"),
    ("not_json", text(free='"\\ud800"')),
    ("nesting_too_deep", ("[" * 1500).encode()),
    ("nesting_too_deep", text(free=deep(200))),
    ("nesting_too_deep", deep(201).encode()),
    ("not_an_object", deep(200).encode()),
    ("not_an_object", b'"text"'),
    ("not_an_object", b"null"),
    ("duplicate_field", text(amount='3,"amount":3')),
    ("duplicate_field", text(amount='3,"\\u0061mount":3')),
    ("duplicate_field", text(who='{"name":"ada"},"who":{"name":"ada"}')),
    ("duplicate_field", text(who='{"name":"ada","name":"ada"}')),
    ("duplicate_field", text(ts="", amount='3,"amount":3')),
    ("missing_field", text(ts="")),
    ("missing_field", text(who="")),
    ("missing_field", text(who="{}")),
    ("missing_field", b"{}"),
    ("null_field", text(shard="null")),
    ("null_field", text(who='{"name":null}')),
    ("mistyped_field", text(ts='"1"')),
    ("mistyped_field", text(ts=f"{NOW}.0")),
    ("mistyped_field", text(who='{"name":1}')),
    ("mistyped_field", text(who='"ada"')),
    ("mistyped_field", text(amount="1.0")),
    ("mistyped_field", text(amount="1e2")),
    ("mistyped_field", text(amount="true")),
    ("mistyped_field", text(amount="[]")),
    ("mistyped_field", text(tax='"1,5"')),
    ("mistyped_field", text(tax='" 1"')),
    ("mistyped_field", text(tax='"NaN"')),
    ("mistyped_field", text(weight='"1"')),
    ("not_finite", text(weight="NaN")),
    ("not_finite", text(free="[-Infinity]")),
    ("not_finite", text(weight="1e400")),
    ("not_finite", text(weight="1" + "0" * 400)),
    ("integer_too_large", text(amount="1" + "0" * 38)),
    ("integer_too_large", text(amount="-1" + "0" * 38)),
    ("integer_too_large", text(ts="1" + "0" * 38)),
    ("integer_too_large", text(shard=str(1 << 63))),
    ("integer_too_large", text(shard=str(-(1 << 63) - 1))),
    ("too_many_decimals", text(tax="1.255")),
    ("too_many_decimals", text(tax='"0.001"')),
    ("too_many_decimals", text(tax="1e37")),
    ("too_many_decimals", text(tax="0.1000000000000000055511151231257827")),
    ("event_time_negative", text(ts="-1")),
    ("event_time_unit", text(ts=str(NOW // 1000))),
    ("event_time_unit", text(ts=str(NOW * 1000))),
    ("event_time_unit", text(ts=str(NOW * 1_000_000))),
    ("event_time_out_of_range", text(ts=str(253_402_300_800_000))),
    ("event_time_ahead", text(ts=str(NOW + 60_001))),
    # The first wrong field determines the reason.
    ("missing_field", text(ts="", amount="null")),
    ("null_field", text(ts="null", amount="1.5")),
    ("mistyped_field", text(ts="-1", amount="1.5")),
]


@pytest.mark.parametrize(("reason", "value"), REJECTED, ids=[f"{r}-{i}" for i, (r, _) in enumerate(REJECTED)])
def test_a_bad_record_is_rejected_for_its_reason(reason: str, value: bytes | None) -> None:
    assert TRUTH.judge(value, NOW) == reason
    # The good records around it are still accepted.
    good = text()
    verdicts = TRUTH.judge_all([good, value, good, good], [NOW] * 4)
    assert [type(verdict) for verdict in verdicts] == [Row, str, Row, Row]


ACCEPTED: list[tuple[str, bytes, int, object]] = [
    ("ts", text(), 0, NOW),
    ("who.name", text(), 1, "ada"),
    ("who.name", text(who='{"name":"\\u0061d\\/a"}'), 1, "ad/a"),
    ("shard", text(shard="-9223372036854775808"), 2, -(1 << 63)),
    ("amount", text(amount="-0"), 3, 0),
    ("amount", text(amount="9" * 38), 3, 10**38 - 1),
    ("amount", text(amount="-" + "9" * 38), 3, 1 - 10**38),
    ("tax", text(), 4, 125),
    ("tax", text(tax="1.2500"), 4, 125),
    ("tax", text(tax='"1.25"'), 4, 125),
    ("tax", text(tax='"+.5e1"'), 4, 500),
    ("tax", text(tax="123456789012345678901234567890.12"), 4, 12345678901234567890123456789012),
    ("tax", text(tax="125e-2"), 4, 125),
    ("tax", text(tax="1.25", free='"\\"tax\\":9"'), 4, 125),
    ("tax", text(tax="7"), 4, 700),
    ("weight", text(), 5, 0.5),
    ("weight", text(weight="3"), 5, 3.0),
    ("weight", text(weight="1e-400"), 5, 0),
    ("weight", text(weight="1" + "0" * 300), 5, 1e300),
    ("free", text(free=deep(199)), 0, NOW),
    ("free", text(free=f'{{"amount":1,"ts":{deep(9)}}}'), 0, NOW),
    ("free", text(free='1,"free":2'), 0, NOW),
    ("free", text(free="1e400"), 0, NOW),
    ("ts", text(ts=str(NOW + 60_000)), 0, NOW + 60_000),
    ("ts", text(ts=str(NOW - 11 * YEAR)), 0, NOW - 11 * YEAR),
    ("ts", text(ts="0"), 0, 0),
]


@pytest.mark.parametrize(("field", "value", "index", "expected"), ACCEPTED, ids=range(len(ACCEPTED)))
def test_an_unusual_record_is_accepted_with_its_value(field: str, value: bytes, index: int, expected: object) -> None:
    row = TRUTH.judge(value, NOW)
    assert isinstance(row, tuple), (field, row)
    assert (row.time, *row.values)[index] == expected
    assert row == TRUTH.judge_strictly(value, NOW)


@pytest.mark.parametrize(
    ("unit", "written", "verdict"),
    [
        ("s", NOW // 1000, NOW),
        ("us", NOW * 1000 + 999, NOW),
        ("ns", NOW * 1_000_000 + 999_999, NOW),
        ("us", -1, "event_time_negative"),
        ("s", NOW, "event_time_unit"),
        ("ns", NOW * 1000, "event_time_unit"),
        ("rfc3339", "2026-09-21T14:13:20Z", NOW),
        ("rfc3339", "2026-09-21T16:13:20.0009+02:00", NOW),
        ("rfc3339", "2026-09-21", "event_time_out_of_range"),
        ("rfc3339", "9999-12-31T23:59:59-00:01", "event_time_out_of_range"),
        ("rfc3339", "1969-12-31T23:59:59.9999Z", "event_time_negative"),
        ("rfc3339", "2026-09-21T14:15:20Z", "event_time_ahead"),
        ("rfc3339", NOW, "mistyped_field"),
    ],
)
def test_event_times_are_read_in_their_unit(unit: str, written: object, verdict: object) -> None:
    truth = Truth(pipeline(event_time={"field": "ts", "unit": unit}))
    value = text(ts=json.dumps(written))
    judged = truth.judge(value, NOW)
    assert (judged[0] if isinstance(judged, tuple) else judged) == verdict
    assert judged == truth.judge_strictly(value, NOW)


def test_the_kafka_timestamp_can_be_the_event_time() -> None:
    truth = Truth(pipeline(event_time="kafka"))
    judged = truth.judge(text(ts='"whatever"'), NOW)
    assert isinstance(judged, tuple) and judged[0] == NOW
    for no_time in (-1, 0, NOW // 1000, NOW * 1000, (1 << 63) - 1):
        assert truth.judge(text(), no_time) == truth.judge_strictly(text(), no_time) == "kafka_timestamp"
