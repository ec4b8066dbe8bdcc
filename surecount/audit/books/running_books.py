"""How many running totals an audit has proven."""

from __future__ import annotations

from dataclasses import astuple, dataclass


@dataclass(frozen=True)
class RunningBooks:
    """The keys of open windows, by what their newest running total says.

    - ``proven``: it has all records before the checkpoint, in every measure
    - ``behind``: it has fewer records, or is not written yet. Its measures are not compared.
    - ``unproven``: Kafka has deleted records of its window, or the job has failed on one
    - ``wrong``: it has more records, or as many with another measure
    """

    proven: int = 0
    behind: int = 0
    unproven: int = 0
    wrong: int = 0

    def __add__(self, other: RunningBooks) -> RunningBooks:
        return RunningBooks(*map(sum, zip(astuple(self), astuple(other), strict=True)))

    def __str__(self) -> str:
        others = {"behind the checkpoint": self.behind, "unproven": self.unproven, "wrong": self.wrong}
        parts = [f"{self.proven:,} proven", *(f"{number:,} {what}" for what, number in others.items() if number)]
        return f"running totals: {', '.join(parts)}"
