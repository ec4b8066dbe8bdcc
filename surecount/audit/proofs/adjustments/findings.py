"""What the proof of a journal has found."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from surecount.audit.books.differences import Difference, Differences, Kind, Mismatch
from surecount.audit.books.journal_books import Unproven
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.tally import Fields, Name, Tally, mismatches
from surecount.audit.records.times import format_rfc3339
from surecount.model.spec import FOREVER, NEVER

Wrong = tuple[str, tuple[Mismatch, ...]]
"""What is wrong with a window, for people, and the measures that it names."""

DELETED = "Kafka has deleted records that it rests on. `surecount audit --follow` proves entries before that"


@dataclass
class Findings:
    """The verdicts on entries, and what they change in the books of each aggregate.

    - ``wrong``: the entries with a difference
    - ``unproven``: by entry and cause, the number of windows, and their first and last start in ms
    - ``replaced``: the number of faults that each recount has replaced
    - ``taking_in``: the recounts that count records which the jobs do not know, so that a copy would count again
    - ``unlisted``: the recounts of earlier releases that have taken records out
    - ``moves``: by account, the records that it gains, by the audit's own count
    - ``adjusted``: what the adjustments in Kafka add up to.
    - ``is_exact``: whether Kafka has all that the books need
    """

    differences: Differences = field(default_factory=Differences)
    notes: list[str] = field(default_factory=list)
    wrong: set[str] = field(default_factory=set)
    unproven: dict[tuple[str, str], tuple[int, int, int]] = field(default_factory=dict)
    replaced: Counter[str] = field(default_factory=Counter)
    taking_in: set[str] = field(default_factory=set)
    unlisted: set[str] = field(default_factory=set)
    moves: defaultdict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    adjusted: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))
    is_exact: bool = True

    def differs(self, kind: Kind, entry: str, detail: str, where: str = "") -> None:
        """Add a difference that concerns no single window."""
        self.wrong.add(entry)
        self.differences.add(Difference(kind, f"{entry}: {detail}", where, entry=entry))

    def differs_in(self, kind: Kind, entry: str, window: Window, wrong: Wrong, where: str = "") -> None:
        """Add a difference in a window."""
        name, key_names, start, _, key = window
        self.wrong.add(entry)
        named, detail = dict(zip(key_names, key, strict=True)), f"{entry}: {wrong[0]}"
        self.differences.add(
            Difference(kind, detail, where, name, named, format_rfc3339(start), measures=wrong[1], entry=entry)
        )

    def doubt(self, entry: str, why: str, starts: Iterable[int] = (), *, windows: int = 0) -> None:
        """Note that an entry is not proven, between some starts of windows or else anywhere."""
        starts = [*starts] or [NEVER, FOREVER]
        number, first, last = self.unproven.get((entry, why), (0, FOREVER, NEVER))
        self.unproven[entry, why] = number + windows, min(first, *starts), max(last, *starts)

    def judge(self, kind: Kind, entry: str, window: Window, wrong: Wrong | None, *, may_be_deleted: bool) -> None:
        """Add the verdict on a window. If records may be deleted, it cannot differ."""
        if wrong and may_be_deleted:
            self.doubt(entry, DELETED, [window[2]], windows=1)
        elif wrong:
            self.differs_in(kind, entry, window, wrong)

    def lines(self) -> list[Unproven]:
        """What is not proven."""
        return [Unproven(entry, why, *rest) for (entry, why), rest in self.unproven.items()]


def compared(what: str, expected: Tally, found: Tally, fields: Fields, names: Sequence[Name]) -> Wrong | None:
    """How two tallies differ in their count and some measures. None if they agree."""
    measures = tuple(mismatches(expected, found, fields, names))
    counts = [f"count: expected {expected.count:,}, found {found.count:,}"] if expected.count != found.count else []
    return (f"{what}: {'; '.join([*counts, *map(str, measures)])}", measures) if counts or measures else None


def listed(names: Iterable[Name]) -> str:
    """Some measures, for people."""
    return ", ".join(f"{kind} of {name}" for kind, name in sorted(names))
