"""Find the records that a rebuild would put into another account, before it starts a job."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress

from surecount.cluster.flink.code import users_code
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.fates.rejects import covered
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.left_alone import left_spans
from surecount.history.evidence.rules import Rules, countings
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.ledger import LostRunError, history
from surecount.history.log import KafkaLog
from surecount.history.periods.bounds import shown, zone_of
from surecount.history.versions import History
from surecount.model.refusals import RESTATES
from surecount.model.spec import FOREVER, MAX_EVENT_TIME_MS, NEVER
from surecount.operate.amend import recount_rejects
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.finding import MoveSearch, unlisted_spans
from surecount.operate.amend.moves.summary import Move, Moves
from surecount.operate.rebuild.jobs import Jobs
from surecount.operate.rebuild.plan import Plan

CODES = (*consent.CODES, RESTATES)


class RebuildMoves:
    """The moves from the current generation to that of a plan. The methods raise SurecountError."""

    def __init__(self, jobs: Jobs, plan: Plan, journal: Journal) -> None:
        self._jobs, self._new, self._old = jobs, plan.pipeline, resolved(plan.old)
        self._journal = journal.of_generation(plan.old.generation)
        self._history: History = {}
        with suppress(LostRunError):  # the journal or the file then tell the old rules
            self._history = history(plan.old, jobs.flink)
        names = {*self._old.spec().by_name, *self._new.spec().by_name}
        self._spans = [Span(name, NEVER, MAX_EVENT_TIME_MS) for name in sorted(names)]

    def find(self) -> Moves:
        """Read the raw topics, unless nothing can move."""
        old, journal, observer = self._old, self._journal, self._jobs.observer
        own = [old.topics.rejects, old.topics.replay, old.dropped_topic]
        existing = topics.existing(old.kafka, [*old.ingested_topics, *filter(None, own)])
        inputs = [name for name in existing if name in old.ingested_topics or name == old.topics.replay]
        if not (self._has_other_rules() or unlisted_spans(journal, self._spans) or covered.may_be_valid(journal)):
            return Moves()
        observer.step("looking for records that change their account")
        with closing(KafkaLog(old.kafka)) as log:
            # The offsets in the old job's topics mean something only in the raw topics that it has read.
            has_own = bool(self._history) and old.topics.rejects in existing
            rejects = recount_rejects.rejects_of_jobs(old, None, observer.progress) if has_own else ()
            has_list = has_own and old.is_inline and old.dropped_topic in existing
            ranges = log.bounds(topics.offsets(old.kafka, inputs))
            read_to = log.committed(old.aggregate_job.group_id, ranges) if has_list else None
        return MoveSearch(
            old=old,
            new=self._new,
            history=self._history,
            journal=journal,
            spans=self._spans,
            stretches=[ranges],
            topic_ids=topics.ids_of(old.kafka, inputs),
            rejects=rejects,
            rejects_since_ms=FOREVER,
            read_to=read_to,
            left_out=[origin for recount in journal.recounts for origin in recount.replayed],
            on_progress=observer.progress,
        ).run()

    def doubts(self, moves: Moves, since_ms: int | None) -> Iterator[Doubt]:
        """What needs consent. ``since_ms`` is the ``--from`` of a deploy, which replaces earlier ones."""
        zone, changing = zone_of(self._new), (Move.CHANGED, Move.ADMITTED)
        yield from consent.doubts(moves, zone, lambda _: None)
        if (first_ms := moves.first_ms(*changing)) is None:
            return
        left_until_ms = since_ms
        if left_until_ms is None:
            left_until_ms = max((span.end for span in left_spans(self._history, self._journal, self._spans)), default=0)
        if first_ms < left_until_ms:
            problem = (
                "a rebuild applies today's rules also to the records that `deploy --from` leaves with earlier ones:"
            )
            fix = (
                "to keep their amounts, let your function choose them by the event time; to restate them, "
                f"`surecount deploy PIPELINE --from {shown(first_ms // 1000 * 1000, zone)}`"
            )
            yield Doubt(RESTATES, "\n  ".join([problem, *moves.lines(zone, *changing)]), fix)

    def _has_other_rules(self) -> bool:
        code = users_code(self._jobs.file, self._new).digest
        present = Rules.of(self._new, code).parts
        if not self._history:
            return Rules.of(self._old, code).parts != present or bool(self._journal.recounts)
        of_old = countings(self._old, self._history, self._journal, self._spans)
        return any(counting.rules.parts != present for counting in of_old if not counting.is_behind_ingest)
