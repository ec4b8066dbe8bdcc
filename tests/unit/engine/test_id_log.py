"""The log of event ids in keyed state, against a plain dictionary of ids and event times.

``IdLog`` is the log of the releases. Its tests stay, because it is the oracle of ``test_id_pages.py``.
"""

from __future__ import annotations

import random

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from surecount.engine.dedup.id_log import NO_WATERMARK, PagedIdLog
from surecount.engine.dedup.ids import digests_of, of_fields
from surecount.engine.state.store import UnknownVersionError
from tests.support.examples import examples, full_suite_only
from tests.support.old_code.id_log import IdLog

HORIZON = 800


class MemoryStore:
    """Segments and a manifest in memory. Reading a missing segment fails."""

    def __init__(self) -> None:
        self.manifest: bytes | None = None
        self.segments: dict[str, bytes] = {}
        self.written = 0

    def read_manifest(self) -> bytes | None:
        return self.manifest

    def write_manifest(self, data: bytes) -> None:
        self.manifest = data

    def read_segment(self, name: str) -> bytes:
        return self.segments[name]

    def write_segment(self, name: str, data: bytes) -> None:
        assert name not in self.segments
        self.segments[name] = data
        self.written += len(data)

    def remove_segment(self, name: str) -> None:
        del self.segments[name]

    @property
    def ids(self) -> int:
        return sum(map(len, self.segments.values())) // 20


class Model:
    """A plain model: an id is known until the watermark has passed its time by the horizon."""

    def __init__(self) -> None:
        self.known: dict[tuple[int, int], int] = {}

    def admit(self, batch: list[tuple[tuple[int, int], int, bool]], watermark: int) -> list[str]:
        verdicts = []
        for event, time, replayed in batch:
            if time < watermark - HORIZON and not replayed:
                verdicts.append("too old")
            elif event in self.known:
                verdicts.append("duplicate")
            else:
                self.known[event] = time
                verdicts.append("new")
        return verdicts


def admit(log: PagedIdLog, batch: list[tuple[tuple[int, int], int, bool]], watermark: int) -> list[str]:
    ids = np.array([event for event, _, _ in batch], np.uint64).reshape(-1, 2)
    times = np.array([time for _, time, _ in batch], np.int64)
    replayed = np.array([flag for _, _, flag in batch], bool)
    admitted = log.admit(ids, times, watermark, replayed)
    assert not (admitted.duplicate & admitted.too_old).any()
    return [
        "too old" if old else "duplicate" if double else "new"
        for old, double in zip(admitted.too_old, admitted.duplicate, strict=True)
    ]


# An id has two words. There are few first words, so that different ids share them.
EVENT = st.tuples(st.integers(0, 3), st.integers(0, 40))
STEP = st.tuples(
    st.integers(0, 300),
    st.lists(st.tuples(EVENT, st.integers(-1000, 400), st.just(False)), max_size=30),
    st.booleans(),
)


@settings(max_examples=examples(200), deadline=None)
@given(st.lists(STEP, max_size=25))
@example([(0, [((0, n), n * 13 % 300, False)], False) for n in range(25)])
def test_duplicates_within_the_horizon_are_found_also_after_restarts(steps: list[tuple[int, list, bool]]) -> None:  # type: ignore[type-arg]
    store, model = MemoryStore(), Model()
    log = PagedIdLog(store, HORIZON)
    watermark = 0
    for advance, entries, restart in steps:
        watermark += advance
        if restart:
            log = PagedIdLog(store, HORIZON)
        # A copy has its event's time.
        batch = [(event, model.known.get(event, max(0, watermark + ahead)), flag) for event, ahead, flag in entries]
        times: dict[tuple[int, int], int] = {}
        batch = [(event, times.setdefault(event, time), flag) for event, time, flag in batch]
        assert admit(log, batch, watermark) == model.admit(batch, watermark)


@full_suite_only
@pytest.mark.parametrize("seed", range(5))
def test_many_ids_over_many_slices_with_restores_and_old_copies(seed: int) -> None:
    random_ = random.Random(seed)
    store = MemoryStore()
    log = IdLog(store, HORIZON)
    known: dict[tuple[int, int], int] = {}
    for step in range(300):
        watermark = HORIZON + step * 10
        if random_.random() < 0.05:
            log = IdLog(store, HORIZON)
        batch = []
        live = [event for event, time in known.items() if time >= watermark - HORIZON]
        for _ in range(random_.randint(1, 60)):
            if live and random_.random() < 0.3:
                event = random_.choice(live)
                batch.append((event, known[event], False, "duplicate"))
            else:
                event = (random_.getrandbits(64), random_.getrandbits(64))
                known[event] = watermark + random_.randint(-HORIZON, 100)
                batch.append((event, known[event], False, "new"))
                live.append(event)
        assert admit(log, [entry[:3] for entry in batch], watermark) == [entry[3] for entry in batch], f"seed {seed}"
    # Old ids are removed by slice, so the log keeps up to one slice more than the horizon.
    oldest = 300 * 10 - HORIZON // 8 - 20
    assert store.ids <= sum(time >= oldest for time in known.values())


def test_memory_and_writes_stay_small() -> None:
    random_ = np.random.default_rng(1)
    store = MemoryStore()
    log = IdLog(store, 80_000)
    for step in range(400):
        ids = random_.integers(0, 1 << 64, (100, 2), np.uint64, endpoint=False)
        log.admit(ids, np.full(100, step * 200), step * 200, np.zeros(100, bool))
    assert store.ids == 40_000
    assert len(store.segments) < 40
    assert store.written < 6 * 20 * 40_000
    assert store.manifest is not None
    assert len(store.manifest) < 2_000


