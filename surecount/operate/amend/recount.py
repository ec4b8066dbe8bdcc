"""Count windows again from the raw topics, and write adjustments (docs/guides/corrections.md)."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

from surecount._util import clock
from surecount._util.sorting import Sorted
from surecount.answers.view import places
from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.code import users_code
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.transactional_producer import Record
from surecount.errors import SurecountError
from surecount.fates.records.taken_in import taken_in
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.defaults import continuing
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input.lost_books import check_may_amend
from surecount.history.evidence.rules import other_rules
from surecount.history.journal.entries import Cut, MoveCounts, Origin, Recount, Span, encode, positions
from surecount.history.journal.log import Journal, without
from surecount.history.journal.reading import end_of_journal, read_journal
from surecount.history.journal.writing import OvertakenError, append, retried
from surecount.history.ledger import history
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import between
from surecount.history.periods.bounds import zone_of
from surecount.history.retired import with_retired
from surecount.history.runs import read_runs, reads_other_topics
from surecount.history.scope import Scope, since
from surecount.history.versions import NO_PAST, ConfigVersion
from surecount.history.zones import rules_in
from surecount.model.config import Pipeline
from surecount.model.config.kept_rules import following
from surecount.model.config.stored import config_of
from surecount.model.refusals import check_codes
from surecount.operate.amend import (
    counting,
    recount_copies,
    recount_failures,
    recount_limits,
    recount_plan,
    recount_rejects,
)
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.job_state import JobState, UnlistedError
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.new_rejects import NewRejects
from surecount.operate.amend.moves.summary import Moves
from surecount.operate.amend.recount_differences import Comparison, OpenWindows, Row, compare
from surecount.operate.amend.recount_input import Input, without_needless
from surecount.operate.amend.recount_moves import RecountMoves
from surecount.operate.amend.recount_plan import Plan
from surecount.operate.amend.recount_range import ranges
from surecount.operate.amend.replays import check_no_replay
from surecount.operate.amend.totals import cell_of, read_totals
from surecount.operate.amend.void_request import check_reason
from surecount.operate.amend.weights import Weights

_COMMITS = 4
_DEPLOY = "run `surecount deploy` first; `--dry-run` shows what the file would change"


@dataclass(frozen=True)
class Options:
    """What to recount: the windows of ``aggregates``, or of all, that overlap the time from ``since`` to ``until``.

    With ``trust_timestamps``, deleted records are taken to be no newer than the first records that remain.
    ``timeout_s`` limits the wait for the running jobs to commit what they have to read. ``is_rebuilding`` says
    that the generation is not yet the current one. With ``lists_all``, the outcome has all differences. ``accept`` has
    the codes of the moves that are consented to.
    """

    since: str
    until: str
    reason: str
    aggregates: Sequence[str] = ()
    zone: str | None = None
    dry_run: bool = False
    trust_timestamps: bool = False
    parallelism: int = 1
    timeout_s: float = 120.0
    is_rebuilding: bool = False
    lists_all: bool = False
    accept: Collection[str] = ()
    precedes_upgrade: bool = False
    """Whether a dry run decides on a deploy. The jobs may then have other rules, and it refuses like a real one."""
    names_time: Callable[[int], str] | None = None
    """Words the ``--from`` that a refusal offers, if the command has its own words."""


@dataclass(frozen=True)
class Recounted:
    """What a recount has found. ``id`` names its entry in the journal; it is None if nothing was written."""

    plan: Plan
    comparison: Comparison = field(default_factory=lambda: Comparison({}))
    tally: counting.Tally | None = None
    notes: tuple[str, ...] = ()
    dry_run: bool = False
    id: str | None = None
    moves: Moves = field(default_factory=Moves)

    @property
    def adjustments(self) -> int:
        """The number of keys and windows that differ."""
        return self.comparison.adjustments

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``--json``."""
        changes = self.comparison.aggregates
        return {
            "id": self.id,
            "dry_run": self.dry_run,
            **self.plan.to_dict(),
            "records": self.tally and asdict(self.tally),
            "moves": self.moves.to_list(),
            "adjustments": self.adjustments,
            "aggregates": [{"aggregate": name, **one.to_dict()} for name, one in changes.items()],
            "differences": [row.to_dict() for one in changes.values() for row in one.first],
            "notes": [*self.plan.notes, *self.notes],
        }


