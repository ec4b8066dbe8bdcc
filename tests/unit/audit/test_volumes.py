"""A store with sealed volumes has the same files as one without, and its age costs little."""

import random
import shutil
from collections import Counter
from contextlib import contextmanager, suppress
from unittest.mock import Mock

import pytest

from surecount._util import clock
from surecount.audit.follow import stored_ids
from surecount.audit.follow.stored_ids import StoredIds
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.proofs.inline.replays import OwnReplays
from surecount.audit.subtotals import rules, upkeep, volumes
from surecount.audit.subtotals.manifest import LostFileError, checked_json
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.flink.storage import Folder
from surecount.errors import DeniedError, SurecountError
from surecount.history.versions import ConfigVersion
from surecount.model.spec import NEVER
from tests.support.examples import few_cases, full_suite_only
from tests.support.stores import HOUR, PIPELINE, RAW, VERSIONS, id_files, offsets_in, opened, search_for, write

NOTHING_DELETED = {RAW: 0}


@pytest.fixture(autouse=True)
def small_volumes(monkeypatch):
    monkeypatch.setattr(volumes, "OFFSETS", 10)


@pytest.fixture(autouse=True)
def no_search_for_retries(monkeypatch):
    """These stores have the ids of a few days. A search for retries would keep all of them."""
    monkeypatch.setattr(upkeep, "RETRY_MS", 0)


@pytest.fixture
def folder(tmp_path):
    return Folder(tmp_path.as_uri())


def filled(folder, end, begin=0):
    store = opened(folder)
    for offset in range(begin, end, 2):
        write(store, offset, offset + 2)
    upkeep.tidy(store, NOTHING_DELETED)
    assert not store.problem
    return store


def gaps(store, end):
    return [own[RAW] for own, file in store.pieces({RAW: (0, end)}) if file is None]


def sealed(path):
    return sorted(volumes.volume_of(index.name) for index in path.glob("*.index"))


def counting(monkeypatch, kind, *names):
    calls = Counter()

    def counted(name, method):
        def call(*arguments):
            calls[name] += 1
            return method(*arguments)

        return call

    for name in names:
        monkeypatch.setattr(kind, name, counted(name, getattr(kind, name)))
    return calls


def test_all_volumes_but_the_first_and_the_last_are_sealed(folder, tmp_path):
    filled(folder, 54)
    assert sealed(tmp_path) == [1, 2, 3, 4]
    assert len(opened(folder).heads()) == 4 + 4 + 3
    assert [own[RAW] for own, _ in opened(folder).pieces({RAW: (15, 22)})] == [(15, 16), (16, 18), (18, 20), (20, 22)]


@full_suite_only
def test_a_range_and_an_id_take_as_many_requests_at_five_times_the_age(folder, monkeypatch):
    calls = counting(monkeypatch, Folder, "files", "opened", "read")
    costs = []
    for begin, end in ((0, 40), (40, 200)):
        filled(folder, end, begin)
        calls.clear()
        store = opened(folder)
        assert all(file for _, file in store.pieces({RAW: (20, 26)}))
        assert offsets_in(search_for([13]).run(store.manifest, id_files(store))) == {13}
        costs.append({**calls})
    assert costs[0] == costs[1]


def test_the_check_for_lost_ids_does_not_go_through_all_files_for_each_one(folder, monkeypatch):
    monkeypatch.setattr(volumes, "OFFSETS", 1_000)
    store = filled(folder, 40)
    calls = counting(monkeypatch, Subtotals, "heads")
    assert StoredIds(store, {RAW: 40}, None, None).complete([], NOTHING_DELETED, None, None, 1)[0] == NEVER
    assert calls["heads"] <= 2


@pytest.mark.parametrize("how", ["searched", "verified"])
def test_a_lost_file_of_a_sealed_volume_becomes_a_gap_until_it_is_written_again(folder, tmp_path, how):
    store = filled(folder, 40)
    ((_, file),) = store.pieces({RAW: (22, 24)})
    (tmp_path / file.name).unlink()

    if how == "verified":
        store.refresh(verifies=True)
    else:
        with pytest.raises(LostFileError):
            search_for([23]).run(store.manifest, id_files(store))

    assert gaps(store, 40) == gaps(opened(folder), 40) == [(22, 24)]
    upkeep.tidy(store, NOTHING_DELETED)
    assert sealed(tmp_path) == [1, 2, 3]
    write(opened(folder), 22, 24)
    assert gaps(opened(folder), 40) == []


def test_a_file_that_is_missed_while_another_is_counted_again_is_counted_too(folder, tmp_path, monkeypatch):
    store = filled(folder, 40)
    store.manifest.remove(file.name for file in store.files({RAW: (20, 22)}))
    upkeep.tidy(store, NOTHING_DELETED)
    (tmp_path / store.files({RAW: (24, 26)})[0].name).unlink()
    monkeypatch.setattr(stored_ids, "subtotals_of", lambda ranges, **_: [write(store, *ranges[RAW])])
    stored = StoredIds(store, {RAW: 40}, PathwayPartitions(), OwnReplays(PIPELINE, {}))

    assert stored.complete([], NOTHING_DELETED, None, None, 1)[0] == NEVER
    assert sum(map(len, stored.near(search_for(range(40))))) == 40


