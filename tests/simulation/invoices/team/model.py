"""What the producers mean to have billed. It imports no product code, and knows no rules: each event counts once."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

Line = tuple[str, str]
"""A customer, and "count", "tokens" or "users"."""


class Use(NamedTuple):
    """What has happened, however a producer writes it, and however often. ``time`` is in UTC."""

    id: str
    time: datetime
    customer: str
    user: str
    tokens: int

    @property
    def month(self) -> str:
        return f"{self.time:%Y-%m}"


def invoice_of(uses: Iterable[Use], month: str, *, has_users: bool) -> Counter[Line]:
    """The right invoice of a month like ``2025-01``. ``uses`` may have copies."""
    invoice = Counter[Line]()
    users = set()
    for use in dict.fromkeys(uses):
        if use.month == month:
            invoice[use.customer, "count"] += 1
            invoice[use.customer, "tokens"] += use.tokens
            users.add((use.customer, use.user))
    if has_users:
        invoice.update((customer, "users") for customer, _ in users)
    return invoice
