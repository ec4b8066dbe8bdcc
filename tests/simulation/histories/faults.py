"""What a history can find."""

from __future__ import annotations

KNOWN = {
    "incomplete_bill": "`close` freezes a period without a mark, although a recount would change its numbers",
    "short_view": "a view that began after Kafka had deleted outputs answers with other numbers, and without a mark",
    "short_explanation": "`explain` misjudges a number of which Kafka has deleted outputs, and does not say so",
    "expired_adjustment": "the audit reports differences in a window of which Kafka has deleted an adjustment",
    "copy_after_recount": "the copy of an event that only a recount had taken in counts again",
    "unmarked_past": "a late record gives an added aggregate a row in a window from before it, and it is not partial",
    "unchecked_view": "`audit --view` passes a changed row once Kafka has deleted any result",
}
"""Faults that are not fixed yet. A history goes on after them, but only where the model shows their cause.

Each has a short plan in tests/unit/simulation/test_known_faults.py, which fails as soon as the fault is gone.
"""


class Fault(AssertionError):  # noqa: N818
    """An answer is wrong and does not say so, or a command is refused without a cause."""

    def __init__(self, kind: str, detail: object) -> None:
        super().__init__(f"{kind}: {detail}")
        self.kind = kind