class Observer:
    """Is told how a recount proceeds, and agrees to it. Subclasses override what they need."""

    def __init__(self, on_note: Callable[[str], object] = lambda _: None) -> None:
        self._on_note = on_note

    def step(self, text: str) -> None:
        """A step begins."""

    def progress(self, done: int, total: int) -> None:
        """The present step has done so many units."""

    def note(self, text: str) -> None:
        """There is something that the user has to know."""
        self._on_note(text)

    def planned(self, plan: Plan) -> None:
        """The plan is made; nothing is counted yet."""
        for text in plan.notes:
            self.note(text)

    def counted(self, found: Recounted) -> None:
        """The differences are known."""

    def confirm(self, found: Recounted) -> None:
        """Raise to write nothing."""

    def produced(self) -> None:
        """All records are sent, and the commit is next."""


def recount(
    pipeline: Pipeline,
    file: Path,
    flink: Flink,
    environment: Mapping[str, str],
    options: Options,
    observer: Observer | None = None,
) -> Recounted:
    """Recount, and write adjustments and entry in one transaction. Raises SurecountError; a refusal has exit code 1.

    If another command changes the numbers meanwhile, it counts again.
    """
    observer = observer or Observer()
    check_options(pipeline, options)
    return retried(lambda: _Attempt(pipeline, file, flink, dict(environment), options, observer).run(), observer.note)


def check_options(pipeline: Pipeline, options: Options) -> None:
    """Raise SurecountError for wrong usage."""
    check_reason(options.reason, "say why the numbers change")
    check_codes("recount", options.accept)
    ranges(pipeline, options.since, options.until, options.aggregates, options.zone)


