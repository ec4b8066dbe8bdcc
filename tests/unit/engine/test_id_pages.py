"""The id log in pages: against the log of the releases, against a model of ``remember``, and what it costs."""

from __future__ import annotations

import json
import tracemalloc
from collections import defaultdict

import numpy as np
import pytest

from surecount.engine.dedup import id_archive, id_log, id_sheets
from surecount.engine.dedup.id_filter import IdFilter, fingerprints
from surecount.engine.dedup.id_log import NO_WATERMARK, PagedIdLog
from surecount.engine.dedup.id_rows import IdRows
from surecount.engine.state import page_tree
from tests.support.examples import examples, full_suite_only
from tests.support.id_logs import MeteredStore, numbered_ids, send
from tests.support.old_code.id_log import IdLog

HORIZON, REMEMBER = 800, 4_000
HOUR, DAY = 3_600_000, 86_400_000


@pytest.fixture
def small_pages(monkeypatch):
    """A few hundred ids fill sheets, merge filters, and give the archive several levels."""
    monkeypatch.setattr(id_sheets, "SHEET_IDS", 32)
    monkeypatch.setattr(id_archive, "_DELETED_BYTES", 8_000)
    for name, value in {"FULL_BYTES": 2_000, "SMALL_BYTES": 600, "FANOUT": 4}.items():
        monkeypatch.setattr(page_tree, name, value)


def colliding_ids(numbers):
    """Some ids share their first word, and others only their fingerprint."""
    ids = numbered_ids(numbers)
    ids[numbers % 7 == 0, 0] = numbers[numbers % 7 == 0] % 3
    ids[numbers % 7 == 1, 0] = numbers[numbers % 7 == 1]
    return ids


def verdicts(admitted):
    return admitted.duplicate.tolist(), admitted.too_old.tolist(), admitted.differs.tolist(), admitted.oldest


@full_suite_only
@pytest.mark.usefixtures("small_pages")
@pytest.mark.parametrize("seed", range(examples(16)))
def test_without_remember_events_that_keep_their_times_get_the_verdicts_of_the_released_log(seed):
    rng, horizon, now = np.random.default_rng(seed), HORIZON, 2_000
    oracle_store, store = MeteredStore(), MeteredStore()
    oracle, log = IdLog(oracle_store, horizon), IdLog(store, horizon)
    migrates, time_of = rng.choice([0, 20, 40]), {}
    for step in range(100):
        watermark = now = now + int(rng.choice([0, 10, 60, 1_500], p=[0.3, 0.4, 0.28, 0.02]))
        if step == migrates or rng.random() < 0.1:
            horizon = int(rng.choice([horizon, HORIZON, 300, 2_000]))
            oracle, log = IdLog(oracle_store, horizon), (PagedIdLog if step >= migrates else IdLog)(store, horizon)
            watermark = NO_WATERMARK if rng.random() < 0.5 else now
        if rng.random() < 0.1:
            void = colliding_ids(rng.integers(0, 25 * step + 50, rng.integers(0, 20)))
            oracle.void(void)
            log.void(void)
        count = rng.integers(0, 90)
        times = now + np.where(rng.random(count) < 0.03, 50_000, rng.integers(-1_200, 200, count))
        numbers = rng.integers(max(0, 25 * step - 600), 25 * step + 50, count)
        replayed = (rng.random(count) < 0.1) & ~np.isin(numbers, [*time_of])
        times = np.array([*map(time_of.setdefault, numbers.tolist(), times.tolist())], np.int64)
        batch = colliding_ids(numbers), times, watermark, replayed, rng.integers(0, 3, count, np.uint32)
        assert verdicts(log.admit(*batch)) == verdicts(oracle.admit(*batch)), f"step {step}"
    assert not any(name[0].isdigit() or name == "void" for name in store.segments), "old segments are removed"


