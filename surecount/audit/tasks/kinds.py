"""The kinds of tasks. Each raises SurecountError, and yields after each step of its work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from surecount.audit.count.reading import batch_for
from surecount.audit.dedup.listed import Listed
from surecount.audit.outputs.offsets.version_plans import Plans, spread_ms
from surecount.audit.subtotals import id_rows, sorted_ids
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.collector import Collector
from surecount.audit.subtotals.count import CountedBatch, Inputs
from surecount.audit.subtotals.day_files import IdPart, IdVerdict
from surecount.audit.subtotals.days import Day, Hour, Intervals
from surecount.audit.subtotals.found_files import FoundFiles
from surecount.audit.subtotals.id_rows import ACCEPTED, ID_ROW, IdRows
from surecount.audit.subtotals.id_screen import Likeness, PlainRecords, are_copies, has_wrong_fates, screen
from surecount.audit.subtotals.id_search import IdSearch, SearchArea
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.manifest import LostFileError
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import added
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.dropped import DUPLICATE, TOO_OLD
from surecount.history.log import KafkaLog, Offsets, Reader

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

# A cost is a number of records that take as long to count. So many take as long as one of these:
_MERGED = 100
_SORTED = 40
_JUDGED = 50
_SEARCHED = 700


@dataclass(frozen=True)
class CountRange:
    """Count some offsets of Kafka into files."""

    ranges: Ranges
    pipeline: Pipeline
    timeout_s: float

    @property
    def cost(self) -> int:
        """Its number of offsets."""
        return size(self.ranges)

    def run(self, store: Subtotals) -> Iterator[None]:
        """A file is written after each million records, and at the end."""
        pipeline = self.pipeline
        versions = store.rules.versions
        plans = Plans(versions)
        listed = Listed(pipeline, self.timeout_s) if pipeline.is_inline else None
        inputs = Inputs(versions, plans, listed)
        collector = Collector(store, inputs, {at: begin for at, (begin, _) in self.ranges.items()})
        filled = {at: (begin, end) for at, (begin, end) in self.ranges.items() if begin < end}
        with (
            listed.opened(versions) if listed else nullcontext(),
            KafkaLog(pipeline.kafka, timeout_s=self.timeout_s).reader(filled, spread_ms(pipeline, plans)) as reader,
        ):
            while not reader.done:
                for counted in inputs.counted(batch_for(reader, len(plans.all))):
                    _advance(reader, counted)
                    collector.add(counted)
                _check(store)
                yield
            collector.flush({at: end for at, (_, end) in self.ranges.items()})
        _check(store)


@dataclass(frozen=True)
class MergeStretch:
    """Add up the totals of some files of a day."""

    stretch: Day

    @property
    def cost(self) -> int:
        """In counted records."""
        return 1 + self.stretch.records // _MERGED

    def run(self, store: Subtotals) -> Iterator[None]:
        """It reads no id."""
        version = store.version_of(self.stretch.files[0])
        plans = store.rules.plans(version)
        subtotals = []
        for file in self.stretch.files:
            with store.manifest.opened(file.name) as opened:
                subtotals.append(opened.subtotal(version, plans, with_ids=False))
            yield
        store.days.add_totals(self.stretch, added(subtotals, plans))


@dataclass(frozen=True)
class SortIds:
    """Copy the ids of an hour's files, in the order of their parts."""

    hour: Hour

    @property
    def cost(self) -> int:
        """In counted records."""
        return 1 + self.hour.records // _SORTED

    def run(self, store: Subtotals) -> Iterator[None]:
        """It reads each file once."""
        return store.sorted_ids.add(sorted_ids.name_of(self.hour), self._ids(store))

    def _ids(self, store: Subtotals) -> Iterator[IdRows]:
        for file in self.hour.files:
            with store.manifest.opened(file.name) as opened:
                ids = opened.in_part(0, 1)
            yield ids


class IdSource(NamedTuple):
    """A file, or the copy of an hour if it ``is_sorted``. A ``version`` of the job's configuration has counted it."""

    name: str
    version: int
    records: int
    is_sorted: bool = False

    def in_part(self, store: Subtotals, part: IdPart) -> Iterator[IdRows]:
        """Its rows of one part of the ids."""
        if self.is_sorted:
            yield from store.sorted_ids.in_part(self.name, part.number, part.parts)
            return
        with store.manifest.opened(self.name) as opened:
            ids = opened.in_part(part.number, part.parts)
        yield ids

    def with_ids(self, store: Subtotals, sought: IdSet) -> Iterator[IdRows]:
        """Its rows with some ids."""
        if self.is_sorted:
            yield from store.sorted_ids.with_ids(self.name, sought)
            return
        with store.manifest.opened(self.name) as opened:
            ids = opened.with_ids(sought)
        yield ids


