"""What a rebuild has found and done."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from surecount.engine.fields.times import to_rfc3339
from surecount.history.evidence.doubts import Doubt
from surecount.history.journal.entries import Kept, Restated
from surecount.operate.amend.moves.summary import Moves
from surecount.operate.rebuild.differences import CLOSED, Difference
from surecount.operate.rebuild.plan import Plan


@dataclass(frozen=True)
class Rebuilt:
    """The outcome of a rebuild. ``id`` names its entry; it is None before the switch, and after a dry run.

    - ``plan``: None if the generation was the current one already.
    - ``periods``: how it differs from the statements with their adjustments. ``kept``: these adjustments, by period.
    - ``differences``: how it differs from the old generation, and why.
    - ``rejects``: their numbers by reason, ``before`` and ``after``.
    - ``doubts``: the differences that stop the switch, unless they are accepted.
    - ``lacks_until``: the latest event time of a record that is missing, by the plan or by the differences.
    - ``verdict``: that of the audit. ``stopped``: the old jobs that this command has stopped.
    - ``moves``: the records that change their account. After a dry run, ``needs_consent`` has their refusals.
    """

    generation: int
    plan: Plan | None = None
    periods: Sequence[Restated] = ()
    verdict: str | None = None
    id: str | None = None
    is_new: bool = False
    stopped: Sequence[str] = ()
    dry_run: bool = False
    kept: Mapping[str, Kept] = field(default_factory=dict)
    differences: Sequence[Difference] = ()
    rejects: Mapping[str, Mapping[str, int] | None] = field(default_factory=dict)
    doubts: Sequence[Doubt] = ()
    lacks_until: int | None = None
    notes: Sequence[str] = ()
    moves: Moves = field(default_factory=Moves)
    needs_consent: Sequence[Doubt] = ()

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
            "kept": {name: asdict(kept) for name, kept in self.kept.items()},
            "from_old": [_from_old(one) for one in self.differences if one.windows == CLOSED and one.compared],
            "differences": [*map(asdict, self.differences)],
            "rejects": dict(self.rejects),
            "moves": self.moves.to_list(),
            "doubts": [doubt._asdict() for doubt in (*self.doubts, *self.needs_consent)],
            "incomplete_until": None if self.lacks_until is None else to_rfc3339(self.lacks_until),
            "stopped": [*self.stopped],
            "notes": [*self.notes],
        }


def _from_old(closed: Difference) -> dict[str, Any]:
    """An aggregate in the ``windows`` that both generations have closed: how many differ, and the totals of each."""
    return {
        "aggregate": closed.aggregate,
        "windows": closed.compared,
        "differing": sum(closed.causes.values()),
        "old": closed.before or {},
        "new": closed.after or {},
    }