@pytest.mark.usefixtures("small_pages")
@pytest.mark.parametrize("seed", range(examples(16)))
def test_with_remember_an_event_that_keeps_its_time_counts_once_whatever_changes(seed):
    rng, store, now = np.random.default_rng(seed), MeteredStore(), 10_000
    horizon, remember, migrates = HORIZON, None, rng.choice([0, 25])
    log, times, digests, void = IdLog(store, horizon), np.zeros(0, np.int64), {}, set()
    may_be_lost = beyond_horizon = 0
    for step in range(120):
        watermark = now = now + int(rng.choice([0, 30, 100, 2_000], p=[0.2, 0.4, 0.38, 0.02]))
        if step == migrates or (step > migrates and rng.random() < 0.1):
            horizon = int(rng.choice([horizon, HORIZON, 300, 2_000]))
            remember = [REMEMBER, REMEMBER, REMEMBER, horizon, 2 * REMEMBER, None][rng.integers(6)]
            log, watermark = PagedIdLog(store, horizon, remember), NO_WATERMARK if rng.random() < 0.5 else now
        limit = max(0, watermark - (remember or horizon))
        beyond_horizon = max(beyond_horizon, watermark - horizon)
        may_be_lost = max(may_be_lost, limit if remember else beyond_horizon)
        times = np.append(times, now + rng.integers(-300, 100, 40))
        if rng.random() < 0.05:
            void.update(more := rng.integers(0, len(times), 5).tolist())
            log.void(colliding_ids(np.array(more)))
        numbers = np.append(len(times) - rng.integers(1, 41, 40), rng.integers(0, len(times), 30))
        values = rng.integers(1, 3, len(numbers), np.uint32)
        admitted = log.admit(colliding_ids(numbers), times[numbers], watermark, np.zeros(70, bool), values)
        assert limit <= admitted.oldest <= may_be_lost
        for row, (number, value) in enumerate(zip(numbers.tolist(), values.tolist(), strict=True)):
            if number in void:
                expected = True, False, False
            elif times[number] < admitted.oldest:
                expected = False, True, False
            else:
                expected = number in digests, False, digests.setdefault(number, value) != value
            assert (admitted.duplicate[row], admitted.too_old[row], admitted.differs[row]) == expected, f"step {step}"


@full_suite_only
@pytest.mark.usefixtures("small_pages")
@pytest.mark.parametrize("remember", [None, REMEMBER])
@pytest.mark.parametrize("seed", range(examples(2)))
def test_no_two_near_records_count_and_no_part_of_a_log_counts_again(seed, remember):
    rng, store, now = np.random.default_rng(seed), MeteredStore(), 10_000
    log, lines, sent, counted = PagedIdLog(store, HORIZON, remember), [], set(), defaultdict(list)
    for step in range(60):
        watermark = now = now + int(rng.choice([0, 30, 100, 1_500], p=[0.2, 0.4, 0.38, 0.02]))
        if rng.random() < 0.1:
            log, watermark = PagedIdLog(store, HORIZON, remember), NO_WATERMARK if rng.random() < 0.5 else now
        batch = [(20 * step + number, now + int(rng.integers(-300, 100))) for number in range(20)]
        for number, time in (lines[at] for at in rng.integers(0, len(lines), 20)) if lines else ():
            shift = rng.choice([1, HORIZON, HORIZON + 1, rng.integers(3 * HORIZON)]) * rng.choice([-1, 1])
            batch.append((number, time + int(shift)))
        first = rng.integers(len(lines) + 1)
        batch += lines[first : first + 30]
        rng.shuffle(batch)
        numbers, times = np.array(batch).T
        admitted = log.admit(colliding_ids(numbers), times, watermark, np.zeros(len(batch), bool))
        assert admitted.oldest <= now - (remember or HORIZON)
        for (number, time), is_copy, is_too_old in zip(batch, admitted.duplicate, admitted.too_old, strict=True):
            assert is_too_old == (time < admitted.oldest)
            if is_too_old:
                continue
            if (number, time) in sent or any(abs(time - other) <= HORIZON for other in counted[number]):
                assert is_copy, f"step {step}"
            elif is_copy and not any(other > now - 2 * HORIZON for other in counted[number]):
                assert watermark < now or any(n == number and abs(time - other) <= HORIZON for n, other in sent)
            if not is_copy:
                counted[number].append(time)
            sent.add((number, time))
            lines.append((number, time))
    assert any(len(times) > 1 for times in counted.values()), "some ids were used again"


