"""The tree of pages, with tiny nodes, against a counter of positions."""

import random
from collections import Counter
from dataclasses import dataclass

import numpy as np
import orjson
import pytest

from surecount.engine.state import page_tree
from surecount.engine.state.page_tree import NEVER, PageTree, Root
from tests.support.examples import few_cases
from tests.support.window_logs import MemoryStore


@dataclass
class Counts:
    """Rows of time, hash and count. The class is its own format."""

    rows: np.ndarray

    def __len__(self):
        return len(self.rows)

    @property
    def times(self):
        return self.rows[:, 0].astype(np.int64)

    @property
    def hashes(self):
        return self.rows[:, 1]

    def take(self, rows):
        return Counts(self.rows[rows])

    def encode(self):
        return self.rows.tobytes()

    def counter(self):
        found = Counter()
        for time, hash_, count in self.rows.tolist():
            found[time, hash_] += count
        return found

    @staticmethod
    def of(counter):
        return Counts(np.array([(*at, count) for at, count in counter.items()], np.uint64).reshape(-1, 3))

    @staticmethod
    def decode(data):
        return Counts(np.frombuffer(data, np.uint64).reshape(-1, 3))

    @staticmethod
    def joined(pages):
        return Counts(np.concatenate([page.rows for page in pages]))

    @staticmethod
    def merged(page):
        return Counts.of(page.counter())


class MeteredStore(MemoryStore):
    read = written = largest = 0

    def read_segment(self, name):
        self.read += len(self[name])
        return self[name]

    def write_segment(self, name, data):
        self.written += len(data)
        self.largest = max(self.largest, len(data))
        self[name] = data


@few_cases(1)
@pytest.mark.parametrize("seed", range(12))
def test_the_tree_agrees_with_a_counter(seed, monkeypatch):
    for name, value in {"FULL_BYTES": 600, "SMALL_BYTES": 200, "FANOUT": 4}.items():
        monkeypatch.setattr(page_tree, name, value)
    draw, store, root, model = random.Random(seed), MemoryStore(), Root(), Counter()
    hashes = [draw.getrandbits(64) for _ in range(draw.choice([1, 5, 300]))] + [0, (1 << 64) - 1]
    spread = draw.choice([1, 10, 100])
    for step in range(120):
        root = Root.from_json(orjson.loads(orjson.dumps(root.to_json())))
        tree = PageTree(store, "t", root, Counts)
        batch = Counter((step + draw.randrange(spread), draw.choice(hashes)) for _ in range(draw.choice([1, 9, 70])))
        until, action = draw.randrange(step + 5), draw.random()
        if action < 0.6:
            tree.add(Counts.of(batch))
            model += batch
        elif action < 0.7:
            last = (-1, 0)
            while (page := tree.pop(until)) is not None:
                popped = page.counter()
                assert last < min(popped)
                assert popped == {at: model.pop(at) for at in popped}
                last = max(popped)
                assert last[0] <= until
            assert tree.first > until
        elif action < 0.75:
            assert tree.drop(until) == max((time for time, _ in model if time <= until), default=-NEVER)
            model = Counter({at: count for at, count in model.items() if at[0] > until})
        elif action < 0.85:
            first, last = sorted((draw.randrange(step + spread), draw.choice(hashes)) for _ in range(2))
            found = [item for page in tree.scan(first, last) for item in page.counter().items()]
            assert sorted(item for item in found if first <= item[0] <= last) == sorted(
                item for item in model.items() if first <= item[0] <= last
            )
        else:
            probes, seen = Counts.of(batch), []

            def visit(rows, page, probes=probes, seen=seen):
                stored = Counter() if page is None else page.counter()
                seen += [(at, stored[at]) for at in probes.take(rows).counter()]
                return probes.take(rows)

            tree.look_up(probes.times, probes.hashes, visit)
            assert sorted(seen) == sorted((at, model[at]) for at in batch)
            model += batch
        assert tree.first == min((time for time, _ in model), default=NEVER)
        assert tree.first <= tree.time_after(1000)
    tree.drop(NEVER - 1)
    assert (store, tree.size) == ({}, 0)


@pytest.mark.parametrize("times", [1, 1000])
def test_no_segment_grows_with_the_rows_and_a_look_up_reads_little(times, monkeypatch):
    for name, value in {"FULL_BYTES": 64 << 10, "SMALL_BYTES": 4 << 10}.items():
        monkeypatch.setattr(page_tree, name, value)
    monkeypatch.setattr(Counts, "merged", lambda page: page)
    draw, store = np.random.default_rng(1), MeteredStore()
    tree = PageTree(store, "t", Root(), Counts)
    for step in range(200):
        rows = draw.integers(0, 1 << 63, (1000, 3), np.uint64)
        rows[:, 0] = step * times // 200
        tree.add(Counts(rows))
    assert store.largest <= 64 << 10
    assert store.written <= 5 * tree.size
    tree.add(Counts(np.array([[10**9, 0, 0]], np.uint64)))  # far ahead of all others
    assert abs(tree.time_after(tree.size // 4) - times // 4) <= times // 20
    assert abs(tree.time_after(tree.size // 4, since=times // 2 - 1) - 3 * times // 4) <= times // 20
    assert tree.time_after(tree.size) == NEVER
    probe = Counts(rows[:1])
    for _ in range(2):
        store.read = store.written = 0
        tree.look_up(probe.times, probe.hashes, lambda *_: None)
    assert (store.written, store.read < 16 << 10) == (0, True)
