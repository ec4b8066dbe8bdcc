"""The team's scripts. They read exit codes, and the JSON that billing needs."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import date, timedelta
from typing import Any

from tests.simulation.commands import Done
from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.rules import Rules
from tests.simulation.invoices.team.billing import Invoice
from tests.simulation.invoices.team.model import Use, invoice_of
from tests.simulation.invoices.terminal import Terminal
from tests.simulation.world import World


class Scripts(Terminal):
    """Producers add what they have sent to ``uses``, and set ``may_be_refused`` at their first fault.

    ``annoyance`` is the first refusal or warning before that. It does not end the history: a wrong invoice may follow.
    """

    def __init__(self, world: World, cluster: Cluster, rules: Rules) -> None:
        super().__init__(world, cluster, rules)
        self.uses: list[Use] = []
        self.invoices: dict[str, Invoice] = {}
        self.may_be_refused = False
        self.annoyance: Fault | None = None
        self.states_generation = False
        self.write_files()

    def run(self, *words: str) -> Done:
        """Run a command once. Raises Fault if it neither succeeds nor refuses."""
        done = super().run(*words)
        command = " ".join(words[: words.index(FILE)])
        if done.code not in (0, 1):
            raise Fault(f"{command} exits with {done.code}", done.err)
        if done.code:
            self.note_complaint(f"{command} refuses", done.err or done.out)
        elif "warning: " in done.err + done.out:
            self.note_complaint(f"{command} warns", (done.err + done.out).partition("warning: ")[2].splitlines()[0])
        return done

    def note_complaint(self, what: str, message: str) -> None:
        """Keep a refusal or a warning for the verdict. The scripts do not act on it."""
        self.has_proven_all = False
        if not self.may_be_refused and self.annoyance is None:
            self.annoyance = Fault(f"{what} without a cause", message)

    def ask_doctor(self) -> None:
        for check in self.run("doctor", FILE, "--json").json():
            if check["state"] == "warn":
                self.note_complaint("doctor warns", json.dumps(check))

    def replay(self) -> None:
        """Replay the rejects, also those that were too old."""
        self.run("rejects", "replay", FILE)
        self.run("rejects", "replay", FILE, "--reason", "beyond_horizon")

    def recount(self, month: str) -> None:
        self.run("recount", FILE, *_bounds(month), "--reason", "to be sure", "--yes")

    def rebuild(self) -> None:
        """Rebuild by the same rules. Only for that does the file state a generation."""
        self.states_generation = True
        self._set_generation(self.generation + 1)
        is_refused = self.run("rebuild", FILE, "--reason", "a rehearsal", "--yes").code
        self.states_generation = False
        self._set_generation(self.generation - bool(is_refused))

    def deploy(self, edits: Mapping[str, Any]) -> None:
        """Commit some edits of the file, which CI deploys. A commit whose deploy fails is reverted."""
        earlier, self.rules = self.rules, self.rules.edited(edits)
        self.write_files()
        done = self.run("deploy", FILE, "--yes", "--json")
        if done.code == 0:
            self.generation = done.json()["generation"]
            return
        self.rules = earlier
        self.write_files()
        self.run("deploy", FILE, "--yes")

    def bill(self, until: str) -> None:
        """Settle the billed months, and bill each other one before ``until`` that has usage. Raises Fault."""
        self.settle()
        for month in sorted({use.month for use in self.uses}):
            if month < until and month not in self.invoices:
                self._bill_statement(month)

    def _bill_statement(self, month: str) -> None:
        file = self._world.folder / f"{month}.jsonl"
        if self.run("close", FILE, *_bounds(month), "--name", month).code:
            return
        if self.run("periods", "export", FILE, month, "--output", file.name).code:
            return
        _head, *rows = map(json.loads, file.read_bytes().splitlines())
        self.invoices[month] = Invoice(month, [row for row in rows if row["aggregate"] == "monthly"])
        self._check(self.invoices[month], "statement")

    def settle(self) -> None:
        """Bill the new adjustments of all billed months. Raises Fault."""
        for month, invoice in self.invoices.items():
            done = self.run("query", FILE, "monthly", "--period", month, "--adjustments", "--json")
            if done.code == 0:
                invoice.settle(done.json()["rows"])
                self._check(invoice, "adjustments")

    def _check(self, invoice: Invoice, source: str) -> None:
        invoice.check(invoice_of(self.uses, invoice.month, has_users="distinct" in self.rules.billed), source)


def _bounds(month: str) -> tuple[str, ...]:
    first = date.fromisoformat(f"{month}-01")
    following = (first + timedelta(days=31)).replace(day=1)
    return "--from", str(first), "--to", str(following)