@pytest.mark.parametrize("replayed", [False, True])
def test_an_old_copy_may_be_a_horizon_from_its_event_and_no_further(replayed):
    store = MeteredStore()
    log = PagedIdLog(store, HORIZON, REMEMBER)
    send(log, [1, 2, 3, 4], 1_000, 900)
    numbers, times = [1, 2, 3, 4, 5, 5, 5], [200, 1_800, 199, 1_801, 1_000, 1_800, 1_801]
    admitted = send(log, numbers, times, 4_000, replayed=replayed)
    assert admitted.duplicate.tolist() == [True, True, False, False, False, True, False]
    assert not admitted.too_old.any()
    restored = PagedIdLog(store, 100 * HORIZON, 100 * REMEMBER)
    assert send(restored, numbers, times, NO_WATERMARK).duplicate.all()


@pytest.mark.parametrize("remember", [None, REMEMBER])
def test_a_copy_is_found_although_its_event_has_become_too_old(remember):
    log = PagedIdLog(MeteredStore(), HORIZON, remember)
    send(log, [1], 1_000, 900)
    admitted = send(log, [1, 1], [1_000, 1_800], 1_800 + (remember or HORIZON))
    assert (admitted.too_old.tolist(), admitted.duplicate.tolist()) == ([True, False], [False, True])


def test_a_far_copy_is_dropped_again_later_and_does_not_hold_its_id():
    log = PagedIdLog(MeteredStore(), HORIZON, REMEMBER)
    assert send(log, [1, 1], [1_000, 2_000], 900).duplicate.tolist() == [False, True]
    assert not send(log, [1], 2_801, 2_000).duplicate.any()
    assert send(log, [1], 2_000, 5_000).duplicate.all()


def as_version_4(store):
    """Take out of a store what 0.3.0 did not write."""
    manifest = json.loads(store.manifest) | {"v": 4}
    del manifest["far_copies"], manifest["archive"]["indexes"], manifest["archive"]["unindexed"]
    store.manifest = json.dumps(manifest).encode()
    store.segments = {name: data for name, data in store.segments.items() if not name.startswith("x")}


@full_suite_only
@pytest.mark.usefixtures("small_pages")
def test_an_archive_of_version_4_is_indexed_only_where_records_need_it():
    store, numbers = MeteredStore(), np.arange(4_000)
    for part in np.split(numbers, 20):
        send(PagedIdLog(store, HORIZON, DAY), part, 1_000 + 10 * part, 50_000)
    as_version_4(store)
    assert send(PagedIdLog(store, HORIZON, DAY), numbers, 1_000 + 10 * numbers, 50_000).duplicate.all()
    assert store.size("x") == 0
    assert send(PagedIdLog(store, HORIZON, DAY), [2_000], 21_000 + HORIZON, 50_000).duplicate.all()
    assert 0 < store.size("x") < store.size("a") / 20
    for shift in (HORIZON, -HORIZON):
        assert send(PagedIdLog(store, HORIZON, DAY), numbers, 1_000 + 10 * numbers + shift, 50_000).duplicate.all()
    assert json.loads(store.manifest)["archive"]["unindexed"] == []


