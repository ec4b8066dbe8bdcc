"""The steps of a rebuild, from its plan to the switch."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from surecount.answers.view import places
from surecount.answers.view.fill import shapes
from surecount.answers.view.switch_trial import check_views
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.errors import SurecountError
from surecount.history.evidence.doubts import check_accepted
from surecount.history.generations import runs_of
from surecount.history.journal.entries import Cut, Entry, Origin, Rebuild
from surecount.history.journal.generations import check_not_outdated
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided, read_journal
from surecount.history.journal.writing import OvertakenError, append, retried
from surecount.history.ledger import history
from surecount.model.config import Pipeline
from surecount.model.refusals import NOT_FOUND, RECORDS_GONE, check_codes, codes_of
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.summary import Moves
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_request import Request, check_reason
from surecount.operate.rebuild import cuts, voids
from surecount.operate.rebuild.causes import UNEXPLAINED
from surecount.operate.rebuild.jobs import Jobs, earlier_jobs
from surecount.operate.rebuild.memory import Memory
from surecount.operate.rebuild.moves import CODES as MOVE_CODES
from surecount.operate.rebuild.moves import RebuildMoves
from surecount.operate.rebuild.observer import Observer
from surecount.operate.rebuild.outcome import Rebuilt
from surecount.operate.rebuild.plan import Plan, plan
from surecount.operate.rebuild.proving import Proof, Prover
from surecount.operate.rebuild.recounts import Recounts
from surecount.operate.rebuild.restating import Restating
from surecount.operate.rebuild.same_rules import check_same_rules

_OWN_CODES = RECORDS_GONE, NOT_FOUND, UNEXPLAINED, *MOVE_CODES


@dataclass(frozen=True)
class Options:
    """The options of ``surecount rebuild``. Without a ``parallelism``, it takes that of the old generation.

    ``timeout_s`` limits each wait for a checkpoint, but not the wait for the backlog. ``check`` gets the
    differences before the switch, and may refuse it. ``since_ms`` is the ``--from`` of a deploy.
    """

    reason: str
    dry_run: bool = False
    parallelism: int | None = None
    accept: Collection[str] = ()
    timeout_s: float = 120.0
    check: Callable[[Rebuilt], None] = lambda _: None
    since_ms: int | None = None


class _Head(NamedTuple):
    """What a switch rests on: the journal so far, a cut, and the rejects that were voided for their replays."""

    journal: Journal
    cut: Cut
    replayed: tuple[Origin, ...]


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
    check_reason(options.reason, "say why the pipeline is rebuilt")
    check_codes("rebuild", options.accept)


def codes_of_start(accept: Collection[str]) -> list[str]:
    """Those of some codes that are for the start of a job."""
    return [code for code in accept if code in codes_of("start") or code not in _OWN_CODES]


class _Rebuild:
    def __init__(self, jobs: Jobs, options: Options) -> None:
        self._jobs, self._options, self._to = jobs, options, jobs.observer
        self._pipeline, self._flink = jobs.pipeline, jobs.flink
        self._prover = Prover(jobs, options.timeout_s)
        self._proof: Proof | None = None
        self._confirmed: tuple[Proof, list[str]] | None = None
        """The proof that the user has agreed to, and the periods that were closed then."""
        self._notes: list[str] = []
        self._stopped: list[str] = []
        self._moves = Moves()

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
        planned = plan(resolved(self._pipeline), self._flink, journal, self._jobs.to_stop())
        self._to.planned(planned)
        if not self._options.dry_run:
            planned.check(self._options.accept)
        search = RebuildMoves(self._jobs, planned, journal)
        self._moves = search.find()
        self._to.moved(self._moves)
        doubts = [*search.doubts(self._moves, self._options.since_ms)]
        if self._options.dry_run:
            return Rebuilt(self._pipeline.generation, planned, dry_run=True, moves=self._moves, needs_consent=doubts)
        consent.check(doubts, self._options.accept)
        self._count(planned)
        replays = voids.Replays(planned.pipeline, planned.old, journal)
        return self._finish(retried(lambda: self._attempt(planned, journal, replays), self._to.note))

    def _count(self, planned: Plan) -> None:
        of_start = [code for code in self._options.accept if code not in _OWN_CODES]
        self._jobs.count(planned.carried.ids, self._parallelism(planned), of_start)

    def _note(self, text: str) -> None:
        """Tell a note once, and keep it for the outcome."""
        if text not in self._notes:
            self._notes.append(text)
            self._to.note(text)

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
        return Rebuilt(
            generation,
            periods=switch.restated,
            verdict=switch.audit.get("verdict"),
            id=switch.id,
            dry_run=self._options.dry_run,
            kept=switch.kept,
            lacks_until=switch.lacks_until,
        )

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
            planned = plan(resolved(self._pipeline), self._flink, before, self._jobs.to_stop())
            planned.check(self._options.accept)
        replayed = replays.originals({*planned.carried.origins})
        self._take_out(planned, replayed)
        recounts = Recounts(self._jobs, planned.lacks_until, self._options.timeout_s, self._note)
        recounts.take_in_old_events(self._journal())
        recounts.make_distinct_counts_exact(self._journal())
        while True:
            journal = self._journal()
            if journal.switch is not None or _of_others(journal) != _of_others(before):
                raise OvertakenError("another command has written to the journal meanwhile")
            self._to.step("reading the old generation")
            old = places.located(planned.old, self._jobs.file)
            memory = Memory(old, journal.of_generation(old.generation), self._note)
            if self._proof is None or self._proof.entries != journal.own:
                self._proof = None
                memory.ask_all(self._flink, self._options.timeout_s)
            with Restating(self._pipeline, old, memory.journal, planned.lost_statements) as restating:
                cut = self._cut(planned, journal)
                self._to.step("comparing")
                restating.compare(cut, self._to.progress, self._options.timeout_s)
                self._proof = self._proof or self._prover.prove(journal, memory, restating, cut, recounts)
                if self._proof is not None:
                    head = _Head(journal, cut, tuple(replayed))
                    return self._switch(planned, self._proof, restating, head, replays)

    def _cut(self, planned: Plan, journal: Journal) -> Cut:
        """A cut with all records that the old generation has counted so far."""
        if any(job.is_relay for job in self._pipeline.jobs):  # a cut does not wait for them
            self._count(planned)
        return cuts.after_periods(self._jobs, journal, self._options.timeout_s)

    def _switch(
        self, planned: Plan, proof: Proof, restating: Restating, head: _Head, replays: voids.Replays
    ) -> Rebuilt:
        """Show the differences, refuse or ask, and write the entry."""
        outcomes = restating.outcomes(proof.findings.lacks_until)
        found = Rebuilt(
            self._pipeline.generation,
            planned,
            periods=[outcome.restated for outcome in outcomes],
            kept={outcome.restated.name: outcome.kept for outcome in outcomes},
            differences=proof.differences,
            rejects=proof.rejects,
            doubts=proof.findings.doubts,
            lacks_until=proof.findings.lacks_until,
            verdict=proof.audit["verdict"],
            notes=tuple(self._notes),
            moves=self._moves,
        )
        if self._confirmed != (asked := (proof, [*found.kept])):
            self._to.compared(found)
            check_accepted(proof.refusals, self._options.accept, anyway="rebuild")
            self._options.check(found)
            self._to.confirm(found)
            self._confirmed = asked

        def check_unchanged() -> None:
            if replays.has_more():
                raise OvertakenError("`surecount rejects replay` has sent records meanwhile")
            if restating.has_grown():
                problem = f"generation {planned.old.generation} has corrected a closed period meanwhile"
                raise OvertakenError(problem, f"stop its jobs, if they run on another cluster; {cuts.AGAIN}")

        # Billing may settle whatever the old jobs write until the switch. So they stop first, and all of it is kept.
        if outcomes:
            self._stopped += self._jobs.stop_earlier()
            check_unchanged()
        self._to.step("switching")
        run = runs_of(self._pipeline.name, self._pipeline.generation, self._flink)[-1]
        entry = Rebuild(
            **head.journal.next_head(),
            cut=head.cut,
            reason=self._options.reason,
            config=run.config,
            zones=run.zones,
            code=run.code.digest,
            restated=tuple(map(restating.stored, outcomes)),
            kept=dict(found.kept),
            lacks_until=found.lacks_until,
            shortfalls=proof.findings.shortfalls,
            replayed=head.replayed,
            not_found=planned.carried.not_found,
            audit=proof.audit,
            accepted=tuple(self._options.accept),
        )
        append(self._pipeline, head.journal, entry, check=check_unchanged)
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

    def _finish(self, rebuilt: Rebuilt) -> Rebuilt:
        if rebuilt.dry_run:
            return rebuilt
        self._jobs.note_earlier_applications()
        return replace(rebuilt, stopped=[*self._stopped, *self._jobs.stop_earlier()])


def _of_others(journal: Journal) -> list[Entry]:
    return [entry for entry in journal.entries if entry.generation != journal.generation]
