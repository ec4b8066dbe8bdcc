"""Sets of distinct values: exact, never whole in memory, and cheap to correct."""

from __future__ import annotations

import hashlib
import random
import tracemalloc
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.decoding.decode import Columns
from surecount.engine.fields.arrow_columns import WIDE
from surecount.engine.state.store import RecentSegments
from surecount.engine.windowing import combine, value_hashes
from surecount.engine.windowing.set_pages import SetPage
from surecount.model.spec import Aggregate, EventTime, Field, Measure, Spec
from tests.support.examples import full_suite_only
from tests.support.window_logs import MemoryStore, WindowsOperator, shrink_pages

SPEC = Spec(
    (Aggregate("a", (Field("k", "int"),), (), 1_000, others=(Measure("distinct", Field("v", "int")),)),),
    EventTime("ts", "ms"), 1 << 40, 1 << 20, buckets=1,
)  # fmt: skip
MIB = 1 << 20


class DiskStore(MemoryStore):
    """Has a file for each segment, and counts the bytes read."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.bytes_read = folder, 0

    def read_segment(self, name: str) -> bytes:
        data = (self.folder / name).read_bytes()
        self.bytes_read += len(data)
        return data

    def write_segment(self, name: str, data: bytes) -> None:
        (self.folder / name).write_bytes(data)

    def remove_segment(self, name: str) -> None:
        (self.folder / name).unlink()


def batch(values: Any, keys: Any = None, time_ms: int = 1) -> Columns:
    rows = len(values)
    fields = {"k": pa.array(np.zeros(rows, np.int64) if keys is None else keys), "v": pa.array(values)}
    return Columns(np.arange(rows), np.full(rows, time_ms), fields)


@pytest.mark.release
@full_suite_only
def test_a_hot_key_with_ten_million_values_is_never_in_memory(tmp_path: Path) -> None:
    store = DiskStore(tmp_path)
    operator = WindowsOperator(SPEC, [store])
    tracemalloc.start()
    try:
        for first in range(0, 10_000_000, 100_000):
            operator.send_columns(batch(np.arange(max(0, first - 1_000), first + 100_000)))
        operator.advance(999)
        operator.send_columns(batch(np.arange(9_999_990, 10_000_005)))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert [output["distinct"]["v"] for output in operator.outputs] == [10_000_000, 5]
    assert peak < 64 * MIB, "the set has 170 MB"
    assert len(store.manifest or b"") < 1_000

    # A late value divides the part of the set on its way once. After that, it reads one small leaf.
    operator.send_columns(batch(np.arange(-30, 0)))
    for value in range(-30, 0):
        store.bytes_read = 0
        operator.send_columns(batch([value]))
        assert store.bytes_read < MIB // 4
    assert [output["distinct"]["v"] for output in operator.outputs[2:]] == [30] + [0] * 30
    operator.advance(2 * SPEC.horizon_ms)
    assert [*tmp_path.iterdir()] == []


@full_suite_only
def test_many_keys_have_one_value_each() -> None:
    operator, keys = WindowsOperator(SPEC), np.arange(70_000)  # more than fit into two bytes
    for part in (keys[::2], keys, keys[1::2]):
        operator.send_columns(batch(np.full(len(part), 7), part))
    operator.advance(999)
    assert len(operator.texts) == len(keys)
    assert all(text.endswith('"count":2,"sum":{},"distinct":{"v":1}}') for text in operator.texts)


@full_suite_only
def test_repeated_values_and_a_trickle_do_not_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_pages(monkeypatch, full=17_000)
    operator, chance = WindowsOperator(SPEC), random.Random(1)
    for size in [1] * 100 + [50] * 100:
        operator.send_columns(batch(chance.sample(range(100), size)))
        assert sum(map(len, operator.stores[0].values())) < 20_000
        assert len(operator.segments()) < 2 * 8  # two trees
    operator.advance(999)
    assert [output["distinct"] for output in operator.outputs] == [{"v": 100}]


def test_a_batch_sends_each_value_once_while_values_repeat() -> None:
    def sent(values: Any) -> int:
        pieces = combine.Combiner(replace(SPEC, buckets=4))(batch(values, np.arange(8_000) % 8))
        return sum(len(SetPage.decode(piece.values[0])) for data in pieces.values() for piece in combine.read(data))

    assert (sent(np.arange(8_000) // 800), sent(np.arange(8_000))) == (80, 8_000)


@full_suite_only
def test_the_manifest_does_not_grow_with_the_closed_windows_in_the_horizon() -> None:
    operator = WindowsOperator(SPEC)
    for second in range(200):
        operator.send_columns(batch([1], time_ms=1_000 * second))
        operator.advance(1_000 * second)
        assert len(operator.stores[0].manifest) < 2_000  # a root has at most 64 segments
    operator.send_columns(batch([1, 2], time_ms=50_000))
    assert operator.outputs[-1]["distinct"] == {"v": 1}


def test_hashes_that_differ_only_in_their_last_bits_are_told_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_pages(monkeypatch)

    def similar(_keys, column, rows):
        return np.array([[7, number << 56] for number in column.take(rows).to_pylist()], np.uint64)

    monkeypatch.setattr(value_hashes, "of_pairs", similar)
    operator = WindowsOperator(SPEC)
    for _ in range(3):
        operator.send_columns(batch(range(60)))
    operator.advance(999)
    operator.send_columns(batch(range(50, 70)))
    assert [output["distinct"]["v"] for output in operator.outputs] == [60, 10]


def hashed(column: pa.Array) -> value_hashes.Hashes:
    return value_hashes.of_pairs(value_hashes.of_keys([], len(column)), column, np.arange(len(column)))


def test_hashes_never_change() -> None:
    """They are in savepoints."""
    texts = pa.array(["skipped", *("é" + "x" * n for n in range(70)), ""])[1:]
    columns = [texts, pa.array([-1, 5]), pa.array([-(10**30)], WIDE), pa.array([0.1]), pa.array([True])]
    assert value_hashes.of_windows(hashed(texts[:1]), np.array([5]), np.array([9])).tolist() == [
        [3975108668157805141, 5359151997287795621]
    ]
    keys = value_hashes.of_keys([pa.array(["", None]), pa.array([1, 2]), pa.array([True, False])], 2)
    digest = hashlib.sha256(b"".join(part.tobytes() for part in (keys, *map(hashed, columns))))
    assert digest.hexdigest()[:16] == "161d632fa4be26be"


def test_a_text_has_one_hash_whatever_its_neighbours_are() -> None:
    texts = ["y" * n for n in range(70)]
    assert hashed(pa.array(texts)).tolist() == [hashed(pa.array([text]))[0].tolist() for text in texts]


@pytest.mark.parametrize("at", [0, 10, 27, 42, 58])
def test_similar_texts_have_hashes_like_random_numbers(at: int) -> None:
    count = 1 << 15
    first = hashed(pa.array([f"{'0' * at}{number:06}".ljust(64, "0") for number in range(count)]))[:, 0]
    ones = np.unpackbits(np.ascontiguousarray(first).view(np.uint8).reshape(count, 8), axis=1).mean(axis=0)
    assert np.abs(ones - 0.5).max() < 0.015
    assert len(np.unique(first >> np.uint64(16))) == count


def test_recent_segments_stay_within_their_bytes() -> None:
    recent = RecentSegments(25_000)
    for bucket, name in ((0, "a"), (1, "a"), (1, "a"), (0, "b")):
        recent.put(bucket, name, bytes([bucket]) * 10_000)
    assert (recent.get(0, "a"), recent.get(1, "a")) == (None, b"\x01" * 10_000)
    recent.put(0, "b", bytes(30_000))
    assert recent.get(0, "b") is None
