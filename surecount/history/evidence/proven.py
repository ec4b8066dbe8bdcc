"""Whether a closed period is proven, and why not. All that shows a period asks here. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from surecount.history.evidence import exact
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.verdict import Verdict
from surecount.history.journal.entries import Close
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import NO_LEDGER, OTHER_WINDOWS, UNAUDITED


def is_proven(close: Close) -> bool:
    """Whether a period was closed without a doubt."""
    return not doubts_of(close)


def doubts_of(close: Close) -> list[Doubt]:
    """The doubts with which a period was closed."""
    if close.verdict:
        return Verdict.of_dict(close.verdict).doubts
    fix = f"if Kafka has all raw records, {REBUILD}"
    return [Doubt(code, problem, fix) for code, problem in _without_verdict(close)]


def _without_verdict(close: Close) -> Iterator[tuple[str, str]]:
    """The codes and problems of an entry of a release up to 0.5.0, which had texts without a code.

    Releases up to 0.4.0 also froze some marks without one.
    """
    for code in close.accepted:
        yield code, f"{code} was accepted"
    for line in close.audit.get("unproven", ()):
        code = NO_LEDGER if line.startswith("no run ledger") else UNAUDITED
        yield code, line.removeprefix("unproven: ")
    if not close.audit.get("balanced") and OTHER_WINDOWS not in close.accepted:
        yield OTHER_WINDOWS, "the books did not balance"
    for name, totals in close.totals.items():
        for mark in totals.get("marked", ()):
            if exact.code_of(mark) not in close.accepted:
                yield exact.code_of(mark), f"rows of {name} are marked as {mark}, and may not be exact"
