"""The true usage, and what it costs. It knows neither a record nor a pipeline file, so it shares no fault of either."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta

from tests.simulation.invoices.team.model import Line, Use

FIRST_DAY = datetime(2025, 1, 1, tzinfo=UTC)
FIRST_CENTS = 2


def month_of(time: datetime) -> datetime:
    """The first moment of a time's month."""
    return datetime(time.year, time.month, 1, tzinfo=UTC)


def month_after(time: datetime) -> datetime:
    return month_of(month_of(time) + timedelta(days=31))


def account_of(customer: str) -> str:
    """Who pays for a customer."""
    return f"{customer}-ltd"


class TrueUsage:
    """A use costs the price that holds when it is first reported, unless the team prices its time again.

    ``cents`` is the present price of a token, and ``billed_until`` the end of the last statement.
    """

    def __init__(self, *, is_priced: bool) -> None:
        self._is_priced = is_priced
        self._cents_of: dict[Use, int] = {}
        self.cents = FIRST_CENTS
        self.billed_until = FIRST_DAY

    def __contains__(self, use: object) -> bool:
        return use in self._cents_of

    def add(self, use: Use) -> None:
        self._cents_of[use] = self.cents

    def set_price(self, cents: int, since: datetime | None) -> None:
        """Set the price of all later reports. With ``since``, it also holds for the reported uses from then on."""
        self.cents = cents
        for use in self._cents_of:
            if since is not None and use.time >= since:
                self._cents_of[use] = cents

    def waive(self, customer: str) -> None:
        """Give up the unbilled usage of a customer."""
        for use in [*self._cents_of]:
            if use.customer == customer and use.time >= self.billed_until:
                del self._cents_of[use]

    def invoice(self, begin: datetime, end: datetime) -> Counter[Line]:
        """The right invoice for the uses from ``begin`` to before ``end``."""
        invoice = Counter[Line]()
        for use, cents in self._cents_of.items():
            if not begin <= use.time < end:
                continue
            payer = account_of(use.customer) if self._is_priced else use.customer
            invoice[payer, "count"] += 1
            invoice[payer, "tokens"] += use.tokens
            if self._is_priced:
                invoice[payer, "cents"] += use.tokens * cents
        return invoice
