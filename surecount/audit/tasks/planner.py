"""Find out which results a reading lacks, and have a runner make them."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from surecount._util import clock
from surecount.audit.count.reading import Stored
from surecount.audit.proofs.copies.earlier import IdReach
from surecount.audit.proofs.inline.screened import Screened
from surecount.audit.subtotals import collector, day_files
from surecount.audit.subtotals.choice import divided, overlap, size
from surecount.audit.subtotals.day_files import IdPart, IdVerdict
from surecount.audit.subtotals.days import Day, clipped, covers, days_of, intervals_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.found_files import FoundFiles
from surecount.audit.subtotals.id_screen import Likeness
from surecount.audit.subtotals.id_search import Found, SearchArea
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.tasks.kinds import CountRange, EarlierFile, JudgeIds, MergeStretch, SeekIds, Task, cost_of_judging
from surecount.audit.tasks.work import LostWorkError, Runner, Work, shares_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.log import Offsets, OnProgress

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

LEAST_OFFSETS = 200_000
"""A reading of fewer offsets gains nothing by tasks."""
PART_RECORDS = 3_000_000
"""A part of a day's ids has about so many records at most. They are in memory at once."""
LEAST_MERGES = 4
"""A command merges only if each worker gets so many stretches. Fewer files it reads faster itself."""
_ROUNDS = 3
_PROGRESS_S = 3.0


def is_worth_tasks(ranges: Ranges, runner: Runner) -> bool:
    """Whether to prepare a reading. With a remote runner, the command must not count even a few records."""
    return runner.is_remote or size(ranges) >= LEAST_OFFSETS


class _Round(NamedTuple):
    """The tasks that are missing, for so many workers. ``undone`` tells how much of their cost is left."""

    tasks: Sequence[Task]
    workers: int
    undone: Callable[[], int]


