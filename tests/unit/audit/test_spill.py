"""Rows that do not fit into memory come back whole, by key and in their order."""

from contextlib import closing

import numpy as np
import pytest

from surecount.audit.scratch import spill
from surecount.audit.scratch.narrow_rows import Narrowing
from tests.support.examples import few_cases

KIND = np.dtype([("key", np.uint64), ("number", np.int64)])


@few_cases(4)
@pytest.mark.parametrize("seed", range(12))
def test_each_key_is_in_one_part_which_is_small_unless_it_has_one_key(seed, monkeypatch):
    chance = np.random.default_rng(seed)
    monkeypatch.setattr(spill, "ROWS", limit := int(chance.choice([8, 50, 5_000])))
    keys = chance.integers(chance.choice([3, 300, 1 << 62]), size=2_000).astype(np.uint64)
    rows = spill.rows_of(KIND, len(keys), key=keys, number=np.arange(len(keys)))
    seen, found = set(), {"a": [], "b": []}
    with closing(spill.Spill("key")) as divided:
        for number, some in enumerate(np.array_split(rows, 100)):
            divided.add("ab"[number % 2], some)
        for part in divided.parts():
            own = {key for table in part.values() for key in table["key"].tolist()}
            assert not own & seen
            assert sum(map(len, part.values())) <= limit or len(own) == 1
            seen |= own
            for name, table in part.items():
                found[name] += sorted(table.tolist(), key=lambda row: row[0])
                assert found[name][-len(table) :] == sorted(table.tolist())
    assert sorted(found["a"] + found["b"]) == sorted(rows.tolist())


@pytest.mark.parametrize("seed", range(30))
def test_a_row_is_stored_as_the_bytes_that_vary(seed):
    chance = np.random.default_rng(seed)
    size, width = int(chance.choice([1, 2, 63, 64, 65, 300])), int(chance.integers(1, 50))
    rows = np.tile(chance.integers(256, size=width, dtype=np.uint8), (size, 1))
    for _ in range(chance.choice([0, 1, 5, 500])):
        rows[chance.integers(size), chance.integers(width)] ^= 1 << chance.integers(8)
    narrowing, some = Narrowing(rows), rows[chance.integers(size) :]
    assert narrowing.width == sum(len({*column}) > 1 for column in rows.T.tolist())
    assert narrowing.widened(narrowing.narrowed(some), len(some)).tolist() == some.tolist()
