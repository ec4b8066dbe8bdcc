"""A search finds each id that is near its time, or recent."""

from dataclasses import replace

import numpy as np
import pytest

from surecount.audit.subtotals import upkeep, volumes
from surecount.audit.subtotals.id_search import IdSearch
from surecount.cluster.flink.storage import Folder
from tests.support.examples import few_cases
from tests.support.stores import HOUR, RAW, id_files, offsets_in, opened, search_for, write


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.setattr(volumes, "OFFSETS", 10)
    store = opened(Folder(tmp_path.as_uri()))
    for offset in range(0, 40, 2):
        write(store, offset, offset + 2)
    upkeep.tidy(store, {RAW: 0})
    return store


@few_cases(1)
@pytest.mark.parametrize("seed", range(5))
def test_a_search_finds_each_id_that_is_near_or_recent(store, seed):
    chance = np.random.default_rng(seed)
    recent_ms = int(chance.integers(50)) * HOUR
    for ids in np.split(chance.permutation(50), [0, 1, 9, 18, 45]):
        times = (ids + chance.integers(-4, 5, len(ids))) * HOUR
        search = IdSearch(ids.astype(np.uint64), times, chance.random(len(ids)) < 0.5, 2 * HOUR, recent_ms)

        found = search.run(store.manifest, id_files(store))

        stored_ms = search.ids.astype(np.int64) * HOUR
        is_near = abs(search.times - stored_ms) <= np.where(search.is_exact, 0, search.reach_ms)
        needed = search.ids[(search.ids < 40) & (is_near | (stored_ms > search.recent_ms))]
        assert {*needed.tolist()} <= offsets_in(found) <= {*search.ids.tolist()}


def test_a_wider_search_finds_an_id_in_the_older_files_of_a_recent_series(store):
    search = replace(search_for([20]), times=np.array([19 * HOUR]), recent_ms=25 * HOUR)
    assert search.run(store.manifest, id_files(store)) == {}
    assert offsets_in(search.widened(search.is_exact).run(store.manifest, id_files(store))) == {20}