class Planner:
    """Plans for one ``store``. Its methods raise SurecountError if Kafka or a remote runner fails.

    ``on_progress`` gets the cost of the finished tasks and of all, in counted records.
    """

    def __init__(
        self, pipeline: Pipeline, store: Subtotals, runner: Runner, timeout_s: float, on_progress: OnProgress | None
    ) -> None:
        self._pipeline = pipeline
        self._store = store
        self._runner = runner
        self._timeout_s = timeout_s
        self._on_progress = on_progress or (lambda _done, _total: None)
        self._likeness = Likeness.of(pipeline, store.rules.versions)

    def prepare(self, cut: Cut, reach: IdReach, *, is_scratch: bool) -> Stored:
        """Make all that a reading of a cut can use. Its ids are also sought within a ``reach`` before it.

        A store that ``is_scratch`` lacks the ids of deleted records, which only the job's own store may have.
        """
        store = self._store
        # Without stored files, the command finds earlier ids sooner than it would count their records.
        self.count(cut.sources, cut.skipped, reach.in_kafka if self._runner.is_remote else {})
        pieces = store.pieces(cut.sources, cut.skipped)
        days = days_of(pieces)
        earlier = store.around(reach.offsets if is_scratch else reach.in_kafka)
        has_all = all(piece.file for piece in (*pieces, *earlier))
        if not (self._pipeline.is_inline and has_all):
            self._settle(days, None, merges_all=False)
            return Stored(store, cut.skipped)

        files = [*store.files(reach.offsets), *(file for day in days for file in day.files)]
        begins = {at: reach.offsets.get(at, ends)[0] for at, ends in cut.sources.items()}
        # The reading takes a copy for unproven if Kafka has deleted its kept record.
        kept_from = {at: begin for at, (begin, _) in cut.sources.items() if at not in cut.skipped}
        judging = _Judging(store, self._likeness, files, begins, kept_from)
        self._settle(days, judging, merges_all=False)
        return Stored(store, cut.skipped, Screened.of(store, days, [*map(judging.verdicts, days)]))

    def count(self, ranges: Ranges, open_ended: Collection[TopicPartition], earlier: Ranges) -> None:
        """Count the offsets of some ranges that no file has, and those of ``earlier`` ones."""
        store = self._store

        def gaps() -> list[Ranges]:
            pieces = *store.around(earlier), *store.pieces(ranges, open_ended)
            return [piece.ranges for piece in pieces if piece.file is None]

        def undone() -> int:
            store.refresh()
            return sum(map(size, gaps()))

        def plan() -> _Round:
            missing = gaps()
            workers = self._runner.workers(sum(map(size, missing)))
            parts = [part for gap in missing for part in _equal_parts(gap, workers)]
            return _Round([CountRange(part, self._pipeline, self._timeout_s) for part in parts], workers, undone)

        before = gaps()
        self._run(plan)
        for gap in before:
            store.note_written(file for _, file in store.pieces(gap) if file is not None)

    def finish_days(self, days: Sequence[Day], files: Sequence[File]) -> None:
        """Merge and judge days that are over. Their ids are sought in ``files``."""
        begins = {at: 0 for day in days for at in day.ranges}
        judging = _Judging(self._store, self._likeness, files, begins, {}) if self._pipeline.is_inline else None
        self._settle(days, judging, merges_all=True)

    def seek(self, new: Day, area: SearchArea) -> list[Found] | None:
        """The earlier records of the ids in some whole files. None if one process would do, or a task has failed."""
        workers = self._runner.workers(cost_of_judging(new, area.records))
        if workers == 1 and not self._runner.is_remote:
            return None
        results = FoundFiles(self._store.manifest.folder)
        tasks = [SeekIds(new, part, area) for part in _id_parts(new, new.name(area), workers)]

        def missing() -> list[SeekIds]:
            names = results.names()
            return [task for task in tasks if task.part.name not in names]

        self._run(lambda: _Round(missing(), workers, lambda: sum(task.cost for task in missing())))
        return results.take([task.part.name for task in tasks])

    def _settle(self, days: Sequence[Day], judging: _Judging | None, *, merges_all: bool) -> None:
        results = self._store.days
        stretches = [one for day in days for one in day.stretches() if len(one.pieces) > 1 and one.is_whole]

        def plan() -> _Round:
            merges = [MergeStretch(one) for one in stretches if not results.has(results.totals_name(one))]
            unjudged = [day for day in days if judging.verdicts(day) is None] if judging else []
            cost = sum(task.cost for task in merges) + sum(judging.cost(day) for day in unjudged if judging)
            workers = self._runner.workers(cost)
            tasks: dict[str, Task] = {}
            if merges_all or len(merges) >= LEAST_MERGES * workers:
                tasks |= {results.totals_name(task.stretch): task for task in merges}
            for day in unjudged:
                assert judging is not None
                tasks |= {task.part.name: task for task in judging.tasks(day, workers)}
            results.written |= tasks.keys()

            def undone() -> int:
                results.refresh()
                return sum(task.cost for name, task in tasks.items() if not results.has(name))

            return _Round([*tasks.values()], workers, undone)

        results.refresh()
        self._run(plan)
        if self._pipeline.is_inline and judging is None:
            return  # it does not know which verdicts are needed
        # Another reading may begin or end within the first or the last day, and so needs other results for it.
        inner = {day.number for day in days[1:-1]}
        needed = [*map(results.totals_name, stretches), *(judging.result(day) for day in days if judging)]
        with suppress(SurecountError):
            results.remove_others(inner, needed)

    def _run(self, plan: Callable[[], _Round]) -> None:
        """Run the tasks of a plan. If workers are lost, plan again: only what is missing is repeated."""
        store = self._store
        for rounds_left in reversed(range(_ROUNDS)):
            tasks, workers, undone = plan()
            if not tasks or store.problem:
                return
            shares = shares_of(tasks, workers)
            work = Work(self._pipeline, store.manifest.folder, store.rules.versions, store.rules.digests, shares)
            progress = _Progress(sum(task.cost for task in tasks), undone, self._on_progress)
            try:
                self._runner.run(work, progress.report_at_times)
            except LostWorkError:
                if not rounds_left:
                    raise
            else:
                return
            finally:
                progress.report()