def test_the_first_copy_in_a_batch_is_new_and_replayed_records_are_never_too_old() -> None:
    log = PagedIdLog(MemoryStore(), HORIZON)
    one, two = (1, 2), (1, 3)
    batch = [(one, 5, False), (two, 5, False), (one, 5, False)]
    assert admit(log, batch, NO_WATERMARK) == ["new", "new", "duplicate"]
    far = 10 * HORIZON
    old, replay = ((9, 9), 7, False), ((9, 9), 7, True)
    assert admit(log, [old, replay, replay], far) == ["too old", "new", "duplicate"]
    assert admit(log, [((9, 9), far, False)], far) == ["new"], "an id beyond the horizon must not be stored"


def test_known_ids_are_kept_when_the_horizon_changes() -> None:
    store = MemoryStore()
    admit(PagedIdLog(store, HORIZON), [((1, 1), 1000, False)], 900)
    longer = PagedIdLog(store, 10 * HORIZON)
    assert admit(longer, [((1, 1), 1000, False), ((2, 2), 1000, False)], 5000) == ["duplicate", "new"]
    shorter = PagedIdLog(store, HORIZON // 2)
    assert admit(shorter, [((2, 2), 5000, False)], 5000) == ["new"]


def test_a_log_of_another_version_is_refused() -> None:
    store = MemoryStore()
    store.manifest = b'{"v":6}'
    with pytest.raises(UnknownVersionError, match="version 6; this code reads versions 1 to 5"):
        PagedIdLog(store, HORIZON)


ADA_AND_BOB = bytes.fromhex("93ff3b2c3682a669691d4463952c802f015e9a65c58149761403c0c40f49b8e5")
"""The segment that version 1 wrote for these two ids."""


def verdicts(log: PagedIdLog, **values: str) -> list[str]:
    """Admit records of the event time 1,000, by id and value."""
    ids, digests = of_fields([_strings(*values)]), digests_of(_strings(*values.values()).cast(pa.binary()))
    admitted = log.admit(ids, np.full(len(ids), 1000), 500, np.zeros(len(ids), bool), digests)
    return np.where(admitted.differs, "differs", np.where(admitted.duplicate, "duplicate", "new")).tolist()


def test_the_state_of_version_2_does_not_change() -> None:
    """Savepoints contain these bytes, so the format must not change."""
    store = MemoryStore()
    verdicts(IdLog(store, HORIZON), ada="ADA", bob="BOB")
    assert store.manifest == b'{"v":2,"forgotten":0,"slices":[[1000,1100,[[0,2]]]]}'
    assert store.segments == {"1000|1100|0": ADA_AND_BOB + bytes.fromhex("73746ea0c20055c4")}


def test_ids_of_version_1_are_known_and_their_values_are_not() -> None:
    store = MemoryStore()
    store.manifest = b'{"v":1,"forgotten":0,"slices":[[1000,1100,[[0,2]]]]}'
    store.segments["1000|1100|0"] = ADA_AND_BOB
    assert verdicts(IdLog(store, HORIZON), ada="1", bob="2", eve="3") == ["duplicate", "duplicate", "new"]
    for name in ("joe", "kim", "lou"):
        assert verdicts(IdLog(store, HORIZON), **{name: "4"}) == ["new"]
    assert "1000|1100|0" not in store.segments, "the old run is merged with new ones"
    assert verdicts(IdLog(store, HORIZON), ada="5", eve="5", joe="4") == ["duplicate", "differs", "duplicate"]


@pytest.mark.parametrize("seed", range(3))
def test_a_duplicate_differs_if_its_digest_is_not_that_of_the_first_record(seed: int) -> None:
    random_, store = np.random.default_rng(seed), MemoryStore()
    log, firsts = PagedIdLog(store, HORIZON), {}
    for step in range(60):
        if step % 7 == 0:
            log = PagedIdLog(store, HORIZON)
        ids, digests = random_.integers(0, 25, (30, 2), np.uint64), random_.integers(1, 3, 30, np.uint32)
        admitted = log.admit(ids, random_.integers(0, HORIZON, 30), 0, np.zeros(30, bool), digests)
        pairs = zip(map(tuple, ids.tolist()), digests.tolist(), strict=True)
        assert admitted.differs.tolist() == [firsts.setdefault(event, digest) != digest for event, digest in pairs]


def test_a_copy_of_a_replayed_old_record_stays_too_old_after_a_restore_and_with_a_longer_horizon() -> None:
    store = MemoryStore()
    assert admit(PagedIdLog(store, HORIZON), [((1, 1), 1000, True)], 5000) == ["new"]
    assert admit(PagedIdLog(store, HORIZON), [((1, 1), 1000, False)], NO_WATERMARK) == ["too old"]
    assert admit(PagedIdLog(store, 100 * HORIZON), [((1, 1), 1000, False)], 5000) == ["too old"]


def _strings(*values: str) -> pa.Array:
    return pa.array(values, pa.string())


def test_a_restore_without_a_watermark_does_not_make_old_copies_new() -> None:
    store = MemoryStore()
    log = PagedIdLog(store, HORIZON)
    assert admit(log, [((1, 1), 1000, False)], 900) == ["new"]
    assert admit(log, [((2, 2), 5000, False)], 5000) == ["new"]
    restored = PagedIdLog(store, HORIZON)
    batch = [((1, 1), 1000, False), ((2, 2), 5000, False), ((3, 3), 1200, False)]
    assert admit(restored, batch, NO_WATERMARK) == ["too old", "duplicate", "new"]
