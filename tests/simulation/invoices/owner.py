"""The owner runs commands, does what their refusals say, and bills as docs/manual/close.md says."""

from __future__ import annotations

import re
from collections.abc import Sequence

from surecount.model.refusals import FAILS_TRIAL, REVIVES, TAKES_OUT
from tests.simulation.commands import Done
from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.rules import DAY, HOUR, ms_of
from tests.simulation.invoices.advice import FILE, Cure, Part, codes_in, cures_in, dismissal_in, part_in
from tests.simulation.invoices.billing import Billing, Period, name_of
from tests.simulation.invoices.rules import Rules
from tests.simulation.invoices.terminal import Terminal
from tests.simulation.world import World

REBUILD = Cure(("rebuild", FILE, "--reason", "the owner's wish", "--yes"), raises_generation=True)
_MOST_CURES = 8
"""For one thing that the owner wants, with the cures of refused cures."""
_CHOOSE = re.compile("choose aggregates with --aggregate|close only the others: --aggregate")
_MEANT = (FAILS_TRIAL, TAKES_OUT, REVIVES)
_WAIT = ("--timeout", "30 s")


class Owner(Terminal):
    """Those who act on the pipeline set the flags.

    - ``is_truth_whole``: Kafka has all raw records, the journal and the statements.
    - ``may_be_refused``: something has changed, or was lost.
    - ``has_old_stragglers``: an event has come after the job had dropped the users of its month.
    """

    def __init__(self, world: World, cluster: Cluster, rules: Rules, billing: Billing) -> None:
        super().__init__(world, cluster, rules)
        self.billing = billing
        self.switched_to = 1
        self._first_rules = rules
        """Those with which the current generation has begun."""
        self.is_truth_whole, self.may_be_refused = True, False
        self.has_old_stragglers = False
        self._cures_left = 0
        self._under_way: list[tuple[str, ...]] = []
        self.write_files()

    def run(self, *words: str) -> Done:
        """Run a command once."""
        done = super().run(*words)
        if words[0] == "rebuild" and done.code == 0:
            self.switched_to, self._first_rules = self.generation, self.rules
            self.billing.note_rebuild(self.rules)
        return done

    def achieve(self, *words: str, raises_generation: bool = False) -> Done:
        """Run a command, and do what its refusals say. ``--accept`` is the last resort, if the truth is not whole."""
        goal = Cure(words, raises_generation)
        done = self._pursue(goal, accepts=False)
        if done.code and not self.is_truth_whole:
            done = self._pursue(goal, accepts=True)
        return done

    def _pursue(self, goal: Cure, *, accepts: bool) -> Done:
        self._cures_left = _MOST_CURES
        done = self._follow(goal, accepts=accepts)
        if self.generation != self.switched_to:  # the owner gives up a rebuild that stays refused
            self._set_generation(self.switched_to)
        return done

    def _follow(self, goal: Cure, *, accepts: bool) -> Done:
        if goal.raises_generation:
            self._set_generation(self.generation + 1)
        words, tried = goal.words, set()
        self._under_way.append(goal.words[:1])
        while (done := self.run(*words)).code:
            message = _refusal(done)
            dismissal = Cure(dismissal_in(message), generation=self.switched_to)  # a rebuild may find lost rejects
            if dismissal.words and dismissal not in tried:
                tried.add(dismissal)  # the producer sends some junk each month
                if self._follow(dismissal, accepts=accepts).code == 0:
                    continue
            if not (self.may_be_refused or (self.has_old_stragglers and "lower_bound" in message)):
                raise Fault("refused without a cause", f"{words[0]}: {message}")
            # This owner wants the new rules for all records, and the producer sends no dismissed reject again.
            if meant := [code for code in _MEANT if code in codes_in(message) and code not in words]:
                words += ("--accept", meant[0])
                continue
            if part_in(message):  # that is a matter of billing
                break
            cure = next((cure for cure in cures_in(message) if self._is_new(cure, tried)), None)
            codes = [code for code in codes_in(message) if code not in words] if accepts else []
            if cure is not None and self._cures_left:
                tried.add(cure)
                self._cures_left -= 1
                self._apply(cure, accepts=accepts)
            elif codes and words[0] != "query":
                self.has_accepted = True
                words += tuple(word for code in codes for word in ("--accept", code))
            else:
                break
        self._under_way.pop()
        return done

    def _is_new(self, cure: Cure, tried: set[Cure]) -> bool:
        if cure.by_earlier_rules and self.rules is self._first_rules:
            return False
        return cure not in tried and cure.words[:1] not in self._under_way

    def _apply(self, cure: Cure, *, accepts: bool) -> None:
        if cure.generation is not None:
            self._set_generation(cure.generation)
            return
        if cure.waits:
            self._world.advance(HOUR)
            self.wait_for_jobs()
            return
        if cure.by_earlier_rules:
            present, self.rules = self.rules, self._first_rules
            self._follow(REBUILD, accepts=False)
            self.rules = present
            self.billing.note_change(present)
            self._set_generation(self.generation + 1)
            return
        if self._follow(cure, accepts=accepts).code and cure.words[0] == "rebuild":
            self._set_generation(self.switched_to)
        self.wait_for_jobs()

    def change(self, rules: Rules, *, rebuilds: bool) -> None:
        """Edit the files, and apply that. If it stays refused, the files still say what is to be billed."""
        self.rules, self.may_be_refused = rules, True
        self.billing.note_change(rules)
        self.write_files()
        if rebuilds:
            self.rebuild()
        else:
            self.achieve("upgrade", FILE, "--yes")

    def rebuild(self) -> None:
        self.achieve(*REBUILD.words, raises_generation=True)

    def serve(self) -> None:
        """What ``surecount serve`` does all the time. Nobody reads its log."""
        for words in (("view", FILE, "--once"), ("audit", FILE, *_WAIT)):
            if (done := self.run(*words)).code and not self.may_be_refused:
                raise Fault("refused without a cause", f"{words[0]}: {done.out}{done.err}")

    def bill(self, month: int) -> None:
        """Close a month, bill its statement, and settle the adjustments of earlier months. Raises Fault."""
        earlier = [*self.billing.periods]
        hour = self.rules.billed.get("anchor", "")[10:]
        whole = Part(f"{name_of(month)}-01{hour}", f"{name_of(month + 1)}-01{hour}", None)
        if not self._bill_part(whole, name_of(month)):
            self.billing.billed_until, self.has_proven_all = None, False
        self.settle(earlier)

    def _bill_part(self, part: Part, name: str) -> bool:
        """Returns whether these times are billed."""
        aggregate = self._add_bridge(part) if part.bridge else self.rules.billed["name"]
        chosen = ("--aggregate", aggregate) if self.rules.bridges else ()
        closing = ("close", FILE, "--from", part.begin, "--to", part.end, "--name", name, *chosen, *_WAIT)
        done = self.achieve(*closing)
        if done.code and not chosen and _CHOOSE.search(_refusal(done)):
            chosen = ("--aggregate", aggregate)
            closing += chosen
            done = self.achieve(*closing)
        if done.code and not self.is_truth_whole and not part_in(_refusal(done)):
            self.rebuild()  # as docs/manual/lost.md says
            done = self.achieve(*closing)
        if done.code and (other := part_in(_refusal(done))) and not name.endswith("-part"):
            if not self._bill_part(other, f"{name}-part"):
                return False
            if ms_of(other.end) - ms_of(other.begin) > 15 * DAY:  # it is the rest of the month
                return True
            done = self.achieve(*closing, *("--aggregate", aggregate) * (not chosen))
            if done.code and (rest := part_in(_refusal(done))) and not rest.bridge:
                return self._bill_part(rest, f"{name}-rest-part")
        if done.code and self.is_truth_whole:
            raise Fault("dead end", _refusal(done))
        if done.code == 0:
            self._bill_statement(name, aggregate)
        return done.code == 0

    def _add_bridge(self, part: Part) -> str:
        """The owner keeps the bridge, for the late events of its times."""
        name = f"bridge{len(self.rules.bridges) + 1}"
        self.change(
            self.rules.edited({"bridges": (*self.rules.bridges, {"name": name, **part.bridge})}), rebuilds=False
        )
        self.wait_for_jobs()
        times = ("--from", part.begin, "--to", part.end)
        self.achieve("recount", FILE, *times, "--aggregate", name, "--reason", "as advised", "--yes")
        return name

    def _bill_statement(self, name: str, aggregate: str) -> None:
        file = self._world.folder / f"{name}.jsonl"
        if (done := self.achieve("periods", "export", FILE, name, "--output", file.name)).code:
            raise Fault("dead end", f"{name} is closed, and cannot be exported: {_refusal(done)}")
        period = self.billing.take_statement(file.read_bytes(), aggregate, self.rules)
        self.has_proven_all &= period.is_proven
        if self.is_truth_whole and not period.is_proven:
            raise Fault("unproven with the whole truth", "; ".join(period.head["audit"]["unproven"]))

    def settle(self, periods: Sequence[Period]) -> None:
        """Bill the new adjustments of some months, and compare all invoices with the model. Raises Fault."""
        for _ in range(2):  # the cure for one month may rebuild all
            switched_to = self.switched_to
            for period in periods:
                self._settle(period)
            if self.switched_to == switched_to:
                break
            periods = self.billing.periods
        self.billing.check()

    def _settle(self, period: Period) -> None:
        done = self.achieve("query", FILE, period.aggregate, "--period", period.name, "--adjustments", "--json")
        period.is_settled = period.is_proven and done.code == 0
        if done.code == 0:
            period.settle(done.json()["rows"])
        elif not done.out:
            self._close_again(period)

    def _close_again(self, period: Period) -> None:
        """The manual says that a scheduler can safely retry."""
        times = ("--from", period.head["from"], "--to", period.head["to"], "--aggregate", period.aggregate)
        done = self.run("close", FILE, *times, "--name", period.name, *_WAIT, "--json")
        if done.code:
            return
        closed = done.json()
        is_proven = not (closed["accepted"] or closed["audit"]["unproven"])
        if is_proven and closed["digest"] != period.digest:
            raise Fault("wrong invoice", f"{period.name} was billed, and closes again with another statement")


def _refusal(done: Done) -> str:
    """The error of a command, or else its report and its notes."""
    _, marker, error = done.err.rpartition("error: ")
    report = "" if done.out.startswith("{") else done.out
    return " ".join((error if marker else report + done.err).split())
