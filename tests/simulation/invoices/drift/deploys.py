"""The owner changes the rules, and chooses among the ways out of a refusal."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from enum import StrEnum, auto

from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.changes import Edits
from tests.simulation.invoices.drift import edits
from tests.simulation.invoices.drift.files import Setup
from tests.simulation.invoices.drift.messages import NOW, REVIVES, TAKES_OUT, Refusal, Words, time_of, values_of
from tests.simulation.invoices.drift.producers import PREVIEW, Producers
from tests.simulation.invoices.drift.terminal import CheckingTerminal, dead_end
from tests.simulation.invoices.drift.usage import FIRST_DAY, TrueUsage, month_after
from tests.simulation.invoices.rules import Rules

_DEPLOY = ("deploy", FILE, "--yes")
_MOST_ATTEMPTS = 8
"""More than all ways out together. Without a limit, advice that leads in a circle would hang the history."""


class Way(StrEnum):
    """What the owner prefers if a change would take usage out."""

    FIX = auto()
    LATER = auto()
    FORCED = auto()


class Deploys:
    """The methods raise Fault.

    Some mistakes leave no reject, so only the team can know of them. These are its *debts*, which it pays before the
    next bill, and before a ``--from`` leaves their windows alone:

    - ``owes_filter``: the filter has kept usage out, or has let previews in.
    - ``owes_recount``: usage in quotes was dismissed, and will not be sent again.
    """

    def __init__(self, terminal: CheckingTerminal, producers: Producers, usage: TrueUsage, setup: Setup) -> None:
        self._terminal, self._producers, self._usage, self._setup = terminal, producers, usage, setup
        self._has_begun = False
        self._left_alone_until = FIRST_DAY
        self.owes_filter = self.owes_recount = False

    @property
    def rules(self) -> Rules:
        return self._terminal.rules

    @property
    def can_restate(self) -> bool:
        """Whether Kafka has all unbilled records, and the team means today's rules to hold for them."""
        return not self._setup.week and self._left_alone_until <= self._usage.billed_until

    def begin(self) -> None:
        """Start the jobs, unless they run. Changes before this only edit the first file."""
        if not self._has_begun:
            self._has_begun = True
            self._terminal.achieve(*_DEPLOY)

    def deploy(self, change: Edits, way: Way = Way.FIX, since: str | None = None) -> Words:
        """Edit the files, and deploy them. Returns the command line that has succeeded."""
        if way == Way.LATER or since == NOW:
            self.pay_debts()
        self._edit(change)
        if not self._has_begun:
            return ()
        words = self.pursue(_DEPLOY if since is None else (*_DEPLOY, "--from", since), way)
        for start in values_of("--from", words):
            self._note_start(start)
        return words

    def follow(self, *fittings: Callable[[Rules, Producers], Edits], also: Edits | None = None) -> None:
        """Deploy some edits of :data:`.edits.FITTING` and ``also`` others, unless the files have them already."""
        change = {**self._fitting(*fittings), **(also or {})}
        if edits.is_change(self.rules, change):
            self.deploy(change)

    def pay_debts(self) -> None:
        if self.owes_filter:
            self.follow(edits.fitting_filter)
            self.owes_filter = False
        if self.owes_recount:
            # That leaves dismissed rejects as they are, so it takes a recount, too.
            self.follow(*edits.FITTING, also=edits.LENIENT)
            self.pursue(self.recount_of_unbilled("dismissed by mistake"))
            self.owes_recount = False

    def recount_of_unbilled(self, reason: str) -> Words:
        begin, end = self._usage.billed_until, month_after(self._producers.now)
        return "recount", FILE, "--from", f"{begin:%F}", "--to", f"{end:%F}", "--reason", reason, "--yes"

    def pursue(self, words: Words, way: Way = Way.FIX) -> Words:
        """Run a deploy or a recount until it succeeds. Returns its last command line."""
        for _ in range(_MOST_ATTEMPTS):
            done = self._terminal.run(*words)
            if done.code == 0:
                self._terminal.wait_for_jobs()
                return words
            refusal = Refusal.of(done)
            words = self._preferred(words, refusal, way) or self._way_out(words, refusal)
        raise dead_end(words[0], refusal)

    def _preferred(self, words: Words, refusal: Refusal, way: Way) -> Words | None:
        """The next command line of an owner who does not want to fix the rules now, if the refusal allows that."""
        if TAKES_OUT not in refusal.codes:
            return None
        if way == Way.FORCED and TAKES_OUT not in words:
            return *words, "--accept", TAKES_OUT
        return _starting_later(words, refusal) if way == Way.LATER else None

    def _way_out(self, words: Words, refusal: Refusal) -> Words:
        """Take the first way that the refusal names, and that leads to the true bill. Returns the next command line."""
        # 1. Let the rules read the usage. Only after that is it safe to consent to anything.
        if edits.is_change(self.rules, fix := self._fix_in(refusal)):
            if words[0] == "deploy":
                self._edit(fix)
            else:
                self.deploy(fix)
            return words
        # 2. An event that was sent again must not count twice.
        if REVIVES in refusal.codes and self._void_resent(refusal):
            return words
        # 3. Consent to what the team means.
        is_meant = {TAKES_OUT: PREVIEW in self._producers.free_types, REVIVES: self.owes_recount}
        for code in refusal.codes:
            if is_meant.get(code) and code not in words:
                return *words, "--accept", code
        # 4. What Kafka has deleted stays as it was counted.
        if self._setup.week and words[0] == "deploy" and (later := _starting_later(words, refusal)):
            return later
        raise dead_end(words[0], refusal)

    def _fix_in(self, refusal: Refusal) -> Edits:
        if refusal.names_any_fix:
            return self._fitting(*edits.FITTING)
        is_named = {edits.fitting_name: refusal.names_aliases, edits.fitting_measure: refusal.names_optional}
        return self._fitting(*filter(is_named.get, is_named))

    def _fitting(self, *fittings: Callable[[Rules, Producers], Edits]) -> Edits:
        return {name: value for fitting in fittings for name, value in fitting(self.rules, self._producers).items()}

    def _void_resent(self, refusal: Refusal) -> bool:
        """Run the named voids, but only for the records that stand for no usage any more. Returns whether any does."""
        has_voided = False
        for words in refusal.commands("void"):
            for origin in values_of("--origin", words):
                if self._producers.value_at(origin) in self._producers.reports:
                    at = words.index(origin)
                    words = (*words[: at - 1], *words[at + 1 :])
            if "--origin" in words:
                self._terminal.achieve(*words)
                has_voided = True
        return has_voided

    def _edit(self, change: Edits) -> None:
        self._terminal.story.append(f"  edit {dict(change)}")
        self._terminal.rules = self.rules.edited(change)
        self._terminal.write_files()

    def _note_start(self, start: str) -> None:
        """To be safe, the owner takes all of this month as left alone, whatever the windows are."""
        restates_all = start != NOW and time_of(start) <= self._usage.billed_until
        self._left_alone_until = FIRST_DAY if restates_all else month_after(self._producers.now)

    def restated_since(self, words: Words) -> datetime | None:
        """The time from which a deploy with this command line was meant to count again. None for ``--from now``."""
        [start] = values_of("--from", words) or [self._usage.billed_until.isoformat()]
        return None if start == NOW else time_of(start)


def _starting_later(words: Words, refusal: Refusal) -> Words | None:
    """The command line with the ``--from`` that a refusal offers, unless it has that already."""
    start = refusal.later_start
    if start is None or [start] == values_of("--from", words):
        return None
    if "--from" not in words:
        return *words, "--from", start
    at = words.index("--from") + 1
    return *words[:at], start, *words[at + 1 :]