def test_ids_that_were_deleted_stay_too_old_when_remember_is_set_or_raised():
    store = MeteredStore()
    send(PagedIdLog(store, HORIZON), [1], 1_000, 900)
    send(PagedIdLog(store, HORIZON), [2], 2_000, 2_000)
    admitted = send(PagedIdLog(store, HORIZON, REMEMBER), [1, 2, 3], [1_000, 2_000, 1_100], 4_000)
    assert verdicts(admitted) == ([False, True, False], [True, False, False], [False] * 3, 1_100)
    send(PagedIdLog(store, HORIZON, REMEMBER), [4], 7_000, 7_000)
    admitted = send(PagedIdLog(store, HORIZON, 10 * REMEMBER), [2, 5], [2_000, 3_000], 7_000)
    assert (admitted.too_old.tolist(), admitted.oldest) == ([True, False], 3_000)
    assert not send(PagedIdLog(store, HORIZON, REMEMBER), [2], 2_000, 7_000, replayed=True).too_old.any()


def test_migrated_ids_match_any_time_near_their_slice_until_all_of_it_is_deleted():
    store = MeteredStore()
    send(IdLog(store, HORIZON), [1], 1_050, 900)
    log = PagedIdLog(store, HORIZON // 10, REMEMBER)
    assert send(log, [1] * 3, [920, 1_050, 1_179], 4_000).duplicate.all()
    assert not send(log, [1] * 2, [919, 1_180], 4_000).duplicate.any()
    assert send(log, [1], 1_050, 1_050 + REMEMBER).duplicate.all()
    assert send(log, [1], 1_050, 2_000 + REMEMBER).too_old.all()
    assert store.segments == {}
    assert json.loads(store.manifest)["archive"]["untimed"] == []


def test_ids_of_version_1_are_migrated_without_digests():
    store = MeteredStore()
    store.manifest = b'{"v":1,"forgotten":0,"slices":[[1000,1100,[[0,2]]]]}'
    store.segments["1000|1100|0"] = numbered_ids([1, 2]).tobytes()
    batch = numbered_ids([1, 2, 3]), np.full(3, 1_000), 500, np.zeros(3, bool), np.full(3, 7, np.uint32)
    assert verdicts(PagedIdLog(store, HORIZON).admit(*batch))[:3] == ([True, True, False], [False] * 3, [False] * 3)


def test_more_slices_than_the_manifest_lists_are_forgotten_safely():
    store, numbers = MeteredStore(), np.arange(10 * id_log._LISTED_ENDS)
    send(PagedIdLog(store, HORIZON), numbers, numbers * 100, NO_WATERMARK)
    assert len(store.manifest) < 3_000
    send(PagedIdLog(store, HORIZON), [], 0, 200_000 + HORIZON)
    admitted = send(PagedIdLog(store, HORIZON), numbers, numbers * 100, NO_WATERMARK)
    assert (admitted.too_old == (numbers < 2_000)).all()
    assert (admitted.duplicate == (numbers >= 2_000)).all()


@pytest.mark.parametrize("seed", range(examples(10)))
def test_a_merged_filter_finds_exactly_the_fingerprints_of_the_sheets_that_stay(seed):
    rng = np.random.default_rng(seed)
    # With a shift, all entries are in a few long groups.
    sheets = [np.sort(rng.integers(0, 1 << 64, 700, np.uint64) >> np.uint64(seed % 2 * 12)) for _ in range(80)]
    stays = rng.random(80) < 0.8
    halves = [
        IdFilter.merged([(IdFilter.of_sheet(sheet), np.ones(1, bool)) for sheet in half])
        for half in (sheets[:50], sheets[50:])
    ]
    merged = IdFilter(IdFilter.merged([*zip(halves, (stays[:50], stays[50:]), strict=True)]).data)
    prints = np.unique(fingerprints(np.concatenate([sheet[:20] for sheet in sheets])))
    expected = {
        (position, index)
        for index, number in enumerate(np.flatnonzero(stays))
        for position in np.flatnonzero(np.isin(prints, fingerprints(sheets[number]))).tolist()
    }
    assert {*zip(*(column.tolist() for column in merged.find(prints)), strict=True)} == expected


def test_the_state_of_version_5_does_not_change():
    """Savepoints contain these bytes."""
    store = MeteredStore()
    ids = np.array([[1, 2], [3, 4]], np.uint64)
    PagedIdLog(store, HORIZON).admit(ids, np.array([1_000, 1_001]), 0, np.zeros(2, bool), np.array([5, 6], np.uint32))
    assert json.loads(store.manifest) == {
        "v": 5,
        "limits": {"forgotten": 0, "lost": 0, "earliest": 1000, "ends": [1100], "unlisted": 0},
        "ids": {"next": 1, "tail": [0], "filters": []},
        "far_copies": {"next": 0, "tail": [], "filters": []},
        "void": {"next": 0, "tail": [], "filters": []},
        "archive": {"root": [[[0, 0], [], None], 0], "untimed": [], "indexes": [], "unindexed": []},
    }
    header = "02000000 e803000000000000 4c04000000000000 01 00 0000"
    words = "0100000000000000 0300000000000000 0200000000000000 0400000000000000"
    assert store.segments == {"it0": bytes.fromhex(f"{header} {words} 05000000 06000000 00 01")}
    assert IdRows.decode(store.segments["it0"]).time.tolist() == [1_000, 1_001]
    data = IdFilter.of_sheet(np.array([0x0000_0ABC_DEF0_0000], np.uint64)).data
    directory = bytes(2) + b"\x01\x00" * 2_047 + bytes(2)
    assert data == bytes.fromhex("01000000 01000000 00 02 0000") + directory + b"\x55\x00" + bytes(48) + b"\xe6"
    old = np.array([[0x0A0B_0C0D << 32, 2], [7 << 32, 4]], np.uint64)
    PagedIdLog(store, HORIZON, DAY).admit(old, np.array([1_000, 1_001]), 9_000, np.zeros(2, bool))
    assert store.segments["x800|1"] == bytes.fromhex("02000000 e803000000000000 01 000000 0d0c0b0a 07000000 00 01")


def filled(store, count, horizon, remember=None, *, step_ms=16):
    """Return a log that has seen ``count`` events in order."""
    log = PagedIdLog(store, horizon, remember)
    for numbers in np.split(np.arange(count), count // 10_000):
        assert not send(log, numbers, numbers * step_ms, int(numbers[0]) * step_ms).duplicate.any()
    return log


def held_bytes(make):
    """Return the memory that the result of a function holds, and the most that it took meanwhile."""
    tracemalloc.start()
    try:
        _result = make()
        return tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()


@full_suite_only
def test_an_id_takes_under_4_bytes_in_memory_and_in_a_restore_and_an_old_copy_reads_a_page():
    store, count = MeteredStore(), 1_100_000
    filled(store, count, 35 * DAY)
    assert store.largest <= 1 << 20
    assert store.written < 70 * count
    store.read = 0
    assert held_bytes(lambda: PagedIdLog(store, 35 * DAY))[0] < 3.5 * count
    assert store.read < 3.5 * count
    log = PagedIdLog(store, 35 * DAY)
    store.reads = store.read = 0
    assert send(log, [123_456], 0, 0).duplicate.all()
    assert (store.reads, store.read < 32_000) == (1, True)
    assert send(log, np.arange(100_000), 0, 0).duplicate.all()
    assert store.read < 35 * 100_000, "copies in their first order share pages"


@pytest.mark.release
@full_suite_only
def test_remembered_ids_take_no_memory_and_a_day_that_is_sent_again_reads_only_that_day():
    store, count, a_day = MeteredStore(), 1_000_000, 100_000
    log = filled(store, count, DAY // 2, 400 * DAY, step_ms=DAY // a_day)
    assert store.largest <= 5 << 20
    assert store.size() < 34 * count
    assert held_bytes(lambda: PagedIdLog(store, DAY // 2, 400 * DAY))[0] < 4 * a_day + 40 * id_sheets.SHEET_IDS
    store.reads = store.read = 0
    for numbers in np.split(np.arange(3 * a_day, 4 * a_day), 20):
        assert send(log, numbers, numbers * (DAY // a_day), 10 * DAY).duplicate.all()
    assert store.reads < a_day / 200
    assert store.read < 150 * a_day
    store.reads = 0
    for numbers in np.split(np.arange(5 * a_day, 6 * a_day), 20):
        assert send(log, numbers, numbers * (DAY // a_day) // 1_000 * 1_000, 10 * DAY).duplicate.all()
    assert store.reads < a_day / 100, "also in whole seconds"
    for number, is_copy in ((count, False), (7 * a_day, True)):
        send(log, [number + 1], 7 * DAY + DAY // 2, 10 * DAY)  # splits the leaves
        store.reads = store.read = 0
        assert send(log, [number + 2], 7 * DAY + DAY // 2, 10 * DAY).duplicate.tolist() == [is_copy]
        assert (store.reads < 20, store.read < 600_000) == (True, True), "any other old record reads a few pages"


@pytest.mark.release
@full_suite_only
@pytest.mark.parametrize("remember", [None, 2 * HOUR])
def test_old_pages_are_deleted_in_steps_even_with_event_times_far_ahead(remember):
    store = MeteredStore()
    log, sizes = PagedIdLog(store, HOUR, remember), []
    for numbers in np.split(np.arange(1_500_000), 150):
        send(log, numbers, np.where(numbers % 1_000, numbers * 16, 400 * DAY), int(numbers[0]) * 16)
        sizes.append(store.size())
    # With such times, a page needs 36 bytes for an id. Ids stay for one horizon more than their records are taken.
    assert max(sizes) < 40 * 1.2 * ((remember or HOUR) + HOUR) / 16
    assert store.size("if") < 4 * 1.2 * HOUR / 16
    send(log, [], 0, DAY)
    assert store.size("ip") > HOUR / 16 * 20, "one call does a part"
    for _ in range(10):
        send(log, [], 0, DAY)
    assert store.size("i") < 40 * 1_500
    assert store.size("a") + store.size("x") <= (0 if remember else 40 * HOUR / 16)
    assert send(log, np.arange(0, 1_500_000, 1_000), 400 * DAY, DAY).duplicate.all()


@full_suite_only
def test_many_void_ids_are_in_pages():
    store = MeteredStore()
    log = PagedIdLog(store, HORIZON)
    for numbers in np.split(np.arange(400_000), 40):
        log.void(numbered_ids(numbers))
    size = store.size()
    log.void(numbered_ids(np.arange(20_000)))
    assert (store.size(), store.largest <= 1 << 20) == (size, True)
    admitted = send(PagedIdLog(store, HORIZON), np.arange(399_000, 401_000), 0, DAY)
    assert admitted.duplicate.tolist() == [True] * 1_000 + [False] * 1_000


@full_suite_only
def test_a_migration_holds_no_more_than_the_old_run_that_it_reads():
    class Forgetful(MeteredStore):
        def write_segment(self, name, data):
            super().write_segment(name, b"" if name.startswith("ip") else data)

    store, count = Forgetful(), 1_000_000
    send(IdLog(store, DAY), np.arange(count), 0, 0)
    store.largest = 0
    assert held_bytes(lambda: PagedIdLog(store, DAY))[1] < 14 * count
    assert store.largest <= 1 << 20
    assert store.size("if") < 3.5 * count


@full_suite_only
def test_one_id_with_many_old_event_times_is_no_burden():
    log, times = PagedIdLog(MeteredStore(), HORIZON, 400 * DAY), np.arange(40_000) * (HORIZON + 1)
    assert not send(log, np.zeros(40_000), times, DAY).duplicate.any()
    assert send(log, np.zeros(40_000), times, DAY).duplicate.all()
