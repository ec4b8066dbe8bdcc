"""Decide whether a recount has to look for the records that change their account, and set that search up."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import cached_property

from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.windowing import window_bounds
from surecount.fates.rejects import covered
from surecount.fates.rejects.reading import committed_ranges
from surecount.history import run_code
from surecount.history.deletions.outputs import deleted_from
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.rules import Rules, countings
from surecount.history.journal.entries import Origin, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, OnProgress
from surecount.history.partitions import Partitions
from surecount.history.periods.bounds import shown, zone_of
from surecount.history.scope import Scope
from surecount.history.versions import History, aggregate_versions
from surecount.model.config import Pipeline
from surecount.model.refusals import TAKES_OUT
from surecount.model.spec import FOREVER
from surecount.operate.amend import recount_failures, recount_rejects
from surecount.operate.amend.counting import Tally
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.finding import MoveSearch, unlisted_spans
from surecount.operate.amend.moves.new_rejects import NewRejects
from surecount.operate.amend.moves.summary import Moves
from surecount.operate.amend.recount_differences import Comparison
from surecount.operate.amend.recount_input import Input
from surecount.operate.amend.recount_plan import Plan


@dataclass(frozen=True, kw_only=True)
class RecountMoves:
    """The moves of one plan, by the rules of ``pipeline`` and the ``code`` with this digest.

    The search decodes all records in this process, so it is left out where nothing can move. ``names_time`` words the
    ``--from`` that a refusal offers, if the command has its own words. The methods raise SurecountError.
    """

    pipeline: Pipeline
    code: str
    history: History
    journal: Journal
    plan: Plan
    raw: Input
    scope: Scope | None
    replayed: Collection[Origin]
    result_limit: int | None
    timeout_s: float
    on_progress: OnProgress
    names_time: Callable[[int], str] | None = None

    @cached_property
    def has_other_rules(self) -> bool:
        """Whether the windows have records that were counted by other rules, in any detail."""
        present = {behind: Rules.of(self.pipeline, self.code, behind_ingest=behind) for behind in (False, True)}
        for counting in countings(self.pipeline, self.history, self.journal, self.plan.spans):
            rules = present[counting.is_behind_ingest]
            if (counting.rules.parts, counting.rules.spec.parses_first) != (rules.parts, rules.spec.parses_first):
                return True
        return bool(unlisted_spans(self.journal, self.plan.spans))

    def may_hide_moves(self, comparison: Comparison, tally: Tally) -> bool:
        """Whether the same rules may move a record: a recount has no horizon, and a function may answer differently."""
        if comparison.raises and covered.may_be_valid(self.journal):
            return True
        return bool(comparison.lowered and tally.rejected and self.pipeline.spec().may_wait)

    def find(self, new_rejects: NewRejects) -> Moves:
        """Read the records."""
        pipeline, cut = self.pipeline, self.plan.cut
        return MoveSearch(
            old=pipeline,
            new=pipeline,
            history=self.history,
            journal=self.journal,
            spans=self.plan.spans,
            stretches=self.raw.stretches,
            topic_ids=cut.topic_ids,
            rejects=recount_rejects.rejects_of_jobs(pipeline, self.scope, self.on_progress),
            rejects_since_ms=self._rejects_since_ms(),
            read_to=offsets(cut.inputs) if pipeline.is_inline else None,
            left_out=self.replayed,
            on_progress=self.on_progress,
            result_limit=self.result_limit,
            new_rejects=new_rejects,
        ).run()

    def doubts(self, moves: Moves) -> list[Doubt]:
        """What needs consent."""
        return [*consent.doubts(moves, zone_of(self.pipeline), self._later_start)]

    def doubts_of_lost_code(self, comparison: Comparison) -> Iterator[Doubt]:
        """Without the code that has counted, only the counts show that records are taken out."""
        has_fewer = any(changes.change.count < 0 for changes in comparison.aggregates.values())
        if has_fewer and self.has_other_rules:
            for why in run_code.notes_on(aggregate_versions(self.history)):
                yield Doubt(TAKES_OUT, f"the counts fall, and it is not known by which records: {why}", "")
                return

    def _rejects_since_ms(self) -> int:
        """The Kafka timestamp after which a record without a reject was not rejected."""
        pipeline = self.pipeline
        if recount_failures.was_recovered(self.history):
            return FOREVER
        # The job commits its rejects apart from the outputs that the cut has waited for.
        rejects = Partitions(pipeline.kafka, [pipeline.topics.rejects])
        rejects.await_stable(rejects.ends(), self.timeout_s, "the job's rejects to be committed")
        kept: Ranges = committed_ranges(pipeline)
        with closing(KafkaLog(pipeline.kafka)) as log:
            deleted = deleted_from(pipeline, log, kept, self.journal, self.history)
        # A producer's clock may be ahead.
        return deleted.until + pipeline.source.max_ahead if deleted.partitions else 0

    def _later_start(self, last_ms: int) -> str | None:
        windows = [self.pipeline.spec().by_name[span.aggregate].window for span in self.plan.spans]
        first_ms = max(window_bounds.end(window, last_ms) for window in windows)
        if self.names_time is not None:
            return self.names_time(first_ms)
        is_in_range = first_ms < max(span.end for span in self.plan.spans)
        return shown(first_ms, zone_of(self.pipeline)) if is_in_range else None
