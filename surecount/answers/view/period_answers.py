"""Answers about a closed period. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from surecount.answers.view.snapshots import Answer, AsOf
from surecount.cluster.kafka.partition import named
from surecount.history.journal.entries import Close, offsets
from surecount.history.outputs.values import format_ms


@dataclass(frozen=True, kw_only=True)
class PeriodAnswer(Answer):
    """Rows as of the closing of a period. Nothing in it depends on the present."""

    close: Close

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        close = self.close
        times = {"from": close.begin, "to": close.end, "closed_at": close.at}
        period = {"name": close.name, **{name: format_ms(at) for name, at in times.items()}, "digest": close.digest}
        return super().to_dict() | {"period": period}


@dataclass(frozen=True, kw_only=True)
class Adjustments(PeriodAnswer):
    """The late corrections and adjustments since a period was closed, one in each row.

    - ``totals``: the count and the sums of the ``statement``, of all ``adjustments``, also those on other pages, and of
      both: the numbers ``now``. ``now`` is None if the list may lack outputs.
    - ``rejects``: by reason, the open rejects of its windows that came after the close.
    - ``doubts``: why it is not complete: ``cut``, ``rows_gone``, ``inexact``, ``open_rejects`` or ``rejects_gone``.
    - ``remarks``: what the list lacks.
    """

    totals: dict[str, Any]
    rejects: dict[str, int]
    doubts: tuple[str, ...]
    remarks: tuple[str, ...] = ()

    @property
    def is_complete(self) -> bool:
        """Whether it has all rows, these are exact, and no reject is open."""
        return not self.doubts

    @property
    def notes(self) -> list[str]:
        """What the list lacks."""
        return [*self.remarks]

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON."""
        state = {"rejects": self.rejects, "complete": self.is_complete, "doubts": [*self.doubts]}
        return super().to_dict() | {"totals": self.totals, **state}


def as_of(close: Close) -> AsOf:
    """What a statement includes."""
    return AsOf(
        store="period", complete_until=format_ms(close.at), age_s=None, watermark=format_ms(close.end), kept_since=None,
        positions={named(at): offset for at, offset in sorted(offsets(close.positions).items())}, missing=0,
        version=close.digest[:16],
    )  # fmt: skip