class _Judging:
    """Finds the verdicts on days, or their tasks.

    A verdict holds if it has searched what ``files`` have between the offsets ``begins`` and its day, and if it relies
    on no record before the offsets ``kept_from``.
    """

    def __init__(
        self, store: Subtotals, likeness: Likeness, files: Sequence[File], begins: Offsets, kept_from: Offsets
    ) -> None:
        self._store = store
        self._likeness = likeness
        self._files = [*{file.name: file for file in files}.values()]
        self._begins = begins
        self._kept_from = kept_from
        self._intervals = intervals_of(files)
        self._holding: dict[IdPart, IdVerdict] = {}

    def result(self, day: Day) -> str:
        """The name of a day's verdicts."""
        return day.name(day_files.VERSION, self._store.rules.digests, self._likeness)

    def verdicts(self, day: Day) -> list[IdVerdict] | None:
        """Those on all parts of a day. None if one is missing."""
        for division in self._divisions(day):
            if not self._missing(day, division):
                return [self._holding[part] for part in division]
        return None

    def cost(self, day: Day) -> int:
        """That of all its tasks."""
        return cost_of_judging(day, sum(file.records for file in self._earlier(day)))

    def tasks(self, day: Day, workers: int) -> list[JudgeIds]:
        """Continue a division that the workers can share evenly, or begin one."""
        divisions = [division for division in self._divisions(day) if len(division) % workers == 0]
        divisions.append(_id_parts(day, self.result(day), workers))
        missing = [self._missing(day, division) for division in divisions]
        fewest = min(missing, key=lambda some: len(some) / some[0].parts if some else 0)
        earlier = self._earlier(day)
        before = self._before(day)
        searched = clipped(self._intervals, before)
        return [JudgeIds(day, part, self._likeness, earlier, before, searched, self._kept_from) for part in fewest]

    def _divisions(self, day: Day) -> Iterator[list[IdPart]]:
        result = self.result(day)
        for parts in self._store.days.divisions(result):
            yield [IdPart(result, number, parts) for number in range(parts)]

    def _missing(self, day: Day, division: Sequence[IdPart]) -> list[IdPart]:
        needed = clipped(self._intervals, self._before(day))
        for part in division:
            verdict = None if part in self._holding else self._store.days.verdict(part)
            if verdict is None or not covers(verdict.searched, needed):
                continue
            if all(offset >= self._kept_from.get(at, 0) for at, offset in verdict.relies_from.items()):
                self._holding[part] = verdict
        return [part for part in division if part not in self._holding]

    def _before(self, day: Day) -> Ranges:
        return {at: (self._begins.get(at, begin), begin) for at, (begin, _) in day.ranges.items()}

    def _earlier(self, day: Day) -> list[EarlierFile]:
        before = self._before(day)
        files = (file for file in self._files if overlap(before, file.ranges))
        return [EarlierFile(file.name, self._store.version_of(file), file.records) for file in files]


class _Progress:
    """Looks at the store every few seconds: workers report nothing but their results."""

    def __init__(self, total: int, undone: Callable[[], int], on_progress: OnProgress) -> None:
        self._total = total
        self._undone = undone
        self._on_progress = on_progress
        self._due = clock.monotonic() + _PROGRESS_S
        on_progress(0, total)

    def report(self) -> None:
        began = clock.monotonic()
        self._on_progress(max(0, self._total - self._undone()), self._total)
        self._due = clock.monotonic() + max(_PROGRESS_S, 10 * (clock.monotonic() - began))

    def report_at_times(self) -> None:
        if clock.monotonic() >= self._due:
            self.report()


def _id_parts(day: Day, result: str, workers: int) -> list[IdPart]:
    """As many parts for each worker, which fit into memory."""
    parts = workers * max(1, math.ceil(day.records / (PART_RECORDS * workers)))
    return [IdPart(result, number, parts) for number in range(parts)]


def _equal_parts(gap: Ranges, workers: int) -> list[Ranges]:
    """As many parts for each worker, of a file's size at most. So each gets some of every time, large or small."""
    each = math.ceil(size(gap) / (workers * collector.MOST_RECORDS))
    return [part for part in divided(gap, workers * each) if size(part)]
