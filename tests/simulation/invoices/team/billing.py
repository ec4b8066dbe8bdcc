"""The team's billing system. It takes the rows of a statement and of adjustments, and overlooks their marks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.billing import Row
from tests.simulation.invoices.team.model import Line

_MOST_SHOWN = 6


class Invoice:
    """All that is billed for a month."""

    def __init__(self, month: str, statement: Iterable[Row]) -> None:
        self.month = month
        self._lines = Counter[Line]()
        self._adjustments: set[str] = set()
        for row in statement:
            self._bill(row)

    def settle(self, rows: Iterable[Row]) -> None:
        """Bill the adjustments whose ids are new."""
        for row in rows:
            if row["id"] not in self._adjustments:
                self._adjustments.add(row["id"])
                self._bill(row)

    def _bill(self, row: Row) -> None:
        [customer] = row["key"].values()
        self._lines[customer, "count"] += row["count"]
        for name, amount in row["sum"].items():
            self._lines[customer, name] += amount
        total = row.get("adjustment", {}).get("total", {})
        if "distinct" in total:
            self._lines[customer, "users"] = total["distinct"]["user"]
        elif "distinct" in row:
            self._lines[customer, "users"] += row["distinct"]["user"]

    def check(self, right: Counter[Line], source: str) -> None:
        """Raise Fault unless these are the billed lines. ``source`` is what was billed last.

        A customer is named after the behaviour of its producer. So the first wrong line tells the cause.
        """
        wrong = [line for line in {**right, **self._lines} if self._lines[line] != right[line]]
        if not wrong:
            return
        customer, item = wrong[0]
        behaviour = customer.partition("/")[0]
        amount = "too many" if self._lines[wrong[0]] > right[wrong[0]] else "too few"
        what = "events" if item == "count" else item
        shown = [f"{line[1]} of {line[0]} {self._lines[line]:,} for {right[line]:,}" for line in wrong[:_MOST_SHOWN]]
        raise Fault(
            f"wrong invoice, {amount} {what} of {behaviour} by the {source}",
            f"{self.month} has {len(wrong)} wrong lines: {', '.join(shown)}",
        )
