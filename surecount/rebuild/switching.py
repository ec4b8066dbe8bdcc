"""The steps of a rebuild, from its plan to the switch."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from surecount import clock
from surecount.amend import recount
from surecount.amend.void import Voiding
from surecount.amend.void_request import MOST_REASON, NOT_FOUND, RECORDS_GONE, Request
from surecount.amend.weights import Weights
from surecount.audit import audit
from surecount.config import Pipeline
from surecount.engine import window_bounds
from surecount.engine.spec import MAX_EVENT_TIME_MS
from surecount.engine.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.flink.accepted import ACCEPTABLE
from surecount.flink.code import check_decode
from surecount.flink.rest import Flink
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.generations import runs_of
from surecount.history.ledger import history
from surecount.journal import advice
from surecount.journal.entries import Cut, Entry, Origin, Rebuild, Restated, Span
from surecount.journal.generations import check_not_outdated
from surecount.journal.log import Journal
from surecount.journal.reading import read_decided, read_journal
from surecount.journal.writing import OvertakenError, append, retried
from surecount.kafka import topics
from surecount.kafka.patterns import resolved
from surecount.rebuild import differences, voids
from surecount.rebuild.differences import FromOld, Restating
from surecount.rebuild.jobs import Jobs, earlier_jobs
from surecount.rebuild.observer import Observer
from surecount.rebuild.plan import Plan, plan
from surecount.rebuild.same_rules import check_same_rules
from surecount.rejects.of_period import outstanding
from surecount.view.fill import shapes
from surecount.view.switch_trial import check_views

_OWN_CODES = RECORDS_GONE, NOT_FOUND
_AGAIN = "nothing was switched; run the same command again, which continues"


@dataclass(frozen=True)
class Options:
    """The options of ``surecount rebuild``. Without a ``parallelism``, it takes that of the old generation.

    ``timeout_s`` limits each wait for a checkpoint, but not the wait for the backlog.
    """

    reason: str
    dry_run: bool = False
    parallelism: int | None = None
    accept: Collection[str] = ()
    timeout_s: float = 120.0


@dataclass(frozen=True)
class Rebuilt:
    """The outcome of a rebuild. ``id`` names its entry; it is None before the switch, and after a dry run.

    - ``plan``: None if the generation was the current one already.
    - ``periods``, ``from_old``: how it differs from the statements, and from the old generation.
    - ``verdict``: that of the audit. ``stopped``: the old jobs that this command has stopped.
    """

    generation: int
    plan: Plan | None = None
    periods: Sequence[Restated] = ()
    from_old: Sequence[FromOld] = ()
    verdict: str | None = None
    id: str | None = None
    is_new: bool = False
    stopped: Sequence[str] = ()
    dry_run: bool = False

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``--json``."""
        return {
            "id": self.id,
            "generation": self.generation,
            "changed": self.is_new,
            "dry_run": self.dry_run,
            "plan": self.plan and self.plan.to_dict(),
            "verdict": self.verdict,
            "periods": {period.name: period.totals for period in self.periods},
            "from_old": [*map(asdict, self.from_old)],
            "stopped": [*self.stopped],
        }


def rebuild(
    pipeline: Pipeline,
    file: Path,
    flink: Flink,
    environment: Mapping[str, str],
    options: Options,
    observer: Observer | None = None,
) -> Rebuilt:
    """Count the file's generation, prove it, and switch to it. Raises SurecountError; a refusal has exit code 1."""
    check_options(options)
    check_decode(file, pipeline)
    return _Rebuild(Jobs(pipeline, file, flink, dict(environment), observer or Observer()), options).run()


def check_options(options: Options) -> None:
    """Raise SurecountError for wrong usage."""
    if not options.reason.strip() or len(options.reason) > MOST_REASON:
        raise SurecountError(f"--reason needs 1 to {MOST_REASON} characters", "say why the pipeline is rebuilt")
    if any("\ud800" <= character <= "\udfff" for character in options.reason):
        raise SurecountError("--reason is not UTF-8")
    if unknown := [code for code in options.accept if code not in (*_OWN_CODES, *ACCEPTABLE)]:
        hint = f"a rebuild has {' and '.join(_OWN_CODES)}, and the codes of `surecount start`"
        raise SurecountError(f"--accept {unknown[0]}: no such code", hint)