def test_a_gap_was_read_by_the_time_of_the_next_file_and_not_of_its_series(folder, monkeypatch):
    store = opened(folder)
    for offset in {*range(0, 40, 2)} - {20}:
        monkeypatch.setattr(clock, "now_ms", lambda now_ms=offset: now_ms)
        write(store, offset, offset + 2)
    upkeep.tidy(store, NOTHING_DELETED)
    assert StoredIds(store, {RAW: 40}, None, None).complete([], {RAW: 30}, None, None, 99)[0] == 22
    assert [head.at_ms for head in store.heads() if head.ranges == {RAW: (22, 28)}] == [26]


def test_a_passing_error_hides_no_file_from_other_processes(folder):
    store = filled(folder, 40)
    with pytest.raises(LostFileError), store.manifest.opened(store.files({RAW: (22, 24)})[0].name):
        raise OSError("slow down")
    upkeep.tidy(store, NOTHING_DELETED)
    assert gaps(opened(folder), 40) == []


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_spare_file_goes_only_if_the_sealed_ones_are_still_there(folder, tmp_path, is_lost):
    store = filled(folder, 50)
    if is_lost:
        (tmp_path / store.files({RAW: (26, 28)})[0].name).unlink()
    write(store, 26, 30)
    for _ in range(2):
        upkeep.tidy(store, NOTHING_DELETED)
    store.refresh(verifies=True)
    assert gaps(store, 50) == []
    assert sum(file.records for file in store.files({RAW: (0, 50)})) == 50
    assert sealed(tmp_path) == [1, 2, 3, 4]


def test_an_old_series_that_could_not_be_divided_is_not_removed(folder, tmp_path, monkeypatch):
    filled(folder, 40)
    store = opened(folder, [*VERSIONS, ConfigVersion(PIPELINE, {RAW: 24})])
    later = clock.now_ms() + 31 * 24 * HOUR
    monkeypatch.setattr(clock, "now_ms", lambda: later)
    monkeypatch.setattr(store.manifest, "unseal", Mock(side_effect=[DeniedError("no"), None]))
    upkeep.remove_useless(store, NOTHING_DELETED)
    assert len([*tmp_path.rglob("*.zip")]) == 20


def test_a_lost_subfolder_is_a_gap_at_once(folder, tmp_path):
    filled(folder, 40)
    shutil.rmtree(tmp_path / "2")
    assert gaps(opened(folder), 40) == [(18, 28)]


@few_cases(1)
@pytest.mark.parametrize("may_write", [True, False])
@pytest.mark.parametrize("has_manifest", [True, False])
def test_a_changed_byte_in_an_index_loses_nothing(folder, tmp_path, monkeypatch, may_write, has_manifest):
    def denied(*_):
        raise DeniedError("no")

    filled(folder, 40)
    for index in tmp_path.glob("*.index"):
        index.write_bytes(index.read_bytes().replace(b'"records": ', b'"records":7'))
    if not has_manifest:
        (tmp_path / "manifest.json").unlink()
    for name in () if may_write else ("write", "delete"):
        monkeypatch.setattr(Folder, name, denied)

    store = opened(folder)
    assert [file.records for _, file in store.pieces({RAW: (0, 40)})] == [2] * 20
    assert not store.problem


def test_a_series_across_an_upgrade_that_its_writer_did_not_know_is_divided(folder, tmp_path):
    filled(folder, 40)
    store = opened(folder, [*VERSIONS, ConfigVersion(PIPELINE, {RAW: 24})])
    assert gaps(store, 40) == []
    upkeep.tidy(store, NOTHING_DELETED)
    assert {(18, 24), (24, 28)} <= {head.ranges[RAW] for head in store.heads()}
    assert sealed(tmp_path) == [1, 2, 3]


def test_sealed_files_expire_one_by_one_and_leave_no_subfolder(folder, tmp_path):
    store = filled(folder, 70)
    for _ in range(2):
        store.refresh()
        upkeep.tidy(store, {RAW: 35})
    assert gaps(opened(folder), 70) == [(0, 34)]
    assert opened(folder).manifest.expired == {RAW: 34}
    assert sorted(path.name for path in tmp_path.iterdir() if path.is_dir()) == [*"34567"]
    assert len([*tmp_path.rglob("*.zip")]) == 18


def test_ids_outlive_their_records_by_the_reach_of_the_search_for_retries(folder, monkeypatch):
    monkeypatch.setattr(upkeep, "RETRY_MS", 10 * HOUR)
    store = filled(folder, 40)
    for _ in range(2):
        store.refresh()
        upkeep.tidy(store, {RAW: 18})
    assert opened(folder).manifest.expired == {RAW: 8}


