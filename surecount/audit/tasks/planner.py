"""Find out which results a reading lacks, and have a runner make them."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from surecount._util import clock
from surecount.audit.count.reading import Stored
from surecount.audit.proofs.copies.earlier import IdReach
from surecount.audit.proofs.inline.screened import Screened
from surecount.audit.subtotals import collector
from surecount.audit.subtotals.choice import divided, size
from surecount.audit.subtotals.days import DAY_HOURS, Day, days_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.found_files import FoundFiles
from surecount.audit.subtotals.id_screen import Likeness
from surecount.audit.subtotals.id_search import Found, SearchArea
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.tasks.judging import Judging, id_parts
from surecount.audit.tasks.kinds import CountRange, MergeStretch, SeekIds, Task, cost_of_judging
from surecount.audit.tasks.work import LostWorkError, Runner, Work, shares_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.log import OnProgress

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

LEAST_OFFSETS = 200_000
"""A reading of fewer offsets gains nothing by tasks."""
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
        judging = Judging(store, self._likeness, files, begins, kept_from)
        self._settle(days, judging, merges_all=False)
        if days:
            judging.remove_other_copies(range((days[0].number + 1) * DAY_HOURS, days[-1].number * DAY_HOURS), days)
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
        judging = Judging(self._store, self._likeness, files, begins, {}) if self._pipeline.is_inline else None
        self._settle(days, judging, merges_all=True)
        if judging and days:
            # A ``close`` of an older month sorts its ids again.
            judging.remove_other_copies(range((days[-1].number + 1) * DAY_HOURS), days)

    def seek(self, new: Day, area: SearchArea) -> list[Found] | None:
        """The earlier records of the ids in some whole files. None if one process would do, or a task has failed."""
        workers = self._runner.workers(cost_of_judging(new.records, area.records))
        if workers == 1 and not self._runner.is_remote:
            return None
        results = FoundFiles(self._store.manifest.folder)
        tasks = [SeekIds(new, part, area) for part in id_parts(new, new.name(area), workers)]

        def missing() -> list[SeekIds]:
            names = results.names()
            return [task for task in tasks if task.part.name not in names]

        self._run(lambda: _Round(missing(), workers, lambda: sum(task.cost for task in missing())))
        return results.take([task.part.name for task in tasks])

    def _settle(self, days: Sequence[Day], judging: Judging | None, *, merges_all: bool) -> None:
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
        for _ in range(_ROUNDS):
            if judging:
                self._sort(days, judging)
            self._run(plan)
            # A task that finds a sorted copy damaged has deleted it, and gives no verdict.
            if not (judging and judging.has_lost_copies()):
                break
        if self._pipeline.is_inline and judging is None:
            return  # it does not know which verdicts are needed
        # Another reading may begin or end within the first or the last day, and so needs other results for it.
        inner = {day.number for day in days[1:-1]}
        needed = [*map(results.totals_name, stretches), *(judging.result(day) for day in days if judging)]
        with suppress(SurecountError):
            results.remove_others(inner, needed)

    def _sort(self, days: Sequence[Day], judging: Judging) -> None:
        """Have the ids sorted that the missing verdicts on some days need."""
        wanted = judging.sorts([day for day in days if judging.verdicts(day) is None])

        def undone() -> int:
            return sum(task.cost for task in judging.undone(wanted))

        def plan() -> _Round:
            tasks = judging.undone(wanted)
            return _Round(tasks, self._runner.workers(sum(task.cost for task in tasks)), undone)

        self._run(plan)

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


def _equal_parts(gap: Ranges, workers: int) -> list[Ranges]:
    """As many parts for each worker, of a file's size at most. So each gets some of every time, large or small."""
    each = math.ceil(size(gap) / (workers * collector.MOST_RECORDS))
    return [part for part in divided(gap, workers * each) if size(part)]