class _Attempt:
    """One plan, count and commit, against one state of the journal."""

    def __init__(
        self, pipeline: Pipeline, file: Path, flink: Flink, environment: dict[str, str], options: Options, to: Observer
    ) -> None:
        self._file, self._flink, self._environment, self._options, self._to = file, flink, environment, options, to
        to.step("reading the run ledger")
        self._journal = read_journal(pipeline)
        if not options.is_rebuilding:
            check_may_amend(pipeline, flink, self._journal, memories_of(places.located(pipeline, file)))
        self._runs, changes = read_runs(pipeline, file, flink)
        self._notes: list[str] = []
        if changes:
            message = f"{file.name} counts differently from the newest run ({'; '.join(changes)})"
            if not options.dry_run:
                raise SurecountError(message, _DEPLOY, exit_code=1)
            if not options.precedes_upgrade:
                self._note(f"{message}: a recount needs `surecount deploy` first")
        # The windows have the bounds that the job gives them, whatever tzdata is installed here.
        self._zones = rules_in(self._runs.aggregate[-1], pipeline)
        pipeline = continuing(pipeline, self._runs.reading)
        pipeline = with_retired(pipeline, flink, self._note, precedes_upgrade=options.precedes_upgrade)
        self._as_written = pipeline
        self._pipeline = resolved(following(pipeline, self._zones))
        self._history = history(pipeline, flink)
        self._limits = recount_limits.limits(self._pipeline, self._runs.aggregate[-1].limits, self._note)

    def _note(self, text: str) -> None:
        self._notes.append(text)
        self._to.note(text)

    def run(self) -> Recounted:
        try:
            return self._run(takes_open=not self._options.is_rebuilding)
        except UnlistedError as error:
            self._note(f"counting again, without the open windows: {error.message}")
            return self._run(takes_open=False)

    def _run(self, *, takes_open: bool) -> Recounted:
        pipeline, options = self._pipeline, self._options
        asked = ranges(pipeline, options.since, options.until, options.aggregates, options.zone)
        self._to.step("waiting for a checkpoint")
        cut = take_cut(
            self._with_topics_of_job(), Weights, flink=self._flink, history=self._history,
            spans=[one.span for one in asked], timeout_s=options.timeout_s, on_note=self._to.note,
            on_wait=self._to.step,
        )  # fmt: skip
        # A restored job shows no watermark until its next record, but an entry may know which windows have closed.
        known = [entry.cut.closed_until for entry in self._journal.own if self._runs.keep_closed_since(entry.at)]
        cut = replace(cut, closed_until=max([cut.closed_until, *known]))
        self._to.step("looking for the input")
        plan = recount_plan.plan(pipeline, asked, cut, self._runs, self._journal, self._history, takes_open=takes_open)
        if plan.input is not None:
            past = self._history.get("aggregate", NO_PAST)
            plan = replace(plan, input=without_needless(plan.input, pipeline, self._limits, plan.spans, past))
        self._to.planned(plan)
        if plan.input is None:
            self._note("the range has no window that can be counted yet, so nothing was recounted")
            return Recounted(plan, notes=tuple(self._notes), dry_run=options.dry_run)
        if (found := self._finish(plan, plan.input)) is not None:
            return found
        whole = replace(plan.input, begins=plan.input.lows, needless=())
        found = self._finish(replace(plan, input=whole), whole)
        assert found is not None
        return found

    def _with_topics_of_job(self) -> Pipeline:
        """Before an upgrade, the job will never catch up with a topic that only the file has."""
        pipeline = self._pipeline
        was = self._runs.reading[-1].pipeline(pipeline)
        if not reads_other_topics(self._as_written, pipeline.reading_job, was):
            return pipeline
        return resolved(with_retired(was, self._flink))

    def _finish(self, plan: Plan, raw: Input) -> Recounted | None:
        """Count, compare and commit. Returns None if a difference may come from records that were not read."""
        pipeline, options, head = self._pipeline, self._options, self._journal.next_head()
        read = {at: (raw.begins[at], end) for at, end in raw.ends.items()}
        first, after = min(span.begin for span in plan.spans), max(span.end for span in plan.spans)
        scope = (
            None
            if raw.begins == raw.lows
            else Scope.of(first, after, [pipeline, *(run.pipeline() for run in self._runs.reading)])
        )
        self._to.step("looking for replayed rejects")
        replayed = recount_rejects.replayed_originals(pipeline, read, self._to.progress, scope)
        search = self._search(plan, raw, scope, replayed)
        entry_id, limit = f"recount-{head['number']}", self._limits.get(pipeline.topics.rejects)
        with (
            closing(NewRejects(pipeline, entry_id, limit)) as new_rejects,
            Adjustments(pipeline, entry_id, options.reason, plan.cut) as adjustments,
        ):
            # The moves come first, so that a refusal need not wait for the job.
            moves = self._moves(search, new_rejects) if search.has_other_rules else Moves()
            counted = self._count(plan, raw, replayed, scope)
            comparison = self._compare(plan, raw, scope, counted, adjustments, moves)
            if why := self._why_read_all(plan, raw, comparison):
                self._note(f"counting again from the first offsets: {why}")
                return None
            self._check_doubts(raw, comparison)
            if not search.has_other_rules and search.may_hide_moves(comparison, counted.tally):
                moves = self._moves(search, new_rejects)
            self._check_consent(unseen := [*search.doubts_of_lost_code(comparison)])
            rejects = chain(recount_rejects.rejects_in(pipeline, scope, self._to.progress), new_rejects.rejects())
            if note := recount_failures.check(counted, rejects, self._history, is_lowered=bool(comparison.lowered)):
                self._note(note)
            found = Recounted(plan, comparison, counted.tally, tuple(self._notes), options.dry_run, moves=moves)
            self._to.counted(found)
            needed = sorted({doubt.code for doubt in (*search.doubts(moves), *unseen)})
            entry = Recount(
                **head, cut=plan.cut, reason=options.reason, spans=plan.spans, left_open=plan.left_open,
                open=plan.open, open_starts=adjustments.open_starts,
                begins=positions(raw.begins.items()), replayed=replayed, config=config_of(pipeline), zones=self._zones,
                adjustments=adjustments.digest, counts=adjustments.counts, code=self._runs.aggregate[-1].code.digest,
                moves=moves.counts(comparison.raises), consent=tuple(needed),
            )  # fmt: skip
            if options.dry_run or not (
                found.adjustments or tells_more(self._journal, entry, partial(self._is_asked_for, plan))
            ):
                return found
            self._to.confirm(found)
            has_markers = self._mark_taken_in(plan, read, adjustments)
            self._to.step("writing")
            entry = replace(entry, at=self._journal.next_head()["at"])
            begins = {at: first for at, first in raw.indexed.items() if first < raw.ends[at]}
            self._commit(entry, _Records(adjustments, new_rejects), partial(self._check_again, plan, begins))
        if has_markers:
            self._wait_for_markers()
        return replace(found, id=entry.id, notes=tuple(self._notes))

    def _search(self, plan: Plan, raw: Input, scope: Scope | None, replayed: tuple[Origin, ...]) -> RecountMoves:
        pipeline, options = self._pipeline, self._options
        result_limit = ConfigVersion(pipeline, limits=self._limits).limit_of(
            pipeline.topics.results, pipeline.topics.corrections
        )
        return RecountMoves(
            pipeline=pipeline, code=users_code(self._file, pipeline).digest, history=self._history,
            journal=self._journal, plan=plan, raw=raw, scope=scope, replayed=replayed, result_limit=result_limit,
            timeout_s=options.timeout_s, on_progress=self._to.progress, names_time=options.names_time,
        )  # fmt: skip

    def _moves(self, search: RecountMoves, new_rejects: NewRejects) -> Moves:
        self._to.step("looking for records that change their account")
        moves = search.find(new_rejects)
        self._check_consent(search.doubts(moves))
        return moves

    def _check_consent(self, doubts: list[Doubt]) -> None:
        options = self._options
        if not options.dry_run or options.precedes_upgrade:
            consent.check(doubts, options.accept)
        for doubt in doubts:
            if doubt.code not in options.accept:
                self._note(f"this recount needs --accept {doubt.code}")

    def _why_read_all(self, plan: Plan, raw: Input, comparison: Comparison) -> str | None:
        if comparison.lowered and raw.may_skip_records:
            return "Kafka's time index lacks records with invalid timestamps"
        may_be_copy = comparison.raises and self._pipeline.source.id_fields
        if may_be_copy and (earlier := recount_copies.read_further_back(self._journal, plan.spans, raw)):
            return f"{earlier.id} has read earlier records, and may have taken out their copies"
        return None

    def _count(self, plan: Plan, raw: Input, replayed: tuple[Origin, ...], scope: Scope | None) -> counting.Counted:
        self._to.step("counting")
        uncounted = partial(
            recount_copies.uncounted, self._pipeline, self._history,
            between(raw.begins, raw.ends), scope.outputs_ms if scope else 0, self._to.progress,
            self._note, raw.needless,
        )  # fmt: skip
        request = counting.Request(
            spans=plan.spans, begins=positions(raw.begins.items()), cut=plan.cut, zones=self._zones,
            void_ids=self._journal.void_ids.keys(), void_origins=self._journal.void_origins.keys(), replayed=replayed,
            since_ms=scope.records_ms if scope else 0, uncounted=uncounted, needless=raw.needless,
            limits=self._limits,
        )  # fmt: skip
        return counting.count(
            self._pipeline, self._file, self._flink, self._environment, request,
            parallelism=self._options.parallelism, on_progress=self._to.progress, on_note=self._to.note,
        )  # fmt: skip

    def _compare(
        self,
        plan: Plan,
        raw: Input,
        scope: Scope | None,
        counted: counting.Counted,
        adjustments: Adjustments,
        moves: Moves,
    ) -> Comparison:
        self._to.step("comparing")
        pipeline = self._pipeline
        aggregates = {span.aggregate: pipeline.spec().by_name[span.aggregate] for span in plan.spans}
        with Sorted[Row]() as rows, Sorted[Row]() as held:
            rows.extend((*cell_of(value), value) for _, value in counted.results())
            if plan.open:
                self._to.step("counting what the job has in its open windows")
                job = JobState(pipeline, self._history, plan.open, self._to.progress)
                held.extend(job.rows(plan.cut, raw.begins, scope))
            written = read_totals(pipeline, plan.cut, plan.spans, on_progress=self._to.progress)
            comparison = compare(
                aggregates,
                rows,
                written,
                adjustments,
                moved(self._journal, plan.cut),
                lists_all=self._options.lists_all,
                open_windows=OpenWindows(plan.open, held, moves.is_touched),
            )
        recount_plan.check_outputs(pipeline, plan.spans, plan.cut, self._journal, self._history)
        return comparison

    def _check_doubts(self, raw: Input, comparison: Comparison) -> None:
        doubt = max(raw.doubts, key=lambda one: one.until, default=None)
        cell = min(comparison.lowered.values(), key=lambda one: one.start, default=None)
        if doubt and cell and cell.start <= doubt.until and not self._options.trust_timestamps:
            window = cell.named(zone_of(self._pipeline, cell.aggregate))
            raise SurecountError(
                f"the recount would lower a number of {window}, and its input may be incomplete: {doubt.why}",
                "the first records that remain are older than this window, but they may be of a backfill; if no "
                "deleted record was newer than they are, add --trust-timestamps",
                exit_code=1,
            )

    def _mark_taken_in(self, plan: Plan, read: Ranges, adjustments: Adjustments) -> bool:
        """Ingest does not know the events that it has filtered or rejected by earlier rules, and would pass a copy."""
        pipeline, source = self._pipeline, self._pipeline.source
        oldest = min(plan.cut.closed_until, clock.now_ms()) - (source.remember or source.horizon)
        oldest -= source.horizon  # a copy may be so much later than its event
        spans = [span._replace(begin=max(span.begin, oldest)) for span in plan.spans if span.end > oldest]
        is_marked = False
        if spans and source.id_fields and self._runs.had_other_rules(pipeline, spans):
            self._to.step("looking for the events that deduplication does not know")
            read = since(KafkaLog(pipeline.kafka), read, oldest - source.max_ahead)
            for event_id, time_ms in taken_in(pipeline, self._history, read, spans, self._to.progress):
                adjustments.mark(event_id, time_ms)
                is_marked = True
        return is_marked

    def _wait_for_markers(self) -> None:
        """Whoever sends the events again after this command must not overtake their markers."""
        job = self._pipeline.reading_job.short_name
        self._to.step(f"waiting for {job}")
        try:
            read_journal(self._pipeline, since=end_of_journal(self._pipeline))  # the markers are readable then
            take_cut(
                self._pipeline, Weights, flink=self._flink, history=self._history, timeout_s=self._options.timeout_s,
                on_note=self._note,
            )  # fmt: skip
        except SurecountError as error:
            self._note(f"{job} may pass a copy until it has learned of this recount: {error.message}")

    def _is_asked_for(self, plan: Plan) -> bool:
        """Whether ``close`` or a replay will ask if these windows were recounted."""
        known = topics.offsets(self._pipeline.kafka, [self._pipeline.topics.rejects])
        has_other_rules = any(other_rules(self._pipeline, self._history, self._journal, plan.spans))
        return has_other_rules or any(low < high for low, high in known.values())

    def _check_again(self, plan: Plan, begins: Offsets) -> None:
        check_no_replay(self._pipeline, plan.cut)
        recount_plan.check_unchanged(self._pipeline, plan.cut, begins)
        if changes := read_runs(self._as_written, self._file, self._flink)[1]:
            message = f"the jobs or the files have changed during the recount ({'; '.join(changes)})"
            raise SurecountError(f"{message}; nothing was written", "run the command again", exit_code=1)

    def _commit(self, entry: Recount, records: _Records, check: Callable[[], object]) -> None:
        """Append the entry. A command that has only ended the transaction, and changed nothing, costs no new count."""
        pipeline, seen = self._pipeline, self._journal
        for attempt in range(1, _COMMITS + 1):
            try:
                return append(pipeline, seen, entry, records, check=check, on_produced=self._to.produced)
            except OvertakenError:
                clock.sleep(random.uniform(0, attempt))
                newer = read_journal(pipeline).entries[len(seen.entries) :]
                if newer and encode(newer[0]) == encode(entry):
                    return None
                if newer or attempt == _COMMITS:
                    raise
                check_no_replay(pipeline, entry.cut)
        return None


