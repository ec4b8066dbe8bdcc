"""The output of the deduplication function, called as Flink's Python worker calls it."""

from __future__ import annotations

from collections import Counter
from types import SimpleNamespace
from typing import Any

import pytest

from surecount import __version__
from surecount.engine.decoding.arrivals import Arrived
from surecount.model.headers import RELAYED_HEADER
from surecount.udfs.deduplicate import Deduplicate
from surecount.udfs.rows import CLEAN, DUPLICATE, TOO_OLD
from tests.support.blocks import read_copies, read_rejects
from tests.support.clean_rows import accepted, arrived, arrived_again
from tests.support.record_batches import Sent

HORIZON = 10_000
START = -(1 << 63)
"""Flink's value before the first watermark."""


class Value:
    """Keyed state of one value. Like Flink, it returns bytes as a bytearray."""

    def __init__(self) -> None:
        self._data: bytes | None = None

    def value(self) -> bytearray | None:
        return None if self._data is None else bytearray(self._data)

    def update(self, data: bytes) -> None:
        self._data = data


class Metrics:
    """Sums the numbers that counters and meters get, by the names of their groups."""

    def __init__(self, counts: Counter[str], name: str = "") -> None:
        self._counts, self._name = counts, name

    def add_group(self, *names: str) -> Metrics:
        return Metrics(self._counts, ".".join([self._name, *names]).strip("."))

    def counter(self, name: str) -> Any:
        return SimpleNamespace(inc=lambda number: self._counts.update({f"{self._name}.{name}": number}))

    def meter(self, name: str, _span: int) -> Any:
        return SimpleNamespace(mark_event=lambda number: self._counts.update({f"{self._name}.{name}": number}))

    def gauge(self, name: str, of: Any) -> None:
        """Gauges are ignored."""


def opened(
    *,
    list_duplicates: bool = True,
    counts: Counter[str] | None = None,
    horizon: int = HORIZON,
    manifest: Value | None = None,
) -> Deduplicate:
    function = Deduplicate("shop.ingest", horizon, list_duplicates=list_duplicates)
    metrics = None if counts is None else Metrics(counts)
    segments: dict[str, bytes] = {}
    state = SimpleNamespace(get=segments.get, put=segments.__setitem__, remove=segments.pop)
    context = SimpleNamespace(
        get_metrics_group=lambda: metrics, get_state=lambda _: manifest or Value(),
        get_map_state=lambda _: state, get_job_parameter=lambda *_: "0",
    )  # fmt: skip
    function.open(context)
    return function


def process(function: Deduplicate, incoming: Arrived, watermark: int = START) -> list[tuple[int, bytes]]:
    """The rows that the function returns for records with the event times 1,000, 1,001, ..."""
    timers = SimpleNamespace(current_watermark=lambda: watermark)
    context = SimpleNamespace(get_current_key=lambda: 0, timer_service=lambda: timers)
    rows = function.process_element(bytearray(accepted(incoming)[0].encode()), context)
    return [(row[0], row[1]) for row in rows]


def values(rows: list[tuple[int, bytes]], kind: int) -> list[bytes | None]:
    if kind == TOO_OLD:
        return [one.value for number, block in rows if number == kind for one in read_rejects(block)]
    return [value for number, block in rows if number == kind for _, _, value, _ in read_copies(block)]


def test_each_record_is_clean_once() -> None:
    function = opened()
    sent = [Sent(b"%d" % offset, offset=offset) for offset in (1, 2, 1, 3)]
    rows = process(function, arrived("one", *sent))
    assert (values(rows, CLEAN), values(rows, DUPLICATE)) == ([b"1", b"2", b"3"], [b"1"])
    rows = process(function, arrived("one", *sent[:2], Sent(b"4", offset=4)))
    assert (values(rows, CLEAN), values(rows, DUPLICATE)) == ([b"4"], [b"1", b"2"])
    assert all(type(block) is bytes for _, block in rows)


def test_clean_records_have_headers_with_their_origin_and_the_watermark() -> None:
    copy = (("own", None), (RELAYED_HEADER, b"1 7 0 shop.old"))
    function = opened()
    [(_, first)] = process(function, arrived("one", Sent(b"a", b"k", (("own", b"1"),) * 2, 31_536_000_000, 5)), 999)
    [(_, second)] = process(function, arrived("west.copies", Sent(headers=copy)))
    version = (b"surecount.version", __version__.encode())
    assert read_copies(first) == [
        (
            31_536_000_000,
            b"k",
            b"a",
            [
                *[(b"own", b"1")] * 2,
                *((b"surecount.pathway", b"east"), (b"surecount.topic", b"one"), version),
                (b"surecount.watermark", b"999"),
                *((b"surecount.partition", b"3"), (b"surecount.offset", b"5")),
            ],
        )
    ]
    assert read_copies(second) == [
        (
            0,
            None,
            b"",
            [
                (b"own", None),
                *((b"surecount.pathway", b"west"), (b"surecount.topic", b"shop.old"), version),
                *((b"surecount.partition", b"1"), (b"surecount.offset", b"7")),
            ],
        )
    ]


