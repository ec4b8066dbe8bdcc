"""Large days are judged from sorted copies: with the verdicts of their files, and at one cost for an id at any rate."""

import io
import shutil
from collections import Counter
from dataclasses import replace

import numpy as np
import pytest

from surecount.audit.scratch import spill
from surecount.audit.scratch.spill import rows_of, unhashed
from surecount.audit.subtotals import days, manifest, sorted_format, sorted_ids, upkeep
from surecount.audit.subtotals.archive import DAMAGE
from surecount.audit.subtotals.days import days_of
from surecount.audit.subtotals.id_rows import FILTERED, ID_ROW, IdRows
from surecount.audit.subtotals.id_screen import Likeness, PlainRecords
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.id_table import hashes_of_part
from surecount.audit.subtotals.sorted_format import SortedFile
from surecount.audit.subtotals.times import times_of
from surecount.audit.tasks import judging
from surecount.audit.tasks.judging import Judging
from surecount.audit.tasks.kinds import SortIds
from surecount.audit.tasks.planner import Planner
from surecount.history.dropped import DUPLICATE, KEPT
from surecount.history.stores import Folder
from tests.support.examples import examples, few_cases, full_suite_only
from tests.support.stores import HOUR, PIPELINE, RAW, VERSIONS, _nothing, opened

FILE = 400
LAST_HASH = (1 << 64) - 1


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    monkeypatch.setattr(judging, "PART_RECORDS", 2 * FILE)
    monkeypatch.setattr(judging, "UNSORTED_PARTS", 0)
    monkeypatch.setattr(sorted_ids, "FILE_ROWS", FILE)
    monkeypatch.setattr(sorted_format, "BLOCK_ROWS", 16)
    monkeypatch.setattr(spill, "ROWS", FILE // 10)


def any_rows(chance, size):
    """Few hashes, so that one fills several blocks. They are in order."""
    pool = np.array([0, LAST_HASH, *chance.integers(1 << 64, size=chance.integers(40), dtype=np.uint64)], np.uint64)
    varying = [name for name in ID_ROW.names if name not in ("id", "watermark") and chance.random() < 0.6]
    columns = {name: chance.integers(np.iinfo(ID_ROW[name]).max, size=size, dtype=ID_ROW[name]) for name in varying}
    return rows_of(ID_ROW, size, id=unhashed(np.sort(chance.choice(pool, size))), **columns)


@pytest.mark.parametrize("seed", range(examples(100)))
def test_any_rows_come_back_in_parts_and_by_id(seed):
    chance = np.random.default_rng(seed)
    rows = any_rows(chance, int(chance.choice([1, 16, 17, 200])))
    summary, content = sorted_format.encode(rows)
    file = SortedFile(io.BytesIO(content), summary)

    parts = int(chance.integers(1, 9))
    divided = [file.between(*hashes_of_part(number, parts)) for number in range(parts)]
    assert np.concatenate(divided).tolist() == rows.tolist()
    sought = np.append(chance.choice(rows["id"], 3), chance.integers(1 << 64, size=2, dtype=np.uint64))
    assert file.with_ids(IdSet(sought)).tolist() == rows[np.isin(rows["id"], sought)].tolist()


def test_each_changed_or_missing_byte_is_noticed():
    summary, content = sorted_format.encode(any_rows(np.random.default_rng(1), 40))
    for at in range(len(content)):
        for damaged in (content[:at], content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]):
            with pytest.raises(DAMAGE):
                SortedFile(io.BytesIO(damaged), summary).between(0, LAST_HASH)


