"""Prove the new generation: audit it, and explain how it differs from the old one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from surecount.audit.books.copy_books import CopyQuestion
from surecount.audit.books.report import Report
from surecount.audit.run import audit
from surecount.cluster.flink.code import users_code
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import CheckpointedOutput
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input import rereading
from surecount.history.evidence.rules import GenerationChanges
from surecount.history.journal.entries import Cut, Entry, Span
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided
from surecount.history.journal.writing import OvertakenError
from surecount.history.ledger import history
from surecount.history.periods.bounds import zone_of
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend.close_findings import summary_of
from surecount.operate.rebuild import cuts
from surecount.operate.rebuild.causes import MISSING, Circumstances
from surecount.operate.rebuild.differences import Comparison, Difference
from surecount.operate.rebuild.findings import Counts, Findings, findings
from surecount.operate.rebuild.jobs import Jobs
from surecount.operate.rebuild.memory import Memory
from surecount.operate.rebuild.recounts import Recounts
from surecount.operate.rebuild.restating import Restating
from surecount.operate.rebuild.witness import TopicWitness


@dataclass(frozen=True)
class Proof:
    """It holds as long as the generation has the same ``entries``.

    ``audit`` is the verdict, for the journal. ``rejects`` has their numbers by reason, ``before`` and ``after``.
    The doubts of ``findings`` have times in UTC, for JSON. ``refusals`` are the same in the aggregates' zones.
    """

    entries: tuple[Entry, ...]
    audit: dict[str, Any]
    differences: Sequence[Difference]
    rejects: Mapping[str, Mapping[str, int] | None]
    findings: Findings
    refusals: Sequence[Doubt]


class Prover:
    """Proves a generation for one command."""

    def __init__(self, jobs: Jobs, timeout_s: float) -> None:
        self._jobs, self._pipeline, self._timeout_s = jobs, jobs.pipeline, timeout_s
        self._doubled: list[Span] | None = None
        """Once copies were recounted, the windows in which that has failed."""

    def prove(
        self, journal: Journal, memory: Memory, restating: Restating, cut: Cut, recounts: Recounts
    ) -> Proof | None:
        """``memory`` is from before the cut, at which ``restating`` has compared. Raises SurecountError.

        Returns None if it has taken out copies. All has to be compared again then.
        """
        jobs, pipeline = self._jobs, self._pipeline
        keys = restating.remind(memory)
        changes = GenerationChanges(pipeline, users_code(jobs.file, pipeline).digest, memory.history, memory.journal)
        comparison = Comparison(pipeline, cut, history(pipeline, jobs.flink), memory, changes)

        suspects = recounts.may_have_copies(journal, cut, comparison.risen()) if self._doubled is None else []
        report = self._audit(journal, compares_copies=bool(suspects))
        if report.copies is not None and report.copies.counted_twice.count:
            self._doubled = recounts.take_out_copies(suspects, report.copies.recount_from, cut)
            if read_decided(pipeline).own != journal.own:
                return None

        jobs.observer.step("explaining the differences")
        earlier = memory.journal.switch
        limits = (recounts.lacks_until, earlier.lacks_until if earlier else None)
        lacks_until = max((limit for limit in limits if limit is not None), default=-1)
        known = Circumstances(comparison.has_same_input, lacks_until, self._doubled or ())
        witness = TopicWitness(pipeline, journal, history(pipeline, jobs.flink), memory, self._timeout_s)
        explained = comparison.explain(report, keys, recounts.too_old(journal), witness, known)
        counts = Counts(cut, comparison.windows, explained.pairs)
        if MISSING in explained.causes.values() and not comparison.has_same_input:
            counts = counts._replace(before_copies=rereading.before_first_records(pipeline))
        found_in = partial(findings, counts, explained.causes, earlier, recounts.lacks_until)
        return Proof(
            entries=journal.own,
            audit={"verdict": report.verdict(), "unproven": report.unproven(), "notes": [*report.notes]},
            differences=explained.differences,
            rejects={"before": _by_reason(memory.rejects), "after": _by_reason(report.rejected_by_reason)},
            findings=found_in(lambda _: "UTC"),
            refusals=found_in(partial(zone_of, pipeline)).doubts,
        )

    def _audit(self, journal: Journal, *, compares_copies: bool) -> Report:
        jobs, pipeline = self._jobs, self._pipeline
        jobs.observer.step("auditing")
        # It stores the generation's first subtotals. The next close looks for the ids of earlier periods in them.
        report = audit(
            pipeline,
            history=history(pipeline, jobs.flink),
            timeout_s=self._timeout_s,
            on_progress=jobs.observer.progress,
            copies=CopyQuestion(tuple(pipeline.spec().by_name), 0, MAX_EVENT_TIME_MS) if compares_copies else None,
            ask_flink=CheckpointedOutput(pipeline, jobs.flink),
        )
        if report.balanced:
            return report
        if read_decided(pipeline).entries != journal.entries:
            raise OvertakenError("another command has written to the journal during the audit")
        problem = f"the audit of generation {pipeline.generation} finds a difference: {summary_of(report, pipeline)}"
        raise SurecountError(problem, cuts.AGAIN, exit_code=1)


def _by_reason(rejects: Mapping[str, int] | None) -> dict[str, int] | None:
    return None if rejects is None else {reason: count for reason, count in sorted(rejects.items()) if count}
