"""The benchmark ``large-store``: the subtotals of the large meter, in a real folder. Their content is made up.

No disk here holds them. So a sealed volume has one file for all its offsets, and a search opens a few files many times.
"""

from __future__ import annotations

import tempfile
import time
import tomllib
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import cache, partial
from itertools import cycle, pairwise
from pathlib import Path

import numpy as np

from benchmarks.live import reference
from benchmarks.tables import markdown
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.scratch.spill import leading_bits, rows_of
from surecount.audit.subtotals import upkeep, volumes
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.day_files import IdPart
from surecount.audit.subtotals.days import Day
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_screen import Likeness
from surecount.audit.subtotals.id_search import IdFile, IdSearch
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import Subtotal
from surecount.audit.subtotals.times import times_of
from surecount.audit.tasks.kinds import EarlierFile, JudgeIds
from surecount.cli.console import out
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.versions import ConfigVersion
from surecount.model.config import parse
from surecount.model.spec import DAY_MS, FOREVER, NEVER

_EVENTS_PER_MS = 100
_PARTITIONS = 64
_FILE = 1_000_000
_FILE_MS = _FILE // _EVENTS_PER_MS
_REAL_FILES = 16
_EARLIER_ROUNDS = 20
_PART_BITS = 5
_PART = 600_000 * _EVENTS_PER_MS >> _PART_BITS
"""The ids of ten minutes are sought in parts of so many."""
_OLD_COPIES = _PART // 500
_RECENT_MS = 2 * DAY_MS + 3_600_000


@cache
def _versions() -> list[ConfigVersion]:
    return [ConfigVersion(parse({"name": "large", **tomllib.loads(reference.toml("raw"))}, "the benchmark"))]


@cache
def _nothing() -> Subtotal:
    return Inputs(_versions(), Plans(_versions())).nothing(0)


def run() -> None:
    """Print three tables. Raises SurecountError if a search misses an id."""
    ages = markdown(("days", "files", "heads", "s to open", "s to tidy up"), [_of_age(days) for days in (40, 400)])
    searches = markdown(("search", "files", "CPU µs for each event"), [*_searches()])
    parts = markdown(("parts of a day", "CPU ms for a file of the day", "for an earlier file"), [*judged_parts()])
    out.print(ages, searches, parts, sep="\n", highlight=False, soft_wrap=True, markup=False)


