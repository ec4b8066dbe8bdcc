"""Ingest turns the markers of voids into ids that it keeps forever."""

from __future__ import annotations

import json
import random
from collections import Counter
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from surecount.engine.dedup.id_log import PagedIdLog
from surecount.model.headers import REPLAYED_HEADER, VOID_HEADER
from surecount.model.spec import Aggregate, EventTime, Field, Spec
from surecount.udfs.decode import DecodeReplayed
from surecount.udfs.rows import CLEAN, DUPLICATE, END, REJECTS
from tests.support.blocks import read_copies, read_rejects
from tests.support.examples import few_cases
from tests.support.record_batches import Sent, batch, opened
from tests.unit.engine.test_id_log import HORIZON, MemoryStore, admit
from tests.unit.udfs import test_deduplicate

NOW = 1_769_904_000_000
ID = (Field("shop", "string"), Field("n", "int"))
SPEC = Spec((Aggregate("a", (), (), 10),), EventTime("ts", "ms"), 60_000, 1 << 20, 1, event_id=ID)


def marker(*texts: str) -> Sent:
    return Sent(None, headers=((VOID_HEADER, json.dumps(texts).encode()),))


def event(n: int) -> Sent:
    return Sent(json.dumps({"shop": "ö", "n": n, "ts": NOW}).encode(), kafka_ms=NOW)


def decoded(function: Any, *record_batches: list[Sent]) -> list[tuple[int, bytes]]:
    rows = [(row[0], bytes(row[1])) for row in function.process_element(batch(record_batches), None)]
    assert [number for number, _ in rows].index(END) == len(rows) - 1
    return rows


def test_a_marker_makes_later_records_with_its_id_duplicates_and_is_no_record() -> None:
    counts: Counter[str] = Counter()
    decode, deduplicate = DecodeReplayed("shop.ingest", SPEC, "shop.replay"), test_deduplicate.opened()
    metrics = test_deduplicate.Metrics(counts)
    decode.open(SimpleNamespace(get_metrics_group=lambda: metrics, get_job_parameter=lambda *_: "0"))
    rows = decoded(decode, [marker("ö", "1")], [marker("an id of one field")])
    rows += decoded(decode, [marker("ö", "-2")], [event(1), marker("ö", "3"), event(-2)], [event(3), event(4)])
    timers = SimpleNamespace(current_watermark=lambda: NOW)
    context = SimpleNamespace(get_current_key=lambda: 0, timer_service=lambda: timers)
    written = [row for number, piece in rows if number >= 0 for row in deduplicate.process_element(piece, context)]
    found = [(row[0], json.loads(value or b"")["n"]) for row in written for _, _, value, _ in read_copies(row[1])]
    assert found == [(CLEAN, 4), (DUPLICATE, 1), (DUPLICATE, -2), (DUPLICATE, 3)]
    assert {name: number for name, number in counts.items() if "recent" in name} == {
        "surecount_flows.recent.records": 4
    }


def test_rejects_beside_markers_still_point_at_their_values() -> None:
    decode = opened(DecodeReplayed("shop.ingest", SPEC, "shop.replay"))
    large = Sent(b"", whole=b"x" * (2 << 20))
    rows = decoded(decode, [marker("ö", "1")], [event(5), marker("ö", "2"), large])
    [reject] = [reject for number, block in rows if number == REJECTS for reject in read_rejects(block)]
    assert (reject.record_batch, reject.start, reject.size) == (1, len(event(5).value or b""), 2 << 20)


@pytest.mark.parametrize(
    "headers",
    [
        *(((VOID_HEADER, text),) for text in (None, b"", b"[]", b"[1]", b'"a"', b'["a"', b'["\xff"]')),
        ((VOID_HEADER, b'["a"]'), (REPLAYED_HEADER, b"0@1")),
    ],
)
def test_a_record_that_is_no_valid_marker_is_rejected(headers: Any) -> None:
    rows = decoded(opened(DecodeReplayed("shop.ingest", SPEC, "shop.replay")), [Sent(None, headers=headers)])
    assert [number for number, _ in rows] == [REJECTS, END]
    assert ("surecount.reason", b"tombstone") in read_rejects(rows[0][1])[0].headers


@few_cases(1)
@pytest.mark.parametrize("seed", range(5))
def test_void_ids_outlive_the_horizon_and_restores_and_change_nothing_else(seed: int) -> None:
    rng, store, void = random.Random(seed), MemoryStore(), set[tuple[int, int]]()
    log, without_voids = PagedIdLog(store, HORIZON), PagedIdLog(MemoryStore(), HORIZON)
    # Many ids share their first word.
    ids = [(first, second) for first in range(8) for second in range(5)]
    for watermark in range(1_000, 9_000, 200):
        if rng.random() < 0.3:
            void.update(more := rng.choices(ids, k=2))
            log.void(np.array(more, np.uint64))
        if rng.random() < 0.3:
            log = PagedIdLog(store, HORIZON)
        records = [(rng.choice(ids), watermark + rng.randint(-1_000, 100), rng.random() < 0.2) for _ in range(12)]
        others = iter(admit(without_voids, [record for record in records if record[0] not in void], watermark))
        expected = ["duplicate" if record[0] in void else next(others) for record in records]
        assert admit(log, records, watermark) == expected
        assert json.loads(store.manifest)["v"] == 5, "releases that would forget void ids must refuse the log"


def test_the_stored_form_of_void_ids() -> None:
    store = MemoryStore()
    store.manifest = b'{"v":3,"forgotten":0,"slices":[],"void":1}'
    store.segments["void"] = bytes([7, *[0] * 7, 9, *[0] * 7])
    assert admit(PagedIdLog(store, HORIZON), [((7, 9), 0, False), ((7, 8), 0, False)], 5_000) == [
        "duplicate",
        "too old",
    ]
