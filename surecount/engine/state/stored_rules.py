"""Check the rules that a bucket has stored against those of the job, and add the job's. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from surecount.model import misfits, state_rules
from surecount.model.state_rules import StateRules


class MisfitError(Exception):
    """The state does not fit the job's pipeline. The text names each change, and its cure."""


@dataclass(frozen=True)
class JobRules:
    """The rules of a job, ``now``, and those of the ``earlier`` runs in its ledger, if it has one."""

    now: StateRules
    earlier: Sequence[StateRules] = ()

    def continued(self, stored: bytes | None) -> list[StateRules]:
        """Return all rules that the state has had, with the job's as the last. Raises MisfitError.

        ``stored`` is None in a new job, and in a snapshot of a release up to 0.5.0.
        """
        try:
            lineage = [] if stored is None else state_rules.decode(stored)
        except ValueError as error:
            raise MisfitError(f"the snapshot cannot be restored: {error}") from error
        # If the ledger has the stored rules, the start has passed the same checks. Only they know of a failed upgrade.
        if lineage and not self.knows(lineage[-1:]):
            self._check(lineage)
        if lineage and lineage[-1].to_json() == self.now.to_json():
            return lineage
        return [*lineage, self.now]

    def knows(self, lineage: Sequence[StateRules]) -> bool:
        """Return whether each of these rules is the job's own, or in its ledger."""
        known = [rules.to_json() for rules in (*self.earlier, self.now)]
        return all(rules.to_json() in known for rules in lineage)

    def _check(self, lineage: Sequence[StateRules]) -> None:
        runs = [("an earlier run", rules) for rules in lineage]
        found = [*misfits.of_changes(lineage[-1], self.now), *misfits.of_names(lineage[-1], self.now, runs)]
        if found:
            changes = ". ".join(f"{misfit.message}; {misfit.hint}" for misfit in found)
            raise MisfitError(f"the job cannot continue exactly from its snapshot: {changes}")