def _of_age(days: int) -> list[str]:
    """The oldest volume and the newest one have all their files."""
    end = days * DAY_MS * _EVENTS_PER_MS // volumes.OFFSETS * volumes.OFFSETS
    sealed = range(volumes.OFFSETS - _FILE, end - volumes.OFFSETS, volumes.OFFSETS)
    bounds = [*range(0, sealed[0], _FILE), *sealed, *range(sealed[-1] + _FILE, end, _FILE)]
    begins = dict.fromkeys(_ranges(0, 0), 0)
    with _store() as store:
        for first, after in pairwise(bounds):
            times = ((first // _EVENTS_PER_MS, after // _EVENTS_PER_MS),)
            store.manifest = Manifest(store.manifest.folder)  # one that knows all files would be saved many times
            store.write(replace(_nothing(), records=Counter(raw=after - first), times=times), _ranges(first, after))
        store.refresh()
        upkeep.tidy(store, begins)
        open_s = _cpu_s(lambda: _opened(store.manifest.folder).pieces(_ranges(bounds[-60], bounds[-1])))
        tidy_s = _cpu_s(lambda: store.refresh(verifies=True)) + _cpu_s(lambda: upkeep.tidy(store, begins))
        return [str(days), f"{end // _FILE:,}", f"{len(store.heads()):,}", f"{open_s:.1f}", f"{tidy_s:.1f}"]


def _searches() -> Iterator[list[str]]:
    """One part's ids in the recent files, and its old copies in those of a month."""
    chance = np.random.default_rng(1)
    with _store() as store:
        stored = [_write_ids(store, number, chance) for number in range(_REAL_FILES)]
        names = cycle(file.name for _, file in store.pieces(_ranges(0, _REAL_FILES * _FILE)) if file)
        starts = range(0, 30 * DAY_MS, _FILE_MS)
        files = [IdFile(next(names), times_of(np.arange(ms - 2_000, ms + _FILE_MS, 500)), 0) for ms in starts]
        recent = files[: _RECENT_MS // _FILE_MS]

        ids = np.concatenate([_of_part(_ids(chance, _PART)) for _ in range(1 << _PART_BITS)])
        new = IdSearch(ids, np.zeros(len(ids), np.int64), np.zeros(len(ids), bool), DAY_MS, NEVER)
        recent_s = _cpu_s(lambda: new.run(store.manifest, recent))
        yield ["all ids, in two days", f"{len(recent):,}", f"{recent_s / _PART * 1e6:.0f}"]

        numbers = chance.integers(len(files), size=_OLD_COPIES)
        ids = np.array([chance.choice(stored[number % _REAL_FILES]) for number in numbers.tolist()])
        old = IdSearch(ids, numbers * _FILE_MS, np.ones(len(ids), bool), DAY_MS, FOREVER)
        began = time.process_time()
        found = old.run(store.manifest, files)
        old_s = time.process_time() - began
        if not np.isin(ids, found[0].rows["id"]).all():
            raise SurecountError("the search has missed an old copy", exit_code=1)
        yield ["0.2 % old copies, in a month", f"{len(files):,}", f"{old_s / _PART * 1e6:.0f}"]


def judged_parts() -> Iterator[list[str]]:
    """The task that judges one part of a day's ids, for each file of a million records that it opens."""
    chance = np.random.default_rng(1)
    with _store() as store:
        for number in range(_REAL_FILES):
            _write_ids(store, number, chance)
        pieces = store.pieces(_ranges(0, _REAL_FILES * _FILE))
        before, day = Day(0, pieces[: _REAL_FILES // 2]), Day(1, pieces[_REAL_FILES // 2 :])
        earlier = [EarlierFile(file.name, 0, _FILE) for file in before.files] * _EARLIER_ROUNDS
        likeness = Likeness.of(_versions()[0].pipeline, _versions())
        for parts in (4, 32, 1_024):
            part = IdPart(day.name(), 0, parts)
            alone, both = (JudgeIds(day, part, likeness, files, before.ranges, {}, {}) for files in ((), earlier))
            own_s, both_s = (_cpu_s(partial(list, task.run(store))) for task in (alone, both))
            yield [f"{parts:,}", f"{own_s / len(day.files) * 1e3:.1f}", f"{(both_s - own_s) / len(earlier) * 1e3:.1f}"]


def _write_ids(store: Subtotals, number: int, chance: np.random.Generator) -> U64:
    """Write a full file. Returns its ids of the first part."""
    ids = _ids(chance, _FILE)
    others = {name: chance.integers(1 << 14, size=_FILE) for name in ("check", "time", "content", "value")}
    rows = rows_of(ID_ROW, _FILE, id=ids, position=np.arange(_FILE), **others)
    partitions = [("main", *at) for at in _ranges(0, 0)]
    store.write(replace(_nothing(), ids=IdRows(rows, partitions)), _ranges(number * _FILE, (number + 1) * _FILE))
    return _of_part(ids)


def _ids(chance: np.random.Generator, size: int) -> U64:
    return chance.integers(1 << 64, size=size, dtype=np.uint64)


def _of_part(ids: U64) -> U64:
    return ids.compress(leading_bits(ids, _PART_BITS) == 0)


def _ranges(begin: int, end: int) -> Ranges:
    return {("raw", number): (begin // _PARTITIONS, end // _PARTITIONS) for number in range(_PARTITIONS)}


@contextmanager
def _store() -> Iterator[Subtotals]:
    with tempfile.TemporaryDirectory(prefix="surecount-store-") as folder:
        yield _opened(Folder(Path(folder).as_uri()))


def _opened(folder: Folder) -> Subtotals:
    store = Subtotals(Manifest(folder), _versions(), lambda topics: dict.fromkeys(topics, "an id"))
    store.refresh()
    return store


def _cpu_s(work: Callable[[], object]) -> float:
    began = time.process_time()
    work()
    return time.process_time() - began