@dataclass(frozen=True)
class JudgeIds:
    """Screen one part of a day's ids, which its ``own`` sources have, with their records in ``earlier`` ones.

    Only the records in the ranges ``before`` are taken from these. They have the offsets ``searched`` there.
    A copy is a suspect if its kept record is before the offsets ``kept_from``.
    """

    day: Day
    part: IdPart
    likeness: Likeness
    own: Sequence[IdSource]
    earlier: Sequence[IdSource]
    before: Ranges
    searched: Intervals
    kept_from: Offsets

    @property
    def cost(self) -> int:
        """In counted records."""
        own, earlier = (sum(source.records for source in sources) for sources in (self.own, self.earlier))
        return 1 + cost_of_judging(own, earlier) // self.part.parts

    def run(self, store: Subtotals) -> Iterator[None]:
        """The part's rows are in memory at once."""
        # 1. Read and count the day's own records.
        version = store.version_of(self.day.files[0])
        plain = PlainRecords()
        ranges = self.day.ranges
        copies_before: Counter[str] = Counter()
        is_wrong = False
        own = [IdRows(np.zeros(0, ID_ROW), ())]
        lost: list[LostFileError] = []
        for source in self.own:
            with _noting(lost):
                for ids in source.in_part(store, self.part):
                    is_inside = ids.are_in(ranges)
                    if not is_inside.all():
                        copies_before.update(self._copies_by_file(ids.only(~is_inside)))
                        ids = ids.only(is_inside)
                    plain.add(PlainRecords.among(ids, self.likeness))
                    is_wrong |= has_wrong_fates(ids.rows)
                    own.append(self._comparable(version, ids))
            yield
        rows = id_rows.joined(own)
        del own

        # 2. Find their earlier records. Files may overlap, so a record may be found twice.
        sought = IdSet(np.ascontiguousarray(rows.rows["id"]))
        found = [IdRows(np.zeros(0, ID_ROW), ())]
        for source in self.earlier if len(sought) else ():
            with _noting(lost):
                for ids in source.with_ids(store, sought):
                    before = ids.only(ids.are_in(self.before))
                    found.append(self._comparable(source.version, before))
            yield
        if lost:
            raise lost[0]
        earlier = id_rows.joined(found)
        _, once = np.unique(earlier.rows["position"], return_index=True)
        rows = id_rows.joined([rows, IdRows(earlier.rows[once], earlier.partitions)])

        # 3. Screen them together.
        is_earlier = np.arange(len(rows.rows)) >= len(rows.rows) - len(once)
        suspects, settled, is_relied_on = screen(rows.rows, is_earlier, self.likeness)
        relied_on = rows.only(is_relied_on)
        is_deleted = relied_on.are_in({at: (0, offset) for at, offset in self.kept_from.items()})
        suspects = np.concatenate([suspects, relied_on.rows["id"][is_deleted]])
        relies_from: dict[TopicPartition, int] = {}
        for at, offset in relied_on.only(~is_deleted).places():
            relies_from[at] = min(offset, relies_from.get(at, offset))
        verdict = IdVerdict(plain, suspects, settled, self.searched, relies_from, copies_before, is_wrong)
        store.days.add_verdict(self.part, verdict)

    def _copies_by_file(self, outside: IdRows) -> dict[str, int]:
        """The numbers of copies among some rows that the day's files have beyond its ranges."""
        copies = outside.only(are_copies(outside.rows))
        numbers = {}
        for ranges, file in self.day.pieces:
            if file is not None and ranges != file.ranges:
                numbers[file.name] = int(copies.are_in(file.ranges).sum())
        return numbers

    def _comparable(self, version: int, ids: IdRows) -> IdRows:
        accepted = ids.only(ids.rows["verdict"] == ACCEPTED)
        accepted.rows["content"] = self.likeness.contents(version, accepted.rows)
        return accepted


@dataclass(frozen=True)
class SeekIds:
    """Find the earlier records for one part of the ids in some ``new`` files, as the continuous audit would."""

    new: Day
    part: IdPart
    area: SearchArea

    @property
    def cost(self) -> int:
        """In counted records."""
        return 1 + cost_of_judging(self.new.records, self.area.records) // self.part.parts

    def run(self, store: Subtotals) -> Iterator[None]:
        """A copy is sought at its event time, and a record that is too old not at all."""
        several = []
        for file in self.new.files:
            with store.manifest.opened(file.name) as opened:
                rows = opened.in_part(self.part.number, self.part.parts).rows
            several.append(rows.compress((rows["verdict"] == ACCEPTED) & (rows["fate"] != TOO_OLD)))
            yield
        ids, times, fates = (np.concatenate([rows[name] for rows in several]) for name in ("id", "time", "fate"))
        del several
        search = IdSearch(ids, times, fates == DUPLICATE, self.area.reach_ms, self.area.recent_ms)
        FoundFiles(store.manifest.folder).add(self.part.name, search.run(store.manifest, self.area.files))


Task = CountRange | MergeStretch | SortIds | JudgeIds | SeekIds


def cost_of_judging(records: int, earlier_records: int) -> int:
    """That of all parts of a day, in counted records."""
    return records // _JUDGED + earlier_records // _SEARCHED


@contextmanager
def _noting(lost: list[LostFileError]) -> Iterator[None]:
    """Continue after a lost file. So one round of tasks finds all that has to be made again."""
    try:
        yield
    except LostFileError as error:
        lost.append(error)


def _advance(reader: Reader, counted: CountedBatch) -> None:
    """Keep the partitions at about one event time. So a file has few windows."""
    times = np.where(counted.judged.accepted, counted.judged.times, counted.timestamps)
    first = 0
    for at, messages in counted.runs:
        reader.advance(at, int(times[first + len(messages) // 2]))
        first += len(messages)


def _check(store: Subtotals) -> None:
    if store.problem:
        raise SurecountError(f"subtotals cannot be stored: {store.problem}")