def test_records_beyond_the_horizon_are_rejected_unless_they_are_replayed() -> None:
    function = opened()
    sent = [Sent(b"%d" % offset, b"key", (("own", b"1"), ("own", None)), 5, offset) for offset in range(3)]
    rows = process(function, arrived("one", *sent), 1_001 + HORIZON)
    assert (values(rows, CLEAN), values(rows, TOO_OLD)) == ([b"1", b"2"], [b"0"])
    [one] = read_rejects(rows[1][1])
    assert (one.record_batch, one.key, one.producer_headers) == (-1, b"key", [("own", b"1"), ("own", None)])
    assert one.added_headers == {
        "pathway": "east", "topic": "one", "partition": "3", "offset": "0", "reason": "beyond_horizon",
        "timestamp": "5", "detail": f"event time 1000, watermark {1_001 + HORIZON}", "job": "shop.ingest",
        "version": __version__,
    }  # fmt: skip
    rows = process(function, arrived_again(*sent), 1_001 + HORIZON)
    assert (values(rows, CLEAN), values(rows, TOO_OLD)) == ([b"0", b"1", b"2"], [])


@pytest.mark.parametrize("watermark", [START, 50_000])
def test_a_longer_horizon_does_not_bring_forgotten_ids_back_and_the_reject_says_so(watermark: int) -> None:
    manifest, old = Value(), arrived("one", Sent(b"old"))
    short = opened(manifest=manifest)
    process(short, old)
    process(short, old, 50_000)
    [(kind, block)] = process(opened(horizon=100 * HORIZON, manifest=manifest), old, watermark)
    assert kind == TOO_OLD
    assert read_rejects(block)[0].added_headers["detail"] == "event time 1000, ingest has forgotten the ids before 1250"


def test_a_duplicate_with_another_value_is_counted_and_marked() -> None:
    counts: Counter[str] = Counter()
    function = opened(counts=counts)
    rows = process(function, arrived("one", Sent(b"5", offset=1), Sent(b"6", offset=1), Sent(b"7", offset=2)))
    rows += process(function, arrived("one", Sent(b"5", b"other key", offset=1), Sent(b"8", offset=2)))
    assert values(rows, CLEAN) == [b"5", b"7"]
    duplicates = [copy for kind, block in rows if kind == DUPLICATE for copy in read_copies(block)]
    marks = {value: dict(headers).get(b"surecount.differs") for _, _, value, headers in duplicates}
    assert marks == {b"6": b"true", b"5": None, b"8": b"true"}
    assert (counts["pathway.east.duplicates"], counts["pathway.east.differing"]) == (3, 2)
    assert (counts["surecount_flows.recent.duplicates"], counts["surecount_flows.recent.differing"]) == (3, 2)


def test_blocks_of_rejects_have_a_maximum_size() -> None:
    rows = process(opened(), arrived("one", *[Sent(offset=offset) for offset in range(4_001)]), 1 << 50)
    assert [(kind, len(read_rejects(block))) for kind, block in rows] == [(TOO_OLD, n) for n in (2_000, 2_000, 1)]


@pytest.mark.parametrize("list_duplicates", [True, False])
def test_duplicates_and_rejects_are_counted_in_metrics(list_duplicates: bool) -> None:
    counts: Counter[str] = Counter()
    function = opened(list_duplicates=list_duplicates, counts=counts)
    sent = [Sent(offset=offset) for offset in (1, 1, 2)]
    copies = [Sent(headers=((RELAYED_HEADER, b"1 7 0 one"),))] * 3
    rows = [
        row
        for incoming in (arrived("one", *sent), arrived("west.copies", *copies))
        for row in process(function, incoming)
    ]
    rows += process(function, arrived("one", Sent(offset=9)), 1 << 50)
    assert [kind for kind, _ in rows] == ([CLEAN, DUPLICATE] * 2 if list_duplicates else [CLEAN] * 2) + [TOO_OLD]
    assert {name: number for name, number in counts.items() if name.startswith("pathway")} == {
        "pathway.east.duplicates": 1,
        "pathway.west.duplicates": 2,
    }
    flow = {name: number for name, number in counts.items() if not name.startswith("pathway")}
    assert flow == {
        f"surecount_flows.{span}.{name}": number
        for span in ("recent", "long")
        for name, number in (("duplicates", 3), ("reason.beyond_horizon.rejected", 1))
    }


def test_duplicates_are_found_without_metrics() -> None:
    assert [kind for kind, _ in process(opened(), arrived("one", Sent(), Sent()))] == [CLEAN, DUPLICATE]
