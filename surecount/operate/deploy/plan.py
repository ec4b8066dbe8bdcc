"""What a deploy has to do, and what it has done. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from surecount.engine.fields.times import to_rfc3339
from surecount.fates.rejects.replay import Summary
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend.recount import Recounted
from surecount.operate.deploy.accepted_rejects import AcceptedRejects
from surecount.operate.deploy.jobs import Action, JobStep
from surecount.operate.deploy.numbers import Restatement
from surecount.operate.rebuild.outcome import Rebuilt


@dataclass(frozen=True)
class DeployPlan:
    """The steps that make jobs and numbers follow a file. ``generation`` is the one that answers afterwards.

    - ``jobs``: what changes in each job, and what it needs unless there is a rebuild.
    - ``rebuild``: why only a new generation can take the change. It is empty if none is needed.
    - ``old_jobs``: the jobs of earlier generations that a killed rebuild has left running.
    - ``rejects``: the open ones that the new rules accept.
    - ``left``: unbilled windows that other rules have counted, and that stay so because of a ``--from``.
    - ``before_all_ms``: a restatement that begins by this time has all windows.
    - ``ends_books``: the journal of a removed pipeline of this name, if none of its entries is to hold for this one.
    """

    generation: int
    jobs: Sequence[JobStep] = ()
    rebuild: Sequence[str] = ()
    old_jobs: Sequence[str] = ()
    rejects: AcceptedRejects = field(default_factory=AcceptedRejects)
    restatements: Sequence[Restatement] = ()
    left: Sequence[Span] = ()
    before_all_ms: int = 0
    ends_books: Journal | None = None

    @property
    def job_steps(self) -> list[JobStep]:
        """The jobs to submit, start or upgrade."""
        return [] if self.rebuild else [step for step in self.jobs if step.action != Action.NOTHING]

    @property
    def steps(self) -> list[str]:
        """The names of the operations, in their order. There are none if all follows the file."""
        needed = {
            "end_books": self.ends_books is not None,
            "rebuild": self.rebuild,
            "stop": self.old_jobs,
            **{step.action.value: True for step in self.job_steps},
            "replay": self.rejects.reasons,
            "recount": self.restatements,
        }
        return [name for name, reasons in needed.items() if reasons]

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        return {
            "steps": self.steps,
            "changes": {step.job.short_name: [*step.plan.changes] for step in self.jobs},
            "rebuild": [*self.rebuild],
            "rejects": dict(self.rejects.reasons),
            "left": [
                {"aggregate": name, "before": to_rfc3339(end) if end < MAX_EVENT_TIME_MS else None}
                for name, _, end in self.left
            ],
            "windows": [
                {"aggregate": name, "from": to_rfc3339(begin), "to": to_rfc3339(end), "rules": [*parts]}
                for (name, begin, end), parts in self.restatements
            ],
        }


@dataclass
class Deployed:
    """The ``plan`` of a deploy, and the outcomes of its operations. ``started`` has Flink's job ids by job name.

    The ``rehearsals`` are dry recounts from before the replay, so they have all that moves in the restated windows.
    """

    plan: DeployPlan
    dry_run: bool = False
    started: dict[str, str] = field(default_factory=dict)
    rebuilt: Rebuilt | None = None
    replayed: Summary | None = None
    rehearsals: list[Recounted] = field(default_factory=list)
    recounts: list[Recounted] = field(default_factory=list)

    @property
    def changed(self) -> bool:
        """Whether it has done anything."""
        return bool(self.plan.steps) and not self.dry_run

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``--json``."""
        return {
            "changed": self.changed,
            "dry_run": self.dry_run,
            "generation": self.plan.generation,
            "plan": self.plan.to_dict(),
            "started": self.started,
            "rebuild": self.rebuilt and self.rebuilt.to_dict(),
            "replay": self.replayed and self.replayed.to_dict(),
            "moves": [move for rehearsal in self.rehearsals for move in rehearsal.moves.to_list()],
            "recounts": [recounted.to_dict() for recounted in (self.rehearsals if self.dry_run else self.recounts)],
        }
