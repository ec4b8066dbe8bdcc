"""What a report says about the journal."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from surecount._util.wording import plural
from surecount.audit.records.times import format_rfc3339
from surecount.model.spec import FOREVER, NEVER


@dataclass(frozen=True)
class Unproven:
    """An entry is not proven in windows that start from ``first`` to ``last`` (ms). ``windows`` is 0 if unknown."""

    entry: str
    why: str
    windows: int = 0
    first: int = NEVER
    last: int = FOREVER

    def __str__(self) -> str:
        if not self.windows:
            return f"unproven: {self.entry}: {self.why}"
        some = plural(self.windows, "windows") + ("," if self.windows == 1 else ", the last one")
        return f"unproven: {self.entry}: {some} from {format_rfc3339(self.last)}: {self.why}"


@dataclass(frozen=True)
class JournalBooks:
    """The number of entries of each kind, of their adjustments in Kafka, and what is not proven."""

    recounts: int = 0
    voids: int = 0
    periods: int = 0
    adjustments: int = 0
    unproven: tuple[Unproven, ...] = ()

    @property
    def unproven_entries(self) -> list[str]:
        """The ids of the entries that are not proven."""
        return [*dict.fromkeys(one.entry for one in self.unproven)]

    def __str__(self) -> str:
        numbers = {"recount": self.recounts, "void": self.voids, "closed period": self.periods}
        numbers = {name: number for name, number in numbers.items() if number} | {"adjustment": self.adjustments}
        text = ", ".join(plural(number, f"{name}s") for name, number in numbers.items())
        if unproven := len(self.unproven_entries):
            text += f"; {plural(unproven, 'entries are')} unproven"
        return f"journal: {text}"

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        numbers = {name: getattr(self, name) for name in ("recounts", "voids", "periods", "adjustments")}
        unproven = [{"entry": one.entry, "windows": one.windows, "why": one.why} for one in self.unproven]
        return {**numbers, "unproven": unproven}
