"""The owner's monthly script, which may have wrong bounds. Each of its invoices is compared with the true usage."""

from __future__ import annotations

import json
from datetime import datetime, timedelta
from enum import StrEnum, auto
from pathlib import Path

from tests.simulation.commands import Done
from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.drift.deploys import Deploys
from tests.simulation.invoices.drift.files import AGGREGATE
from tests.simulation.invoices.drift.messages import COPIES, GAP, Refusal, time_of, values_of
from tests.simulation.invoices.drift.producers import Producers
from tests.simulation.invoices.drift.rejects import Rejects
from tests.simulation.invoices.drift.terminal import CheckingTerminal, dead_end
from tests.simulation.invoices.drift.usage import FIRST_CENTS, TrueUsage, month_after, month_of
from tests.simulation.invoices.team.billing import Invoice

_MOST_ATTEMPTS = 6
"""One for each kind of refusal, and to spare."""


class Bug(StrEnum):
    """How the script gets the bounds of a month wrong."""

    LAST_DAY = auto()
    WRONG_YEAR = auto()


class Bills:
    """The script keeps its ``bug`` until a refusal blames the bounds. The methods raise Fault."""

    def __init__(
        self,
        terminal: CheckingTerminal,
        producers: Producers,
        usage: TrueUsage,
        deploys: Deploys,
        rejects: Rejects,
        folder: Path,
    ) -> None:
        self._terminal, self._producers, self._usage = terminal, producers, usage
        self._deploys, self._rejects, self._folder = deploys, rejects, folder
        self._invoices: dict[Invoice, tuple[datetime, datetime]] = {}
        self.bug: Bug | None = None

    def bill_last_month(self) -> None:
        """Close and bill the month that has ended. Then bill the adjustments of the earlier statements."""
        self._deploys.pay_debts()
        earlier = [*self._invoices]
        end = month_of(self._producers.now)
        begin = month_of(end - timedelta(days=1))
        self._bill(f"{begin:%Y-%m}", begin, end)
        for invoice in earlier:
            self._settle(invoice)

    def close_too_early(self) -> None:
        """The script takes the present month for the last one."""
        begin, end = month_of(self._producers.now), month_after(self._producers.now)
        done = self._close(f"{begin:%Y-%m}", begin, end)
        if done.code == 0:
            raise Fault("a month is closed before its end", done.out)
        if not (refusal := Refusal.of(done)).blames_bounds:
            raise dead_end("close", refusal)

    def _bill(self, name: str, begin: datetime, end: datetime) -> None:
        for _ in range(_MOST_ATTEMPTS):
            given_begin, given_end = self._as_given(begin, end)
            done = self._close(name, given_begin, given_end)
            if done.code == 0:
                # A first statement without its last day is right for its bounds. The next one has to bill that day.
                self._take_statement(name, given_end if self.bug == Bug.LAST_DAY else end)
                return
            refusal = Refusal.of(done)
            if self.bug and refusal.blames_bounds:
                self.bug = None
            elif GAP in refusal.codes:
                self.bug = None
                begin = self._fill_gap(refusal, begin)
            else:
                self._cure("close", refusal)
        raise dead_end("close", refusal)

    def _as_given(self, begin: datetime, end: datetime) -> tuple[datetime, datetime]:
        if self.bug == Bug.LAST_DAY:
            return begin, end - timedelta(days=1)
        if self.bug == Bug.WRONG_YEAR:
            return begin.replace(year=begin.year - 1), end.replace(year=end.year - 1)
        return begin, end

    def _close(self, name: str, begin: datetime, end: datetime) -> Done:
        return self._terminal.run("close", FILE, "--from", f"{begin:%F}", "--to", f"{end:%F}", "--name", name)

    def _fill_gap(self, refusal: Refusal, begin: datetime) -> datetime:
        """Bill the time before a period, or let the period begin earlier. Returns its begin."""
        for words in refusal.commands("close", NAME="gap"):
            gap_begin, gap_end = (time_of(values_of(option, words)[0]) for option in ("--from", "--to"))
            if gap_end > begin:  # it is the whole period, with an earlier begin
                return gap_begin
            self._bill(f"{gap_begin:%F}", gap_begin, gap_end)
            return begin
        if refusal.later_start is None:
            raise dead_end("close", refusal)
        return time_of(refusal.later_start)

    def _cure(self, command: str, refusal: Refusal) -> None:
        if refusal.asks_for_recount:
            raise Fault(f"{command} asks for a recount after a deploy: {refusal.kind}", refusal.text)
        if refusal.commands("rejects dismiss"):
            self._rejects.settle(refusal)
        elif refusal.commands("rejects count"):  # all newer events are rejected, so the month has not ended
            self._rejects.catch_up()
            self._producers.send_ordinary()
            self._terminal.wait_for_jobs()
        elif COPIES in refusal.codes:
            self._count_once(refusal)
        elif command == "query" and (recounts := refusal.commands("recount")):  # a late event has a mark
            self._deploys.pursue(recounts[0])
        else:
            raise dead_end(command, refusal)

    def _count_once(self, refusal: Refusal) -> None:
        """Let one record count of each event that was sent with two times."""
        reports = self._producers.reports
        named = [report.use.id for report in reports.values() if refusal.names_id(report.use.id)]
        voids = refusal.commands("void") or [words for name in named for words in refusal.commands("void", ID=name)]
        recounts = refusal.commands("recount")
        # A recount applies today's rules, also where the team wants the earlier ones.
        is_recount_safe = self._deploys.can_restate and self._usage.cents == FIRST_CENTS
        if recounts and (is_recount_safe or not voids):
            self._deploys.pursue(recounts[0])
            return
        if not voids:
            raise dead_end("close", refusal)
        taken = []
        for words in dict.fromkeys(voids):
            entries = self._terminal.achieve(*words, "--json").json()["entries"]
            taken += [self._producers.value_at(origin) for entry in entries for origin in entry["taken"]]
        # The void of an id also takes out the first record, if Kafka still has it.
        for value in taken:
            if value in reports and refusal.names_new_ids:
                self._producers.resend_with_new_id(reports[value].use)
        self._terminal.wait_for_jobs()

    def _take_statement(self, name: str, end: datetime) -> None:
        """Each use belongs in one bill. So an invoice begins where the last one has ended, whatever its bounds are."""
        file = self._folder / f"{name}.jsonl"
        self._terminal.achieve("periods", "export", FILE, name, "--output", file.name)
        _head, *rows = map(json.loads, file.read_bytes().splitlines())
        invoice = Invoice(name, rows)
        self._invoices[invoice] = self._usage.billed_until, end
        self._usage.billed_until = end
        self._terminal.counts["invoices"] += 1
        self._check(invoice, "statement")

    def _settle(self, invoice: Invoice) -> None:
        for _ in range(_MOST_ATTEMPTS):
            done = self._terminal.run("query", FILE, AGGREGATE, "--period", invoice.month, "--adjustments", "--json")
            if done.code == 0:
                invoice.settle(done.json()["rows"])
                self._check(invoice, "adjustments")
                return
            self._cure("query", Refusal.of(done))
        raise dead_end("query", Refusal.of(done))

    def _check(self, invoice: Invoice, source: str) -> None:
        try:
            invoice.check(self._usage.invoice(*self._invoices[invoice]), source)
        except Fault as fault:  # its kind names a customer, which tells no cause here
            raise Fault(f"wrong invoice by the {source}", str(fault).removeprefix(f"{fault.kind}: ")) from None
