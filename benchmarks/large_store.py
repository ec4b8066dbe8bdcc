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

from benchmarks.tables import markdown
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.origins import OFFSET_BITS
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.scratch.spill import hashed, leading_bits, rows_of, unhashed
from surecount.audit.subtotals import sorted_ids, upkeep, volumes
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.day_files import IdPart
from surecount.audit.subtotals.days import DAY_HOURS, Day, Hour
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_screen import Likeness
from surecount.audit.subtotals.id_search import IdFile, IdSearch
from surecount.audit.subtotals.id_table import hashes_of_part
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import Subtotal
from surecount.audit.subtotals.times import times_of
from surecount.audit.tasks.judging import PART_RECORDS
from surecount.audit.tasks.kinds import IdSource, JudgeIds, SortIds
from surecount.cli.console import out
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.dropped import KEPT
from surecount.history.versions import ConfigVersion
from surecount.model.config import parse
from surecount.model.spec import DAY_MS, FOREVER, NEVER
from tests.support import reference_meter

_EVENTS_PER_MS = 100
_PARTITIONS = 64
_FILE = 1_000_000
_FILE_MS = _FILE // _EVENTS_PER_MS
_REAL_FILES = 16
_COLUMN_BITS = {"check": 24, "time": 14, "content": 24, "value": 16}
_HOUR_FILES = 8
_DAY_PARTS = _HOUR_FILES * _FILE * DAY_HOURS // PART_RECORDS
_EARLIER_DAYS = 50
_HOUR_COPIES = PART_RECORDS // 500 // (30 * DAY_HOURS)
"""So many of a part's ids are old copies of each earlier hour."""
_PART_BITS = 5
_PART = 600_000 * _EVENTS_PER_MS >> _PART_BITS
"""The ids of ten minutes are sought in parts of so many."""
_OLD_COPIES = _PART // 500
_RECENT_MS = 2 * DAY_MS + 3_600_000


@cache
def _versions() -> list[ConfigVersion]:
    return [ConfigVersion(parse({"name": "large", **tomllib.loads(reference_meter.toml("raw"))}, "the benchmark"))]


@cache
def _nothing() -> Subtotal:
    return Inputs(_versions(), Plans(_versions())).nothing(0)


def run() -> None:
    """Print three tables. Raises SurecountError if a search misses an id."""
    ages = markdown(("days", "files", "heads", "s to open", "s to tidy up"), [_of_age(days) for days in (40, 400)])
    searches = markdown(("search", "files", "CPU µs for each event"), [*_searches()])
    parts = markdown(("the ids of a day", "CPU ms for a million"), [*judged_parts()])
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
        stored = [_of_part(_write_ids(store, number, _ids(chance, _FILE))) for number in range(_REAL_FILES)]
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
    """The tasks that sort an hour's ids and judge one part of a day's, for each million ids.

    The part has its full size, and each earlier hour has as many rows in its range as the large meter's would.
    """
    chance = np.random.default_rng(1)
    with _store() as store:
        earlier_ids = np.concatenate([_write_ids(store, number, _ids(chance, _FILE)) for number in range(_HOUR_FILES)])
        own_ids = unhashed(_ids(chance, PART_RECORDS) // np.uint64(_DAY_PARTS))
        own_ids[:_HOUR_COPIES] = earlier_ids[hashed(earlier_ids) <= hashes_of_part(0, _DAY_PARTS)[1]][:_HOUR_COPIES]
        for number, ids in enumerate(own_ids.reshape(-1, _FILE), _HOUR_FILES):
            _write_ids(store, number, ids)
        pieces = store.pieces(_ranges(0, _HOUR_FILES * _FILE + PART_RECORDS))
        before, day = Day(0, pieces[:_HOUR_FILES]), Day(1, pieces[_HOUR_FILES:])

        hours = [Hour(0, 0, before.files), Hour(1, 0, day.files)]
        sort_s, _ = (_cpu_s(partial(list, SortIds(hour).run(store))) for hour in hours)
        earlier, own = (IdSource(sorted_ids.name_of(hour), 0, hour.records, is_sorted=True) for hour in hours)
        stored = store.manifest.folder.folder("sorted-ids").folder(earlier.name).size()
        yield [f"sort, into {stored / earlier.records:.0f} B each", f"{sort_s / _HOUR_FILES * 1e3:.0f}"]

        likeness = Likeness.of(_versions()[0].pipeline, _versions())
        alone = JudgeIds(day, IdPart(day.name(), 0, _DAY_PARTS), likeness, [own], (), before.ranges, {}, {})
        both = replace(alone, earlier=[earlier] * DAY_HOURS * _EARLIER_DAYS)
        own_s, both_s = (_cpu_s(partial(list, task.run(store))) for task in (alone, both))
        millions = PART_RECORDS / _FILE
        yield ["judge", f"{own_s / millions * 1e3:.0f}"]
        yield ["seek in one earlier day", f"{(both_s - own_s) / millions / _EARLIER_DAYS * 1e3:.1f}"]


def _write_ids(store: Subtotals, number: int, ids: U64) -> U64:
    """Write a full file, and return its ids. Each column has as many bits as the large meter's."""
    chance = np.random.default_rng(number)
    others = {name: chance.integers(1 << bits, size=_FILE) for name, bits in _COLUMN_BITS.items()}
    records = np.arange(number * _FILE, (number + 1) * _FILE)
    positions = records % _PARTITIONS << OFFSET_BITS | records // _PARTITIONS
    rows = rows_of(ID_ROW, _FILE, id=ids, position=positions, fate=KEPT, **others)
    partitions = [("main", *at) for at in _ranges(0, 0)]
    subtotal = replace(_nothing(), records=Counter(raw=_FILE), ids=IdRows(rows, partitions))
    store.write(subtotal, _ranges(number * _FILE, (number + 1) * _FILE))
    return ids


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
