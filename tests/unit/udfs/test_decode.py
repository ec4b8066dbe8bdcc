"""The output of the decoding function for each batch, called as Flink's Python worker calls it."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from surecount import __version__
from surecount.engine.decoding.event_times import EventTimes, OfRecords
from surecount.model.headers import RELAYED_HEADER
from surecount.model.spec import Aggregate, EventTime, Field, SourceTopic, Spec
from surecount.udfs.decode import DecodeAndCombine, DecodeAndIdentify
from tests.support.record_batches import Sent, batch, opened, process
from tests.support.window_logs import pages_in

SPEC = Spec(
    (Aggregate("a", (Field("k", "int"),), (), 10),),
    EventTime("ts", "ms"),
    max_ahead_ms=1 << 40,
    max_value_bytes=1 << 20,
    buckets=5,
)


SOURCE_TOPICS = (SourceTopic("", "in"),)
NONE = -(1 << 63)


def combining(
    spec: Spec = SPEC, source_topics: tuple[SourceTopic, ...] = SOURCE_TOPICS, times: EventTimes | None = None
) -> Any:
    return opened(DecodeAndCombine("shop.aggregate", spec, source_topics, times or OfRecords()))


def of_values(*values: bytes | None, **more: Any) -> bytes:
    """Encode values as a batch with three records in each record batch."""
    sent = [Sent(value, offset=row, **more) for row, value in enumerate(values)]
    return batch([sent[at : at + 3] for at in range(0, len(sent), 3)], partition=0)


def test_every_record_of_a_batch_is_in_a_piece_or_rejected() -> None:
    values = [json.dumps({"k": k, "ts": k}).encode() if k % 7 else b"broken" for k in range(50)]
    processed = process(combining(), of_values(*values))
    assert {*processed.pieces} <= set(range(SPEC.buckets))
    assert sum(len(page) for data in processed.pieces.values() for page in pages_in(data, SPEC)) == 42
    assert [(one.key, one.value) for one in processed.rejected] == [(None, b"broken")] * 8
    assert processed.rejected[1].added_headers == {
        "topic": "in", "partition": "0", "offset": "7", "reason": "not_json", "timestamp": "0",
        "detail": processed.rejected[1].added_headers["detail"], "job": "shop.aggregate", "version": __version__,
    }  # fmt: skip


def test_a_reject_with_a_projected_value_has_the_position_of_the_whole_value() -> None:
    good = Sent(b'{"k":1,"ts":1}', whole=b'{"k":1,"ts":1,"x":"more"}')
    record_batches = [[good, Sent(None), good], [good, Sent(b"{}", whole=b'{"x":"more"}'), Sent(b"broken"), Sent(None)]]
    found = process(combining(), batch(record_batches)).rejected
    assert [(one.record_batch, one.start, one.size, one.value) for one in found] == [
        (-1, 0, 0, None),
        (1, 25, 12, None),
        (-1, 0, 0, b"broken"),
        (-1, 0, 0, None),
    ]


def test_the_size_limit_applies_to_values_before_projection() -> None:
    sent = [Sent(b'{"k":1,"ts":1}', whole=b'{"k":1,"ts":1,"x":%d}' % x) for x in (1, 10)]
    processed = process(combining(replace(SPEC, max_value_bytes=20)), batch([[*sent, Sent(b"", whole=b"x" * 21)]]))
    assert [one.added_headers["reason"] for one in processed.rejected] == ["value_too_large"] * 2
    assert [(one.record_batch, one.start, one.size) for one in processed.rejected] == [(0, 20, 21), (0, 41, 21)]


def test_a_reject_keeps_all_headers_unchanged() -> None:
    given = (("b", b""), ("a", b"\xff"), ("none", None), ("a", b"again"), ("", b"empty"))
    [one] = process(combining(), of_values(b"broken", headers=given)).rejected
    assert one.headers[: len(given)] == [*given] == one.producer_headers


def test_a_reject_does_not_keep_the_header_of_the_relay() -> None:
    relayed = ((RELAYED_HEADER, b"1 7 0 shop.old"),)
    function = opened(DecodeAndIdentify("shop.ingest", SPEC, (SourceTopic("west", None, "west.copies"),), OfRecords()))
    processed = process(
        function, batch([[Sent(b"broken", headers=relayed), Sent(b"broken", headers=(("own", b"1"), *relayed))]])
    )
    assert [one.producer_headers for one in processed.rejected] == [[], [("own", b"1")]]
    for one in processed.rejected:
        found = one.added_headers
        origin = (found["pathway"], found["topic"], found["partition"], found["offset"])
        assert origin == ("west", "shop.old", "1", "7")


def test_ingest_does_not_touch_buckets_without_records() -> None:
    function = opened(DecodeAndIdentify("shop.ingest", SPEC, SOURCE_TOPICS, OfRecords()))
    assert process(function, of_values(b"broken")).pieces == {}


def test_a_batch_without_records_reports_its_partitions() -> None:
    function = combining()
    assert process(function, batch([[], []], partition=4)).times == {(0, 4): (NONE, NONE)}
    assert process(function, batch([])).times == {}


def test_a_batch_of_another_layout_is_refused() -> None:
    data = bytearray(of_values(b"{}"))
    data[4] = 9
    with pytest.raises(ValueError, match="use the job and the jar of the same surecount version"):
        process(combining(), bytes(data))
    with pytest.raises(ValueError, match="begins with b'SCBA'"):
        process(combining(), b'{"k":1,"ts":1769860799123}')