@dataclass(frozen=True)
class _Records:
    """All that a recount commits with its entry. A repeated transaction reads them again."""

    adjustments: Adjustments
    rejects: NewRejects

    def __iter__(self) -> Iterator[Record]:
        return chain(self.adjustments, self.rejects)


def moved(journal: Journal, cut: Cut) -> set[str]:
    """The ids of the entries whose outputs were copied to other topics since, by a recovery from a backup."""

    def has_moved(was: Cut) -> bool:
        return any(was.topic_ids.get(topic, now) != now for topic, now in cut.topic_ids.items() if topic in cut.outputs)

    return {entry.id for entry in journal.with_cuts if has_moved(entry.cut)}


def _counted_again(journal: Journal, entry: Recount) -> Iterator[Span]:
    """The windows of an entry that an earlier recount has counted while they were open."""
    for _, early in journal.counted_open():
        for span in entry.spans:
            if span.aggregate == early.aggregate and span.begin < early.end and early.begin < span.end:
                yield span._replace(begin=max(span.begin, early.begin), end=min(span.end, early.end))


def tells_more(journal: Journal, entry: Recount, has_rejects: Callable[[], bool]) -> bool:
    """Whether an entry without adjustments still changes something: what is left to do, a replay, or a close."""
    if entry.moves not in (None, MoveCounts()):
        return True
    after = replace(journal, entries=(*journal.entries, entry))
    if after.unsettled() != journal.unsettled():
        return True
    if any(not entry.was_open(span.aggregate, span.begin) for span in _counted_again(journal, entry)):
        return True
    if {span for _, span in after.left_open()} != {span for _, span in journal.left_open()}:
        return True
    new, same = list(entry.spans), (entry.cut.raw, entry.cut.inputs, entry.cut.topic_ids, entry.config, entry.code)
    for earlier in journal.recounts:
        if (earlier.cut.raw, earlier.cut.inputs, earlier.cut.topic_ids, earlier.config, earlier.code) == same:
            for done in earlier.spans:
                new = [rest for span in new for rest in without(span, done)]
        elif (earlier.config, earlier.code) != (entry.config, entry.code):  # a change may have been taken back
            new = list(entry.spans)
    return bool(new) and (bool(moved(journal, entry.cut)) or has_rejects())
