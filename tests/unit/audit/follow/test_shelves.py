"""The ids and digests of a continuous audit come back whole, however they were merged, and whenever it stopped."""

import json
import random

import numpy as np
import orjson
import pytest

from surecount.audit.dedup.events import EVENTS
from surecount.audit.follow import digest_files, id_files, shelf, window_digests
from surecount.audit.follow.id_files import OwnIds
from surecount.audit.follow.window_digests import add_digest, add_output, add_outputs
from surecount.audit.scratch.spill import rows_of
from surecount.audit.subtotals import id_table
from surecount.audit.subtotals.id_search import IdSearch
from surecount.errors import SurecountError
from surecount.model.spec import FOREVER, NEVER
from tests.support.examples import few_cases

HOUR = 3_600_000


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    monkeypatch.setattr(shelf, "AT_ONCE", 3)
    monkeypatch.setattr(id_table, "_PART_ROWS", 16)
    monkeypatch.setattr(id_table, "_BLOCK_ROWS", 24)
    monkeypatch.setattr(id_files, "MOST_ROWS", 200)


def events(chance, size, hour=0):
    ids = chance.integers(1 << 64, size=size, dtype=np.uint64)
    times = hour * HOUR + chance.integers(HOUR, size=size)
    return rows_of(EVENTS, size, id=ids, check=ids % 1000, time=times, origin=ids >> np.uint64(20), found=1)


def within(reach, ids, times):
    return IdSearch(ids, times, np.zeros(len(ids), bool), reach, FOREVER)


def found(own, search):
    return {row for rows in own.near(search) for row in rows.tolist()}


@few_cases(1)
@pytest.mark.parametrize("seed", range(5))
def test_committed_ids_are_found_near_their_time_until_they_are_dropped(seed, tmp_path):
    chance, folder = np.random.default_rng(seed), tmp_path / "shop.event-ids"
    own, kept, lost = OwnIds(folder), [], []
    for hour in range(14):
        own.add(new := events(chance, int(chance.choice([1, 30, 250])), hour))
        if chance.random() < 0.25:
            own = OwnIds(folder)  # a crash
            lost.append(new)
        else:
            own.commit({"hour": hour}, (hour - 9) * HOUR)
            kept.append(new)
    own.commit({}, 4 * HOUR)
    own, kept = OwnIds(folder), np.concatenate(kept)
    needed = kept[kept["time"] >= 4 * HOUR]
    everything = np.concatenate([kept, *lost])["id"].copy()

    assert {*needed.tolist()} <= found(own, IdSearch.everywhere(everything)) <= {*kept.tolist()}
    for reach in (0, HOUR):
        search = within(reach, needed["id"], needed["time"] + reach)
        assert found(own, search) == {*needed.tolist()}
    assert len([*folder.iterdir()]) == len(shelf.Shelf(folder).archives) + 1
    own.commit({}, 15 * HOUR)
    assert [file.name for file in folder.iterdir()] == ["head.json"]


def test_an_old_id_is_sought_only_in_the_files_of_its_time(tmp_path):
    chance, own = np.random.default_rng(0), OwnIds(tmp_path / "shop.event-ids")
    for hour in range(0, 20, 4):
        own.add(last := events(chance, 100, hour))
        own.commit({}, NEVER)
    assert len(own.near(within(HOUR, last["id"], last["time"]))) == 1


@pytest.mark.parametrize("name", ["1.zip", "head.json"])
def test_a_changed_byte_is_named(tmp_path, name):
    own, rows = OwnIds(tmp_path / "shop.event-ids"), events(np.random.default_rng(0), 10)
    own.add(rows)
    own.commit({"positions": {"in": [10]}}, NEVER)
    content = bytearray((file := tmp_path / "shop.event-ids" / name).read_bytes())
    content[45] ^= 1
    file.write_bytes(content)
    with pytest.raises(SurecountError, match=f"{name} is missing or damaged"):
        OwnIds(file.parent).near(IdSearch.everywhere(rows["id"].copy()))


def test_an_archive_with_other_rows_is_named_when_it_is_merged(tmp_path):
    chance, own = np.random.default_rng(0), OwnIds(folder := tmp_path / "shop.event-ids")
    for size in (5, 12):
        own.add(events(chance, size))
        own.commit({}, NEVER)
    (folder / "1.zip").write_bytes((folder / "2.zip").read_bytes())
    own.add(events(chance, 1))
    with pytest.raises(SurecountError, match=r"1\.zip is missing or damaged"):
        own.commit({}, NEVER)


def test_digests_add_up_over_commits_and_merges(tmp_path):
    chance, folder, expected = random.Random(0), tmp_path / "shop.digests", {}
    for number in range(40):
        new = {("a", chance.randrange(9) * HOUR, "[]"): {"count": [1, chance.getrandbits(126)]} for _ in range(3)}
        digest_files.DigestFiles(folder).commit({"number": number}, new)
        for window, digest in new.items():
            add_digest(expected.setdefault(window, {}), digest)

    wanted = {window: digest for window, digest in expected.items() if 2 * HOUR <= window[1] < 5 * HOUR}
    assert digest_files.read(folder, 2 * HOUR, 5 * HOUR) == ({"number": 39}, wanted)
    assert len([*folder.iterdir()]) < 10


PLAIN = {"sum": [0, -5, 2**63 - 1], "max": ["0.00", "-1.50", "12.34"], "distinct": [0, 3]}
OTHERS = [None, 1.5, 10**30, "1.5", 7, True, {"sum": 3, "count": 2}]
KEYS = ["ada", "it's", 'a"b\\', "ü", 5, True, None]
ODD_KEYS = ["x" * 2_500, "a\0" * 600, "cut␀#" + "0" * 64, 10**20]


def output(chance, is_plain):
    is_odd = not is_plain and chance.random() < 0.2
    hour = chance.randrange(3)
    members = {
        "aggregate": chance.choice("ab"),
        "key": {name: chance.choice(KEYS + ODD_KEYS * is_odd) for name in ("k", "l")[: chance.randrange(3)]},
        "start": f"2025-01-01T0{hour}:00:00Z",
        "end": f"2025-01-01T0{hour + 1}:00:00Z",
        "count": chance.randrange(1, 9),
    }
    for kind, values in PLAIN.items():
        members[kind] = {"x": chance.choice(OTHERS if is_odd and chance.random() < 0.3 else values)}
    if is_odd and chance.random() < 0.3:
        members["sum"]["y"] = 1
    members |= chance.choice([{}, {"late_by_ms": 5}, {"partial": True} if is_odd else {}])
    return json.dumps(members, separators=(",", ":"), ensure_ascii=False).encode()


@few_cases(3)
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("is_plain", [True, False])
def test_outputs_have_the_same_digests_together_as_one_by_one(seed, is_plain, monkeypatch):
    chance = random.Random(seed)
    values = [output(chance, is_plain) for _ in range(150)]
    values += [] if is_plain else [None, b"", b"[]", b"{", orjson.dumps({"aggregate": [], "key": 1})]
    sign, expected, together = chance.choice([1, -1]), {}, {}
    for value in values:
        add_output(expected, value, sign)
    if is_plain:
        monkeypatch.delattr(window_digests, "add_output")

    add_outputs(together, values, sign)

    assert together == expected