class _Rebuild:
    def __init__(self, jobs: Jobs, options: Options) -> None:
        self._jobs, self._options, self._to = jobs, options, jobs.observer
        self._pipeline, self._flink = jobs.pipeline, jobs.flink
        self._proof: tuple[tuple[Entry, ...], dict[str, Any]] | None = None
        """The last verdict, after the entries of this generation that it covers."""
        self._confirmed: Rebuilt | None = None

    def run(self) -> Rebuilt:
        self._to.step("planning")
        journal = self._journal()
        if journal.switch is not None or self._pipeline.generation == 1:
            done = self._done_before(journal)
            if journal.switch is not None:
                self._check_not_repeated(journal.switch)
            return self._finish(done)
        topics.check_sources(self._pipeline)
        check_same_rules(self._pipeline, self._jobs.file, self._flink, journal)
        check_views(self._pipeline, shapes(self._pipeline), self._to.note)
        planned = plan(resolved(self._pipeline), self._flink, journal)
        self._to.planned(planned)
        if self._options.dry_run:
            return Rebuilt(self._pipeline.generation, planned, dry_run=True)
        planned.check(self._options.accept)
        of_start = [code for code in self._options.accept if code not in _OWN_CODES]
        self._jobs.count(planned.carried.ids, self._parallelism(planned), of_start)
        replays = voids.Replays(planned.pipeline, planned.old, journal)
        return self._finish(retried(lambda: self._attempt(planned, journal, replays), self._to.note))

    def _journal(self) -> Journal:
        journal = read_decided(self._pipeline)
        if journal.is_hidden:
            journal = read_journal(self._pipeline)  # raises the error that names the right
        check_not_outdated(self._pipeline, journal)
        return journal

    def _done_before(self, journal: Journal) -> Rebuilt:
        """The file has the current generation. That is right only after a rebuild that was killed at its end."""
        name, generation, switch = self._pipeline.name, self._pipeline.generation, journal.switch
        if switch is None or not runs_of(name, generation, self._flink):
            raise SurecountError(
                f"generation {generation} of {name} is the current one, and a rebuild makes a new one",
                f"write `generation = {generation + 1}` below `name` in {self._jobs.file.name}",
                exit_code=1,
            )
        check_same_rules(self._pipeline, self._jobs.file, self._flink, journal)
        verdict = switch.audit.get("verdict")
        return Rebuilt(generation, None, switch.restated, (), verdict, switch.id, dry_run=self._options.dry_run)

    def _check_not_repeated(self, switch: Rebuild) -> None:
        """Refuse to answer a new request with an earlier rebuild, unless that has old jobs left to stop."""
        pipeline = self._pipeline
        is_running = self._flink.running(pipeline.aggregate_job.name) is not None
        if (is_running and switch.reason == self._options.reason) or earlier_jobs(pipeline, self._flink):
            return
        raise SurecountError(
            f"generation {pipeline.generation} is the current one since {switch.id}, so nothing would be counted again",
            f"set `generation = {pipeline.generation + 1}`, and run the command again",
            exit_code=1,
        )

    def _parallelism(self, planned: Plan) -> int | None:
        if self._options.parallelism or planned.is_begun:
            return self._options.parallelism
        earlier = runs_of(self._pipeline.name, planned.old.generation, self._flink)
        return min(earlier[-1].parallelism, self._pipeline.state.max_parallelism) if earlier else None

    def _attempt(self, planned: Plan, planned_with: Journal, replays: voids.Replays) -> Rebuilt:
        """Bring the generation up to the journal, compare it, prove it, and switch, unless the journal changes."""
        before = self._journal()
        if before.switch is not None:  # another rebuild was faster
            return self._done_before(before)
        # While it counted, more records may have come with an id that ends.
        if _of_others(before) != _of_others(planned_with) or planned.carried.ended:
            planned = plan(resolved(self._pipeline), self._flink, before)
            planned.check(self._options.accept)
        replayed = replays.originals({*planned.carried.origins})
        self._take_out(planned, replayed)
        self._take_in_old_events(planned)
        journal = self._journal()
        if journal.switch is not None or _of_others(journal) != _of_others(before):
            raise OvertakenError("another command has written to the journal meanwhile")

        cut = self._cut(journal)
        self._to.step("comparing")
        totals = differences.by_window(self._pipeline, differences.outputs_at(self._pipeline, cut))
        lacking = differences.missing_beginning(self._pipeline, journal, cut, totals)
        planned = replace(planned, gaps=(*planned.gaps, *lacking))
        planned.check(self._options.accept)
        with closing(Restating(self._pipeline, journal, cut, planned.lacks_until)) as restating:
            restating.compare(self._to.progress, self._options.timeout_s)
            from_old = self._from_old(planned.old, totals, cut)
            verdict = self._audit(journal)
            found = Rebuilt(self._pipeline.generation, planned, restating.periods, from_old, verdict["verdict"])
            if self._confirmed is None or self._confirmed.periods != found.periods:
                self._to.confirm(found)
                self._confirmed = found
            self._to.step("switching")
            run = runs_of(self._pipeline.name, self._pipeline.generation, self._flink)[-1]
            entry = Rebuild(
                **journal.next_head(),
                cut=cut,
                reason=self._options.reason,
                config=run.config,
                zones=run.zones,
                code=run.code.digest,
                restated=restating.stored(),
                lacks_until=planned.lacks_until,
                replayed=tuple(replayed),
                not_found=planned.carried.not_found,
                audit=verdict,
                accepted=tuple(self._options.accept),
            )

        def check_no_replay() -> None:
            if replays.has_more():
                raise OvertakenError("`surecount rejects replay` has sent records meanwhile")

        append(self._pipeline, journal, entry, check=check_no_replay)
        return replace(found, id=entry.id, is_new=True)

    def _take_out(self, planned: Plan, replayed: Sequence[Origin]) -> None:
        """Void what the job did not know to be void. What an earlier attempt has voided is left as it is."""
        of_replays = Request(reason="a replay has sent it again", accepts_unknown=True, accepts_gone=True)
        requests = [
            *voids.requests(planned.carried, self._journal(), self._jobs.known_void_ids()),
            *(replace(of_replays, origins=part) for part in voids.parts(replayed)),
        ]
        for request in requests:
            self._to.step("taking out void records")
            voiding = Voiding(
                self._pipeline,
                self._flink,
                history(self._pipeline, self._flink),
                self._options.timeout_s,
                on_note=self._to.note,
                on_progress=self._to.progress,
                is_rebuilding=True,
            )
            voiding.void(request, wait_s=0)

    def _take_in_old_events(self, planned: Plan) -> None:
        """Recount the windows with events that were too old for deduplication. An earlier recount may have had them."""
        pipeline, jobs = self._pipeline, self._jobs
        aggregates, too_old = pipeline.spec().by_name, list[Span]()
        if pipeline.deduplicates:
            begin = 0 if planned.lacks_until is None else planned.lacks_until + 1
            rejects = outstanding(
                pipeline, self._journal(), [*aggregates.values()], begin, MAX_EVENT_TIME_MS, only_too_old=True
            )
            too_old = [*rejects.too_old.values()]
        if too_old:  # a recount takes only closed windows
            self._cut_after(max(_last_past_end(pipeline, span) for span in too_old), too_old)
        by_range: dict[tuple[int, int], list[str]] = {}
        for name, begin, end in too_old:
            by_range.setdefault((begin, window_bounds.end(aggregates[name].window, end - 1)), []).append(name)
        for (begin, end), names in by_range.items():
            self._to.step("recounting events that came too late")
            options = recount.Options(
                to_rfc3339(begin),
                to_rfc3339(end),
                "events that came too late for a rebuild",
                names,
                timeout_s=self._options.timeout_s,
                is_rebuilding=True,
            )
            try:
                done = recount.recount(
                    pipeline, jobs.file, self._flink, jobs.environment, options, recount.Observer(self._to.note)
                )
            except OvertakenError:
                raise
            except SurecountError as error:
                self._to.note(f"events of {', '.join(names)} were too old, and are not recounted: {error.message}")
                continue
            for span in done.plan.left_open:
                self._to.note(
                    f"{advice.named(span)} is still open, and lacks events that were too old; "
                    f"once it is closed, run `{advice.recount_command(span)}`"
                )

    def _cut(self, journal: Journal) -> Cut:
        """A cut at which the windows of all closed periods are closed."""
        pipeline, periods = self._pipeline, journal.periods.values()
        spans = [
            Span(one.name, close.begin, close.end)
            for close in periods
            for one in differences.comparable(pipeline, close)
        ]
        end = max((span.end for span in spans), default=0)
        if (cut := self._cut_after(end, spans)).closed_until < end:
            raise SurecountError(
                f"a closed period ends at {to_rfc3339(end)}, but generation {pipeline.generation} still has its last "
                "windows open",
                f"they close when a later record comes; {_AGAIN}",
                exit_code=1,
            )
        return cut

    def _cut_after(self, time_ms: int, spans: Sequence[Span]) -> Cut:
        """A cut at which windows are closed up to a time, or else the last one of a limited wait."""
        pipeline = self._pipeline
        # With a silent partition, the watermark begins to move only when that counts as idle.
        deadline = clock.monotonic() + (4 * pipeline.source.idle_after + 6 * pipeline.checkpoint.interval) / 1000
        while True:
            self._to.step("waiting for a checkpoint")
            cut = take_cut(
                pipeline,
                Weights,
                flink=self._flink,
                history=history(pipeline, self._flink),
                spans=spans or [Span(pipeline.aggregate[0].name, 0, 0)],
                timeout_s=self._options.timeout_s,
                on_note=self._to.note,
            )
            if time_ms <= cut.closed_until or clock.monotonic() > deadline:
                return cut
            clock.sleep(pipeline.checkpoint.interval / 1000)

    def _from_old(self, old: Pipeline, totals: differences.ByWindow, cut: Cut) -> list[FromOld]:
        """The old generation may be broken in any way. That must not prevent its replacement."""
        try:
            return differences.from_old(old, totals, cut.closed_until)
        except SurecountError as error:
            self._to.note(f"generation {old.generation} is not compared: {error.message}")
            return []

    def _audit(self, journal: Journal) -> dict[str, Any]:
        """Prove the generation, unless it is proven with these entries."""
        if self._proof is not None and self._proof[0] == journal.own:
            return self._proof[1]
        self._to.step("auditing")
        pipeline, timeout_s = self._pipeline, self._options.timeout_s
        past = history(pipeline, self._flink)
        # The generation's continuous audit will store the subtotals.
        report = audit(pipeline, history=past, timeout_s=timeout_s, on_progress=self._to.progress, fresh=True)
        if not report.balanced:
            if self._journal().entries != journal.entries:
                raise OvertakenError("another command has written to the journal during the audit")
            raise SurecountError(
                f"the audit of generation {pipeline.generation} finds a difference: {report.summary()}",
                _AGAIN,
                exit_code=1,
            )
        verdict = {"verdict": report.verdict(), "unproven": report.unproven(), "notes": [*report.notes]}
        self._proof = journal.own, verdict
        return verdict

    def _finish(self, rebuilt: Rebuilt) -> Rebuilt:
        return rebuilt if rebuilt.dry_run else replace(rebuilt, stopped=self._jobs.stop_earlier())


def _last_past_end(pipeline: Pipeline, span: Span) -> int:
    """The end of the last window of a span that is over by the clock."""
    window = pipeline.spec().by_name[span.aggregate].window
    open_from = window_bounds.start(window, clock.now_ms() - pipeline.source.out_of_orderness)
    return min(span.end, open_from)


def _of_others(journal: Journal) -> list[Entry]:
    return [entry for entry in journal.entries if entry.generation != journal.generation]
