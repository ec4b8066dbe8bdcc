"""Event times that batches report for watermarks."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.engine.decoding.event_times import NONE, EventTimes, OfRecords, of_ingest
from surecount.model.headers import RELAYED_HEADER, WATERMARK_HEADER
from surecount.model.spec import Aggregate, EventTime, Field, SourceTopic, Spec
from surecount.udfs.decode import DecodeAndCombine, DecodeAndIdentify, DecodeReplayed
from tests.support.record_batches import Sent, batch, opened, process

NOW = 1_769_904_000_000
AHEAD = 60_000
SPEC = Spec((Aggregate("a", (Field("k", "int"),), (), 10),), EventTime("ts", "ms"), AHEAD, 1 << 20, 5)


def combining(times: EventTimes) -> Any:
    return opened(DecodeAndCombine("shop.aggregate", SPEC, (SourceTopic("", "in"),), times))


def sent(at_ms: int, kafka_ms: int = NOW, **more: Any) -> Sent:
    return Sent(json.dumps({"k": 1, "ts": at_ms}).encode(), kafka_ms=kafka_ms, **more)


RECORD = st.builds(sent, st.integers(NOW - 500, NOW + 500), st.sampled_from([NOW, NOW + 100, -1, 0]))


@given(st.lists(st.lists(RECORD | st.just(Sent(b"broken")), max_size=4), max_size=4))
def test_a_batch_reports_the_largest_event_time_of_its_accepted_records(record_batches: list[list[Sent]]) -> None:
    good = [
        (json.loads(one.value or b"")["ts"], one.kafka_ms)
        for record_batch in record_batches
        for one in record_batch
        if one.key is None and one.value != b"broken"
    ]
    watermarks = [min(at, kafka) if kafka > 0 else at for at, kafka in good]
    times = (max(watermarks, default=NONE), max((at for at, _ in good), default=NONE))
    expected = {(0, 3): times} if record_batches else {}
    assert process(combining(OfRecords()), batch(record_batches)).times == expected


def test_a_batch_that_is_split_reports_the_same_event_time(monkeypatch: pytest.MonkeyPatch) -> None:
    record_batches = [[sent(NOW - 5), sent(NOW - 9)], [sent(NOW - 7), Sent(b"{}")]]
    function = combining(OfRecords())
    right = function._decoder._to_pieces
    monkeypatch.setattr(
        function._decoder,
        "_to_pieces",
        lambda columns, arrived: right(columns, arrived) if len(columns.rows) < 2 else 1 // 0,
    )
    assert process(function, batch(record_batches)).times == {(0, 3): (NOW - 5, NOW - 5)}


@pytest.mark.parametrize("time", [NOW + AHEAD, NOW])
def test_an_event_time_ahead_of_the_kafka_timestamp_is_clamped(time: int) -> None:
    assert process(combining(OfRecords()), batch([[sent(time)]])).times == {(0, 3): (NOW, time)}


@pytest.mark.parametrize(
    ("late_relays", "at_s", "event_ms", "watermark"),
    [
        (None, NOW // 1000, NOW - 90_000, NOW - 90_000),
        (5_000, NOW // 1000, NOW - 90_000, NOW - 60_000),  # raised by no more than 30 s
        (5_000, NOW // 1000, NOW - 20_000, NOW - 5_000),
        (5_000, NOW // 1000, NOW - 1_000, NOW - 1_000),
        (5_000, 0, NOW - 1_000, NOW - 1_000),
    ],
)
def test_a_late_relay_does_not_hold_back_the_watermark(
    late_relays: int | None, at_s: int, event_ms: int, watermark: int
) -> None:
    copy = sent(event_ms, headers=((RELAYED_HEADER, b"1 7 %d one" % at_s),))
    times = OfRecords(late_relays, 30_000)
    function = opened(DecodeAndIdentify("shop.ingest", SPEC, (SourceTopic("west", "one", "copies"),), times))
    assert process(function, batch([[copy]])).times == {(0, 3): (watermark, event_ms)}


def test_the_watermark_follows_that_of_ingest_in_clean_records() -> None:
    def clean(header_value: bytes | None) -> Sent:
        return sent(
            NOW,
            headers=(
                ("a", b"1"),
                *(((WATERMARK_HEADER, header_value),) if header_value is not None else ()),
                ("b", None),
            ),
        )

    last_counts = [[clean(b"7"), clean(b"9"), clean(b"8")], [clean(b"6")]]
    assert process(combining(of_ingest), batch(last_counts)).times == {(0, 3): (8, NOW)}
    for header_value in (None, b"", b"x", b"-5", b"9" * 30):
        assert process(combining(of_ingest), batch([[clean(header_value)]])).times == {(0, 3): (NONE, NOW)}


def test_replayed_records_do_not_move_the_watermark() -> None:
    function = opened(DecodeReplayed("shop.ingest", SPEC, "shop.replay"))
    assert process(function, batch([[sent(NOW)]])).times == {(0, 3): (NONE, NONE)}