class Meter:
    """A store whose tasks run here. It has files for the first two hours of each day."""

    is_remote = False

    def __init__(self, path, files_an_hour, days=2, seed=1, faults=0.0):
        self.path = path
        self.store = opened(Folder(path.as_uri()))
        self.done = Counter()
        chance = np.random.default_rng(seed)
        hours = [24 * day + hour for day in range(1, days + 1) for hour in (0, 1)]
        size = len(hours) * files_an_hour * FILE
        times = np.repeat(hours, size // len(hours)) * HOUR
        self.newest = times[::FILE].tolist()
        ids = chance.integers(1, 1 << 64, size=size, dtype=np.uint64)
        rows = rows_of(ID_ROW, size, id=ids, check=ids >> 40, content=1 + ids % 999, time=times, fate=KEPT)
        # Copies of any earlier record. With faults, some are kept or differ, and some records have no id.
        for copy in np.flatnonzero(chance.random(size) < 0.002 + faults)[1:].tolist():
            rows[copy] = rows[chance.integers(copy)]
            rows["fate"][copy] = KEPT if chance.random() < faults else DUPLICATE
            rows["content"][copy] += chance.random() < faults
        rows[chance.random(size) < 3 * faults] = rows_of(ID_ROW, 1, verdict=FILTERED, fate=KEPT)
        rows["position"] = np.arange(size)
        self.rows = rows
        for begin in range(0, size, FILE):
            self.write(begin)

    def write(self, begin, at_ms=100 * 24 * HOUR):
        rows = self.rows[begin : begin + FILE]
        newest_ms = self.newest[begin // FILE]
        subtotal = replace(
            _nothing(),
            records=Counter(raw=FILE),
            times=times_of(np.array([newest_ms])),
            newest_ms=newest_ms,
            ids=IdRows(rows, [("main", *RAW)]),
        )
        assert self.store.write(subtotal, {RAW: (begin, begin + FILE)}, level=3, at_ms=at_ms)

    def workers(self, _cost):
        return 1

    def run(self, work, _on_wait):
        worker = opened(work.folder)
        for task in work.shares[0]:
            try:
                list(task.run(worker))
            except manifest.LostFileError:
                continue
            self.done[type(task).__name__] += 1

    def days(self, begin=0):
        return days_of(self.store.pieces({RAW: (begin, len(self.rows))}, [RAW]))

    def judge(self, begin=0):
        """Judge the days from an offset on again, as a new command. Returns what their verdicts say."""
        self.done.clear()
        self.store = opened(self.store.manifest.folder)
        self.store.days.discard_all()
        files = self.store.heads()
        days = self.days(begin)
        Planner(PIPELINE, self.store, self, 1, None).finish_days(days, files)
        found = Judging(self.store, Likeness.of(PIPELINE, VERSIONS), files, {RAW: 0}, {})
        return [[*map(said, found.verdicts(day))] for day in days]

    def copies(self):
        return self.store.sorted_ids.names()


def said(verdict):
    ids = {name: sorted(getattr(verdict, name).tolist()) for name in ("suspects", "settled")}
    return vars(verdict) | ids | {"copies_before": +Counter(verdict.copies_before)}


@full_suite_only
@pytest.mark.parametrize("seed", range(examples(4)))
@pytest.mark.parametrize("begin", [0, 7 * FILE + 300])
def test_sorted_copies_give_the_verdicts_of_the_files(tmp_path, monkeypatch, seed, begin):
    monkeypatch.setattr(days, "HOUR_FILES", 2 + seed)
    meter = Meter(tmp_path, files_an_hour=3, days=3, seed=seed, faults=0.1)
    with monkeypatch.context() as patch:
        patch.setattr(judging, "UNSORTED_PARTS", 100)
        expected = meter.judge(begin)
    assert not meter.copies()

    assert meter.judge(begin) == expected
    assert meter.done["SortIds"] == len(meter.copies()) >= 6

    verdicts = [verdict for day in expected for verdict in day]
    assert all(any(verdict[name] for verdict in verdicts) for name in ("suspects", "relies_from"))
    assert any(verdict["copies_before"] for verdict in verdicts) == bool(begin)
    plain = PlainRecords()
    for verdict in verdicts:
        plain.add(verdict["plain"])
    assert plain.accounts["raw_in", "main"] == len(meter.rows) - begin


def test_a_copy_is_made_once_and_again_when_its_file_is_counted_again(tmp_path):
    meter = Meter(tmp_path, files_an_hour=2)
    before = meter.judge()
    assert (meter.judge(), meter.done["SortIds"]) == (before, 0)
    twice = int(meter.rows["id"][-1])
    assert twice not in [id for verdict in before[-1] for id in verdict["suspects"]]

    meter.rows["id"][0] = twice
    meter.write(0, at_ms=101 * 24 * HOUR)

    assert twice in [id for verdict in meter.judge()[-1] for id in verdict["suspects"]]
    assert (meter.done["SortIds"], len(meter.copies())) == (1, 4)


@few_cases(1)
@pytest.mark.parametrize("pattern", ["*.head", "*/*", "24-*/1"])
@pytest.mark.parametrize("loss", ["deleted", "cut", "exchanged"])
def test_a_lost_copy_is_made_again(tmp_path, pattern, loss):
    meter = Meter(tmp_path, files_an_hour=2)
    expected = meter.judge()
    lost = sorted((tmp_path / "sorted-ids").glob(pattern))
    other = max(path for path in (tmp_path / "sorted-ids").glob(pattern.replace("24", "49")))
    for path in lost:
        if loss == "deleted":
            path.unlink()
        elif loss == "cut":
            path.write_bytes(path.read_bytes()[:-30])
        elif path != other:
            shutil.copy(other, path)

    assert meter.judge() == expected
    assert meter.done["SortIds"] >= 1
    assert len(meter.copies()) == 4


def test_a_killed_sort_leaves_no_copy_and_its_files_are_removed(tmp_path):
    meter = Meter(tmp_path, files_an_hour=2)
    hour, *_ = days.hours_of(meter.days()[0].files, meter.store.version_of)
    steps = SortIds(hour).run(meter.store)
    while not [*tmp_path.glob("sorted-ids/*/*")]:
        next(steps)
    steps.close()
    assert not meter.copies()
    assert meter.store.sorted_ids.discard_all() == 1
    assert not [*tmp_path.glob("sorted-ids/*")]


def test_copies_go_with_their_files(tmp_path, monkeypatch):
    monkeypatch.setattr(upkeep, "RETRY_MS", 0)
    meter = Meter(tmp_path, files_an_hour=2)
    meter.judge()
    upkeep.remove_useless(meter.store, {RAW: 4 * FILE})
    assert len(meter.store.heads()) == 4
    assert {path.name[:2] for path in tmp_path.glob("sorted-ids/*")} == {"48", "49"}
    assert meter.store.discard({RAW: (0, len(meter.rows))})
    assert not [*tmp_path.glob("sorted-ids/*")]


def cost_of_an_id(path, monkeypatch, rate):
    """The opened files and the read and written bytes with which all days are sorted and judged, for each record."""
    meter = Meter(path, files_an_hour=2 * rate)
    cost = Counter()
    open_file, read, write = Folder.opened, manifest._WatchedStream.read, Folder.write

    def counted_open(folder, name):
        cost["opened"] += 1
        return open_file(folder, name)

    def counted_read(stream, size=None):
        content = read(stream, size)
        cost["read"] += len(content)
        return content

    def counted_write(folder, name, content):
        cost["written"] += len(content)
        write(folder, name, content)

    with monkeypatch.context() as patch:
        patch.setattr(days, "STRETCH_FILES", 1)  # nothing is merged
        patch.setattr(Folder, "opened", counted_open)
        patch.setattr(manifest._WatchedStream, "read", counted_read)
        patch.setattr(Folder, "write", counted_write)
        meter.store.manifest.save()
        cost.clear()
        meter.judge()
    return {name: amount / len(meter.rows) for name, amount in cost.items()}


@pytest.mark.release
@full_suite_only
@pytest.mark.parametrize("rates", [(1, 10), pytest.param((1, 10, 100), marks=full_suite_only)], ids=str)
def test_an_id_costs_the_same_at_any_rate(tmp_path, monkeypatch, rates):
    first, *others = (cost_of_an_id(tmp_path / str(rate), monkeypatch, rate) for rate in rates)
    for cost in others:
        assert cost == pytest.approx(first, rel=0.3)

    monkeypatch.setattr(judging, "UNSORTED_PARTS", 100)
    unsorted = cost_of_an_id(tmp_path / "unsorted", monkeypatch, 10)
    assert unsorted["opened"] > 4 * others[0]["opened"]
