"""Read a refusal. No other module of this package knows the product's wording. Pure."""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass
from datetime import UTC, datetime

from tests.simulation.commands import Done
from tests.simulation.invoices.advice import FILE, codes_in

TAKES_OUT, REVIVES, GAP, COPIES = "takes_out", "revives", "gap", "copies"
NOW = "now"

_OF_MIXED_RULES = {"mixed_rules", "partial", "left_open", "unsettled", "lower_bound"}
"""The doubts of ``close`` that only a recount clears."""
_COMMAND = re.compile(r"`surecount ([^`]+)`")
_OTHER_THAN_DEPLOY = re.compile(r"`surecount (?!deploy)[^`]+`")
_FROM = re.compile(r"--from (now|\d{4}-\d\d-\d\d(?:T[\d:.]*\d(?:Z|[+-]\d\d:\d\d)?)?)")
_ANY_FIX = re.compile(r"let the (?:new )?rules accept|fix the pipeline file or your code")
_BOUNDS = re.compile(r"the bounds cut windows|has not ended|has open windows|--accept empty")
_NEW_ID = re.compile(r"new ids?\b")
_FILLED = {"PIPELINE": FILE, "TEXT": "as advised"}
_ASK_FIRST = ("recount", "void", "rejects dismiss")

Words = tuple[str, ...]


@dataclass(frozen=True)
class Refusal:
    """The error of a command, or else its notes, on one line."""

    text: str

    @classmethod
    def of(cls, done: Done) -> Refusal:
        return cls(" ".join(done.err.rpartition("error: ")[2].split()))

    @property
    def codes(self) -> list[str]:
        return codes_in(self.text)

    @property
    def kind(self) -> str:
        """A word for the summary."""
        if self.codes:
            return "+".join(self.codes)
        if self.blames_bounds:
            return "bounds"
        return "--from" if self.later_start else "other"

    @property
    def later_start(self) -> str | None:
        """The first ``--from`` that it offers for the same command: a time, or ``now``."""
        offered = _FROM.search(_OTHER_THAN_DEPLOY.sub("", self.text))
        return offered and offered[1]

    @property
    def names_aliases(self) -> bool:
        return "aliases" in self.text

    @property
    def names_optional(self) -> bool:
        return "optional" in self.text

    @property
    def names_any_fix(self) -> bool:
        """Whether it says to let the rules accept the records, and leaves the means to its reader."""
        return bool(_ANY_FIX.search(self.text))

    @property
    def names_new_ids(self) -> bool:
        """Whether it says to send a void event again."""
        return bool(_NEW_ID.search(self.text))

    @property
    def blames_bounds(self) -> bool:
        return bool(_BOUNDS.search(self.text))

    @property
    def asks_for_recount(self) -> bool:
        return not _OF_MIXED_RULES.isdisjoint(self.codes)

    def names_id(self, event_id: str) -> bool:
        return bool(re.search(rf"\b{event_id}\b", self.text))

    def commands(self, name: str, **blanks: str) -> list[Words]:
        """Its commands of one name, ready to run. Those with a blank that ``blanks`` does not fill are left out."""
        commands = []
        for text in _COMMAND.findall(self.text):
            words = [(_FILLED | blanks).get(word, word) for word in shlex.split(text)]
            has_blanks = any(re.fullmatch(r"[A-Z_:…]+", word) for word in words)
            if not text.startswith(f"{name} PIPELINE") or has_blanks:
                continue
            if name in ("recount", "void") and "--reason" not in words:
                words += ["--reason", _FILLED["TEXT"]]
            if name in _ASK_FIRST and "--yes" not in words:
                words.append("--yes")
            commands.append(tuple(words))
        return [*dict.fromkeys(commands)]


def values_of(option: str, words: Words) -> list[str]:
    """What a command line gives for an option."""
    return [words[at + 1] for at, word in enumerate(words) if word == option]


def time_of(text: str) -> datetime:
    time = datetime.fromisoformat(text)
    return time.replace(tzinfo=time.tzinfo or UTC)
