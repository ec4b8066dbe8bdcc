"""Distinct values are saved once, and come back as they were at the last save."""

import os
from contextlib import closing, suppress

import numpy as np
import pytest

from surecount.audit.count import value_log
from surecount.audit.count.state import State, Store
from surecount.audit.measures.value_sets import ValueSets
from surecount.audit.records.windows import Windows
from surecount.errors import SurecountError
from tests.support.examples import full_suite_only


def add(sets, chance, number, end):
    high, low = chance.integers(-(1 << 63), 1 << 63, (2, number))
    sets.values.add(high, low, np.full(number, end))


def save(store, sets):
    store.save(State(tables=sets.tables, forgotten={"": sets.forgotten}), sets.saved_rows)
    sets.note_saved()


def load(store):
    state = store.load()
    return ValueSets(Windows(1), state.tables, state.forgotten[""])


def content(sets):
    table = sets.values.table
    assert sets.values.has(table["high"].to_numpy(), table["low"].to_numpy()).all()
    return sorted(zip(*table.to_pydict().values(), strict=True))


def dying_after(syncs):
    left = [None] * syncs

    def fsync(_):
        if not left:
            raise KeyboardInterrupt
        left.pop()

    return fsync


@full_suite_only
@pytest.mark.parametrize("seed", range(5))
def test_a_crash_at_any_step_leaves_the_sets_of_the_saved_state(seed, tmp_path, monkeypatch):
    monkeypatch.setattr(value_log, "_SPARE_BYTES", 0)
    monkeypatch.setattr(value_log, "_PIECE_ROWS", 150)
    chance, sets, store = np.random.default_rng(seed), ValueSets(Windows(1)), Store(tmp_path, "shop")
    save(store, sets)
    saved = {sets.forgotten: []}
    for step in range(60):
        for _ in range(chance.integers(3)):
            add(sets, chance, chance.integers(200), step + chance.integers(1, 9))
        sets.forget(step)
        saved[step] = content(sets)
        dies = chance.random() < 0.2
        monkeypatch.setattr(os, "fsync", dying_after(chance.integers(5) if dies else 99))
        with suppress(KeyboardInterrupt):
            save(store, sets)
        if dies:
            store.close()
            store = Store(tmp_path, "shop")
            sets = load(store)
        assert content(load(store)) == saved[sets.forgotten]
    store.close()


def test_a_save_writes_only_the_new_values(tmp_path):
    chance, sets = np.random.default_rng(0), ValueSets(Windows(1))
    with closing(Store(tmp_path, "shop")) as store:
        for _ in range(20):
            add(sets, chance, 10_000, 1)
            save(store, sets)
    assert (tmp_path / "shop.values-1").stat().st_size < 17 * 200_000
    assert (tmp_path / "shop.state").stat().st_size < 1_000


@full_suite_only
def test_forgotten_values_do_not_pile_up(tmp_path):
    chance, sets = np.random.default_rng(0), ValueSets(Windows(1))
    with closing(Store(tmp_path, "shop")) as store:
        for step in range(50):
            add(sets, chance, 10_000, step + 2)
            sets.forget(step)
            save(store, sets)
            assert sum(file.stat().st_size for file in tmp_path.iterdir()) < 2_500_000


@pytest.mark.parametrize("damage", ["missing", "cut", "changed"])
def test_damage_is_named(damage, tmp_path):
    sets, file = ValueSets(Windows(1)), tmp_path / "shop.values-1"
    add(sets, np.random.default_rng(0), 1_000, 1)
    with closing(Store(tmp_path, "shop")) as store:
        save(store, sets)
        whole = file.read_bytes()
        file.write_bytes(whole[:5_000] + (b"changed" + whole[5_007:] if damage == "changed" else b""))
        if damage == "missing":
            file.unlink()
        with pytest.raises(SurecountError, match=r"is damaged: .*shop\.values-1"):
            store.load()
