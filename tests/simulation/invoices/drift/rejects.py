"""The owner settles open rejects: usage comes to count, and only the rest is dismissed."""

from __future__ import annotations

import json
from collections.abc import Sequence

from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.drift import edits
from tests.simulation.invoices.drift.deploys import Deploys
from tests.simulation.invoices.drift.messages import Refusal, Words
from tests.simulation.invoices.drift.producers import Producers, Slip
from tests.simulation.invoices.drift.terminal import CheckingTerminal
from tests.simulation.invoices.drift.usage import TrueUsage

DISMISS = ("rejects", "dismiss", FILE, "--note", "not to be billed", "--yes")
_REPLAY = ("rejects", "replay", FILE)
_READING = {Slip.QUOTES: edits.LENIENT, Slip.LOCAL_TIME: edits.LOCAL_TIMES}
"""The edits with which the rules read a slip."""


class Rejects:
    """The methods raise Fault."""

    def __init__(self, terminal: CheckingTerminal, producers: Producers, usage: TrueUsage, deploys: Deploys) -> None:
        self._terminal, self._producers, self._usage, self._deploys = terminal, producers, usage, deploys

    def catch_up(self) -> None:
        """Let all reported usage count, without waiting for a refusal."""
        self._deploys.pay_debts()
        # Without ids, a later replay would count both records of an event that was sent again.
        if self._count_usage([_REPLAY], [self._deploys.recount_of_unbilled("a replay has left them out")]):
            self._terminal.achieve(*DISMISS)

    def settle(self, refusal: Refusal) -> None:
        """Do what a refusal for open rejects says."""
        replays = [words for words in refusal.commands("rejects replay") if "--reason" not in words]
        self._count_usage(replays, refusal.commands("recount"))
        for words in refusal.commands("rejects dismiss"):
            if self._open_values():
                self._terminal.achieve(*words)

    def _count_usage(self, replays: list[Words], recounts: Sequence[Words]) -> bool:
        """Returns whether an event was sent again."""
        reports = self._producers.reports
        if not (values := self._open_usage()):
            return False
        # 1. Fix the rules first, or they would also reject what is sent again.
        slips = {reports[value].slip for value in values if not reports[value].can_resend}
        if slips:
            reading = {name: value for slip in slips & _READING.keys() for name, value in _READING[slip].items()}
            self._deploys.follow(*edits.FITTING, also=reading)
            values = self._open_usage()
        # 2. A deploy replays only if it changes something.
        if not all(reports[value].can_resend for value in values):
            for words in replays:
                self._terminal.achieve(*words)
            self._terminal.wait_for_jobs()
            values = self._open_usage()
        # 3. What a recount has rejected, in windows that a `--from` has left, needs another one.
        for words in recounts if not all(reports[value].can_resend for value in values) else ():
            self._deploys.pursue(words)
            values = self._open_usage()
        # 4. What no rule can read, its producer sends again.
        for value in values:
            if not reports[value].can_resend:
                raise Fault("usage stays rejected under fitting rules", value)
            self._terminal.story.append(f"  send again {value}")
            self._producers.resend(value)
        self._terminal.wait_for_jobs()
        return bool(values)

    def _open_usage(self) -> list[str]:
        """The values of the open rejects that are to be billed."""
        reports = self._producers.reports
        return [value for value in self._open_values() if value in reports and reports[value].use in self._usage]

    def _open_values(self) -> list[str]:
        listed = self._terminal.achieve("rejects", "list", FILE, "--json").out
        return [*dict.fromkeys(json.loads(line)["value"] for line in listed.splitlines())]