def test_a_writer_with_an_old_view_does_not_forget_what_has_expired(folder):
    stale = filled(folder, 40)
    upkeep.tidy(opened(folder), {RAW: 4})
    write(stale, 21, 23)
    assert opened(folder).manifest.expired == {RAW: 4}


def test_sealed_files_of_another_count_go_after_a_month(folder, tmp_path, monkeypatch):
    filled(folder, 40)
    monkeypatch.setattr(rules, "COUNT_VERSION", rules.COUNT_VERSION + 1)
    store = filled(folder, 40)
    assert (len([*tmp_path.rglob("*.zip")]), sealed(tmp_path)) == (40, [1, 2, 3])

    later = clock.now_ms() + 31 * 24 * HOUR
    monkeypatch.setattr(clock, "now_ms", lambda: later)
    upkeep.tidy(store, NOTHING_DELETED)
    assert (len([*tmp_path.rglob("*.zip")]), gaps(opened(folder), 40)) == (20, [])


def test_ids_that_only_files_of_another_count_have_stay_until_the_job_forgets_them(folder, monkeypatch):
    filled(folder, 40)
    monkeypatch.setattr(rules, "COUNT_VERSION", rules.COUNT_VERSION + 1)
    store = filled(folder, 42, 40)
    later = clock.now_ms() + 31 * 24 * HOUR
    monkeypatch.setattr(clock, "now_ms", lambda: later)

    upkeep.tidy(store, {RAW: 40})

    # The newest id is of hour 41, and ids are needed for three hours.
    assert [file.ranges[RAW] for file in store.foreign()] == [(38, 40)]
    assert store.manifest.expired == {RAW: 38}


@pytest.mark.parametrize("step", ["open", "read"])
def test_a_file_that_cannot_be_read_for_a_while_is_not_lost(folder, monkeypatch, step):
    store, really_opened = filled(folder, 2), Folder.opened
    (file,) = store.heads()

    @contextmanager
    def failing(self, name):
        if step == "open":
            raise SurecountError("slow down")
        with really_opened(self, name) as stream:
            yield Mock(wraps=stream, read=Mock(side_effect=OSError("slow down")))

    with monkeypatch.context() as patch:
        patch.setattr(Folder, "opened", failing)
        assert store.read(file, with_ids=True) is None and "cannot be read now" in store.problem

    assert store.heads() == [file] and store.read(file, with_ids=True) is not None


def test_a_manifest_that_cannot_be_read_is_not_replaced(folder, monkeypatch):
    stale = filled(folder, 40)
    upkeep.tidy(opened(folder), {RAW: 4})
    with monkeypatch.context() as patch, pytest.raises(SurecountError):
        patch.setattr(Folder, "read", Mock(side_effect=SurecountError("slow down")))
        stale.manifest.save()
    assert opened(folder).manifest.expired == {RAW: 4}


def test_the_digest_of_a_pipeline_without_code_is_that_of_release_0_4_0():
    assert rules.Rules(VERSIONS).digests == ["295591d3da1812adee4ad02a47b29dd6"]


def test_a_store_without_volumes_keeps_its_files_and_what_has_expired(folder, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(volumes, "OFFSETS", 1_000)
        files = [file.to_json() for file in filled(folder, 30, 4).heads()]
    folder.write(
        "manifest.json", checked_json({"version": 1, "files": files, "expired": {"raw": [4]}, "expired_ms": 9})
    )
    store = filled(folder, 60, 30)
    assert (gaps(store, 60), store.manifest.expired) == ([(0, 4)], {RAW: 4})


@few_cases(1)
@pytest.mark.parametrize("seed", range(12))
def test_writers_with_old_views_and_lost_indexes_neither_hide_nor_remove_a_record(folder, tmp_path, seed):
    chance = random.Random(seed)
    stores = [opened(folder) for _ in range(3)]
    written = set()
    for _ in range(50):
        store = chance.choice(stores)
        match chance.choice(["write", "write", "write", "tidy", "search", "lose"]):
            case "write":
                begin = 2 * chance.randrange(25)
                end = begin + chance.choice([2, 2, 2, 3, 6])
                write(store, begin, end)
                written.update(range(begin, end))
            case "tidy":
                store.refresh()
                upkeep.tidy(store, NOTHING_DELETED)
            case "search":
                with suppress(LostFileError):
                    assert offsets_in(search_for(range(60)).run(store.manifest, id_files(store))) <= written
            case "lose":
                chance.choice([tmp_path / "manifest.json", *sorted(tmp_path.glob("*.index"))]).unlink(missing_ok=True)

    for store in (*stores, opened(folder)):
        store.refresh(verifies=True)
        assert not store.problem
    assert offsets_in(search_for(range(60)).run(store.manifest, id_files(store))) == written
    on_disk = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*.zip")}
    assert {file.name for file in store.files({RAW: (0, 60)})} == on_disk
